// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import com.sun.tools.attach.VirtualMachine;
import javax.management.ObjectName;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;

/** Prints the topic and the value of each LogEndOffset metric of the broker whose process id is the argument. */
public class LogEnds {
    public static void main(String[] args) throws Exception {
        var url = new JMXServiceURL(VirtualMachine.attach(args[0]).startLocalManagementAgent());
        try (var connector = JMXConnectorFactory.connect(url)) {
            var beans = connector.getMBeanServerConnection();
            for (var name : beans.queryNames(new ObjectName("kafka.log:type=Log,name=LogEndOffset,*"), null)) {
                System.out.println(name.getKeyProperty("topic") + " " + beans.getAttribute(name, "Value"));
            }
        }
    }
}
