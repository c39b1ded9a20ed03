"""Checks that clients which wait on a node go on whenever a majority does.

Before the faults of a round begin, a watch and a transaction wait for one key on every node.  Once the faults are
steady, that key is written.  If that succeeds, each of those requests must end: with the key, or with an error that
sends its client to another node."""

import contextlib
import http.client
import json
import threading

from chaos_members import ATTEMPT_S
from support.cluster import wait_for
from support.watcher import Watch

RELEASED = "waiting clients went on"
WAIT_S = 600  # the longest that a node allows


def watch(node, key):
    # A node that is catching up may begin the watch only after the key was written.
    with Watch(node, node.cluster.client_headers, WAIT_S, key=key, initial="") as stream:
        if stream.status == 200:
            stream.next()


def transaction(node, key):
    node.request("POST", f"/txn?wait={WAIT_S}s", json.dumps({"if": [{"key": key, "exists": True}]}), timeout=WAIT_S)


class Waiter(threading.Thread):
    def __init__(self, wait, node, key):
        super().__init__(daemon=True, name=f"a {wait.__name__} on {node.name}")
        self.wait, self.node, self.key = wait, node, key
        self.start()

    def run(self):
        with contextlib.suppress(OSError, http.client.HTTPException, ValueError):
            self.wait(self.node, self.key)


class Waiters:
    def __init__(self, run):
        self.run, self.key = run, f"awaited/{run.rounds}"
        self.waiters = [
            Waiter(wait, node, self.key) for node in run.cluster.data_nodes() for wait in (watch, transaction)
        ]

    def write_through(self, node):
        with contextlib.suppress(OSError, http.client.HTTPException):
            return node.put(self.key, b"", f"?timeout={ATTEMPT_S}s", ATTEMPT_S + 1).status == 200
        return False

    def stuck(self):
        """A client that cannot reach its node has to notice that by itself."""
        return [waiter.name for waiter in self.waiters if waiter.is_alive() and not waiter.node.may_hang()]

    def expect_to_go_on(self, ready_nodes):
        if not any(map(self.write_through, ready_nodes[:1])):
            return
        try:
            wait_for("the waiting clients go on", lambda: not self.stuck(), seconds=self.run.step_s)
            self.run.count(RELEASED, len(self.waiters))
        except AssertionError:
            self.run.problem(f"a majority has written {self.key}, but these still wait for it: {self.stuck()}")
