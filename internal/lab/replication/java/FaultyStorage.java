// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.server.log.remote.storage.*;

/** Kafka's LocalTieredStorage, whose downloads of an index take as long as a file says, and then may fail. */
public class FaultyStorage implements RemoteStorageManager {
    private final LocalTieredStorage storage = new LocalTieredStorage();
    private Path fault, downloads;

    public void configure(Map<String, ?> configs) {
        storage.configure(configs);
        fault = Path.of((String) configs.get("fault.file"));
        downloads = Path.of(fault + ".downloads");
    }

    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) throws RemoteStorageException {
        try {
            String[] words = Files.readString(fault).split(" "); // milliseconds, and whether it fails
            Files.writeString(downloads, segment.topicIdPartition().topicPartition() + " " + type + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
            Thread.sleep(Long.parseLong(words[0]));
            if (Boolean.parseBoolean(words[1])) {
                throw new RemoteStorageException("the test lets this download fail");
            }
        } catch (IOException | InterruptedException e) {
            throw new RemoteStorageException(e);
        }
        return storage.fetchIndex(segment, type);
    }

    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(RemoteLogSegmentMetadata segment, LogSegmentData data) throws RemoteStorageException {
        return storage.copyLogSegmentData(segment, data);
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start) throws RemoteStorageException {
        return storage.fetchLogSegment(segment, start);
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start, int end) throws RemoteStorageException {
        return storage.fetchLogSegment(segment, start, end);
    }

    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) throws RemoteStorageException {
        storage.deleteLogSegmentData(segment);
    }

    public void close() {
        storage.close();
    }
}
