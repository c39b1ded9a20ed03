"""All nodes lose power at once, under writers: nothing acknowledged is lost.

After kill -9 the kernel still has what a node wrote, so test_kill_all.py would pass without a single flush.  Here the
pages that were not flushed get their old contents back."""

import mmap
import pathlib
import random
import unittest

from support import disk_faults, ram_disk
from support.chaos_cluster import ChaosCluster
from support.cluster import main, wait_for
from support.load import Load
from support.machine import Machine

setUpModule = ram_disk.use_in_module

HOUR_MS = 3600_000
WRITES = 20  # between two power failures
CUTS_MAX = 100  # about every second one interrupts a flush


def forgetful_cluster(nodes):
    """Flushes are slow, and those of the state are frequent, so that a power failure often interrupts one."""
    cluster = ChaosCluster(nodes, "--flush-interval=100ms", machine=Machine(flush_ms=20))
    for node in cluster.nodes:
        node.faults.set(disk_faults.UNDO, 1)
    return cluster


def cut_power(cluster, chance):
    """Each unflushed page is lost with this probability.  Returns the number of lost pages."""
    for node in cluster.nodes:
        node.pause()  # no node finishes its flush while another one is being killed
    return sum(node.lose_power(random, chance)[1] for node in cluster.nodes)


def wait_writes(load):
    target = load.acknowledged() + WRITES
    wait_for("more writes are acknowledged", lambda: load.acknowledged() >= target, progress=load.acknowledged)


class PowerFailure(unittest.TestCase):
    def cut_power_until_pages_are_lost(self, cluster, load, chance):
        for _ in range(CUTS_MAX):
            wait_writes(load)
            lost = cut_power(cluster, chance)
            print(f"{lost} pages lost")
            cluster.start().wait_ready()
            if lost > len(cluster.nodes):  # each node may lose a meta page between two flushes
                return
        self.fail("no power failure interrupted a flush")

    def expect_no_loss(self, nodes):
        with forgetful_cluster(nodes) as cluster:
            cluster.wait_ready()
            with Load(cluster, pause=0.01) as load:
                for chance in 1.0, 0.5, 1.0:
                    self.cut_power_until_pages_are_lost(cluster, load, chance)
            load.verify(self)

    def test_three_nodes_lose_no_acknowledged_write(self):
        self.expect_no_loss(3)

    def test_a_single_node_loses_no_acknowledged_write(self):
        self.expect_no_loss(1)

    def test_without_flushes_acknowledged_writes_are_lost(self):
        """The control for the cases above."""
        with forgetful_cluster(3) as cluster:
            cluster.wait_ready()
            cut_power(cluster, 1.0)
            # LMDB writes some meta pages with O_DSYNC, which LIE does not affect.  Undo those writes here, so that
            # the files are old but intact, and only the search for the acknowledged writes can notice the loss.
            meta_pages = {}
            for node in cluster.nodes:
                node.faults.set(disk_faults.LIE, 1)
                for path in pathlib.Path(node.data).glob("*/data.mdb"):
                    with path.open("rb") as file:
                        meta_pages[path] = file.read(2 * mmap.PAGESIZE)
            cluster.start().wait_ready()
            with Load(cluster, pause=0.01) as load:
                wait_writes(load)
                self.assertGreater(cut_power(cluster, 1.0), 0)
            for path, pages in meta_pages.items():
                with path.open("r+b") as file:
                    file.write(pages)
            cluster.start().wait_ready()
            with self.assertRaisesRegex(AssertionError, "acknowledged writes are not at"):
                load.verify(self)

    def test_a_write_that_only_one_of_three_nodes_can_flush_is_not_acknowledged(self):
        """A power failure may miss this fault, because the node that has the write may win the next election."""
        for role in "leader", "follower":
            with self.subTest(flushing=role), ChaosCluster(3) as cluster:
                leader = cluster.wait_ready()
                flushing = leader if role == "leader" else cluster.followers()[0]
                for node in cluster.nodes:
                    if node is not flushing:
                        node.faults.set(disk_faults.SYNC_DELAY_MS, HOUR_MS)
                response = leader.put("key", b"value", "?timeout=1s")
                self.assertIn(response.status, (503, 504), response)


if __name__ == "__main__":
    main()
