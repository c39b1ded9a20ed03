"""A node that is cut off from the others never passes its old data off as current: not in a read, nor in a backup."""

import os
import time
import unittest

from support.chaos_cluster import ChaosCluster
from support.cluster import ask, main
from support.commands import run

UNAVAILABLE = 3  # an exit status


class CutOffNode(unittest.TestCase):
    def expect_only_stale_reads(self, cluster, node):
        self.assertEqual(ask(node, "PUT", "/kv/key", {"value": "old"}).status, 200)
        self.assertEqual(ask(node, "GET", "/kv/key?raw").body, b"old")
        cluster.isolate(node)
        other = next(each for each in cluster.nodes if each is not node)
        self.assertEqual(ask(other, "PUT", "/kv/key", {"value": "new"}).status, 200)
        outdated_at = time.monotonic()

        for consistency in "linearizable", "lease":
            response = node.get("key", f"?consistency={consistency}&timeout=200ms")
            self.assertIn(response.status, (503, 504), response)

        file = os.path.join(cluster.directory, "backup")
        backup = run("backup", file, f"--endpoints={node.url}", "--only-endpoints", "--timeout=1s")
        self.assertEqual(backup.returncode, UNAVAILABLE, backup)
        self.assertFalse(os.path.exists(file))

        age_ms = int(1000 * (time.monotonic() - outdated_at))
        response = node.get("key", "?raw&consistency=stale")
        self.assertEqual(response.body, b"old")
        self.assertGreaterEqual(int(response.headers["Holdfast-Staleness"].removesuffix("ms")), age_ms)
        self.assertEqual(node.get("key", f"?max_stale={age_ms - 1}ms").code(), "too_stale")

    def test_a_follower_serves_only_stale_reads(self):
        with ChaosCluster(3) as cluster:
            cluster.wait_ready()
            self.expect_only_stale_reads(cluster, cluster.followers()[0])

    def test_a_former_leader_serves_only_stale_reads(self):
        with ChaosCluster(3) as cluster:
            self.expect_only_stale_reads(cluster, cluster.wait_ready())


if __name__ == "__main__":
    main()
