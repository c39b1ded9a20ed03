#!/usr/bin/env python3
"""Of several machines that start `holdfast lock --once`, one runs the job, and the others stay silent.

HOLDFAST_ONCE_ROUNDS (5) is how often three machines start the job while the leader is killed."""

import concurrent.futures
import contextlib
import os
import random
import shlex
import signal
import subprocess
import threading
import time
import unittest

from support import ram_disk, stand_in
from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import DEFAULT_TIMEOUTS, HANG_S, PROGRAM, Cluster, SharedCluster, env_int, main, wait_for
from support.commands import Program, run, run_on_terminal

setUpModule = ram_disk.use_in_module

JOB = "--", "echo", "ran"
RAN, SILENT = (0, "ran"), (0, "")
LONG_TIMES = f"--timeout={HANG_S}s", "--ttl=1h"


def outcome(program):
    return program.wait_end(), "\n".join(program.lines)


class OneNode(SharedCluster):
    NODES = 1

    @classmethod
    def start(cls):
        cls.cluster.token, cls.cluster.extra = ROOT, ("--auth", f"--root-token-file={root_file(cls.cluster)}")
        cls.cluster.start()

    def setUp(self):
        (self.node,) = self.cluster.nodes
        self.db = self.enterContext(self.cluster.client())
        self.db.delete_all()
        self.environment = {**os.environ, "HOLDFAST_ENDPOINTS": self.node.url, "HOLDFAST_TOKEN": ROOT}

    def machine(self, *flags, job=JOB, once="1h", times=LONG_TIMES, token=ROOT):
        environment = {**self.environment, "HOLDFAST_TOKEN": token}
        program = Program(environment, PROGRAM, "lock", "nightly", f"--once={once}", *times, *flags, *job)
        self.addCleanup(program.end)
        return program

    def assert_fails(self, program, status, pattern):
        self.assertEqual(program.wait_end(), status, program.lines)
        self.assertRegex("\n".join(program.lines), pattern)
        self.assertNotIn("ran", program.lines)

    def proxy(self, on_marker):
        """Returns the flag for a proxy.  For the marker's write, it responds with on_marker(send, idempotency key), or
        with a bare 502 if that is None."""

        def answer(request):
            body = request.rfile.read(int(request.headers["Content-Length"] or 0))

            def send():
                return self.node.request(request.command, request.path, body, dict(request.headers))

            is_marker = request.path.startswith("/txn")
            if response := on_marker(send, request.headers["Idempotency-Key"]) if is_marker else send():
                request.send_response_only(response.status)
                request.send_header("Content-Type", response.headers["Content-Type"])
                request.end_headers()
                request.wfile.write(response.body)
            else:
                request.send_response_only(502)
                request.end_headers()

        return f"--endpoints=127.0.0.1:{self.enterContext(stand_in.serving(0, answer))}"

    @contextlib.contextmanager
    def before_its_marker(self, **options):
        """Yields a machine that holds the lock.  Its marker's write reaches the node at the end of the block."""
        arrived, passes = threading.Event(), threading.Event()

        def delay(send, _):
            arrived.set()
            passes.wait(HANG_S)
            return send()

        program = self.machine(self.proxy(delay), **options)
        try:
            wait_for("the marker's write arrives", arrived.is_set)
            yield program
        finally:
            passes.set()

    def refused_machine(self):
        """Returns a machine that has found the lock held twice.  Each try takes two revisions."""
        revision = self.node.status()["revision"]
        program = self.machine()
        wait_for("the machine tries again", lambda: self.node.status()["revision"] >= revision + 4 or program.lines)
        return program

    def test_a_failed_job_runs_again_only_after_its_marker_has_expired(self):
        self.assertEqual(outcome(self.machine(job=("--", "sh", "-c", "exit 7"))), (7, ""))
        self.assertEqual(self.db.count("nightly/"), 0)
        revision = self.node.status()["revision"]
        for flags in [], ["--output=json"], ["--wait=0s", "--limit=1"]:
            self.assertEqual(outcome(self.machine(*flags)), SILENT)
        self.assertEqual(self.node.status()["revision"], revision)
        self.db.touch("nightly.once", 1)
        wait_for("the marker expires", lambda: self.db.get("nightly.once") is None)
        self.assertEqual(outcome(self.machine(once="1s")), RAN)
        wait_for("the new marker expires", lambda: self.db.get("nightly.once") is None)

    def test_a_program_that_cannot_be_started_leaves_no_marker(self):
        for name, status in ("./missing", 127), ("missing-program", 127), ("/etc/passwd", 126), ("/", 126):
            self.environment["PATH"] = "/bin:/usr/bin"  # execvp gives 126 if a folder is closed to this user
            self.assert_fails(self.machine(job=("--", name)), status, f"cannot run {name}: ")
        self.assertEqual(self.db.count("nightly"), 0)
        self.assertEqual(outcome(self.machine(job=("--", "sh", "-c", "exit 127"))), (127, ""))
        self.assertEqual(outcome(self.machine()), SILENT)

    def test_a_terminal_is_told_that_the_job_is_skipped_and_how_to_run_it(self):
        self.assertEqual(outcome(self.machine()), RAN)
        status, screen = run_on_terminal("lock", "nightly", "--once=1h", *LONG_TIMES, *JOB, env=self.environment)
        self.assertEqual(status, 0)
        self.assertIn("the job is skipped", screen)
        run(*shlex.split(screen.partition("now: holdfast ")[2]), env=self.environment, check=True)
        self.assertEqual(outcome(self.machine()), RAN)

    def test_the_marker_outlasts_a_killed_holder(self):
        holder = self.machine(job=("--", "sh", "-c", "echo $HOLDFAST_LOCK_KEY; exec sleep 1000"))
        lease = holder.prints(r"nightly/(\w+)")[1]
        self.assertEqual(outcome(self.machine()), SILENT)
        holder.end()
        self.db.request("DELETE", f"/leases/{lease}")
        self.assertEqual(outcome(self.machine()), SILENT)

    def test_a_machine_that_arrives_between_the_lock_and_the_marker_is_silent(self):
        with self.before_its_marker() as first:
            second = self.refused_machine()
        self.assertEqual([outcome(first), outcome(second)], [RAN, SILENT])

    def test_a_token_that_may_not_write_the_marker_is_told_so_and_stops_no_other_machine(self):
        locks = {"prefix": "nightly/", "access": "write"}
        set_role(self.node, "cron", locks)
        token = make_token(self.node, "cron", "cron")["token"]
        self.assert_fails(self.machine(token=token), 2, r"--once needs the permission write:nightly\.once;")

        set_role(self.node, "cron", locks, {"prefix": "nightly.once", "access": "read"})
        with self.before_its_marker(token=token) as first:
            second = self.refused_machine()
        self.assert_fails(first, 2, r"write .*nightly\.once.*--once needs")
        self.assertEqual(outcome(second), RAN)

        self.db.delete("nightly.once")
        set_role(self.node, "cron", locks, {"prefix": "nightly.once", "access": "write"})
        self.assertEqual(outcome(self.machine(token=token)), RAN)

    def test_a_lock_that_is_held_without_a_marker_is_reported(self):
        with self.db.lock("nightly", ttl="1h", value="yesterday"):
            self.assert_fails(self.machine(times=["--ttl=1h"]), 1, 'the holder is "yesterday"; the job is skipped')
        self.assertIsNone(self.db.get("nightly.once"))

    def test_a_marker_that_never_expires_is_reported(self):
        with self.before_its_marker() as first:
            self.db.put("nightly.once", "")
        for program in first, self.machine():
            self.assert_fails(program, 1, "never expires")
        advice = shlex.split(first.lines[0].partition("run: holdfast ")[2])
        run(*advice, env=self.environment, check=True)
        self.assertEqual(outcome(self.machine()), RAN)

    def test_a_marker_that_appears_after_the_first_look_counts(self):
        with self.before_its_marker() as program:
            self.db.put("nightly.once", "", ttl="1h")
        self.assertEqual(outcome(program), SILENT)
        self.assertEqual(self.db.count("nightly/"), 0)

    def test_a_machine_that_has_lost_the_lock_creates_no_marker(self):
        with self.before_its_marker() as program:
            self.db.delete_prefix("nightly/")
        self.assert_fails(program, 3, "the lock was lost")
        self.assertIsNone(self.db.get("nightly.once"))

    def test_the_job_runs_if_the_marker_was_written_but_the_call_timed_out(self):
        keys = []

        def lose_the_first_calls_responses(send, key):
            keys.append(key)
            response = send()
            return None if key == keys[0] else response

        program = self.machine(self.proxy(lose_the_first_calls_responses), times=["--ttl=1h"])
        self.assertEqual(outcome(program), RAN)
        self.assertEqual(self.db.get("nightly.once").version, 1)

    def test_an_unanswered_write_ends_at_a_signal_or_after_the_ttl_and_cannot_arrive_later(self):
        for ttl in "1h", "8s":
            with self.subTest(ttl):
                writes = []
                program = self.machine(self.proxy(lambda send, _, to=writes: to.append(send)), times=[f"--ttl={ttl}"])
                wait_for("the marker's write arrives", writes.copy)
                if ttl == "1h":
                    program.send_signal(signal.SIGTERM)
                self.assert_fails(program, 4, "the job has not run here")
                self.assertFalse(writes[0]().json()["succeeded"])
                self.assertEqual(self.db.count("nightly"), 0)

    def test_an_unreachable_cluster_is_an_error(self):
        nobody = f"--endpoints=127.0.0.1:{self.cluster.ports.take()}"
        self.assert_fails(self.machine(nobody, times=["--timeout=200ms"]), 3, "^holdfast: ")

    def test_wrong_usage_is_refused(self):
        self.assert_fails(self.machine(job=()), 2, "--once needs a command")
        for flag in "--wait=1ms", "--limit=2":
            self.assert_fails(self.machine(flag), 2, "leave out --wait and --limit")
        for once in "0", "999ms", "9000000001s":
            self.assert_fails(self.machine(once=once), 2, "--once")
        self.assertEqual(run("lock", "show", "nightly", "--once=1m", env=self.environment).returncode, 2)
        self.assertEqual(self.db.count("nightly"), 0)
        self.assertEqual(outcome(self.machine(once="9000000000s")), RAN)


class ThreeMachines(unittest.TestCase):
    def test_the_job_runs_exactly_once_although_the_leader_is_killed(self):
        def machine(first, delay_s):
            time.sleep(delay_s)
            endpoints = ",".join(node.url for node in cluster.nodes[first:] + cluster.nodes[:first])
            words = "lock", "nightly", "--once=1h", f"--endpoints={endpoints}", *LONG_TIMES, *JOB
            ended = subprocess.run([PROGRAM, *words], capture_output=True, text=True, timeout=HANG_S, check=False)
            return ended.returncode, (ended.stdout + ended.stderr).strip()

        def kill_at(node, revision):
            wait_for(f"the leader has revision {revision}", lambda: node.status()["revision"] >= revision, every=0.001)
            node.kill()

        cluster = self.enterContext(Cluster(3, environment=DEFAULT_TIMEOUTS))
        db = self.enterContext(cluster.client())
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(3))
        for number in range(env_int("HOLDFAST_ONCE_ROUNDS", 5)):
            leader = cluster.wait_ready()
            revision = leader.status()["revision"]
            # Machines start together, during the election, or after the job.
            runs = [pool.submit(machine, i, random.uniform(0, random.choice([0, 0.03, 0.6]))) for i in range(3)]
            # The first three revisions are usually the lock, the marker and the release.
            kill_at(leader, revision + number % 4)
            self.assertEqual(sorted(each.result() for each in runs), [SILENT, SILENT, RAN], f"round {number}")
            leader.start()
            db.delete("nightly.once")  # stands for the job's period


if __name__ == "__main__":
    main()
