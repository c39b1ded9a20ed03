#!/usr/bin/env python3
"""A second process starts on a copy of a member's data directory, as on a cloned machine.  The members refuse
it while they are connected to the first one, and it soon gives up.  If a partition has let it in, one of the
two histories stops when the partition heals."""

import json
import os
import shutil
import types
import unittest

from support.cluster import PATIENT, Cluster, Node, ask, main, wait_for
from support.disk_faults import Faults, block
from support.members import lead, settle
from support.slow_link import SlowLink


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

        def start(environment=cluster.environment):
            copy.environment = lambda: environment
            copy.start(f"--data-dir={folder}", f"--raft-listen=127.0.0.1:{port}", "--peers=", f"--join={others}")
            self.addCleanup(copy.kill)
            return copy

        return start

    def expect_refusal(self, node, meanwhile):
        """A process that kept trying would get in at the next member that restarts."""

        def has_exited():
            meanwhile()
            return node.process.poll() is not None

        wait_for("it gives up", has_exited, every=0.5)
        self.assertEqual(node.process.returncode, 77)
        self.assertIn("the cluster refuses this node: another process with this node's id", node.log())
        self.assertNotIn("--replace", node.log(), "that would evict the other process")

    def check_writes(self, nodes):
        for node in nodes:
            self.assertEqual(node.put("key", b"value").status, 200)

    def wait_connected(self, node, others):
        for other in others:
            series = f'holdfast_member_silence_seconds{{member="{node.name}"}} 0.'.encode()
            wait_for(f"{other.name} hears from it", lambda: series in other.request("GET", "/metrics").body)
        wait_for("it reaches the others", lambda: not node.status()["unreachable"])

    def check_serves(self, node):
        wait_for("it answers", node.status)
        self.assertEqual(ask(node, "PUT", f"/kv/{node.name}", {"value": "written"}).status, 200)

    def test_the_copy_is_refused_while_all_writes_succeed(self):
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
                self.wait_connected(original, others)
                for copy in [start() for start in copies]:
                    self.expect_refusal(copy, lambda: self.check_writes(cluster.nodes))
                others[1].kill()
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
            self.expect_refusal(original, lambda: self.check_writes([copy]))
            other.kill()
            self.check_serves(leader)

    def partition(self, cluster):
        """Returns two sides of the form (member, process of the cloned member), and a function that joins them."""
        first, original, second = settle(cluster)
        for node in cluster.nodes:
            self.assertEqual(node.stop(), 0)
        start_copy = self.copy_of(original, keeps_address=True)
        gates = {node: cluster.ports.take() for node in cluster.nodes}

        def cut_off_from(*nodes):
            faults = Faults(os.path.join(cluster.directory, "faults", nodes[0].name))
            self.addCleanup(faults.close)
            return {**cluster.environment, **faults.environment({node.raft_port: gates[node] for node in nodes})}

        def heal():
            for node, port in gates.items():
                relay = SlowLink(types.SimpleNamespace(cluster=cluster, raft_port=port))
                relay.target = ("127.0.0.1", node.raft_port)
                self.addCleanup(relay.close)

        near, far = cut_off_from(second), cut_off_from(first, original)
        first.environment = original.environment = lambda: near
        second.environment = lambda: far
        return [(first.start(), original.start()), (second.start(), start_copy(far))], heal

    def test_one_side_stops_when_a_partition_with_a_clone_heals(self):
        def leads(node):
            if (node.status() or {}).get("leader"):
                node.request("POST", "/cluster/leader", json.dumps({"to": node.name}))
            return (node.status() or {}).get("state") == "leader"

        def has_stopped(side):
            has_alarm = {"state_undecided", "state_differs"} & set(side[0].status()["alarms"])
            return has_alarm and all(node.put("late", b"", "?timeout=1s").status != 200 for node in side)

        def has_won(side, loser):
            return has_stopped(loser) and side[0].put("late", b"").status == 200

        for leader in 0, 1:  # if the cloned member leads on both sides, no Raft message crosses
            with self.subTest(cloned_member_leads=bool(leader)), Cluster(3) as cluster:
                sides, heal = self.partition(cluster)
                for number, side in enumerate(sides):
                    wait_for("both answer", lambda: all(node.status() for node in side))
                    self.assertEqual(ask(side[leader], "PUT", f"/kv/side{number}", {"value": "1"}).status, 200)
                    wait_for("the chosen node leads", lambda: leads(side[leader]))
                heal()
                wait_for("only one side serves", lambda: has_won(*sides) or has_won(*reversed(sides)))


if __name__ == "__main__":
    main()
