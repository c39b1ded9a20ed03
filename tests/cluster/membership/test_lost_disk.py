#!/usr/bin/env python3
"""Disks are lost, and old copies put back, at the moments at which that could cost a write."""
import os
import re
import shutil
import subprocess
import unittest

from support import peer_protocol
from support.cluster import PATIENCE, PROGRAM, Cluster, Connection, Node, main, wait_for


class Joined(Node):
    """One that came later, by --join."""

    def flags(self):
        words = [word for word in super().flags() if not word.startswith("--peers")]
        return words + [f"--join={self.cluster.nodes[0].raft_addr}"]


def come_back(node):
    """Does what the node says that makes it a member again."""
    if isinstance(node, Joined):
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


def takes(node, key):
    try:
        return node.put(key, b"1").status == 200
    except OSError:
        return False


class LostDisk(unittest.TestCase):
    def test_a_member_that_never_announced_its_name_replaces_itself_by_it(self):
        with Cluster(1) as cluster:
            first = cluster.wait_ready()
            node = Joined(cluster, "node2", cluster.ports.take(), cluster.ports.take())
            wait_for("the member is added", lambda: first.request(
                "POST", "/cluster/members", f'{{"raft_addr":"{node.raft_addr}"}}').status == 200)
            cluster.nodes.append(node.start("--replace=node2"))
            wait_voters(first, 2)

    def lose_a_write(self, cluster):
        """W is acknowledged by two of three; one of the two loses its disk while the other is down."""
        leader = cluster.wait_ready()
        cluster.wait_applied()
        away, lost = cluster.followers()
        away.kill()
        self.assertEqual(leader.put("W", b"1").status, 200)
        leader.kill()
        lost.kill()
        shutil.rmtree(lost.data)
        lost.start()
        away.start()
        wait_for("the one that was away is back", away.status)
        if not isinstance(lost, Joined): # that one asks to be let in once more, and waits for a leader
            self.assertEqual(lost.process.wait(20 * PATIENCE), 77, "it is refused")
        self.assertEqual(away.get("W", timeout=10).status, 503, "nobody may say that there is no W")
        leader.start()
        wait_for("W is there again", lambda: away.get("W").status == 200)
        self.assertNotEqual(lost.process.wait(20 * PATIENCE), 0)
        come_back(lost)
        wait_for("the member is replaced", lambda: lost.status() and lost.get("W").status == 200)
        return lost

    def calls_another_id(self, node, lost):
        """All with whom the wiped node began the cluster may have been replaced: it is told all the same."""
        cluster, first = (int(re.search(word + "=([0-9a-f]{16})", lost.log())[1], 16) for word in ("cluster", "id"))
        head = peer_protocol.envelope(cluster, first, 4711, b"a new directory ")
        connection = Connection(node.raft_port)
        answer = connection.request("POST", "/raft/control", head, {
            "Content-Type": "application/octet-stream", "Holdfast-Raft-Addr": lost.raft_addr})
        connection.close()
        self.assertEqual((answer.status, answer.body[:9]), (409, b"replaced:"), answer)

    def test_first_members(self):
        with Cluster(3) as cluster:
            lost = self.lose_a_write(cluster)
            wait_for("it has taken its old place", lost.votes)
            cluster.wait_applied()
            self.calls_another_id(next(node for node in cluster.nodes if node is not lost), lost)
            # Once more by the flags of the first start, though the id that these give was replaced.
            self.lose(lost, lost.flags())
            come_back(lost)
            wait_for("the member is replaced again", lambda: lost.status() and lost.get("W").status == 200)

    def test_members_that_joined(self):
        with Cluster(1) as cluster:
            cluster.wait_ready()
            for name in ("node2", "node3"):
                node = Joined(cluster, name, cluster.ports.take(), cluster.ports.take())
                cluster.nodes.append(node)
                node.start()
                wait_voters(cluster.nodes[0], len(cluster.nodes))
            self.lose_a_write(cluster)

    def test_the_node_that_began_the_cluster_alone(self):
        """It begins another one, until it hears of the first."""
        for restored in (False, True): # then the two clusters have different ids
            with self.subTest(restored=restored):
                self.begin_anew(restored)

    def begin_anew(self, restored):
        with Cluster(1) as cluster:
            first = cluster.wait_ready()
            flags = first.flags()
            if restored:
                backup = os.path.join(cluster.directory, "backup")
                subprocess.run([PROGRAM, "backup", f"--endpoints={first.http_addr}", backup], check=True)
                self.assertEqual(first.stop(), 0)
                shutil.rmtree(first.data)
                subprocess.run([PROGRAM, "restore", backup, *flags], check=True)
                first.start()
                cluster.wait_ready()
            for n in (2, 3):
                cluster.nodes.append(Joined(cluster, f"node{n}", cluster.ports.take(), cluster.ports.take()).start())
                wait_for("all know that it votes", lambda n=n: all(
                    f"voters={n} members={n} joint=no" in node.log() for node in cluster.nodes))
            self.lose(first, flags)
            if restored: # once more, when it is a member by another id than that of its flags
                come_back(first)
                wait_for("it is a voter again", first.votes)
                self.lose(first, flags)

    def lose(self, node, flags):
        """Its disk; and it is started by the flags of its first start."""
        node.kill()
        shutil.rmtree(node.data)
        node.launch([PROGRAM, "server", *flags])
        self.assertEqual(node.process.wait(20 * PATIENCE), 77)

    def test_a_copy_beside_the_original_counts_for_nothing(self):
        with Cluster(3) as cluster:
            leader = cluster.wait_ready()
            cluster.wait_applied()
            original, away = cluster.followers()
            self.assertEqual(original.stop(), 0)
            twin = Node(cluster, original.name, cluster.ports.take(), cluster.ports.take())
            folder = os.path.join(cluster.directory, "copy")
            shutil.copytree(original.data, os.path.join(folder, original.name))
            original.start()
            cluster.wait_applied()
            twin.log_path += ".twin"
            twin.launch([PROGRAM, "server", f"--id={twin.name}", f"--raft-addr={twin.raft_addr}",
                         f"--http-addr={twin.http_addr}", f"--data-dir={folder}", f"--join={leader.raft_addr}"])
            try:
                wait_for("it is found out", lambda: "two processes run with copies" in leader.log()
                         or not original.running())
                if not original.running(): # the copy was quicker, and has acknowledged what the original lacks
                    self.assertEqual(original.process.wait(), 77)
                    original.process.ended_by_us = True
                    wait_for("the copy alone is the member", lambda: takes(leader, "W"))
                    return
                away.kill() # now each write would need one of the two
                self.assertNotEqual(leader.put("W", b"1", query="?timeout=1s").status, 200)
                away.start()
            finally:
                twin.kill()
            wait_for("with one of them alone all is well", lambda: takes(leader, "W") and original.get("W").status == 200)

    def test_an_old_copy_is_found_out_when_the_other_holder_returns(self):
        with Cluster(3, "--flush-interval=200ms") as cluster:
            leader = cluster.wait_ready()
            cluster.wait_applied()
            away, copied = cluster.followers()
            self.assertEqual(copied.stop(), 0)
            shutil.copytree(copied.data, copied.data + ".old")
            copied.start()
            cluster.wait_ready()
            cluster.wait_applied()
            leader = cluster.wait_leader()
            if leader is not away:
                away.kill()
            else:
                away.stop()
                leader = cluster.wait_ready()
            holder = next(node for node in cluster.nodes if node not in (away, copied))
            for i in range(20):
                self.assertEqual(cluster.wait_ready().put(f"W{i}", b"1").status, 200)
            wait_for("they are in the state on disk", lambda: holder.status()["durable_index"] ==
                     holder.status()["log_last_index"])
            holder.kill()
            copied.kill()
            shutil.rmtree(copied.data)
            shutil.move(copied.data + ".old", copied.data)
            copied.start()
            away.start()
            for i in range(40): # what is not known to be lost is overwritten
                wait_for("the two go on", lambda i=i: takes(away, f"X{i}"))
            holder.start()
            wait_for("the one that has them all raises the alarm",
                     lambda: "state_undecided" in (holder.status() or {"alarms": []})["alarms"])
            self.assertIn("a leader's log differs from what is committed here", holder.log())
            self.assertEqual(holder.get("W1", "?raw&consistency=stale").status, 503)


if __name__ == "__main__":
    main()
