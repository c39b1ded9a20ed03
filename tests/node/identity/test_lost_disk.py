#!/usr/bin/env python3
"""Disks are lost, or replaced by old copies, at the moments when that could lose a write."""

import os
import re
import shutil
import subprocess
import unittest

from support import peer_protocol
from support.cluster import FOUNDERS_LISTEN, HANG_S, PROGRAM, Cluster, Connection, Node, ask, main, wait_for
from support.members import lead, settle, wait_members


class JoinedNode(Node):
    """A node that was added with --join."""

    def flags(self):
        words = [word for word in super().flags() if not word.startswith("--peers")]
        return words + [f"--join={self.cluster.nodes[0].raft_addr}"]


def rejoin(node):
    """Follows the advice in the node's log to make it a member again."""
    if isinstance(node, JoinedNode):
        node.start(re.findall("--replace=[0-9a-f]{16}", node.log())[-1])
        return
    command = re.findall(r'command="([^"]*)"', node.log())[-1]
    assert command.startswith("mv ")
    node.launch(["sh", "-c", command.replace("&& holdfast", f"&& exec '{PROGRAM}'")])


def wait_voters(node, n):
    def voters():
        members = node.request("GET", "/cluster/members").json()["members"]
        return sum(member["role"] != "learner" for member in members) == n

    wait_for(f"{n} members vote", voters)


def accepts_write(node, key):
    try:
        return node.put(key, b"1").status == 200
    except OSError:
        return False


class LostDisk(unittest.TestCase):
    def test_a_member_that_never_started_can_be_replaced_by_name(self):
        with Cluster(1) as cluster:
            first = cluster.wait_ready()
            node = JoinedNode(cluster, "node2", cluster.ports.take(), cluster.ports.take())
            wait_for(
                "the member is added",
                lambda: first.request("POST", "/cluster/members", f'{{"raft_addr":"{node.raft_addr}"}}').status == 200,
            )
            cluster.nodes.append(node.start("--replace=node2"))
            wait_voters(first, 2)

    def test_with_rejoin_a_new_member_that_is_removed_while_it_catches_up_stays_away(self):
        with Cluster(1, "--log-keep=1", "--flush-interval=100ms", "--snapshot-rate=1MiB") as cluster:
            first = cluster.wait_ready()
            for i in range(8):
                self.assertEqual(ask(first, "PUT", f"/kv/{i}", {"value": "x" * 500000}).status, 200)
            wait_for(
                "a new member needs a snapshot",
                lambda: accepts_write(first, "a") and first.status()["log_first_index"] > 1,
                every=0.1,
            )
            node = JoinedNode(cluster, "node2", cluster.ports.take(), cluster.ports.take())
            cluster.nodes.append(node.start("--rejoin", "--learner"))
            path = "/cluster/members/" + wait_for("it has joined", node.status)["id"] + "?until_restart"
            wait_for("it is removed", lambda: first.request("DELETE", path).status == 200)
            wait_for("it does not join again", lambda: "waiting to be stopped" in node.log())
            self.assertEqual(node.stop(), 0)

    def lose_a_write(self, cluster):
        """W is acknowledged by two of three; one of the two loses its disk while the other is down."""
        leader, lagging, lost = settle(cluster)
        lagging.kill()
        self.assertEqual(ask(leader, "PUT", "/kv/W", {"value": "1"}).status, 200)
        leader.kill()
        lost.kill()
        shutil.rmtree(lost.data)
        lost.start()
        lagging.start()
        wait_for("the lagging node is back", lagging.status)
        if not isinstance(lost, JoinedNode):  # a joiner tries to join again, and waits for a leader
            self.assertEqual(lost.process.wait(HANG_S), 77, "it is refused")
        self.assertEqual(lagging.get("W", "?timeout=5s").status, 503, "no node may report W as absent")
        leader.start()
        wait_for("W is there again", lambda: lagging.get("W").status == 200)
        self.assertNotEqual(lost.process.wait(HANG_S), 0)
        rejoin(lost)
        wait_for("the member is replaced", lambda: lost.status() and lost.get("W").status == 200)
        return lost

    def check_old_id_is_refused(self, node, lost):
        """The wiped node is refused even if all other founding members have been replaced."""
        cluster, first = (int(re.search(word + "=([0-9a-f]{16})", lost.log())[1], 16) for word in ("cluster", "id"))
        head = peer_protocol.envelope(cluster, first, 4711, b"a new directory ")
        connection = Connection(node.raft_port)
        response = connection.request(
            "POST",
            "/raft/control",
            head,
            {"Content-Type": "application/octet-stream", "Holdfast-Raft-Addr": lost.raft_addr},
        )
        connection.close()
        self.assertEqual((response.status, response.code()), (409, "replaced"), response)

    def test_a_wiped_initial_member_cannot_lose_a_write(self):
        with Cluster(3) as cluster:
            lost = self.lose_a_write(cluster)
            wait_for("it has replaced its old member", lost.votes)
            # A configuration is in force before it commits; the old id is recorded once it is applied.
            wait_for("a later entry commits", lambda: accepts_write(lost, "later"))
            cluster.wait_applied()
            self.check_old_id_is_refused(next(node for node in cluster.nodes if node is not lost), lost)
            # Again with the original flags, although the id that they imply was replaced.
            self.wipe_and_restart(lost, lost.flags())
            rejoin(lost)
            wait_for("the member is replaced again", lambda: lost.status() and lost.get("W").status == 200)

    def test_a_wiped_joined_member_cannot_lose_a_write(self):
        with Cluster(1) as cluster:
            cluster.wait_ready()
            for name in ("node2", "node3"):
                node = JoinedNode(cluster, name, cluster.ports.take(), cluster.ports.take())
                cluster.nodes.append(node)
                node.start()
                wait_voters(cluster.nodes[0], len(cluster.nodes))
            self.lose_a_write(cluster)

    def test_a_wiped_single_initial_member_is_refused(self):
        """It bootstraps a second cluster, until the first one contacts it."""
        for restored in (False, True):  # then the two clusters have different ids
            with self.subTest(restored=restored):
                self.wipe_founder(restored)

    def test_a_wiped_founder_waits_for_a_call_and_serves_nothing(self):
        """The second time, the members call it by the id that it got when it rejoined."""
        with Cluster(1, environment=FOUNDERS_LISTEN) as cluster:
            first = cluster.nodes[0]
            flags = first.flags()
            wait_for("it answers", first.status)
            self.assertEqual(first.put("a", b"1", "?timeout=30s").status, 200, "an early request waits")
            self.assertIn("waiting before founding a new cluster", first.log())
            for name in "node2", "node3":
                cluster.nodes.append(JoinedNode(cluster, name, cluster.ports.take(), cluster.ports.take()).start())
            for _ in range(2):
                wait_members(cluster, [node.name for node in cluster.nodes])
                settle(cluster)
                earlier = len(first.log())
                self.wipe_and_restart(first, flags)
                self.assertNotIn("starting an election", first.log()[earlier:])
                rejoin(first)
                wait_for("it is a voter again", first.votes)

    def wipe_founder(self, restored):
        with Cluster(1) as cluster:
            first = cluster.wait_ready()
            flags = first.flags()
            if restored:
                backup = os.path.join(cluster.directory, "backup")
                subprocess.run(
                    [PROGRAM, "backup", f"--endpoints={first.http_addr}", "--timeout=60s", backup], check=True
                )
                self.assertEqual(first.stop(), 0)
                shutil.rmtree(first.data)
                subprocess.run([PROGRAM, "restore", backup, *flags], check=True)
                first.start()
                cluster.wait_ready()
            for n in (2, 3):
                cluster.nodes.append(
                    JoinedNode(cluster, f"node{n}", cluster.ports.take(), cluster.ports.take()).start()
                )
                wait_for(
                    "all know that it votes",
                    lambda n=n: all(f"voters={n} members={n} joint=no" in node.log() for node in cluster.nodes),
                )
            self.wipe_and_restart(first, flags)
            if restored:  # again, now that its id differs from the one that its flags imply
                rejoin(first)
                wait_for("it is a voter again", first.votes)
                self.wipe_and_restart(first, flags)

    def wipe_and_restart(self, node, flags):
        """Wipes the node's disk, and restarts it with its original flags."""
        node.kill()
        shutil.rmtree(node.data)
        shutil.rmtree(node.data + ".old", ignore_errors=True)  # from an earlier rejoin, on the same disk
        node.launch([PROGRAM, "server", *flags])
        self.assertEqual(node.process.wait(HANG_S), 77)

    def test_a_restored_old_directory_is_detected_when_the_newer_replica_returns(self):
        with Cluster(3, "--flush-interval=200ms") as cluster:
            holder, lagging, copied = settle(cluster)
            self.assertEqual(copied.stop(), 0)
            shutil.copytree(copied.data, copied.data + ".old")
            copied.start()
            settle(cluster)
            lagging.kill()
            for i in range(20):
                self.assertEqual(ask(holder, "PUT", f"/kv/W{i}", {"value": "1"}).status, 200)
            wait_for(
                "they are in the state on disk",
                lambda: (status := holder.status()) and status["durable_index"] == status["log_last_index"],
            )
            copied.kill()
            term = holder.status()["term"]
            holder.kill()
            shutil.rmtree(copied.data)
            shutil.move(copied.data + ".old", copied.data)
            copied.start()
            lagging.start()
            while (leader := cluster.wait_ready()).status()["term"] <= term:  # the holder may have seen elections
                lead(cluster, copied if leader is lagging else lagging)
            for i in range(40):  # what is not known to be lost is overwritten
                wait_for("the two go on", lambda i=i: accepts_write(lagging, f"X{i}"))
            holder.start()
            # If the others happen to compare digests at its last entry, that comes first, and decides against it.
            wait_for(
                "the one that has them all raises the alarm",
                lambda: {"state_undecided", "state_differs"} & set((holder.status() or {}).get("alarms", ())),
            )
            wait_for("it says why", lambda: "a leader's log differs from what is committed here" in holder.log())
            self.assertEqual(holder.get("W1", "?raw&consistency=stale").status, 503)


if __name__ == "__main__":
    main()
