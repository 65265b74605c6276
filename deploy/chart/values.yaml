# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0
#
# docs/deployment.md and docs/kubernetes.md show how to use this chart; examples/ has a file for each shape.
# The chart refuses a config that `tiergate serve` would refuse, and what cannot work in a pod, such as a loopback address
# in admin.address. It cannot read Secrets, so it does not check certificates, passwords or the file of command_config.
# It warns of a listener on loopback, which the Service cannot reach.

# Required: the image that was built from deploy/Containerfile, where the cluster can pull it.
image: ""
imagePullPolicy: "" # for prepare, the default is IfNotPresent

# Adds `tiergate prepare` as an init container to the brokers' pods in the release's namespace, so
# that no broker starts if that would lose a partition. docs/kubernetes.md has the steps.
prepare:
  # How the brokers are deployed. Empty: no pod is changed.
  # strimzi: by the Strimzi operator, 0.49 or later.
  # apache, confluent, bitnami: with that image, or with Bitnami's chart.
  # file: in any other way, with a server.properties in a volume.
  kind: ""
  # The name of Strimzi's Kafka resource, or of the release of Bitnami's chart. It gives the next two values a default.
  cluster: ""
  selector: {} # labels of the brokers' pods
  bootstrapServers: [] # the brokers' Service and their inter-broker port, e.g. [kafka:9094]
  file: "" # for the kind file: the path of server.properties in the broker's container
  container: "" # the broker's container; the default is "kafka", or else the first one
  # The numeric user of the broker's image, for pods without runAsUser. Only the kind file has no default.
  imageUser: null
  # Set it if a start script computes node.id from the pod's name: the node id of the pod with index 0.
  firstNodeId: null
  timeout: 1m # the longest time for which tiergate runs
  # More flags of `tiergate prepare`. By default it only protects. With ["--topic=*"], new replicas also skip what is uploaded.
  extraArgs: []
  # What changes the pods. kubernetes: a MutatingAdmissionPolicy. kyverno: a MutatingPolicy of Kyverno.
  engine: kubernetes

# Required, unless the release is only for prepare: tiergate.yaml, with the keys of docs/configuration.md.
# The chart reads from it the ports of the Service and of the probes, and the time that a pod has to stop.
# With upstream.command_config, each listener needs tls, or tls: false. If that file has a key store, also set
# upstream.tls.client_identity or upstream.tls.share_identity.
# In its values, ${POD_IP} is the address of the pod.
# An advertised host must lead to the Service for all clients. Inside Kubernetes, it is RELEASE.NAMESPACE.svc.cluster.local.
# A change starts new pods, one at a time. A pod that stops drains its connections, and its clients connect to other pods.
config:
  admin:
    address: "0.0.0.0:9644" # for probes and Prometheus; /status needs password_file, or kubectl port-forward
    # With tls.client_ca_file, set tls.client_auth: request, because Kubernetes' probes have no client certificate.

# Names of Secrets. Their files are mounted at /secrets/NAME/, where config can refer to them.
# Renewed certificates are loaded within seconds after Kubernetes has updated the files.
secrets: []

# As in a container and a pod. For a sidecar, the names of volumes start with "tiergate-".
env: [] # for password_env, SSL_CERT_FILE, AWS_REGION ...
envFrom: []
volumes: []
volumeMounts: []

# For all objects of the release. A gateway's pods get the labels too.
commonLabels: {}
commonAnnotations: {}

# The name of the StatefulSet whose brokers get tiergate as a sidecar. Empty: a gateway, which is
# a Deployment of its own.
sidecarOf: ""
# patch: the release has patches for `kubectl patch`, as in docs/deployment.md.
# apply: `helm template` prints a part of the StatefulSet, for `kubectl apply --server-side`. That
# fails for a StatefulSet that plain `kubectl apply` has written.
sidecarMethod: apply

# 1 CPU carries about 1 GB/s, or 0.3 with TLS. Memory: limits.max_buffered_bytes (512 MiB)
# and 128 MiB, 10 KiB for each connection, up to 100 KiB with TLS, and the kernel's buffers. See
# docs/performance.md. There is no CPU limit, since throttling would delay all clients at once.
# Under load, tiergate uses as many of the node's CPUs as it needs; config.runtime.event_loops or a CPU limit bounds them.
# Without either, and with config.runtime.scheduler_tuning off, it uses as many as requests.cpu, rounded up.
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 1Gi}

# Services for the admin ports, and a ServiceMonitor for the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
  # More keys of the endpoint. With admin.tls and admin.password_file, Prometheus needs scheme,
  # tlsConfig and authorization.
  endpoint: {}

# The alerts of docs/alerts.md, for the Prometheus Operator. They cover every tiergate that Prometheus
# scrapes, so enable them in one release only.
prometheusRule:
  enabled: false
  labels: {} # those that the ruleSelector of your Prometheus wants
  # Where your copy of tiergate's repository can be read. Each alert then gets the annotation
  # runbook_url, such as BASE/docs/alerts.md#tiergatedown.
  runbookBaseUrl: ""

# The dashboard, as a ConfigMap for the sidecar of Grafana's chart. Enable it in one release only.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}
  annotations: {} # e.g. grafana_folder

# All values below are for a gateway only.

# Which pods run config.monitor.
# separate: one pod of its own, with the label tiergate: RELEASE-monitor, which network policies must allow.
# gateway: every pod of the gateway. Each sends the same requests, and exports the same series.
# auto: separate, unless maxReplicas is 1, or pod replaces the container or the volume tiergate, or `helm upgrade` finds
# the monitor in several pods of the gateway. With `helm template`, which cannot see the cluster, choose one of the others.
monitorPlacement: auto

# Of the separate pod.
monitorResources:
  requests: {cpu: 100m, memory: 1Gi}
  limits: {memory: 1Gi}

# The number of pods follows their CPU time, as a share of the request above. Between 1 and 10
# pods, set minReplicas and maxReplicas to the same number for a fixed one.
autoscaling:
  minReplicas: 2
  maxReplicas: 10
  cpuUtilization: 60

# All keys but the first three are those of the Service's spec.
service:
  annotations: {}
  labels: {}
  # Port of the Service: its node port, e.g. {9092: 30092}. Clients connect to the advertised ports,
  # so with the type NodePort, advertise ports from 30000 to 32767. Each then gets that node port by default.
  nodePorts: {}
  type: ClusterIP

serviceAccount:
  create: false
  name: "" # with create, the default is the name of the release
  annotations: {} # e.g. eks.amazonaws.com/role-arn

podLabels: {}
podAnnotations: {}
imagePullSecrets: [] # prepare adds them to the brokers' pods too
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# More keys of the pod's spec. They replace the chart's. containers and volumes are added to the chart's,
# and replace only those of the same name, such as tiergate, entirely. If one of these containers requests no CPU,
# the autoscaler counts only the CPU time of tiergate's container.
pod: {}

networkPolicy:
  enabled: false
  # Who may connect, as in `from` of a NetworkPolicy.
  clients: [] # to the listeners; empty: everyone
  admin: [] # to the admin port; empty: only the pod's node, for the probes
  # Rules as in `egress`; empty: no limit. Allow the brokers, DNS, and what upstream.sasl gets tokens from.
  egress: []
