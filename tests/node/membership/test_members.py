"""Membership changes under load: joining, replacing a dead node, removing the leader, and concurrent changes."""

import json
import os
import re
import shutil
import subprocess
import threading
import unittest

from support import advice
from support.cluster import HANG_S, PATIENT, PROGRAM, STABLE_LEADER, Cluster, Node, ask, env_int, main, wait_for
from support.commands import doctor_problems
from support.hostile import send_raw
from support.load import Load
from support.members import Joiner, settle, wait_members

ROUNDS = env_int("HOLDFAST_ROUNDS", 3)


class Founder(Node):
    def flags(self):
        return [
            f"--id={self.name}",
            f"--raft-addr={self.raft_addr}",
            f"--http-addr={self.http_addr}",
            f"--data-dir={os.path.join(self.cluster.directory, 'data')}",
        ]


def one_node():
    cluster = Cluster(0)
    cluster.nodes.append(Founder(cluster, "node1", cluster.ports.take(), cluster.ports.take()))
    return cluster


def join(cluster, *extra):
    node = Joiner(cluster, f"node{len(cluster.nodes) + 1}", *extra).start()
    cluster.nodes.append(node)
    return node


def command(cluster, *words, first=None):
    """Runs `holdfast WORDS` against the running nodes; returns its exit status and output."""
    endpoints = ",".join(node.http_addr for node in sorted(cluster.running(), key=lambda node: node is not first))
    run = subprocess.run([PROGRAM, *words, f"--endpoints={endpoints}", "--timeout=60s"], capture_output=True, text=True)
    return run.returncode, run.stdout + run.stderr


def remove(cluster, node):
    status, output = command(cluster, "member", "remove", node.name)
    assert status == 0, f"remove {node.name}: {output}"
    status, output = command(cluster, "put", "sent/to", node.name, first=node)
    assert status == 0, f"a client that asks the leaving {node.name} first goes on to the next: {output}"
    node.process.ended_by_us = True
    ended = node.process.wait(HANG_S)
    assert ended == 0, f"{node.name} was removed and ended with status {ended}"


class CliWriter(threading.Thread):
    """A context manager that writes with the command-line client, and retries once if the outcome is unknown."""

    def __init__(self, cluster, name):
        super().__init__(daemon=True)
        self.cluster, self.key_prefix = cluster, name
        self.stopping, self.done, self.repeated, self.problems = threading.Event(), 0, 0, []

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()

    def run(self):
        while not self.stopping.wait(0.1):
            words = ("put", f"person/{self.key_prefix}/{self.done}", str(self.done))
            status, output = command(self.cluster, *words)
            if status == 4:
                self.repeated += 1
                status, output = command(self.cluster, *words)
            if status != 0:
                self.problems.append((status, output))
            self.done += 1


class Members(unittest.TestCase):
    def test_a_cluster_grows_and_shrinks_under_load(self):
        with one_node() as cluster:
            cluster.wait_ready()
            with Load(cluster, writers=2, pause=0.02) as load, CliWriter(cluster, "a") as cli_writer:
                for n in range(2, 6):
                    join(cluster)
                    wait_members(cluster, [f"node{i}" for i in range(1, n + 1)])
                    if n == 2 or n == 4:
                        continue  # on to three, and to five
                    # Restart each node with the same flags.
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
                wait_for("the client has written often", lambda: cli_writer.done > 20, progress=lambda: cli_writer.done)
            print(f"{cli_writer.done} writes by the client, {cli_writer.repeated} asked once more")
            self.assertEqual(cli_writer.problems, [], "no request fails that a client's repetition does not cover")
            problems = [problem for writer in load.writers for problem in writer.problems]
            self.assertEqual(problems, [])
            acknowledged = sum(len(writer.acknowledged) for writer in load.writers)
            self.assertGreater(acknowledged, 100)
            # Every acknowledged write is there, on each of the three.
            for node in remaining[1:]:
                for writer in load.writers:
                    for i in writer.acknowledged[:: max(1, len(writer.acknowledged) // 50)]:
                        response = ask(node, "GET", f"/kv/{writer.key(i)}?raw")
                        self.assertEqual((response.status, response.body), (200, writer.value(i)))
            # A removed node refuses to start.
            again = subprocess.run([PROGRAM, "server", *leader.flags()], capture_output=True, text=True, timeout=HANG_S)
            self.assertEqual(again.returncode, 77, again.stderr)
            self.assertIn("removed", again.stderr)
            # The command that it names makes it a member again.
            line = again.stderr.split("become a member again: ")[1].strip()
            leader.launch(["sh", "-c", line.replace("&& holdfast", f"&& exec '{PROGRAM}'")])
            cluster.nodes = [*remaining[1:], leader]
            wait_members(cluster, [node.name for node in cluster.nodes])

    def test_a_dead_node_is_replaced_by_one_command(self):
        with Cluster(3) as cluster:
            old, *_ = settle(cluster)
            ask(old, "PUT", "/kv/kept", {"value": "1"})
            for _ in range(ROUNDS):
                old.kill()
                cluster.wait_ready()
                new = join(cluster, f"--replace={old.name}")
                wait_members(cluster, [node.name for node in cluster.running()])
                self.assertEqual(ask(new, "GET", "/kv/kept?raw").body, b"1")
                # It loses its disk and restarts with the same flags, whose --replace names a former member.
                new.kill()
                shutil.rmtree(new.data)
                new.start()
                self.assertEqual(new.process.wait(HANG_S), 2)
                new.start(re.findall("--replace=[0-9a-f]{16}", new.log())[-1])
                wait_for("it is back", new.votes)
                self.assertNotIn("refused a peer", new.log(), "that others call it by its former id is no trouble")
                wait_members(cluster, [node.name for node in cluster.running()])
                # Later all nodes get the same flags: a node with data ignores --peers.
                self.assertEqual(new.stop(), 0)
                peers = "--peers=" + ",".join(node.raft_addr for node in cluster.running())
                flags = [peers if flag.startswith("--peers=") else flag for flag in Node.flags(new)]
                new.launch([PROGRAM, "server", *flags])
                cluster.wait_ready()
                old = cluster.wait_leader()

    def test_a_node_started_without_join_logs_how_to_join(self):
        with one_node() as cluster:
            cluster.wait_ready()
            second = Founder(cluster, "node2", cluster.ports.take(), cluster.ports.take()).start()
            wait_for("it has bootstrapped a cluster of its own", lambda: (second.status() or {}).get("leader"))
            self.assertEqual(second.stop(), 0)
            second.start(f"--join={cluster.nodes[0].raft_addr}")
            line = wait_for("it logs advice", lambda: re.search('command="(.*)"', second.log()))[1]
            second.stop()
            second.launch(["sh", "-c", line.replace("&& holdfast", f"&& exec '{PROGRAM}'")])
            cluster.nodes.append(second)
            wait_members(cluster, ["node1", "node2"])

    def test_a_node_stuck_in_bootstrap_can_join_instead(self):
        """A node that has data ignores --peers, so the others of that list wait for it in vain."""
        with one_node() as cluster:
            first = cluster.wait_ready()
            self.assertEqual(ask(first, "PUT", "/kv/k", {"value": "v"}).status, 200)
            second = Founder(cluster, "node2", cluster.ports.take(), cluster.ports.take())
            second.start(f"--peers={first.raft_addr}")
            wait_for("it waits", lambda: "waiting_for" in (second.status() or {}))
            self.assertEqual(second.stop(), 0)
            second.start(f"--join={first.raft_addr}")
            cluster.nodes.append(second)
            wait_members(cluster, ["node1", "node2"])
            self.assertEqual(ask(second, "GET", "/kv/k?raw").body, b"v")

    def test_a_replacement_waits_until_its_target_is_known(self):
        with Cluster(3) as cluster:
            cluster.wait_ready()
            new = Joiner(cluster, "node5", "--replace=node4").start()
            self.addCleanup(new.kill)
            wait_for("it waits", lambda: "waiting to join" in new.log())
            new.pause()  # it gives up after twenty tries, and a join may take longer
            late = join(cluster)
            wait_members(cluster, ["node1", "node2", "node3", "node4"])
            cluster.nodes.append(new)
            new.resume()
            wait_members(cluster, ["node1", "node2", "node3", "node5"])
            late.process.ended_by_us = True
            self.assertEqual(late.process.wait(HANG_S), 0)

    def test_one_of_two_concurrent_changes_is_refused(self):
        # An HTTP thread that waits for a processor could pass on its request after the other change is done.
        with Cluster(5, "--http-threads=0", environment=PATIENT) as cluster:
            leader, a, b, *_ = settle(cluster)
            accepted = refused = 0
            connections = [node.connect() for node in (leader, leader)]
            leader.pause()  # so that both arrive before one is done
            for connection, node in zip(connections, (a, b)):
                connection.http.request("DELETE", f"/cluster/members/{node.name}")
            leader.resume()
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
            self.assertEqual(gone.process.wait(HANG_S), 0)

    def test_unsafe_changes_are_refused_with_a_working_hint(self):
        with Cluster(3, environment=PATIENT) as cluster:
            leader, dead, other = settle(cluster)
            # The name of a running member: the error must not suggest replacing it.
            namesake = json.dumps({"name": other.name, "raft_addr": f"127.0.0.1:{cluster.ports.take()}"})

            def refused_as_running():
                """A member counts as running if it has been heard within a second."""
                response = leader.request("POST", "/cluster/members", namesake)
                self.assertEqual(response.code(), "member_exists")
                return "is running" in response.json()["error"]["message"] and response

            self.assertNotIn("replace", wait_for("the error says that it runs", refused_as_running).body.decode())
            dead_id = dead.status()["id"]
            dead.kill()
            cluster.wait_ready()
            # Only the leader would be left of two.
            wait_for(
                "the leader misses it",
                lambda: (
                    cluster.wait_leader().request("DELETE", f"/cluster/members/{other.name}").code() == "quorum_at_risk"
                ),
            )
            self.assertEqual(leader.request("DELETE", "/cluster/members/nobody").code(), "no_such_member")
            response = leader.request("POST", "/cluster/members", json.dumps({"raft_addr": other.raft_addr}))
            self.assertEqual(response.code(), "member_exists")
            # A node that once replaced a member has lost its disk, and rejoins with the same flags.
            response = leader.request(
                "POST",
                "/cluster/members",
                json.dumps({"name": other.name, "raft_addr": other.raft_addr, "replace": "one-that-is-gone"}),
            )
            self.assertEqual(response.code(), "member_exists")
            self.assertRegex(response.json()["error"]["message"], "--replace=[0-9a-f]{16}")
            late = Joiner(cluster, dead.name)
            late.line[-1] += "2"  # on another disk, that is

            def advised():
                """The advice appears once the dead member has been silent for a second."""
                run = subprocess.run([PROGRAM, "server", *late.flags()], capture_output=True, text=True, timeout=HANG_S)
                self.assertEqual(run.returncode, 2)
                return "--replace" in run.stderr

            wait_for("the advice is to replace it", advised)
            # Nothing overrides the refusal.
            self.assertEqual(leader.request("DELETE", f"/cluster/members/{other.name}?force").code(), "bad_request")
            self.assertIn("--force is only for", command(cluster, "member", "remove", other.name, "--force")[1])
            status, output = command(cluster, "member", "replace", dead_id, "127.0.0.1:2", "--force")
            self.assertIn("force is only for a replacement by an existing member", output)
            # The advice works: first the dead one, then the other.
            status, output = command(cluster, "member", "remove", other.name)
            self.assertNotEqual(status, 0)
            advice = output.split("remove it first: holdfast ")[1].split()
            self.assertIn(f"the voter at {dead.raft_addr} is ", output)
            self.assertEqual(advice, ["member", "remove", dead_id])
            self.assertEqual(command(cluster, *advice)[0], 0)
            remove(cluster, other)
            status, output = command(cluster, "member", "remove", leader.name)
            self.assertIn("stop it instead", output)

    def test_a_name_that_several_members_share_selects_none_of_them(self):
        cluster = Cluster(3, environment=STABLE_LEADER)
        for node in cluster.nodes:  # as on machines from one template
            node.flags = lambda flags=node.flags(), node=node: [
                "--id=clone",
                f"--data-dir={node.data}",
                *(flag for flag in flags if not flag.startswith(("--id", "--data-dir"))),
            ]

        def listed():
            return leader.request("GET", "/cluster/members").json().get("members", [])

        def wait_names(*names):
            wait_for(
                f"the voters are {names}",
                lambda: (
                    sorted(member["name"] or "" for member in listed() if member["role"] != "learner") == list(names)
                    and len(listed()) == 3
                ),
            )

        with cluster:
            leader = cluster.wait_ready()
            wait_names("clone", "clone", "clone")
            ids = {member["raft_addr"]: member["id"] for member in listed()}
            some_id = ids[leader.raft_addr]
            for words in (
                "member remove clone",
                "member promote clone",
                f"member replace clone {some_id}",
                f"member replace {some_id} clone",
                "member replace clone 127.0.0.1:1",
                "leader transfer clone",
            ):
                refused = advice.paste(f"holdfast {words} --endpoints={leader.url}")
                self.assertNotEqual(refused.returncode, 0, words)
                for raft_addr, member_id in ids.items():
                    self.assertIn(f"{member_id} at {raft_addr}", refused.stderr, words)
            newcomer = Joiner(cluster, "new", "--replace=clone").start()
            self.assertNotEqual(newcomer.process.wait(HANG_S), 0)
            self.assertIn("is ambiguous", newcomer.log())

            wiped = next(node for node in reversed(cluster.nodes) if node is not leader)
            wiped.kill()
            wait_for(
                "doctor names the member by its id",
                lambda: f"--replace={ids[wiped.raft_addr]}" in doctor_problems(leader),
            )
            shutil.rmtree(wiped.data)
            advice.start_with(wiped, f"--join={leader.raft_addr} --replace=clone")
            wait_for("the wiped member has replaced itself", wiped.votes)
            wait_names("clone", "clone", "clone")
            self.assertEqual(set(ids.values()) - {member["id"] for member in listed()}, {ids[wiped.raft_addr]})

            warning = next(
                line
                for line in doctor_problems(leader, "warning").splitlines()
                if "share this name" in line and f"rename the member at {leader.raft_addr}" not in line
            )
            renamed = next(node for node in cluster.nodes if f"rename the member at {node.raft_addr} " in warning)
            renamed.stop()
            shutil.rmtree(renamed.data)
            flags = [flag for flag in renamed.flags() if not flag.startswith(("--id", "--peers"))]
            renamed.launch([PROGRAM, "server", "--id=renamed", *flags, *advice.quoted(warning)[0].split()])
            wait_names("clone", "clone", "renamed")

    def test_the_only_endpoint_is_removed_last(self):
        with Cluster(3) as cluster:
            cluster.wait_ready()
            cluster.wait_announced()
            first, second, _ = cluster.nodes
            words = "member", "remove", first.name, second.name, f"--endpoints={first.http_addr}", "--timeout=60s"
            run = subprocess.run([PROGRAM, *words], capture_output=True, text=True)
            self.assertTrue(run.stdout.startswith(f"{second.name} was removed"), run)
            self.assertEqual([first.process.wait(HANG_S), second.process.wait(HANG_S)], [0, 0])

    def test_member_add_returns_the_new_id(self):
        with one_node() as cluster:
            cluster.wait_ready()
            address = f"127.0.0.1:{cluster.ports.take()}"
            status, output = command(cluster, "member", "add", address, "--learner", "--output=json")
            self.assertEqual(status, 0, output)
            output = json.loads(output)
            self.assertEqual([m["id"] for m in output["members"] if m["raft_addr"] == address], [output["id"]])

    def test_a_member_moves_to_another_address(self):
        with one_node() as cluster:
            cluster.wait_ready()
            second, third = join(cluster), None
            wait_members(cluster, ["node1", "node2"])
            third = join(cluster)
            wait_members(cluster, ["node1", "node2", "node3"])
            second.stop()
            port = cluster.ports.take()
            second.line = [
                f"--raft-addr=127.0.0.1:{port}" if flag.startswith("--raft-addr") else flag for flag in second.line
            ]
            second.start()

            def moved():
                response = third.request("GET", "/cluster/members").json()
                return f"127.0.0.1:{port}" in [m["raft_addr"] for m in response["members"]]

            wait_for("the others know its new address", moved)
            cluster.wait_ready()

    def test_leadership_transfer_reaches_its_target(self):
        with Cluster(3, environment=PATIENT) as cluster:
            settle(cluster)
            for node in cluster.nodes:
                status, output = command(cluster, "leader", "transfer", node.name)
                self.assertEqual(status, 0, output)
                self.assertEqual(cluster.wait_leader().name, node.name)
            # Without a target there is no body: by the command, and as `curl -X POST` sends it.
            status, output = command(cluster, "leader", "transfer")
            self.assertEqual(status, 0, output)
            self.assertNotEqual(cluster.wait_ready().name, node.name)
            leader = cluster.wait_ready()
            response = send_raw(leader.http_port, b"POST /cluster/leader HTTP/1.1\r\nHost: a\r\nAccept: */*\r\n\r\n")
            self.assertEqual(response, [200])
            _, output = command(cluster, "member", "promote", node.name)  # a voter already
            self.assertNotIn("Content-Length", output)


if __name__ == "__main__":
    main()
