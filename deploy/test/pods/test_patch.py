# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""A cluster without the policy: the init container of deploy/prepare, which is there from the first start."""

from cluster import StatefulSetTest
from tools import ROOT

TIER = "suite"


class PatchTest(StatefulSetTest):
    def test_the_broker_skips_what_is_uploaded(self) -> None:
        manifests = self.manifests()
        manifests[-1]["spec"]["replicas"] = 0
        self.apply(*manifests)
        patch = (ROOT / "deploy/prepare/init-container.yaml").read_text()
        (self.shell.folder / "my-init-container.yaml").write_text(patch.replace("# - --topic=*", "- --topic=*"))
        self.follow("Clusters without MutatingAdmissionPolicy")
        self.shell.run("kubectl -n kafka scale statefulset kafka --replicas 3")
        self.wait_until_ready()
        self.fill_topic()
        pending = self.pending_bytes()
        self.replace_volume()
        self.assert_has_skipped(pending)
