# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""Three nodes are brokers and controllers. Two of them lose their volumes, so the third has no quorum."""

from cluster import PARTITIONS, RECORDS, TOPIC, StatefulSetTest

TIER = "suite"


class QuorumTest(StatefulSetTest):
    def test_two_new_volumes_need_no_operator(self) -> None:
        self.start_brokers()
        self.install_prepare_for_statefulset()
        self.fill_topic()
        self.crash(0, 1)
        self.assertEqual(self.come_back(new_volumes=[0, 1]), [])
        for node in (0, 1):
            self.assertRegex(self.message(node), "^(OK|NOT CHECKED): ")
        self.assert_delivers_as_leader(TOPIC, [RECORDS] * PARTITIONS)
