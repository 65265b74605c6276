// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import io.aiven.kafka.tieredstorage.storage.BytesRange;
import io.aiven.kafka.tieredstorage.storage.KeyNotFoundException;
import io.aiven.kafka.tieredstorage.storage.ObjectKey;
import io.aiven.kafka.tieredstorage.storage.StorageBackend;
import io.aiven.kafka.tieredstorage.storage.StorageBackendException;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.util.Map;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.core.exception.SdkException;
import software.amazon.awssdk.core.sync.RequestBody;
import software.amazon.awssdk.http.apache.ApacheHttpClient;
import software.amazon.awssdk.http.apache.ProxyConfiguration;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.s3.S3Client;
import software.amazon.awssdk.services.s3.model.NoSuchKeyException;

/**
 * Connects Aiven's plug-in to S3, with the SDK's default timeouts and retries. It holds each upload in memory, so it is for
 * tests only. All settings are explicit, which keeps the SDK from looking for credentials, a region or a proxy.
 */
public final class S3Backend implements StorageBackend {
    private interface Call<T> {
        T run() throws IOException;
    }

    private S3Client client;
    private String bucket;

    @Override
    public void configure(Map<String, ?> settings) {
        bucket = settings.get("bucket").toString();
        var credentials = AwsBasicCredentials.create(settings.get("access.key").toString(), settings.get("secret.key").toString());
        var noProxy = ProxyConfiguration.builder().useSystemPropertyValues(false).useEnvironmentVariableValues(false).build();
        client = S3Client.builder()
            .endpointOverride(URI.create(settings.get("endpoint").toString()))
            .region(Region.US_EAST_1)
            .forcePathStyle(true)
            .credentialsProvider(() -> credentials)
            .httpClientBuilder(ApacheHttpClient.builder().proxyConfiguration(noProxy))
            .build();
    }

    @Override
    public long upload(InputStream content, ObjectKey key) throws StorageBackendException {
        return call("upload", key, () -> {
            var body = RequestBody.fromBytes(content.readAllBytes());
            client.putObject(request -> request.bucket(bucket).key(key.value()), body);
            return body.optionalContentLength().orElseThrow();
        });
    }

    @Override
    public InputStream fetch(ObjectKey key) throws StorageBackendException {
        return call("fetch", key, () -> client.getObject(request -> request.bucket(bucket).key(key.value())));
    }

    @Override
    public InputStream fetch(ObjectKey key, BytesRange range) throws StorageBackendException {
        if (range.isEmpty()) {
            return InputStream.nullInputStream(); // HTTP cannot express an empty range.
        }
        var header = String.format("bytes=%d-%d", range.firstPosition(), range.lastPosition());
        return call("fetch", key, () -> client.getObject(request -> request.bucket(bucket).key(key.value()).range(header)));
    }

    @Override
    public void delete(ObjectKey key) throws StorageBackendException {
        call("delete", key, () -> client.deleteObject(request -> request.bucket(bucket).key(key.value())));
    }

    /** Turns the SDK's exceptions into those that the plug-in expects. */
    private <T> T call(String verb, ObjectKey key, Call<T> call) throws StorageBackendException {
        try {
            return call.run();
        } catch (NoSuchKeyException e) {
            throw new KeyNotFoundException(this, key, e);
        } catch (IOException | SdkException e) {
            throw new StorageBackendException("Failed to " + verb + " " + key.value(), e);
        }
    }
}
