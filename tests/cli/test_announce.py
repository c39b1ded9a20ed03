#!/usr/bin/env python3
"""`holdfast announce` keeps a key while a check passes.  test_discovery_recipe.py has the outage of a majority.

HOLDFAST_ANNOUNCERS is the number of processes whose passing checks must make no revision (default: 3)."""

import fcntl
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import time
import unittest

from support import ram_disk
from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import HANG_S, PATIENT, PROGRAM, Cluster, SharedCluster, env_int, main, wait_for
from support.commands import Program, check_interval_ms, run

setUpModule = ram_disk.use_in_module

ANNOUNCERS = env_int("HOLDFAST_ANNOUNCERS", 3)
LONG_TIMEOUT = f"--timeout={HANG_S}s"


def frequent():
    """The flags for a test that any single check may fail, by being slow."""
    return f"--interval={check_interval_ms(200)}ms", "--failures=1000", "--ttl=1h"


def exists(pid):
    return os.path.exists(f"/proc/{pid}")


class Announcing(unittest.TestCase):
    def setUp(self):
        self.db = self.enterContext(self.cluster.client())
        self.key = self.id().rpartition(".")[2]
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def announce(self, *words, key=None, value="up", timeout=LONG_TIMEOUT, **variables):
        environment = self.cluster.client_environment() | variables
        program = Program(
            environment, os.path.abspath(PROGRAM), "announce", key or self.key, value, timeout, *words, cwd=self.folder
        )
        self.addCleanup(program.end)
        return program

    def words_in(self, name):
        path = self.folder / name
        return path.read_text().split() if path.exists() else []

    def wait_runs(self, name="runs"):
        """Waits until a check has added three more words to the file."""
        before = len(self.words_in(name))
        wait_for("the check runs", lambda: len(self.words_in(name)) >= before + 3)

    def wait_value(self, value):
        wait_for(f"the value is {value}", lambda: getattr(self.db.get(self.key), "text", None) == value)

    def assert_stops(self, program, number=signal.SIGTERM):
        program.send_signal(number)
        self.assertEqual(program.wait_end(), 0, program.lines)


class WithTokens(Announcing, SharedCluster):
    NODES = 1

    @classmethod
    def start(cls):
        cls.cluster.extra, cls.cluster.token = ("--auth", f"--root-token-file={root_file(cls.cluster)}"), ROOT
        cls.cluster.start()

    def announce(self, *words, token=ROOT, **more):
        return super().announce(*words, HOLDFAST_TOKEN=token, **more)


class OneNode(WithTokens):
    def test_a_failure_is_printed_with_its_status_and_last_line(self):
        check = "echo first; printf 'so\\tbad\\r\\n\\n' >&2; exit 7"
        program = self.announce("--interval=1h", "--failures=1", "--", "sh", "-c", check)
        program.prints(rf'unlisted {self.key}: the check failed with the status 7: "so\\tbad"')

    def test_the_key_follows_the_check(self):
        program = self.announce(f"--interval={check_interval_ms(200)}ms", "--ttl=1h", "--", "cat", "up")
        self.follow_file()
        self.follow_file()
        program.prints(f'listed {self.key}: "fine"')
        program.prints(f"unlisted {self.key}: .*")

    def follow_file(self):
        (self.folder / "up").write_text("fine")
        self.wait_value("up")
        (self.folder / "up").unlink()
        self.wait_value(None)

    def test_only_failures_in_a_row_remove_the_key(self):
        expected = [
            {"state": "listed", "key": self.key, "reason": "", "output": "1"},
            {"state": "unlisted", "key": self.key, "reason": "the check failed with the status 1", "output": "5"},
        ]
        # A slow check is one more failure, and nothing reports it.  So only the longest interval can prove a fault.
        for interval in "300ms", "3s", "20s":
            check = f"echo >> {interval}; n=$(wc -l < {interval}); echo $n; [ $n = 1 ] || [ $n = 3 ]"
            program = self.announce(f"--interval={interval}", "--ttl=1h", "--output=json", "--", "sh", "-c", check)
            program.prints('.*"unlisted".*')
            self.assert_stops(program)
            if (printed := [json.loads(line) for line in program.lines]) == expected:
                break
        self.assertEqual(printed, expected)

    def test_a_check_that_hangs_fails_and_no_check_leaves_processes(self):
        interval = f"--interval={check_interval_ms(300)}ms"
        hanging = self.announce(interval, "--", "sh", "-c", "sleep 3600 & echo $! >> hung; wait")
        for name, redirection in ("left", ""), ("detached", ">/dev/null 2>&1"):
            check = f"sleep 3600 {redirection} & echo $! >> {name}"
            self.announce(*frequent(), "--", "sh", "-c", check, key=self.key + name)
        hanging.prints(rf"unlisted {self.key}: the check took more than \d.*s")
        for name in "hung", "left", "detached":
            self.wait_runs(name)
            wait_for("the first process ends", lambda name=name: not exists(self.words_in(name)[0]))
        self.assert_stops(hanging)
        wait_for("the last process ends", lambda: not exists(self.words_in("hung")[-1]))

    def test_a_full_pipe_delays_neither_the_removal_nor_the_exit(self):
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, writer)
        os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
        flags = f"--interval={check_interval_ms(200)}ms", "--ttl=1h", LONG_TIMEOUT
        program = subprocess.Popen(
            [PROGRAM, "announce", self.key, "up", *flags, "--", "cat", self.folder / "up"],
            env=self.cluster.client_environment() | {"HOLDFAST_TOKEN": ROOT},
            stdout=writer,
            stderr=writer,
        )
        self.addCleanup(program.wait)
        self.addCleanup(program.kill)
        self.follow_file()
        (self.folder / "up").touch()
        self.wait_value("up")
        program.terminate()
        self.assertEqual((program.wait(HANG_S), self.db.get(self.key)), (0, None))

    def test_the_user_signals_have_no_effect_during_a_check_or_after_it(self):
        os.mkfifo(self.folder / "gate")
        program = self.announce("--interval=1h", "--failures=1", "--", "sh", "-c", "echo 1 > runs; read x < gate")
        wait_for("the check runs", lambda: self.words_in("runs"))
        for step in lambda: (self.folder / "gate").write_text("\n"), lambda: self.assert_stops(program):
            program.send_signal(signal.SIGUSR1)
            program.send_signal(signal.SIGUSR2)
            status = pathlib.Path(f"/proc/{program.pid}/status")
            wait_for("the signals arrive", lambda status=status: re.search(r"ShdPnd:\s0+\n", status.read_text()))
            self.assertIsNone(program.poll())
            step()
            wait_for("the result is printed", lambda: program.lines)
            self.assertEqual(program.lines[0], f"listed {self.key}")

    def test_a_key_without_a_lease_is_taken_back_or_removed(self):
        program = self.announce("--interval=200ms", "--ttl=1h")
        self.wait_value("up")
        self.db.put(self.key, "plain")
        self.wait_value("up")
        self.assert_stops(program)
        self.assertNotIn(f"replaced {self.key}", program.lines)
        self.db.put(self.key, "plain")
        self.announce("--interval=1h", "--failures=1", "--", "false").prints("unlisted .*")
        self.assertIsNone(self.db.get(self.key))

    def test_long_output_does_not_block_the_check_and_its_last_line_is_cut(self):
        for size in 200, 201:
            program = self.announce("--interval=1h", "--", "sh", "-c", f"seq 100000; cat; printf %0{size}d 0")
            program.prints(f'listed {self.key}: "0{{200}}"')
            self.assert_stops(program)

    def test_a_deleted_key_and_a_revoked_lease_are_replaced(self):
        self.announce("--interval=200ms", "--ttl=1h")
        self.wait_value("up")
        lease = self.db.get(self.key).lease
        self.db.delete(self.key)
        self.wait_value("up")
        self.assertEqual(self.db.get(self.key).lease, lease)
        self.db.request("DELETE", f"/leases/{lease}")
        self.wait_value("up")

    def test_a_signal_removes_the_key_at_once_and_a_kill_after_the_ttl(self):
        for number in signal.SIGTERM, signal.SIGINT:
            program = self.announce("--interval=1h", "--ttl=1h", "--", "true")
            program.prints(f"listed {self.key}")
            self.assert_stops(program, number)
            self.assertEqual((self.db.get(self.key), program.lines[1:]), (None, [f"unlisted {self.key}"]))
        program = self.announce("--ttl=2s")
        program.prints(f"listed {self.key}")
        program.end()
        self.wait_value(None)

    def test_a_signal_does_not_wait_for_the_check(self):
        program = self.announce("--interval=1h", "--", "sh", "-c", "trap '' TERM; echo $$ > runs; sleep 3600")
        (pid,) = wait_for("the check runs", lambda: self.words_in("runs"))
        self.assert_stops(program)
        wait_for("the check ends", lambda: not exists(pid))

    def test_a_successor_takes_over_at_its_first_pass_and_keeps_the_key(self):
        old = self.announce(*frequent(), "--", "sh", "-c", "echo $$ >> old", value="old")
        self.wait_value("old")
        new = self.announce(*frequent(), "--", "sh", "-c", "echo $$ >> runs; test -e up", value="new")
        self.wait_runs()
        self.assertEqual(self.db.get(self.key).text, "old")
        (self.folder / "up").touch()
        old.prints(f"replaced {self.key}")
        new.prints(f"listed {self.key}")
        self.wait_runs("old")
        self.assert_stops(old)
        self.assertEqual((self.db.get(self.key).text, self.db.get(self.key).version), ("new", 2))
        self.assertEqual((len(old.lines), len(new.lines)), (2, 1))

    def test_a_failing_check_does_not_remove_the_key_of_another(self):
        self.db.put(self.key, "other", lease=self.db.request("POST", "/leases", {"ttl": "1h"})["lease"])
        program = self.announce("--interval=1h", "--failures=1", "--", "false")
        program.prints(f"replaced {self.key}: the check failed .*")
        self.assert_stops(program)
        self.assertEqual(self.db.get(self.key).text, "other")

    def test_a_refusal_ends_it_only_before_its_first_write(self):
        node = self.cluster.nodes[0]
        reads, writes = ({"prefix": self.key, "access": access} for access in ("read", "write"))
        set_role(node, "web", reads)
        token = make_token(node, "web", "web")["token"]
        for wrong, message in (token, "write"), (ROOT + "x", "token"):
            program = self.announce(token=wrong)
            self.assertEqual(program.wait_end(), 2)
            self.assertIn(message, program.lines[0])
        set_role(node, "web", writes)
        program = self.announce("--interval=200ms", "--ttl=2s", token=token)
        program.prints(f"listed {self.key}")
        set_role(node, "web", reads)
        program.prints("holdfast: .*write.*; trying again")
        set_role(node, "web", writes)
        self.wait_value("up")

    def test_a_check_that_cannot_be_run_ends_it(self):
        for check, status, cause in ("./missing", 127, "No such file"), ("/dev/null", 126, "Permission denied"):
            program = self.announce("--interval=1h", "--", check)
            self.assertEqual(program.wait_end(), status)
            self.assertRegex(program.lines[0], f"the check cannot be run.*{check}: {cause}")
        self.assertIsNone(self.db.get(self.key))

    def test_wrong_arguments_are_refused(self):
        environment = self.cluster.client_environment() | {"HOLDFAST_TOKEN": ROOT}
        for words, message in (
            ("k -- true", "a key and a value"),
            ("k -- test 1", "a key and a value"),
            ("k v true", "-- before a check"),
            ("k v curl -fsS x", "before the program to run"),
            ("k v curl -z x", "before a program to run"),
            ("k v --", "-- before a check"),
            ("k -", "a key and a value"),
            ("k v --failures=1", "needs a check"),
            ("k v --failures=0 -- true", "--failures"),
            ("k v --failures=1001 -- true", "--failures"),
            ("k v --interval=99ms", "--interval"),
            ("k v --interval=61m", "--interval"),
            ("k v --ttl=999ms", "--ttl"),
            ("k" * 8193 + " v", "key"),
        ):
            with self.subTest(words[:40]):
                done = run("announce", *words.split(), env=environment)
                self.assertEqual(done.returncode, 2)
                self.assertIn(message, done.stderr)
        self.assertIn("not available in the shell", run("shell", input="announce k v\n", env=environment).stderr)
        self.announce("--interval=100ms", "--ttl=1s").prints(f"listed {self.key}|.*; trying again")


class OwnCluster(Announcing):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3 if ANNOUNCERS > 3 else 1, environment=PATIENT))
        super().setUp()

    def test_it_starts_while_the_cluster_is_down(self):
        for node in self.cluster.nodes:
            node.kill()
        program = self.announce("--interval=1h", timeout="--timeout=2s")
        program.prints("holdfast: .*; trying again")
        for node in self.cluster.nodes:
            node.start()
        program.prints(f"listed {self.key}")

    def test_passing_checks_make_no_revision(self):
        flags = frequent() if ANNOUNCERS <= 3 else ()
        programs = []
        for i in range(ANNOUNCERS):
            programs.append(self.announce(*flags, "--", "sh", "-c", f"echo $$ >> {i}", key=f"many/{i}"))
            programs[-1].prints(f"listed many/{i}")
        revision = self.db.put("before", "")
        groups = {"an announce": programs, "a node": [node.process for node in self.cluster.nodes]}
        began, before = time.monotonic(), {name: usage(group) for name, group in groups.items()}
        for i in 0, ANNOUNCERS - 1:
            self.wait_runs(str(i))
        elapsed = time.monotonic() - began
        for name, group in groups.items():
            own, children, memory = usage(group)
            print(
                f"{name}: {(own - before[name][0]) / elapsed:.3%} of a core, and its children"
                f" {(children - before[name][1]) / elapsed:.3%}; {memory:.0f} KiB; over {elapsed:.0f} s"
            )
        self.assertEqual((self.db.count("many/"), self.db.put("after", "")), (ANNOUNCERS, revision + 1))
        self.assertEqual([line for program in programs for line in program.lines if line.startswith("unlisted")], [])


class WrongToken(WithTokens):
    """Has a node of its own, because it reaches the limit for its address."""

    def test_its_retries_stay_below_the_limit_for_wrong_tokens(self):
        def doctor():
            return run("doctor", LONG_TIMEOUT, env=self.cluster.client_environment() | {"HOLDFAST_TOKEN": ROOT}).stdout

        (node,) = self.cluster.nodes
        set_role(node, "web", {"prefix": self.key, "access": "write"})
        token = make_token(node, "web", "web")["token"]
        program = self.announce("--interval=200ms", "--ttl=4s", token=token)
        program.prints(f"listed {self.key}")
        self.db.request("DELETE", "/auth/tokens/web")
        program.prints("holdfast: .*; trying again")
        self.wait_value(None)
        self.assertNotIn("wrong tokens", doctor())

        def is_reported():
            for _ in range(21):
                node.request("GET", "/kv/a", None, {"Authorization": f"Bearer {token}"})
            return "wrong tokens a minute); give it a valid token" in doctor()

        wait_for("doctor reports a client that insists", is_reported)


def usage(processes):
    """The averages of the processor's seconds, those of ended children, and the proportional memory in KiB."""
    rows = []
    for process in processes:
        proc = pathlib.Path(f"/proc/{process.pid}")
        ticks = [int(word) for word in (proc / "stat").read_text().rpartition(")")[2].split()[11:15]]
        memory = int((proc / "smaps_rollup").read_text().partition("Pss:")[2].split()[0])
        rows.append((sum(ticks[:2]) / os.sysconf("SC_CLK_TCK"), sum(ticks[2:]) / os.sysconf("SC_CLK_TCK"), memory))
    return [sum(column) / len(rows) for column in zip(*rows)]


if __name__ == "__main__":
    main()
