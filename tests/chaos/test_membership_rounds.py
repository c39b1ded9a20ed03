"""Members are added, promoted, removed and replaced, again and again, while clients write, nodes are
killed and links are cut.  The history must be linearizable, and the cluster as asked.

HOLDFAST_MEMBER_ROUNDS: rounds of add, promote, remove (3; 100 in the long form).
HOLDFAST_MEMBER_REPLACEMENTS: dead nodes that are replaced by one command (2; 20)."""
import http.client
import itertools
import json
import os
import threading
import time
import unittest

import chaos
from chaos_members import addresses
from support import ram_disk
from support.chaos_cluster import seeded, some_of
from support.cluster import PATIENCE, SEED, env_int, main, wait_for

ROUNDS = env_int("HOLDFAST_MEMBER_ROUNDS", 3)
REPLACEMENTS = env_int("HOLDFAST_MEMBER_REPLACEMENTS", 2)
LOG_KEEP = 300
FINISH_S = 60.0

setUpModule = ram_disk.use_in_module


class Disruptor(threading.Thread):
    """A context manager that kills nodes and cuts links, and heals everything on exit."""

    def __init__(self, run, rng):
        super().__init__(daemon=True)
        self.run_of_chaos, self.cluster, self.rng = run, run.cluster, rng
        self.stopping = threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()

    def run(self):
        while not self.stopping.wait(self.rng.uniform(0, 0.5) * PATIENCE):
            if self.rng.random() < 0.5:
                self.kill_one()
            else:
                self.cut_one()
            # Leave time for the change to complete.
            self.stopping.wait(self.rng.uniform(0.5, 2) * PATIENCE)

    def kill_one(self):
        leader = self.cluster.leader() if self.rng.random() < 0.4 else None
        node = leader if leader in self.cluster.nodes else self.rng.choice(self.cluster.nodes)
        if node.running():
            node.kill()
            self.run_of_chaos.count("nodes killed")
        self.stopping.wait(self.rng.uniform(0, 0.7) * PATIENCE)
        self.cluster.revive(node)

    def cut_one(self):
        a, b = some_of(self.rng, self.cluster.nodes, 2)
        if self.rng.random() < 0.3:
            self.cluster.isolate(a)
        else:
            self.cluster.cut_between([a], [b])
        self.run_of_chaos.count("links cut")
        self.stopping.wait(self.rng.uniform(0.1, 1) * PATIENCE)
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
                    reply = node.request("GET", "/cluster/members", timeout=2.0).json()
                except (OSError, http.client.HTTPException, ValueError):
                    continue
                if reply.get("from_leader"):
                    self.seen.add(frozenset((m["id"], m["role"] == "leaving") for m in reply["members"]
                                            if m["role"] != "learner"))


class Rounds(chaos.Run):
    def inject_faults(self):
        self.rng = seeded(self.seed, "rounds")
        # Replacements come among the rounds.
        order = ["round"] * ROUNDS + ["replacement"] * REPLACEMENTS
        self.rng.shuffle(order)
        # A change may be complete before its first fault.
        more = ("round" for _ in range(10) if not self.enough_faults() or not self.enough_requests())
        for what in itertools.chain(order, more):
            begun = time.monotonic()
            getattr(self, what)()
            self.count(what + "s")
            self.log(f"{what} {self.counts[what + 's']}: {time.monotonic() - begun:.1f} s, now "
                     f"{' '.join(node.name for node in self.cluster.nodes)}")
            if self.problems or self.pool.shared.problems:
                return

    def enough_faults(self):
        return self.counts["nodes killed"] + self.counts["links cut"] >= 1 + ROUNDS // 2

    def enough_requests(self):
        return self.pool.shared.outcomes["ok"] >= 300 * (ROUNDS + REPLACEMENTS) / PATIENCE

    def guarded(self, change, *arguments):
        """Runs a change under faults. It must complete after they are healed."""
        def work():
            try:
                change(self.rng, *arguments)
            except Exception as error: # pylint: disable=broad-except
                self.problem(f"{change.__name__}: {error!r}")
        thread = threading.Thread(target=work, daemon=True)
        with Disruptor(self, seeded(self.rng.random())):
            thread.start()
            thread.join(4 * PATIENCE)
        thread.join(FINISH_S * PATIENCE)
        if thread.is_alive():
            raise AssertionError(f"{change.__name__} has not completed after healing; "
                                 f"members: {self.membership.roles()}")
        self.check_processes()

    def round(self):
        self.guarded(self.add)
        if self.counts["rounds"] % 3 == 2:
            leader = self.cluster.wait_leader()
            self.guarded(self.membership.leave, leader)
            self.count("leaders removed")
        else:
            self.one_of_two()

    def add(self, rng):
        by_hand = rng.random() < 0.4
        self.membership.join(rng, how=("--learner",) if by_hand else (), promote=by_hand)

    def one_of_two(self):
        """Two clients remove one member each, at the same moment: one is refused."""
        for _ in range(10): # both are refused while the previous change is in progress
            leader = self.cluster.wait_ready()
            self.membership.check()
            both = some_of(self.rng, [node for node in self.cluster.nodes if node is not leader], 2)
            accepted = self.remove_at_once(leader, both)
            if accepted:
                break
            time.sleep(0.2 * PATIENCE)
        if len(accepted) != 1:
            self.problem(f"of two changes at once {len(accepted)} were accepted")
        for node in accepted:
            self.membership.leave(self.rng, node)
        self.count("one of two changes refused", len(accepted) == 1)

    def remove_at_once(self, leader, nodes):
        """Those whose removal was accepted."""
        connections = [leader.connect(timeout=20) for _ in nodes]
        before = [connection.request("GET", "/status").json() for connection in connections][0]
        leader.pause() # or the first change could be complete before the second is sent
        os.waitid(os.P_PID, leader.process.pid, os.WSTOPPED)
        for connection, node in zip(connections, nodes):
            connection.http.request("DELETE", f"/cluster/members/{node.raft_addr}?timeout=15s")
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
            self.membership.settle(self.rng)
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
            if self.rng.random() < 0.5:
                self.guarded(self.membership.replace, victim)
            else:
                self.membership.replace(self.rng, victim)
        for seen in sampler.seen:
            if sum(not leaving for _, leaving in seen) != len(self.cluster.nodes):
                self.problem(f"while {victim.name} was replaced the voters were {sorted(seen)}")

    def check_coverage(self):
        self.terms()
        outcomes = self.pool.shared.outcomes
        self.log(f"{sum(outcomes.values())} operations: {outcomes}")
        self.log(f"{dict(self.counts)}; {self.snapshots_installed()} snapshots installed")
        for good, what in ((self.counts["rounds"] >= ROUNDS, "all rounds"),
                           (self.counts["replacements"] == REPLACEMENTS, "all replacements"),
                           (self.serves(), "requests answered after healing"),
                           (self.enough_requests(), "enough requests"),
                           (self.enough_faults(), "faults"),
                           (self.snapshots_installed() > 0, "a snapshot")):
            if not good:
                self.problem(f"this run proves nothing, it lacks: {what}")


class MembershipRounds(unittest.TestCase):
    def test_membership_changes_stay_linearizable_under_kills_and_partitions(self):
        problems = chaos.execute_on(chaos.cluster_for(3, 6, LOG_KEEP),
                                 lambda cluster: Rounds(cluster, 0, SEED, (), short_log=True))
        self.assertEqual(problems, [])


if __name__ == "__main__":
    main()
