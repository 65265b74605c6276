# Brokers before they get a sidecar. Their probes connect to the clients' port, by its name and by its number.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka, namespace: kafka}
spec:
  serviceName: kafka
  replicas: 3
  selector:
    matchLabels: {app: kafka}
  template:
    metadata:
      labels: {app: kafka}
    spec:
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: kafka
          image: registry.example.com/kafka:4.1.1
          env:
            - {name: KAFKA_LISTENERS, value: "CLIENTS://:9092,BROKERS://:9094,CONTROLLER://:9093"}
          ports: [{name: client, containerPort: 9092}]
          readinessProbe: {tcpSocket: {port: client}}
          livenessProbe: {tcpSocket: {port: 9092}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /var/lib/kafka}]
      volumes: [{name: data, emptyDir: {}}]
