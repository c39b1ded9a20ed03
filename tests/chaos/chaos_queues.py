"""Workers that share a semaphore and a job queue during chaos.  Some keep a slot or a claim until it expires.

A worker holds a slot from the response until it sends the release, but no longer than the ttl from when it asked.  No
more than SLOTS such times may overlap.  Finishing a job counts it; in the end, each submitted job must have the count
1.  With authentication, all writes except pops are retried through a second token."""

import itertools
import time

from chaos_locks import LeaseHolder
from support.chaos_checker import Checker
from support.chaos_cluster import seeded
from support.cluster import HANG_S, wait_for

WORKERS, SLOTS = 3, 2
JOBS, DONE = "jobs/waiting/", "jobs/done/"
SEMAPHORE, CLAIMS = "leased/slots/", "leased/claims/"  # the run waits until the keys under leased/ have expired


class Worker(LeaseHolder):
    def post(self, path, body, may_wait, identities=None):
        """Some waits are longer than the client's timeout, so that a retry on another node meets its first copy."""
        query = self.rng.choice(("", "?wait=100ms", f"?wait={400 * self.ttl}ms")) if may_wait else ""
        headers = {"Idempotency-Key": f"{self.rng.getrandbits(64):x}"}
        response = self.send("POST", path + query, body, headers, identities=identities)
        if identities and self.rng.random() < 0.25:  # as if the response had been lost
            again = self.send("POST", path + query, body, headers, identities=identities[::-1])
            if again != response:
                self.pool.differing.append((response, again))
        return response

    def txn(self, when, *then, may_wait=False):
        """The first result; None if a comparison does not hold."""
        team = [self.pool.cluster.client_headers, self.pool.cluster.teammate_headers]
        response = self.post("/txn", {"if": when, "then": then}, may_wait, team)
        return response["results"][0] if response["succeeded"] else None

    def submit(self):
        name = str(next(self.pool.names))
        self.txn([], {"type": "append", "prefix": JOBS, "value": name})
        self.pool.submitted.add(name)

    def work(self):
        """Some jobs take longer than their claim."""
        pop = {"type": "pop", "prefix": JOBS, "to": CLAIMS, "ttl": f"{self.ttl}s"}
        job = self.post("/batch", {"operations": [pop]}, may_wait=True)["results"][0]
        if not job["found"]:
            return
        is_late = self.rng.random() < 0.03 and not self.pool.draining
        deadline = time.monotonic() + 1.5 * self.ttl
        while is_late and time.monotonic() < deadline and not self.pool.draining and not self.pool.ended.wait(0.1):
            pass
        self.txn(
            [{"key": job["claim"], "revision": job["claim_revision"]}],
            {"type": "add", "key": DONE + job["value"]},
            {"type": "delete", "key": job["key"]},
            {"type": "delete", "key": job["claim"]},
        )

    def hold_slot(self):
        asked = time.monotonic()
        slot = self.txn(
            [{"prefix": SEMAPHORE, "count": {"lt": SLOTS}}],
            {"type": "append", "prefix": SEMAPHORE, "value": "", "ttl": f"{self.ttl}s"},
            may_wait=True,
        )
        begin = time.monotonic()
        if slot is None:
            return
        if self.rng.random() < 0.1:  # it counts as held until it expires
            self.pool.holds.append((begin, asked + self.ttl))
            return
        self.pool.ended.wait(self.rng.uniform(0, 0.2))
        self.pool.holds.append((begin, min(time.monotonic(), asked + self.ttl)))
        self.txn([], {"type": "delete", "key": slot["key"]})

    def attempt(self):
        self.work()
        if not self.pool.draining:
            self.submit()
            self.hold_slot()


class Queues(Checker):
    """with Queues(...) as queues: ...; queues.draining = True; ...; queues.problems()"""

    def __init__(self, cluster, seed, slowdown, request_s):
        super().__init__(cluster)
        self.names, self.submitted, self.holds = itertools.count(), set(), []
        self.differing = []  # responses to a write and to its repetition
        self.draining, self.pause_s, self.request_s = False, 0.1 * slowdown, request_s
        self.threads = [Worker(self, seeded(seed, f"worker {i}")) for i in range(WORKERS)]

    def problems(self, listing):
        """`listing(query)` reads keys.  A job that is submitted after the queue was empty is not counted."""
        for response, again in self.differing:
            yield f"a write got {response}, but its repetition got {again}"
        submitted = set(self.submitted)
        wait_for(
            "all jobs are finished",
            lambda: not listing("&prefix=" + JOBS),
            seconds=HANG_S + 200 * self.cluster.commit_s,
            progress=lambda: len(listing("&prefix=" + JOBS)),
        )
        counts = {key.removeprefix(DONE): kv["value"] for key, kv in listing("&prefix=" + DONE).items()}
        for name in submitted | counts.keys():
            if counts.get(name) != "1":
                yield f"job {name} was finished {counts.get(name, 0)} times"
        holders = 0
        for at, change in sorted(
            edge for begin, end in [*self.holds] if begin < end for edge in ((begin, 1), (end, -1))
        ):
            holders += change
            if holders > SLOTS:
                yield f"the semaphore had {holders} holders at {at}"
