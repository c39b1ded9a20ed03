"""Deleting very many keys, by prefix or with their lease, is one revision in bounded memory, also across crashes.

HOLDFAST_DELETE_KEYS: how many (40,000, with the smallest write buffer; a million in check-long, with the one that
128 MiB of memory imply)."""

import contextlib
import http.client
import json
import os
import re
import subprocess
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.chaos_cluster import ChaosCluster
from support.cluster import HANG_S, PATIENT, SANITIZED, STABLE_LEADER, USUAL_TIMEOUTS, Cluster, env_int, main, wait_for
from support.commands import backup, restore
from support.hostile import private_bytes
from support.members import settle
from support.overload import put_leased

KEYS = env_int("HOLDFAST_DELETE_KEYS", 40_000)
SECONDS = HANG_S + KEYS // 2000  # the delete is one step
MEMORY = 128 << 20
FLAGS = (f"--memory={MEMORY}", "--max-timeout=1h", *(["--write-buffer=8MiB"] if KEYS < 1_000_000 else []))
LONG = f"timeout={SECONDS}s"


def count(node, query=""):
    response = node.request("GET", f"/kv?count_only&prefix=many/&{LONG}{query}", timeout=SECONDS)
    assert response.status == 200, response
    return response.json()["count"], response.json()["revision"]


def is_half_done(*path, most=KEYS):
    """Whether this state holds part of an entry: at most so many of its changes."""
    dump = subprocess.run(["mdb_dump", "-p", "-s", "meta", *path], capture_output=True, text=True, check=True)
    changes = re.search(r"unfinished_changes\s+(\d+)", dump.stdout)
    return changes is not None and int(changes[1]) <= most


class LargeDelete(unittest.TestCase):
    """The keys are written once.  Each test restores them from a backup."""

    @classmethod
    def setUpClass(cls):
        cls.source = Cluster(1, environment=PATIENT).start()
        cls.addClassCleanup(cls.source.close_and_check_logs)
        node = cls.source.wait_ready()
        cls.lease = node.request("POST", "/leases", json.dumps({"ttl": "10h"})).json()["lease"]
        put_leased(node, [f"many/{i:07}" for i in range(KEYS)], cls.lease)
        cls.file = os.path.join(cls.source.directory, "keys.mdb")
        done = backup(node, cls.file, f"--{LONG}")
        assert done.returncode == 0, done.stderr
        node.stop()

    @contextlib.contextmanager
    def cluster(self, environment=STABLE_LEADER):
        """Yields the cluster, its leader and the followers.  Their state files stand still until a test moves them."""
        with contextlib.ExitStack() as stack:
            cluster = ChaosCluster(3, *FLAGS, environment=environment)
            stack.push(cluster)
            restore(cluster, self.file)
            nodes = settle(cluster.start())
            self.before = nodes[0].status()["revision"]
            stack.enter_context(self.bounded_heap(cluster))
            self.pool = stack.enter_context(ThreadPoolExecutor())
            for node in nodes:
                node.faults.hold_state()
                stack.callback(node.faults.release_state)
            yield cluster, *nodes

    @contextlib.contextmanager
    def bounded_heap(self, cluster):
        ended, most = threading.Event(), 0

        def measure():
            nonlocal most
            while not ended.wait(0.01):
                for node in cluster.running():
                    with contextlib.suppress(OSError):
                        most = max(most, private_bytes(node.process.pid))

        thread = threading.Thread(target=measure)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()
        print(f"the largest heap had {most >> 20} MiB")
        self.assertTrue(SANITIZED or most < MEMORY * 3 // 4, most)

    def begin(self, node, target):
        return self.pool.submit(node.request, "DELETE", target + LONG, timeout=SECONDS)

    def by_prefix(self, node):
        return self.begin(node, "/kv?prefix=many/&")

    def by_lease(self, node):
        return self.begin(node, f"/leases/{self.lease}?")

    def wait_middle(self, node):
        """The node's state file stays there."""
        wait_for(
            f"{node.name} has flushed a part",
            lambda: node.faults.step_state_until(lambda: is_half_done(node.data + "/state")),
            seconds=SECONDS,
        )

    def kill_in_the_middle(self, nodes):
        for node in nodes:
            self.wait_middle(node)
        for node in nodes:
            node.kill()
            node.faults.release_state()
            self.assertTrue(is_half_done(node.data + "/state"))

    def expect_deleted(self, cluster):
        for node in cluster.nodes:
            self.assertEqual(count(node)[0], 0)
            self.assertEqual(count(node, f"&revision={self.before}")[0], KEYS)
            self.assertEqual(count(node, f"&revision={self.before + 1}")[0], 0)
            self.assertEqual(node.get(f"many/{KEYS - 1:07}", f"?raw&revision={self.before}").body, b"v")
        self.assertEqual(len(cluster.digests()), 1)

    def reads_continue(self, begin):
        with self.cluster(PATIENT if KEYS < 1_000_000 else USUAL_TIMEOUTS) as (cluster, leader, *followers):
            term = leader.status()["term"]
            deleting = begin(leader)

            def read(node):
                """Counts the reads that began and ended while the node's state held a part of the delete."""
                self.wait_middle(node)
                reads = 0
                while True:
                    self.assertEqual(node.get("ready", f"?{LONG}", SECONDS).status, 200)
                    self.assertEqual(node.get(f"many/{KEYS - 1:07}", f"?{LONG}", SECONDS).status, 404)
                    if not is_half_done(node.data + "/state", most=KEYS * 3 // 4):  # the rest is more than a buffer
                        node.faults.release_state()
                        return reads
                    reads += 1
                    node.faults.hold_state()  # one more flush

            # The leader last: once it has finished it appends further entries, and those wait for the delete.
            self.wait_middle(leader)
            reads = [*self.pool.map(read, followers), read(leader)]
            print("linearizable reads in the middle:", reads)
            self.assertNotIn(0, reads)
            done = deleting.result().json()
            self.assertEqual((done["deleted"], done["revision"]), (KEYS, self.before + 1))
            self.expect_deleted(cluster)
            self.assertEqual({node.status()["term"] for node in cluster.nodes}, {term})

    def test_reads_and_heartbeats_continue_during_a_delete(self):
        self.reads_continue(self.by_prefix)

    def test_reads_and_heartbeats_continue_during_a_revocation(self):
        self.reads_continue(self.by_lease)

    def survives_crashes(self, begin):
        """First one node is killed, then all are, while that one applies the entry again."""
        with self.cluster() as (cluster, leader, first, second):
            deleting = begin(leader)
            self.kill_in_the_middle([first])
            first.faults.hold_state()
            first.start()
            self.kill_in_the_middle([second, leader, first])
            with contextlib.suppress(OSError, http.client.HTTPException):
                deleting.result()
            cluster.start()
            cluster.wait_ready(SECONDS)
            self.expect_deleted(cluster)

    def test_a_delete_survives_crashes_in_the_middle(self):
        self.survives_crashes(self.by_prefix)

    def test_a_revocation_survives_crashes_in_the_middle(self):
        self.survives_crashes(self.by_lease)

    def expect_restored(self, file, keys):
        with contextlib.ExitStack() as stack:
            cluster = Cluster(1, *FLAGS, environment=PATIENT)
            stack.push(cluster)
            restore(cluster, file)
            node = cluster.start().wait_ready(SECONDS)
            self.assertEqual(count(node)[0], keys)
            self.assertEqual(node.request("GET", f"/leases/{self.lease}").json().get("keys_count", 0), keys)

    def backups_are_consistent(self, begin):
        """A stale backup holds a part of the delete, which is undone.  A linearizable one has all of it.

        A backup waits for an entry that its node is applying.  So the stale one comes from a node that was killed
        in the middle, and restarts alone: it does not know that the entry is committed."""
        with self.cluster() as (cluster, leader, first, second):

            def take(node, consistency):
                file = os.path.join(cluster.directory, consistency)
                taken = backup(node, file, f"--{LONG}", f"--consistency={consistency}", timeout=SECONDS)
                self.assertEqual(taken.returncode, 0, taken.stderr)
                return file

            begin(leader)
            self.wait_middle(second)
            taking = self.pool.submit(take, second, "linearizable")
            self.kill_in_the_middle([first])
            leader.faults.release_state()
            second.faults.release_state()
            linearizable = taking.result()
            leader.kill()
            second.kill()
            first.start()
            wait_for("it answers", first.status, seconds=SECONDS)
            stale = take(first, "stale")
            with open(stale, "rb") as file:
                self.assertIn(b"unfinished_changes", file.read(64 * 1024))  # the first block has `meta`
            self.expect_restored(stale, KEYS)
            self.expect_restored(linearizable, 0)

    def test_backups_from_the_middle_of_a_delete_are_consistent(self):
        self.backups_are_consistent(self.by_prefix)

    def test_backups_from_the_middle_of_a_revocation_are_consistent(self):
        self.backups_are_consistent(self.by_lease)


if __name__ == "__main__":
    main()
