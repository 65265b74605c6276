# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Pods of Strimzi's shape, with mutual TLS between the brokers and two volumes each. The test does the work of the operator."""

import yaml
from cluster import HERE, REPLACED, PodTest, broker_properties
from tools import Object

TIER = "suite"
SERVICES = """
apiVersion: v1
kind: Service
metadata: {name: my-cluster-kafka-brokers}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {strimzi.io/cluster: my-cluster}}
---
apiVersion: v1
kind: Service
metadata: {name: my-cluster-kafka-bootstrap}
spec:
  selector: {strimzi.io/cluster: my-cluster}
  ports: [{name: replication, port: 9091}, {name: clients, port: 9092}]
"""

KEYS = """
new="openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
$new -subj /CN=cluster-ca -keyout ca.key -out cluster-ca.crt 2>&1
kubectl -n kafka create secret generic my-cluster-trustbundle --from-file cluster-ca.crt
for pod in my-cluster-brokers-{0,1,2}; do
    $new -subj /O=io.strimzi/CN=my-cluster-kafka -CA cluster-ca.crt -CAkey ca.key -keyout $pod.key -out $pod.crt \\
        -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:$pod.my-cluster-kafka-brokers,DNS:my-cluster-kafka-bootstrap 2>&1
    kubectl -n kafka create secret generic $pod --from-file $pod.crt --from-file $pod.key
done
"""


class StrimziShapeTest(PodTest):
    brokers = "my-cluster-brokers"
    servers = "my-cluster-kafka-bootstrap:9092"

    def manifests(self, node: int) -> list[Object]:
        """The pod is the last one."""
        text = (HERE / "strimzi-pod.yaml").read_text().replace("$POD", f"{self.brokers}-{node}").replace("$NODE", str(node))
        settings, *others = yaml.safe_load_all(text)
        settings["data"]["server.config"] += "".join(f"{key}={value}\n" for key, value in broker_properties().items())
        return [settings, *others]

    def test_the_broker_skips_what_is_uploaded(self) -> None:
        self.shell.run(KEYS)
        self.apply(*yaml.safe_load_all(SERVICES), *self.manifests(0), *self.manifests(1), *self.manifests(2))
        self.wait_until_ready()
        trial = self.manifests(REPLACED)[-1]
        trial["metadata"]["name"] = "trial"
        self.install_prepare("prepare-strimzi", trial)
        self.fill_topic()
        pending = self.pending_bytes()

        pod = f"{self.brokers}-{REPLACED}"
        self.shell.run(f"kubectl -n kafka delete pod/{pod} persistentvolumeclaim/data-0-{pod} persistentvolumeclaim/data-1-{pod}")
        self.apply(*self.manifests(REPLACED))
        self.assert_has_skipped(pending)
