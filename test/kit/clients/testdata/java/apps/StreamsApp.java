// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.Stores;

/** Kafka Streams, exactly once: StreamsApp MODE BOOTSTRAP TOPIC. See the package's doc.go. */
public class StreamsApp {
    public static void main(String[] args) throws Exception {
        String bootstrap = args[1], topic = args[2], out = topic + "-counts";
        if (args[0].equals("traffic")) {
            copy(bootstrap, topic, topic + "-copy");
            Calls.traffic(bootstrap, topic, topic + "-copy");
        }
        try (Admin admin = Admin.create(Calls.config(bootstrap))) {
            Calls.create(admin, new NewTopic(topic, 3, Calls.replicas), new NewTopic(out, 3, Calls.replicas));
            Calls.awaitLeaders(admin, topic, out);
            Calls.call("count", () -> Calls.check("counts", counts(bootstrap, topic, out), Map.of("even", "150", "odd", "150")));
            List<String> made = new ArrayList<>(admin.listTopics().names().get().stream().filter(name -> name.startsWith(topic)).sorted().toList());
            Calls.print("topics", "result", made);
            admin.deleteTopics(made).all().get();
        }
        System.exit(Calls.failed ? 1 : 0);
    }

    static KafkaStreams streams(StreamsBuilder builder, String bootstrap, String topic) {
        Properties config = new Properties();
        config.putAll(Calls.config(bootstrap, "application.id", topic + "-app", "processing.guarantee", "exactly_once_v2",
            "commit.interval.ms", 100, "replication.factor", (int) Calls.replicas, "auto.offset.reset", "earliest", "state.dir", "state"));
        return new KafkaStreams(builder.build(), config);
    }

    /** Copies a topic. An error of the application replaces its thread. */
    static void copy(String bootstrap, String from, String to) throws Exception {
        try (Admin admin = Admin.create(Calls.config(bootstrap))) {
            Calls.create(admin, new NewTopic(to, 3, Calls.replicas));
        }
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(from, Consumed.with(Serdes.String(), Serdes.String())).to(to, Produced.with(Serdes.String(), Serdes.String()));
        KafkaStreams streams = streams(builder, bootstrap, from);
        streams.setUncaughtExceptionHandler(e -> {
            Calls.call("copy", () -> { throw new ExecutionException(e.getCause() == null ? e : e.getCause()); });
            return StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
    }

    /** Counts even and odd numbers, over a repartition topic and a changelog. */
    static Map<String, String> counts(String bootstrap, String topic, String out) throws Exception {
        try (var p = Calls.producer(bootstrap)) {
            Calls.send(p, topic, "", 300);
        }
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(topic, Consumed.with(Serdes.String(), Serdes.String()))
            .groupBy((key, value) -> Integer.parseInt(value) % 2 == 0 ? "even" : "odd", Grouped.with(Serdes.String(), Serdes.String()))
            .count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts")).withKeySerde(Serdes.String()).withValueSerde(Serdes.Long()))
            .toStream().mapValues(count -> count.toString()).to(out, Produced.with(Serdes.String(), Serdes.String()));
        Map<String, String> counts = new TreeMap<>();
        try (var streams = streams(builder, bootstrap, topic); var consumer = Calls.consumer(bootstrap, topic + "-check", "classic")) {
            streams.start();
            consumer.subscribe(List.of(out));
            for (long end = Calls.deadline(); !counts.equals(Map.of("even", "150", "odd", "150")) && System.nanoTime() < end; )
                consumer.poll(Duration.ofMillis(200)).forEach(r -> counts.put(r.key(), r.value()));
        }
        return counts;
    }
}
