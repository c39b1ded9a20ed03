#!/usr/bin/env python3
"""No client loses a job to a full store of responses, fills that store, or leaves a job claimed.

The calls are those of cases.txt, and the runners of test_cases.py make them with each client.
"""

import contextlib
import copy
import http.server
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import types
import unittest

from test_cases import c_runner, command_line_runner, javascript_runner, python_runner

from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, Cluster, SharedCluster, holdfast, main, wait_for
from support.commands import Program, run

RUNNERS = [command_line_runner, c_runner, python_runner] + [javascript_runner] * bool(shutil.which("node"))
KEY, LARGE = "Idempotency-Key", "x" * 2000
SET, GET = {"type": "set", "key": "a", "value": "1"}, {"type": "get", "key": "a"}
DELETES = [{"type": "delete", "key": "a"}, {"type": "delete_prefix", "prefix": "a/"}]

KEEP_THEIR_KEY = [
    ("pop", {"prefix": "jobs/"}),
    ("pop", {"prefix": "jobs/", "to": "claims/", "ttl": "1h"}),
    ("add", {"key": "n", "by": "1"}),
    ("append", {"prefix": "jobs/", "value": "job"}),
    ("batch", {"operations": [GET, SET]}),
    ("batch", {"operations": [{"type": "list", "prefix": "a/"}, *DELETES]}),
    ("txn", {"if": [{"key": "a", "exists": True}], "then": [SET], "else": [GET]}),
]
GO_WITHOUT = [
    ("put", {"key": "a", "value": "1"}),
    ("touch", {"key": "a", "ttl": "1h"}),
    ("delete", {"key": "a"}),
    ("delete_prefix", {"prefix": "a/"}),
    ("batch", {"operations": [SET, {"type": "touch", "key": "a", "ttl": "1h"}, *DELETES]}),
    ("txn", {"if": [{"key": "a", "exists": False}], "then": [SET], "else": DELETES}),
    ("lock", {"name": "lock", "ttl": "1m", "wait": "0s"}),
]


def error(code, outcome, status=429):
    details = {"code": code, "message": code, "hint": "", "retryable": status == 429, "outcome": outcome}
    return status, json.dumps({"error": details}).encode()


class Relay(http.server.ThreadingHTTPServer):
    """Passes requests on to a node.  Each of the next writes goes to a function of `faults` instead.

    Such a function gets one that forwards the write.  It returns a status and a body, or None to hang up."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def relay(self):
            def forward():
                response = self.server.node.request(self.command, self.path, body, headers)
                return response.status, response.body

            body, headers = self.rfile.read(int(self.headers.get("Content-Length", 0))), dict(self.headers)
            is_write = self.command != "GET"
            if is_write:
                self.server.keys.append(self.headers[KEY])
            if response := self.server.faults.pop(0)(forward) if is_write and self.server.faults else forward():
                with contextlib.suppress(OSError):
                    self.wfile.write(
                        b"HTTP/1.1 %d -\r\nContent-Type: application/json\r\nConnection: close\r\n"
                        b"Content-Length: %d\r\n\r\n%s" % (response[0], len(response[1]), response[1])
                    )

        do_GET = do_PUT = do_POST = do_DELETE = relay

        def log_message(self, *_):
            pass

    def __init__(self, node):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.node, self.url = node, f"http://127.0.0.1:{self.server_port}"
        self.faults, self.keys = [], []
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def client(self):
        return holdfast.Client(self.url, timeout=HANG_S)


class OneNode(SharedCluster):
    NODES = 1
    ENVIRONMENT = STABLE_LEADER

    def setUp(self):
        self.node = self.cluster.nodes[0]
        self.node.request("DELETE", "/kv?prefix=", headers={"Holdfast-All-Keys": "true"})
        self.relay = self.enterContext(Relay(self.node))

    def add_job(self, value="job"):
        self.assertEqual(self.node.put("jobs/1", value.encode()).status, 200)

    def count(self, prefix):
        return self.node.request("GET", f"/kv?prefix={prefix}&count_only").json()["count"]

    def is_stored(self, key):
        """A stored response makes the node refuse any other request with its key."""
        return self.node.request("DELETE", "/kv/other", None, {KEY: key}).code() == "idempotency_key_reused"

    def expect_freed(self):
        wait_for("the first write's response is freed", lambda: not self.is_stored(self.relay.keys[0]))


class AllClients(OneNode):
    def each_client(self, check):
        for runner in RUNNERS:
            with self.subTest(runner.__name__), runner(self.relay) as call:
                check(call)

    def keys_after_a_refusal(self, call, name, arguments):
        self.relay.keys, self.relay.faults = [], [lambda _: error("too_many_idempotency_keys", "not_applied")]
        result = call(name, copy.deepcopy(arguments))
        self.assertFalse(isinstance(result, dict) and "error" in result, (name, arguments, result))
        self.assertIsNotNone(self.relay.keys[0])
        return self.relay.keys[:2]

    def test_a_write_whose_response_holds_data_keeps_its_key(self):
        def check(call):
            for case in KEEP_THEIR_KEY:
                first, second = self.keys_after_a_refusal(call, *case)
                self.assertEqual(first, second, case)

        self.each_client(check)

    def test_other_writes_go_without_their_key(self):
        def check(call):
            for case in GO_WITHOUT:
                self.assertIsNone(self.keys_after_a_refusal(call, *case)[1], case)

        self.each_client(check)

    def test_a_pop_gets_its_job_although_a_refusal_and_a_lost_response_come_first(self):
        def check(call):
            for loss in None, error("overloaded", "applied"):
                self.add_job()
                self.relay.faults = [
                    lambda _: error("too_many_idempotency_keys", "not_applied"),
                    lambda forward, loss=loss: forward() and loss,
                ]
                self.assertEqual(call("pop", {"prefix": "jobs/"}).get("value"), "job")

        self.each_client(check)

    def test_a_client_frees_a_large_response_before_it_ends_and_sends_nothing_for_a_small_one(self):
        for runner in RUNNERS:
            for value in "small", LARGE:
                with self.subTest(runner.__name__, size=len(value)):
                    self.add_job(value)
                    self.relay.keys = []
                    with runner(self.relay) as call:
                        self.assertEqual(call("pop", {"prefix": "jobs/"})["value"], value)
                    for thread in threading.enumerate():
                        if thread.name == "holdfast":
                            thread.join()
                    key, *later = self.relay.keys
                    if value == LARGE:
                        self.expect_freed()
                    else:
                        self.assertTrue(self.is_stored(key))
                    self.assertEqual({*later}, {None} if value == LARGE else set())

    def test_a_python_program_frees_a_large_response_without_closing_its_client(self):
        self.add_job(LARGE)
        script = f"import holdfast; holdfast.Client('{self.relay.url}', timeout={HANG_S}).pop('jobs/'); 1 / 0"
        Program(self.cluster.client_environment(), sys.executable, "-c", script).wait_end()
        self.assertEqual(self.count("jobs/"), 0)
        self.expect_freed()


class CommandLine(OneNode):
    def launch(self, *words, **options):
        program = Program(None, PROGRAM, *words, f"--endpoints={self.relay.url}", f"--timeout={HANG_S}s", **options)
        self.addCleanup(program.end)
        return program

    def hold_next_write(self, is_applied):
        """The write gets no response.  Returns an object whose `forward` is set once the write has arrived."""
        held, is_over = types.SimpleNamespace(forward=None), threading.Event()
        self.addCleanup(is_over.set)

        def hold(forward):
            if is_applied:
                forward()
            held.forward = forward
            is_over.wait()

        self.relay.faults.append(hold)
        return held

    def claim(self):
        lease = self.node.request("POST", "/leases", '{"ttl":"1h"}').json()["lease"]
        return "batch", "pop", "jobs/", "to=claims/", f"lease={lease}"

    def interrupt(self, words, is_applied, number=signal.SIGTERM):
        self.add_job()
        held, program = self.hold_next_write(is_applied), self.launch(*words)
        wait_for("the pop arrives", lambda: held.forward)
        program.send_signal(number)
        self.assertEqual(program.wait_end(), -number)
        return held, program

    def test_an_interrupted_pop_gives_its_claim_back(self):
        for number in signal.SIGTERM, signal.SIGHUP:
            if signal.getsignal(number) != signal.SIG_IGN:
                self.interrupt(self.claim(), True, number)
                self.assertEqual((self.count("jobs/"), self.count("claims/")), (1, 0))

    def test_an_interrupted_pop_is_not_applied_later(self):
        for words in self.claim(), ("batch", "pop", "jobs/"):
            held, _ = self.interrupt(words, False)
            self.assertEqual(held.forward()[0], 422)
            self.assertEqual((self.count("jobs/"), self.count("claims/")), (1, 0))

    def test_an_interrupted_pop_prints_the_job_that_it_has_deleted(self):
        _, program = self.interrupt(("batch", "pop", "jobs/", "--output=json"), True)
        self.assertEqual(json.loads(program.lines[0])["results"][0]["value"], "job")

    def test_an_interrupted_pop_with_the_users_key_can_be_repeated(self):
        words = *self.claim(), "--idempotency-key=mine"
        self.interrupt(words, True)
        self.assertEqual((self.launch(*words).wait_end(), self.count("claims/")), (0, 1))

    def test_a_second_signal_ends_a_pop_that_cannot_be_settled(self):
        pop, settlement, program = self.hold_next_write(False), self.hold_next_write(False), self.launch(*self.claim())
        for held in pop, settlement:
            wait_for("the write arrives", lambda held=held: held.forward)
            program.terminate()
        wait_for("a signal is late enough to count", lambda: program.terminate() or program.poll() is not None)
        self.assertEqual((program.wait_end(), program.lines), (-signal.SIGTERM, []))

    def test_signals_that_arrive_together_count_as_one(self):
        self.add_job()
        held, program = self.hold_next_write(True), self.launch(*self.claim())
        wait_for("the pop arrives", lambda: held.forward)
        for number in signal.SIGSTOP, signal.SIGINT, signal.SIGTERM, signal.SIGCONT:
            program.send_signal(number)
        program.wait_end()
        self.assertEqual((self.count("jobs/"), self.count("claims/")), (1, 0))

    def test_a_pop_that_fails_with_an_unknown_outcome_gives_its_claim_back(self):
        self.add_job()
        self.relay.faults = [lambda forward: forward() and None, lambda _: error("forbidden", "not_applied", 403)]
        self.assertEqual(self.launch(*self.claim()).wait_end(), 4)
        self.assertEqual((self.count("jobs/"), self.count("claims/")), (1, 0))

    def test_the_shell_frees_a_large_response_before_it_reads_on(self):
        self.add_job(LARGE)
        shell = self.launch("shell", stdin=subprocess.PIPE)
        self.addCleanup(shell.stdin.close)
        print("batch pop jobs/", file=shell.stdin, flush=True)
        shell.prints(r"revision \d+")
        self.expect_freed()

    def test_a_command_that_cannot_print_frees_its_response(self):
        self.add_job(LARGE)
        reader, writer = os.pipe()
        os.close(reader)
        with open(writer, "wb") as output:
            words = [PROGRAM, "batch", "pop", "jobs/", f"--endpoints={self.relay.url}", f"--timeout={HANG_S}s"]
            self.assertNotEqual(subprocess.call(words, stdout=output, stderr=subprocess.DEVNULL, timeout=HANG_S), 0)
        self.expect_freed()


class FullStore(unittest.TestCase):
    def test_a_pop_is_refused_and_its_job_stays(self):
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            node.put("jobs/1", b"x" * 2**20)
            gets = json.dumps({"operations": [{"type": "get", "key": "jobs/1"}] * 4})
            codes = [node.request("POST", "/batch", gets, {KEY: str(i)}).code() for i in range(17)]
            self.assertEqual(codes[-1], "too_many_idempotency_keys")

            def refusal():  # a slow machine can time out before it answers
                done = run("batch", "pop", "jobs/", f"--endpoints={node.url}", "--timeout=2s")
                self.assertNotEqual(done.returncode, 0)
                return done.returncode == 3 and "idempotency keys" in done.stderr

            wait_for("the pop is refused", refusal)
            self.assertEqual(node.get("jobs/1").status, 200)
            self.assertEqual(run("put", "a", "1", f"--endpoints={node.url}", f"--timeout={HANG_S}s").returncode, 0)


if __name__ == "__main__":
    main()
