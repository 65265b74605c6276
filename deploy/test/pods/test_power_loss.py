# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""All brokers die, and some lose their volumes. The controller has a pod of its own, and the minimum ISR is 2."""

import copy

from cluster import PARTITIONS, RECORDS, TOPIC, StatefulSetTest
from tools import Object, wait_for

TIER = "suite"
CONTROLLER = {
    "KAFKA_NODE_ID": "9",
    "KAFKA_PROCESS_ROLES": "controller",
    "KAFKA_LISTENERS": "CONTROLLER://:9093",
    "KAFKA_ADVERTISED_LISTENERS": "CONTROLLER://controller-0.controller:9093",
}
BROKERS = {
    "KAFKA_PROCESS_ROLES": "broker",
    "KAFKA_LISTENERS": "CLIENTS://:9092,BROKERS://:9094",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "9@controller-0.controller:9093",
    "KAFKA_MIN_INSYNC_REPLICAS": "2",
}


def controller_like(service: Object, brokers: Object) -> list[Object]:
    service, controller = copy.deepcopy((service, brokers))
    labels = {"app": "controller"}
    service["metadata"]["name"] = "controller"
    service["spec"]["selector"] = labels
    controller["metadata"]["name"] = "controller"
    controller["spec"] |= {"serviceName": "controller", "replicas": 1, "selector": {"matchLabels": labels}}
    controller["spec"]["template"]["metadata"]["labels"] = labels

    [container] = controller["spec"]["template"]["spec"]["containers"]
    del container["readinessProbe"]
    container["env"] = [variable for variable in container["env"] if variable["name"] not in CONTROLLER]
    container["env"] += [{"name": name, "value": value} for name, value in CONTROLLER.items()]
    return [service, controller]


class PowerLossTest(StatefulSetTest):
    @classmethod
    def manifests(cls) -> list[Object]:
        settings, service, brokers = super().manifests()
        settings["data"] |= BROKERS
        return [settings, *controller_like(service, brokers), service, brokers]

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        # The policy comes first, so that the pods of the new cluster must get past tiergate too.
        cls.install_prepare_for_statefulset()
        cls.start_brokers()
        cls.fill_topic()

    def fence(self, node: int) -> None:
        """After a power loss the controller fences the brokers in turn too, but a test could not choose the order."""
        self.crash(node)
        wait_for(f"node {node} is fenced", lambda: all(node not in partition["isr"] for partition in self.client("describe")))

    def test_1_the_broker_that_was_fenced_second_needs_no_operator(self) -> None:
        self.fence(0)
        self.fence(1)
        self.crash(2)
        self.assertEqual(self.come_back(new_volumes=[1]), [])
        self.assertRegex(self.message(1), "^OK: ")
        self.assert_delivers_as_leader(TOPIC, [RECORDS] * PARTITIONS)

    def test_2_the_printed_commands_elect_the_only_intact_replica(self) -> None:
        # Node 2 is the last replica of each partition, so an unclean election would take one of the others.
        self.fence(2)
        self.fence(1)
        self.crash(0)
        self.assertIn("tiergate/elect=true", "\n".join(self.come_back(new_volumes=[0, 1])))
        self.assert_delivers_as_leader(TOPIC, [RECORDS] * PARTITIONS)
