// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.util.*;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.*;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.kafka.clients.admin.*;

/** Flink's Kafka connector, exactly once: FlinkApp MODE BOOTSTRAP TOPIC. See the package's doc.go. */
public class FlinkApp {
    public static void main(String[] args) {
        Calls.call("copy", () -> run(args[0].equals("traffic"), args[1], args[2]));
        Runtime.getRuntime().halt(Calls.failed ? 1 : 0); // Flink would go on
    }

    static void run(boolean traffic, String bootstrap, String topic) throws Exception {
        String copy = topic + "-copy";
        try (Admin admin = Admin.create(Calls.config(bootstrap))) {
            if (!traffic) // else it is there already
                Calls.create(admin, new NewTopic(topic, 3, Calls.replicas));
            Calls.create(admin, new NewTopic(copy, 3, Calls.replicas));
            Calls.awaitLeaders(admin, topic, copy);
        }
        copy(bootstrap, topic, copy);
        if (traffic)
            Calls.traffic(bootstrap, topic, copy);
        try (var p = Calls.producer(bootstrap); var c = Calls.consumer(bootstrap, topic + "-check", "classic")) {
            Calls.send(p, topic, "plain ", 300);
            Calls.check("copied", Calls.consume(c, copy, 300).equals(Calls.numbers("plain ", 300)), true);
        }
    }

    /** Starts a job in this process. Flink restarts it when it fails. */
    static void copy(String bootstrap, String from, String to) throws Exception {
        Properties config = new Properties();
        Calls.config(bootstrap).forEach((key, value) -> config.put(key, value.toString()));
        StreamExecutionEnvironment flink = StreamExecutionEnvironment.createLocalEnvironment(1);
        flink.enableCheckpointing(200);
        var source = KafkaSource.<String>builder().setProperties(config).setTopics(from).setGroupId(from + "-flink")
            .setStartingOffsets(OffsetsInitializer.earliest()).setValueOnlyDeserializer(new SimpleStringSchema()).build();
        config.put("transaction.timeout.ms", "60000"); // brokers refuse Flink's hour
        var sink = KafkaSink.<String>builder().setKafkaProducerConfig(config).setTransactionalIdPrefix(from)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE).setRecordSerializer(KafkaRecordSerializationSchema.builder()
                .setTopic(to).setValueSerializationSchema(new SimpleStringSchema()).build()).build();
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), from).sinkTo(sink);
        flink.executeAsync();
    }
}
