"""A power loss hides the log's last commit, whose meta page was not flushed yet.  Its slot brings it back.

A single node, so that no replica can hide a loss.  test_power_cuts.py has real file systems."""

import contextlib
import errno
import random
import shutil
import unittest

from support import disk_faults as disk
from support import ram_disk
from support.chaos_cluster import ChaosCluster
from support.cluster import HANG_S, PATIENT, main, wait_for
from support.commands import output_of, run
from support.log_file import REPLAYED, WITH_SLOTS, keys_in_log, last_index_by_doctor, lmdb_tool, log_format

setUpModule = ram_disk.use_in_module

IO = 74


@unittest.skipUnless(shutil.which("mdb_dump"), "lmdb-utils is not installed")
class HiddenCommits(unittest.TestCase):
    def setUp(self):
        self.cluster = ChaosCluster(1, environment=PATIENT)
        self.node, self.acknowledged = self.cluster.nodes[0], []
        self.node.faults.set(disk.UNDO, 1)
        self.enterContext(self.cluster).wait_announced()
        wait_for("the log has slots", lambda: log_format(self.node) == WITH_SLOTS)

    def write(self):
        key = f"key-{len(self.acknowledged):04d}"
        self.assertEqual(self.node.put(key, key.upper()).status, 200)
        self.acknowledged.append(key)

    def restart(self):
        self.node.faults.clear()
        self.cluster.start().wait_ready()
        self.assertEqual([key for key in self.acknowledged if self.node.get(key).body != key.upper().encode()], [])

    def exit_status(self):
        self.node.process.ended_by_us = True
        return self.node.process.wait(HANG_S)

    def wait_flushed(self):
        wait_for("the idle node flushes its log", lambda: not self.node.faults.unflushed("log"))

    def is_last_write_hidden(self):
        return self.acknowledged[-1] not in lmdb_tool(self.node, "mdb_dump", "-p", "-s", "log")

    def hide_a_write(self, end_process=lambda: None):
        """Writes, calls `end_process`, and cuts the power.  Tries again if another flush has come in between."""

        def attempt():
            if not self.node.running():
                self.restart()
            self.write()
            end_process()
            self.node.lose_power(random, 1.0)
            return self.is_last_write_hidden()

        wait_for("a power loss hides an acknowledged write", attempt)

    def expect_replay(self):
        before = self.node.log().count(REPLAYED)
        self.restart()
        self.assertGreater(self.node.log().count(REPLAYED), before)
        self.assertFalse(self.is_last_write_hidden())

    def test_a_start_takes_the_last_write_from_its_slot(self):
        for writes in range(4):  # so that each slot has its turn
            for _ in range(writes):
                self.write()
            self.hide_a_write()
            self.expect_replay()

    def test_the_slots_work_after_a_defragmentation(self):
        self.write()
        output_of("defrag", f"--endpoints={self.node.url}", f"--timeout={HANG_S}s")
        self.hide_a_write()
        self.expect_replay()

    def test_an_idle_or_stopped_node_needs_no_slot(self):
        for settle in self.wait_flushed, self.node.stop:
            self.write()
            settle()
            self.node.lose_power(random, 1.0)
            self.assertFalse(self.is_last_write_hidden())
            self.restart()

    def test_a_kill_and_a_later_power_loss_lose_nothing(self):
        self.write()
        self.node.kill()
        self.restart()
        self.hide_a_write()
        self.expect_replay()

    def test_a_failed_flush_and_a_later_power_loss_lose_nothing(self):
        self.write()
        self.node.faults.fail(disk.CALL_SYNC, disk.FILE_LOG)
        with contextlib.suppress(OSError):
            self.assertNotEqual(self.node.put("unknown", b"").status, 200)
        self.assertEqual(self.exit_status(), IO)
        self.restart()
        self.hide_a_write()
        self.expect_replay()

    def test_a_power_loss_during_the_start_after_a_kill_loses_nothing(self):
        def kill_and_fail_to_start():
            self.node.kill()
            self.node.faults.fail(disk.CALL_SYNC, disk.FILE_LOG)
            self.node.start()
            self.assertNotEqual(self.exit_status(), 0)

        self.hide_a_write(kill_and_fail_to_start)
        self.expect_replay()

    def test_a_failed_write_of_a_slot_stops_the_node(self):
        def fail_next_write():
            self.node.faults.fail(disk.CALL_PAGES, disk.FILE_LOG)  # a commit writes its slot first
            with contextlib.suppress(OSError):
                self.assertNotEqual(self.node.put("refused", b"").status, 200)
            self.assertEqual(self.exit_status(), IO)
            self.assertIn("nothing of this write was acknowledged", self.node.log())

        self.hide_a_write(fail_next_write)
        self.expect_replay()
        self.assertEqual(self.node.get("refused").status, 404)

    def test_a_slot_that_lacks_space_does_not_harm_the_previous_one(self):
        def block_next_write():
            before = self.node.log().count("a write is blocked")
            self.node.faults.fail(disk.CALL_PAGES, disk.FILE_LOG, errno.ENOSPC, short=True)
            self.assertNotEqual(self.node.put("unknown", bytes(10_000), "?timeout=50ms").status, 200)
            wait_for("the write waits", lambda: self.node.log().count("a write is blocked") > before)

        self.hide_a_write(block_next_write)
        self.expect_replay()

    def test_a_start_that_lacks_space_says_so_and_can_be_repeated(self):
        self.hide_a_write()
        for call in disk.CALL_META, disk.CALL_PAGES:
            self.node.faults.fail(call, disk.FILE_LOG, errno.ENOSPC)
            self.node.start()
            self.assertNotEqual(self.exit_status(), 0)
            self.assertIn(f"{self.node.data}/log: the disk is full; free some", self.node.log().splitlines()[-1])
        self.expect_replay()

    def test_a_failed_flush_of_an_idle_node_stops_it(self):
        def is_ended_by_idle_flush():
            """An entry of the node's own can take the place of either flush."""
            self.wait_flushed()
            self.node.faults.fail(disk.CALL_SYNC, disk.FILE_LOG, skip=1)
            with contextlib.suppress(OSError):
                self.write()
            self.assertEqual(self.exit_status(), IO)
            self.node.lose_power(random, 1.0)
            self.restart()
            return f"cannot flush the log in {self.node.data}/log" in self.node.log()

        wait_for("the flush of an idle node fails", is_ended_by_idle_flush)
        self.assertIn(REPLAYED, self.node.log())

    def test_inspect_and_doctor_see_a_hidden_write(self):
        self.hide_a_write()
        indexes = keys_in_log(self.node)
        self.assertLessEqual(set(self.acknowledged), set(indexes))
        self.assertGreaterEqual(last_index_by_doctor(self.node), indexes[self.acknowledged[-1]])
        self.assertTrue(self.is_last_write_hidden(), "they change nothing")
        self.expect_replay()

    def test_the_tools_say_when_damage_makes_the_slots_unusable(self):
        self.hide_a_write()
        disk.flip(f"{self.node.data}/log/data.mdb", b"erasures")
        data = f"--data-dir={self.node.data}"
        for ran in run("inspect", "log", data), run("doctor", data), run("recover", "--yes", *self.node.flags()):
            self.assertIn("has damaged slots, and may have lost its last commits", ran.stdout + ran.stderr)

    def test_recover_keeps_a_hidden_write(self):
        self.hide_a_write()
        output_of("recover", "--yes", *self.node.flags())
        self.restart()

    def test_a_simulated_power_loss_spares_a_file_that_was_replaced(self):
        def leaves_unflushed_meta_page():
            self.write()
            self.node.kill()
            return self.node.faults.unflushed("log") or self.restart()

        wait_for("a kill leaves an unflushed write", leaves_unflushed_meta_page)
        output_of("recover", "--yes", *self.node.flags())
        self.assertEqual(self.node.lose_power(random, 1.0)[1], 0)
        self.restart()


if __name__ == "__main__":
    main()
