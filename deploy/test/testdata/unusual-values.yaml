# Values that the chart of the last release installs, on top of its examples/gateway.yaml.
a second listener on loopback:
  config:
    listeners:
      - {name: clients, bootstrap: "0.0.0.0:9092", nodes: "0.0.0.0:9200-9202", advertised_host: tiergate.kafka}
      - {name: local, bootstrap: "127.0.0.1:9192", nodes: "127.0.0.1:9300-9302", advertised_host: 127.0.0.1}

a container of one's own:
  config:
    upstream:
      sasl: {mechanism: PLAIN, username: tiergate, password_file: /secrets/own/password}
    admin: {address: "127.0.0.1:9644"}
    monitor: {}
  pod:
    containers:
      - name: tiergate
        image: registry.example.com/tiergate:own
        env: [{name: AWS_REGION, value: eu-west-1}]
        resources: {requests: {cpu: "2"}}
        volumeMounts: [{name: tiergate, mountPath: /etc/tiergate}, {name: own, mountPath: /secrets/own}]
        securityContext:
          {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}
    volumes: [{name: tiergate, configMap: {name: tiergate}}, {name: own, secret: {secretName: own}}]

volumes that repeat those of the chart:
  secrets: [kafka-tls]
  pod:
    volumes:
      - {name: tiergate, configMap: {name: tiergate}}
      - {name: tiergate-secret-0, secret: {secretName: kafka-tls, optional: true}}
      - {name: scratch, emptyDir: {}}

keys of the Service that have no effect:
  service: {ports: [{port: 1}], selector: {app: other}}
