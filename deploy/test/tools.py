# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""The programs of Kubernetes that the tests run, and the files that they read."""

import fcntl
import functools
import os
import re
import shutil
import subprocess
import textwrap
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/chart"
PACKAGES = ("etcd=3.4.16", "kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "kubernetes-helm=4.2.0", "coredns=1.8.4")
PROGRAMS = ("etcd", "kube-apiserver", "kubectl", "helm")
# Seconds after which something counts as hanging, also on an overloaded machine.
PATIENCE = 600

Object = dict[str, Any]


@functools.cache
def programs() -> Path:
    """The folder with PROGRAMS: KUBERNETES_BIN, or else PACKAGES of conda-forge in .cache."""
    if own := os.environ.get("KUBERNETES_BIN"):
        if missing := [name for name in PROGRAMS if not Path(own, name).is_file()]:
            raise RuntimeError(f"KUBERNETES_BIN: {own} lacks {', '.join(missing)}")
        return Path(own).resolve()
    prefix = ROOT / ".cache/kubernetes"
    prefix.parent.mkdir(exist_ok=True)
    installed, wanted = prefix / "installed", " ".join(PACKAGES)
    with prefix.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not installed.exists() or installed.read_text() != wanted:
            if not shutil.which("micromamba"):
                raise RuntimeError(
                    f"these tests need {', '.join(PROGRAMS)}. Install micromamba, which gets them from conda-forge, "
                    "or set KUBERNETES_BIN to a folder that has them."
                )
            shutil.rmtree(prefix, ignore_errors=True)
            create = ["micromamba", "create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]
            subprocess.run([*create, "--prefix", prefix.resolve(), *PACKAGES], check=True)
            installed.write_text(wanted)
    return prefix / "bin"


class CommandError(AssertionError):
    """A command has failed, or has written to standard error, as for a warning of the API server."""


class Shell:
    """Runs commands in a folder. It is also their home, so they see no cluster of the user."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.environment = {
            "PATH": f"{programs()}:{os.environ['PATH']}",
            "HOME": str(folder),
            "KUBECONFIG": str(folder / "kubeconfig"),
        }
        (folder / "deploy").symlink_to(ROOT / "deploy")

    def run(self, script: str, stdin: str = "") -> str:
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            input=stdin,
            cwd=self.folder,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
            check=False,
        )
        if done.returncode or done.stderr:
            raise CommandError(f"{script}\nexit code {done.returncode}: {done.stderr}")
        return done.stdout

    def render(self, *values: str) -> dict[tuple[str, str], Object]:
        """The objects of the release "tiergate", by kind and name. Later values override earlier ones."""
        command = "helm template tiergate deploy/chart --namespace kafka"
        for i, text in enumerate(values):
            (self.folder / f"values-{i}.yaml").write_text(textwrap.dedent(text))
            command += f" --values values-{i}.yaml"
        return {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(self.run(command)) if o}


def wait_for(what: str, condition: Callable[[], object], seconds: int = PATIENCE) -> None:
    """Waits until a condition is true. A command that fails in the condition counts as "not yet"."""
    deadline = time.monotonic() + seconds
    pause = 0.2
    while True:
        failure = None
        try:
            if condition():
                return
        except CommandError as error:
            failure = error
        if time.monotonic() > deadline:
            raise AssertionError(f"waited {seconds} s in vain until {what}") from failure
        time.sleep(pause)
        pause = min(2 * pause, 3)


def last_release() -> str:
    """The commit of the last release."""
    [commit] = re.findall(r"^RELEASE=(\w+)", (ROOT / ".ci/previous").read_text(), re.MULTILINE)
    return str(commit)


def example(name: str) -> str:
    return (CHART / "examples" / f"{name}.yaml").read_text()


def examples() -> list[str]:
    return sorted(file.stem for file in (CHART / "examples").iterdir())


def blocks(page: str, heading: str, language: str) -> list[str]:
    """The code blocks of a language in one section of a page in docs/."""
    section = (ROOT / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [textwrap.dedent(block) for block in re.findall(rf"```{language}\n(.*?) *```", section, re.DOTALL)]
