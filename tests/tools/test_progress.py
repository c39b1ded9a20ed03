"""Backups, restores, defragmentations and joining nodes show how far they have come, and the time that remains."""

import contextlib
import os
import pty
import re
import subprocess

from support import disk_faults as disk
from support import ram_disk
from support.cluster import HANG_S, PROGRAM, SharedCluster, ask, main, wait_for
from support.commands import run, run_on_terminal
from support.members import Joiner

AMOUNT = r"[\d.]+ \w+ of [\d.]+ MiB \(\d+ %\)"
LEFT = AMOUNT + r", [\dm]+s left"
CLEARED = "\r\033[K"

setUpModule = ram_disk.use_in_module


def status_shows(node, pattern):
    wait_for(
        f"holdfast status shows {pattern}",
        lambda: re.search(pattern, run("status", f"--endpoints={node.url}", "--only-endpoints").stdout),
        every=0.1,
    )


class Progress(SharedCluster):
    NODES = 1

    @classmethod
    def start(cls):
        cls.faults, cls.node = disk.Faults(f"{cls.cluster.directory}/faults"), cls.cluster.nodes[0]
        cls.addClassCleanup(cls.faults.close)
        cls.node.environment = lambda: {**cls.ENVIRONMENT, **cls.faults.environment()}
        cls.node.start("--snapshot-rate=256KiB")
        cls.cluster.wait_ready()
        for i in range(24):  # more than a connection buffers
            ask(cls.node, "PUT", f"/kv/{i}", {"value": "x" * 1_000_000})

    @contextlib.contextmanager
    def on_terminal(self, *words):
        """Yields the process, and a function that searches its screen."""
        ours, theirs = pty.openpty()
        os.set_blocking(ours, False)
        screen = bytearray()

        def shows(pattern):
            with contextlib.suppress(BlockingIOError):
                screen.extend(os.read(ours, 65536))
            return re.search(pattern, screen.decode())

        with subprocess.Popen(
            [PROGRAM, *words, f"--endpoints={self.node.url}", "--only-endpoints", "--timeout=60s"],
            stdout=subprocess.PIPE,
            stderr=theirs,
        ) as process:
            try:
                yield process, shows
                process.communicate(timeout=HANG_S)
                self.assertEqual(process.returncode, 0, screen)
            finally:
                process.kill()
                os.close(ours)
                os.close(theirs)
        wait_for("the node lists no task", lambda: self.node.status()["progress"] == [])

    def test_a_backup(self):
        with self.on_terminal("backup", "-") as (process, shows):
            wait_for(
                "the terminal shows the time", lambda: process.stdout.read1(16384) and shows(f"downloading: {LEFT}")
            )
            status_shows(self.node, f"node1: sending a backup: {LEFT}")

    def test_a_defragmentation(self):
        self.faults.set(disk.SYNC_DELAY_MS, 1600)
        self.addCleanup(self.faults.clear)
        with self.on_terminal("defrag") as (_, shows):
            status_shows(self.node, "node1: defragmenting: ")
            wait_for("the terminal shows the amount", lambda: shows(f"node1: defragmenting: {AMOUNT}"))
            self.faults.clear()

    def test_a_restore(self):
        file = f"{self.cluster.directory}/backup"
        self.assertEqual(run("backup", file, f"--endpoints={self.node.url}", "--timeout=60s").stderr, "")
        status, screen = run_on_terminal("restore", file, f"--data-dir={self.cluster.directory}/restored")
        self.assertEqual(status, 0, screen)
        self.assertRegex(screen, f"verifying: {AMOUNT}.*restoring: {AMOUNT}.*{re.escape(CLEARED)}restored")

    def test_both_ends_of_a_join(self):
        self.assertEqual(ask(self.node, "POST", "/defrag").status, 200)  # empties the log
        joiner = Joiner(self.cluster, "node2").start()
        self.cluster.nodes.append(joiner)
        status_shows(joiner, f"node2: fetching a snapshot: {LEFT}")
        status_shows(self.node, f"node1: sending a snapshot to (node2|{joiner.raft_addr}): {LEFT}")
        wait_for("its log shows the time", lambda: re.search(LEFT, joiner.log()))


if __name__ == "__main__":
    main()
