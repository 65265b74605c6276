# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# A patch for the brokers' StatefulSet: tiergate prepare runs before each start of a broker.
# docs/deployment.md has the steps.
spec:
  template:
    spec:
      initContainers:
        - name: tiergate-prepare
          image: registry.example.com/tiergate:latest
          args:
            - prepare
            - /etc/kafka/server.properties
            - --node-id=$(NODE_ID) # leave it out if the file has node.id
            - --bootstrap-servers=kafka:9094 # the brokers' Service, and their inter-broker port
            - --timeout=1m # the longest delay of a start, as when all brokers are down
            - --best-effort # the broker starts whatever went wrong
          env:
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
          # The broker's own mounts, at the same paths. Add those of its keys and passwords.
          volumeMounts:
            - {name: config, mountPath: /etc/kafka, readOnly: true}
            - {name: data, mountPath: /var/lib/kafka}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext:
            runAsUser: 1000 # the broker's user and group
            runAsGroup: 1000
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
