"""LMDB's own tools can read the files while the node runs."""

import shutil
import signal
import subprocess
import unittest

from support.cluster import HANG_S, PATIENT, PROGRAM, Cluster, SharedCluster, main, wait_for
from support.log_file import WITH_SLOTS, log_format


@unittest.skipUnless(shutil.which("mdb_stat"), "lmdb-utils is not installed")
class LmdbTools(SharedCluster):
    NODES = 1

    def tool(self, *command):
        ran = subprocess.run(command, capture_output=True, text=True, timeout=HANG_S)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        return ran.stdout

    def test_mdb_stat_works_on_a_running_node(self):
        data = self.cluster.nodes[0].data
        self.assertIn("Status of log", self.tool("mdb_stat", "-a", data + "/log"))
        self.assertIn("Status of keys", self.tool("mdb_stat", "-a", data + "/state"))

    def test_a_log_with_slots_is_an_ordinary_lmdb_file(self):
        node = self.cluster.nodes[0]
        wait_for("the log has slots", lambda: log_format(node) == WITH_SLOTS)
        self.assertEqual(node.put("copied", b"to-a-slot").status, 200)
        self.assertRegex(self.tool("mdb_stat", "-a", node.data + "/log"), "(?s)Status of log.*Status of slots")
        rows, slots = self.tool("mdb_dump", "-a", "-p", node.data + "/log").split("database=slots")
        self.assertIn("to-a-slot", rows)
        self.assertIn("HEADER=END", slots)

    def test_term_and_vote_are_readable_text(self):
        node = self.cluster.nodes[0]
        lines = self.tool("mdb_dump", "-p", "-s", "meta", node.data + "/log").splitlines()
        words = [line.rsplit(" #", 1)[0].strip() for line in lines[lines.index("HEADER=END") + 1 : -1]]
        meta = dict(zip(words[::2], words[1::2]))
        status = node.status()
        self.assertEqual(meta["term"], str(status["term"]))
        self.assertEqual(meta["vote"], status["id"], "it voted for itself")
        self.assertEqual((meta["name"], meta["raft_addr"]), (node.name, node.raft_addr))

    def test_the_node_keeps_serving_while_lmdb_tools_read(self):
        node = self.cluster.nodes[0]
        self.assertEqual(node.put("after", b"x").status, 200)
        self.assertEqual(node.get("after").body, b"x")


OCTETS = {"Content-Type": "application/octet-stream"}


@unittest.skipUnless(shutil.which("mdb_dump"), "lmdb-utils is not installed")
class Readers(unittest.TestCase):
    """An external reader pins free pages. 64 MiB is the smallest map size."""

    def setUp(self):
        self.cluster = Cluster(
            1, "--log-map-size=64MiB", "--state-map-size=64MiB", "--flush-interval=100ms", environment=PATIENT
        ).start()
        self.addCleanup(self.cluster.close_and_check_logs)
        self.node = self.cluster.wait_ready()
        for i in range(8):  # more than a pipe holds, so that a tool blocks halfway
            self.write(i)

    def write(self, i):
        return self.node.request("PUT", f"/kv/key{i % 8}", b"x" * 200_000, OCTETS)

    def read_half(self, *command):
        """Starts a tool that blocks halfway, because its output is not read."""
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.addCleanup(process.stdout.close)
        self.assertTrue(process.stdout.read(1))
        return process

    def tools(self):
        for name in ("log", "state"):
            yield "mdb_dump", "-a", f"{self.node.data}/{name}"
            yield "mdb_copy", f"{self.node.data}/{name}"
        yield PROGRAM, "doctor", f"--data-dir={self.node.data}"

    def test_killed_lmdb_readers_pin_no_pages(self):
        """Twenty are killed while they read, and the node writes twice what its map holds."""
        for i, command in enumerate(list(self.tools()) * 4):
            reader = self.read_half(*command)
            reader.kill()
            reader.wait()
            for j in range(32):
                response = self.write(i + j)
                self.assertEqual(response.status, 200, response)
        self.assertEqual(self.node.status()["alarms"], [])

    def test_a_stalled_lmdb_reader_is_reported_by_pid(self):
        for name in ("log", "state"):
            with self.subTest(name):
                reader = self.read_half("mdb_dump", "-a", f"{self.node.data}/{name}")
                reader.send_signal(signal.SIGSTOP)
                response = next(a for a in map(self.write, range(2000)) if a.status != 200)
                self.assertEqual((response.code(), response.outcome()), ("no_space", "not_applied"))
                self.assertIn(f"process {reader.pid} ", response.json()["error"]["message"])
                wait_for("the log names it", lambda: f"pid={reader.pid}" in self.node.log())
                for i in range(50):  # the node keeps refusing, and serving
                    self.assertIn(self.node.put("small", b"%d" % i).status, (200, 503))
                self.assertEqual(self.node.status()["pinned_by"], reader.pid)
                self.assertEqual(self.node.request("GET", "/kv/key1").status, 200)
                reader.kill()
                reader.wait()
                wait_for("writes are taken again", lambda: self.write(0).status == 200)
        wait_for("the alarm ends", lambda: self.node.status()["alarms"] == [])


if __name__ == "__main__":
    main()
