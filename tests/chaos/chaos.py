"""Injects faults into a cluster of real nodes under load, and checks that it stays correct.

    tests/run tests/chaos/chaos.py [--nodes N] [--witness] [--rounds N] [--rate N] [--seed N]
        [--faults NAME,...] [--options NAME,...] [--namespaces] [--machine FIELD=N,...] [--backup]

Eight clients record their requests and responses while faults are injected, alone and combined.  At the end all nodes
must have the same content, and holdfast-linear must find the history linearizable.  Meanwhile clients watch
(chaos_watchers.py), compete for locks (chaos_locks.py) and share a semaphore and jobs (chaos_queues.py), and no node's
revision may go backwards (chaos_revisions.py).  While the faults stay unchanged, a node that passes /readyz must serve
a read (chaos_readiness.py), and clients that wait on any node must go on if a majority does (chaos_waiters.py).  The
seed also chooses the nodes' options (chaos_options.py) and their machine (support/machine.py); the longer the run, the
slower that may be.  After healing, writes must commit, leases must end and the term must stop growing.  A run goes on
until each kind of event has happened (`Run.lacking`), and fails if its progress stops.  A run with drills ends with a
real recovery or restore (chaos_split.py).  With --backup, random moments of a continuous backup must match the recorded
changes (chaos_backup.py).  The seed is printed; after a failure all logs and the history are kept."""

import argparse
import bisect
import collections
import contextlib
import dataclasses
import http.client
import itertools
import json
import math
import os
import re
import subprocess
import sys
import threading
import time
import traceback

import chaos_damage
import chaos_faults
import chaos_firewall
import chaos_members
import chaos_options
import chaos_readiness
import chaos_split
import chaos_wipes
import chaos_witness
from chaos_backup import Backup
from chaos_clients import CLAIMS, CLIENTS, ClientPool
from chaos_locks import Locks
from chaos_queues import Queues
from chaos_revisions import Revisions
from chaos_waiters import Waiters
from chaos_watchers import Watchers
from support import disk_faults as disk
from support import machine as machines
from support import namespaces
from support.chaos_cluster import ChaosCluster, Proxy, seeded
from support.cluster import DEFAULT_TIMEOUTS, HANG_S, SEED, ask, wait_for

LINEAR = os.environ.get("HOLDFAST_LINEAR", os.path.join(disk.BUILD, "tests", "linear", "holdfast-linear"))
WATCHERS = int(os.environ.get("HOLDFAST_WATCHERS", 5))
ROUNDS = 10
# Numbers of answered requests.  Mostly the cluster recovers between two rounds, sometimes not.
BEFORE_FIRST_FAULT, BETWEEN_ROUNDS, AFTER_HEALING, PER_ROUND = 300, (0, 100, 300), 100, 150
STABLE_S = 4  # after healing, a term must last at least this long
FRUITLESS_ROUNDS_MAX = 3  # in a row, each with a fault that is meant to cause a lacking event
SLOW_FLUSH_MS = 30  # with queueing and hiccups, a write may take the 250 ms that raise an alarm
FULL_RATE = 400  # about the requests a second without --rate, for which the other figures are chosen
LEASED = "leased/"
ALL = (
    chaos_faults.ALL
    + chaos_members.MEMBERS
    + chaos_wipes.WIPES
    + chaos_members.SNAPSHOTS
    + chaos_damage.DAMAGE
    + (chaos_split.Drill,)
    + chaos_firewall.FIREWALL
)


def slowdown(rate):
    return max(1, FULL_RATE / rate) if rate else 1


class Aborted(Exception):
    """The run has recorded a problem, and waits no longer."""


class Run:
    def __init__(self, cluster, rounds, seed, kinds, short_log=False, lying=False, rate=0, backup=False):
        self.backup = Backup(cluster, seed) if backup else None
        self.cluster, self.kinds, self.pool = cluster, kinds, None
        self.seed, self.short_log, self.lying, self.rate = seed, short_log, lying, rate
        self.rng = seeded(seed, "faults")
        # On a slow machine, rounds of faults take this many times as long, and so do requests.
        self.round_scale = 1 + cluster.commit_s / 0.2
        self.request_scale = max(cluster.machine.request_scale, slowdown(rate))
        self.planned_rounds = math.ceil(rounds / self.round_scale)
        self.step_s = HANG_S + 100 * cluster.commit_s
        self.counts = collections.Counter()
        self.problems = []
        self.checkers = []  # each has its own list `problems`
        self.freezes = contextlib.ExitStack()
        self.rounds, self.upcoming = 0, self.initial_order()
        self.membership = chaos_members.Membership(self, len(cluster.nodes))
        self.started = time.monotonic()

    def count(self, what, by=1):
        self.counts[what] += by

    def problem(self, what):
        self.problems.append(what)
        self.log("PROBLEM: " + what)

    def all_problems(self):
        return self.problems + [problem for checker in self.checkers for problem in checker.problems[:5]]

    def log(self, what):
        print(f"{time.monotonic() - self.started:8.2f} {what}", flush=True)

    def wait(self, what, condition, progress=lambda: None):
        """Like wait_for, but ends at the run's first problem."""

        def checked():
            self.check_processes()
            if self.all_problems():
                raise Aborted
            return condition()

        wait_for(what, checked, seconds=self.step_s, progress=progress)

    def wait_count(self, what, count, target):
        self.wait(what, lambda: count() >= target, count)

    def wait_answers(self, n):
        self.wait_count("requests are answered", self.pool.answered, self.pool.answered() + n / self.request_scale)

    # ---- faults

    def wipes_disks(self):
        return any(kind in chaos_wipes.WIPES for kind in self.kinds)

    def initial_order(self):
        """The shuffled faults, arranged so that even a short run has a membership change, a lost disk, a
        snapshot, a freeze, a lost site and a drill."""
        upcoming = list(self.kinds)
        self.rng.shuffle(upcoming)
        for early in (
            (chaos_faults.Freeze,),
            chaos_members.FINISHED,
            chaos_wipes.WIPES,
            chaos_members.SNAPSHOTS,
            (chaos_witness.SiteLost,),
            (chaos_split.Drill,),
        ):
            kinds = [kind for kind in upcoming if kind in early]
            if kinds:
                upcoming.remove(kinds[0])
                upcoming.insert(len(upcoming) - self.rng.randrange(min(3, len(upcoming) + 1)), kinds[0])
        return upcoming

    def draw(self):
        """Picks one to three faults. Every kind is used before any is repeated."""
        n = 1 if self.rng.random() < 0.5 else self.rng.choice((2, 3))
        drawn = []
        while len(drawn) < n:
            if not self.upcoming:
                self.upcoming = list(self.kinds)
                self.rng.shuffle(self.upcoming)
            drawn.append(self.upcoming.pop())
        return [kind(self) for kind in drawn]

    def check_processes(self):
        """A node may exit only with a status that an injected fault explains."""
        for node in self.cluster.nodes:
            process = node.process  # other threads start nodes, too
            status = process.poll()
            if status is None or process.ended_by_us:
                continue
            expected = node.expected_status or ()
            if status not in expected:
                self.problem(f"{node.name} ended with status {status}: {''.join(node.log().splitlines()[-1:])}")
            else:
                self.count(f"ended with status {status}")
            process.ended_by_us = True  # report it only once

    def heal(self):
        self.cluster.heal_all()
        for node in self.cluster.nodes + self.cluster.leaving:
            if node.running():
                node.resume()
        self.check_processes()
        for node in self.cluster.nodes + self.cluster.leaving:
            node.faults.clear()
        # A node whose disk has failed is about to exit: wait for that.
        for node in self.cluster.nodes:
            if node.expected_status and node.running() and node.faults.get(disk.FAILED) > node.failed_before:
                try:
                    node.process.wait(HANG_S)
                except subprocess.TimeoutExpired:
                    self.problem(f"{node.name} goes on though its disk refused a write")
        self.check_processes()
        for node in self.cluster.nodes:
            self.cluster.revive(node)
            node.expected_status = None

    def round(self, alone=None):
        faults = [alone(self)] if alone else self.draw()
        for node in self.cluster.nodes:
            node.failed_before = node.faults.get(disk.FAILED)
        are_steady = all(fault.is_static or fault.is_steady for fault in faults)
        waiters = Waiters(self) if are_steady else None
        for fault in faults:
            fault.begin()
            self.count(fault.name)
            if len(faults) > 1:
                time.sleep(self.rng.uniform(0, 0.3))
        self.log(" + ".join(map(repr, faults)))
        self.count("alone" if len(faults) == 1 else "mixed")
        ended = self.pool and self.pool.ended()
        end = time.monotonic() + chaos_faults.ELECTION_S * self.round_scale * 10 ** self.rng.uniform(-0.5, 1)
        while time.monotonic() < end:
            time.sleep(self.rng.uniform(0.02, 0.15))
            for fault in faults:
                fault.tick()
            self.check_processes()
        if self.pool:  # not `wait`: the faults must be undone even after a problem
            wait_for(
                "requests end during the faults",
                lambda: self.pool.ended() >= ended + 2 * CLIENTS or self.all_problems(),
                progress=self.pool.ended,
            )
        if self.cluster.network.kind == "namespaces" and all(fault.is_static for fault in faults):
            chaos_firewall.expect_writes(self)
        if are_steady:
            waiters.expect_to_go_on(chaos_readiness.expect_ready_nodes_to_read(self))
        for fault in faults:
            fault.end()
        self.heal()
        for fault in sorted(faults, key=lambda fault: isinstance(fault, chaos_members.Background)):  # attacks end first
            fault.finish()
        self.rounds += 1
        self.check_processes()

    # ---- the run

    def inject_faults(self):
        """Injects rounds of faults while the clients run."""
        for kind in chaos_firewall.FIREWALL:  # each alone first, so that even a short run checks that writes resume
            if kind in self.kinds:
                self.round_alone(kind)
        for _ in range(self.planned_rounds):
            self.abandon_lease()
            if self.backup:
                self.backup.maybe_kill()
            self.round()
            self.wait_answers(self.rng.choice(BETWEEN_ROUNDS))
        self.cause_lacking_events()

    def round_alone(self, kind):
        """One fault on a cluster that works."""
        self.wait("all nodes are ready", lambda: all(map(chaos_readiness.is_ready, self.cluster.data_nodes())))
        self.round(kind)
        self.wait_answers(AFTER_HEALING)

    def lacking(self):
        """The first event that is still too rare, its count, and a fault that causes it; or None."""
        counts, kinds = self.counts, self.kinds
        # Each has the fault, the event, its count, and the count that is needed.
        events = [
            (kind, what, counts[what], needed)
            for kind in kinds
            for causes, what, needed in (
                (chaos_members.FINISHED, "changes of the members finished", 1),
                (chaos_wipes.WIPES, "disks wiped", 2),  # the first is wiped before the clients write
                ((chaos_witness.SiteLost,), chaos_witness.MARKED, 1),
                ((chaos_faults.Freeze, chaos_split.Drill), kind.name, 1),
            )
            if kind in causes
        ]
        if self.planned_rounds >= len(kinds):  # each kind has been drawn
            events += [
                (sure, what, counts[what], 1)
                for kind, sure, what in (
                    (chaos_faults.PowerAll, chaos_faults.PowerDuringFlush, "of them lost"),
                    (chaos_faults.FailingDisk, chaos_faults.FatalDisk, "ended with status 74"),
                )
                if kind in kinds
            ]
        outcomes = self.pool.snapshot()
        events += [
            (chaos_members.FallsBehind, "snapshots installed", self.snapshots_installed(), int(self.short_log)),
            (chaos_faults.KillAll, "leaders", self.terms(), 1 + self.planned_rounds / 5),
            (chaos_faults.KillAll, "requests that met a fault", outcomes["unknown"] + outcomes["failed"], 1),
        ]
        return next(((what, count, kind) for kind, what, count, needed in events if count < needed), None)

    def cause_lacking_events(self):
        """The faults are random, so they may all have spared the leader, for example."""
        rounds = collections.Counter()
        while lack := self.lacking():
            what, count, kind = lack
            rounds[lack] += 1
            assert rounds[lack] <= FRUITLESS_ROUNDS_MAX, f"'{kind.name}' has no effect on the count '{what}'"
            self.log(f"too few so far: {count} {what}")
            self.round_alone(kind)

    def abandon_lease(self):
        """Puts a key with a lease that is never renewed, if the cluster happens to work."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            node = self.rng.choice(self.cluster.data_nodes())
            response = node.put(f"{LEASED}{self.rounds}", b"", "?ttl=2s", 0.2 + 4 * self.pool.shared.request_s())
            self.count("leases abandoned", int(response.status == 200))

    def leases_end(self):
        def ended():
            response = self.cluster.data_nodes()[0].request("GET", f"/kv?prefix={LEASED}")
            return response.status == 200 and not response.json()["kvs"]

        wait_for("the leases that were not renewed have ended", ended, seconds=self.step_s)

    def execute(self):
        cluster = self.cluster
        if self.wipes_disks():
            chaos_wipes.wipe_at_first_start(self)
        chaos_options.admit_clients(cluster, cluster.wait_ready())
        for node in cluster.nodes:
            node.faults.set(disk.UNDO, 1)
            node.faults.set(disk.LIE, int(self.lying))
        if self.short_log:
            chaos_members.write_large_values(cluster.wait_leader())
        with (
            Watchers(cluster, WATCHERS, self.seed) as watchers,
            Revisions(cluster, slowdown(self.rate)) as revisions,
            self.backup or contextlib.nullcontext(),
        ):
            self.checkers = [watchers, revisions]
            self.run_clients(cluster)
            self.wait_count("the nodes report their revisions", lambda: revisions.observed, 100)
            self.leases_end()
            self.last_write()
            watchers.catch_up()
            if self.backup and not watchers.problems:
                self.backup.finish(max(watchers.truth))
                self.problems += self.backup.check(watchers.truth, self.log)
        self.count("revisions observed", revisions.observed)
        self.log(
            f"{len(watchers.truth)} revisions came to {WATCHERS} watchers, which changed nodes "
            f"{sum(watcher.hops for watcher in watchers.threads)} times"
        )
        self.converge()
        self.read_all()

    def run_clients(self, cluster):
        with (
            ClientPool(cluster, self.seed, self.rate) as pool,
            Locks(cluster, self.seed, slowdown(self.rate), pool.shared.request_s) as locks,
            Queues(cluster, self.seed, slowdown(self.rate), pool.shared.request_s) as queues,
        ):
            self.pool, pool.shared.uses_queues = pool, True
            self.checkers.append(pool.shared)
            self.wait_answers(BEFORE_FIRST_FAULT)
            self.log(f"{pool.answered()} requests were answered, the faults begin")
            self.inject_faults()
            self.log("all is healed")
            if self.backup:
                self.backup.maybe_kill(chance=0)
            healed, queues.draining = time.monotonic(), True
            cluster.wait_ready()
            if not self.is_stable():  # a stall can spoil a sample, but one good sample among many could be luck
                self.wait(
                    "after healing, most requests are answered and the term stops growing",
                    lambda: self.is_stable() and self.is_stable(),
                )
            self.wait_count(
                "requests succeed", lambda: pool.snapshot()["ok"], PER_ROUND * self.rounds / self.request_scale
            )
            self.wait("a condition fails", lambda: pool.snapshot()["condition"])
            self.wait("a ready node serves a read", lambda: chaos_readiness.expect_ready_nodes_to_read(self))
            locks.wait_for_each_api(healed)
            locks.wait_for_sharing()
            self.problems += [*queues.problems(lambda query: self.listing(cluster.data_nodes()[0], query))][:5]
        self.problems += [*locks.problems()][:5]
        self.count("locks held", len(locks.holds))
        self.count("shared locks held", len(locks.shares))
        self.count("leases renewed", locks.renewals)
        self.count("slots held", len(queues.holds))
        self.count("jobs finished", len(queues.submitted))

    def is_stable(self):
        """Takes one sample of the clients' requests."""
        term, answered, ended = self.highest_term(), self.pool.answered(), self.pool.ended()
        time.sleep(STABLE_S + 10 * self.cluster.commit_s)
        self.wait_count("requests are answered", self.pool.answered, answered + AFTER_HEALING / self.request_scale)
        answered, ended = self.pool.answered() - answered, self.pool.ended() - ended
        terms = self.highest_term() - term
        self.log(f"after healing {answered} of {ended} requests were answered, and the term grew by {terms}")
        return terms == 0 and answered >= 0.8 * ended

    def highest_term(self):
        return max((node.status() or {"term": 0})["term"] for node in self.cluster.nodes)

    def last_write(self):
        ask(self.cluster.data_nodes()[0], "DELETE", "/kv?prefix=" + CLAIMS)  # so that the lease clock comes to rest
        for node in self.cluster.data_nodes():
            response = ask(node, "PUT", "/kv/the-last-write", {"value": node.name})
            if response.status != 200:
                self.problem(f"after all is healed a write through {node.name} fails: {response}")

    def listing(self, node, how):
        found, cursor = {}, ""
        while True:
            response = ask(node, "GET", f"/kv?limit=1000{how}{cursor}")
            if response.status != 200:
                raise AssertionError(f"list at {node.name}: {response}")
            page = response.json()
            for kv in page["kvs"]:
                found[kv.pop("key")] = kv
            if not page["more"]:
                return found
            cursor = "&cursor=" + page["cursor"]

    def converge(self):
        """Checks that the membership is as intended, and that all nodes have the same index and content."""
        self.membership.check()

        def same_index():
            statuses = [node.status() for node in self.cluster.data_nodes()]
            return (
                all(statuses)
                and len(
                    {
                        (s["applied_index"], s["commit_index"], s["revision"], s["keys"], s["log_last_index"])
                        for s in statuses
                    }
                )
                == 1
                and statuses
            )

        lasting = {"clock_wrong", "network_slow"}  # clocks stay wrong, and recovery takes time
        if any(node.faults.get(disk.WALL_MS) for node in self.cluster.nodes):
            lasting.add("certificate_expires")
        if self.cluster.machine.flush_ms > SLOW_FLUSH_MS:
            lasting.add("disk_slow")

        def without_alarms():
            statuses = same_index()
            return statuses and all(set(status["alarms"]) <= lasting for status in statuses) and statuses

        try:
            statuses = wait_for("the alarms of the faults end", without_alarms)
        except AssertionError:  # the alarms are reported below
            statuses = wait_for("all nodes have applied the same entries", same_index)
        if len({s["digest"] for s in statuses}) != 1 or any(set(s["alarms"]) - lasting for s in statuses):
            self.problem(
                f"at entry {statuses[0]['applied_index']} the nodes report these digests and alarms: "
                f"{[(s['name'], s['digest'], s['alarms']) for s in statuses]}"
            )
        first = self.listing(self.cluster.data_nodes()[0], "&consistency=stale")
        for node in self.cluster.data_nodes()[1:]:
            other = self.listing(node, "&consistency=stale")
            if other != first:
                keys = sorted(k for k in first.keys() | other.keys() if first.get(k) != other.get(k))
                self.problem(
                    f"{node.name} differs from {self.cluster.data_nodes()[0].name} in {len(keys)} keys: "
                    f"{[(k, first.get(k), other.get(k)) for k in keys[:3]]}"
                )
        self.keys = len(first)

    def read_all(self):
        """Completes the history with a final read of every key."""
        call = time.monotonic_ns()
        found = self.listing(self.cluster.data_nodes()[-1], "")
        done = time.monotonic_ns()
        self.history = os.path.join(self.cluster.directory, "history.jsonl")
        named = set()
        with open(self.history, "w", encoding="ascii") as out:
            for client in self.pool.clients:
                with open(client.path, encoding="ascii") as file:
                    for line in file:
                        out.write(line)
                        named.update(re.findall(r'"key":"([^"]+)"', line))
                os.unlink(client.path)
            for key in sorted(named):
                record = {"op": "get", "key": key, "process": 99, "call": call, "return": done, "outcome": "ok"}
                if key in found:
                    record.update(
                        value=found[key]["value"], revision=found[key]["revision"], version=found[key]["version"]
                    )
                out.write(json.dumps(record) + "\n")

    # ---- checks

    def linearizable(self):
        begin = time.monotonic()
        checked = subprocess.run([LINEAR, self.history], capture_output=True, text=True, check=False)
        self.checked = checked.stdout.strip().split("\n")[-1]
        self.log(f"{self.checked} ({time.monotonic() - begin:.1f} s)")
        if checked.returncode != 0:
            self.problem(f"holdfast-linear, status {checked.returncode}:\n{checked.stdout}{checked.stderr}")

    def revisions(self):
        """Revisions are unique, and follow the real-time order of writes across all keys."""
        writes, seen = [], {}
        with open(self.history, encoding="ascii") as file:
            for line in file:
                op = json.loads(line)
                if op["outcome"] != "ok" or op["op"] == "get":
                    continue
                revision = op.get("revision") or op.get("store_revision")
                changes = (
                    op["op"] in ("set", "cas")
                    or op.get("found")
                    or any(step["op"] == "set" or step.get("found") for step in op.get("ops", ()))
                )
                if revision is None or not changes:
                    continue
                writes.append((op["call"], op["return"], revision))
                if revision in seen:
                    self.problem(f"two writes have the revision {revision}: {seen[revision]} {line}")
                seen[revision] = line
        writes.sort(key=lambda write: write[1])
        ends = [write[1] for write in writes]
        highest = list(itertools.accumulate((write[2] for write in writes), max))
        for call, _, revision in writes:
            earlier = bisect.bisect_left(ends, call)
            if earlier and highest[earlier - 1] >= revision:
                self.problem(
                    f"a write of revision {revision} began after revision {highest[earlier - 1]} "
                    f"was acknowledged:\n{seen[revision]}{seen[highest[earlier - 1]]}"
                )
                return
        self.log(f"{len(writes)} acknowledged changes have revisions in the order of time")

    def terms(self):
        """Terms in which a node led, from the logs; two leaders in one term are a bug."""
        leaders = collections.defaultdict(set)
        for node in self.cluster.all_nodes:
            if not node.process:
                continue
            for term in re.findall(r"became leader term=(\d+)", node.log()):
                leaders[int(term)].add(node.name)
        for term, names in leaders.items():
            if len(names) > 1:
                self.problem(f"term {term} had two leaders: {sorted(names)}")
        return len(leaders)

    def snapshots_installed(self):
        return sum(node.log().count("installed a snapshot") for node in self.cluster.all_nodes if node.process)

    def check_coverage(self):
        """Prints what has happened, and checks that the tools for faults were in effect."""
        outcomes = self.pool.shared.outcomes
        counters = {
            name: sum(node.faults.get(slot) for node in self.cluster.all_nodes)
            for name, slot in (
                ("flushes", disk.SYNCS),
                ("refused by the disk", disk.FAILED),
                ("connections led through the proxy", disk.CONNECTS),
                ("readings of the wall clock", disk.WALL_READS),
            )
        }
        terms = self.terms()
        installed = self.snapshots_installed()
        self.log(f"{sum(outcomes.values())} operations: {outcomes}; {self.pool.shared.kinds}")
        self.log(f"{self.rounds} rounds of faults: {dict(self.counts)}")
        self.log(
            f"{installed} snapshots installed; {len(self.cluster.nodes)} members at the end: "
            f"{' '.join(node.name for node in self.cluster.nodes)}"
        )
        self.log(f"{terms} leaders; {counters}; {self.keys} keys at the end")
        wanted = [
            (counters["flushes"] > 0, "disk calls are intercepted"),
            (
                self.cluster.network.kind != "proxy" or counters["connections led through the proxy"] > 0,
                "peer traffic passes the proxy",
            ),
            (
                self.counts[chaos_firewall.RESUMED] >= len(set(self.kinds) & set(chaos_firewall.FIREWALL)),
                "writes resume behind each firewall",
            ),
        ]
        for good, what in wanted:
            if not good:
                self.problem(f"this run proves nothing, it lacks: {what}")

    def check(self):
        self.linearizable()
        self.revisions()
        self.check_coverage()
        if chaos_split.Drill in self.kinds and not self.all_problems():
            chaos_split.supersede(self)


def choose_log_keep(kinds, seed):
    """The value for --log-keep. A small one forces frequent snapshots; 0 keeps the default, so joiners replay the
    log."""
    if not any(kind in chaos_members.SNAPSHOTS for kind in kinds):
        return 0
    rng = seeded(seed, "log-keep")
    return rng.choice(chaos_members.LOG_KEEPS) if len(kinds) < len(ALL) or rng.random() < 0.8 else 0


def possible(kinds, cluster):
    """The faults that can be injected into this cluster.  Prints the others."""
    reasons = {kind: kind.why_not(cluster) for kind in kinds}
    for kind, reason in reasons.items():
        if reason:
            print(f"without the fault '{kind.name}': {reason}")
    return tuple(kind for kind in kinds if not reasons[kind])


def execute(
    nodes,
    rounds,
    seed,
    kinds=ALL,
    lying=False,
    keep=True,
    network=Proxy,
    options=None,
    machine=None,
    witness=False,
    rate=0,
    backup=False,
):
    """Runs one chaos test and returns its problems."""
    log_keep = choose_log_keep(kinds, seed)
    kinds += chaos_witness.WITNESS * witness
    slots = nodes + witness + 2 if any(kind in chaos_members.MEMBERS + chaos_wipes.WIPES for kind in kinds) else nodes
    options = chaos_options.draw(seed) if options is None else options
    # Ten rounds allow commits of 10 ms, 100 rounds of a second, and 200 rounds the slowest machine.
    # With a rate, the machine must be fast enough for it.
    machine = machine or machines.draw(
        seeded(seed, "machine"), min((rounds / 100) ** 2, 1 / rate if rate else math.inf)
    )
    if network is not Proxy:
        print("the machine's round trip and bandwidth do not apply: only the proxy can slow a link")
        machine = dataclasses.replace(machine, round_trip_ms=0, link_kb_s=0)
    log_keep = math.ceil(log_keep / max(machine.request_scale, slowdown(rate)))
    print(
        f"chaos: {nodes} nodes{' and a witness' * witness}, {rounds} rounds, seed {seed}, network: {network.kind}, "
        f"log-keep: {log_keep}, options: {','.join(options) or 'none'}, {machine}",
        flush=True,
    )
    cluster = cluster_for(nodes, slots, log_keep, network, machine, witness)
    if chaos_faults.Freeze in kinds:
        cluster.use_volume()

    def new_run(cluster):
        return Run(cluster, rounds, seed, kinds, log_keep > 0, lying, rate, backup)

    with chaos_options.applied(cluster, options):
        kinds = possible(kinds, cluster)
        if not kinds:
            cluster.close()
            sys.exit("none of these faults can be injected here")
        return execute_on(cluster, new_run, keep)


def cluster_for(nodes, slots, log_keep, network=Proxy, machine=None, witness=False):
    flags = (f"--log-keep={log_keep}", *chaos_members.SNAPSHOT_FLAGS) if log_keep else ()
    return ChaosCluster(
        nodes,
        "--log-level=info",
        *flags,
        *chaos_damage.FLAGS,
        network=network,
        slots=slots,
        machine=machine,
        witness=witness,
        environment=DEFAULT_TIMEOUTS,
    )


@contextlib.contextmanager
def reporting_thread_errors(problem):
    """A thread that has died checks nothing more, and the run might wait for it in vain."""

    def report(error):
        traceback.print_exception(error.exc_value)
        problem(f"{error.thread.name} has died: {error.exc_value!r}")

    earlier, threading.excepthook = threading.excepthook, report
    try:
        yield
    finally:
        threading.excepthook = earlier


def execute_on(cluster, new_run, keep=True):
    with cluster:
        run = new_run(cluster)
        try:
            with reporting_thread_errors(run.problem):
                run.execute()
                run.check()
        except Aborted:
            pass
        except (AssertionError, OSError, http.client.HTTPException) as error:
            run.check_processes()
            run.problem(repr(error))
        run.membership.over.set()
        problems = run.all_problems()
        if problems and keep:
            cluster.keep = True
            cluster.print_logs()
            print(f"FAILED: {len(cluster.nodes)} nodes, seed {run.seed}, kept in {cluster.directory}")
            for problem in problems[:10]:
                print("  " + problem)
    return problems


def named(text):
    if not text:
        return ALL
    known = {kind.name: kind for kind in ALL}
    unknown = [name for name in text.split(",") if name not in known]
    if unknown:
        sys.exit(f"no such fault: {unknown}; there are: {', '.join(known)}")
    return tuple(known[name] for name in text.split(","))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--witness", action="store_true", help="adds a witness, and the faults of chaos_witness.py")
    parser.add_argument("--rate", type=int, default=0, help="limits the answered requests a second, on average")
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="of random faults; a slow --machine gets fewer")
    parser.add_argument("--seed", type=int, default=SEED)
    parser.add_argument("--faults", default="", help="only these, by their names")
    parser.add_argument(
        "--options",
        type=chaos_options.named,
        help=f"instead of random ones: none, or some of {','.join(chaos_options.ALL)}",
    )
    parser.add_argument(
        "--machine", type=machines.named, help="instead of a random one, for example flush_ms=200,round_trip_ms=280"
    )
    parser.add_argument(
        "--backup", action="store_true", help="follows the cluster with a continuous backup, and restores from that"
    )
    parser.add_argument(
        "--lying-disks", action="store_true", help="flushes do nothing: with 'all lose power' the run must fail"
    )
    parser.add_argument(
        "--namespaces",
        action="store_true",
        help="nodes in network namespaces instead of behind a proxy, and the faults of chaos_firewall.py",
    )
    options = parser.parse_args()
    if options.witness and options.nodes not in (2, 4):
        parser.error("--witness needs --nodes 2 or --nodes 4")
    if options.namespaces:
        why_not = namespaces.enter()
        if why_not:
            print(f"SKIPPED: no network namespaces here: {why_not}")
            return 77
    problems = execute(
        options.nodes,
        options.rounds,
        options.seed,
        named(options.faults),
        lying=options.lying_disks,
        options=options.options,
        machine=options.machine,
        witness=options.witness,
        rate=options.rate,
        backup=options.backup,
        network=namespaces.Namespaces if options.namespaces else Proxy,
    )
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
