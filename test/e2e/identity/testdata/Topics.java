// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.util.Properties;
import java.util.TreeSet;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.utils.Utils;

/** Takes pairs of an address and a properties file, read as Kafka's tools do. Prints a line of topics for each. */
public class Topics {
    public static void main(String[] args) {
        for (int i = 0; i < args.length; i += 2) {
            try {
                Properties properties = Utils.loadProps(args[i + 1]);
                properties.put("bootstrap.servers", args[i]);
                properties.put("default.api.timeout.ms", "240000");
                try (Admin admin = Admin.create(properties)) {
                    System.out.println("> " + String.join(" ", new TreeSet<>(admin.listTopics().names().get())));
                }
            } catch (Exception e) {
                Throwable cause = e;
                while (cause.getCause() != null) {
                    cause = cause.getCause();
                }
                System.out.println("> refused: " + cause.toString().replace('\n', ' '));
            }
        }
    }
}
