"""A single node on a real file system loses no acknowledged write when its disk loses power.  Needs root.

The disk is tests/faults/power_disk.c under a loop device.  Some cuts interrupt a start, and after some cuts a tool
reads the files before the node does.

HOLDFAST_POWER_CUTS: for each file system (100)."""

import collections
import contextlib
import http.client
import itertools
import random
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.chaos_cluster import seeded
from support.cluster import HANG_S, PATIENT, SEED, Cluster, env_int, main, wait_for
from support.commands import output_of
from support.log_file import REPLAYED, keys_in_log, last_index_by_doctor, lmdb_tool
from support.power_disk import PowerDisk, build_or_skip, enter_namespace

CUTS = env_int("HOLDFAST_POWER_CUTS", 100)
# The sizes of values, and their weights.  A slot holds 64 KiB.
SIZES = {10: 10, 1000: 6, 5000: 4, 30_000: 1, 65_000: 1, 70_000: 1, 200_000: 0.5}
# A cut comes after a random number of the disk's writes and flushes, up to these.
START_REQUESTS, LOAD_REQUESTS = 60, 600
LOG_KEEP = 300  # more entries than are written between two cuts


def setUpModule():
    build_or_skip()


def value_of(key):
    rng = random.Random(key)
    return rng.randbytes(rng.choices(list(SIZES), list(SIZES.values()))[0])


class PowerCuts(unittest.TestCase):
    def test_ext4(self):
        self.cut_often("ext4")

    def test_xfs(self):
        self.cut_often("xfs")

    def test_btrfs(self):
        self.cut_often("btrfs")

    def cut_often(self, kind):
        self.rng, self.counts = seeded(SEED, kind), collections.Counter()
        # The acknowledged keys: all, and those that no node has been asked for since their cut.
        self.acknowledged, self.unchecked = [], []
        self.newest = []  # those that must still be in the log
        with contextlib.ExitStack() as stack:
            self.cluster = stack.push(Cluster(1, f"--log-keep={LOG_KEEP}", environment=PATIENT))
            self.node, self.disk = self.cluster.nodes[0], PowerDisk(self.cluster.directory, kind)
            for cut in range(CUTS):
                with self.powered():
                    self.read_files_first()
                    if cut > 0 and self.rng.random() < 0.3:
                        self.cut_during_start()
                    else:
                        self.start_and_expect(self.unchecked)
                        self.cut_during_writes(cut)
            with self.powered():
                self.start_and_expect(self.acknowledged)
            self.counts["replayed slots"] = self.node.log().count(REPLAYED)
        print(f"{kind}: {CUTS} cuts, none of {len(self.acknowledged)} acknowledged writes lost; {dict(self.counts)}")
        self.assertGreater(self.counts["hidden commits"], 0, "no cut has hidden an acknowledged write from LMDB")
        self.assertGreater(self.counts["replayed slots"], 0)

    @contextlib.contextmanager
    def powered(self):
        with self.disk.mounted(self.rng.getrandbits(31)):
            try:
                yield
            finally:
                if self.node.process:
                    self.node.kill()

    def start(self):
        """With the short interval, the state is often ahead of the log's rows."""
        self.node.start("--flush-interval=" + self.rng.choice(("10ms", "20s")))

    def start_and_expect(self, keys):
        self.start()
        self.cluster.wait_ready()
        lost = [key for key in keys if self.node.get(key).body != value_of(key)]
        self.assertEqual(lost, [], "acknowledged writes are lost")
        self.unchecked = []

    def read_files_first(self):
        if not self.newest:
            return
        rows = lmdb_tool(self.node, "mdb_dump", "-s", "log")
        is_hidden = any(key.encode().hex() not in rows for key in self.newest)
        self.counts["hidden commits"] += is_hidden
        tool = self.rng.choices((None, "inspect", "doctor", "recover"), (7, 1, 1, 1))[0]
        if tool == "recover":
            output_of("recover", "--yes", *self.node.flags())
            self.newest = []
        elif tool is not None:
            last = last_index_by_doctor(self.node) if tool == "doctor" else None
            indexes = keys_in_log(self.node)
            self.assertEqual([key for key in self.newest if key not in indexes], [], "inspect misses writes")
            if last is not None:
                self.assertGreaterEqual(last, max(indexes.values()), "doctor misses writes")
        if tool is not None:
            self.counts[tool] += 1
            self.counts[f"{tool} of a hidden commit"] += is_hidden

    def cut_during_start(self):
        self.disk.cut_after(self.rng.randrange(1, START_REQUESTS))
        self.start()
        wait_for("the start ends", lambda: not self.node.running() or self.disk.is_off() or self.cluster.leader())
        self.assertTrue(self.node.running() or self.disk.is_off(), "the node has ended before the cut")
        self.counts["cuts during a start"] += self.disk.is_off()
        self.disk.cut_after(0)

    def cut_during_writes(self, cut):
        self.disk.cut_after(self.rng.randrange(1, LOAD_REQUESTS))
        with ThreadPoolExecutor() as pool:
            writers = [pool.submit(self.write, f"{cut}/{n}") for n in range(self.rng.choice((1, 1, 3)))]
            try:
                wait_for("the power fails", lambda: not self.node.running() or self.disk.is_off())
                self.assertTrue(self.disk.is_off(), "the node has ended before the cut")
            finally:
                self.node.kill()
        self.newest = self.unchecked = [key for writer in writers for key in writer.result(HANG_S)]
        self.acknowledged += self.newest

    def write(self, prefix):
        """Returns the acknowledged keys, once the node has ended."""
        keys = []
        with contextlib.suppress(OSError, http.client.HTTPException):
            for number in itertools.count():
                key = f"{prefix}/{number:06d}"
                if self.node.put(key, value_of(key)).status == 200:
                    keys.append(key)
        return keys


if __name__ == "__main__":
    enter_namespace()
    main()
