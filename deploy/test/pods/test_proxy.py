# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""The gateway and the sidecar, by the steps of docs/deployment.md, while clients in other pods write and request -6."""

import json

import yaml
from cluster import HERE, StatefulSetTest, progress
from images import TIERGATE, TIERGATE_UPDATE
from tools import Object, blocks, example, wait_for

TIER = "suite"
# Each client has a pod and a topic of this name, and these bootstrap servers.
CLIENTS = {"gateway": "tiergate.kafka.svc.cluster.local:9092", "sidecar": StatefulSetTest.servers}
# The default requests are more than the node has.
SMALL = {"requests": {"cpu": "10m", "memory": "64Mi"}}


class ProxyTest(StatefulSetTest):
    def install(self, shape: str, image: str) -> None:
        values = yaml.safe_load(example(shape)) | {"image": image, "resources": SMALL}
        (self.shell.folder / f"my-{shape}.yaml").write_text(yaml.safe_dump(values))
        self.shell.run(blocks("deployment.md", f"Kubernetes: a {shape}", "sh")[1 if shape == "sidecar" else 0])

    def wait_for_rollout(self, workload: str) -> None:
        self.shell.run(f"kubectl -n kafka rollout status {workload}")
        progress(f"{workload} is rolled out")

    def start_client(self, name: str) -> None:
        _, pod = yaml.safe_load_all((HERE / "common.yaml").read_text())
        pod["metadata"]["name"] = name
        pod["spec"]["restartPolicy"] = "Never"
        pod["spec"]["containers"][0]["command"] = ["podclient", "traffic", CLIENTS[name], name]
        self.apply(pod)

    def reports(self, name: str) -> list[Object]:
        return [json.loads(line) for line in self.shell.run(f"kubectl -n kafka logs {name}").splitlines()]

    def wait_until_served(self, *names: str) -> None:
        """Waits until each client has written more records, and -6 has moved past those that it had written before."""
        wait_for("the clients report", lambda: all(self.reports(name) for name in names))
        written = {name: self.reports(name)[-1]["acknowledged"] for name in names}
        wait_for("-6 has advanced", lambda: all(self.reports(n)[-1].get("pending_upload", -1) > written[n] for n in names))

    def addresses(self) -> set[str]:
        return {pod["status"]["podIP"] for pod in self.get("pods --selector app=kafka")["items"]}

    def add_sidecar(self) -> None:
        stop_updates, _, _ = blocks("deployment.md", "Kubernetes: a sidecar", "sh")
        moved = yaml.safe_load(blocks("deployment.md", "Kubernetes: a sidecar", "yaml")[0])
        self.shell.run(stop_updates)
        statefulset = self.manifests()[-1]
        [broker] = statefulset["spec"]["template"]["spec"]["containers"]
        broker["env"] += moved["env"]
        # The liveness probe of the docs is left out: on a busy machine it would kill a broker that is starting.
        broker["readinessProbe"] |= moved["readinessProbe"]
        self.apply(statefulset)
        self.install("sidecar", TIERGATE)
        for node in range(3):
            self.recreate(f"pod/kafka-{node}", graceful=True)
            self.wait_until_ready(f"kafka-{node}")
            self.wait_until_in_sync("gateway")
        self.shell.run("kubectl -n kafka patch statefulset kafka --patch 'spec: {updateStrategy: {type: RollingUpdate}}'")

    def assert_nothing_is_lost(self, name: str) -> None:
        self.shell.run(f"kubectl -n kafka exec {name} -- kill 1")
        wait_for(f"{name} has ended", lambda: self.get(f"pod {name}")["status"]["phase"] != "Running")
        *reports, total = self.reports(name)
        offsets = [report["pending_upload"] for report in reports if "pending_upload" in report]
        progress(f"{name}: {total}; {len(offsets)} of {len(reports)} requests for -6 have succeeded")
        self.assertEqual((total["acknowledged"], total["failed"]), (total["sent"], 0))
        self.assertEqual(self.client("read", name), [total["sent"]])
        # -6 is where an uploaded segment ends, so a segment of some replica begins there. It is -1 while a new leader does not know it.
        starts = {-1, 0, *(offset for node in range(3) for offset in self.segments(node, f"{name}-0"))}
        self.assertLessEqual(set(offsets), starts)

    def test_clients_are_served_through_rolling_updates(self) -> None:
        self.start_brokers()
        for name in CLIENTS:
            self.create_topic(name, 1, "1 0 2")
        self.install("gateway", TIERGATE)
        self.wait_for_rollout("deployment/tiergate")
        self.start_client("gateway")
        self.wait_until_served("gateway")

        self.add_sidecar()
        self.start_client("sidecar")
        self.wait_until_served(*CLIENTS)

        self.install("gateway", TIERGATE_UPDATE)
        self.wait_for_rollout("deployment/tiergate")
        self.wait_until_served(*CLIENTS)

        before = self.addresses()
        self.install("sidecar", TIERGATE_UPDATE)
        self.wait_for_rollout("statefulset/kafka")
        self.assertEqual(self.addresses() & before, set())
        self.wait_until_served(*CLIENTS)

        for name in CLIENTS:
            self.assert_nothing_is_lost(name)
