"""Nodes of two processors form one cluster, and read each other's snapshots and backups.

scripts/check --arm64 runs this: the build folder has the program for arm64, and HOLDFAST names the native one."""

import os
import random
import subprocess
import unittest

from support import ram_disk
from support.cluster import HANG_S, PATIENT, PROGRAM, Cluster, main, wait_for
from support.members import Joiner, lead, wait_members

NATIVE = [PROGRAM]
EMULATED = ["qemu-aarch64", os.path.join(os.environ["top_builddir"], "holdfast")]
# Bytes above 127, because char is unsigned on arm64; long keys; values in one part and in several.
CONTENTS = {
    b"k/" + random.Random(size).randbytes(min(size, 1000)): random.Random(size).randbytes(size)
    for size in (*range(40), 600, 2100, 4096, 70_000, 500_000)
}

setUpModule = ram_disk.use_in_module


def start(program, node):
    return node.launch([*program, "server", *node.flags(), "--log-keep=10", "--flush-interval=100ms"])


class Mixed(unittest.TestCase):
    def cluster_of_one(self):
        cluster = Cluster(1, environment=PATIENT)
        self.addCleanup(cluster.close_and_check_logs)
        return cluster, cluster.nodes[0]

    def succeeds(self, *command):
        ran = subprocess.run(command, capture_output=True, text=True, timeout=HANG_S, check=False)
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)

    def write(self, node):
        for key, value in CONTENTS.items():
            self.assertEqual(node.put(key, value).status, 200)

    def check_contents(self, node):
        for key, value in CONTENTS.items():
            self.assertEqual(node.get(key).body, value)

    def transfer(self, sender, receiver):
        cluster, first = self.cluster_of_one()
        start(sender, first)
        self.write(cluster.wait_ready())
        wait_for(
            "the log has dropped its first entries",
            lambda: first.put("more", b"") and first.status()["log_first_index"] > len(CONTENTS),
        )
        second = start(receiver, Joiner(cluster, "node2"))
        cluster.nodes.append(second)
        wait_members(cluster, ["node1", "node2"])
        self.check_contents(second)

        lead(cluster, second)
        self.write(cluster.wait_ready())
        wait_for("the digests are equal", lambda: first.status()["digest"] == second.status()["digest"])

        file = f"{cluster.directory}/backup"
        self.succeeds(*sender, "backup", file, f"--endpoints={first.url}", "--only-endpoints", "--timeout=60s")
        restored, node = self.cluster_of_one()
        self.succeeds(*receiver, "restore", file, *node.flags())
        start(receiver, node)
        self.check_contents(restored.wait_ready())

    def test_to_arm64(self):
        self.transfer(NATIVE, EMULATED)

    def test_from_arm64(self):
        self.transfer(EMULATED, NATIVE)


if __name__ == "__main__":
    main(timeouts={})
