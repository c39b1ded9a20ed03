#!/usr/bin/env python3
"""A lease never ends before its time, and ends soon after it in a healthy cluster.

Holders renew leases and touch keys at random nodes, often at the last moment, and note what they were promised.
A watch at each node notes when their keys are deleted. Each round is one fault.

HOLDFAST_LEASE_ROUNDS: the number of faults (4).
HOLDFAST_STRICT: pauses last up to 10 times the lease, and an end that is 1 s late is a failure.
"""

import concurrent.futures
import contextlib
import http.client
import json
import os
import random
import threading
import time
import unittest

from support import ram_disk
from support.chaos_cluster import ChaosCluster, seeded
from support.cluster import DEFAULT_TIMEOUTS, SEED, env_int, main, wait_for
from support.disk_faults import WALL_MS

STRICT = "HOLDFAST_STRICT" in os.environ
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
    time.sleep(TTL * 10 ** random.uniform(-1, 1 if STRICT else 0.2))
    for node in nodes:
        node.resume()


def jump_clocks(cluster):
    for node in cluster.nodes:
        hours = 0 if node.faults.get(WALL_MS) else random.choice([-1, 1])
        node.faults.set(WALL_MS, hours * 3600_000)


class LeaseTimes(unittest.TestCase):
    def test_no_lease_expires_early(self):
        def faults():
            for i in range(env_int("HOLDFAST_LEASE_ROUNDS", 4)):
                (jump_clocks, kill_leader, pause)[i % 3](cluster)
                cluster.wait_ready()
                time.sleep(random.uniform(0, TTL))

        # The history ages by the wall clock.
        with ChaosCluster(3, "--history-age=24h", environment=DEFAULT_TIMEOUTS) as cluster:
            cluster.wait_ready()
            self.assertGreaterEqual(min(Holders(cluster).margins(faults)), 0)

    @unittest.skipUnless(STRICT, "measures time, which needs a quiet machine: make check-long")
    def test_leases_expire_within_a_second_in_a_healthy_cluster(self):
        with ChaosCluster(3, "--election-timeout=2000-3000ms") as cluster:
            cluster.wait_ready()
            margins = Holders(cluster).margins(lambda: time.sleep(20))
            self.assertGreaterEqual(min(margins), 0)
            self.assertLess(max(margins), 1)

    @unittest.skipUnless(STRICT, "measures time, which needs a quiet machine: make check-long")
    def test_a_ttl_of_30_s_ends_within_36_s_and_the_time_without_a_leader(self):
        """The keys have different ages when the leader is killed, and again when all nodes are."""
        sent, ended, outages = {}, {}, []

        def note_ends(watch):
            for change in watch:
                ended.update({event.key: time.monotonic() for event in change.events if event.type == "delete"})

        def put(key):
            sent[key] = time.monotonic()
            if len(sent) % 2:
                db.put(key, "x", ttl=30)
            else:
                db.put(key, "x", lease=f"{int(db.request('POST', '/v3/lease/grant', body={'TTL': 30})['ID']):016x}")

        def kill(nodes):
            begun = time.monotonic()
            for node in nodes:
                node.kill()
            for node in nodes:
                node.start()
            db.put("works", "again")
            outages.append((begun, time.monotonic()))

        with (
            ChaosCluster(3, environment=DEFAULT_TIMEOUTS) as cluster,
            cluster.client() as db,
            concurrent.futures.ThreadPoolExecutor(1) as pool,
            db.watch("ttl/") as watch,
        ):
            pool.submit(note_ends, watch)
            for second in range(30):
                put(f"ttl/{second}")
                time.sleep(1)
                if second in (14, 24):
                    kill(cluster.nodes if second == 24 else [cluster.wait_leader()])
            wait_for("all keys expire", lambda: len(ended) == len(sent))
        lived = {key: ended[key] - sent[key] for key in sent}
        led = [
            lived[key] - sum(end - begin for begin, end in outages if sent[key] < begin < ended[key]) for key in sent
        ]
        print(
            f"the keys lived {min(lived.values()):.1f} to {max(lived.values()):.1f} s, at most {max(led):.1f} s with a"
            " leader"
        )
        self.assertGreaterEqual(min(lived.values()), 30)
        self.assertLessEqual(max(led), 36)


if __name__ == "__main__":
    main()
