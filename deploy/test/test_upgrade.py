# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Installs the charts of earlier releases on a real API server, and upgrades them to today's."""

import json
import os
import subprocess
import sys
import unittest
from pathlib import Path

import yaml
from apiserver import ServerTest
from tools import CHART, ROOT, Object, blocks, releases

TESTDATA = Path(__file__).parent / "testdata"
FIRST, *LATER = releases()
# CI leaves the releases between the first and the last to `make previous`.
if os.environ.get("TEST_TIER") in ("quick", "ci"):
    LATER = LATER[-1:]
KINDS = "configmaps,services,deployments,poddisruptionbudgets,hpa,networkpolicies,servicemonitors"
MONITOR = "config: {monitor: {}}"


def setUpModule() -> None:
    for release in releases():
        if subprocess.run(["git", "-C", ROOT, "cat-file", "-e", release], capture_output=True, check=False).returncode:
            reason = f"helm upgrade is NOT CHECKED, because this checkout lacks the commit {release} (git fetch --unshallow)"
            print(reason, file=sys.stderr)
            raise unittest.SkipTest(reason)


class UpgradeTest(ServerTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        for release in releases():
            cls.shell.run(f"mkdir {release}; git -C '{ROOT}' archive {release}:deploy/chart | tar -x -C {release}")

    def flags(self, release: str, example: str, *values: str) -> str:
        """The flags for an example of a release, and values on top of it."""
        for i, text in enumerate(values):
            (self.shell.folder / f"values-{i}.yaml").write_text(text)
        return f"-n kafka -f {release}/examples/{example}.yaml" + "".join(f" -f values-{i}.yaml" for i in range(len(values)))

    def effects(self) -> Object:
        """What the objects of the namespace make Kubernetes do."""
        return {f"{o['kind']} {o['metadata']['name']}": o.get("spec") or o["data"] for o in self.get(KINDS)["items"]}

    def assert_upgrade_changes_nothing(self, release: str, example: str, values: str) -> None:
        flags = self.flags(release, example, values)
        for again in (flags, "-n kafka --reuse-values"):
            with self.subTest(release=release, example=example, values=values, upgrade=again):
                try:
                    self.shell.run(f"helm install tiergate {release} {flags}")
                    before = self.effects()
                    self.shell.run(f"helm upgrade tiergate deploy/chart {again}")
                    self.maxDiff = None
                    self.assertEqual(self.effects(), without_cpu_bound(before) if release == "4293c9d" else before)
                finally:
                    self.shell.run("helm uninstall tiergate -n kafka --ignore-not-found")

    def test_examples(self) -> None:
        for release in (FIRST, *LATER):
            self.assert_upgrade_changes_nothing(release, "gateway", "{}")
            self.assert_upgrade_changes_nothing(release, "gateway-sni", MONITOR)

    def test_values_of_the_first_chart(self) -> None:
        for values in yaml.safe_load((TESTDATA / "earlier-values.yaml").read_text()).values():
            self.assert_upgrade_changes_nothing(FIRST, "gateway", json.dumps(values))

    def test_usual_values(self) -> None:
        for release in LATER:
            self.assert_upgrade_changes_nothing(release, "gateway", (TESTDATA / "usual-values.yaml").read_text())

    def test_the_monitor_leaves_the_gateway_only_on_request(self) -> None:
        flags = self.flags(FIRST, "gateway", MONITOR)
        self.shell.run(f"helm install tiergate {FIRST} {flags}")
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
            f"helm template tiergate-sidecar {FIRST} {self.flags(FIRST, 'sidecar')} | "
            "kubectl -n kafka apply --server-side --field-manager tiergate -f -"
        )
        for earlier, today, order in (
            ("", add, ["keys", "format", "tiergate"]),
            (by_apply, add.replace("--install", "--install --take-ownership"), ["keys", "format", "tiergate"]),
            (add.replace("deploy/chart", "4293c9d"), add, ["tiergate", "keys", "format"]),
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

        for release in releases():
            if self.shell.run(f"diff -r {release} deploy/chart || true"):
                self.assertGreater(version(CHART), version(self.shell.folder / release), release)


def without_cpu_bound(effects: Object) -> Object:
    """Removes the GOMAXPROCS of 4293c9d, with which a pod used only as many CPUs as it requested."""
    for name, spec in effects.items():
        if name.startswith("Deployment "):
            tiergate = spec["template"]["spec"]["containers"][0]
            if env := [variable for variable in tiergate.pop("env") if variable["name"] != "GOMAXPROCS"]:
                tiergate["env"] = env
    return effects
