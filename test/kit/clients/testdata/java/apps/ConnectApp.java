// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.nio.file.*;
import java.util.*;
import java.util.stream.*;
import org.apache.kafka.connect.cli.ConnectStandalone;

/** Connect's worker, from a file over a topic into a file: ConnectApp MODE BOOTSTRAP TOPIC. See the package's doc.go. */
public class ConnectApp {
    public static void main(String[] args) throws Exception {
        String topic = args[2];
        Path dir = Path.of("").toAbsolutePath(), in = dir.resolve("in"), out = dir.resolve("out");
        boolean traffic = args[0].equals("traffic");
        Files.write(in, traffic ? List.of() : Calls.numbers("line ", 300));
        Map<String, Object> worker = new HashMap<>(Calls.config(args[1], "listeners", "HTTP://127.0.0.1:0", "offset.flush.interval.ms", 500,
            "offset.storage.file.filename", dir.resolve("offsets"), "key.converter", "org.apache.kafka.connect.storage.StringConverter",
            "value.converter", "org.apache.kafka.connect.storage.StringConverter"));
        for (String client : List.of("producer.", "consumer.", "admin."))
            Calls.config(args[1]).forEach((key, value) -> worker.put(client + key, value));
        worker.put("consumer.auto.offset.reset", "earliest");
        String[] files = {
            write(dir.resolve("worker.properties"), worker),
            write(dir.resolve("source.properties"), Map.of("name", topic + "-source", "connector.class", "FileStreamSource", "file", in, "topic", topic)),
            write(dir.resolve("sink.properties"), Map.of("name", topic + "-sink", "connector.class", "FileStreamSink", "file", out, "topics", topic)),
        };
        Thread running = new Thread(() -> ConnectStandalone.main(files));
        running.start();
        if (traffic)
            traffic(in, out);
        Calls.call("copy", () -> {
            List<String> copied = List.of();
            for (long end = Calls.deadline(); copied.size() < 300 && System.nanoTime() < end; Thread.sleep(100))
                copied = Files.exists(out) ? Files.readAllLines(out) : List.of();
            Calls.check("copied", copied.stream().sorted().toList().equals(Calls.numbers("line ", 300)), true);
        });
        Runtime.getRuntime().halt(Calls.failed ? 1 : 0);
    }

    /** Appends numbers to one file, and prints those that come to the other. */
    static void traffic(Path in, Path out) throws Exception {
        for (int sent = 0, received = 0; ; Thread.sleep(50)) {
            Files.writeString(in, sent + "\n", StandardOpenOption.APPEND);
            Calls.print("produce", "result", sent++);
            for (List<String> lines = Files.exists(out) ? Files.readAllLines(out) : List.of(); received < lines.size(); received++)
                Calls.print("consume", "result", lines.get(received));
        }
    }

    static String write(Path file, Map<String, ?> properties) throws Exception {
        Files.writeString(file, properties.entrySet().stream().map(e -> e.getKey() + "=" + e.getValue()).collect(Collectors.joining("\n")));
        return file.toString();
    }
}
