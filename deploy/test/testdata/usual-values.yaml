# The values that charts usually have, on top of examples/gateway.yaml.
config:
  listeners:
    - {name: outside, bootstrap: "0.0.0.0:9092", nodes: "0.0.0.0:30200-30201", advertised_host: nodes.example.com}
  monitor: {}
imagePullPolicy: Always
env: [{name: AWS_REGION, value: eu-west-1}]
envFrom: [{secretRef: {name: passwords}}]
volumes: [{name: authorities, configMap: {name: authorities}}]
volumeMounts: [{name: authorities, mountPath: /authorities}]
commonLabels: {team: streams}
commonAnnotations: {owner: streams}
podLabels: {tier: edge}
podAnnotations: {prometheus.io/scrape: "true"}
serviceAccount: {create: true, annotations: {eks.amazonaws.com/role-arn: role}}
imagePullSecrets: [{name: registry}]
nodeSelector: {pool: kafka}
tolerations: [{key: kafka, operator: Exists}]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: fast, operator: Exists}]}]}
priorityClassName: system-cluster-critical
pod:
  terminationGracePeriodSeconds: 99
  volumes: [{name: scratch, emptyDir: {}}]
service: {type: NodePort, nodePorts: {9092: 30092}, labels: {exposed: "yes"}, annotations: {note: outside}}
serviceMonitor: {enabled: true}
networkPolicy:
  enabled: true
  clients: [{ipBlock: {cidr: 192.0.2.0/24}}]
  admin: [{podSelector: {matchLabels: {app: prometheus}}}]
  egress: [{ports: [{port: 9092}, {port: 53, protocol: UDP}]}]
