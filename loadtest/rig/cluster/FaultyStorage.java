// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.io.IOException;
import java.io.InputStream;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import javax.management.JMException;
import javax.management.MBeanServer;
import javax.management.ObjectName;
import org.apache.kafka.server.log.remote.storage.*;

/**
 * Kafka's LocalTieredStorage, whose copies of a segment and downloads of an index wait or fail as files say.
 * It also writes out Kafka's metrics of copies.
 */
public class FaultyStorage implements RemoteStorageManager {
    private final LocalTieredStorage storage = new LocalTieredStorage();
    private final ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();
    private Path dir;
    private Object node;

    public void configure(Map<String, ?> configs) {
        storage.configure(configs);
        dir = Path.of((String) configs.get("faults.dir"));
        node = configs.get("broker.id");
        timer.scheduleWithFixedDelay(() -> answer("metrics." + node), 0, 500, TimeUnit.MILLISECONDS);
    }

    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(RemoteLogSegmentMetadata segment, LogSegmentData data) throws RemoteStorageException {
        suffer(dir.resolve("copies." + segment.topicIdPartition().topicPartition()), "copy");
        return storage.copyLogSegmentData(segment, data);
    }

    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) throws RemoteStorageException {
        suffer(dir.resolve("downloads." + node), "download");
        return storage.fetchIndex(segment, type);
    }

    /** Waits, and then may fail, as a file says. If the file exists, a second file gets a line for the attempt. */
    private void suffer(Path fault, String action) throws RemoteStorageException {
        try {
            String[] words = Files.readString(fault).split(" "); // milliseconds, whether it fails, and whether only once
            Files.writeString(Path.of(fault + ".begun"), action + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
            if (Boolean.parseBoolean(words[2])) {
                Files.delete(fault);
            }
            Thread.sleep(Long.parseLong(words[0]));
            if (Boolean.parseBoolean(words[1])) {
                throw new RemoteStorageException("the test lets this " + action + " fail");
            }
        } catch (NoSuchFileException e) {
            // There is no fault.
        } catch (IOException | InterruptedException e) {
            throw new RemoteStorageException(e);
        }
    }

    /** Replaces a request for the metrics with a line for each of them: its topic, its name and its value. */
    private void answer(String name) {
        Path request = dir.resolve(name + ".request");
        if (!Files.exists(request)) {
            return;
        }
        try {
            MBeanServer server = ManagementFactory.getPlatformMBeanServer();
            StringBuilder lines = new StringBuilder();
            for (var metric : Map.of("RemoteCopyLagSegments", "Value", "RemoteCopyErrorsPerSec", "Count").entrySet()) {
                ObjectName pattern = new ObjectName("kafka.server:type=BrokerTopicMetrics,topic=*,name=" + metric.getKey());
                for (ObjectName bean : server.queryNames(pattern, null)) {
                    lines.append(bean.getKeyProperty("topic") + " " + metric.getKey() + " " + server.getAttribute(bean, metric.getValue()) + "\n");
                }
            }
            Files.writeString(request, lines);
            Files.move(request, dir.resolve(name), StandardCopyOption.ATOMIC_MOVE);
        } catch (IOException | JMException e) {
            e.printStackTrace();
        }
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
        timer.shutdown();
        storage.close();
    }
}
