// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthenticationException;
import org.apache.kafka.common.errors.TimeoutException;

/** The mode "once" of Calls, which the package's doc.go describes. */
final class Once {
    static void run(String bootstrap, String topic, String[] roles) throws InterruptedException {
        List<Thread> threads = new ArrayList<>();
        for (String what : roles)
            threads.add(new Thread(() -> Calls.call(what, () -> play(bootstrap, topic, what))));
        threads.forEach(Thread::start);
        for (Thread thread : threads)
            thread.join();
    }

    static void play(String bootstrap, String topic, String what) throws Exception {
        String role = what.split("=")[0], name = what.split("=")[1];
        switch (role) {
            case "classic", "consumer" -> {
                try (var c = Calls.consumer(bootstrap, name, role)) {
                    c.subscribe(List.of(topic));
                    Calls.print(what, "result", "started");
                    Set<TopicPartition> partitions = new HashSet<>();
                    while (partitions.size() < 3)
                        repeat(() -> partitions.addAll(c.poll(Duration.ofMillis(500)).partitions()));
                }
            }
            case "producer" -> {
                var p = Calls.producer(bootstrap);
                Calls.print(what, "result", "started");
                repeat(() -> Calls.send(p, topic + "-out", "x".repeat(70_000), 3));
            }
            case "transactional" -> {
                var p = Calls.producer(bootstrap, "transactional.id", name);
                Calls.print(what, "result", "started");
                repeat(p::initTransactions);
                p.beginTransaction();
                Calls.send(p, topic + "-out", "x".repeat(70_000), 3);
                repeat(p::commitTransaction);
            }
            case "offset" -> {
                var admin = Admin.create(Calls.config(bootstrap));
                Calls.print(what, "result", "started");
                var partition = new TopicPartition(name, 0);
                long offset = admin.listOffsets(Map.of(partition, OffsetSpec.earliestPendingUpload())).partitionResult(partition).get().offset();
                if (offset != 0)
                    throw new AssertionError("the earliest pending upload offset is " + offset);
            }
            default -> throw new IllegalArgumentException(what);
        }
        Calls.print(what, "result", "done");
    }

    /** Repeats a call after a timeout or a failed handshake, since the client can still be used then. */
    static void repeat(Calls.Call call) throws Exception {
        while (true) {
            try {
                call.run();
                return;
            } catch (Exception e) {
                Throwable cause = e instanceof ExecutionException ? e.getCause() : e;
                if (!(cause instanceof TimeoutException || cause instanceof AuthenticationException))
                    throw e;
                System.err.println(cause);
                Thread.sleep(500);
            }
        }
    }
}
