# tiergate in the pods of the StatefulSet "kafka". Brokers listen on 19092 and advertise 9092.
image: registry.example.com/tiergate:2.0.0
sidecarOf: kafka
sidecarMethod: patch
config:
  upstream:
    bootstrap_servers: ["127.0.0.1:19092"]
  listeners:
    - name: broker
      direct: {"0.0.0.0:9092": "127.0.0.1:19092"}
