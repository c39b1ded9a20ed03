#!/usr/bin/env python3
"""Twenty processes increment a counter outside the cluster under a lock, and are paused and killed.

The counter refuses tokens below the largest it has seen. No increment may be lost, no token may be
used twice, and a client that is refused must already know that it has lost the lock.

HOLDFAST_FENCING_ROUNDS: each pauses a holder, and kills a holder, a waiter or the leader (1).
"""

import contextlib
import os
import random
import signal
import socketserver
import subprocess
import sys
import threading
import unittest

from support.cluster import Cluster, env_int, main, wait_for

WORKERS = 20
TTL_S = 4
WORKER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "fenced_worker.py")


class Session(socketserver.StreamRequestHandler):
    def handle(self):
        with contextlib.suppress(ConnectionError):
            for line in self.rfile:
                pid, token, verb, value = line.decode().split()
                with self.server.mutex:
                    response = self.server.serve(int(pid), int(token), verb, int(value))
                self.wfile.write(f"{response}\n".encode())


class Counter(socketserver.ThreadingTCPServer):
    daemon_threads, request_queue_size = True, 2 * WORKERS

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Session)
        self.mutex = threading.Lock()
        self.value = self.token = self.refused = 0
        self.problems, self.clients = [], set()
        self.trap = None  # called with the next reader's pid, before it can write

    def serve(self, pid, token, verb, value):
        if verb == "overlap":
            self.problems.append(f"token {token} was still held after {self.token} was granted")
        if token < self.token:
            self.refused += verb == "write"
            return "stale"
        if verb == "read":
            if token == self.token:
                self.problems.append(f"token {token} was granted twice")
            self.token = token
            self.clients.add(pid)
            if self.trap and self.trap(pid):
                self.trap = None
        else:
            if value != self.value + 1:
                self.problems.append(f"token {token} wrote {value} over {self.value}")
            self.value = value
        return self.value


class Fencing(unittest.TestCase):
    def start_worker(self):
        command = [sys.executable, WORKER, str(self.counter.server_address[1]), str(TTL_S)]
        process = subprocess.Popen(command, env=self.cluster.client_environment())
        self.workers[process.pid] = process

    def kill_worker(self, pid):
        with self.counter.mutex:
            worker = self.workers.pop(pid)
        worker.kill()
        return worker.wait()

    def progress(self):
        target = self.counter.value + WORKERS
        wait_for("the counter grows", lambda: self.counter.value >= target, progress=lambda: self.counter.value)

    def pause_holder(self):
        """Stops a worker between its read and its write."""
        caught = []

        def trap(pid):
            if pid in self.workers:
                os.kill(pid, signal.SIGSTOP)
                os.waitid(os.P_PID, pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
                caught.append(pid)
            return caught

        self.counter.trap = trap
        return wait_for("a worker reads", lambda: caught)[0]

    def run_round(self, i):
        paused = {self.pause_holder()}
        if i % 3 == 2:
            paused.add(random.choice(list(self.workers)))
            for pid in paused:
                os.kill(pid, signal.SIGSTOP)
        self.progress()
        refused = self.counter.refused
        for pid in paused:
            os.kill(pid, signal.SIGCONT)
        wait_for("the stale write is refused", lambda: self.counter.refused > refused)
        if i % 3 == 2:
            leader = self.cluster.wait_leader()
            leader.kill()
            leader.start()
        else:
            pid = random.choice(list(self.workers)) if i % 3 else self.pause_holder()
            self.assertEqual(self.kill_worker(pid), -signal.SIGKILL)
            self.start_worker()
        self.progress()

    def test_no_stale_write_is_accepted(self):
        self.workers = {}
        with Cluster(3) as self.cluster, Counter() as self.counter:
            counter = self.counter
            self.cluster.wait_ready()
            threading.Thread(target=counter.serve_forever, args=[0.05], daemon=True).start()
            try:
                for _ in range(WORKERS):
                    self.start_worker()
                wait_for(
                    "each worker had the lock",
                    lambda: len(counter.clients) == WORKERS,
                    progress=lambda: len(counter.clients),
                )
                for i in range(env_int("HOLDFAST_FENCING_ROUNDS", 1)):
                    self.run_round(i)
            finally:
                statuses = {self.kill_worker(pid) for pid in list(self.workers)}
                counter.shutdown()
            print(
                f"{counter.value} increments by {len(counter.clients)} processes, "
                f"{counter.refused} stale writes refused"
            )
            self.assertEqual(counter.problems, [])
            self.assertEqual(statuses, {-signal.SIGKILL}, "no worker ended by itself")


if __name__ == "__main__":
    main()
