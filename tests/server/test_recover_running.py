#!/usr/bin/env python3
"""`holdfast recover --running` refuses unless all other nodes have answered that they have no data."""

import os
import shutil
import socket
import unittest

from pods import DOMAIN, Pod, PodTest

from support import advice, ram_disk
from support.cluster import Cluster, ask, main, wait_for
from support.commands import run, run_on_terminal
from support.members import Joiner, settle, wait_members
from support.snapshots import compacted_beyond
from support.witness import wait_redundant

setUpModule = ram_disk.use_in_module


def command(node):
    """Has no more settings than kubectl exec gives it."""
    return "recover", "--running", f"--data-dir={os.path.dirname(node.data)}", f"--id={node.name}"


def recover(node, *flags):
    return run(*command(node), *flags, input="")


def wait_leaderless(node):
    wait_for(f"{node.name} has no leader", lambda: (status := node.status()) and not status["leader"])


def expect_refusal(node, reason):
    """Returns the error.  Nodes that are still starting may cause other refusals first."""

    def is_refused():
        ran = recover(node, "--yes")
        assert ran.returncode == 2, ran
        return reason in ran.stderr and ran.stderr

    error = wait_for(f"the recovery is refused with: {reason}", is_refused)
    assert "pausing" not in node.log(), "a refusal has stopped the node"
    return error


class LivingMembers(unittest.TestCase):
    """The node has no leader, but its cluster lives."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, "--max-connections=16"))
        *self.others, self.node = settle(self.cluster)

    def cut_off(self):
        key = os.path.join(self.cluster.directory, "other.key")
        run("keygen", key).check_returncode()
        self.node.kill()
        self.node.start(f"--cluster-key-file={key}")

    def expect_silence_to_refuse(self):
        wait_leaderless(self.node)
        error = expect_refusal(self.node, "does not answer, so it may have data")
        self.assertTrue(any(f"{other.name} at {other.raft_addr}" in error for other in self.others), error)

    def test_the_members_are_at_their_connection_limit(self):
        self.cut_off()
        for other in self.others * 50:
            upload = self.enterContext(socket.create_connection((other.host, other.http_port)))
            upload.sendall(b"PUT /kv/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 900\r\n\r\n{")
        self.expect_silence_to_refuse()

    def test_the_members_have_moved(self):
        self.cut_off()
        for other in self.others:
            other.kill()
            other.start(f"--http-addr=127.0.0.1:{self.cluster.ports.take()}")
        self.expect_silence_to_refuse()

    def test_the_members_are_frozen(self):
        for other in self.others:
            other.pause()
        self.expect_silence_to_refuse()

    def test_all_members_were_replaced(self):
        self.node.kill()
        for old in self.node, *self.others:
            self.cluster.nodes.append(Joiner(self.cluster, f"new-{old.name}", f"--replace={old.name}").start())
            self.cluster.nodes.remove(old)
            self.addCleanup(old.kill)
            wait_members(self.cluster, [node.name for node in self.cluster.nodes])
            old.kill()
        self.node.start("--peers=" + ",".join(other.raft_addr for other in self.others))
        self.expect_silence_to_refuse()


class LostState(unittest.TestCase):
    def test_a_node_that_has_lost_the_list_of_members_refuses(self):
        with Cluster(3, "--log-keep=5", "--flush-interval=100ms") as cluster:
            *others, node = settle(cluster)
            wait_for("the log has dropped the members", lambda: node.put("k", b"v") and compacted_beyond(node, 20))
            node.kill()
            os.remove(os.path.join(node.data, "state", "data.mdb"))
            for other in others:
                other.pause()
            node.start()
            wait_leaderless(node)
            error = expect_refusal(node, "it does not know the members")
            self.assertNotIn("Start every other member without its data", error)


class LostMembers(unittest.TestCase):
    """The advice in the refusal leads to a cluster that serves."""

    def expect_cluster(self, cluster):
        wait_members(cluster, [node.name for node in cluster.nodes])
        self.assertEqual(ask(cluster.data_nodes()[-1], "GET", "/kv/a?raw").body, b"1")

    def test_two_of_five_nodes_survive(self):
        with Cluster(5) as cluster:
            ask(cluster.wait_ready(), "PUT", "/kv/a", {"value": "1"})
            settle(cluster)
            survivor, second, *lost = cluster.nodes
            self.assertNotIn("without its data", expect_refusal(survivor, "no recovery is needed"))
            for node in lost:
                node.kill()
            wait_leaderless(survivor)
            join = f"--join={survivor.raft_addr}"
            for node in lost:  # As their logs advise, although the recovered cluster has no member to replace.
                shutil.rmtree(node.data)
                advice.start_with(node, f"{join} --replace={node.name}")
            self.assertIn(join, expect_refusal(survivor, f"{second.name} at {second.raft_addr} has data"))
            second.kill()
            shutil.rmtree(second.data)
            advice.start_with(second, join)
            wait_for("it is recovered", lambda: recover(survivor, "--yes").returncode == 0)
            self.expect_cluster(cluster)

    def test_the_witness_is_behind_nat(self):
        cluster = Cluster(2, witness=True)
        (survivor, lost), witness = cluster.data_nodes(), cluster.witness
        flags = [*witness.flags(), f"--raft-listen=127.0.0.1:{cluster.ports.take()}"]
        witness.flags = lambda: flags
        with cluster:
            ask(wait_redundant(cluster)[0], "PUT", "/kv/a", {"value": "1"})
            cluster.wait_applied()
            join = f"--join={survivor.raft_addr}"
            for node in lost, witness:
                node.kill()
            wait_leaderless(survivor)
            for node in lost, witness:
                shutil.rmtree(node.data)
                advice.start_with(node, join)
            plain = advice.quoted(expect_refusal(survivor, f"{witness.raft_addr} does not answer"))[-1]
            survivor.stop()
            self.assertIn("omit --running", recover(survivor, "--yes").stderr)
            self.assertEqual(advice.paste(plain + " --yes").returncode, 0)
            survivor.start()
            self.expect_cluster(cluster)


class Pods(PodTest):
    def test_the_witness_and_every_address_in_dns_must_be_empty(self):
        survivor, lost, witness = pods = self.make_pods("--election-timeout=500-1000ms")
        for pod in survivor, lost:
            pod.start()
        witness.witness = True
        witness.words.append("--witness")
        witness.start()
        ask(wait_redundant(self.cluster)[0], "PUT", "/kv/a", {"value": "1"})
        self.cluster.wait_applied()
        survivor.kill()
        ask(lost, "PUT", "/kv/missed", {"value": "1"})
        lost.kill()
        survivor.start()
        self.lose_volumes([lost])
        wait_leaderless(survivor)  # A node that starts during a request pauses, whatever its answer would be.
        expect_refusal(survivor, f"{witness.name} at {witness.host}:{witness.raft_port} has data")
        expect_refusal(witness, "a witness stores no data")
        self.assertEqual(recover(lost, "--yes").returncode, 2)

        added = Pod(self.cluster, 3, self.dns)
        self.dns.addresses[DOMAIN].append(added.host)
        self.lose_volumes([witness])
        expect_refusal(survivor, f"{added.host}:{added.raft_port} does not answer")
        added.start()
        wait_for(
            "no question lets the members' answers grow old",
            lambda: "again with --yes" in run_on_terminal(*command(survivor), typed="yes\n")[1],
        )
        wait_for("it is recovered", lambda: recover(survivor, "--yes").returncode == 0)
        for pod in *pods, added:
            wait_for(f"{pod.name} votes", pod.votes, every=0.1)
        self.assertEqual(ask(lost, "GET", "/kv/a?raw").body, b"1")


if __name__ == "__main__":
    main()
