# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Checks on a real API server what the chart's policy makes of the brokers' pods. The tests in pods/ also run such pods."""

import copy
import json
import secrets
from pathlib import Path

import kubernetes_validate
import yaml
from apiserver import ServerTest
from test_values import ShellTest
from tools import CommandError, Object, blocks, example, wait_for

PODS = yaml.safe_load((Path(__file__).parent / "testdata/broker-pods.yaml").read_text())
STATEFULSET = yaml.safe_load(example("prepare-statefulset"))["prepare"]
STRIMZI = yaml.safe_load(example("prepare-strimzi"))["prepare"]
COMMON_ARGUMENTS = ["--protect", "--termination-log=/dev/termination-log", "--timeout=1m"]


def pod(shape: str) -> Object:
    return {"apiVersion": "v1", "kind": "Pod"} | copy.deepcopy(PODS[shape])


def names(items: list[Object]) -> list[str]:
    return [item["name"] for item in items]


def user(container: Object) -> tuple[int, int]:
    return container["securityContext"]["runAsUser"], container["securityContext"]["runAsGroup"]


class PolicyTest(ServerTest):
    def created(self, manifest: Object, namespace: str = "kafka") -> Object:
        """The pod as the API server would store it. The namespace kafka enforces the level restricted."""
        stored: Object = json.loads(self.shell.run(f"kubectl -n {namespace} create --dry-run=server -o json -f -", json.dumps(manifest)))
        return stored

    def install(self, prepare: Object, manifest: Object, more: Object | None = None) -> Object:
        """Installs the chart as the docs say, and returns the spec of the pod once the new policy applies to it."""
        image = f"tiergate:{secrets.token_hex(4)}"
        (self.shell.folder / "my-prepare.yaml").write_text(json.dumps({"image": image, "prepare": prepare} | (more or {})))
        self.shell.run(blocks("kubernetes.md", "Install", "sh")[0])
        wait_for("the policy applies", lambda: image in json.dumps(self.created(manifest)))
        spec: Object = self.created(manifest)["spec"]
        return spec

    def assert_unchanged(self, manifest: Object, namespace: str = "kafka") -> None:
        spec = self.created(manifest, namespace)["spec"]
        self.assertEqual(
            [c["image"] for c in spec.get("initContainers", [])], [c["image"] for c in manifest["spec"].get("initContainers", [])]
        )

    def test_the_container_has_what_the_broker_has(self) -> None:
        spec = self.install(STATEFULSET, pod("apache"))
        [tiergate] = spec["initContainers"]
        _, broker = spec["containers"]
        self.assertEqual(tiergate["args"], ["prepare", "--image=apache", *COMMON_ARGUMENTS, "--bootstrap-servers=kafka:9094"])
        self.assertEqual(tiergate["env"][: len(broker["env"])], broker["env"])
        for key in ("envFrom", "volumeMounts", "resources"):
            self.assertEqual(tiergate[key], broker[key], key)
        self.assertEqual(user(tiergate), (1000, 1000))
        self.assertEqual(tiergate["imagePullPolicy"], "IfNotPresent")
        self.assertEqual(self.created(pod("apache"))["status"]["qosClass"], "Guaranteed")
        self.assertEqual(self.shell.run("kubectl -n kafka get deployments,services,configmaps -o name"), "")

    def test_strimzi(self) -> None:
        spec = self.install(STRIMZI, pod("strimzi"))
        self.assertEqual(names(spec["initContainers"]), ["kafka-init", "tiergate-prepare"])
        tiergate = spec["initContainers"][-1]
        self.assertEqual(tiergate["args"][-1], "--bootstrap-servers=my-cluster-kafka-bootstrap:9091")
        self.assertEqual(user(tiergate), (1001, 0))
        mounts = {mount["mountPath"]: mount for mount in tiergate["volumeMounts"]}
        writable = [path for path, mount in mounts.items() if not mount.get("readOnly")]
        self.assertEqual(writable, ["/var/lib/kafka/data-0", "/var/lib/kafka/data-1"])
        self.assertNotIn("/var/run/secrets/kubernetes.io/serviceaccount", mounts)
        volumes = {volume["name"]: volume for volume in spec["volumes"]}
        for secret in ("my-cluster-brokers-0", "my-cluster-cluster-ca-cert", "my-cluster-trustbundle"):
            source = volumes[mounts[f"/tiergate/secrets/{secret}"]["name"]]["secret"]
            self.assertEqual((source["secretName"], source["optional"]), (secret, True))
        for label, value in (("strimzi.io/broker-role", "false"), ("strimzi.io/cluster", "other")):
            other = pod("strimzi")
            other["metadata"]["labels"][label] = value
            self.assert_unchanged(other)

    def test_bitnami(self) -> None:
        spec = self.install({"kind": "bitnami", "cluster": "events"}, pod("bitnami"))
        self.assertEqual(names(spec["initContainers"]), ["prepare-config", "tiergate-prepare"])
        tiergate = spec["initContainers"][-1]
        brokers, controllers = (
            "".join(f"{name}-{i}.{name}-headless.kafka.svc.cluster.local:9094," for i in range(3)) + f"{name}-headless:9094"
            for name in ("events-kafka-broker", "events-kafka-controller")
        )
        servers = f"--bootstrap-servers={brokers},{controllers}"
        self.assertEqual(tiergate["args"], ["prepare", "--image=bitnami", *COMMON_ARGUMENTS, servers])
        self.assertEqual(tiergate["volumeMounts"], spec["containers"][0]["volumeMounts"])
        self.assertEqual(user(tiergate), (1001, 1001))
        self.assertEqual(tiergate["securityContext"]["seLinuxOptions"], {"level": "s0:c1,c2"})
        controller = pod("bitnami")
        controller["metadata"]["labels"]["app.kubernetes.io/component"] = "controller-eligible"
        controller["spec"]["subdomain"] = "events-kafka-controller-headless"
        self.assertEqual(self.created(controller)["spec"]["initContainers"][-1]["args"][-1], f"--bootstrap-servers={controllers},{brokers}")
        job = pod("bitnami")
        job["metadata"]["labels"]["app.kubernetes.io/component"] = "kafka-provisioning"
        self.assert_unchanged(job)

    def test_a_file_and_the_other_values(self) -> None:
        prepare = STATEFULSET | {"kind": "file", "file": '/etc/"k"/a.properties', "imageUser": 2000, "container": "exporter"}
        prepare |= {"firstNodeId": 0, "timeout": "90s", "extraArgs": ["--override=a=<b> \\ 'c'"], "bootstrapServers": ["a:1", "b:2"]}
        manifest = pod("apache")
        manifest["spec"]["imagePullSecrets"] = [{"name": "brokers"}, {"name": "both"}]
        spec = self.install(prepare, manifest, {"imagePullSecrets": [{"name": "both"}, {"name": "tiergate"}], "imagePullPolicy": "Never"})
        [tiergate] = spec["initContainers"]
        arguments = ["prepare", prepare["file"], *COMMON_ARGUMENTS[:2], "--timeout=90s", "--node-id=$(TIERGATE_POD_INDEX)"]
        self.assertEqual(tiergate["args"], [*arguments, "--node-id-offset=0", *prepare["extraArgs"], "--bootstrap-servers=a:1,b:2"])
        self.assertNotIn("envFrom", tiergate)
        self.assertEqual(user(tiergate), (2000, 0))
        self.assertEqual(tiergate["imagePullPolicy"], "Never")
        self.assertEqual(names(spec["imagePullSecrets"]), ["brokers", "both", "tiergate"])

    def test_the_user_is_the_brokers(self) -> None:
        self.install(STATEFULSET, pod("apache"))
        for of_pod, of_container, expected in (
            ({"runAsUser": 1000650000}, {}, (1000650000, 0)),
            ({"runAsUser": 5, "runAsGroup": 6}, {}, (5, 6)),
            ({"runAsUser": 5, "runAsGroup": 6}, {"runAsUser": 7}, (7, 6)),
            ({"runAsGroup": 6}, {"runAsGroup": 8}, (1000, 8)),
        ):
            manifest = pod("apache")
            manifest["spec"]["securityContext"] |= of_pod
            manifest["spec"]["containers"][1]["securityContext"] = manifest["spec"]["containers"][1]["securityContext"] | of_container
            self.assertEqual(user(self.created(manifest)["spec"]["initContainers"][0]), expected)

    def test_a_second_pass_moves_the_container_behind_new_ones(self) -> None:
        """The API server makes a second pass if a webhook has changed the pod."""
        first = self.install(STRIMZI, pod("strimzi"))
        manifest = pod("strimzi") | {"spec": copy.deepcopy(first)}
        manifest["spec"]["initContainers"].append(first["initContainers"][0] | {"name": "of-a-webhook"})
        second = self.created(manifest)["spec"]
        self.assertEqual(names(second["initContainers"]), ["kafka-init", "of-a-webhook", "tiergate-prepare"])
        self.assertEqual(second["volumes"], first["volumes"])

    def test_other_pods_are_created_as_before(self) -> None:
        self.install(STATEFULSET | {"container": "kafka"}, pod("apache"))
        self.shell.run("kubectl create namespace other; kubectl -n other create serviceaccount default")
        self.assert_unchanged(pod("apache"), "other")
        self.assert_unchanged(pod("strimzi"))
        with_its_own = pod("apache")
        with_its_own["spec"]["initContainers"] = [with_its_own["spec"]["containers"][0] | {"name": "tiergate-prepare"}]
        self.assert_unchanged(with_its_own)
        fails_the_policy = pod("apache")
        fails_the_policy["spec"]["containers"][1]["name"] = "renamed"
        self.assert_unchanged(fails_the_policy)
        self.shell.run(blocks("kubernetes.md", "Uninstall", "sh")[0])
        wait_for("the policy is gone", lambda: "initContainers" not in self.created(pod("apache"))["spec"])

    def test_a_typing_error_in_an_annotation_is_refused(self) -> None:
        self.install(STATEFULSET, pod("apache"))
        self.shell.run("kubectl -n kafka create -f -", json.dumps(pod("apache")))
        self.addCleanup(self.shell.run, "kubectl -n kafka delete pod kafka-0")
        annotate = "kubectl -n kafka annotate pod kafka-0 --overwrite"
        for wrong in ("restore=ture", "accept-loss=a[", "discard-local='a b'", "elect=yes", "checked=kafka-1", "restore=true@"):
            with self.assertRaisesRegex(CommandError, f"invalid annotation tiergate/{wrong.split('=')[0]}: want"):
                self.shell.run(f"{annotate} tiergate/{wrong}")
        for right in ("restore=true", "accept-loss='orders:0,a.b_*'", "discard-local='?'", "restore-"):
            self.shell.run(f"{annotate} tiergate/{right}")
        self.shell.run(f"{annotate} tiergate/elect=true tiergate/checked=0,12 tiergate/restore=true@2 'tiergate/accept-loss=*@2'")


class PolicyValuesTest(ShellTest):
    def template(self, prepare: Object, *api_versions: str) -> dict[str, Object]:
        flags = "".join(f" --api-versions {version}" for version in api_versions)
        text = self.shell.run(f"helm template tiergate deploy/chart -n kafka -f -{flags}", json.dumps({"image": "a", "prepare": prepare}))
        return {o["kind"]: o for o in yaml.safe_load_all(text) if o}

    def test_the_newest_api_version_is_taken(self) -> None:
        served = []
        for version, kubernetes in (("v1alpha1", "1.32"), ("v1beta1", "1.34"), ("v1", "1.36")):
            served.append(f"admissionregistration.k8s.io/{version}/MutatingAdmissionPolicy")
            objects = self.template(STRIMZI, *served)
            self.assertEqual(objects["MutatingAdmissionPolicy"]["apiVersion"], f"admissionregistration.k8s.io/{version}")
            for found in objects.values():
                kubernetes_validate.validate(found, kubernetes, strict=True)

    def test_kyverno_gets_the_same_policy(self) -> None:
        own = self.template(STRIMZI, "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy")
        kyverno = self.template(STRIMZI | {"engine": "kyverno"}, "policies.kyverno.io/v1/MutatingPolicy")
        self.assertCountEqual(kyverno, ["MutatingPolicy", "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"])
        self.assertEqual(kyverno["MutatingPolicy"]["spec"], own["MutatingAdmissionPolicy"]["spec"])

    def test_values_that_cannot_work_are_refused(self) -> None:
        cases: list[tuple[Object, str]] = [
            ({"kind": "strimzi"}, "prepare.cluster is missing"),
            ({"kind": "bitnami"}, "prepare.selector is missing"),
            (STATEFULSET | {"cluster": "a"}, "prepare.cluster has no effect"),
            (STATEFULSET | {"bootstrapServers": []}, "prepare.bootstrapServers is missing"),
            (STATEFULSET | {"bootstrapServers": ["kafka"]}, "bootstrapServers/0"),
            (STATEFULSET | {"kind": "file"}, "prepare.file: want"),
            (STATEFULSET | {"file": "/a"}, "prepare.file: want"),
            (STATEFULSET | {"kind": "file", "file": "/a"}, "prepare.imageUser is missing"),
            (STATEFULSET | {"kind": ""}, "prepare.kind is missing"),
            (STRIMZI | {"extraArgs": ["--dry-run"]}, "with --dry-run, the broker would start"),
            (STRIMZI, "the cluster has no MutatingAdmissionPolicy"),
            (STRIMZI | {"engine": "kyverno"}, "the cluster has no MutatingPolicy"),
        ]
        for prepare, message in cases:
            with self.subTest(message), self.assertRaisesRegex(CommandError, message):
                self.template(prepare)
