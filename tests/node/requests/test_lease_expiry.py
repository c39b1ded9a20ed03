#!/usr/bin/env python3
"""A lease never ends before its time, and ends soon after it in a healthy cluster.

Holders renew leases and touch keys at random nodes, often at the last moment, and note what they were promised.
A watch at each node notes when their keys are deleted. Each round is one fault.

HOLDFAST_LEASE_ROUNDS: the number of faults (4). With more than ten, pauses last up to ten times the lease.
"""

import concurrent.futures
import contextlib
import http.client
import json
import random
import threading
import time
import unittest

from support import ram_disk
from support.chaos_cluster import ChaosCluster, seeded
from support.cluster import DEFAULT_TIMEOUTS, SEED, env_int, main, wait_for
from support.disk_faults import WALL_MS

ROUNDS = env_int("HOLDFAST_LEASE_ROUNDS", 4)
HOLDERS, TTL = 16, 1.0

setUpModule = ram_disk.use_in_module


class Holders:
    def __init__(self, cluster):
        self.cluster = cluster
        self.promised, self.ended, self.renewals = {}, {}, []
        self.stopping = threading.Event()

    def ask(self, rng, method, path, body=None):
        with contextlib.suppress(OSError, http.client.HTTPException):
            response = rng.choice(self.cluster.nodes).request(method, path, body)
            return response.json() if response.status < 300 else None
        return None

    def hold_one(self, rng):
        sent, key, ttl = time.monotonic(), f"held/{rng.getrandbits(64):x}", f"{TTL * 1000:.0f}ms"
        expiry, renewal = f"ttl={ttl}", f"/touch?key={key}&ttl={ttl}"
        if rng.random() < 0.6:
            granted = self.ask(rng, "POST", "/leases", json.dumps({"ttl": ttl}))
            if not granted:
                return
            expiry, renewal = f"lease={granted['lease']}", f"/leases/{granted['lease']}/keepalive"
        if not self.ask(rng, "PUT", f"/kv/{key}?raw&{expiry}", "x"):
            return
        self.promised[key] = sent + TTL
        while rng.random() < 0.8 and key not in self.ended:
            if self.stopping.wait(TTL * rng.choice([rng.random(), 0.3, rng.uniform(0.99, 1.01)])):
                return
            sent = time.monotonic()
            if self.ask(rng, "POST", renewal):
                self.promised[key] = sent + TTL
                self.renewals.append(key)

    def hold(self, rng):
        while not self.stopping.wait(0.05):
            self.hold_one(rng)

    def note_ends(self, watch):
        for change in watch:
            for event in change.events:
                if event.type == "delete":
                    self.ended.setdefault(event.key, time.monotonic())

    def margins(self, meanwhile):
        """For each lease, how long after its promised time it ended."""
        with concurrent.futures.ThreadPoolExecutor(HOLDERS + 3) as pool, contextlib.ExitStack() as stack:
            stack.callback(self.stopping.set)
            clients = [stack.enter_context(node.client()) for node in self.cluster.nodes]
            watchers = [pool.submit(self.note_ends, stack.enter_context(db.watch("held/"))) for db in clients]
            holders = [pool.submit(self.hold, seeded(SEED, i)) for i in range(HOLDERS)]
            wait_for("leases are renewed", lambda: len(self.renewals) >= HOLDERS, progress=lambda: len(self.renewals))
            meanwhile()
            self.stopping.set()
            for holder in holders:
                holder.result()
            wait_for("all leases end", lambda: all(key in self.ended for key in self.promised))
        for watcher in watchers:
            watcher.result()
        margins = [self.ended[key] - until for key, until in self.promised.items()]
        for key, margin in zip(self.promised, margins):
            if margin < 0:
                print(f"{key} ended {-margin:.4f} s early")
        print(
            f"{len(margins)} leases with {len(self.renewals)} renewals ended "
            f"{min(margins):.4f} to {max(margins):.3f} s after their time"
        )
        return margins


def kill_leader(cluster):
    leader = cluster.wait_leader()
    leader.kill()
    time.sleep(random.uniform(0, TTL / 2))
    leader.start()


def pause(cluster):
    nodes = cluster.nodes if random.random() < 0.25 else [cluster.wait_leader()]
    for node in nodes:
        node.pause()
    time.sleep(TTL * 10 ** random.uniform(-1, 1 if ROUNDS > 10 else 0.2))
    for node in nodes:
        node.resume()


def jump_clocks(cluster):
    for node in cluster.nodes:
        hours = 0 if node.faults.get(WALL_MS) else random.choice([-1, 1])
        node.faults.set(WALL_MS, hours * 3600_000)


class LeaseTimes(unittest.TestCase):
    def test_no_lease_expires_early(self):
        def faults():
            for i in range(ROUNDS):
                (jump_clocks, kill_leader, pause)[i % 3](cluster)
                cluster.wait_ready()
                time.sleep(random.uniform(0, TTL))

        # The history ages by the wall clock.
        with ChaosCluster(3, "--history-age=24h", environment=DEFAULT_TIMEOUTS) as cluster:
            cluster.wait_ready()
            self.assertGreaterEqual(min(Holders(cluster).margins(faults)), 0)


if __name__ == "__main__":
    main()
