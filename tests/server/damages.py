"""The kinds of damage to a data directory for which a node and doctor give advice."""

import collections
import glob
import os
import pathlib
import shutil
import unittest

from support import advice
from support.cluster import HANG_S, Cluster, ask, wait_for
from support.commands import backup, run
from support.disk_faults import flip
from support.members import settle

EARLY, ALL = 5, 10  # keys
LOG, STATE = "log/data.mdb", "state/data.mdb"


def write(cluster, numbers):
    for i in numbers:
        assert ask(cluster.wait_leader(), "PUT", f"/kv/key{i}", {"value": f"value-{i}"}).status == 200


def values(node):
    wait_for(f"{node.name} answers", lambda: node.status() or not node.running())
    assert node.running(), node.log()
    responses = [ask(node, "GET", f"/kv/key{i}?raw") for i in range(ALL)]
    return [response.body.decode() for response in responses if response.status == 200]


def first(n):
    return [f"value-{i}" for i in range(n)]


def lose(name):
    return lambda data: (shutil.rmtree if os.path.isdir(f"{data}/{name}") else os.remove)(f"{data}/{name}")


def cut(name, size):
    return lambda data: os.truncate(f"{data}/{name}", size)


def garble(name, start):
    def damage(data):
        with open(f"{data}/{name}", "r+b") as file:
            os.pwrite(file.fileno(), b"\4" * (os.fstat(file.fileno()).st_size - start), start)

    return damage


def flip_value(name, i):
    def damage(data):
        flip(f"{data}/{name}", b"value-%d" % i)
        pathlib.Path(data, "CHECK").touch()  # as after a read has met it

    return damage


# `log` and `state` name the copies that they come from.  `keys` survive without other members; None: only in the
# backup.  `heals`: with other members, the node repairs itself.
Damage = collections.namedtuple("Damage", "apply keys log state heals", defaults=(None, ALL, "late", "late", False))
DAMAGES = {
    "the state is newer than the log": Damage(log="early"),
    "the log's folder is lost": Damage(lose("log")),
    "the log's file is lost": Damage(lose(LOG)),
    "the log is empty": Damage(cut(LOG, 0)),
    "the log is truncated": Damage(cut(LOG, 8192)),
    "the log is not an LMDB file": Damage(garble(LOG, 0)),
    "the log's pages are garbage": Damage(garble(LOG, 8192)),
    "the log is from another cluster": Damage(log="foreign"),
    "the vote is damaged": Damage(lambda data: flip(f"{data}/{LOG}", b"vote"), state="early"),
    "an applied entry is damaged": Damage(flip_value(LOG, 2), state="early"),
    "a later entry is damaged": Damage(flip_value(LOG, 8), state="early", keys=8),
    "the state is older than the log's start": Damage(log="compacted", state="early", keys=EARLY),
    "the state's folder is lost": Damage(lose("state")),
    "the state is named state.old": Damage(lambda data: os.rename(f"{data}/state", f"{data}/state.old"), log="early"),
    "the state's file is lost": Damage(lose(STATE), heals=True),
    "the state is truncated": Damage(cut(STATE, 8192), heals=True),
    "a value is damaged": Damage(flip_value(STATE, 2), heals=True),
    "a value is damaged and the log compacted": Damage(flip_value(STATE, 2), None, "compacted", "compacted", True),
}


class Copies(unittest.TestCase):
    """Makes copies of a cluster's directories at several times, from which each case assembles its own."""

    NODES = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = cluster = cls.enterClassContext(Cluster(cls.NODES))
        cls.node, cls.data = cluster.nodes[0], f"{cluster.directory}/data"
        cls.backup = f"{cluster.directory}/backup.mdb"
        cls.save("foreign")
        shutil.rmtree(cls.data)
        write(cluster.start(), range(EARLY))
        assert backup(cluster.wait_ready(), cls.backup).returncode == 0
        cls.save("early")
        write(cluster.start(), range(EARLY, ALL))
        cls.save("late")
        cluster.start().wait_ready()
        assert ask(cls.node, "POST", "/defrag").status == 200
        cls.save("compacted")

    @classmethod
    def save(cls, name):
        settle(cls.cluster)
        for node in cls.cluster.nodes:
            node.stop()
        shutil.copytree(cls.data, f"{cls.cluster.directory}/{name}")

    def reset(self, copy="late"):
        for node in self.cluster.running():
            node.kill()
        shutil.rmtree(self.data)
        shutil.copytree(f"{self.cluster.directory}/{copy}", self.data)

    def inflict(self, damage):
        self.reset("compacted")
        for name, copy in (LOG, damage.log), (STATE, damage.state):
            shutil.copy(f"{self.cluster.directory}/{copy}/node1/{name}", f"{self.node.data}/{name}")
        if damage.apply:
            damage.apply(self.node.data)

    def files(self, pattern="**"):
        paths = glob.glob(f"{self.data}/{pattern}/da*.mdb", recursive=True)
        return {pathlib.Path(path).read_bytes() for path in paths}

    def ask_log(self):
        before = len(advice.logged(self.node))
        self.assertEqual(self.node.start().process.wait(HANG_S), 65)
        self.node.process.ended_by_us = True
        return advice.logged(self.node)[before:]

    def ask_doctor(self):
        found = run("doctor", f"--data-dir={self.node.data}")
        self.assertEqual(found.returncode, 1, found.stdout)
        return list(dict.fromkeys(advice.quoted(found.stdout)))

    def recover(self, command, damage):
        logs, states = self.files("node1/log"), self.files("node1/state")
        self.assertEqual(advice.paste(command + " </dev/null").returncode, 2 if damage.keys else 65)
        self.assertTrue(logs | states <= self.files(), "nothing changes without a confirmation")
        done = advice.paste(command + " --yes")
        if damage.keys is None:
            self.assertEqual(advice.paste(advice.quoted(done.stderr)[0]).returncode, 0)
            done = run("restore", self.backup, *self.node.flags(), "--peers=")
        self.assertEqual(done.returncode, 0, done.stderr)
        if damage.keys not in (None, ALL):
            self.assertRegex(
                done.stdout, r"\d+ later entries ARE LOST.\n.*all lost entries.\n.*AUTHENTICATION MAY BE OFF"
            )
        self.assertTrue(damage.keys == ALL or logs <= self.files(), "a log with unused entries is kept")
        self.assertTrue(not damage.heals or states <= self.files(), "a damaged state is kept")
        self.assertNotRegex(run("doctor", f"--data-dir={self.node.data}").stdout, "problem +(?!disk)\\w+:")
        self.assertEqual(values(self.node.start()), first(damage.keys or EARLY))
        write(self.cluster, [0])
