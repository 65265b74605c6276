# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""What the tests in pods share: brokers with records, and what is checked after a volume was replaced."""

import contextlib
import json
import os
import re
import signal
import sys
import tempfile
import time
import unittest
from pathlib import Path
from typing import Any

import yaml
from node import STATE, VOLUMES
from tools import Object, Shell, blocks, example, wait_for

HERE = Path(__file__).parent
TOPIC = "orders"
PARTITIONS = 2
# A record has 1 KiB and a segment 1 MiB, so each partition gets eight full segments and a part of one.
RECORDS = 8400
# The broker that loses its volume, as in the docs. It is the first replica of every partition.
REPLACED = 1
JAVA = {
    "CLASSPATH": "/opt/kafka/libs/*:/opt/kafka/provider/*",
    "JAVA_TOOL_OPTIONS": "-Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Dsun.net.inetaddr.ttl=1 "
    "-Dsun.net.inetaddr.negative.ttl=1 -Dorg.slf4j.simpleLogger.showDateTime=true",
}


def broker_properties() -> dict[str, str]:
    lines = (HERE / "broker.properties").read_text().splitlines()
    return dict(line.split("=", 1) for line in lines if line and not line.startswith("#"))


def config_map(name: str, data: dict[str, str]) -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def progress(text: str) -> None:
    print(f"{time.strftime('%T')} {text}", file=sys.stderr, flush=True)


class PodTest(unittest.TestCase):
    """The tests of a class share their brokers, and run in the order of their names. Each module needs a new node."""

    shell: Shell
    # A broker's pod has this name, with a hyphen and the node id after it.
    brokers = "kafka"
    # Where the client finds the brokers.
    servers = "kafka-0.kafka:9092,kafka-1.kafka:9092,kafka-2.kafka:9092"

    @classmethod
    def setUpClass(cls) -> None:
        folder = tempfile.TemporaryDirectory(dir=STATE)
        cls.addClassCleanup(folder.cleanup)
        cls.shell = Shell(Path(folder.name))
        Path(cls.shell.environment["KUBECONFIG"]).symlink_to(STATE / "kubeconfig")
        cls.apply(config_map("java", JAVA), *yaml.safe_load_all((HERE / "common.yaml").read_text()))

    @classmethod
    def apply(cls, *objects: Object) -> None:
        cls.shell.run("kubectl -n kafka apply -f -", json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    @classmethod
    def get(cls, what: str) -> Object:
        found: Object = json.loads(cls.shell.run(f"kubectl -n kafka get {what} -o json"))
        return found

    @classmethod
    def follow(cls, heading: str, block: int = 0) -> str:
        """Runs commands of docs/kubernetes.md. Only the name of the brokers' pods is adapted."""
        return cls.shell.run(blocks("kubernetes.md", heading, "sh")[block].replace("pod kafka-", f"pod {cls.brokers}-"))

    @classmethod
    def install_prepare(cls, name: str, a_broker: Object) -> None:
        """Installs the chart with an example that lets all replicas skip, and waits until its policy applies to a broker's pod."""
        values = yaml.safe_load(example(name))
        values["prepare"]["extraArgs"] = ["--topic=*"]
        (cls.shell.folder / "my-prepare.yaml").write_text(yaml.safe_dump(values))
        cls.follow("Install")
        create = "kubectl -n kafka create --dry-run=server -o json -f -"
        wait_for("the policy applies", lambda: "tiergate-prepare" in cls.shell.run(create, json.dumps(a_broker)))

    @classmethod
    def client(cls, command: str, topic: str = TOPIC, arguments: str = "") -> Any:
        output = cls.shell.run(f"kubectl -n kafka exec client -- podclient {command} {cls.servers} {topic} {arguments}")
        return json.loads(output) if output else None

    @classmethod
    def wait_until_ready(cls, *pods: str) -> None:
        """Waits for the pods, or for those of all brokers."""
        names = pods or tuple(f"{cls.brokers}-{node}" for node in range(3))
        wait_for(f"these pods are ready: {names}", lambda: all(is_ready(cls.get(f"pod {name}")) for name in names))
        progress(f"ready: {', '.join(names)}")

    @classmethod
    def wait_until_in_sync(cls, topic: str = TOPIC) -> None:
        def in_sync(name: str) -> bool:
            return all(p["leader"] >= 0 and len(p["isr"]) == len(p["replicas"]) for p in cls.client("describe", name))

        wait_for(f"all replicas of {topic} are in sync", lambda: in_sync(topic) and in_sync("__remote_log_metadata"))

    @classmethod
    def create_topic(cls, topic: str, partitions: int, replicas: str) -> None:
        wait_for(f"{topic} is created", lambda: cls.client("create", topic, f"{partitions} {replicas}") is None)
        cls.wait_until_in_sync(topic)

    @classmethod
    def fill_topic(cls, topic: str = TOPIC, replicas: str = f"{REPLACED} 0 2") -> None:
        """Creates a topic with records, and waits until all but the newest segment of each partition are uploaded."""
        cls.create_topic(topic, PARTITIONS, replicas)
        cls.client("fill", topic, str(RECORDS))
        partitions = [f"{topic}-{p}" for p in range(PARTITIONS)]
        wait_for(f"{topic} is uploaded", lambda: all(len(cls.pending_segments(REPLACED, p)) == 1 for p in partitions))
        progress(f"{topic} is written and uploaded")

    @classmethod
    def segments(cls, node: int, partition: str) -> dict[int, int]:
        """The sizes of a partition's segments on a broker's volumes, by their first offset."""
        claims = [c for c in cls.get("persistentvolumeclaims")["items"] if c["metadata"]["name"].endswith(f"{cls.brokers}-{node}")]
        files = [file for claim in claims for file in (VOLUMES / claim["spec"]["volumeName"]).glob(f"**/{partition}/*.log")]
        return {int(file.stem): file.stat().st_size for file in files}

    @classmethod
    def pending_segments(cls, leader: int, partition: str) -> dict[int, int]:
        """Those of a leader's segments that are not in remote storage."""
        uploaded = remote_segments(partition)
        return {offset: size for offset, size in cls.segments(leader, partition).items() if offset not in uploaded}

    def message(self, node: int) -> str:
        """The termination message of the last run of tiergate in a broker's pod, or nothing."""
        statuses = self.get(f"pod {self.brokers}-{node}")["status"].get("initContainerStatuses", [])
        for status in statuses:
            if status["name"] == "tiergate-prepare":
                return str((status["state"].get("terminated") or status["lastState"].get("terminated", {})).get("message", ""))
        return ""

    def assert_delivers_as_leader(self, topic: str, counts: list[int]) -> None:
        def leads() -> bool:
            self.client("elect", topic)
            return all(partition["leader"] == REPLACED for partition in self.client("describe", topic))

        wait_for(f"node {REPLACED} leads", leads)
        self.assertEqual(self.client("read", topic), counts)

    def pending_bytes(self) -> int:
        return sum(size for p in range(PARTITIONS) for size in self.pending_segments(REPLACED, f"{TOPIC}-{p}").values())

    def local_bytes(self, node: int) -> int:
        return sum(size for p in range(PARTITIONS) for size in self.segments(node, f"{TOPIC}-{p}").values())

    def assert_has_skipped(self, pending: int) -> None:
        """No broker deletes a local segment in these tests, so the new volume has all that its broker has copied."""
        self.wait_until_ready()
        self.wait_until_in_sync()
        copied, whole = self.local_bytes(REPLACED), self.local_bytes(0)
        progress(f"the broker has copied {copied} of {whole} bytes, and {pending} were not uploaded\n{self.message(REPLACED)}")
        self.assertGreater(whole, 10 * pending)
        self.assertGreaterEqual(copied, pending)
        self.assertLessEqual(copied, 1.1 * pending)
        self.assertRegex(self.follow("See what tiergate did"), r"Message: +OK: ")
        self.assert_delivers_as_leader(TOPIC, [RECORDS] * PARTITIONS)


class StatefulSetTest(PodTest):
    """The brokers are those of statefulset.yaml."""

    @classmethod
    def manifests(cls) -> list[Object]:
        """The StatefulSet is the last one."""
        settings, *others = yaml.safe_load_all((HERE / "statefulset.yaml").read_text())
        settings["data"] |= {f"KAFKA_{key.upper().replace('.', '_')}": value for key, value in broker_properties().items()}
        return [settings, *others]

    @classmethod
    def start_brokers(cls) -> None:
        cls.apply(*cls.manifests())
        cls.wait_until_ready()
        cls.wait_until_ready("client")

    @classmethod
    def install_prepare_for_statefulset(cls) -> None:
        template = cls.manifests()[-1]["spec"]["template"]
        template["metadata"]["name"] = "trial"
        template["spec"]["volumes"].append({"name": "data", "emptyDir": {}})
        cls.install_prepare("prepare-statefulset", {"apiVersion": "v1", "kind": "Pod"} | template)

    def replace_volume(self) -> None:
        old = self.get(f"persistentvolumeclaim data-kafka-{REPLACED}")["spec"]["volumeName"]
        self.follow("Replace a volume")
        wait_for("the broker has a new volume", lambda: self.get(f"pvc data-kafka-{REPLACED}")["spec"].get("volumeName", old) != old)

    def recreate(self, *objects: str, graceful: bool = False) -> None:
        """Deletes objects of the StatefulSet. kubectl's own wait can hang if a new object takes the name at once."""
        old = {name: self.get(name)["metadata"]["uid"] for name in objects}
        grace_period = "" if graceful else "--grace-period=1"
        self.shell.run(f"kubectl -n kafka delete --wait=false {grace_period} {' '.join(objects)}")
        wait_for(f"these are new: {objects}", lambda: all(self.get(name)["metadata"]["uid"] != uid for name, uid in old.items()))

    def crash(self, *nodes: int) -> None:
        """Ends brokers without a controlled shutdown. Their new pods stay pending until come_back is called."""
        self.shell.run("kubectl cordon node")
        pods = [f"kafka-{node}" for node in nodes]
        for pod in pods:
            os.kill(broker_process(pod), signal.SIGSTOP)
        self.recreate(*(f"pod/{pod}" for pod in pods))

    def come_back(self, new_volumes: list[int]) -> list[str]:
        """Lets the pods start, and does the steps of those that are held back. Returns the commands that it has run."""
        for node in new_volumes:
            self.recreate(f"persistentvolumeclaim/data-kafka-{node}", f"pod/kafka-{node}")
        self.shell.run("kubectl uncordon node")
        commands: list[str] = []
        # An operator reads a message that was written after the other pods had started. These are the runs until then.
        earlier_runs: dict[int, int] = {}

        def operate() -> bool:
            pods = {node: self.get(f"pod kafka-{node}") for node in range(3)}
            waiting = {node: self.message(node) for node, pod in pods.items() if not is_ready(pod)}
            if not all(message.startswith("HELD BACK: ") for message in waiting.values()):
                earlier_runs.clear()
                return False
            for node, message in waiting.items():
                runs = pods[node]["status"]["initContainerStatuses"][-1]["restartCount"]
                steps = re.findall(r"^    (\S.*)$", message.split("\nTo start the broker anyway")[0], re.MULTILINE)
                if runs > earlier_runs.setdefault(node, runs) + 1 and steps:
                    progress(message)
                    commands.extend(steps)
                    self.shell.run("\n".join(steps))
                    earlier_runs.clear()
            return not waiting

        wait_for("all pods are ready", operate)
        for node in new_volumes:
            progress(f"kafka-{node}: {self.message(node)}")
        self.wait_until_in_sync()
        return commands


def broker_process(pod: str) -> int:
    """The process id of a pod's broker. /proc has only the processes of the test node."""
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # the process has ended
            if b"kafka.Kafka\0" in (process / "cmdline").read_bytes() and f"HOSTNAME={pod}\0" in (process / "environ").read_text():
                return int(process.name)
    raise AssertionError(f"{pod} runs no broker")


def is_ready(pod: Object) -> bool:
    ready = any(c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", []))
    return ready and "deletionTimestamp" not in pod["metadata"]


def remote_segments(partition: str) -> set[int]:
    """The first offsets of a partition's segments in remote storage."""
    return {int(file.name.split("-")[0]) for file in (VOLUMES / "remote").glob(f"*/{partition}-*/*.log")}
