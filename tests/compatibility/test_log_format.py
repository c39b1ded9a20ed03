"""A log gets its slots, which 0.3.0 cannot read, only when the cluster can no longer return to that release.

test_last_release.py checks this with the program of 0.3.0."""

import contextlib
import shutil
import sys
import unittest

from support import ram_disk
from support.auth import ROOT, root_file
from support.cluster import TOP, Cluster, ask, main, wait_for
from support.disk_faults import flip
from support.log_file import WITH_SLOTS, WITHOUT_SLOTS, log_format
from support.members import Joiner, settle
from support.releases import versions

setUpModule = ram_disk.use_in_module


@contextlib.contextmanager
def at_version_3():
    """A node on a data directory of 0.3.0, which moves to this test's address, and an empty node that has joined it."""
    if sys.byteorder != "little" or sys.maxsize < 1 << 32:
        raise unittest.SkipTest("the data directory is for 64 bits, little-endian")
    with contextlib.ExitStack() as stack:
        cluster = stack.push(Cluster(1))
        cluster.extra, cluster.token = ("--auth", f"--root-token-file={root_file(cluster)}"), ROOT
        shutil.unpack_archive(f"{TOP}/tests/compatibility/0.3.0.tar.xz", cluster.directory)
        (founder,) = cluster.nodes
        flags = [flag.replace("--peers=", f"--join={founder.raft_addr}") for flag in founder.flags()]
        founder.flags = lambda: flags
        cluster.start().wait_announced()
        wait_for(
            "the node has moved",
            lambda: ask(founder, "GET", "/cluster/members").json()["members"][0]["raft_addr"] == founder.raft_addr,
        )
        cluster.nodes.append(Joiner(cluster, "joiner").start())
        settle(cluster)
        assert versions(cluster) == {3}
        yield cluster


class LogFormat(unittest.TestCase):
    def expect_no_slots(self, node):
        """A clean stop completes a change of the format that the node has begun."""
        self.assertEqual(node.stop(), 0)
        self.assertEqual(log_format(node), WITHOUT_SLOTS)

    def wait_slots(self, cluster):
        wait_for("each log has slots", lambda: {log_format(node) for node in cluster.data_nodes()} == {WITH_SLOTS})

    def test_a_witness_gets_no_slots(self):
        with Cluster(2, witness=True) as cluster:
            cluster.wait_announced()
            self.wait_slots(cluster)
            self.expect_no_slots(cluster.witness)

    def test_an_old_node_and_an_empty_one_that_joins_get_slots_when_the_upgrade_is_finalized(self):
        with at_version_3() as cluster:
            for node in cluster.nodes:
                self.expect_no_slots(node)
            leader, _ = settle(cluster.start())
            wait_for("the upgrade is finalized", lambda: ask(leader, "POST", "/cluster/finalize").status == 200)
            self.wait_slots(cluster)

    def test_a_node_gets_no_slots_while_its_state_is_repaired(self):
        with at_version_3() as cluster:
            other, damaged = cluster.nodes
            self.assertEqual((damaged.stop(), other.stop()), (0, 0))
            flip(f"{damaged.data}/state/data.mdb", b"applied_index")
            damaged.start()
            wait_for("it waits for a repair", lambda: "state_damaged" in (damaged.status() or {}).get("alarms", ()))
            self.expect_no_slots(damaged)
            cluster.start()
            wait_for("it is repaired", lambda: (damaged.status() or {}).get("repairs"))
            settle(cluster)
            self.assertEqual(versions(cluster), {3})
            self.expect_no_slots(damaged)


if __name__ == "__main__":
    main()
