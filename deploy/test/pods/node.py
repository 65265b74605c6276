# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""usage: node.py [COMMAND...]. Runs a command, or a shell, on a new Kubernetes cluster of one node.

`make node` and `make podtest` call it. Pods really run there, with DNS, Services and persistent volumes.

The node has network, mount, process, IPC and host name namespaces of its own:
- Its network has no way out.
- It sees /sys and /proc/sys read-only, except for the settings of its own network. So it changes no cgroup or kernel
  setting of the machine, and the limits of pods are not enforced.
- All that it writes is in a tmpfs. When this program ends, in whatever way, the kernel ends the processes and frees the files.
"""

import json
import os
import secrets
import shutil
import subprocess
import sys
from pathlib import Path

import images
from tools import ROOT, CommandError, Object, programs, wait_for

STATE = Path("/run/node")
# The directory of each PersistentVolume has that volume's name.
VOLUMES = STATE / "volumes"
# The logs of the node's programs and of the pods are copied there if the command fails.
KEPT_LOGS = ROOT / "bin/test/node"
ADDRESS = "10.99.0.1"
CNI_PLUGINS = Path("/usr/lib/cni")
# Debian's package for each program.
PACKAGES = {
    "containerd": "containerd",
    "crun": "crun",
    str(CNI_PLUGINS / "bridge"): "containernetworking-plugins",
    "iptables": "iptables",
    "ip": "iproute2",
    "busybox": "busybox-static",
    "openssl": "openssl",
}
DISKS_PER_CLASS = 16

ISOLATE = f"""
mount -t tmpfs -o mode=755 node /run
mkdir -p {STATE}/var-lib/upper {STATE}/var-lib/work
mount -t tmpfs node /var/log
# Some of the programs have fixed paths in /var/lib, and the checkout can be there too.
mount -t overlay -o lowerdir=/var/lib,upperdir={STATE}/var-lib/upper,workdir={STATE}/var-lib/work node /var/lib
# With this second hierarchy, containerd would take the machine for one with cgroup v2.
if mountpoint -q /sys/fs/cgroup/unified; then umount /sys/fs/cgroup/unified; fi
for path in $(findmnt --submounts --list --noheadings --output TARGET /sys); do mount -o remount,bind,ro "$path"; done
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
# kubelet ends if it cannot give these settings its own values. So it gets to see files that have those values.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \\
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp --tmpdir={STATE})
    echo "${{setting#*=}}" >"$file"
    mount --bind "$file" "/proc/sys/${{setting%=*}}"
done
# kubelet wants shared mounts. unshare has made them private, so they are shared only within the node.
mount --make-rshared /

hostname node
ip link set lo up
ip link add cni0 address 02:00:00:00:00:01 type bridge
ip address add {ADDRESS}/24 dev cni0
ip link set cni0 up
ip route add default dev cni0
echo 1 >/proc/sys/net/ipv4/ip_forward
"""

CONTAINERD = f"""
version = 2
root = "{STATE}/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]

[plugins."io.containerd.monitor.v1.cgroups"]
no_prometheus = true

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{images.TOOLS}"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = {{bin_dir = "{CNI_PLUGINS}", conf_dir = "{STATE}/cni"}}

[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options.BinaryName = "/var/lib/crun-without-cgroups"
"""

POD_NETWORK = {
    "cniVersion": "1.0.0",
    "name": "pods",
    "plugins": [
        {
            "type": "bridge",
            "bridge": "cni0",
            "hairpinMode": True,
            "ipam": {"type": "host-local", "subnet": "10.99.0.0/24", "gateway": ADDRESS, "routes": [{"dst": "0.0.0.0/0"}]},
        }
    ],
}

KUBELET = f"""
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
volumePluginDir: {STATE}/volume-plugins
clusterDNS: [{ADDRESS}]
clusterDomain: cluster.local
resolvConf: ""
authentication: {{anonymous: {{enabled: true}}, webhook: {{enabled: false}}}}
authorization: {{mode: AlwaysAllow}}
# With the first gate, kubelet goes on although it lacks some privileges.
featureGates: {{KubeletInUserNamespace: true, KubeletCrashLoopBackOffMax: true}}
crashLoopBackOff: {{maxContainerRestartPeriod: 10s}}
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
oomScoreAdj: 0
localStorageCapacityIsolation: false
evictionHard: {{memory.available: "0%", nodefs.available: "0%", imagefs.available: "0%"}}
imageGCHighThresholdPercent: 100
"""

COREDNS = f"""
cluster.local {{
    bind {ADDRESS}
    kubernetes {{
        kubeconfig {STATE}/kubeconfig node
        ttl 1
    }}
}}
. {{
    bind {ADDRESS}
    template ANY ANY {{
        rcode NXDOMAIN
    }}
}}
"""

# RBAC and flow control are off: on a busy machine, the server gives up while it creates their defaults.
# WatchList needs a newer etcd. The node is never marked as not ready, so that a busy machine evicts no pods.
API_SERVER = f"""kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address {ADDRESS}
    --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens
    --authorization-mode AlwaysAllow --enable-priority-and-fairness=false --disable-admission-plugins TaintNodesByCondition
    --service-account-issuer https://kubernetes.default.svc --service-account-key-file tls.crt --service-account-signing-key-file tls.key
    --service-cluster-ip-range 10.98.0.0/24 --kubelet-preferred-address-types InternalIP
    --feature-gates MutatingAdmissionPolicy=true,WatchList=false --runtime-config admissionregistration.k8s.io/v1beta1=true"""
CLIENTS_OF_THE_API_SERVER = (
    """kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --controllers *,-node-lifecycle-controller
        --root-ca-file tls.crt --service-account-private-key-file tls.key --flex-volume-plugin-dir volume-plugins""",
    "kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0",
    "kube-proxy --kubeconfig kubeconfig --proxy-mode iptables --masquerade-all --conntrack-max-per-core 0 --oom-score-adj 0",
    f"kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip {ADDRESS} --root-dir {STATE}/kubelet --cert-dir kubelet-pki",
    "coredns -conf Corefile",
)


def shell(script: str, stdin: str = "") -> str:
    done = subprocess.run(["bash", "-euc", script], input=stdin, capture_output=True, text=True, check=False)
    if done.returncode:
        raise CommandError(f"{script}\nexit code {done.returncode}: {done.stderr}")
    return done.stdout


def write_settings() -> None:
    (STATE / "cni").mkdir()
    for name, text in {
        "containerd.toml": CONTAINERD,
        "cni/pods.conflist": json.dumps(POD_NETWORK),
        "kubelet.yaml": KUBELET,
        "Corefile": COREDNS,
    }.items():
        (STATE / name).write_text(text)
    runtime = Path("/var/lib/crun-without-cgroups")
    runtime.write_text('#!/bin/sh\nexec crun --cgroup-manager=disabled "$@"\n')
    runtime.chmod(0o755)

    token = secrets.token_hex()
    (STATE / "tokens").write_text(f"{token},admin,admin,system:masters\n")
    shell(f"""cd {STATE}
        openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout tls.key -out tls.crt -subj /CN=kubernetes \\
            -addext subjectAltName=IP:{ADDRESS},IP:10.98.0.1,DNS:kubernetes.default.svc""")
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "node", "cluster": {"server": f"https://{ADDRESS}:6443", "certificate-authority": f"{STATE}/tls.crt"}}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "node", "context": {"cluster": "node", "user": "admin"}}],
        "current-context": "node",
    }
    (STATE / "kubeconfig").touch(mode=0o600)
    (STATE / "kubeconfig").write_text(json.dumps(kubeconfig))


def persistent_volume(name: str, storage_class: str, access: str) -> Object:
    (VOLUMES / name).mkdir(parents=True)
    this_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node"]}]}
    spec = {
        "storageClassName": storage_class,
        "accessModes": [access],
        "capacity": {"storage": "1Gi"},
        "local": {"path": str(VOLUMES / name)},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [this_node]}},
    }
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}


def first_objects() -> list[Object]:
    """The namespace of the docs, and volumes. A volume is never used twice, so a new claim gets an empty one."""
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    objects = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kafka", "labels": labels}}]
    objects.append(persistent_volume("remote", "shared", "ReadWriteMany"))
    (VOLUMES / "remote").chmod(0o777)
    # The classes are named after the file systems whose new volumes look like theirs.
    for i in range(DISKS_PER_CLASS):
        objects.append(persistent_volume(f"xfs-{i}", "xfs", "ReadWriteOnce"))
        objects.append(persistent_volume(f"ext4-{i}", "ext4", "ReadWriteOnce"))
        (VOLUMES / f"ext4-{i}/lost+found").mkdir(mode=0o700)
    return objects


class Daemons:
    """The programs of the node. None needs to be stopped, since they end with the process namespace."""

    def __init__(self) -> None:
        self.running: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, command: str) -> None:
        words = command.split()
        with Path(f"/var/log/{words[0]}.log").open("w") as log:
            self.running[words[0]] = subprocess.Popen(
                words, cwd=STATE, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )

    def wait_for(self, what: str, script: str) -> None:
        def succeeds() -> bool:
            for name, process in self.running.items():
                if process.poll() is not None:
                    raise RuntimeError(f"{name} has ended:\n{Path(f'/var/log/{name}.log').read_text()[-2000:]}")
            shell(script)
            return True

        wait_for(what, succeeds)


def start_node() -> None:
    write_settings()
    daemons = Daemons()
    daemons.start("containerd --config containerd.toml")
    daemons.start("etcd --data-dir etcd --unsafe-no-fsync")
    daemons.start(API_SERVER)
    daemons.wait_for("containerd responds", "ctr version")
    for layer in images.layers():
        images.load(layer, STATE)
    daemons.wait_for("the API server is ready", "kubectl get --raw /readyz")
    for command in CLIENTS_OF_THE_API_SERVER:
        daemons.start(command)
    shell("kubectl create -f -", json.dumps({"apiVersion": "v1", "kind": "List", "items": first_objects()}))
    daemons.wait_for("pods can be created", "kubectl -n kafka get serviceaccount/default configmap/kube-root-ca.crt")
    daemons.wait_for("the node is ready", "kubectl wait --for=condition=Ready node/node")


def run_to_end(command: list[str]) -> int:
    """Runs the command. Meanwhile this process has the duty of process 1: it collects orphans that have ended."""
    child = os.posix_spawnp(command[0], command, os.environ)
    while True:
        ended, status = os.wait()
        if ended == child:
            return os.waitstatus_to_exitcode(status)


def inside(command: list[str]) -> int:
    shell(ISOLATE)
    os.environ |= {"PATH": f"{programs()}:{os.environ['PATH']}", "KUBECONFIG": f"{STATE}/kubeconfig", "KUBECACHEDIR": f"{STATE}/cache"}
    code = 1
    try:
        print("starting the node", file=sys.stderr)
        start_node()
        print("the node is ready; the namespace kafka enforces the pod security level restricted", file=sys.stderr)
        code = run_to_end(command)
    finally:
        if code:
            shutil.rmtree(KEPT_LOGS, ignore_errors=True)
            shutil.copytree("/var/log", KEPT_LOGS, ignore=shutil.ignore_patterns("containers"))
            print(f"the logs of the node and its pods are in {KEPT_LOGS}", file=sys.stderr)
    return code


def enter_namespaces(command: list[str]) -> None:
    os.environ["PATH"] += ":/usr/sbin"
    if os.geteuid() != 0:
        sys.exit("the test node needs root")
    if missing := [package for name, package in PACKAGES.items() if not shutil.which(name)]:
        sys.exit(f"the test node needs these Debian packages, which `make ci-packages` installs: {' '.join(missing)}")
    programs()
    images.download()
    # Each program is killed when the one before it ends, so the node does not outlive its caller.
    unshare = ["unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--fork", "--kill-child", "--mount-proc"]
    os.execvp("setpriv", ["setpriv", "--pdeathsig", "KILL", *unshare, sys.executable, __file__, "--inside", *command])


if __name__ == "__main__":
    if sys.argv[1:2] != ["--inside"]:
        enter_namespaces(sys.argv[1:] or ["bash"])
    if os.getpid() != 1:
        sys.exit("--inside is only for node.py itself: it would change the mounts and the network of this machine")
    sys.exit(inside(sys.argv[2:]))
