# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

# A patch for the brokers' StatefulSet: tiergate prepare runs before each start of a broker.
# It is for clusters in which the chart cannot add the container. docs/kubernetes.md has the steps.
spec:
  template:
    spec:
      initContainers:
        - name: tiergate-prepare
          image: registry.example.com/tiergate:2.1.0
          imagePullPolicy: IfNotPresent # an image that cannot be pulled keeps the broker down
          args:
            - prepare
            - --image=apache # or confluent, or bitnami; for any other image, the path of server.properties instead
            - --bootstrap-servers=kafka:9094 # the brokers' Service, and their inter-broker port
            - --protect # the broker starts whatever went wrong, unless its start would lose a partition
            # - --topic=* # lets the replicas of these topics skip what is uploaded: see docs/skipping.md
            - --termination-log=/dev/termination-log # `kubectl describe pod` shows the result
            - --timeout=1m
          # Replace these with the envFrom and env of the broker's container.
          envFrom: [{configMapRef: {name: kafka}}]
          env:
            - {name: KAFKA_NODE_ID, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            # Keep the variables below. With them, annotations tell a pod that is held back what to do.
            - {name: TIERGATE_POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: TIERGATE_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: TIERGATE_RESTORE, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['tiergate/restore']"}}}
            - {name: TIERGATE_DISCARD_LOCAL, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['tiergate/discard-local']"}}}
            - {name: TIERGATE_ACCEPT_LOSS, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['tiergate/accept-loss']"}}}
            - {name: TIERGATE_CHECKED, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['tiergate/checked']"}}}
            - {name: TIERGATE_ELECT, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['tiergate/elect']"}}}
          # Replace these with the mounts of the broker's container, at the same paths. Include those of its keys and files.
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext:
            runAsUser: 1000 # the broker's user and group; Bitnami's image has 1001
            runAsGroup: 1000
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
