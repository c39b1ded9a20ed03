"""While its file system is frozen, a node serves everything that needs no write to the disk."""

import concurrent.futures
import itertools
import subprocess
import time
import unittest

from support import ram_disk
from support.cluster import HANG_S, PATIENT, Cluster, ask, main, wait_for

setUpModule = ram_disk.use_in_module

TTL_S = 6
READS = (
    "/kv/held",
    "/kv/held?consistency=stale",
    "/kv?prefix=",
    "/leases",
    "/status",
    "/stats",
    "/metrics",
    "/livez",
    "/cluster/info",
)


class Frozen(unittest.TestCase):
    def start_reader(self, node):
        """A tool that stops in the middle of a read, because its output is not read."""
        wait_for("the state is flushed", lambda: (s := node.status())["durable_index"] == s["applied_index"])
        reader = self.enterContext(subprocess.Popen(["mdb_dump", "-a", f"{node.data}/state"], stdout=subprocess.PIPE))
        self.addCleanup(reader.kill)
        self.assertTrue(reader.stdout.read(1))
        return reader

    def serve_for_longer_than_a_lease(self, cluster, lease):
        end = time.monotonic() + 1.2 * TTL_S
        while time.monotonic() < end:
            for node, read in itertools.product(cluster.nodes, READS):
                for method, path in ("POST", f"/leases/{lease}/keepalive"), ("GET", read):
                    response = node.request(method, path)
                    self.assertEqual(response.status, 200, (node.name, path, response))
            time.sleep(0.2)

    def freeze(self, nodes):
        cluster = Cluster(nodes, "--flush-interval=200ms", environment=PATIENT)
        if not cluster.use_volume():
            cluster.close()
            self.skipTest("a loop device cannot be mounted: needs root")
        with cluster, concurrent.futures.ThreadPoolExecutor() as pool:
            leader = cluster.wait_announced()
            self.assertEqual(leader.put("large", bytes(200_000)).status, 200)
            reader = self.start_reader(leader)
            lease = ask(leader, "POST", "/leases", {"ttl": f"{TTL_S}s"}).json()["lease"]
            self.assertEqual(leader.put("held", b"", f"?lease={lease}").status, 200)
            self.assertEqual(ask(leader, "POST", f"/leases/{lease}/keepalive").status, 200)  # the first one is logged
            with cluster.volume.frozen(at_most_s=HANG_S):
                reader.kill()  # clearing its slot is a write, too
                write = pool.submit(leader.put, "waits", b"", "?timeout=60s")
                self.serve_for_longer_than_a_lease(cluster, lease)
                self.assertFalse(write.done(), "the file system is not frozen")
            self.assertEqual(write.result().status, 200)
            self.assertEqual(leader.get("held").status, 200)

    def test_one_node_serves_reads_and_keeps_a_renewed_lease(self):
        self.freeze(1)

    def test_three_nodes_serve_reads_and_keep_a_renewed_lease(self):
        self.freeze(3)


if __name__ == "__main__":
    main()
