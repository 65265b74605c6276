# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the examples of deploy/prepare: the init container, and the drop-in for systemd."""

import json
import os
import re
import shlex
import subprocess
import tempfile
import unittest
from pathlib import Path

import yaml
from apiserver import ServerTest
from test_deploy import IMAGE_ROOT, container
from tools import PATIENCE, ROOT, blocks

PATCH = ROOT / "deploy/prepare/init-container.yaml"
DROP_IN = ROOT / "deploy/prepare/tiergate-prepare.conf"
NO_BROKER = "127.0.0.1:1"
PROPERTIES = {
    "process.roles": "broker",
    "node.id": "2",
    "listeners": "BROKERS://127.0.0.1:2",
    "listener.security.protocol.map": "BROKERS:PLAINTEXT",
    "inter.broker.listener.name": "BROKERS",
    "log.dirs": "/var/lib/kafka/data",
    "remote.log.storage.system.enable": "true",
}


class InitContainerTest(ServerTest):
    def test_the_patch_is_admitted_and_leaves_the_broker_alone(self) -> None:
        [patch] = blocks("kubernetes.md", "Clusters without MutatingAdmissionPolicy", "sh")
        brokers = yaml.safe_load((Path(__file__).parent / "testdata/brokers.yaml").read_text())
        self.shell.run("kubectl apply -f -", json.dumps(brokers))
        before = self.get("statefulset kafka")["spec"]["template"]["spec"]
        (self.shell.folder / "my-init-container.yaml").write_text(PATCH.read_text())
        self.shell.run(patch)
        after = self.get("statefulset kafka")
        self.admit(after)
        pod = after["spec"]["template"]["spec"]
        self.assertEqual([c["name"] for c in pod.pop("initContainers")], ["tiergate-prepare"])
        self.assertEqual(pod, before)


class CommandTest(unittest.TestCase):
    def assert_starts_without_a_cluster(self, arguments: list[str], variables: dict[str, str]) -> str:
        """Runs the arguments in the image, with an empty disk and a cluster that is down. Returns the termination message."""
        for pattern, value in (("(--bootstrap-servers=).*", NO_BROKER), ("(--termination-log=).*", "/run/message")):
            arguments = [re.sub(pattern, rf"\g<1>{value}", argument) for argument in arguments]
        self.assertIn(f"--bootstrap-servers={NO_BROKER}", arguments)
        with tempfile.TemporaryDirectory() as config, tempfile.TemporaryDirectory() as data, tempfile.TemporaryDirectory() as run:
            Path(config, "server.properties").write_text("".join(f"{key}={value}\n" for key, value in PROPERTIES.items()))
            Path(run, "message").touch()
            command = container([*arguments, "--wait=1s"], {"etc/kafka": config, "var/lib/kafka/data": data, "run": run})
            done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, timeout=PATIENCE, check=False)
            message = Path(run, "message").read_text()
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn(NO_BROKER, done.stderr)  # it got as far as the cluster
        self.assertIn("the exit code is 0 because of --", done.stderr)
        return message

    def test_init_container(self) -> None:
        [tiergate] = yaml.safe_load(PATCH.read_text())["spec"]["template"]["spec"]["initContainers"]
        for image, prefix in (("apache", "KAFKA_"), ("confluent", "KAFKA_"), ("bitnami", "KAFKA_CFG_")):
            with self.subTest(image):
                # An annotation that the pod does not have gives an empty variable.
                variables = {variable["name"]: "" for variable in tiergate["env"] if variable["name"].startswith("TIERGATE_")}
                variables |= {prefix + key.upper().replace(".", "_"): value for key, value in PROPERTIES.items()}
                arguments = [argument.replace("--image=apache", f"--image={image}") for argument in tiergate["args"]]
                self.assertRegex(self.assert_starts_without_a_cluster(arguments, variables), "^NOT CHECKED: ")

    def test_drop_in(self) -> None:
        [line] = re.findall(r"^ExecStartPre=-?/usr/bin/tiergate (.*)$", DROP_IN.read_text(), re.MULTILINE)
        self.assert_starts_without_a_cluster(shlex.split(line), {})

    def test_systemd_accepts_the_drop_in(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            unit = Path(folder, "kafka.service")
            unit.write_text("[Service]\nExecStart=/bin/true\n")
            drop_in = Path(folder, "kafka.service.d", DROP_IN.name)
            drop_in.parent.mkdir()
            for more, complaint in (("", "^$"), ("Unknown=1\n", "Unknown key")):  # the second shows that systemd reads it
                # systemd also checks that the program exists.
                drop_in.write_text(DROP_IN.read_text().replace("/usr/bin/tiergate ", f"{IMAGE_ROOT}/usr/bin/tiergate ") + more)
                done = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True, check=False)
                self.assertRegex(done.stderr, complaint)
