// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.util.Map;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerExtensionsValidatorCallback;
import org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** Broker plugins with rules that managed clusters have. */
public class Rules {
    /** Refuses a user's topic with one replica. */
    public static class Replicas implements CreateTopicPolicy {
        public void validate(RequestMetadata topic) {
            if (!topic.topic().startsWith("__") && Short.valueOf((short) 1).equals(topic.replicationFactor())) {
                throw new PolicyViolationException("one replica is not allowed");
            }
        }

        public void configure(Map<String, ?> configs) {}

        public void close() {}
    }

    /** Refuses an OAuth login without the extension logicalCluster. */
    public static class Extension extends OAuthBearerUnsecuredValidatorCallbackHandler {
        public void handle(Callback[] callbacks) throws UnsupportedCallbackException {
            super.handle(callbacks);
            for (Callback callback : callbacks) {
                if (callback instanceof OAuthBearerExtensionsValidatorCallback extensions
                        && !extensions.inputExtensions().map().containsKey("logicalCluster")) {
                    extensions.error("logicalCluster", "is required");
                }
            }
        }
    }
}
