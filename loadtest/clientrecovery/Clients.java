// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.io.FileReader;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Semaphore;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs producers and consumers, each in a thread. The arguments are ROLE TOPIC PROPERTIES_FILE for each of them.
 *
 * <p>For every byte of standard input, each producer sends one record to each partition. For every record that is acknowledged
 * or consumed, the program prints "CLIENT_ID PARTITION OFFSET", and for every error "CLIENT_ID EXCEPTION".
 */
public final class Clients {
    private static final int PARTITIONS = 2;

    public static void main(String[] args) throws IOException {
        List<Semaphore> producers = new ArrayList<>();
        List<Thread> threads = new ArrayList<>();
        // All clients are created before any of them works, so that loading classes does not delay the last ones.
        for (int i = 0; i < args.length; i += 3) {
            String topic = args[i + 1];
            Properties properties = new Properties();
            try (var file = new FileReader(args[i + 2])) {
                properties.load(file);
            }
            String id = properties.getProperty("client.id");
            if (args[i].startsWith("producer")) {
                var due = new Semaphore(0);
                var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
                producers.add(due);
                threads.add(new Thread(() -> produce(id, producer, topic, due)));
            } else {
                var consumer = new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer());
                threads.add(new Thread(() -> consume(id, consumer, topic)));
            }
        }
        threads.forEach(Thread::start);
        while (System.in.read() >= 0) {
            producers.forEach(Semaphore::release);
        }
        Runtime.getRuntime().halt(0);
    }

    private static void produce(String id, KafkaProducer<String, String> producer, String topic, Semaphore due) {
        for (int number = 0; ; number++) {
            due.acquireUninterruptibly();
            for (int partition = 0; partition < PARTITIONS; partition++) {
                producer.send(new ProducerRecord<>(topic, partition, null, id + " " + number), (record, error) -> {
                    if (error == null) {
                        System.out.println(id + " " + record.partition() + " " + record.offset());
                    } else {
                        System.out.println(id + " " + error);
                    }
                });
            }
        }
    }

    private static void consume(String id, KafkaConsumer<byte[], byte[]> consumer, String topic) {
        List<TopicPartition> partitions = new ArrayList<>();
        for (int partition = 0; partition < PARTITIONS; partition++) {
            partitions.add(new TopicPartition(topic, partition));
        }
        consumer.assign(partitions);
        partitions.forEach(partition -> consumer.seek(partition, 0));
        try {
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(id + " " + record.partition() + " " + record.offset());
                }
            }
        } catch (KafkaException error) {
            System.out.println(id + " " + error);
        }
    }
}
