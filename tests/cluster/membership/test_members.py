"""Members come and go: growing with --join alone, replacing a dead node, removing the leader, two changes
at once - all of it while clients write."""
import json
import os
import re
import shutil
import subprocess
import threading
import unittest

from support.cluster import PATIENCE, PROGRAM, Cluster, Node, main, number, wait_for
from support.hostile import talk
from support.load import Load
from support.members import Joiner, wait_members

ROUNDS = number("HOLDFAST_ROUNDS", 3)


class First(Node):
    def flags(self):
        return [f"--id={self.name}", f"--raft-addr={self.raft_addr}", f"--http-addr={self.http_addr}",
                f"--data-dir={os.path.join(self.cluster.directory, 'data')}"]


def one_node():
    cluster = Cluster(0)
    cluster.nodes.append(First(cluster, "node1", cluster.ports.take(), cluster.ports.take()))
    return cluster


def join(cluster, *extra):
    node = Joiner(cluster, f"node{len(cluster.nodes) + 1}", *extra).start()
    cluster.nodes.append(node)
    return node


def command(cluster, *words, first=None):
    """holdfast WORDS, asked of the running nodes; its exit status and what it said."""
    endpoints = ",".join(node.http_addr for node in sorted(cluster.running(), key=lambda node: node is not first))
    run = subprocess.run([PROGRAM, *words, f"--endpoints={endpoints}",
                          f"--timeout={10 * PATIENCE:.0f}s"], capture_output=True, text=True)
    return run.returncode, run.stdout + run.stderr


def remove(cluster, node):
    status, said = command(cluster, "member", "remove", node.name)
    assert status == 0, f"remove {node.name}: {said}"
    status, said = command(cluster, "put", "told/by", node.name, first=node)
    assert status == 0, f"a client that asks the leaving {node.name} first goes on to the next: {said}"
    node.process.ended_by_us = True
    ended = node.process.wait(20 * PATIENCE)
    assert ended == 0, f"{node.name} was removed and ended with status {ended}"


class Person(threading.Thread):
    """Writes with the command-line client, which repeats by itself what is safe to repeat; what it calls
    unknown is asked once more, as a person would.  For the length of a `with`."""

    def __init__(self, cluster, name):
        super().__init__(daemon=True)
        self.cluster, self.name_of_person = cluster, name
        self.ending, self.done, self.repeated, self.problems = threading.Event(), 0, 0, []

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ending.set()
        self.join(60)

    def run(self):
        while not self.ending.is_set():
            words = ("put", f"person/{self.name_of_person}/{self.done}", str(self.done))
            status, said = command(self.cluster, *words)
            if status == 4:
                self.repeated += 1
                status, said = command(self.cluster, *words)
            if status != 0:
                self.problems.append((status, said))
            self.done += 1


class Members(unittest.TestCase):
    def test_a_cluster_grows_and_shrinks_under_load(self):
        with one_node() as cluster:
            cluster.wait_ready()
            with Load(cluster, writers=2, pause=0.005) as load, Person(cluster, "a") as person:
                for n in range(2, 6):
                    join(cluster)
                    wait_members(cluster, [f"node{i}" for i in range(1, n + 1)])
                    if n == 2 or n == 4:
                        continue # on to three, and to five
                    # Once more by the same line, each of them.
                    for node in cluster.nodes:
                        self.assertEqual(node.stop(), 0)
                        node.start()
                        cluster.wait_ready()
                    wait_members(cluster, [f"node{i}" for i in range(1, n + 1)])
                load.wait_progress(100)
                leader = cluster.wait_leader()
                remove(cluster, leader)
                remaining = [node for node in cluster.nodes if node is not leader]
                remove(cluster, remaining[0])
                wait_members(cluster, [node.name for node in remaining[1:]])
                cluster.wait_ready()
                load.wait_progress(100)
            print(f"{person.done} writes by the client, {person.repeated} asked once more")
            self.assertEqual(person.problems, [], "no request fails that a client's repetition does not cover")
            self.assertGreater(person.done, 20)
            problems = [problem for writer in load.writers for problem in writer.problems]
            self.assertEqual(problems, [])
            acknowledged = sum(len(writer.acknowledged) for writer in load.writers)
            self.assertGreater(acknowledged, 100)
            # Every acknowledged write is there, on each of the three.
            for node in remaining[1:]:
                for writer in load.writers:
                    for i in writer.acknowledged[::max(1, len(writer.acknowledged) // 50)]:
                        answer = node.get(writer.key(i))
                        self.assertEqual((answer.status, answer.body), (200, writer.value(i)))
            # Who was removed stays away.
            again = subprocess.run([PROGRAM, "server", *leader.flags()], capture_output=True, text=True,
                                   timeout=60 * PATIENCE)
            self.assertEqual(again.returncode, 77, again.stderr)
            self.assertIn("removed", again.stderr)
            # The command that it names makes it a member again.
            line = again.stderr.split("become a member again: ")[1].strip()
            leader.launch(["sh", "-c", line.replace("&& holdfast", f"&& exec '{PROGRAM}'")])
            cluster.nodes = [*remaining[1:], leader]
            wait_members(cluster, [node.name for node in cluster.nodes])

    def test_a_dead_node_is_replaced_by_one_command(self):
        with Cluster(3) as cluster:
            cluster.wait_ready()
            cluster.nodes[0].put("kept", b"1")
            old = cluster.wait_leader()
            for _ in range(ROUNDS):
                old.kill()
                cluster.wait_ready()
                new = join(cluster, f"--replace={old.name}")
                wait_members(cluster, [node.name for node in cluster.running()])
                self.assertEqual(new.get("kept").body, b"1")
                # It loses its disk, and is started by the same line: --replace names somebody who has left.
                new.kill()
                shutil.rmtree(new.data)
                new.start()
                self.assertEqual(new.process.wait(20 * PATIENCE), 2)
                new.start(re.findall("--replace=[0-9a-f]{16}", new.log())[-1])
                wait_for("it is back", new.votes)
                self.assertNotIn("refused a peer", new.log(), "that others call it by its former id is no trouble")
                wait_members(cluster, [node.name for node in cluster.running()])
                # Later all are started alike: who has data knows its members, and --peers is ignored.
                self.assertEqual(new.stop(), 0)
                new.launch([PROGRAM, "server", *Node.flags(new)])
                cluster.wait_ready()
                old = cluster.wait_leader()

    def test_a_forgotten_join_is_made_good(self):
        with one_node() as cluster:
            cluster.wait_ready()
            second = First(cluster, "node2", cluster.ports.take(), cluster.ports.take()).start()
            wait_for("it has begun a cluster of its own", lambda: (second.status() or {}).get("leader"))
            self.assertEqual(second.stop(), 0)
            second.start(f"--join={cluster.nodes[0].raft_addr}")
            line = wait_for("it says what to do", lambda: re.search('command="(.*)"', second.log()))[1]
            second.stop()
            second.launch(["sh", "-c", line.replace("&& holdfast", f"&& exec '{PROGRAM}'")])
            cluster.nodes.append(second)
            wait_members(cluster, ["node1", "node2"])

    def test_nodes_that_waited_for_a_cluster_which_never_began_join(self):
        """A node that has data ignores --peers, so the others of that list wait for it in vain."""
        with one_node() as cluster:
            first = cluster.wait_ready()
            self.assertEqual(first.put("k", b"v").status, 200)
            second = First(cluster, "node2", cluster.ports.take(), cluster.ports.take())
            second.start(f"--peers={first.raft_addr}")
            wait_for("it waits", lambda: "waiting_for" in (second.status() or {}))
            self.assertEqual(second.stop(), 0)
            second.start(f"--join={first.raft_addr}")
            cluster.nodes.append(second)
            wait_members(cluster, ["node1", "node2"])
            self.assertEqual(second.get("k").body, b"v")

    def test_who_replaces_a_member_that_is_not_known_yet_everywhere_waits(self):
        with Cluster(3) as cluster:
            cluster.wait_ready()
            new = Joiner(cluster, "node5", "--replace=node4").start()
            late = join(cluster)
            self.assertEqual(late.name, "node4")
            cluster.nodes.append(new)
            wait_members(cluster, ["node1", "node2", "node3", "node5"])
            late.process.ended_by_us = True
            self.assertEqual(late.process.wait(20 * PATIENCE), 0)

    def test_of_two_changes_at_once_one_is_refused(self):
        with Cluster(5) as cluster:
            leader = cluster.wait_ready()
            a, b = [node for node in cluster.nodes if node is not leader][:2]
            accepted = refused = 0
            connections = [node.connect() for node in (leader, leader)]
            for connection, node in zip(connections, (a, b)):
                connection.http.request("DELETE", f"/cluster/members/{node.name}")
            for connection, node in zip(connections, (a, b)):
                response = connection.http.getresponse()
                body = json.loads(response.read())
                connection.close()
                if response.status == 200:
                    accepted += 1
                    gone = node
                else:
                    self.assertEqual((response.status, body["error"]["code"]), (409, "change_under_way"))
                    refused += 1
            self.assertEqual((accepted, refused), (1, 1))
            gone.process.ended_by_us = True
            self.assertEqual(gone.process.wait(20 * PATIENCE), 0)

    def test_what_is_refused_and_why(self):
        with Cluster(3) as cluster:
            leader = cluster.wait_ready()
            wait_members(cluster, [node.name for node in cluster.nodes]) # until then a name may be taken
            dead, other = [node for node in cluster.nodes if node is not leader]
            # A name that a running member has: nobody is told to replace that one.
            answer = leader.request("POST", "/cluster/members", json.dumps(
                {"name": other.name, "raft_addr": f"127.0.0.1:{cluster.ports.take()}"}))
            self.assertEqual(answer.code(), "member_exists")
            self.assertIn("is running", answer.json()["error"]["message"])
            self.assertNotIn("replace", answer.body.decode())
            dead.kill()
            cluster.wait_ready()
            # Only the leader would be left of two.
            wait_for("the leader misses it", lambda: cluster.wait_leader().request(
                "DELETE", f"/cluster/members/{other.name}?force").code() == "quorum_at_risk")
            self.assertEqual(leader.request("DELETE", "/cluster/members/nobody").code(), "no_such_member")
            answer = leader.request("POST", "/cluster/members", json.dumps({"raft_addr": other.raft_addr}))
            self.assertEqual(answer.code(), "member_exists")
            # It has replaced one that is gone, has lost its disk since, and comes by the same flags.
            answer = leader.request("POST", "/cluster/members", json.dumps(
                {"name": other.name, "raft_addr": other.raft_addr, "replace": "one-that-is-gone"}))
            self.assertEqual(answer.code(), "member_exists")
            self.assertRegex(answer.json()["error"]["message"], "--replace=[0-9a-f]{16}")
            late = Joiner(cluster, dead.name)
            late.line[-1] += "2" # on another disk, that is

            def advised():
                """Once nobody has heard of the dead one for a second."""
                run = subprocess.run([PROGRAM, "server", *late.flags()], capture_output=True, text=True,
                                     timeout=60 * PATIENCE)
                self.assertEqual(run.returncode, 2)
                return "--replace" in run.stderr
            wait_for("the advice is to take its place", advised)
            # The advice works: first the dead one, then the other.
            status, said = command(cluster, "member", "remove", other.name, "--force")
            self.assertNotEqual(status, 0)
            advice = said.split("remove it first: holdfast ")[1].split()
            self.assertEqual(advice, ["member", "remove", dead.raft_addr])
            self.assertEqual(command(cluster, *advice)[0], 0)
            remove(cluster, other)
            status, said = command(cluster, "member", "remove", leader.name)
            self.assertIn("stop it instead", said)

    def test_who_is_added_by_hand_is_told_by_its_id(self):
        with one_node() as cluster:
            cluster.wait_ready()
            address = f"127.0.0.1:{cluster.ports.take()}"
            status, said = command(cluster, "member", "add", address, "--learner", "--output=json")
            self.assertEqual(status, 0, said)
            said = json.loads(said)
            self.assertEqual([m["id"] for m in said["members"] if m["raft_addr"] == address], [said["id"]])

    def test_a_member_moves_to_another_address(self):
        with one_node() as cluster:
            cluster.wait_ready()
            second, third = join(cluster), None
            wait_members(cluster, ["node1", "node2"])
            third = join(cluster)
            wait_members(cluster, ["node1", "node2", "node3"])
            second.stop()
            port = cluster.ports.take()
            second.line = [f"--raft-addr=127.0.0.1:{port}" if flag.startswith("--raft-addr") else flag
                           for flag in second.line]
            second.start()

            def moved():
                answer = third.request("GET", "/cluster/members").json()
                return f"127.0.0.1:{port}" in [m["raft_addr"] for m in answer["members"]]
            wait_for("the others know its new address", moved)
            cluster.wait_ready()

    def test_the_leadership_goes_where_it_is_asked_to(self):
        with Cluster(3) as cluster:
            cluster.wait_ready()
            wait_for("every member has told its name", lambda: all(
                member["name"]
                for member in cluster.wait_leader().request("GET", "/cluster/info").json()["members"]))
            cluster.wait_applied()
            for node in cluster.nodes:
                status, said = command(cluster, "leader", "transfer", node.name)
                self.assertEqual(status, 0, said)
                self.assertEqual(cluster.wait_leader().name, node.name)
            # To anybody, so without a body: by the command, and by what `curl -X POST` sends.
            status, said = command(cluster, "leader", "transfer")
            self.assertEqual(status, 0, said)
            self.assertNotEqual(cluster.wait_ready().name, node.name)
            leader = cluster.wait_ready()
            answer = talk(leader.http_port, b"POST /cluster/leader HTTP/1.1\r\nHost: a\r\nAccept: */*\r\n\r\n")
            self.assertEqual(answer, [200])
            _, said = command(cluster, "member", "promote", node.name) # a voter already
            self.assertNotIn("Content-Length", said)


if __name__ == "__main__":
    main()
