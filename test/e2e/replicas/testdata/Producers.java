// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An idempotent and a transactional producer. Arguments: bootstrap servers, topic. For each line
 * "idempotent KEY", "commit KEY" or "abort KEY" it writes one record to partition 0 and prints
 * its offset. An exception ends the program.
 */
public class Producers {
    public static void main(String[] args) throws Exception {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", args[0], "enable.idempotence", true));
        var idempotent = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        config.put("transactional.id", args[1]);
        var transactional = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        transactional.initTransactions();

        var in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            var record = new ProducerRecord<>(args[1], 0, words[1], "");
            if (words[0].equals("idempotent")) {
                System.out.println(idempotent.send(record).get().offset());
                continue;
            }
            transactional.beginTransaction();
            long offset = transactional.send(record).get().offset();
            if (words[0].equals("commit")) {
                transactional.commitTransaction();
            } else {
                transactional.abortTransaction();
            }
            System.out.println(offset);
        }
    }
}
