"""Failing and corrupt disks, and wrong data directories.  test_disk_full.py has those without space.

A node may exit with a status from holdfast-server(8), but keeps acknowledged writes and never serves corrupt data.

HOLDFAST_DISK_ROUNDS: how many of the kinds of failing writes (4; all in check-long)."""

import contextlib
import errno
import itertools
import os
import shutil
import unittest

from support import disk_faults as disk
from support.chaos_cluster import ChaosCluster, seeded, some_of
from support.cluster import HANG_S, PATIENT, SEED, env_int, main, wait_for
from support.load import Load
from support.members import settle, wait_stored

CORRUPT, IO, REFUSED = 65, 74, 77
CALLS = {"flush": disk.CALL_SYNC, "pages": disk.CALL_PAGES, "meta page": disk.CALL_META}
FILES = {"log": disk.FILE_LOG, "state": disk.FILE_STATE}
ERRORS = {"EIO": (errno.EIO, False), "ENOSPC": (errno.ENOSPC, False), "short write": (errno.EIO, True)}
KINDS = [
    kind
    for kind in itertools.product(CALLS, FILES, ERRORS)
    if kind[::2] not in (("flush", "short write"), ("pages", "ENOSPC"), ("pages", "short write"))
]


def ended(node):
    """Its exit status."""
    node.process.ended_by_us = True
    return node.process.wait(HANG_S)


class FailingWrites(unittest.TestCase):
    """A single node, so that no replica can hide a loss."""

    def test_a_failed_write_stops_the_node_and_is_not_acknowledged(self):
        rng = seeded(SEED, "disk")
        kinds = some_of(rng, KINDS, env_int("HOLDFAST_DISK_ROUNDS", 4))
        with ChaosCluster(1, "--flush-interval=100ms") as cluster:
            node = cluster.wait_ready()
            node.faults.set(disk.UNDO, 1)
            with Load(cluster, writers=3) as load:
                for call, file, how in kinds:
                    load.wait_progress(30)
                    code, short = ERRORS[how]
                    node.faults.fail(CALLS[call], FILES[file], code, rng.randrange(3), short)
                    with self.subTest(call=call, file=file, how=how):
                        self.assertEqual(ended(node), IO, node.log()[-500:])
                        # The loop may still log a line, or, when a state page has failed,
                        # find that it cannot be read before the writer can say so.
                        words = [line for line in node.log().strip().split("\n")[-5:] if f"exit={IO}" in line]
                        self.assertTrue(words, node.log()[-500:])
                        if "the state cannot be read" not in words[-1]:
                            self.assertIn("nothing of this write was acknowledged", words[-1])
                            self.assertIn(f"{node.data}/{file}", words[-1])
                    node.faults.clear()
                    # The failed write and all unflushed writes are lost.
                    node.lose_power(rng, 1.0)
                    node.start()
            cluster.wait_ready()
            load.verify(self)
        print("failed:", ", ".join(" ".join(kind) for kind in kinds))

    def test_pages_that_lack_space_are_written_again(self):
        with ChaosCluster(1, "--flush-interval=100ms", environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            node.faults.set(disk.UNDO, 1)
            with Load(cluster, writers=3) as load:
                for blocked, (file, how) in enumerate(itertools.product(FILES, ("ENOSPC", "short write"))):
                    code, short = ERRORS[how]
                    node.faults.fail(disk.CALL_PAGES, FILES[file], code, 0, short)
                    wait_for(
                        f"the {file} waits", lambda before=blocked: node.log().count("a write is blocked") > before
                    )
                    node.faults.clear()
                    index = node.status()["log_last_index"]
                    wait_for("both are written again", lambda index=index: node.status()["durable_index"] > index)
                    wait_for(
                        "the log says so",
                        lambda: node.log().count("no longer blocked") == node.log().count("a write is blocked"),
                    )
                node.kill()
                node.lose_power(seeded(SEED, "disk"), 1.0)
                node.start()
            cluster.wait_ready()
            load.verify(self)

    def test_a_flush_that_lacks_space_stops_the_node(self):
        for call in "flush", "meta page":
            with self.subTest(call), ChaosCluster(1, environment=PATIENT) as cluster:
                node = cluster.wait_ready()
                node.faults.fail(CALLS[call], disk.FILE_LOG, errno.ENOSPC)
                with contextlib.suppress(OSError):
                    self.assertNotEqual(node.put("key", b"value").status, 200)
                self.assertEqual(ended(node), IO, node.log()[-500:])

    def test_a_large_flush_fails_if_any_of_its_steps_fails(self):
        with ChaosCluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            node.faults.fail(disk.CALL_RANGE, disk.FILE_STATE, skip=1)
            value = bytes(1 << 20)
            self.assertEqual(node.put("large", value).status, 200)
            self.assertEqual(ended(node), IO, node.log()[-500:])
            node.faults.clear()
            node.start()
            self.assertEqual(cluster.wait_ready().get("large").body, value)


class Corruption(unittest.TestCase):
    """Damage that cannot be repaired: in a log, or on a single node.  See also test_repair.py."""

    def flip(self, node, name, text):
        """Flips a bit in every occurrence of the text, because LMDB keeps old copies of pages."""
        path = os.path.join(node.data, name, "data.mdb")
        with open(path, "r+b") as file:
            content = file.read()
            at, copies = content.find(text), 0
            while at >= 0:
                os.pwrite(file.fileno(), bytes([content[at] ^ 1]), at)
                at, copies = content.find(text, at + 1), copies + 1
        self.assertGreater(copies, 0, f"{text!r} is in {path}")

    def expect_corruption_exit(self, node, *expected_text):
        self.assertEqual(ended(node), CORRUPT, node.log()[-700:])
        for word in expected_text:
            self.assertIn(word, "".join(node.log().splitlines(True)[-3:]))

    def expect_others_serve(self, cluster, damaged):
        cluster.wait_ready()
        for node in cluster.running():
            self.assertIsNot(node, damaged)
            for i in range(20):
                self.assertEqual(node.get(f"key{i}").body, b"value-%04d" % i)

    def fill(self, leader):
        """Key i is entry `first` + i, when nothing else writes."""
        self.first = leader.status()["log_last_index"] + 1
        for i in range(20):
            self.assertEqual(leader.put(f"key{i}", b"value-%04d" % i).status, 200)

    def test_a_corrupt_log_entry_is_never_applied(self):
        """Killed before its state was written, it must replay the damaged entry."""
        with ChaosCluster(3, environment=PATIENT) as cluster:
            leader, node, _ = settle(cluster)
            node.faults.hold_state()
            self.fill(leader)
            wait_stored(cluster)
            node.kill()
            node.faults.release_state()
            index = self.first + 13
            self.flip(node, "log", b"value-0013")
            node.start()
            self.expect_corruption_exit(node, f"log entry {index} ")
            self.expect_others_serve(cluster, node)

    def test_a_corrupt_log_entry_is_never_replicated(self):
        """The entry is neither sent nor truncated; a node with an intact copy sends it later."""
        with ChaosCluster(3, "--flush-interval=100ms", environment=PATIENT) as cluster:
            intact, damaged, behind = settle(cluster)
            behind.kill()
            self.fill(intact)
            wait_for("the entries are in its state", lambda: damaged.status()["durable_index"] >= self.first + 19)
            index = self.first + 7
            intact.kill()
            damaged.stop()
            self.flip(damaged, "log", b"value-0007")
            before = os.path.getsize(os.path.join(damaged.data, "log", "data.mdb"))
            damaged.start()
            behind.start()
            self.expect_corruption_exit(damaged, f"log entry {index} ")
            self.assertEqual(os.path.getsize(os.path.join(damaged.data, "log", "data.mdb")), before)
            self.assertEqual(behind.get("key7", "?raw&consistency=stale").status, 404, "it was not sent")
            intact.start()
            self.expect_others_serve(cluster, damaged)

    def test_a_truncated_file_stops_a_single_node_with_a_message(self):
        """While the node runs, and when it starts again: a sentence, not a SIGBUS."""
        with ChaosCluster(1, "--flush-interval=100ms", environment=PATIENT) as cluster:
            (node,) = settle(cluster)
            self.fill(node)
            path = os.path.join(node.data, "state", "data.mdb")
            wait_for("all is in the state", lambda: node.status()["durable_index"] >= self.first + 19)
            os.truncate(path, 2 * 4096)
            try:
                node.get("key3", "?raw&consistency=stale")
            except OSError:
                pass
            self.expect_corruption_exit(node, "a page is damaged or missing", "holdfast recover")
            self.assertIn(f"{path} is damaged: it ends at byte 8192", node.log())
            node.start()
            self.expect_corruption_exit(node, "a page is damaged or missing", "holdfast recover")

    def test_a_list_with_a_corrupt_value_fails_and_no_key_is_logged(self):
        with ChaosCluster(1, "--flush-interval=100ms", environment=PATIENT) as cluster:
            (node,) = settle(cluster)
            self.fill(node)
            wait_for("all is in the state", lambda: node.status()["durable_index"] >= self.first + 19)
            self.flip(node, "state", b"value-0011")
            try:
                response = node.request("GET", "/kv?prefix=key")
                self.assertEqual((response.status, response.code()), (500, "internal"))
            except OSError:
                pass
            self.expect_corruption_exit(node, "damaged row", "holdfast recover")
            self.assertIn("does not match its checksum", node.log())
            self.assertNotIn("key11", node.log())


class Directories(unittest.TestCase):
    def test_another_members_directory_is_refused(self):
        with ChaosCluster(3) as cluster:
            cluster.wait_ready()
            a, b = cluster.followers()
            self.assertEqual((a.stop(), b.stop()), (0, 0))
            shutil.rmtree(a.data)
            shutil.copytree(b.data, a.data)
            b.start()
            a.start()
            self.assertEqual(ended(a), 2)
            self.assertIn("belongs to the node named " + b.name, a.log().strip().split("\n")[-1])
            cluster.wait_ready()

    def test_an_old_copy_of_the_directory_is_refused(self):
        """An old copy has lost entries that it acknowledged, so a leader that knows this refuses it permanently.
        (Entries that no other node has would be lost; that is why holdfast-server(8) forbids restoring a copy.)"""
        with ChaosCluster(3, environment=PATIENT) as cluster:
            _, old, _ = settle(cluster)
            self.assertEqual(old.stop(), 0)
            shutil.copytree(old.data, old.data + ".old")
            old.start()
            leader = cluster.wait_ready()
            for i in range(50):
                self.assertEqual(leader.put(f"key{i}", b"new").status, 200)
            wait_stored(cluster)
            old.kill()
            shutil.rmtree(old.data)
            shutil.copytree(old.data + ".old", old.data)
            for _ in range(2):  # also when it is started again
                old.start()
                self.assertEqual(ended(old), REFUSED, old.log()[-500:])
                output = old.log().strip().split("\n")[-1]
                self.assertIn("was acknowledged here", output)
                self.assertIn("this is an old copy of the data directory", output)
            # The others keep working, and what the directory really held is still good.
            leader = cluster.wait_ready()
            for node in cluster.running():
                for i in range(50):
                    self.assertEqual(node.get(f"key{i}").body, b"new")


if __name__ == "__main__":
    main()
