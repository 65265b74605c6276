# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Installs the chart of the last release on a real API server, and upgrades it to today's."""

import json
import subprocess
import sys
import unittest
from pathlib import Path

import yaml
from apiserver import ServerTest
from tools import CHART, ROOT, Object, blocks, last_release

TESTDATA = Path(__file__).parent / "testdata"
RELEASE = last_release()
KINDS = "configmaps,services,deployments,poddisruptionbudgets,hpa,networkpolicies,servicemonitors"
MONITOR = "config: {monitor: {}}"


def setUpModule() -> None:
    if subprocess.run(["git", "-C", ROOT, "cat-file", "-e", RELEASE], capture_output=True, check=False).returncode:
        reason = f"helm upgrade is NOT CHECKED, because this checkout lacks the commit {RELEASE} (git fetch --unshallow)"
        print(reason, file=sys.stderr)
        raise unittest.SkipTest(reason)


class UpgradeTest(ServerTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.shell.run(f"mkdir {RELEASE}; git -C '{ROOT}' archive {RELEASE}:deploy/chart | tar -x -C {RELEASE}")

    def flags(self, example: str, *values: str) -> str:
        """The flags for an example of the release, and values on top of it."""
        for i, text in enumerate(values):
            (self.shell.folder / f"values-{i}.yaml").write_text(text)
        return f"-n kafka -f {RELEASE}/examples/{example}.yaml" + "".join(f" -f values-{i}.yaml" for i in range(len(values)))

    def effects(self) -> Object:
        """What the objects of the namespace make Kubernetes do."""
        return {f"{o['kind']} {o['metadata']['name']}": o.get("spec") or o["data"] for o in self.get(KINDS)["items"]}

    def assert_upgrade_changes_nothing(self, example: str, values: str) -> None:
        flags = self.flags(example, values)
        for again in (flags, "-n kafka --reuse-values"):
            with self.subTest(example=example, values=values, upgrade=again):
                try:
                    self.shell.run(f"helm install tiergate {RELEASE} {flags}")
                    before = self.effects()
                    self.shell.run(f"helm upgrade tiergate deploy/chart {again}")
                    self.maxDiff = None
                    self.assertEqual(self.effects(), before)
                finally:
                    self.shell.run("helm uninstall tiergate -n kafka --ignore-not-found")

    def test_examples(self) -> None:
        self.assert_upgrade_changes_nothing("gateway", "{}")
        self.assert_upgrade_changes_nothing("gateway-sni", MONITOR)

    def test_unusual_values(self) -> None:
        for values in yaml.safe_load((TESTDATA / "unusual-values.yaml").read_text()).values():
            self.assert_upgrade_changes_nothing("gateway", json.dumps(values))

    def test_usual_values(self) -> None:
        self.assert_upgrade_changes_nothing("gateway", (TESTDATA / "usual-values.yaml").read_text())

    def test_the_monitor_leaves_the_gateway_only_on_request(self) -> None:
        flags = self.flags("gateway", MONITOR)
        self.shell.run(f"helm install tiergate {RELEASE} {flags} --set monitorPlacement=gateway")
        for more, deployments in (
            ("", ["tiergate"]),
            ("", ["tiergate"]),
            ("--set monitorPlacement=separate", ["tiergate", "tiergate-monitor"]),
            ("", ["tiergate", "tiergate-monitor"]),
        ):
            notes = self.shell.run(f"helm upgrade tiergate deploy/chart {flags} {more}")
            self.assertEqual([d["metadata"]["name"] for d in self.get("deployments")["items"]], deployments)
            self.assertEqual("set monitorPlacement: separate" in notes, len(deployments) == 1, notes)

    def test_a_sidecar_keeps_its_place_among_init_containers(self) -> None:
        _, add, _ = blocks("deployment.md", "Kubernetes: a sidecar", "sh")
        [move] = blocks("deployment.md", "Kubernetes: a sidecar", "yaml")
        brokers = yaml.safe_load((TESTDATA / "brokers.yaml").read_text())
        pod = brokers["spec"]["template"]["spec"]
        pod["containers"][0] |= yaml.safe_load(move)
        secure = pod["containers"][0]["securityContext"]
        pod["initContainers"] = [{"name": name, "image": "a", "securityContext": secure} for name in ("keys", "format")]
        (self.shell.folder / "my-sidecar.yaml").write_text((CHART / "examples/sidecar.yaml").read_text())
        by_apply = (
            f"helm template tiergate-sidecar {RELEASE} {self.flags('sidecar')} | "
            "kubectl -n kafka apply --server-side --field-manager tiergate -f -"
        )
        for earlier, today, order in (
            ("", add, ["keys", "format", "tiergate"]),
            (by_apply, add.replace("--install", "--install --take-ownership --force-conflicts"), ["keys", "format", "tiergate"]),
            (add.replace("deploy/chart", RELEASE), add, ["keys", "format", "tiergate"]),
        ):
            with self.subTest(earlier):
                try:
                    self.shell.run("kubectl apply --server-side -f -", json.dumps(brokers))
                    self.shell.run(earlier)
                    for _ in range(2):
                        self.shell.run(today)
                        found = self.get("statefulset kafka")["spec"]["template"]["spec"]["initContainers"]
                        self.assertEqual([container["name"] for container in found], order)
                finally:
                    self.tearDown()

    def test_a_changed_chart_has_a_higher_version(self) -> None:
        def version(chart: Path) -> list[int]:
            return [int(part) for part in yaml.safe_load((chart / "Chart.yaml").read_text())["version"].split(".")]

        if self.shell.run(f"diff -r {RELEASE} deploy/chart || true"):
            self.assertGreater(version(CHART), version(self.shell.folder / RELEASE))
