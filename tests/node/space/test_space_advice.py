#!/usr/bin/env python3
"""What a node says about its space is true: the free bytes right after its state was replaced, and what has run out
when it cannot write a file.  Needs root."""

import contextlib
import os
import resource
import subprocess
import unittest

from support.cluster import PATIENT, Cluster, ask, main, wait_for
from support.commands import backup, doctor_problems, failed_start, run
from support.members import lead
from support.volume import small_disk

MIB = 1 << 20
NO_INODES = "the file system has no inodes left"
TOO_LARGE = "size limit of the process"


def leave_inodes(path, n):
    disk = os.statvfs(path)
    subprocess.run(["mount", "-o", f"remount,nr_inodes={disk.f_files - disk.f_ffree + n}", path], check=True)


def free_bytes(node):
    """Returns the free bytes according to the node and to its disk, or None if the disk has changed meanwhile."""
    disk = os.statvfs(node.data)
    reported = node.status()["space"]["free_bytes"]
    if os.statvfs(node.data).f_bavail != disk.f_bavail:
        return None
    return reported, disk.f_bavail * disk.f_frsize


class Advice(unittest.TestCase):
    def start(self, n, size="64m"):
        """Returns the last node, which has the small disk."""
        stack = self.enterContext(contextlib.ExitStack())
        self.cluster = stack.push(Cluster(n, "--log-keep=10", "--flush-interval=100ms", environment=PATIENT))
        stack.enter_context(small_disk(self.cluster.nodes[-1].data, size))
        self.cluster.start().wait_ready()
        lead(self.cluster, self.cluster.nodes[0])
        self.db = stack.enter_context(self.cluster.client())
        return self.cluster.nodes[-1]

    def fill(self, mb):
        for i in range(4 * mb):
            self.db.put(f"data/{i}", bytes(250_000))

    def outrun(self, node):
        """Stops it until it needs a snapshot."""
        last = node.status()["log_last_index"]
        node.stop()
        wait_for(
            "the log is compacted",
            lambda: (
                self.db.put("key", "value")
                and all(other.status()["log_first_index"] > last + 20 for other in self.cluster.running())
            ),
        )

    def test_a_replaced_state_counts_as_free_at_once(self):
        def check(when, space):
            self.assertIsNone(space["low"], f"{when}: {space}")
            self.assertGreater(space["free_bytes"], 20 * MIB, when)

        node = self.start(3, "128m")
        self.fill(20)
        self.assertEqual(node.request("POST", "/defrag").status, 200)
        node.stop()
        with open(
            node.data + "/filler", "wb"
        ) as filler:  # a second copy of the state then leaves less than the reserve
            disk = os.statvfs(node.data)
            os.posix_fallocate(filler.fileno(), 0, disk.f_bavail * disk.f_frsize - 42 * MIB)
        node.start()
        check("after a start", wait_for("it runs", node.status)["space"])
        self.assertEqual(ask(node, "POST", "/defrag").status, 200)
        check("after a defragmentation", node.status()["space"])
        self.outrun(node)
        node.start()
        wait_for(
            "it installs a snapshot",
            lambda: node.status() and node.request("GET", "/stats").json()["snapshots"]["installed"],
            every=0.002,
        )
        check("after a snapshot", node.status()["space"])
        os.remove(node.data + "/filler")
        reported, actual = wait_for("the node is not resizing its files", lambda: free_bytes(node))
        self.assertGreater(reported, actual - 24 * MIB)

    def test_a_defragmentation_names_the_inodes_whichever_file_lacks_one(self):
        node = self.start(1)
        for left in range(10):
            leave_inodes(node.data, left)
            response = node.request("POST", "/defrag")
            if response.status == 200:
                break
            self.assertIn(NO_INODES, response.json()["error"]["message"], f"with {left} left")
            self.assertIn("df -i", response.json()["error"]["hint"])
        self.assertTrue(2 < left < 9, left)

    def test_a_node_without_inodes_for_a_snapshot_says_so(self):
        node = self.start(3)
        self.outrun(node)
        leave_inodes(node.data, 0)
        self.assertRegex(run("doctor", f"--data-dir={node.data}").stdout, f"problem +disk: {NO_INODES}")
        leave_inodes(node.data, 1)
        node.start()
        wait_for("doctor names them", lambda: node.status() and NO_INODES in doctor_problems(node))
        self.assertIn(NO_INODES, node.log())
        leave_inodes(node.data, 10)
        self.cluster.wait_applied()

    def test_commands_name_the_inodes(self):
        node = self.start(1)
        saved = self.cluster.directory + "/backup"
        backup(node, saved)
        with small_disk(self.cluster.directory + "/other", "64m") as other:
            flags = [*node.flags(), f"--data-dir={other}/new"]
            leave_inodes(other, 0)
            self.assertIn(NO_INODES, run("backup", other + "/backup", f"--endpoints={node.url}").stderr)
            self.assertIn(NO_INODES, run("keygen", other + "/key").stderr)
            node.stop()
            for left in range(8):
                for command in lambda: failed_start(*flags)[1], lambda: run("restore", saved, *flags).stderr:
                    subprocess.run(["rm", "-rf", other + "/new"], check=True)
                    leave_inodes(other, left)
                    self.assertIn(NO_INODES, command(), f"with {left} left")

    def test_a_limit_on_an_empty_disk_is_named(self):
        node = self.start(1, "256m")
        self.fill(1)
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (4 * MIB, resource.RLIM_INFINITY))
        self.assertIn(TOO_LARGE, node.request("POST", "/defrag").json()["error"]["message"])
        keys = iter(range(1000))
        wait_for("a write is refused", lambda: node.put(f"more/{next(keys)}", bytes(250_000)).code() == "no_space")
        wait_for("doctor names the limit", lambda: TOO_LARGE in run("doctor", f"--endpoints={node.url}").stdout)
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY,) * 2)
        wait_for("writes work again", lambda: node.put("again", bytes(250_000)).status == 200)
        wait_for("the cause is gone", lambda: "cause" not in node.status()["space"])


if __name__ == "__main__":
    main()
