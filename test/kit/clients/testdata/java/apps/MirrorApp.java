// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.connect.mirror.MirrorMaker;

/**
 * MirrorMaker 2: MirrorApp MODE BOOTSTRAP TOPIC. See the package's doc.go. It copies the topic from
 * BOOTSTRAP to MIRROR_TO, without TLS, or back to where it is from.
 */
public class MirrorApp {
    public static void main(String[] args) throws Exception {
        String bootstrap = args[1], topic = args[2], target = System.getenv("MIRROR_TO");
        // Two runs with one name would be workers of one group.
        String from = topic.replaceAll("\\W", ""), to = from + "copy", flow = from + "->" + to, copy = from + "." + topic;
        boolean traffic = args[0].equals("traffic");
        if (!traffic)
            prepare(bootstrap, topic);
        Map<String, String> config = new HashMap<>(Map.of("clusters", from + "," + to, flow + ".enabled", "true", flow + ".topics", topic,
            "emit.heartbeats.enabled", "false", "heartbeats.replication.enabled", "false", "refresh.topics.interval.seconds", "1"));
        for (String name : List.of("replication", "checkpoints.topic.replication", "heartbeats.topic.replication", "offset-syncs.topic.replication",
                "offset.storage.replication", "status.storage.replication", "config.storage.replication"))
            config.put(name + ".factor", Short.toString(Calls.replicas));
        Calls.config(bootstrap).forEach((key, value) -> config.put(from + "." + key, value.toString()));
        if (target == null)
            Calls.config(bootstrap).forEach((key, value) -> config.put(to + "." + key, value.toString()));
        else
            config.put(to + ".bootstrap.servers", target);
        MirrorMaker mirror = new MirrorMaker(config);
        mirror.start();
        if (traffic) {
            awaitTopic(bootstrap, copy);
            Calls.traffic(bootstrap, topic, copy);
        }
        Calls.call("mirror", () -> {
            awaitTopic(bootstrap, copy);
            try (var c = Calls.consumer(bootstrap, topic + "-check", "classic")) {
                Calls.check("mirrored", Calls.consume(c, copy, 300).equals(Calls.numbers("plain ", 300)), true);
            }
        });
        Runtime.getRuntime().halt(Calls.failed ? 1 : 0); // it would go on
    }

    static void prepare(String bootstrap, String topic) throws Exception {
        try (Admin admin = Admin.create(Calls.config(bootstrap))) {
            Calls.create(admin, new NewTopic(topic, 3, Calls.replicas));
            Calls.awaitLeaders(admin, topic);
        }
        try (var p = Calls.producer(bootstrap)) {
            Calls.send(p, topic, "plain ", 300);
        }
    }

    /** MirrorMaker creates the copy once it has started, which takes a while on a busy machine. */
    static void awaitTopic(String bootstrap, String topic) throws Exception {
        try (Admin admin = Admin.create(Calls.config(bootstrap))) {
            for (long end = Calls.deadline(); !admin.listTopics().names().get().contains(topic); Thread.sleep(200))
                if (System.nanoTime() > end)
                    throw new AssertionError("no topic " + topic + " after 3 minutes");
        }
    }
}
