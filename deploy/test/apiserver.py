# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""A real etcd and kube-apiserver, on loopback. There are no controllers and no nodes."""

import contextlib
import json
import secrets
import socket
import subprocess
import tempfile
import time
import unittest
from collections.abc import Iterator
from pathlib import Path

from tools import PATIENCE, CommandError, Object, Shell

# The namespace enforces the level for pods, and warns of pod templates. The ServiceAccount is what a
# controller would add. The definition stands in for that of the Prometheus Operator, and accepts any spec.
SETUP = """
apiVersion: v1
kind: Namespace
metadata:
  name: kafka
  labels: {pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: default, namespace: kafka}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicemonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: ServiceMonitor, plural: servicemonitors}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""

# Sockets in the folder of the test: etcd has no authentication. It wants their names as HOST:PORT.
ETCD = """etcd --data-dir etcd --unsafe-no-fsync --logger zap
    --listen-client-urls unix://localhost:1 --advertise-client-urls unix://localhost:1
    --listen-peer-urls unix://localhost:2 --initial-advertise-peer-urls unix://localhost:2
    --initial-cluster default=unix://localhost:2"""

# RBAC and flow control are off: on a busy machine, the server gives up while it creates their defaults.
API_SERVER = """kube-apiserver --etcd-servers unix://localhost:1 --watch-cache=false
    --bind-address {host} --advertise-address {host} --secure-port {port} --endpoint-reconciler-type none
    --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens --anonymous-auth=false
    --authorization-mode AlwaysAllow --enable-priority-and-fairness=false --request-timeout 10m
    --service-account-issuer https://{host} --service-account-key-file tls.crt --service-account-signing-key-file tls.key
    --service-cluster-ip-range 10.96.0.0/16
    --feature-gates MutatingAdmissionPolicy=true --runtime-config admissionregistration.k8s.io/v1beta1=true"""


@contextlib.contextmanager
def api_server() -> Iterator[Shell]:
    """Yields a shell whose kubectl and helm use a new API server."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as running:
        shell = Shell(Path(folder))
        host, port = free_address()
        write_credentials(shell, host, port)
        servers: dict[Path, subprocess.Popen[bytes]] = {}

        def start(command: str) -> None:
            words = command.split()
            log = shell.folder / f"{words[0]}.log"
            with log.open("w") as output:
                # The kernel kills the server even if this process is killed.
                server = subprocess.Popen(
                    ["setpriv", "--pdeathsig", "KILL", *words], cwd=folder, env=shell.environment, stdout=output, stderr=output
                )
            running.callback(server.wait)
            running.callback(server.kill)
            servers[log] = server

        def until(script: str, stdin: str = "") -> None:
            deadline = time.monotonic() + PATIENCE
            while True:
                try:
                    shell.run(script, stdin)
                    return
                except CommandError as error:
                    if time.monotonic() > deadline or any(server.poll() is not None for server in servers.values()):
                        logs = "".join(f"\n{log.name}:\n{log.read_text()[-2000:]}" for log in servers)
                        raise RuntimeError(f"the API server does not start:{logs}") from error
                    time.sleep(0.2)

        start(ETCD)
        until("grep -q 'serving client traffic' etcd.log")
        start(API_SERVER.format(host=host, port=port))
        until("kubectl get --raw /readyz")
        until("kubectl apply -f -", SETUP)
        # A new kind is served, and then described to clients, a moment after its definition.
        until("kubectl -n kafka get servicemonitors -o name && kubectl explain servicemonitors")
        shell.run("rm -rf .kube/cache")
        yield shell


def free_address() -> tuple[str, int]:
    """A random loopback address, so that no other program gets the port before the server does."""
    host = f"127.{1 + secrets.randbelow(254)}.{secrets.randbelow(256)}.{1 + secrets.randbelow(254)}"
    with socket.socket() as probe:
        probe.bind((host, 0))
        return host, probe.getsockname()[1]


def write_credentials(shell: Shell, host: str, port: int) -> None:
    shell.run(
        "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout tls.key -out tls.crt "
        f"-subj /CN=test -addext subjectAltName=IP:{host} 2>&1"
    )
    token = secrets.token_hex()
    (shell.folder / "tokens").write_text(f"{token},test,test\n")
    kubeconfig = Path(shell.environment["KUBECONFIG"])
    kubeconfig.touch(mode=0o600)
    kubeconfig.write_text(f"""
        apiVersion: v1
        kind: Config
        clusters: [{{name: test, cluster: {{server: "https://{host}:{port}", certificate-authority: tls.crt}}}}]
        users: [{{name: test, user: {{token: "{token}"}}}}]
        contexts: [{{name: test, context: {{cluster: test, user: test}}}}]
        current-context: test
        """)


class ServerTest(unittest.TestCase):
    """The tests of a class share an API server."""

    shell: Shell

    @classmethod
    def setUpClass(cls) -> None:
        stack = contextlib.ExitStack()
        cls.addClassCleanup(stack.close)
        cls.shell = stack.enter_context(api_server())

    def tearDown(self) -> None:
        self.shell.run("""
            helm list -n kafka --short | xargs -r helm uninstall -n kafka
            kubectl -n kafka delete statefulsets --all""")

    def admit(self, workload: Object) -> None:
        """Does what a controller would: pod security is enforced only when a pod is created."""
        template = workload["spec"]["template"]
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": template["metadata"] | {"name": "pod"}, "spec": template["spec"]}
        self.shell.run("kubectl -n kafka create --dry-run=server -f -", json.dumps(pod))

    def get(self, what: str) -> Object:
        found: Object = json.loads(self.shell.run(f"kubectl -n kafka get {what} -o json"))
        return found
