"""Out of space: writes are refused early, reads and deletes continue, and writes resume once there is space.

64 MiB is the smallest map size."""

import contextlib
import subprocess
import unittest

from support.cluster import PATIENT, Cluster, main, wait_for
from support.members import lead
from support.volume import small_disk


@contextlib.contextmanager
def small_maps(n):
    """Three nodes, of which the last `n` have the smallest maps."""
    with contextlib.ExitStack() as stack:
        cluster = stack.push(Cluster(3, "--flush-interval=200ms", environment=PATIENT))
        for node in cluster.nodes[:-n]:
            node.start()
        for node in cluster.nodes[-n:]:
            node.start("--state-map-size=64MiB", "--log-map-size=64MiB")
        cluster.wait_announced()
        yield cluster


class DiskFull(unittest.TestCase):
    VALUE = b"v" * 500_000

    def fill(self, node, writes=2000):
        """Writes until three writes in a row are refused; returns how many were accepted."""
        taken, refused = 0, 0
        for i in range(writes):
            response = node.put(f"big{i:04d}", self.VALUE)
            if response.status == 200:
                taken, refused = taken + 1, 0
                continue
            self.assertEqual((response.status, response.code(), response.outcome()), (503, "no_space", "not_applied"))
            self.assertIn("Retry-After", response.headers)
            refused += 1
            if refused == 3 and taken > 20:
                return taken
            wait_for(
                "what waits in memory is stored",
                lambda: all(
                    (status := each.status()) and status["durable_index"] == status["applied_index"]
                    for each in node.cluster.nodes
                ),
            )
        raise AssertionError(f"{taken} of {writes} large writes were taken, and none was refused")

    def expect_reads_and_deletes(self, node):
        self.assertEqual(node.get("big0001").body, self.VALUE)
        self.assertIn("no_space", node.status()["alarms"])
        self.assertEqual(node.request("DELETE", "/kv/big0000").status, 200)
        self.assertEqual(node.get("big0000").status, 404)

    def wait_writable(self, node):
        wait_for("writes are taken again", lambda: node.put("again", b"x").status == 200)
        wait_for("the alarm ends", lambda: node.status()["alarms"] == [])

    def test_a_full_state_database_refuses_writes_until_keys_are_deleted(self):
        with Cluster(3, "--state-map-size=64MiB", "--flush-interval=200ms", environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            self.fill(leader)
            self.expect_reads_and_deletes(leader)
            leader.kill()
            leader.start()
            leader = cluster.wait_leader()
            wait_for("a new leader serves reads", lambda: leader.get("big0001").body == self.VALUE)
            self.assertEqual(leader.request("DELETE", "/kv?prefix=big").status, 200)
            self.wait_writable(leader)
            self.assertEqual(len(cluster.running()), 3, "no node ended")

    def test_a_full_log_database_frees_space_by_compaction(self):
        with Cluster(1, "--log-map-size=64MiB", "--flush-interval=200ms", environment=PATIENT) as cluster:
            node = cluster.wait_ready()

            def takes(key):
                response = node.put(key, self.VALUE)
                if response.status != 200:
                    self.assertEqual((response.code(), response.outcome()), ("no_space", "not_applied"), response)
                return response.status == 200

            for i in range(270):  # twice what the map holds, over the same few keys
                wait_for("a full log frees space by itself", lambda i=i: takes(f"big{i % 8:04d}"))
            self.wait_writable(node)
            wait_for("the log is short", lambda: node.status()["log_first_index"] > 170)
            node.kill()
            node.start()
            cluster.wait_ready()
            self.assertEqual(node.get("big0001").body, self.VALUE)

    def test_writes_are_refused_before_followers_with_smaller_disks_fill_up(self):
        """Writes are refused before the followers fill up. No node exits, all serve reads, and writes resume after
        deletes."""
        with small_maps(2) as cluster:
            large, *small = cluster.nodes
            lead(cluster, large)
            taken = self.fill(large)
            self.assertGreater(taken, 50)
            self.assertIn("no_space", large.status()["alarms"])
            for node in cluster.nodes:
                self.assertEqual(node.get("big0001").body, self.VALUE)
            lead(cluster, small[0])  # and can be elected
            self.assertEqual(small[1].get("big0001").body, self.VALUE)
            self.assertEqual(small[0].request("DELETE", "/kv?prefix=big").status, 200)
            self.wait_writable(cluster.wait_leader())
            self.assertEqual(len(cluster.running()), 3, "no node ended")

    def test_a_leader_that_runs_out_of_space_transfers_leadership(self):
        with small_maps(1) as cluster:
            small = cluster.nodes[-1]
            lead(cluster, small)

            def takes(key):
                response = small.put(key, self.VALUE)
                self.assertTrue(response.status == 200 or response.outcome() == "not_applied", response)
                return response.status == 200

            for i in range(160):
                wait_for("a write is taken", lambda i=i: takes(f"big{i:04d}"))
            self.assertIsNot(cluster.wait_leader(), small)
            self.assertIn("no_space", small.status()["alarms"])
            self.assertEqual(small.get("big0159").code(), "no_space", "it reports the lack of space immediately")
            self.assertEqual(small.get("big0001", "?raw&consistency=stale").body, self.VALUE)
            self.assertEqual(len(cluster.running()), 3, "no node ended")

    def test_a_full_disk_refuses_writes_until_it_grows(self):
        with contextlib.ExitStack() as stack:
            cluster = stack.push(Cluster(1, "--flush-interval=200ms", environment=PATIENT))
            disk = stack.enter_context(small_disk(cluster.nodes[0].data, "64m"))
            node = cluster.start().wait_ready()
            self.fill(node)
            self.expect_reads_and_deletes(node)
            subprocess.run(["mount", "-o", "remount,size=400m", disk], check=True)
            self.wait_writable(node)
            self.assertEqual(node.get("big0001").body, self.VALUE)


if __name__ == "__main__":
    main()
