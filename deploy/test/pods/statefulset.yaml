# Brokers in the shape of Apache's image: they have no file, but KAFKA_* variables. The class that makes
# a file of the variables is the one that the real image runs. The test adds broker.properties to the ConfigMap.
apiVersion: v1
kind: ConfigMap
metadata: {name: kafka}
data:
  KAFKA_LOG_DIRS: /var/lib/kafka/data
  KAFKA_LISTENERS: CLIENTS://:9092,BROKERS://:9094,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENTS:PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: BROKERS
  KAFKA_CONTROLLER_QUORUM_VOTERS: 0@kafka-0.kafka:9093,1@kafka-1.kafka:9093,2@kafka-2.kafka:9093
---
apiVersion: v1
kind: Service
metadata: {name: kafka}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: kafka}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka}
spec:
  serviceName: kafka
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: kafka}
  template:
    metadata:
      labels: {app: kafka}
    spec:
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: kafka
          image: localhost/kafka:apache
          command: [sh, -ec]
          args:
            - |
              cd /etc/kafka/docker
              touch server.properties log4j2.yaml tools-log4j2.yaml
              java kafka.docker.KafkaDockerWrapper setup -D . -M /mnt/shared/config -F /opt/kafka/config >/tmp/setup 2>&1 ||
                grep -i 'already formatted' /tmp/setup || { cat /tmp/setup; exit 1; }
              exec java kafka.Kafka /opt/kafka/config/server.properties
          envFrom: [{configMapRef: {name: kafka}}, {configMapRef: {name: java}}]
          env:
            - {name: CLUSTER_ID, value: dGllcmdhdGUtdGVzdHMtMQ}
            - {name: KAFKA_NODE_ID, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            - name: KAFKA_ADVERTISED_LISTENERS
              value: CLIENTS://kafka-$(KAFKA_NODE_ID).kafka:9092,BROKERS://kafka-$(KAFKA_NODE_ID).kafka:9094
          readinessProbe: {tcpSocket: {port: 9092}, periodSeconds: 2}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: remote, mountPath: /mnt/remote}
      volumes: [{name: remote, persistentVolumeClaim: {claimName: remote}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: xfs, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
