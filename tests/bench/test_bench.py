#!/usr/bin/env python3
"""The measurements work, and say what is missing: a second of each.  Skipped without wrk."""
import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest

from support import ram_disk

HERE = os.path.dirname(os.path.abspath(__file__))
BUILD = os.environ.get("top_builddir", ".")
HOLDFAST = os.path.abspath(os.path.join(BUILD, "holdfast"))
GRPC_LOAD = os.path.abspath(os.path.join(BUILD, "tests/bench/grpc_load"))

setUpModule = ram_disk.use_in_module


def run(program, *flags, **environment):
    return subprocess.run([sys.executable, os.path.join(HERE, program), "--holdfast", HOLDFAST, *flags],
                          capture_output=True, text=True, timeout=300, check=False,
                          env={**os.environ, "HOLDFAST_ELECTION_TIMEOUT": "600-1000ms", **environment})


class Bench(unittest.TestCase):
    def setUp(self):
        self.directory = tempfile.mkdtemp(prefix="holdfast-bench-")
        self.addCleanup(shutil.rmtree, self.directory)
        self.flags = ["--directory", self.directory, "--seconds", "1", "--rounds", "1", "--no-etcd"]

    def check(self, ran):
        self.assertEqual(ran.returncode, 0, ran.stderr)
        return ran.stdout

    def test_every_benchmark_workload_reports_a_result(self):
        file = os.path.join(self.directory, "all.json")
        table = self.check(run("bench.py", *self.flags, "--rows", "put-10,get-follower-1,mix-64,batch-1,jobs-claimed-10,fail-over",
                               "--json", file))
        self.assertIn("batches of 100 sets, 1", table)
        with open(file, encoding="utf-8") as text:
            rows = json.load(text)["rows"]
        for name, by_system in rows.items():
            measured = by_system["holdfast"][0]
            self.assertGreater(measured["requests"], 0, name)
            self.assertEqual((measured["errors"], measured["refused"]), (0, 0), name)
        self.assertGreater(rows["put-10"]["holdfast"][0]["loop_us"], 0)
        self.assertEqual(os.listdir(self.directory), ["all.json"], "the nodes' directories are gone")

    def test_two_builds_are_compared(self):
        table = self.check(run("bench.py", *self.flags, "--rows", "put-1", "--against", HOLDFAST, "--markdown"))
        self.assertIn("| holdfast / against |", table)

    def test_the_idle_connections_benchmark_runs(self):
        table = self.check(run("idle.py", *self.flags, "--idle", "0,50"))
        self.assertRegex(table, r"(?m)^\s+50 .* 50$")

    def test_the_history_benchmark_runs(self):
        table = self.check(run("history.py", *self.flags, "--rows", "ranges,past", "--shrink", "100"))
        self.assertRegex(table, r"(?m)^first key of a queue: CPU, ms +\d")

    def test_the_expiry_benchmark_runs(self):
        table = self.check(run("expiry.py", *self.flags, "--keys", "4000", "--due", "2000"))
        self.assertRegex(table, r"(?m)^expired per s +\d")

    def test_the_watch_benchmark_runs(self):
        table = self.check(run("watches.py", *self.flags, "--watchers", "20+5", "--nodes", "1"))
        self.assertRegex(table, r"(?m)^20\+5 +holdfast +\d")

    @unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/net/tun"), "needs root and /dev/net/tun")
    def test_the_high_latency_followers_benchmark_runs(self):
        wire = os.path.join(BUILD, "tests/bench/wire")
        table = self.check(run("far.py", *self.flags, "--wire", wire, "--connections", "4"))
        self.assertIn("both far", table)

    def test_the_witness_benchmark_runs(self):
        table = self.check(run("witness.py", *self.flags, "--rows", "put-1", "--layouts", "*witness; one*"))
        self.assertRegex(table, r"two and a witness; one node down +[1-9]")

    def test_the_grpc_benchmark_runs(self):
        table = self.check(run("grpc_table.py", *self.flags, "--grpc-load", GRPC_LOAD, "--rows", "put-64KiB,page,count",
                               "--shrink", "100"))
        self.assertRegex(table, r"(?m)^a count of them, not cached +holdfast +\d")

    def test_the_ceiling_benchmark_runs(self):
        table = self.check(run("ceiling.py", *self.flags, "--grpc-load", GRPC_LOAD, "--nodes", "1"))
        self.assertRegex(table, r"(?m)^gRPC Get +\d")

    def test_the_growth_benchmark_runs(self):
        table = self.check(run("growth.py", *self.flags, "--grpc-load", GRPC_LOAD, "--series", "keys", "--keys", "12000",
                               "--caches", "cold", "--holdfast-flags=--log-keep=10 --flush-interval=1s"))
        self.assertRegex(table, r"(?m)^12,000 keys +\d")
        self.assertRegex(table, r"(?m)^a new member +cold +\d")

    def test_the_cold_benchmark_runs(self):
        ran = run("cold.py", *self.flags, "--grpc-load", GRPC_LOAD, "--megabytes", "1", "--sizes", "256", "--memory", "2048",
                  "--holdfast-flags=--flush-interval=1s")
        if "run this as root" in ran.stderr:
            self.skipTest("needs root, to create memory cgroups")
        for row in ("Get", "a watch", "a new member", "failover"):
            self.assertRegex(self.check(ran), rf"(?m)^{row} +holdfast +\d")

    @unittest.skipUnless(shutil.which("etcdctl"), "etcdctl is not installed")
    def test_the_chores_benchmark_runs(self):
        table = self.check(run("chores.py", *self.flags, "--grpc-load", GRPC_LOAD, "--values", "200", "--value-size", "100"))
        self.assertRegex(table, r"(?m)^restore +seconds +\d")
        self.assertRegex(table, r"p99 during / before +\d")

    def test_a_missing_program_or_workload_is_reported(self):
        ran = run("bench.py", *self.flags, PATH="/nonexistent")
        self.assertNotEqual(ran.returncode, 0)
        self.assertIn("bench: wrk is missing", ran.stderr)
        ran = run("bench.py", *self.flags, "--rows", "nothing")
        self.assertNotEqual(ran.returncode, 0)
        self.assertIn("no row is called nothing; there are: put-1 ", ran.stderr)


if __name__ == "__main__":
    if shutil.which("wrk") is None:
        print("SKIPPED: wrk is not installed")
        sys.exit(77)
    unittest.main(verbosity=2)
