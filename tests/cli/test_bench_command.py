#!/usr/bin/env python3
"""holdfast bench on real nodes: its counts are accurate, and it deletes its keys."""

import json
import os
import pty
import re
import select
import signal
import socket
import subprocess
import time
import unittest

from support import ram_disk
from support.chaos_cluster import ChaosCluster
from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, Cluster, SharedCluster, ask, main, wait_for

LATENCIES = ("requests", "mean_us", "p50_us", "p90_us", "p99_us", "p999_us", "max_us")
BATCH_KEYS = 1024  # it creates and deletes so many keys with one request

setUpModule = ram_disk.use_in_module


def command(cluster, *flags):
    endpoints = ",".join(node.url for node in cluster.nodes)
    return [PROGRAM, "bench", f"--endpoints={endpoints}", "--clients=8", "--keys=500", "--timeout=60s", *flags]


def begin(test, cluster, *flags, **more):
    """Starts the benchmark without waiting for it."""
    process = subprocess.Popen(
        command(cluster, *flags), **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True, **more}
    )
    test.addCleanup(process.communicate)
    test.addCleanup(process.kill)
    return process


def bench(cluster, *flags):
    return subprocess.run(command(cluster, *flags), capture_output=True, text=True, timeout=HANG_S)


def count(node, prefix=""):
    return ask(node, "GET", f"/kv?prefix={prefix}&count_only=1&timeout=60s").json()["count"]


def wait_writes(node, n):
    """Waits for n more revisions."""

    def revision():
        return ask(node, "GET", "/kv?prefix=none&count_only=1").json()["revision"]

    target = revision() + n
    wait_for(f"{n} more writes are applied", lambda: revision() >= target, progress=revision)


def has_pending_signal(process):
    with open(f"/proc/{process.pid}/status", encoding="ascii") as file:
        return re.search(r"ShdPnd:\s+0+\n", file.read()) is None


class ResultChecks:
    def check(self, result):
        """Checks that the totals of a result are consistent."""
        self.assertEqual(result["requests"], result["succeeded"] + result["failed"])
        self.assertEqual(result["failed"], sum(kind["requests"] for kind in result["failures"]))
        for failure in result["failures"]:
            self.assertEqual(tuple(failure), ("kind", "code", "requests", "first"))
            self.assertIn(failure["kind"], ("not_applied", "unknown"))
            self.assertGreater(len(failure["first"]), 0)
        self.assertEqual(result["succeeded"], sum(bucket["requests"] for bucket in result["buckets"]))
        self.assertLessEqual(len(result["buckets"]), 20)
        bounds = [bucket["up_to_us"] for bucket in result["buckets"]]
        self.assertEqual(bounds, sorted(set(bounds)))
        reads, writes, both = (result[name] for name in ("read_latency", "write_latency", "latency"))
        self.assertEqual(reads["requests"] + writes["requests"], both["requests"])
        for latency in (reads, writes, both):
            self.assertEqual(tuple(latency), LATENCIES)
            quantiles = [latency[name] for name in LATENCIES[2:]]
            self.assertEqual(quantiles, sorted(quantiles))
            self.assertEqual(latency["max_us"] > 0, latency["requests"] > 0)
        self.assertGreater(result["elapsed_us"], 0)


class Loads(SharedCluster, ResultChecks):
    def setUp(self):
        self.node = self.cluster.nodes[0]
        self.node.request("DELETE", "/kv?prefix=bench/")  # left over by a failed test
        for key in ("bench", "bench.", "bench0", "a", "z"):  # just outside the prefix
            self.assertEqual(self.node.put(key, key.encode()).status, 200)
        self.all = count(self.node)

    def tearDown(self):
        self.assertEqual(count(self.node, "bench/"), 0, "keys were left")
        self.assertEqual(count(self.node), self.all, "keys outside the prefix were touched")
        for key in ("bench", "bench.", "bench0", "a", "z"):
            self.assertEqual(self.node.get(key).body, key.encode())

    def run_json(self, *flags):
        ran = bench(self.cluster, "--output=json", *flags)
        self.assertEqual((ran.returncode, ran.stderr), (0, ""), ran.stdout)
        self.assertEqual(ran.stdout.count("\n"), 1)
        result = json.loads(ran.stdout)
        self.check(result)
        self.assertEqual((result["failed"], result["failures"]), (0, []))
        return result

    def test_put_workload_runs(self):
        before = self.node.status()["revision"]
        result = self.run_json("--requests=2000", "--seed=7")
        self.assertEqual(result["load"], "put")
        self.assertEqual((result["clients"], result["keys"], result["value_bytes"]), (8, 500, 256))
        self.assertEqual((result["seed"], result["prefix"], result["interrupted"]), (7, "bench/", False))
        self.assertEqual((result["succeeded"], result["sets"]), (2000, 2000))
        self.assertEqual(result["write_latency"]["requests"], 2000)
        self.assertEqual((result["keys_made"], result["keys_kept"]), (0, False))
        self.assertLessEqual(result["keys_deleted"], 500)
        self.assertGreater(result["keys_deleted"], 400)  # 2,000 choices among 500
        self.cluster.wait_applied()
        self.assertGreater(self.node.status()["revision"], before)

    def test_reported_writes_match_the_store(self):
        for flags in (["--load=put"], ["--load=mixed", "--reads=40"], ["--load=batch", "--batch=7"]):
            with self.subTest(flags=flags):
                result = self.run_json("--requests=600", "--value-size=10", "--keep-keys", *flags)
                self.assertEqual((result["keys_kept"], result["keys_deleted"]), (True, 0))
                keys = self.node.request("GET", "/kv?prefix=bench/&limit=1000").json()["kvs"]
                # Each write of a key makes a version of it.
                self.assertEqual(sum(key["version"] for key in keys), result["sets"] + result["keys_made"])
                self.assertEqual({len(key["value"]) for key in keys}, {10})
                for key in keys:
                    self.assertRegex(key["key"], r"^bench/00000[0-4]\d\d$")
                self.assertEqual(self.node.request("DELETE", "/kv?prefix=bench/").json()["deleted"], len(keys))

    def test_a_seed_makes_the_keys_reproducible(self):
        made = [self.run_json("--requests=300", "--seed=5")["keys_deleted"] for _ in range(2)]
        self.assertEqual(made[0], made[1])
        self.assertLess(made[0], 300)

    def test_get_workload_runs(self):
        for kind in ("linearizable", "lease", "stale"):
            with self.subTest(consistency=kind):
                result = self.run_json("--load=get", "--requests=1000", f"--consistency={kind}")
                self.assertEqual((result["consistency"], result["sets"]), (kind, 0))
                self.assertEqual(result["read_latency"]["requests"], 1000)
                self.assertEqual((result["keys_made"], result["keys_deleted"]), (500, 500))

    def test_stale_reads_are_spread_over_the_nodes(self):
        def reads():
            return [node.request("GET", "/stats").json()["latency_us"]["read"]["count"] for node in self.cluster.nodes]

        before = reads()
        # Clients take the next request when they are free.  Without a rate, two nodes could serve all of them
        # while the third waits for a processor.
        self.run_json("--load=get", "--requests=900", "--rate=300", "--clients=9", "--consistency=stale")
        for had, has in zip(before, reads()):
            self.assertGreater(has - had, 30)

    def test_mixed_workload_runs(self):
        result = self.run_json("--load=mixed", "--reads=50", "--requests=1000", "--value-size=1KiB")
        self.assertEqual((result["reads_percent"], result["value_bytes"]), (50, 1024))
        self.assertEqual(result["sets"], result["write_latency"]["requests"])
        self.assertTrue(350 < result["sets"] < 650, result["sets"])

    def test_batch_workload_runs(self):
        result = self.run_json("--load=batch", "--batch=20", "--requests=100")
        self.assertEqual((result["batch_sets"], result["sets"], result["succeeded"]), (20, 2000, 100))

    def test_values_of_every_size_are_written(self):
        for size in ("0", "1MiB"):
            result = self.run_json("--load=mixed", "--requests=20", "--keys=5", f"--value-size={size}")
            self.assertEqual(result["keys_made"], 5)

    def test_the_requested_rate_is_kept(self):
        result = self.run_json("--rate=200", "--requests=300")
        self.assertEqual((result["rate_wanted_per_second"], result["succeeded"], result["unsent"]), (200, 300, 0))
        self.assertGreaterEqual(result["elapsed_us"], 1490000)  # the last is due then

    def test_latency_is_measured_from_the_scheduled_time(self):
        result = self.run_json("--clients=1", "--rate=1000000", "--seconds=1")
        self.assertGreater(result["unsent"], 0)
        self.assertEqual(result["requests"] + result["unsent"], 1000000)
        # The last ones of a second, at a rate that nothing can serve, were due at its beginning.
        self.assertGreater(result["latency"]["max_us"], 500000)

    def test_the_run_ends_at_the_time_or_request_limit_whichever_is_first(self):
        self.assertEqual(self.run_json("--seconds=3600", "--requests=100")["succeeded"], 100)
        result = self.run_json("--seconds=1", "--requests=1000000000", "--clients=1")
        self.assertTrue(0 < result["succeeded"] < 1000000000)
        self.assertGreaterEqual(result["elapsed_us"], 1000000)

    def test_text_output_shows_the_results(self):
        ran = bench(self.cluster, "--load=mixed", "--requests=1000", "--seed=3")
        self.assertEqual((ran.returncode, ran.stderr), (0, 'writes keys under "bench/", and deletes them at the end\n'))
        self.assertTrue(
            ran.stdout.startswith("mixed, 8 clients, 500 keys, values of 256 B, seed 3\ncreated 500 keys in "),
            ran.stdout,
        )
        self.assertRegex(ran.stdout, r"(?m)^1000 requests succeeded in [\d.]+m?s, [\d.]+/s$")
        self.assertRegex(ran.stdout, r"(?m)^0 failed, (1 retry|\d+ retries)$")
        self.assertRegex(ran.stdout, r"(?m)^LATENCY +REQUESTS +MEAN +P50 +P90 +P99 +P99.9 +MAX$")
        for name in ("reads", "writes", "all"):
            self.assertRegex(ran.stdout, rf"(?m)^{name} +\d+( +[\d.]+(µs|ms|s)){{6}}$")
        self.assertRegex(ran.stdout, r"(?m)^[\d.]+(µs|ms|s) +\d+ +[\d.]+ +#+$")
        self.assertLessEqual(max(len(line) for line in ran.stdout.splitlines()), 80)
        self.assertTrue(ran.stdout.endswith("deleted 500 keys\n"))

    def test_a_custom_key_prefix_is_used(self):
        prefix = 'load "1"/\u00e4'
        ran = bench(self.cluster, "--requests=50", "--keep-keys", f"--prefix={prefix}", "--output=json")
        self.assertEqual(ran.returncode, 0, ran.stderr)
        result = json.loads(ran.stdout)
        self.assertEqual((result["prefix"], result["keys_kept"], result["keys_deleted"]), (prefix, True, 0))
        kept = count(self.node) - self.all
        self.assertTrue(10 < kept <= result["sets"] == 50, kept)
        refused = bench(self.cluster, f"--prefix={prefix}")
        self.assertEqual((refused.returncode, refused.stdout, refused.stderr.count("\n")), (2, "", 1))
        self.assertIn("use --force", refused.stderr)
        percent = "load%20%221%22/%c3%a4"
        ran = bench(self.cluster, "--load=get", "--requests=1", "--force", "--percent", f"--prefix={percent}")
        self.assertEqual(ran.returncode, 0, ran.stderr)  # all of them were written anew, and are its own now
        self.assertEqual(count(self.node), self.all)

    def test_existing_keys_are_not_deleted_without_force(self):
        self.assertEqual(self.node.put("bench/mine", b"x").status, 200)
        ran = bench(self.cluster, "--requests=10")
        self.assertEqual((ran.returncode, ran.stdout), (2, ""))
        self.assertIn('the first is "bench/mine"', ran.stderr)
        self.assertEqual(self.node.get("bench/mine").body, b"x")
        self.assertEqual(count(self.node, "bench/"), 1)
        self.node.request("DELETE", "/kv/bench/mine")

    def test_force_deletes_only_the_keys_that_it_wrote(self):
        others = ("bench/mine", "bench/0", "bench/00000500", "bench/00000499x")
        for key in others:
            self.assertEqual(self.node.put(key, key.encode()).status, 200)
        self.assertEqual(self.node.put("bench/00000499", b"lost").status, 200)
        result = self.run_json("--load=get", "--requests=10", "--force")
        self.assertEqual(result["keys_deleted"], 500)
        for key in others:
            self.assertEqual(self.node.get(key).body, key.encode())
            self.node.request("DELETE", f"/kv/{key}")

    def test_invalid_flags_are_rejected_before_any_write(self):
        for flags, output in (
            (["--clients=0"], "--clients"),
            (["--keys=10000001"], "--keys"),
            (["--nonsense"], "has no flag --nonsense"),
            (["--load=x"], "--load"),
            (["--seconds=now"], "--seconds"),
            (["--prefix="], "an empty prefix"),
            (["--prefix=" + 8185 * "p"], "--prefix has more than 8184 bytes"),
            (["--load=batch", "--batch=100", "--value-size=1MiB"], "it is at most 1"),
        ):
            with self.subTest(flags=flags):
                ran = bench(self.cluster, *flags)
                self.assertEqual((ran.returncode, ran.stdout, ran.stderr.count("\n")), (2, "", 1))
                self.assertIn(output, ran.stderr)

    def test_cleanup_handles_many_keys(self):
        keys = 3 * BATCH_KEYS + 1
        result = self.run_json("--load=get", f"--keys={keys}", "--value-size=0", "--requests=1")
        self.assertEqual((result["keys_made"], result["keys_deleted"]), (keys, keys))

    def test_bench_runs_in_the_shell(self):
        endpoints = ",".join(node.url for node in self.cluster.nodes)
        ran = subprocess.run(
            [PROGRAM, "shell", f"--endpoints={endpoints}"],
            capture_output=True,
            text=True,
            input="bench --requests=50 --keys=10 --timeout=60s\nget a\n",
            timeout=HANG_S,
        )
        self.assertEqual(ran.returncode, 0, ran.stderr)
        self.assertIn("50 requests succeeded", ran.stdout)
        self.assertTrue(ran.stdout.endswith("keys\na\n"), ran.stdout)

    def interrupt(self, process, number=signal.SIGINT):
        wait_for("the load runs", lambda: count(self.node, "bench/") > 50)
        process.send_signal(number)

    def test_an_interrupt_stops_the_load_but_not_the_report_or_cleanup(self):
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            process = begin(self, self.cluster, "--seconds=600", "--output=json")
            self.interrupt(process, number)
            out, err = process.communicate(timeout=HANG_S)
            self.assertEqual((process.returncode, err), (0, ""))
            result = json.loads(out)
            self.check(result)
            self.assertTrue(result["interrupted"])
            self.assertGreater(result["succeeded"], 50)
            self.assertGreater(result["keys_deleted"], 50)

    def test_rate_limited_clients_are_interrupted_too(self):
        process = begin(self, self.cluster, "--seconds=600", "--rate=1")
        wait_for("the load runs", lambda: count(self.node, "bench/") > 0)
        process.send_signal(signal.SIGINT)
        out, err = process.communicate(timeout=HANG_S)
        self.assertEqual(process.returncode, 0, err)
        self.assertIn("until it was interrupted", out)

    def test_progress_is_shown_on_a_terminal(self):
        """The progress line is redrawn each second, and an interrupt adds a line."""
        ours, theirs = pty.openpty()
        process = begin(self, self.cluster, "--seconds=600", "--rate=100", stderr=theirs)
        os.close(theirs)
        output = b""

        def shown(pattern):
            nonlocal output
            while select.select([ours], [], [], 0)[0]:
                try:
                    output += os.read(ours, 4096)
                except OSError:
                    return True
            return re.search(pattern, output)

        # Second 0 is also shown while the clients connect.  An interrupt at that point gives no result.
        wait_for(
            "the progress is shown",
            lambda: shown(
                rb"\r[1-9]\d* of 600 s  \d+/s  p50 [\d.]+\S+  p99 [\d.]+\S+  "
                rb"failed 0\x1b\[K"
            ),
        )
        process.send_signal(signal.SIGINT)
        wait_for("it says that it ends", lambda: shown(rb"\nstopping; interrupt again to exit immediately"))
        out, _ = process.communicate(timeout=HANG_S)
        os.close(ours)
        self.assertEqual(process.returncode, 0, output)
        self.assertIn("until it was interrupted", out)

    def test_an_interrupt_does_not_abort_the_cleanup(self):
        def interrupts_in_time():
            process = begin(self, self.cluster, "--load=get", "--keys=10000", "--value-size=0", "--requests=10")
            while not process.stdout.readline().startswith("UP TO"):  # the result is there, the keys go
                self.assertIsNone(process.poll())
            process.send_signal(signal.SIGSTOP)
            has_more_to_delete = count(self.node, "bench/") > 2 * BATCH_KEYS
            if has_more_to_delete:
                process.send_signal(signal.SIGINT)
            process.send_signal(signal.SIGCONT)
            self.assertEqual(process.wait(HANG_S), 0, process.stderr.read())
            self.assertRegex(process.stdout.read(), r"deleted 10000 keys\n\Z")
            return has_more_to_delete

        wait_for("an interrupt arrives during the cleanup", interrupts_in_time)

    def test_an_interrupt_before_the_workload_begins_is_handled(self):
        process = begin(self, self.cluster, "--load=get", "--keys=1000000")
        self.interrupt(process)
        out, err = process.communicate(timeout=HANG_S)
        self.assertEqual((process.returncode, out), (1, ""))
        self.assertIn("interrupted before the load began", err)


class Failures(unittest.TestCase, ResultChecks):
    def test_the_load_continues_when_the_leader_dies(self):
        with Cluster(3) as cluster:
            leader = cluster.wait_ready()
            process = begin(self, cluster, "--seconds=600", "--load=mixed", "--reads=50", "--output=json")
            wait_writes(leader, 100)
            cluster.wait_leader().kill()
            wait_writes(cluster.running()[0], 200)
            process.send_signal(signal.SIGINT)
            out, err = process.communicate(timeout=HANG_S)
            result = json.loads(out)
            print({name: result[name] for name in ("succeeded", "failures", "retries")}, result["latency"])
            self.assertIn(process.returncode, (0, 1), err)
            self.assertEqual(process.returncode == 1, result["failed"] > 0)
            self.check(result)
            self.assertGreater(result["retries"] + result["failed"], 0, "the clients saw no failover")
            self.assertGreater(result["succeeded"], 200)
            cluster.wait_ready()
            self.assertEqual(count(cluster.running()[0], "bench/"), 0)

    def test_preloading_continues_when_the_leader_dies(self):
        with ChaosCluster(3) as cluster:
            leader = cluster.wait_ready()
            for follower in cluster.followers():  # so that this leader needs more than a second for the keys
                cluster.network.command(f"rate {leader.number} {follower.number} 2000")  # kB/s
            before = ask(leader, "GET", "/kv?count_only=1").json()["revision"]
            process = begin(self, cluster, "--load=get", "--keys=10000", "--requests=1000", "--output=json")
            wait_for("keys are made", lambda: (leader.status() or {}).get("revision", 0) > before + 1)
            cluster.wait_leader().kill()
            out, err = process.communicate(timeout=HANG_S)
            self.assertIn(process.returncode, (0, 1), err)
            result = json.loads(out)
            self.assertEqual((result["keys_made"], result["keys_deleted"]), (10000, 10000))

    def test_stale_reads_begin_when_the_node_has_the_keys(self):
        with ChaosCluster(3) as cluster:
            leader = cluster.wait_ready()
            behind = next(node for node in cluster.nodes if node is not leader)
            cluster.network.command(f"rate {leader.number} {behind.number} 1000")  # kB/s
            ran = bench(cluster, "--load=get", "--consistency=stale", "--keys=5000", "--requests=300")
            self.assertEqual(ran.returncode, 0, ran.stdout)

    def test_keys_that_a_node_does_not_have_yet_keep_the_prefix_from_being_used(self):
        with ChaosCluster(3) as cluster:
            leader = cluster.wait_ready()
            behind = cluster.followers()[0]
            cluster.network.command(f"rate {leader.number} {behind.number} 500")  # kB/s
            self.assertEqual(ask(leader, "PUT", "/kv/bench/mine", {"value": "x" * (1 << 20)}).status, 200)
            flags = f"--endpoints={behind.url}", "--consistency=stale", "--requests=1", "--timeout=60s"
            ran = subprocess.run([PROGRAM, "bench", *flags], capture_output=True, text=True, timeout=HANG_S)
            self.assertEqual(ran.returncode, 2, ran.stderr)
            self.assertIn('the first is "bench/mine"', ran.stderr)

    def test_a_second_interrupt_exits_immediately(self):
        with Cluster(1) as cluster:
            cluster.wait_ready()
            process = begin(self, cluster, "--seconds=600", "--timeout=600s")
            wait_for("the load runs", lambda: count(cluster.nodes[0], "bench/") > 20)
            cluster.nodes[0].pause()
            process.send_signal(signal.SIGINT)
            wait_for("the signal is delivered, or it would absorb the next", lambda: not has_pending_signal(process))
            with self.assertRaises(subprocess.TimeoutExpired):
                process.wait(0.5)  # for the responses to what is under way
            process.send_signal(signal.SIGINT)
            _, err = process.communicate(timeout=HANG_S)
            self.assertEqual(process.returncode, -signal.SIGINT)
            self.assertTrue(
                err.endswith(
                    'holdfast: aborted; keys may be left under "bench/"; to delete '
                    "them: holdfast delete --prefix=bench/\n"
                ),
                err,
            )

    def test_a_stall_shows_in_the_latency_at_a_fixed_rate(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            cluster.wait_ready()
            process = begin(self, cluster, "--seconds=600", "--rate=200", "--output=json", "--clients=4")
            wait_for("the load runs", lambda: count(cluster.nodes[0], "bench/") > 20)
            for node in cluster.nodes:
                node.pause()
            time.sleep(1)
            for node in cluster.nodes:
                node.resume()
            wait_writes(cluster.nodes[0], 200)
            process.send_signal(signal.SIGINT)
            out, err = process.communicate(timeout=HANG_S)
            result = json.loads(out)
            self.assertEqual(process.returncode, 0 if result["failed"] == 0 else 1, err)
            # About 200 requests were due in that second, though four clients only waited for four.
            buckets = result["buckets"]
            late = sum(bucket["requests"] for below, bucket in zip(buckets, buckets[1:]) if below["up_to_us"] >= 100000)
            self.assertGreater(late, 80, buckets)

    def test_an_unreachable_cluster_exits_with_status_3(self):
        with Cluster(1) as cluster:
            cluster.nodes[0].kill()
            ran = bench(cluster, "--timeout=300ms", "--output=json")
            self.assertEqual(ran.returncode, 3)
            self.assertIn("error", json.loads(ran.stdout))

    def test_leftover_keys_are_reported_when_the_cluster_is_lost(self):
        """The keys cannot be deleted then, and the command reports that."""
        with Cluster(1) as cluster:
            cluster.wait_ready()
            process = begin(self, cluster, "--seconds=600", "--output=json", "--timeout=3s")
            wait_for("the load runs", lambda: count(cluster.nodes[0], "bench/") > 20)
            cluster.nodes[0].kill()
            with socket.create_server(("127.0.0.1", cluster.nodes[0].http_port)) as listener:
                listener.settimeout(HANG_S)
                listener.accept()[0].close()  # a request is under way, and will fail
            process.send_signal(signal.SIGINT)
            out, err = process.communicate(timeout=HANG_S)
            self.assertEqual(process.returncode, 3, err)
            self.assertIn('keys may be left under "bench/"; to delete them: holdfast delete --prefix=bench/\n', err)
            result = json.loads(out)
            self.check(result)
            self.assertGreater(result["failed"], 0)
            self.assertEqual(result["keys_deleted"], 0)


if __name__ == "__main__":
    main()
