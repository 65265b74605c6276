# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""The policy in a cluster that has trouble: the last replica is lost, and all pods are deleted at once."""

from cluster import (
    PARTITIONS,
    RECORDS,
    REPLACED,
    StatefulSetTest,
    is_ready,
    progress,
    remote_segments,
)
from tools import blocks, wait_for

TIER = "suite"
SINGLE = "single"


class FaultsTest(StatefulSetTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.start_brokers()
        cls.install_prepare_for_statefulset()
        cls.fill_topic()

    def test_1_the_last_replica_is_held_back_and_restored(self) -> None:
        self.fill_topic(SINGLE, replicas=str(REPLACED))
        partitions = [f"{SINGLE}-{p}" for p in range(PARTITIONS)]
        uploaded_records = [min(self.pending_segments(REPLACED, partition)) for partition in partitions]
        remote = [remote_segments(partition) for partition in partitions]
        pending = self.pending_bytes()
        self.replace_volume()

        def has_run_again() -> bool:
            statuses = self.get(f"pod kafka-{REPLACED}")["status"].get("initContainerStatuses", [])
            return any(status["restartCount"] > 0 for status in statuses)

        wait_for("tiergate has run twice", has_run_again)
        message = self.message(REPLACED)
        progress(message)
        self.assertRegex(message, f"^HELD BACK: (?s:.*){SINGLE}-0")
        with self.subTest("the message has the command of the docs"):
            self.assertIn(blocks("kubernetes.md", "A pod is held back", "sh")[0].strip(), message)
        self.assertRegex(self.follow("See what tiergate did"), r"Message: +HELD BACK: ")
        self.assertFalse(is_ready(self.get(f"pod kafka-{REPLACED}")))

        self.follow("A pod is held back")
        self.assert_has_skipped(pending)
        self.assert_delivers_as_leader(SINGLE, uploaded_records)
        self.assertEqual([remote_segments(partition) for partition in partitions], remote)

    def test_2_the_cluster_comes_up_after_all_pods_are_deleted(self) -> None:
        self.recreate(*(f"pod/kafka-{node}" for node in range(3)), graceful=True)
        self.wait_until_ready()
        self.wait_until_in_sync()
        for node in range(3):
            progress(self.message(node))
            self.assertRegex(self.message(node), "^(OK|NOT CHECKED): ")
        self.assertEqual(self.client("read"), [RECORDS] * PARTITIONS)
