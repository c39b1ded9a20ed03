"""Chaos (see chaos.py) on two nodes and a witness, with two tokens, and on disks that lie."""

import contextlib
import io
import re
import threading
import unittest

import chaos
import chaos_faults
import chaos_split
import chaos_wipes
from chaos_watchers import Watchers
from support import ram_disk
from support.cluster import SEED, Cluster, main, wait_for

setUpModule = ram_disk.use_in_module

# A node finds its files damaged, or a client sees that something which was acknowledged is gone.
LOST_DATA = re.compile(
    r"ended with status 65|but not Holdfast's|holdfast-linear, status 1|shows revision \d+ after|"
    r"sent other changes|two writes have the revision|began after revision|has lost revision"
)


class Chaos(unittest.TestCase):
    def test_two_nodes_and_a_witness_survive_lost_sites_and_disks(self):
        self.assertEqual(
            chaos.execute(2, 3, SEED, (chaos_wipes.DiskWiped, chaos_split.Drill), witness=True, rate=100), []
        )

    def test_writes_that_are_retried_through_a_second_token_are_applied_once(self):
        self.assertEqual(chaos.execute(3, 3, SEED, options=["auth"], rate=100), [])

    def test_disks_that_ignore_fsync_are_detected(self):
        """Proves that a power loss here loses what was not flushed.  A run ends at its first problem, and a timeout or
        a crash on the damaged files does not prove that."""
        for seed in range(SEED, SEED + 5):
            problems = chaos.execute(3, 8, seed, (chaos_faults.PowerAll,), lying=True, keep=False, options=[], rate=100)
            self.assertTrue(problems, "all nodes lost flushed data, and the checker missed it")
            if any(map(LOST_DATA.search, problems)):
                return
        self.fail(f"no problem shows lost data: {problems}")

    def test_a_watcher_that_is_ahead_of_the_cluster_reports_lost_data(self):
        """Lying disks lead here only rarely: a node usually finds its files damaged first."""
        with Cluster(1) as cluster:
            cluster.wait_ready()
            cluster.client_headers = {}
            watchers = Watchers(cluster, 1, SEED)
            watchers.threads[0].next = 100
            with watchers:
                self.assertRegex(wait_for("a problem is recorded", lambda: watchers.problems)[0], LOST_DATA)

    def test_an_exception_in_a_thread_is_a_problem(self):
        problems, thread = [], threading.Thread(target=lambda: {}["field"], name="checker")
        with contextlib.redirect_stderr(io.StringIO()), chaos.reporting_thread_errors(problems.append):
            thread.start()
            thread.join()
        self.assertEqual(problems, ["checker has died: KeyError('field')"])


if __name__ == "__main__":
    main()
