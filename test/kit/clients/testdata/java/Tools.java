// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.io.*;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.util.*;
import org.apache.kafka.common.utils.Exit;

/** Kafka's command line tools, in one process: Tools MODE BOOTSTRAP TOPIC. See the package's doc.go. */
public class Tools {
    /** Thrown where a tool would end the process. Some tools catch it and end once more. */
    static class Ended extends RuntimeException {
    }

    /** The exit code of the tool that runs; null: it has not ended. */
    static Integer exitCode;

    static String bootstrap, config;

    public static void main(String[] args) throws Exception {
        bootstrap = args[1];
        String topic = args[2], group = topic + "-group";
        Path file = Path.of("client.properties").toAbsolutePath();
        config = file.toString();
        Properties properties = new Properties();
        properties.putAll(Calls.config(bootstrap));
        try (Writer out = Files.newBufferedWriter(file)) {
            properties.store(out, null);
        }
        Exit.setExitProcedure((code, message) -> {
            if (exitCode == null)
                exitCode = code;
            throw new Ended();
        });
        tool("kafka-topics --create", "TopicCommand", "--create", "--topic", topic, "--partitions", "1", "--replication-factor", "1");
        while (output("TopicCommand", "--list").lines().noneMatch(topic::equals)) // not known to the broker yet
            Thread.sleep(100);
        tool("kafka-topics --describe", "TopicCommand", "--describe", "--topic", topic);
        System.setIn(new ByteArrayInputStream("one\ntwo\nthree\n".getBytes(StandardCharsets.UTF_8)));
        tool("kafka-console-producer", "ConsoleProducer", "--topic", topic);
        tool("kafka-console-consumer", "consumer.ConsoleConsumer", "--topic", topic, "--group", group, "--from-beginning", "--max-messages", "3",
            "--timeout-ms", "180000");
        tool("kafka-consumer-groups --describe", "consumer.group.ConsumerGroupCommand", "--describe", "--group", group);
        tool("kafka-consumer-groups --state", "consumer.group.ConsumerGroupCommand", "--describe", "--group", group, "--state");
        tool("kafka-metadata-quorum", "MetadataQuorumCommand", "describe", "--status");
        // A broker refuses to be one of the bootstrap controllers (KIP-919).
        tool("kafka-metadata-quorum --bootstrap-controller", "MetadataQuorumCommand", "--bootstrap-controller", bootstrap, "describe", "--status");
        tool("kafka-features", "FeatureCommand", "describe");
        tool("kafka-configs", "ConfigCommand", "--describe", "--entity-type", "brokers", "--entity-name", "1");
        String tiered = System.getenv("TIERED_TOPIC");
        if (tiered != null) {
            tool("kafka-log-dirs", "LogDirsCommand", "--describe", "--topic-list", tiered);
            for (String time : List.of("earliest", "latest", "max-timestamp", "earliest-local", "latest-tiered"))
                tool("kafka-get-offsets " + time, "GetOffsetShell", "--topic", tiered, "--time", time);
            String pending = output("GetOffsetShell", "--topic", tiered, "--time", "earliest-pending-upload");
            Calls.print("earliest pending upload", "result", pending.substring(pending.lastIndexOf(':') + 1));
        }
        tool("kafka-topics --delete", "TopicCommand", "--delete", "--topic", topic);
        System.out.flush();
        Runtime.getRuntime().halt(0); // whatever threads are left
    }

    /** Runs a tool and reports what it prints. */
    static void tool(String what, String name, String... args) {
        Calls.print(what, "result", output(name, args));
    }

    /**
     * Returns what a tool prints and its exit code, if that is not 0. Addresses and what changes from
     * second to second are left out.
     */
    static String output(String name, String... args) {
        List<String> all = new ArrayList<>(List.of("--command-config", config));
        if (!List.of(args).contains("--bootstrap-controller"))
            all.addAll(List.of("--bootstrap-server", bootstrap));
        all.addAll(List.of(args));
        PrintStream stdout = System.out;
        ByteArrayOutputStream text = new ByteArrayOutputStream();
        System.setOut(new PrintStream(text, true));
        String end = "";
        exitCode = null;
        try {
            String prefix = name.equals("ConfigCommand") ? "kafka.admin." : "org.apache.kafka.tools.";
            Class.forName(prefix + name).getMethod("main", String[].class).invoke(null, (Object) all.toArray(new String[0]));
        } catch (java.lang.reflect.InvocationTargetException e) {
            if (!(e.getCause() instanceof Ended))
                end = "exception " + e.getCause();
        } catch (ReflectiveOperationException e) {
            end = e.toString();
        } finally {
            System.setOut(stdout);
        }
        if (exitCode != null && exitCode != 0)
            end += " exit code " + exitCode;
        StringBuilder kept = new StringBuilder();
        for (String line : text.toString().split("\n"))
            if (!line.startsWith("HighWatermark") && !line.startsWith("MaxFollower"))
                kept.append(line.replaceAll("[\\w.-]+:\\d{4,5}\\b", "ADDRESS").replaceAll("(TopicId|Epoch): \\S+", "").replaceAll("\\s+", " ")).append('\n');
        return kept.toString().trim() + end;
    }
}
