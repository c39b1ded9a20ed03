"""Faults that change the membership or interrupt snapshot transfers.

Each runs in its own thread, concurrently with other faults.  A change is retried until it takes effect,
and must make progress after healing."""

import faulthandler
import http.client
import itertools
import json
import random
import threading
import time

from chaos_faults import Fault
from support.cluster import ask, wait_for

REMOVED_STATUSES = (0, 77)  # removed while running; or restarted after its removal
ATTEMPT_S = 15  # after this time, a request is repeated on another node
TAKE_OVER_S = 3
VOTING = ("leader", "voter", "witness")
LARGE_KEYS, LARGE_VALUE_SIZE = 24, 128 * 1024
LOG_KEEPS = (50, 100, 300)
SNAPSHOT_FLAGS = ("--flush-interval=100ms", "--snapshot-rate=4MiB")


def addresses(current):
    return [address for _, address in current]


class RunEnded(Exception):
    """The run is over."""


class Membership:
    """Tracks the intended membership, and applies one change at a time."""

    def __init__(self, run, base):
        self.run, self.cluster, self.base = run, run.cluster, base
        self.has_witness = self.cluster.witness is not None
        self.lock = threading.Lock()
        self.over = threading.Event()
        self.steps = 0  # the progress of all changes
        self.last = None  # the last request and its result

    def send(self, rng, method, path, body=None):
        """Sends the request to a random running node. Returns the response, or None."""
        running = [node for node in self.cluster.data_nodes() if node.running()]
        if not running:
            return None
        node = rng.choice(running)
        try:
            response = node.request(
                method, path, json.dumps(body) if body else None, timeout=ATTEMPT_S + 8 * self.cluster.commit_s
            )
            self.last = f"{method} {path} of {node.name}: {response}"
            return response
        except (OSError, http.client.HTTPException) as error:
            self.last = f"{method} {path} of {node.name}: {error!r}"
            return None

    def listed(self):
        """The leader's member list; None without a leader, or during a change."""
        for node in self.cluster.running():
            try:
                response = node.request("GET", "/cluster/members", timeout=ATTEMPT_S)
                reply = response.json() if response.status == 200 else {}
            except (OSError, http.client.HTTPException, ValueError):
                continue
            if reply.get("from_leader"):
                return None if reply["change_under_way"] else reply["members"]
        return None

    def roles(self):
        """(Name, raft address) to role.
        One address may have two members: a dead one and its replacement."""
        listed = self.listed()
        return (
            None
            if listed is None
            else {(member["name"] or "", member["raft_addr"]): member["role"] for member in listed}
        )

    def pause(self):
        if self.over.wait(0.1):
            raise RunEnded

    def until(self, condition):
        while not condition():
            self.pause()
        self.steps += 1

    def wait_done(self, what, thread):
        """After healing: waits for the thread of a change."""

        def done():
            is_done = not thread.is_alive()
            self.cluster.heal_all()  # the thread may have isolated a node just now
            return is_done

        try:
            self.run.wait(f"'{what}' completes after healing", done, lambda: self.steps)
        except AssertionError as error:
            faulthandler.dump_traceback()  # shows what the thread waits for
            raise AssertionError(f"{error}; members: {self.roles()}; last request: {self.last}") from None

    def is_settled(self, rng):
        """Whether the last change is committed: only then is a no-op promotion confirmed."""
        response = self.send(rng, "POST", f"/cluster/members/{rng.choice(self.cluster.data_nodes()).raft_addr}/promote")
        return response is not None and response.status == 200

    def settle(self, rng):
        self.until(lambda: self.is_settled(rng))

    def commits(self, rng):
        response = self.send(rng, "PUT", "/kv/probe", {"value": ""})
        return response is not None and response.status == 200

    def has_all_copies(self):
        leader = self.cluster.leader()
        status = leader and leader.status()
        return status and not status["fewer_copies_ms"]

    # ---- changes; the caller holds the lock

    def fail_over(self, rng, nodes):
        """Takes the nodes down while writes have all their copies.  Another fault may intervene between the check and
        the kill, so only a commit without the nodes proves that the others have every write."""
        for attempt in itertools.count(1):
            while not self.has_all_copies():  # not `until`: another attempt is no progress
                self.pause()
            self.cluster.take_down(nodes)
            end = time.monotonic() + attempt * TAKE_OVER_S + 20 * self.cluster.commit_s
            while time.monotonic() < end:
                if self.commits(rng):
                    return
                self.pause()
            self.run.count("failovers retried")
            self.cluster.bring_up(nodes)

    def prepare_loss(self, rng, nodes):
        """Before disks are destroyed: with a witness, half of the nodes may have the only copies of a write."""
        if self.has_witness and 2 * sum(not node.witness for node in nodes) >= len(self.cluster.data_nodes()):
            self.fail_over(rng, nodes)

    def start_joiner(self, rng, instead_of=None, at=None, how=()):
        """Starts a new node with --join."""
        node = self.cluster.new_node(rng.choice(self.cluster.vacant()) if at is None else at)
        flags = [f"--join={','.join(n.raft_addr for n in self.cluster.nodes)}", *how]
        if instead_of is not None:
            flags.append(f"--replace={instead_of.name}")
            node.witness = instead_of.witness
        node.start_with(flags + ["--witness"] * node.witness)
        self.cluster.nodes = self.cluster.nodes + [node]
        return node

    def join(self, rng, instead_of=None, at=None, how=(), promote=False):
        node = self.start_joiner(rng, instead_of, at, how)

        def is_voter():
            current = self.roles()
            role = current and current.get((node.name, node.raft_addr))
            if promote and role == "learner":
                self.send(rng, "POST", f"/cluster/members/{node.name}/promote")
            return role in VOTING and (instead_of is None or (instead_of.name, instead_of.raft_addr) not in current)

        self.until(is_voter)
        return node

    def mark_leaving(self, node):
        """Marks the node as leaving, so that other faults skip it."""
        with self.cluster.lock:
            self.cluster.nodes = [other for other in self.cluster.nodes if other is not node]
            self.cluster.leaving = self.cluster.leaving + [node]
            node.stays_down = False

    def mark_member(self, node):
        with self.cluster.lock:
            self.gone(node)
            self.cluster.nodes = self.cluster.nodes + [node]

    def gone(self, node):
        self.cluster.leaving = [other for other in self.cluster.leaving if other is not node]

    def leave(self, rng, node):
        self.mark_leaving(node)

        def is_out():
            current = self.roles()
            if current is not None and node.raft_addr not in addresses(current):
                return True
            # A new node's name may not have reached all members yet.
            self.send(rng, "DELETE", f"/cluster/members/{rng.choice((node.name, node.raft_addr))}")
            return False

        self.until(is_out)
        if not node.running() and node.expected_status is None and rng.random() < 0.5:
            node.start()  # it does not know that it was removed
        self.until(lambda: not node.running())
        if node.process.poll() not in REMOVED_STATUSES and not node.process.ended_by_us and not node.expected_status:
            self.run.problem(f"{node.name} was removed and ended with status {node.process.poll()}")
        self.gone(node)

    def replace(self, rng, victim):
        """Kills the victim and replaces it with a new node, sometimes at the same address."""
        self.prepare_loss(rng, [victim])
        self.mark_leaving(victim)
        if victim.running():
            victim.kill()
        self.gone(victim)
        # Only its replacement may use a dead member's address.
        others = [slot for slot in self.cluster.vacant() if slot != victim.number]
        self.join(rng, victim, victim.number if not others or rng.random() < 0.4 else rng.choice(others))

    # ---- at the end

    def check(self):
        """The members are those that were asked for."""
        asked = sorted((node.name, node.raft_addr) for node in self.cluster.nodes)
        roles = set(VOTING) if self.has_witness else {"leader", "voter"}

        def as_asked():
            current = self.roles()
            return current and sorted(current) == asked and set(current.values()) == roles

        try:
            wait_for("the members are as asked", as_asked)
        except AssertionError:
            self.run.problem(f"these were to be the members: {asked}; these are: {self.roles()}")


class Background(Fault):
    """A fault that runs in its own thread."""

    healed = False

    def begin(self):
        self.own = random.Random(self.rng.random())
        self.stopping, self.thread = threading.Event(), threading.Thread(target=self.guarded, daemon=True)
        self.thread.start()

    def guarded(self):
        try:
            self.work()
        except RunEnded:
            pass
        except Exception as error:
            self.run.problem(f"{self.name}: {error!r}")

    def work(self):
        raise NotImplementedError

    def finish(self):
        """After all is healed."""
        self.healed = True
        self.run.membership.wait_done(repr(self), self.thread)


# ---- members


class Change(Background):
    def work(self):
        members = self.run.membership
        with members.lock:
            begun = time.monotonic()
            self.change(members, self.own)
            members.settle(self.own)
            if members.has_witness and len(self.cluster.nodes) > members.base:  # the run is to test its own shape
                members.leave(self.own, self.any_member(self.own, 0))
                members.settle(self.own)
            self.run.count("changes of the members finished")
            self.run.log(f"   done in {time.monotonic() - begun:.1f} s: {self!r}")

    def change(self, members, rng):
        raise NotImplementedError

    def any_member(self, rng, chance, among=None):
        leader = self.cluster.leader() if rng.random() < chance else None
        return leader if leader in self.cluster.nodes else rng.choice(among or self.cluster.data_nodes())


class MemberJoins(Change):
    name = "member joins"

    def change(self, members, rng):
        if not self.cluster.vacant():
            self.add_targets(node := self.any_member(rng, 0))
            members.leave(rng, node)
        self.add_targets(members.join(rng))


class MemberLeaves(Change):
    name = "member leaves"
    leader_chance = 0.0

    def change(self, members, rng):
        if len(self.cluster.nodes) <= members.base:
            self.add_targets(members.join(rng))
        self.add_targets(node := self.any_member(rng, self.leader_chance))
        self.disturb(rng, node)
        members.leave(rng, node)

    def disturb(self, rng, node):
        """A dead or isolated node does not learn of its removal."""
        how = rng.random()
        if how < 0.25 and node.running():
            node.kill()
        elif how < 0.5:
            self.cluster.isolate(node)


class LeaderLeaves(MemberLeaves):
    name = "leader leaves"
    leader_chance = 1.0

    def disturb(self, rng, node):
        pass


class MemberReplaced(Change):
    name = "member replaced"

    def change(self, members, rng):
        self.add_targets(node := self.any_member(rng, 0.5, self.cluster.nodes))
        members.replace(rng, node)


class LeaderTransfer(Background):
    """The leadership is handed over on request; while nodes die it may stay where it is."""

    name = "leader transfer"

    def work(self):
        to = self.own.choice(self.cluster.nodes)
        self.add_targets(to)
        body = {"to": to.name} if self.own.random() < 0.7 else None
        response = self.run.membership.send(self.own, "POST", "/cluster/leader", body)
        if response is not None and response.status == 200:
            self.run.count("leaderships handed over")


class TwoChanges(Background):
    """Two clients each add a learner that never starts. If both succeed, the second must have seen the first."""

    name = "two changes"

    def work(self):
        members = self.run.membership
        with members.lock:
            responses = [None, None]
            unused_addrs = self.cluster.unused_addrs

            def one(i, rng):
                responses[i] = members.send(
                    rng, "POST", "/cluster/members", {"raft_addr": unused_addrs[i], "learner": True}
                )

            threads = [threading.Thread(target=one, args=(i, random.Random(self.own.random()))) for i in (0, 1)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
            self.check(unused_addrs, responses)
            self.withdraw(members, unused_addrs)

    def check(self, unused_addrs, responses):
        accepted = [response for response in responses if response is not None and response.status == 200]
        self.run.count(f"of two changes {len(accepted)} accepted")
        for response in responses:
            if response is not None and response.code() == "change_under_way":
                self.run.count("changes refused since another was under way")
        know_both = [
            response
            for response in accepted
            if {m["raft_addr"] for m in response.json()["members"]} >= set(unused_addrs)
        ]
        if len(accepted) == 2 and not know_both:
            self.run.problem(f"two changes at once were accepted: {responses}")

    def withdraw(self, members, unused_addrs):
        """Removes both learners. Keeps checking for a while, because a request with an unknown outcome may still
        apply."""
        quiet = 0

        def withdrawn():
            nonlocal quiet
            current = members.roles()
            here = [address for address in unused_addrs if current is None or address in addresses(current)]
            quiet = 0 if here else quiet + 1
            for address in here if current is not None else []:
                members.send(self.own, "DELETE", f"/cluster/members/{address}")
            return quiet > 3

        members.until(withdrawn)


# ---- snapshots


class SnapshotCut(Background):
    """A follower misses more than the log keeps, and while it fetches the state it or the sender dies."""

    name = "snapshot cut short"

    @staticmethod
    def why_not(cluster):
        return None if set(SNAPSHOT_FLAGS) <= set(cluster.extra) else "this run keeps the whole log"

    def wait(self, condition, seconds):
        end = time.monotonic() + seconds
        while not self.stopping.is_set() and time.monotonic() < end:
            if condition():
                return True
            time.sleep(0.02)
        return False

    def work(self):
        leader = self.cluster.leader()
        nodes = [node for node in self.cluster.data_nodes() if node is not leader and node.expected_status is None]
        if leader is None or not nodes:
            return
        away = self.own.choice(nodes)
        self.add_targets(away)
        if away.running():
            away.kill()
        missed = (leader.status() or {}).get("log_last_index", 0)
        self.wait(lambda: (leader.status() or {}).get("log_first_index", 0) > missed, 5)
        if not self.stopping.is_set():
            self.cluster.revive(away)
        if not self.wait(lambda: (away.status() or {}).get("snapshot_fetch"), 3):
            return
        self.stopping.wait(self.own.uniform(0, 0.5))
        self.run.count("snapshots cut short", bool((away.status() or {}).get("snapshot_fetch")))
        victim = self.own.choice((away, leader))
        self.add_targets(victim)
        if victim.running():
            victim.kill()

    def end(self):
        """The run is about to start the dead."""
        # Give the transfer some seconds to get under way.
        self.thread.join(8)
        self.stopping.set()
        self.thread.join()


class FallsBehind(Fault):
    """A follower stays down until it needs a snapshot, and then installs it."""

    name = "follower falls behind"

    def begin(self):
        self.installed = self.run.snapshots_installed()
        node = self.rng.choice(self.cluster.followers())
        self.add_targets(node)
        node.kill()
        wait_log_dropped(self.run)

    def finish(self):
        self.run.wait("a snapshot is installed", lambda: self.run.snapshots_installed() > self.installed)


def wait_log_dropped(run):
    """Waits until the running nodes have dropped all entries that they have now, and the next one."""

    def indexes(name):
        return [
            wait_for(f"{node.name} answers", node.status)[name] for node in run.cluster.data_nodes() if node.running()
        ]

    last = max(indexes("log_last_index"))
    run.wait(
        f"the logs drop entry {last + 1}",
        lambda: min(indexes("log_first_index")) > last + 1,
        lambda: min(*indexes("log_last_index"), last + 2 * max(LOG_KEEPS)),
    )


def write_large_values(node):
    """Writes enough data that a snapshot transfer takes a while."""
    for i in range(LARGE_KEYS):
        response = ask(node, "PUT", f"/kv/ballast/{i}", {"value": chr(97 + i) * LARGE_VALUE_SIZE})
        if response.status != 200:
            raise AssertionError(f"ballast {i}: {response}")


MEMBERS = (MemberJoins, MemberLeaves, LeaderLeaves, MemberReplaced, LeaderTransfer, TwoChanges)
FINISHED = (MemberJoins, MemberLeaves, LeaderLeaves, MemberReplaced)
SNAPSHOTS = (SnapshotCut,)
