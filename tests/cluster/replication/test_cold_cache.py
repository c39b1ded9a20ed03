"""Nodes whose files are not in the page cache: a leader that the disk holds up stays, and a dead one is replaced."""
import glob
import os
import time
import unittest

from support.cluster import Cluster, ask, main, metrics, series, wait_for

KEYS, VALUE = 48, os.urandom(256 << 10).hex()


def evict(node):
    for path in glob.glob(f"{node.data}/*/data.mdb"):
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def loop_metric(node, name):
    return series(metrics(node))[f"holdfast_loop_{name}"]


class ColdCache(unittest.TestCase):
    def read_from_disk(self, cluster):
        """Restarts the nodes, and reads all values at the leader, which it returns."""
        for node in cluster.running():
            node.stop()
        for node in cluster.nodes:
            evict(node)
            node.start()
        leader = cluster.wait_ready()
        for i in range(KEYS):
            self.assertEqual(ask(leader, "GET", f"/kv/{i}?raw").body.decode(), VALUE)
        with open(f"/proc/{leader.process.pid}/task/{leader.process.pid}/stat", encoding="ascii") as stat:
            if int(stat.read().rpartition(")")[2].split()[9]) < KEYS // 8:
                self.skipTest("this file system keeps its files in memory")
        self.assertGreater(loop_metric(leader, "page_wait_seconds_total"), 0)
        return leader

    def test_a_leader_that_reads_from_disk_is_given_more_time(self):
        def survives_a_hiccup(): # a busy test machine may cause an election of its own
            leader = self.read_from_disk(cluster)
            term, pause = leader.status()["term"], loop_metric(leader, "pause_seconds")
            leader.pause()
            time.sleep(0.4)
            leader.resume()
            ask(leader, "PUT", "/kv/after", {"value": "1"})
            return pause >= 0.4 and leader.status()["term"] == term

        with Cluster(3) as cluster:
            leader = cluster.wait_ready()
            for i in range(KEYS):
                self.assertEqual(ask(leader, "PUT", f"/kv/{i}", {"value": VALUE}).status, 200)
            wait_for("the leader stays", survives_a_hiccup, 60)
            cluster.wait_leader().kill()
            wait_for("another node leads", cluster.leader)


if __name__ == "__main__":
    main()
