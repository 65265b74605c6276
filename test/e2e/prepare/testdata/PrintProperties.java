// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.Properties;
import org.apache.kafka.common.utils.Utils;

/** Reads a properties file as a broker does, and prints it as the query of a URL. */
public class PrintProperties {
    public static void main(String[] args) throws Exception {
        Properties properties = Utils.loadProps(args[0]);
        for (String key : properties.stringPropertyNames()) {
            System.out.print(encode(key) + "=" + encode(properties.getProperty(key)) + "&");
        }
    }

    private static String encode(String text) {
        return URLEncoder.encode(text, StandardCharsets.UTF_8);
    }
}
