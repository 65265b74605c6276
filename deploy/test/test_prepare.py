# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the examples of deploy/prepare: the init container, and the drop-in for systemd."""

import json
import re
import shlex
import subprocess
import tempfile
import unittest
from pathlib import Path

import yaml
from apiserver import ServerTest
from test_deploy import container
from tools import PATIENCE, ROOT, blocks

PATCH = ROOT / "deploy/prepare/init-container.yaml"
DROP_IN = ROOT / "deploy/prepare/tiergate-prepare.conf"
NO_BROKER = "127.0.0.1:1"
PROPERTIES = """
process.roles=broker
node.id=2
listeners=BROKERS://127.0.0.1:2
listener.security.protocol.map=BROKERS:PLAINTEXT
inter.broker.listener.name=BROKERS
log.dirs=/var/lib/kafka/data
remote.log.storage.system.enable=true
"""


class InitContainerTest(ServerTest):
    def test_the_patch_is_admitted_and_leaves_the_broker_alone(self) -> None:
        _, patch = blocks("deployment.md", "Prepare a broker at each start", "sh")
        brokers = yaml.safe_load((Path(__file__).parent / "testdata/brokers.yaml").read_text())
        brokers["spec"]["template"]["spec"]["volumes"].append({"name": "config", "configMap": {"name": "kafka"}})
        self.shell.run("kubectl apply -f -", json.dumps(brokers))
        before = self.get("statefulset kafka")["spec"]["template"]["spec"]
        (self.shell.folder / "my-prepare.yaml").write_text(PATCH.read_text())
        self.shell.run(patch)
        after = self.get("statefulset kafka")
        self.admit(after)
        pod = after["spec"]["template"]["spec"]
        self.assertEqual([c["name"] for c in pod.pop("initContainers")], ["tiergate-prepare"])
        self.assertEqual(pod, before)


class CommandTest(unittest.TestCase):
    def assert_starts_without_a_cluster(self, arguments: list[str]) -> None:
        """Runs the arguments in the image, with an empty disk and a cluster that is down."""
        for pattern, value in (("(--bootstrap-servers=).*", NO_BROKER), ("(--timeout=).*", "20s"), ("(--node-id=).*", "2")):
            arguments = [re.sub(pattern, rf"\g<1>{value}", argument) for argument in arguments]
        self.assertIn(f"--bootstrap-servers={NO_BROKER}", arguments)
        with tempfile.TemporaryDirectory() as config, tempfile.TemporaryDirectory() as data:
            Path(config, "server.properties").write_text(PROPERTIES)
            command = container(arguments, {"etc/kafka": config, "var/lib/kafka": data})
            done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn(NO_BROKER, done.stderr)  # it got as far as the cluster
        self.assertIn("the exit code is 0 because of --best-effort", done.stderr)

    def test_init_container(self) -> None:
        [tiergate] = yaml.safe_load(PATCH.read_text())["spec"]["template"]["spec"]["initContainers"]
        self.assert_starts_without_a_cluster(tiergate["args"])

    def test_drop_in(self) -> None:
        [line] = re.findall(r"^ExecStartPre=-/usr/bin/tiergate (.*)$", DROP_IN.read_text(), re.MULTILINE)
        self.assert_starts_without_a_cluster(shlex.split(line))

    def test_systemd_accepts_the_drop_in(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            unit = Path(folder, "kafka.service")
            unit.write_text("[Service]\nExecStart=/bin/true\n")
            drop_in = Path(folder, "kafka.service.d", DROP_IN.name)
            drop_in.parent.mkdir()
            for more, complaint in (("", "^$"), ("Unknown=1\n", "Unknown key")):  # the second shows that systemd reads it
                drop_in.write_text(DROP_IN.read_text() + more)
                done = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True, check=False)
                self.assertRegex(done.stderr, complaint)
