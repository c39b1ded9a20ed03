"""Chaos (see chaos.py) on other clusters and networks than that of test_chaos.py, and on disks that lie.

HOLDFAST_CHAOS_ROUNDS_FIVE: rounds of faults on five nodes (0: not);
HOLDFAST_CHAOS_ROUNDS_NAMESPACES: in network namespaces, on three, and on two and a witness (0: not);
HOLDFAST_CHAOS_ROUNDS_WITNESS: with all faults on two nodes and a witness, and on four (0: not)."""

import os
import re
import subprocess
import sys
import unittest

import chaos
import chaos_faults
import chaos_split
import chaos_wipes
from support import ram_disk
from support.cluster import SEED, env_int, main

setUpModule = ram_disk.use_in_module

# A node finds its files damaged, or a client sees that something which was acknowledged is gone.
LOST_DATA = re.compile(
    r"ended with status 65|but not Holdfast's|holdfast-linear, status 1|shows revision \d+ after|"
    r"sent other changes|two writes have the revision|began after revision"
)


class Chaos(unittest.TestCase):
    def test_five_nodes_stay_linearizable_and_converge(self):
        rounds = env_int("HOLDFAST_CHAOS_ROUNDS_FIVE", 0)
        if rounds == 0:
            self.skipTest("HOLDFAST_CHAOS_ROUNDS_FIVE is 0")
        self.assertEqual(chaos.execute(5, rounds, SEED), [])

    def test_two_nodes_and_a_witness_survive_lost_sites_and_disks(self):
        self.assertEqual(
            chaos.execute(2, 3, SEED, (chaos_wipes.DiskWiped, chaos_split.Drill), witness=True, rate=100), []
        )

    def test_clusters_with_a_witness_stay_linearizable_and_converge(self):
        rounds = env_int("HOLDFAST_CHAOS_ROUNDS_WITNESS", 0)
        if rounds == 0:
            self.skipTest("HOLDFAST_CHAOS_ROUNDS_WITNESS is 0")
        for nodes in 2, 4:
            self.assertEqual(chaos.execute(nodes, rounds, SEED, witness=True), [])

    def test_clusters_stay_linearizable_with_packet_loss_and_firewalls(self):
        """By network namespaces, where that is allowed."""
        rounds = env_int("HOLDFAST_CHAOS_ROUNDS_NAMESPACES", 0)
        if rounds == 0:
            self.skipTest("HOLDFAST_CHAOS_ROUNDS_NAMESPACES is 0")
        program = os.path.join(os.path.dirname(os.path.abspath(__file__)), "chaos.py")
        for members in ["--nodes=3"], ["--nodes=2", "--witness"]:
            status = subprocess.run(
                [sys.executable, program, "--namespaces", f"--rounds={rounds}", f"--seed={SEED}", *members], check=False
            ).returncode
            if status == 77:
                self.skipTest("network namespaces need root")
            self.assertEqual(status, 0)

    def test_disks_that_ignore_fsync_are_detected(self):
        """Proves that a power loss here loses what was not flushed.  A run ends at its first problem, and a timeout or
        a crash on the damaged files does not prove that."""
        for seed in range(SEED, SEED + 5):
            problems = chaos.execute(3, 8, seed, (chaos_faults.PowerAll,), lying=True, keep=False)
            self.assertTrue(problems, "all nodes lost flushed data, and the checker missed it")
            if any(map(LOST_DATA.search, problems)):
                return
        self.fail(f"no problem shows lost data: {problems}")


if __name__ == "__main__":
    main()
