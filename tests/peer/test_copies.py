#!/usr/bin/env python3
"""A second process starts on a copy of a member's data directory, as on a cloned machine.  Exactly one of the two
continues, and the two never both count."""

import os
import shutil
import unittest

from support.cluster import HANG_S, PATIENT, Cluster, Node, ask, main, wait_for
from support.disk_faults import block
from support.members import Joiner, lead, settle

REFUSED = 77


class Copies(unittest.TestCase):
    def copy_of(self, original, keeps_address):
        """Copies the directory of a stopped node, and returns a function that starts a node on the copy."""
        cluster = original.cluster
        folder = os.path.join(cluster.directory, f"copy{os.urandom(4).hex()}")
        shutil.copytree(original.data, os.path.join(folder, original.name))
        port = cluster.ports.take()
        copy = Node(cluster, original.name, cluster.ports.take(), original.raft_port if keeps_address else port)
        copy.log_path = folder + ".log"
        others = ",".join(node.raft_addr for node in cluster.nodes if node is not original)

        def start():
            copy.start(f"--data-dir={folder}", f"--raft-listen=127.0.0.1:{port}", "--peers=", f"--join={others}")
            self.addCleanup(copy.kill)
            return copy

        return start

    def expect_stop(self, node):
        self.assertEqual(node.process.wait(HANG_S), REFUSED, node.log())
        self.assertIn(f"another process runs as the member {node.name}", node.log().splitlines()[-1])
        self.assertNotIn("--replace", node.log(), "that would evict the other process")

    def check_serves(self, node):
        wait_for("it answers", node.status)
        self.assertEqual(ask(node, "PUT", f"/kv/{node.name}", {"value": "written"}).status, 200)

    def test_the_copy_stops_and_the_running_member_continues(self):
        for is_behind_nat in False, True:
            cluster = Cluster(3, environment=PATIENT)
            original, *others = cluster.nodes
            for node in others * is_behind_nat:
                block(node, [original], cluster.ports.take())
            with self.subTest(is_behind_nat=is_behind_nat), cluster:
                settle(cluster)
                lead(cluster, others[0])
                self.assertEqual(original.stop(), 0)
                copies = [self.copy_of(original, keeps_address) for keeps_address in (True, False)]
                self.check_serves(original.start())
                for start in copies:
                    self.expect_stop(start())
                others[1].kill()
                self.check_serves(original)

    def test_a_copy_forms_no_majority_with_a_member_that_has_lost_the_original(self):
        with Cluster(3) as cluster:
            first, original, cut_off = settle(cluster)
            for node in cluster.nodes:
                self.assertEqual(node.stop(), 0)
            start_copy = self.copy_of(original, keeps_address=False)
            closed = cluster.ports.take()
            block(cut_off, [first, original], closed)
            for node in first, original:
                block(node, [cut_off], closed)
            for node in cluster.nodes:
                node.start()
            self.check_serves(original)
            term = wait_for("it answers", cut_off.status)["term"]
            for _ in range(3):
                self.expect_stop(start_copy())
            self.assertEqual(cut_off.status()["term"], term, "the copy has taken part in an election")
            self.assertEqual(ask(first, "GET", f"/kv/{original.name}").status, 200)

    def test_a_copy_of_the_only_voter_stops_although_it_elects_itself(self):
        with Cluster(1) as cluster:
            original = cluster.wait_ready()
            flags = original.flags()
            original.flags = lambda: flags
            cluster.nodes.append(Joiner(cluster, "learner", "--learner").start())
            self.check_serves(cluster.nodes[1])
            self.assertEqual(original.stop(), 0)
            start_copy = self.copy_of(original, keeps_address=False)
            self.check_serves(original.start())
            self.check_serves(cluster.nodes[1])
            for _ in range(3):  # each start raises the term in the copy's directory
                self.expect_stop(start_copy())
            self.check_serves(original)

    def test_an_original_that_was_suspended_gives_way_to_the_copy_that_has_replaced_it(self):
        with Cluster(3, environment=PATIENT) as cluster:
            leader, original, other = settle(cluster)
            self.assertEqual(original.stop(), 0)
            start_copy = self.copy_of(original, keeps_address=False)
            wait_for("it has started", original.start().status)
            original.pause()  # before any new entry, which would expose the copy as an old one
            copy = start_copy()
            wait_for("the copy has a leader", lambda: (copy.status() or {}).get("leader"))
            self.check_serves(copy)
            original.resume()
            self.expect_stop(original)
            other.kill()
            self.check_serves(leader)


if __name__ == "__main__":
    main()
