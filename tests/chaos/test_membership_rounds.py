"""Members are added, promoted, removed and replaced, again and again, while clients write, nodes are
killed and links are cut.  The history must be linearizable, and the cluster as asked.

HOLDFAST_MEMBER_ROUNDS: rounds of add, promote, remove (3; 30 in scripts/search).
HOLDFAST_MEMBER_REPLACEMENTS: dead nodes that are replaced by one command (2; 10).
HOLDFAST_MEMBER_RATE: answered requests a second (100; 0, which is no limit)."""

import contextlib
import http.client
import json
import os
import threading
import time
import unittest

import chaos
from chaos_members import ATTEMPT_S, addresses, wait_log_dropped
from support import ram_disk
from support.chaos_cluster import seeded, some_of
from support.cluster import SEED, env_int, main, wait_for

ROUNDS = env_int("HOLDFAST_MEMBER_ROUNDS", 3)
REPLACEMENTS = env_int("HOLDFAST_MEMBER_REPLACEMENTS", 2)
RATE = env_int("HOLDFAST_MEMBER_RATE", 100)
LOG_KEEP = round(300 / chaos.slowdown(RATE))
ANSWERS_PER_STEP = 300 / chaos.slowdown(RATE)

setUpModule = ram_disk.use_in_module


class Disruptor(threading.Thread):
    """A context manager that kills nodes and cuts links, and heals everything on exit.  A change may be complete
    before the first fault; but with `at_once`, the block begins only during that fault."""

    def __init__(self, run, rng, at_once):
        super().__init__(daemon=True)
        self.run_of_chaos, self.cluster, self.rng = run, run.cluster, rng
        self.stopping, self.at_once = threading.Event(), at_once

    def __enter__(self):
        faults = self.run_of_chaos.faults()
        self.start()
        if self.at_once:
            wait_for("a fault begins", lambda: self.run_of_chaos.faults() > faults, every=0.01)
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()

    def run(self):
        while not self.stopping.wait(self.rng.uniform(0, 0.5)):
            if self.rng.random() < 0.5:
                self.kill_one()
            else:
                self.cut_one()
            # Leave time for the change to complete.
            self.stopping.wait(self.rng.uniform(0.5, 2))

    def kill_one(self):
        leader = self.cluster.leader() if self.rng.random() < 0.4 else None
        node = leader if leader in self.cluster.nodes else self.rng.choice(self.cluster.nodes)
        if node.running():
            node.kill()
            self.run_of_chaos.count("nodes killed")
        self.stopping.wait(self.rng.uniform(0, 0.7))
        self.cluster.revive(node)

    def cut_one(self):
        a, b = some_of(self.rng, self.cluster.nodes, 2)
        if self.rng.random() < 0.3:
            self.cluster.isolate(a)
        else:
            self.cluster.cut_between([a], [b])
        self.run_of_chaos.count("links cut")
        self.stopping.wait(self.rng.uniform(0.1, 1))
        self.cluster.heal_all()


class VoterSampler(threading.Thread):
    """Samples the set of voters while a member is replaced."""

    def __init__(self, membership):
        super().__init__(daemon=True)
        self.membership = membership
        self.stopping, self.seen = threading.Event(), set()

    def __enter__(self):
        self.start()
        wait_for("the voters are sampled", lambda: self.seen)
        return self

    def __exit__(self, *problem):
        if problem[0] is None:
            wait_for("the voters change", lambda: len(self.seen) > 1)
        self.stopping.set()
        self.join()

    def run(self):
        while not self.stopping.wait(0.01):
            for node in self.membership.cluster.running():
                try:
                    reply = node.request("GET", "/cluster/members", timeout=ATTEMPT_S).json()
                except (OSError, http.client.HTTPException, ValueError):
                    continue
                if reply.get("from_leader"):
                    self.seen.add(
                        frozenset((m["id"], m["role"] == "leaving") for m in reply["members"] if m["role"] != "learner")
                    )


class Rounds(chaos.Run):
    def inject_faults(self):
        self.rng = seeded(self.seed, "rounds")
        # Replacements come among the rounds.
        order = ["round"] * ROUNDS + ["replacement"] * REPLACEMENTS
        self.rng.shuffle(order)
        wait_log_dropped(self)  # so each new member needs a snapshot
        for step, what in enumerate(order, 1):
            begun = time.monotonic()
            getattr(self, what)()
            self.count(what + "s")
            self.log(
                f"{what} {self.counts[what + 's']}: {time.monotonic() - begun:.1f} s, now "
                f"{' '.join(node.name for node in self.cluster.nodes)}"
            )
            self.wait_count("requests succeed", lambda: self.pool.snapshot()["ok"], step * ANSWERS_PER_STEP)

    def faults(self):
        return self.counts["nodes killed"] + self.counts["links cut"]

    def guarded(self, change, *arguments, with_faults=True):
        """Runs a change, which must complete after the faults are healed."""

        def work():
            try:
                change(self.rng, *arguments)
            except Exception as error:
                self.problem(f"{change.__name__}: {error!r}")

        thread = threading.Thread(target=work, daemon=True)
        lacks_faults = self.faults() < 1 + (self.counts["rounds"] + 1) // 2
        with Disruptor(self, seeded(self.rng.random()), lacks_faults) if with_faults else contextlib.nullcontext():
            thread.start()
            thread.join(4)
        self.membership.wait_done(change.__name__, thread)

    def round(self):
        self.guarded(self.add)
        if self.counts["rounds"] % 3 == 2:
            leader = self.cluster.wait_leader()
            self.guarded(self.membership.leave, leader)
            self.count("leaders removed")
        else:
            self.wait("of two changes at once, one is accepted", self.one_of_two)

    def add(self, rng):
        by_hand = rng.random() < 0.4
        self.membership.join(rng, how=("--learner",) if by_hand else (), promote=by_hand)

    def one_of_two(self):
        """Two clients remove one member each, at the same moment: one is refused.  False if the two did not compete:
        both are refused while the previous change is in progress, and a new leader may get one after the other."""
        leader = self.cluster.wait_ready()
        term = leader.status()["term"]
        self.membership.check()
        both = some_of(self.rng, [node for node in self.cluster.nodes if node is not leader], 2)
        accepted = self.remove_at_once(leader, both)
        if len(accepted) == 2 and self.still_leads(leader, term):
            self.problem("of two changes at once both were accepted")
        for node in accepted:
            self.membership.mark_leaving(node)  # it may have exited already
        for node in accepted:
            self.guarded(self.membership.leave, node, with_faults=False)
        if len(accepted) == 2:
            for _ in accepted:
                self.guarded(self.add, with_faults=False)
        self.count("one of two changes refused", len(accepted) == 1)
        return len(accepted) == 1

    def remove_at_once(self, leader, nodes):
        """Those whose removal was accepted."""
        connections = [leader.connect() for _ in nodes]
        before = [connection.request("GET", "/status").json() for connection in connections][0]
        leader.pause()  # or the first change could be complete before the second is sent
        os.waitid(os.P_PID, leader.process.pid, os.WSTOPPED)
        for connection, node in zip(connections, nodes):
            connection.http.request("DELETE", f"/cluster/members/{node.raft_addr}?timeout=60s")
        leader.resume()
        accepted, interrupted = [], []
        for connection, node in zip(connections, nodes):
            response = connection.http.getresponse()
            reply = json.loads(response.read())
            connection.close()
            if response.status == 200:
                accepted.append(node)
            elif response.status in (503, 504) and not self.still_leads(leader, before["term"]):
                interrupted.append(node)
            elif (response.status, reply["error"]["code"]) != (409, "change_under_way"):
                self.problem(f"of two changes one was answered {response.status} {reply}")
        if interrupted:
            wait_for("the change is committed", lambda: self.membership.is_settled(self.rng))
            members = addresses(wait_for("the members are known", self.membership.roles))
            accepted += [node for node in interrupted if node.raft_addr not in members]
        return accepted

    @staticmethod
    def still_leads(node, term):
        status = node.status() or {}
        return (status.get("state"), status.get("term")) == ("leader", term)

    def replacement(self):
        """The voters are those before, then both in one joint step, then those after: never fewer."""
        victim = self.rng.choice(self.cluster.nodes)
        with VoterSampler(self.membership) as sampler:
            self.guarded(self.membership.replace, victim, with_faults=self.rng.random() < 0.5)
        for seen in sampler.seen:
            if sum(not leaving for _, leaving in seen) != len(self.cluster.nodes):
                self.problem(f"while {victim.name} was replaced the voters were {sorted(seen)}")

    def check_coverage(self):
        self.terms()
        outcomes = self.pool.shared.outcomes
        self.log(f"{sum(outcomes.values())} operations: {outcomes}")
        self.log(f"{dict(self.counts)}; {self.snapshots_installed()} snapshots installed")
        for good, what in (self.faults() >= 1 + ROUNDS // 2, "faults"), (self.snapshots_installed() > 0, "a snapshot"):
            if not good:
                self.problem(f"this run proves nothing, it lacks: {what}")


class MembershipRounds(unittest.TestCase):
    def test_membership_changes_stay_linearizable_under_kills_and_partitions(self):
        cluster = chaos.cluster_for(3, 6, LOG_KEEP)
        cluster.extra += ("--http-threads=0",)  # a thread that waits for a processor would separate two changes at once
        problems = chaos.execute_on(cluster, lambda cluster: Rounds(cluster, 0, SEED, (), short_log=True, rate=RATE))
        self.assertEqual(problems, [])


if __name__ == "__main__":
    main()
