// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer and a consumer of one topic. They print each record as "wrote|read OFFSET NUMBER", until they are killed. */
public class Clients {
    public static void main(String[] args) throws Exception {
        var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", args[0], "delivery.timeout.ms", 600000, "batch.size", 1500),
            new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", args[0], "group.id", "java", "auto.offset.reset", "earliest"),
            new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(args[1]));
        for (int i = 0; ; i++) {
            String number = Integer.toString(i);
            producer.send(new ProducerRecord<>(args[1], number, "x".repeat(1200)),
                (written, e) -> System.out.println(e == null ? "wrote " + written.offset() + " " + number : "failed " + e));
            Thread.sleep(100);
            consumer.poll(Duration.ofMillis(50)).forEach(r -> System.out.println("read " + r.offset() + " " + r.key()));
        }
    }
}
