# tiergate in the pods of the StatefulSet "kafka". Brokers listen on 19092 and advertise 9092.
image: registry.example.com/tiergate:2.0.0
sidecarOf: kafka
sidecarMethod: patch
# The chart sets POD_IP. Do not dial 127.0.0.1, or ACLs for that host would apply to every client.
# If the pods have IPv6 addresses, write "[${POD_IP}]:19092".
config:
  upstream:
    bootstrap_servers: ["${POD_IP}:19092"]
  listeners:
    - name: broker
      direct: {"0.0.0.0:9092": "${POD_IP}:19092"}
