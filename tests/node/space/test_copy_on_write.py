"""A node on a file system that needs new blocks to overwrite old ones: btrfs, and XFS after a copy with reflinks.
Needs root.  test_fill.py has whole clusters."""

import contextlib
import itertools
import os
import unittest

from support import ram_disk
from support.cluster import PATIENT, Cluster, main, wait_for
from support.commands import run
from support.log_file import REPLAYED, WITH_SLOTS, hide_last_commit, log_format
from support.volume import BtrfsQuota, Disk

setUpModule = ram_disk.use_in_module

MIB = 1 << 20
VALUE = b"v" * 500_000


class CopyOnWrite(unittest.TestCase):
    @contextlib.contextmanager
    def node_on(self, kind, quota=None):
        """`quota`: None, "visible" or "hidden"."""
        with contextlib.ExitStack() as stack:
            cluster = stack.push(Cluster(1, "--flush-interval=100ms", environment=PATIENT))
            self.node = cluster.nodes[0]
            disk = BtrfsQuota(self.node.data, 64, quota == "hidden") if quota else Disk(self.node.data, kind, 64)
            self.disk = stack.enter_context(disk)
            cluster.start().wait_ready()
            yield

    def wait_flushed(self):
        wait_for(
            "all is in the state",
            lambda: (status := self.node.status()) and status["durable_index"] == status["log_last_index"],
        )

    def fill(self, prefix):
        """Returns the bytes that fit."""
        n = 0
        for _ in range(2):
            while (response := self.node.put(f"{prefix}/{n}", VALUE)).status == 200:
                n += 1
            self.assertEqual(response.code(), "no_space", response)
            self.wait_flushed()
        return n * len(VALUE)

    def delete(self, prefix):
        response = self.node.request("DELETE", f"/kv?prefix={prefix}/")
        self.assertEqual(response.status, 200, response)

    def free_bytes(self):
        return self.node.status()["space"]["free_bytes"]

    def expect_refill(self, first):
        refilled = itertools.accumulate(self.fill(f"again{i}") for i in itertools.count())
        wait_for("the space can be filled again", lambda: next(refilled) > 0.8 * first)

    def test_deleting_returns_the_space_on_btrfs(self):
        with self.node_on("btrfs"):
            first = self.fill("first")
            self.assertGreater(first, 16 * MIB)
            self.delete("first")
            self.expect_refill(first)

    def test_btrfs_keeps_few_blocks_that_belong_to_no_file(self):
        """btrfs frees the blocks of one fallocate call only together.  The store allocates 1 MiB at a time, so each of
        the two data files can keep at most that much."""
        with self.node_on("btrfs"):
            for number in range(3):
                self.assertEqual(self.node.put(f"key{number}", "value").status, 200)
                self.wait_flushed()
            self.assertEqual(self.node.stop(), 0)
            self.assertTrue(os.path.exists(self.node.data + "/state/ballast"))
            self.assertLess(self.disk.bytes_outside_files(), 2 * MIB)

    def test_a_quota_of_btrfs_counts_as_the_size_of_the_disk(self):
        with self.node_on("btrfs", "visible"):
            self.assertLess(self.free_bytes(), 64 * MIB)
            first = self.fill("first")
            self.assertGreater(first, 16 * MIB)
            self.assertIn("quota", self.node.put("more", VALUE * 2).json()["error"]["message"])
            self.assertEqual(self.node.stop(), 0)
            self.assertIn("under the file system's quota", run("doctor", f"--data-dir={self.node.data}").stdout)
            self.node.start().cluster.wait_leader()
            self.delete("first")
            self.expect_refill(first)

    def test_a_hidden_quota_of_btrfs_blocks_no_delete(self):
        """A node cannot keep a margin below a quota that it cannot see.  If the quota ends between a flush and its
        header, the node must exit with status 74, and must have every acknowledged write when it is started again."""
        stored = []

        def request(method, target, body=None):
            try:
                status = self.node.request(method, target, body).status
                if method == "PUT" and status == 200:
                    stored.append(target)
                return status
            except OSError:
                self.assertEqual(self.node.process.wait(), 74)
                last_words = [line for line in self.node.log().splitlines() if "exit=74" in line][-1]
                self.assertRegex(last_words, "cannot write the (log|state) .* quota .* is used up")
                self.node.process.ended_by_us = True
                self.node.start()
                wait_for("it answers again", self.node.status)
                return None

        with self.node_on("btrfs", "hidden"):
            keys = (f"/kv/big/{i}?raw" for i in itertools.count())
            for _ in range(2):
                wait_for("a large value fits", lambda: request("PUT", next(keys), VALUE) == 200)
                while request("PUT", next(keys), VALUE) != 503:
                    pass
                for prefix in *(f"absent{i}" for i in range(50)), "big/":
                    while prefix == "big/" and stored:
                        key = stored.pop()
                        self.assertEqual(request("GET", key) or request("GET", key), 200, key)
                    target = f"/kv?prefix={prefix}"
                    self.assertEqual(request("DELETE", target) or request("DELETE", target), 200)

    def test_the_state_leaves_the_log_its_ballast_under_a_hidden_quota(self):
        """The blocks that the log has released for a write can end up in the state's ballast."""
        with self.node_on("btrfs", "hidden"):
            self.assertEqual(self.node.put("gone/1", VALUE).status, 200)
            self.wait_flushed()
            self.assertEqual(self.node.stop(), 0)
            os.truncate(self.node.data + "/log/ballast", 0)
            self.disk.update_figures()
            with contextlib.suppress(OSError), open(self.node.data + "/state/ballast", "ab") as ballast:
                while True:
                    os.posix_fallocate(ballast.fileno(), os.fstat(ballast.fileno()).st_size, MIB)
            self.node.start().cluster.wait_leader()
            self.delete("gone")
            for store in "log", "state":
                self.assertGreaterEqual(os.path.getsize(f"{self.node.data}/{store}/ballast"), 3 * MIB, store)

    def test_the_ballast_is_released_although_btrfs_refuses_to_shorten_it(self):
        with self.node_on("btrfs", "visible"):
            for key in "gone/1", "later/1", "kept":
                self.assertEqual(self.node.put(key, VALUE).status, 200)
            self.wait_flushed()
            self.disk.use_up_quota()
            self.delete("gone")
            self.wait_flushed()
            self.node.kill()
            self.disk.use_up_quota()
            self.disk.set_quota(63)
            self.node.start().cluster.wait_leader()
            self.delete("later")
            self.wait_flushed()
            self.assertEqual(self.node.get("kept").body, VALUE)

    def test_a_copy_on_xfs_keeps_the_space_of_deleted_keys_until_it_is_removed(self):
        with self.node_on("xfs"):
            first = self.fill("first")
            self.assertEqual(self.node.stop(), 0)
            self.disk.take_snapshot()
            self.disk.take_space(
                leave_bytes=8 * MIB
            )  # the first copy may pin all of the reserve: there is no ballast yet
            self.node.start().cluster.wait_leader()
            self.delete("first")
            self.wait_flushed()
            self.disk.release_space()
            self.assertLess(self.fill("second"), first / 2)
            self.assertLess(self.free_bytes(), first / 4)
            self.disk.drop_snapshot()
            wait_for("the space is back", lambda: self.fill("third") > first / 2)

    def test_a_node_starts_and_deletes_on_a_full_btrfs(self):
        with self.node_on("btrfs"):
            for key in "gone/1", "kept":
                self.assertEqual(self.node.put(key, VALUE).status, 200)
            self.wait_flushed()
            self.node.kill()
            self.disk.take_space()
            self.node.start().cluster.wait_leader()
            self.delete("gone")
            self.wait_flushed()
            self.assertEqual(self.node.get("kept").body, VALUE)

    def test_a_start_on_a_full_btrfs_takes_a_hidden_commit_from_its_slot(self):
        with self.node_on("btrfs"):
            wait_for("the log has slots", lambda: log_format(self.node) == WITH_SLOTS)
            for value in b"first", VALUE[:60_000]:
                self.assertEqual(self.node.put("key", value).status, 200)
                self.wait_flushed()
            self.node.kill()
            hide_last_commit(self.node)
            self.disk.take_space()
            self.node.start().cluster.wait_leader()
            self.assertIn(REPLAYED, self.node.log())
            self.assertEqual(self.node.get("key").body, VALUE[:60_000])

    def test_a_delete_during_a_brief_shortage_costs_no_history(self):
        with self.node_on("btrfs"):
            for key in "gone/1", "kept", "kept", "kept":
                self.assertEqual(self.node.put(key, VALUE).status, 200)
            self.wait_flushed()
            self.disk.take_space(leave_bytes=4 * MIB)
            wait_for("it has noticed", lambda: "no_space" in self.node.status()["alarms"])
            self.delete("gone")
            seen = self.node.status()["uptime_ms"]
            wait_for("a compaction would have come", lambda: self.node.status()["uptime_ms"] > seen + 1500)
            self.assertEqual(self.node.status()["compacted_revision"], 0)

    def test_a_node_waits_while_a_snapshot_pins_its_ballast(self):
        with self.node_on("btrfs"):
            self.assertEqual(self.node.put("gone/1", VALUE).status, 200)
            self.wait_flushed()
            self.disk.take_snapshot()
            self.disk.take_space()
            self.assertEqual(self.node.request("DELETE", "/kv/gone/1?timeout=500ms").status // 100, 5)
            ballast = self.node.data + "/log/ballast"
            wait_for("the ballast is released in vain", lambda: os.path.getsize(ballast) < 5 * MIB)
            wait_for("it says so", lambda: "no_space" in self.node.status()["alarms"])
            self.assertEqual(self.node.get("gone/1", "?raw&consistency=stale").body, VALUE)
            self.disk.release_space()
            wait_for("deletes resume", lambda: self.node.request("DELETE", "/kv?prefix=gone/").status == 200)
            self.assertEqual(self.node.get("gone/1").status, 404)
            wait_for("the ballast is made again", lambda: os.path.getsize(ballast) >= 5 * MIB)


if __name__ == "__main__":
    main()
