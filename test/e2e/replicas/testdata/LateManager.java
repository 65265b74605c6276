// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager;

/** Kafka's own metadata manager, which is initialized as many seconds late as the file rlmm.config.delay.file says. */
public class LateManager extends TopicBasedRemoteLogMetadataManager {
    private volatile boolean configured;

    @Override
    public void configure(Map<String, ?> configs) {
        Thread.ofPlatform().daemon().start(() -> {
            try {
                Thread.sleep(1000 * Long.parseLong(Files.readString(Path.of(configs.get("delay.file").toString()))));
            } catch (Exception e) {
                throw new IllegalStateException(e);
            }
            super.configure(configs);
            configured = true;
        });
    }

    @Override
    public boolean isReady(TopicIdPartition partition) {
        return configured && super.isReady(partition);
    }
}
