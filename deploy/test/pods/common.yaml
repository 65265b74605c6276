# What every test has: the remote storage of the brokers, and a pod for the client.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: remote}
spec: {storageClassName: shared, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 0
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: client
      image: localhost/tools:1
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
