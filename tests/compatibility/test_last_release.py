#!/usr/bin/env python3
"""The commands before, during and after an upgrade.  OLD and NEW are as in test_upgrade_and_back.py."""

import os
import pathlib
import shutil
import unittest

from backup.continuous_backup import put
from support.auth import root_file
from support.cluster import PROGRAM, Cluster, ask, main, wait_for
from support.follower import Follower
from support.log_file import WITH_SLOTS, WITHOUT_SLOTS, log_format
from support.releases import NEWEST, NEXT, at_version_2, endpoints, run, start

OLD = os.environ.get("HOLDFAST_OLD", PROGRAM)

# In this order, each with a pattern for its output.  {revision} is the latest revision.
COMMANDS = (
    ("put a/k 1", "^"),
    ("put a/k 2", "^"),
    ("revert a/k --undo={revision} --yes", "^"),
    ("get a/k", "^1"),
    ("history a/k", "2"),
    ("quota set a/ --keys=5", "20%  a/"),
    ("quota list", "20%  a/"),
    ("usage --depth=1", "20%  a/"),
    ("quota delete a/", "is deleted"),
    ("doctor", "node1 leads"),
    ("role set a all:read write:a/ --rate=100 --bytes=1MiB", "a all:read write:a/"),
    ("token create a --role=a", "hf_"),
    ("top", r"127\.0\.0\.1 "),
    ("top --slow", "key a/"),
    ("member list", r"leader .* 0 +ok"),
    ("info", r"leader .* 0 +ok"),
    ("status", "node1"),
    ("upgrade status", "node1"),
)


class LastRelease(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.close)
        self.node = start(self.cluster.nodes[0], OLD)
        self.cluster.wait_ready()
        self.version = self.cluster.wait_announced().status()["cluster_version"]
        self.new = NEXT if self.version == NEWEST else PROGRAM
        self.folder = pathlib.Path(self.cluster.directory, "backups")

    def command(self, words: str) -> tuple[int, str]:
        status, output = run(*words.split(), endpoints(self.cluster), "--timeout=60s")
        return status, output

    def check_commands(self, program: str) -> None:
        for words, expected in COMMANDS:
            line = words.format(revision=self.node.status()["revision"])
            status, output = run(*line.split(), endpoints(self.cluster), "--timeout=60s", program=program)
            self.assertEqual(status, 0, (words, output))
            self.assertRegex(output, expected, words)

    def test_the_new_commands_work_with_old_nodes(self) -> None:
        self.check_commands(self.new)

    def test_the_old_commands_work_with_new_nodes(self) -> None:
        start(self.node, self.new)
        self.cluster.wait_ready()
        self.check_commands(OLD)

    def test_the_old_commands_work_after_the_upgrade_is_finalized(self) -> None:
        start(self.node, self.new)
        self.cluster.wait_ready()
        self.assertEqual(self.command("upgrade finalize --yes")[0], 0)
        self.check_commands(OLD)

    def test_finalize_says_whether_it_has_changed_anything(self) -> None:
        for words in "upgrade finalize --yes", "upgrade finalize":
            status, output = self.command(words)
            self.assertEqual(status, 0, output)
            self.assertRegex(output, "nothing .*first restart the nodes with a newer program")
        start(self.node, self.new)
        self.cluster.wait_ready()
        self.assertEqual(self.command("upgrade finalize --yes"), (0, f"the cluster version is {self.version + 1}\n"))

    def test_the_log_keeps_its_format_until_the_upgrade_is_finalized(self) -> None:
        if self.version > 3:
            self.skipTest("the old program knows the log's slots")
        for program in self.new, OLD, self.new:
            start(self.node, program)
            put(self.cluster.wait_ready(), "key")
            self.assertEqual(self.node.stop(), 0)
            self.assertEqual(log_format(self.node), WITHOUT_SLOTS)
        start(self.node, self.new)
        self.cluster.wait_ready()
        self.assertEqual(self.command("upgrade finalize --yes")[0], 0)
        wait_for("the log has slots", lambda: log_format(self.node) == WITH_SLOTS)
        put(self.node, "finalized")
        self.node.kill()  # the state's file does not have the new cluster version yet
        before = self.files()
        for words in ["server", *self.node.flags()], ["recover", "--yes", *self.node.flags()]:
            status, output = run(*words, program=OLD)
            self.assertNotEqual(status, 0, output)
            self.assertRegex(output, f'"holdfast-log {WITH_SLOTS}".*the program that wrote it')
            after = self.files()
            self.assertEqual([path for path in before | after if before.get(path) != after.get(path)], [], words[0])
        start(self.node, self.new)
        self.assertEqual(self.cluster.wait_ready().get("finalized").status, 200)

    def files(self) -> dict[pathlib.Path, bytes]:
        """Without LMDB's table of readers, which each reader changes."""
        paths = pathlib.Path(self.node.data).rglob("*")
        return {path: path.read_bytes() for path in paths if path.is_file() and path.name != "lock.mdb"}

    def follow(self, program: str) -> Follower:
        follower = self.enterContext(Follower(self.folder, [self.node], program=program))
        follower.wait_following()
        return follower

    def check_backup(self, has_seen_upgrade: bool) -> None:
        before = put(self.node, "before")
        self.follow(OLD).stop()
        start(self.node, self.new)
        self.cluster.wait_ready()
        self.assertEqual(self.command("upgrade finalize --yes")[0], 0)
        between = put(self.node, "between")
        if has_seen_upgrade:  # as if the backup had been stopped before its download ended
            follower = self.follow(self.new)
            follower.wait_until("a second checkpoint is made", lambda: len(follower.checkpoints()) == 2)
            follower.stop()
            follower.checkpoints()[1].unlink()
        follower = self.follow(self.new)
        follower.wait_until("a second checkpoint is made", lambda: len(follower.checkpoints()) == 2)
        after = put(self.node, "after")
        follower.wait_saved(after)
        follower.stop()
        self.assertEqual(len(follower.runs()), 1)
        status, output = run("doctor", f"--backup={self.folder}", "--max-age=0", program=self.new)
        self.assertEqual(status, 0, output)
        keys = {"before": before, "between": between, "after": after}
        for moment in keys.values():
            self.node.kill()
            shutil.rmtree(self.node.data)
            status, output = run("restore", str(self.folder), f"--at={moment}", *self.node.flags(), program=self.new)
            self.assertEqual(status, 0, output)
            start(self.node, self.new)
            self.cluster.wait_ready()
            for key, revision in keys.items():
                self.assertEqual(ask(self.node, "GET", f"/kv/{key}").status, 200 if revision <= moment else 404)

    def test_a_backup_that_was_stopped_during_the_upgrade_makes_a_checkpoint(self) -> None:
        self.check_backup(has_seen_upgrade=False)

    def test_a_backup_that_has_saved_only_the_entries_of_the_upgrade_makes_a_checkpoint(self) -> None:
        self.check_backup(has_seen_upgrade=True)


class Version2(unittest.TestCase):
    def test_what_needs_the_upgrade_to_be_finalized_says_so(self) -> None:
        with at_version_2() as cluster:
            flags = endpoints(cluster), f"--token-file={root_file(cluster)}", "--timeout=60s"
            for words in "quota list", "usage --depth=1", "top", "role set everything all:read":
                status, output = run(*words.split(), *flags)
                self.assertEqual(status, 0, (words, output))
            for words in "quota set a/ --keys=1", "role set a read:a --rate=1", "role set a read:a --bytes=1MiB":
                status, output = run(*words.split(), *flags)
                self.assertEqual((status != 0, "holdfast upgrade finalize" in output), (True, True), (words, output))


if __name__ == "__main__":
    main()
