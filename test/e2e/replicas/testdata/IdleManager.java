// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.util.Map;
import java.util.Set;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager;

/** Stands in for another metadata manager. It never creates __remote_log_metadata, and lets nothing be uploaded. */
public class IdleManager extends TopicBasedRemoteLogMetadataManager {
    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public void onPartitionLeadershipChanges(Set<TopicIdPartition> leaders, Set<TopicIdPartition> followers) {}

    @Override
    public boolean isReady(TopicIdPartition partition) {
        return false;
    }
}
