# The objects of one broker, in the shape that Strimzi 1.2 gives them. The test replaces $POD and $NODE,
# and adds broker.properties to server.config. The broker reads its keys from Secrets with Strimzi's own library.
apiVersion: v1
kind: ConfigMap
metadata: {name: $POD}
data:
  server.config: |
    node.id=$NODE
    log.dirs=/var/lib/kafka/data-0/kafka-log$NODE,/var/lib/kafka/data-1/kafka-log$NODE
    metadata.log.dir=/var/lib/kafka/data-0/kafka-log$NODE
    controller.quorum.voters=0@my-cluster-brokers-0.my-cluster-kafka-brokers:9090,1@my-cluster-brokers-1.my-cluster-kafka-brokers:9090,2@my-cluster-brokers-2.my-cluster-kafka-brokers:9090
    listeners=CONTROLLER://0.0.0.0:9090,REPLICATION-9091://0.0.0.0:9091,CLIENTS://0.0.0.0:9092
    advertised.listeners=CONTROLLER://$POD.my-cluster-kafka-brokers:9090,REPLICATION-9091://$POD.my-cluster-kafka-brokers:9091,CLIENTS://$POD.my-cluster-kafka-brokers:9092
    listener.security.protocol.map=CONTROLLER:PLAINTEXT,REPLICATION-9091:SSL,CLIENTS:PLAINTEXT
    inter.broker.listener.name=REPLICATION-9091
    ssl.endpoint.identification.algorithm=HTTPS
    listener.name.replication-9091.ssl.client.auth=required
    listener.name.replication-9091.ssl.keystore.type=PEM
    listener.name.replication-9091.ssl.keystore.certificate.chain=${strimzisecrets:kafka/$POD:$POD.crt}
    listener.name.replication-9091.ssl.keystore.key=${strimzisecrets:kafka/$POD:$POD.key}
    listener.name.replication-9091.ssl.truststore.type=PEM
    listener.name.replication-9091.ssl.truststore.certificates=${strimzisecrets:kafka/my-cluster-trustbundle:cluster-ca.crt}
    config.providers=strimzisecrets
    config.providers.strimzisecrets.class=io.strimzi.kafka.KubernetesSecretConfigProvider
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-0-$POD}
spec: {storageClassName: ext4, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-1-$POD}
spec: {storageClassName: ext4, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata:
  name: $POD
  labels: {strimzi.io/cluster: my-cluster, strimzi.io/broker-role: "true"}
spec:
  hostname: $POD
  subdomain: my-cluster-kafka-brokers
  securityContext: {runAsNonRoot: true, fsGroup: 0, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: kafka
      image: localhost/kafka:strimzi
      command: [sh, -ec]
      args:
        - |
          java kafka.tools.StorageTool format --ignore-formatted --cluster-id dGllcmdhdGUtdGVzdHMtMQ --config /opt/kafka/custom-config/server.config
          exec java kafka.Kafka /opt/kafka/custom-config/server.config
      envFrom: [{configMapRef: {name: java}}]
      readinessProbe: {tcpSocket: {port: 9092}, periodSeconds: 2}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts:
        - {name: data-0, mountPath: /var/lib/kafka/data-0}
        - {name: data-1, mountPath: /var/lib/kafka/data-1}
        - {name: config, mountPath: /opt/kafka/custom-config/}
        - {name: remote, mountPath: /mnt/remote}
  volumes:
    - {name: data-0, persistentVolumeClaim: {claimName: data-0-$POD}}
    - {name: data-1, persistentVolumeClaim: {claimName: data-1-$POD}}
    - {name: config, configMap: {name: $POD}}
    - {name: remote, persistentVolumeClaim: {claimName: remote}}
