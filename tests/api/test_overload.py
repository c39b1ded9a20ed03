"""Floods of valid requests (see overload.py) must barely affect another client.

HOLDFAST_OVERLOAD_KEYS: keys in the store (200,000).
HOLDFAST_OVERLOAD_SECONDS: the length of each attack (2)."""

import time

from support import overload, ram_disk
from support.cluster import SharedCluster, env_int, main, wait_for
from support.hostile import ATTACKED, Bystander

KEYS = env_int("HOLDFAST_OVERLOAD_KEYS", 200_000)
SECONDS = env_int("HOLDFAST_OVERLOAD_SECONDS", 2)

setUpModule = ram_disk.use_in_module


class Overload(SharedCluster):
    ENVIRONMENT = ATTACKED

    def test_overload_neither_starves_a_normal_client_nor_causes_an_election(self):
        leader = self.cluster.wait_leader()
        connection = leader.connect()
        overload.fill(connection, overload.MANY, KEYS)
        connection.close()
        last = leader.status()["commit_index"]
        wait_for(
            "the keys are flushed, which would otherwise count as usual latency",
            lambda: all(node.status()["durable_index"] >= last for node in self.cluster.nodes),
        )
        bystander = Bystander(self.cluster)
        self.addCleanup(bystander.close)
        for name, (attack, connections) in overload.ATTACKS.items():
            with (
                self.subTest(name),
                bystander.watch(self, name, SECONDS, connections),
                attack(leader, connections, KEYS),
            ):
                time.sleep(SECONDS)  # the length of the attack


if __name__ == "__main__":
    main()
