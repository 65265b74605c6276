# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the files of deploy/replication. test/e2e/replicas runs the drop-in's commands beside real brokers."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

import yaml
from apiserver import ServerTest
from tools import ROOT

FILES = ROOT / "deploy/replication"
INSTALLED = "/usr/lib/tiergate/probe-proxy"


class ProbeTest(ServerTest):
    def test_the_patch_replaces_only_the_liveness_probe(self) -> None:
        brokers = yaml.safe_load((Path(__file__).parent / "testdata/brokers.yaml").read_text())
        self.shell.run("kubectl apply -f -", json.dumps(brokers))
        [before] = self.get("statefulset kafka")["spec"]["template"]["spec"]["containers"]
        self.shell.run(f"kubectl -n kafka patch statefulset kafka --patch-file {FILES}/broker-probe.yaml")
        [after] = self.get("statefulset kafka")["spec"]["template"]["spec"]["containers"]
        probe = after["livenessProbe"]
        self.assertEqual(after, before | {"livenessProbe": probe})
        self.assertNotIn("tcpSocket", probe)
        self.assertEqual(probe["httpGet"]["path"], "/healthz")
        self.assertEqual((probe["failureThreshold"] - 1) * probe["periodSeconds"], 20)


class DropInTest(unittest.TestCase):
    def test_systemd_accepts_it(self) -> None:
        text = (FILES / "tiergate-needs-proxy.conf").read_text()
        with tempfile.TemporaryDirectory() as folder:
            unit = Path(folder, "kafka.service")
            unit.write_text("[Service]\nExecStart=/bin/true\n")
            Path(folder, "kafka.service.d").mkdir()
            # systemd checks that the program exists, so the second case shows that it reads the drop-in.
            for probe, complaint in ((FILES / "probe-proxy", "^$"), (FILES / "missing", "is not executable")):
                Path(folder, "kafka.service.d/proxy.conf").write_text(text.replace(INSTALLED, str(probe)))
                done = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True, check=False)
                self.assertRegex(done.stderr, complaint)

    def test_the_packages_install_the_probe_where_it_is_called(self) -> None:
        contents = yaml.safe_load((ROOT / "deploy/package/nfpm.yaml").read_text())["contents"]
        self.assertIn({"src": "deploy/replication/probe-proxy", "dst": INSTALLED, "file_info": {"mode": 0o755}}, contents)
