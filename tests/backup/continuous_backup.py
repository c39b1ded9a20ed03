"""The fixtures of test_continuous_backup*.py."""

import datetime
import os
import pathlib
import re
import shutil
import time
import unittest

from support.cluster import STABLE_LEADER, Cluster, ask
from support.commands import run
from support.follower import Follower, exported

SEARCH_S = 30  # How long the backup waits for a member that may still have dropped entries.


def put(node, key, value="", query=""):
    response = ask(node, "PUT", f"/kv/{key}{query}", {"value": value}, os.urandom(8).hex())
    assert response.status == 200, response
    return response.json()["revision"]


def saved(folder, *flags):
    """The keys and values in the backup, without the key that Cluster.wait_ready writes."""
    return {key: value for key, value in exported(folder, *flags).items() if key != b"ready"}


def now():
    """A time that is later than all earlier writes, and earlier than all later ones."""
    time.sleep(0.002)
    moment = datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    time.sleep(0.002)
    return moment


def offered(message):
    return re.search(r"--run=\d+ --at=\d+", message)[0].split()


def lose_everything(cluster):
    for node in cluster.nodes:
        node.kill()
    shutil.rmtree(cluster.directory + "/data")


class BackupTest(unittest.TestCase):
    def start(self, n, *flags, witness=False, environment=STABLE_LEADER):
        self.cluster = self.enterContext(Cluster(n, *flags, environment=environment, witness=witness))
        self.folder = pathlib.Path(self.cluster.directory, "backups")
        return self.cluster.wait_ready()

    def follow(self, *flags, nodes=None):
        follower = self.enterContext(Follower(self.folder, nodes or self.cluster.nodes, *flags))
        return follower.wait_following()

    def refusal(self, status, *flags):
        done = run("export", f"--backup={self.folder}", *flags)
        self.assertEqual((done.returncode, done.stdout), (status, ""), done.stderr)
        return done.stderr


class GapTest(BackupTest):
    """A gap arises if the nodes drop entries that the backup has not saved."""

    def start_with_stopped_backup(self, n=3, *flags, witness=False):
        """Returns the leader, and a node that does not lead."""
        leader = self.start(n, *flags, witness=witness)
        self.cluster.wait_announced()
        self.follow().stop()
        return leader, next(node for node in self.cluster.data_nodes() if node is not leader)

    def write_and_drop(self, keeper=None):
        """Makes two writes, and empties all logs but the keeper's.  Returns the revision of the first write."""
        leader = self.cluster.wait_leader()
        revision = put(leader, "a")
        put(leader, "b")
        self.cluster.wait_applied()
        for node in self.cluster.data_nodes():
            if node is not keeper:
                self.assertEqual(ask(node, "POST", "/defrag").status, 200)
        return revision

    def assert_saved_without_gap(self, follower, revision):
        follower.wait_saved(revision + 1)
        self.assertEqual(len(follower.runs()), 1, follower.lines)
        self.assertEqual(set(saved(self.folder, f"--at={revision}")), {b"a"})
