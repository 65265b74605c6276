# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""The main case: after one `helm install`, a broker with a new volume copies only what is not uploaded."""

from cluster import StatefulSetTest

TIER = "release"


class ReplacedVolumeTest(StatefulSetTest):
    def test_the_broker_skips_what_is_uploaded(self) -> None:
        self.start_brokers()
        self.install_prepare_for_statefulset()
        self.fill_topic()
        pending = self.pending_bytes()
        self.replace_volume()
        self.assert_has_skipped(pending)
