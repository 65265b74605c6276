# Pods in the shapes that the kinds of the value prepare are for, as their controllers send them to the API server.
apache:
  metadata: {name: kafka-0, labels: {app: kafka}}
  spec:
    securityContext: &pod {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
    automountServiceAccountToken: false
    containers:
      - name: exporter
        image: exporter
        resources: {limits: {cpu: 100m, memory: 64Mi}}
        securityContext: &container {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      - name: kafka
        image: apache/kafka
        env:
          - {name: KAFKA_NODE_ID, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
          - {name: KAFKA_SSL_KEY_PASSWORD, valueFrom: {secretKeyRef: {name: keys, key: password, optional: true}}}
          - {name: KAFKA_ADVERTISED_LISTENERS, value: "BROKERS://kafka-$(KAFKA_NODE_ID).kafka:9094"}
          - {name: EMPTY}
        envFrom: [{configMapRef: {name: kafka}}]
        resources: {limits: {cpu: "2", memory: 4Gi}}
        securityContext: *container
        volumeMounts:
          - {name: data, mountPath: /var/lib/kafka/data}
          - {name: keys, mountPath: /etc/kafka/secrets, readOnly: true, subPathExpr: $(KAFKA_NODE_ID)}
    volumes:
      - {name: data, persistentVolumeClaim: {claimName: data-kafka-0}}
      - {name: keys, secret: {secretName: keys, defaultMode: 288}}

strimzi:
  metadata:
    name: my-cluster-brokers-0
    labels: {strimzi.io/cluster: my-cluster, strimzi.io/broker-role: "true"}
  spec:
    securityContext: *pod
    automountServiceAccountToken: false
    initContainers:
      - {name: kafka-init, image: strimzi/operator, securityContext: *container}
    containers:
      - name: kafka
        image: strimzi/kafka
        securityContext: *container
        volumeMounts:
          - {name: data-0, mountPath: /var/lib/kafka/data-0}
          - {name: data-1, mountPath: /var/lib/kafka/data-1}
          - {name: kube-api-access, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
          - {name: strimzi-tmp, mountPath: /tmp}
          - {name: kafka-metrics-and-logging, mountPath: /opt/kafka/custom-config/}
    volumes:
      - {name: data-0, persistentVolumeClaim: {claimName: data-0-my-cluster-brokers-0}}
      - {name: data-1, persistentVolumeClaim: {claimName: data-1-my-cluster-brokers-0}}
      - {name: kube-api-access, projected: {sources: [{serviceAccountToken: {path: token}}]}}
      - {name: strimzi-tmp, emptyDir: {medium: Memory, sizeLimit: 5Mi}}
      - {name: kafka-metrics-and-logging, configMap: {name: my-cluster-brokers-0}}

bitnami:
  metadata:
    name: events-kafka-broker-0
    labels: {app.kubernetes.io/instance: events, app.kubernetes.io/part-of: kafka, app.kubernetes.io/component: broker}
  spec:
    subdomain: events-kafka-broker-headless
    securityContext: *pod
    automountServiceAccountToken: false
    initContainers:
      - {name: prepare-config, image: bitnami/kafka, securityContext: *container}
    containers:
      - name: kafka
        image: bitnami/kafka
        ports: [{name: client, containerPort: 9092}, {containerPort: 5555}, {name: interbroker, containerPort: 9094}]
        securityContext: {<<: *container, runAsUser: 1001, runAsGroup: 1001, seLinuxOptions: {level: "s0:c1,c2"}}
        volumeMounts:
          - {name: data, mountPath: /bitnami/kafka}
          - {name: kafka-config, mountPath: /opt/bitnami/kafka/config/server.properties, subPath: server.properties}
    volumes:
      - {name: data, persistentVolumeClaim: {claimName: data-events-kafka-broker-0}}
      - {name: kafka-config, emptyDir: {}}
