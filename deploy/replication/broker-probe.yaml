# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# A patch for a StatefulSet whose brokers replicate through the sidecar. The kubelet stops a broker when its sidecar has been
# gone for 20 s, which is before replica.lag.time.max.ms drops the followers from the ISR. docs/deployment.md has the steps.
spec:
  template:
    spec:
      containers:
        - name: kafka # the broker's container
          livenessProbe:
            $patch: replace
            httpGet: {path: /healthz, port: 9644} # /readyz would need the broker
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 11
