"""Links that carry heartbeats, but lose large packets.  Needs root."""

import unittest

from support import namespaces, ram_disk
from support.cluster import PATIENT, Cluster, main

LIMIT = 1400
LARGE = b"x" * 4000

setUpModule = ram_disk.use_in_module


class LargePackets(unittest.TestCase):
    def test_a_leader_behind_a_wrong_mtu_goes_on_with_small_packets(self):
        cluster = Cluster(3, "--insecure", environment=PATIENT)
        for number, node in enumerate(cluster.nodes, 1):
            node.number = number
        self.addCleanup(namespaces.Namespaces(cluster.nodes).close, cluster.nodes)
        leader = self.enterContext(cluster).wait_ready()
        cluster.wait_applied()
        term = leader.status()["term"]
        # The router's end of the cable drops what is too large for it, and sends no ICMP message.
        namespaces.ip(f"link set hf{leader.number} mtu {LIMIT}")
        self.assertEqual(leader.put("key", LARGE).status, 200)
        for follower in cluster.followers():
            self.assertEqual(follower.get("key", "?raw").body, LARGE)
            self.assertRegex(leader.log(), f"check the MTU .*address={follower.raft_addr}")
        self.assertEqual(leader.status()["term"], term)


if __name__ == "__main__":
    namespaces.enter_or_skip()
    main()
