"""Clients that watch all keys during chaos, and move between nodes. Each must receive every revision once, in order,
with the same events."""

import contextlib
import http.client
import json
import threading
import time

from support.chaos_checker import Checker
from support.chaos_cluster import seeded
from support.cluster import wait_for
from support.watcher import Watch

HOP_S = 3.0


class Watcher(threading.Thread):
    def __init__(self, pool, number, seed):
        super().__init__(daemon=True)
        self.pool, self.name, self.rng = pool, f"watcher {number}", seeded(seed, f"watcher {number}")
        self.next, self.hops = 2, 0  # revision 1 is the empty store

    def see(self, node, line):
        revision, events = line["revision"], line.get("events")
        if events is None:
            self.pool.timelines.add(line["timeline"])
            if len(self.pool.timelines) > 1:
                self.pool.problem(f"{self.name}: {node.name} is on another timeline")
            if revision >= self.next:
                self.pool.problem(f"{self.name}: {node.name} is at {revision}, and never sent {self.next}")
            return
        if revision != self.next:
            self.pool.problem(f"{self.name}: {node.name} sent {revision}, expected {self.next}")
        if self.pool.truth.setdefault(revision, events) != events:
            self.pool.problem(f"{self.name}: {node.name} sent other changes in {revision}")
        self.next = revision + 1

    def see_refusal(self, node, error):
        """Without an oldest revision, the node has caught up with its leader, and still lacks the watch's position."""
        if "oldest_revision" in error:
            self.pool.compacted += 1
            self.next = error["oldest_revision"]
        else:
            self.pool.problem(f"{self.name}: {node.name} has lost revision {self.next - 1}: {error['message']}")

    def follow(self, node):
        with Watch(node, self.pool.cluster.client_headers, from_revision=self.next, heartbeat="200ms") as watch:
            until = time.monotonic() + self.rng.uniform(0, HOP_S)
            if watch.status == 410:
                self.see_refusal(node, json.loads(watch.response.read())["error"])
            part = []
            while watch.status == 200 and time.monotonic() < until and not self.pool.ended.is_set():
                line = watch.line()
                if line is None or "error" in line:
                    return
                part += line.get("events", [])
                if not line.get("more"):
                    self.see(node, {**line, "events": part} if part else line)
                    part = []

    def run(self):
        while self.pool.goes_on_after(0.05):
            node = self.rng.choice(self.pool.cluster.data_nodes())
            self.hops += 1
            with contextlib.suppress(OSError, http.client.HTTPException, ValueError):
                self.follow(node)


class Watchers(Checker):
    """with Watchers(cluster, n, seed) as watchers: ...; watchers.catch_up()"""

    def __init__(self, cluster, n, seed):
        super().__init__(cluster)
        self.truth, self.problems, self.compacted = {}, [], 0
        self.timelines = set()
        self.threads = [Watcher(self, i, seed) for i in range(n)]

    def problem(self, what):
        self.problems.append(what)
        self.ended.set()

    def catch_up(self):
        """Waits until every watcher has received every revision."""
        revision = wait_for(
            "the leader reports its revision", lambda: (self.cluster.wait_leader().status() or {}).get("revision")
        )
        wait_for(
            "the watchers have seen everything",
            lambda: self.problems or all(watcher.next > revision for watcher in self.threads),
            progress=lambda: min(watcher.next for watcher in self.threads),
        )
