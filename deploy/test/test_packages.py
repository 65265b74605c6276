# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the versions of the .deb and the .rpm with dpkg and rpm, their script, and the pages that they contain."""

import itertools
import os
import posixpath
import re
import shlex
import tempfile
import unittest
from pathlib import Path

import yaml
from tools import ROOT, Shell

VERSION = "deploy/package/version $(git describe --tags --always --dirty)"


class VersionTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.shell = Shell(Path(folder.name))

    def assert_ascending(self, versions: list[str]) -> None:
        for older, newer in itertools.combinations(versions, 2):
            with self.subTest(older=older, newer=newer):
                self.shell.run(f"dpkg --validate-version {newer}; dpkg --compare-versions {older} lt {newer}")
                self.assertEqual(self.shell.run(f"""rpm --eval '%{{lua:print(rpm.vercmp("{older}", "{newer}"))}}'"""), "-1\n")

    def test_this_checkout_is_above_the_releases(self) -> None:
        today = self.shell.run(f"cd {shlex.quote(str(ROOT))}; deploy/package/version $(deploy/package/describe)").strip()
        _, *released = re.findall(r"^## (\d+\.\S+)$", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
        self.assertIn("1.4.0", released)
        self.assert_ascending([*reversed(released), today])

    def test_the_source_names_its_release_with_and_without_git(self) -> None:
        chart = yaml.safe_load((ROOT / "deploy/chart/Chart.yaml").read_text())
        release = "v" + chart["appVersion"]
        files = "deploy/package/describe internal/program/version.go"
        self.shell.run(f"mkdir source; tar -c -C {shlex.quote(str(ROOT))} {files} | tar -x -C source")

        commit = "git add .; git -c user.name=a -c user.email=a@example.com commit -qm change"
        for step, suffix in (
            ("true", ""),
            (f"git init -qb main; touch file; {commit}; git tag v0.9.0", ""),
            ("echo >>file", "-dirty"),
            (f"{commit}; git tag {release}", ""),
            (f"echo >>file; {commit}", "-1-g[0-9a-f]+"),
        ):
            described = self.shell.run(f"cd source; {step}; deploy/package/describe")
            self.assertRegex(described, f"^{re.escape(release)}{suffix}$", step)

    def test_every_build_is_above_those_before_it(self) -> None:
        def commit(time: int) -> str:
            return f"echo >>file; GIT_COMMITTER_DATE='@{time} +0000' git commit -qam change"

        dirty, now = "echo >>file", 1_800_000_000
        self.shell.run("git init -qb main; git config user.name a; git config user.email a@example.com; touch file; git add file")
        steps = [commit(now), dirty, *[commit(now)] * 3, commit(now - 3600), commit(now + 1)]
        for tag in ("v0.0.1-rc1", "v0.0.1", "v0.10.0"):
            steps += [f"{commit(now)}; git tag {tag}", dirty, commit(now), dirty, commit(now)]
        versions = [self.shell.run(f"{step}; {VERSION}").strip() for step in steps]
        self.assert_ascending(versions)
        self.assertLessEqual({"0.0.1~rc1", "0.0.1", "0.10.0"}, set(versions))


class InstallationTest(unittest.TestCase):
    def test_the_installation_checks_the_configuration(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        shell = Shell(Path(folder.name))
        tiergate = shlex.quote(str(ROOT / os.environ["IMAGE_ROOT"] / "usr/bin/tiergate"))
        shell.run(f"""mkdir -p etc/tiergate usr/bin usr/share/tiergate
            ln -s {tiergate} usr/bin/tiergate
            cp deploy/package/tiergate.yaml usr/share/tiergate""")

        def install(arguments: str) -> str:
            return shell.run(f"DPKG_ROOT=$PWD sh deploy/package/after-installation {arguments} 2>&1")

        self.assertEqual(install("configure"), "")
        shell.run("sed -i 's/^upstream:$/&\\n  tls: {}/' etc/tiergate/tiergate.yaml")
        for upgrade in ("configure 1.4.0", "2"):  # of dpkg and of rpm
            self.assertRegex(install(upgrade), r"(?s)^WARNING.*listeners\[0\]\.tls: missing.*would not start again")
        shell.run("sed -i 's/^    advertised_host.*/&\\n    tls: false/' etc/tiergate/tiergate.yaml")
        self.assertEqual(install("configure 1.4.0"), "")


class ContentsTest(unittest.TestCase):
    def test_the_packages_have_all_that_their_alerts_and_pages_link_to(self) -> None:
        files = {}
        for entry in yaml.safe_load((ROOT / "deploy/package/nfpm.yaml").read_text())["contents"]:
            for source in ROOT.glob(entry["src"]) if "src" in entry else ():
                files[entry["dst"] + (source.name if entry["dst"].endswith("/") else "")] = source
        links = {"/usr/share/doc/tiergate/alerts.yaml": r"runbook: ([^#\s]+)"}
        links |= {name: r"\]\(([\w./-]+)[#)]" for name in files if name.endswith(".md")}
        targets = {
            posixpath.normpath(posixpath.join(posixpath.dirname(name), link))
            for name, pattern in links.items()
            for link in re.findall(pattern, files[name].read_text())
        }
        self.assertIn("/usr/share/doc/tiergate/docs/alerts.md", targets)
        directories = {posixpath.dirname(name) for name in files}
        self.assertEqual(targets - files.keys() - directories, set())
