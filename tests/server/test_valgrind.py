"""valgrind finds no error and no leak over start, traffic and stop of three nodes."""

import os
import shutil
import unittest

from support.cluster import Cluster, main
from support.load import Load

SLOW = ("--election-timeout=2s-4s", "--heartbeat-interval=200ms", "--timeout=60s", "--stop-timeout=1h")


@unittest.skipUnless(shutil.which("valgrind"), "valgrind is not installed")
class Valgrind(unittest.TestCase):
    def test_no_errors_or_leaks_during_start_traffic_and_stop(self):
        # 99: an error or a leak.  The map is small because valgrind has little address space.
        wrapper = [
            "valgrind",
            "--quiet",
            "--error-exitcode=99",
            "--leak-check=full",
            "--errors-for-leak-kinds=definite,indirect,possible",
            "--num-callers=30",
        ]
        with Cluster(3, *SLOW, "--log-map-size=256MiB", "--state-map-size=256MiB", wrapper=wrapper) as cluster:
            leader = cluster.wait_ready()
            with Load(cluster, writers=2) as load:
                load.wait_progress(100)
            for node in cluster.nodes:
                self.assertEqual(node.put("k", b"v" * 100000).status, 200)
                self.assertEqual(node.get("k").status, 200)
                self.assertEqual(node.request("GET", "/kv?prefix=w&limit=10").status, 200)
                self.assertEqual(
                    node.request(
                        "POST",
                        "/batch",
                        '{"operations":[{"type":"set","key":"a","value":"1"},{"type":"get","key":"a"}]}',
                    ).status,
                    200,
                )
                for path in ("/cluster/info", "/status", "/stats", "/health", "/no/such"):
                    node.request("GET", path)
            load.verify(self)
            followers = [node for node in cluster.nodes if node is not leader]
            for node in [leader] + followers:
                status = node.stop()
                self.assertEqual(status, 0, f"{node.name}: see {os.path.basename(node.log_path)}")


if __name__ == "__main__":
    main()
