#!/usr/bin/env python3
"""A snapshot never overwrites the only copy of acknowledged writes, and an ordinary follower keeps no copy."""

import glob
import os
import shutil
import unittest

from support import advice, ram_disk
from support.cluster import Cluster, ask, main, wait_for
from support.commands import run
from support.examples import inline_command
from support.members import lead
from support.witness import wait_redundant

setUpModule = ram_disk.use_in_module
FLAGS = "--log-keep=10", "--flush-interval=100ms"


def put(node, key, value):
    assert ask(node, "PUT", f"/kv/{key}", {"value": value}).status == 200


def compact_past(cluster, index):
    def compacted():
        leader = cluster.wait_leader()
        put(leader, "other", "history")
        return leader.status()["log_first_index"] > index + 20

    wait_for("the leader has compacted its log", compacted, every=0)


def restart(nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()


def wait_snapshot(node):
    wait_for(f"{node.name} has caught up", lambda: node.status() and node.get("other", "?timeout=1s").status == 200)
    wait_for("its log names the snapshot", lambda: "installed a snapshot" in node.log())


def set_aside(node):
    return [os.path.basename(path) for path in glob.glob(f"{node.data}/set-aside*")]


def advised_command(node):
    (line,) = [line for line in run("doctor", f"--data-dir={node.data}").stdout.splitlines() if " set aside: " in line]
    return advice.quoted(line)[0]


def documented_command(node, name):
    """The manual's example of a subcommand, changed from node1 to this node."""
    command = inline_command("docs/operations/lost-majority.md", f"holdfast {name} --data-dir=")
    return command.replace("node1", node.name).replace("--data-dir=data", f"--data-dir={os.path.dirname(node.data)}")


class SetAside(unittest.TestCase):
    def lose_write(self, cluster, only, others, end):
        """`only` has a write that `others` forget: they return with old copies, and compact past it."""
        for node in others:
            node.stop()
            shutil.copytree(node.data, node.data + ".copy")
            node.start()
            wait_for(f"{node.name} follows", lambda node=node: (node.status() or {}).get("leader"))
        put(only, "key", "only copy")
        before = only.status()
        end()
        for node in others:
            node.kill()
            shutil.rmtree(node.data)
            os.rename(node.data + ".copy", node.data)
        for node in others:
            node.start()
        compact_past(cluster, before["log_last_index"])
        restart(
            others
        )  # drops queued entries: they would contradict `only`, which would then keep its data and not follow
        while cluster.wait_leader().status()["term"] <= before["term"]:
            restart(others)

    def test_the_only_copy_is_set_aside_and_recovered(self):
        cluster = self.enterContext(Cluster(2, *FLAGS, witness=True))
        a, b = wait_redundant(cluster)

        def stop_after_a_flush():
            wait_for("it is flushed", lambda: "only copy" in run("inspect", "state", f"--data-dir={a.data}").stdout)
            a.kill()

        self.lose_write(cluster, a, [cluster.witness, b], stop_after_a_flush)
        taken = [f"{a.data}/set-aside{suffix}" for suffix in ("", *(f".{number}" for number in range(2, 9)))]
        for folder in taken:
            os.mkdir(folder)
        a.start()
        wait_for("it refuses the snapshot", lambda: "all folders for a state that is set aside are taken" in a.log())
        self.assertEqual(a.status()["set_aside"]["states"], 8)
        for folder in taken:
            os.rmdir(folder)
        wait_snapshot(a)
        self.assertEqual(a.get("key").status, 404)
        self.assertEqual(set_aside(a), ["set-aside"])
        self.assertIn("may hold the only copy of acknowledged writes", a.log())

        recover = advised_command(a)
        (online,) = [
            line
            for line in run("doctor", f"--endpoints={a.url}").stdout.splitlines()
            if "set aside 1 former state" in line
        ]
        self.assertIn(recover, advice.paste(advice.quoted(online)[0]).stdout)
        self.assertIn(recover, advice.paste(documented_command(a, "doctor")).stdout)
        self.assertEqual(recover.replace("=", " "), documented_command(a, "recover").replace("=", " "))
        self.assertEqual(advice.paste(recover + " --yes").returncode, 0)
        with Cluster(1) as spare:
            rescue = spare.nodes[0]
            rescue.kill()
            rescue.launch(
                advice.shell(
                    documented_command(a, "server") + f" --raft-addr={rescue.raft_addr} --http-addr={rescue.http_addr}"
                )
            )
            spare.wait_leader()
            copied = advice.paste(
                f"holdfast export --endpoints={rescue.url} --prefix=key | holdfast import --endpoints={a.url} -"
            )
            self.assertEqual(copied.returncode, 0, copied.stderr)
        self.assertEqual(ask(b, "GET", "/kv/key?raw").body, b"only copy")

    def test_a_write_that_is_only_in_the_log_is_set_aside(self):
        cluster = self.enterContext(Cluster(2, *FLAGS, witness=True))
        a, b = wait_redundant(cluster)

        def crash_before_a_flush():
            a.kill()
            shutil.move(a.data + ".state", a.data + "/state/data.mdb")

        a.pause()
        shutil.copy(a.data + "/state/data.mdb", a.data + ".state")
        a.resume()
        self.lose_write(cluster, a, [cluster.witness, b], crash_before_a_flush)
        wait_snapshot(a.start())
        self.assertEqual(set_aside(a), ["set-aside.log"])
        self.assertIn("set aside log entries", a.log())
        self.assertIn("has set aside log entries", run("doctor", f"--endpoints={a.url}").stdout)
        self.assertIn("only copy", advice.paste(advised_command(a)).stdout)
        self.assertIn("only copy", advice.paste(documented_command(a, "inspect log")).stdout)

    def test_an_ordinary_follower_keeps_nothing_although_the_others_have_restarted(self):
        cluster = self.enterContext(Cluster(3, *FLAGS))
        put(cluster.wait_ready(), "key", "everywhere")
        away, *others = cluster.nodes
        last = cluster.wait_leader().status()["log_last_index"]
        away.stop()
        for _ in range(2):
            compact_past(cluster, last)
            last = cluster.wait_leader().status()["log_last_index"]
            restart(others)
        wait_snapshot(away.start())
        self.assertEqual(set_aside(away), [])

    def test_a_follower_that_has_missed_many_terms_keeps_nothing(self):
        cluster = self.enterContext(Cluster(3, *FLAGS))
        put(cluster.wait_ready(), "key", "everywhere")
        away, *others = cluster.nodes
        cluster.wait_applied()
        away.stop()
        for turn in range(50):  # more than one row of the term history holds
            lead(cluster, others[turn % 2])
            put(others[turn % 2], "other", "term")
        compact_past(cluster, cluster.wait_leader().status()["log_last_index"])
        restart(others)
        wait_snapshot(away.start())
        self.assertEqual(set_aside(away), [])
        self.assertIsNone(away.status()["set_aside"])


if __name__ == "__main__":
    main()
