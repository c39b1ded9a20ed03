"""The history is shortened only when a majority is short of space."""

from small_disks import VALUE, SpaceTest, is_settled, taken_by_another_program

from support import ram_disk
from support.cluster import main, wait_for
from support.witness import wait_redundant

MIB = 1 << 20

setUpModule = ram_disk.use_in_module


def stats(node):
    return node.request("GET", "/stats").json()


class History(SpaceTest):
    def overwrite(self, cluster, times):
        """Waits for the nodes now and then, so that none falls behind merely because the machine is busy."""
        for i in range(times):
            revision = self.put(cluster.nodes[0], f"big/{i % 8}", VALUE[:200_000])
            if i % 10 == 0:
                wait_for(
                    "all keep up", lambda: all(node.status()["revision"] >= revision for node in cluster.data_nodes())
                )

    def test_it_outlasts_full_disks_while_a_majority_can_write_or_nobody_does(self):
        with self.cluster(3, small=3, disk="96m") as cluster:
            leader, follower, other = cluster.nodes
            self.overwrite(cluster, 50)
            with taken_by_another_program(*cluster.nodes):
                wait_for("all have noticed", lambda: all(node.status()["space"]["low"] for node in cluster.nodes))
                seen = leader.status()["uptime_ms"]
                wait_for("all have reported it", lambda: leader.status()["uptime_ms"] > seen + 1500)
            for full, writer in (follower, leader), (leader, other):
                with taken_by_another_program(full):
                    for i in range(3):
                        for k in range(8):
                            wait_for("a write fits", lambda: writer.put(f"{full.name}/{i}/{k}", VALUE).status == 200)
                cluster.wait_applied()
            self.assertIsNot(cluster.wait_leader(), leader, "a full leader hands over")
            self.assertEqual([node.status()["compacted_revision"] for node in cluster.nodes], [0, 0, 0])

    def test_one_refused_write_does_not_cost_the_history_of_later_ones(self):
        with self.cluster(1, small=1) as cluster:
            node = cluster.nodes[0]
            self.fill_up(node, lambda i: node.put(f"big/{i}", VALUE).status == 200)
            self.delete(node, "big/10")
            wait_for("a small write fits", lambda: node.put("small", b"").status == 200)
            self.assertEqual(node.put("large", 3 * VALUE).code(), "no_space")
            wait_for("the history is gone", lambda: is_settled(node))
            revision, seen = self.put(node, "small", b""), node.status()["uptime_ms"]
            wait_for("a compaction would have come", lambda: node.status()["uptime_ms"] > seen + 1500)
            self.assertLess(node.status()["compacted_revision"], revision)

    def test_a_full_majority_gives_it_up_in_steps_and_refuses_no_overwrite(self):
        with self.cluster(3, small=3) as cluster:
            self.overwrite(cluster, 200)
            self.assertTrue(any(node.status()["compacted_early"] for node in cluster.nodes))
            first = next(line for node in cluster.nodes for line in node.log().splitlines() if "history early" in line)
            fields = dict(word.split("=") for word in first.split() if "=" in word)
            self.assertLess(int(fields["revision"]) * 200_000, int(fields["history"]) / 2, first)

    def test_with_a_witness_it_stops_growing_before_it_fills_the_smaller_disk(self):
        with self.cluster(2, small=1, disk="56m", witness=True) as cluster:
            leader, small, _ = cluster.nodes
            wait_redundant(cluster)
            self.overwrite(cluster, 220)  # more than its disk holds
            self.assertGreater(stats(leader)["state"]["history_bytes"], 4 * MIB)
            self.assertEqual(stats(small)["snapshots"]["installed"], 0)
            self.expect_recovery(cluster)


if __name__ == "__main__":
    main()
