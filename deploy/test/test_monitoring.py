# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Checks that the chart installs the alerts and the dashboard of deploy/monitoring."""

import tempfile
import unittest
from pathlib import Path

import yaml
from tools import CHART, ROOT, CommandError, Object, Shell, blocks, example

GATEWAY = example("gateway")
MONITORING = ROOT / "deploy/monitoring"
BASE = "https://git.example.com/tiergate/blob/main"


def annotations(rules: Object) -> dict[str, dict[str, str]]:
    """The annotations of each alert."""
    return {rule["alert"]: rule["annotations"] for group in rules["groups"] for rule in group["rules"]}


class MonitoringTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.shell = Shell(Path(folder.name))

    def test_the_chart_has_current_copies(self) -> None:
        """A chart cannot read files outside its directory."""
        for name in ("alerts.yaml", "dashboard.json"):
            self.assertTrue((CHART / "files" / name).read_text() == (MONITORING / name).read_text(), f"{name}: run `make manifests`")

    def test_nothing_is_installed_by_default(self) -> None:
        objects = self.shell.render(GATEWAY)
        self.assertNotIn(("PrometheusRule", "tiergate"), objects)
        self.assertNotIn(("ConfigMap", "tiergate-dashboard"), objects)

    def test_rules_and_dashboard_are_unchanged(self) -> None:
        for shape in (GATEWAY, example("sidecar")):
            objects = self.shell.render(shape, "{prometheusRule: {enabled: true, labels: {release: a}}, dashboard: {enabled: true}}")
            rule, dashboard = objects["PrometheusRule", "tiergate"], objects["ConfigMap", "tiergate-dashboard"]
            self.assertEqual(rule["spec"], yaml.safe_load((MONITORING / "alerts.yaml").read_text()))
            self.assertEqual(rule["metadata"]["labels"]["release"], "a")
            self.assertEqual(dashboard["data"], {"tiergate.json": (MONITORING / "dashboard.json").read_text()})
            self.assertEqual(dashboard["metadata"]["labels"]["grafana_dashboard"], "1")

    def test_the_manual_gives_every_alert_a_runbook_url(self) -> None:
        """With the chart's values, and with the command for those who do not use the chart."""
        values, _ = blocks("alerts.md", "Install the rules", "yaml")
        [command] = blocks("alerts.md", "Install the rules", "sh")
        by_chart = self.shell.render(GATEWAY, values)["PrometheusRule", "tiergate"]["spec"]
        with_slash = self.shell.render(GATEWAY, values.replace(BASE, BASE + "/"))["PrometheusRule", "tiergate"]["spec"]
        by_command = yaml.safe_load(self.shell.run(f"mkdir downloaded\ncp deploy/monitoring/alerts.yaml downloaded\ncd downloaded\n{command}\ncat alerts.yaml"))
        for rules in (by_chart, with_slash, by_command):
            self.assertIn("TiergateUploadsStuck", annotations(rules))
            for alert, found in annotations(rules).items():
                self.assertEqual(found["runbook_url"], f"{BASE}/docs/alerts.md#{alert.lower()}")

    def test_a_base_that_is_no_url_is_refused(self) -> None:
        with self.assertRaisesRegex(CommandError, "runbookBaseUrl"):
            self.shell.render(GATEWAY, "prometheusRule: {enabled: true, runbookBaseUrl: git.example.com}")
