"""The faults of a chaos run: each begins, lasts, and is undone.

All random choices come from the run's seed.  Timing does not, so a seed repeats the faults, not the run."""

import contextlib
import functools
import signal
import threading
import time
import types

from support import disk_faults as disk
from support import overload
from support.chaos_cluster import rest, shuffled, some_of

ELECTION_S = 0.3  # of DEFAULT_TIMEOUTS, which the nodes get
STATUS_IO, STATUS_START = 74, 75


def minority(cluster):
    return (len(cluster.nodes) - 1) // 2


def needs_proxy(cluster):
    return None if cluster.network.kind == "proxy" else "only the proxy can do that, and --namespaces has none"


class Fault:
    name = ""
    is_static = False  # it only kills nodes or blocks links, once: see chaos_firewall.expect_writes
    is_steady = False  # it is not static, but also does not change once it has begun: see chaos_readiness.py

    def __init__(self, run):
        self.run, self.cluster, self.rng = run, run.cluster, run.rng
        self.targets = []

    @staticmethod
    def why_not(_cluster):
        """Why the fault cannot be injected into this cluster, or None."""

    def leader_or_any(self, chance=0.6, among=None):
        leader = self.cluster.leader() if self.rng.random() < chance else None
        return leader or self.rng.choice(among or self.cluster.nodes)

    def add_targets(self, *nodes):
        self.targets += [node.name for node in nodes]

    def begin(self):
        raise NotImplementedError

    def tick(self):
        """Called periodically while the fault lasts."""

    def end(self):
        """Called before the run heals links, resumes and restarts nodes, and clears disk faults."""

    def finish(self):
        """Called after everything is healed."""

    def __repr__(self):
        return self.name + (f"({' '.join(self.targets)})" if self.targets else "")


# ---- processes


class Kill(Fault):
    power, is_static = False, True

    def victims(self):
        return [self.leader_or_any()]

    def begin(self):
        victims = self.victims()
        self.add_targets(*victims)
        if self.power:
            # A slow disk has more unflushed writes.
            for node in victims:
                node.faults.set(disk.SYNC_DELAY_MS, self.rng.choice((5, 20, 60)))
            time.sleep(0.1)
        for node in victims:
            if node.running():
                node.kill()
        for node in victims:
            node.faults.set(disk.SYNC_DELAY_MS, 0)
            if self.power:
                seen, undone = node.lose_power(self.rng, self.rng.choice((0.3, 0.7, 1.0)))
                self.run.count("unflushed writes", seen)
                self.run.count("of them lost", undone)


class KillOne(Kill):
    name = "kill one"


class KillMajority(Kill):
    name = "kill majority"

    def victims(self):
        return some_of(self.rng, self.cluster.nodes, len(self.cluster.nodes) // 2 + 1)


class KillAll(Kill):
    name = "kill all"

    def victims(self):
        return list(self.cluster.nodes)


class PowerOne(KillOne):
    name, power = "one loses power", True


class PowerAll(KillAll):
    name, power = "all lose power", True


class PowerDuringFlush(PowerAll):
    """Waits for a write that is not flushed yet, and loses it."""

    def begin(self):
        node = self.cluster.wait_leader()
        node.faults.set(disk.SYNC_DELAY_MS, 5000)
        self.run.wait("a write is not flushed yet", lambda: node.faults.records("log"))
        self.run.count("of them lost", node.lose_power(self.rng, 1.0)[1])
        super().begin()


class Restart(Fault):
    name, is_steady = "orderly restart", True

    def begin(self):
        node = self.leader_or_any()
        self.add_targets(node)
        if node.running():
            node.resume()
            status = node.stop()
            # One that is still loading has no handler yet, and another fault may kill it meanwhile.
            if status not in (0, -signal.SIGTERM, -signal.SIGKILL) and not node.expected_status:
                self.run.problem(f"{node.name} ended with status {status} on SIGTERM")


class Pause(Fault):
    """SIGSTOP for 0.1 to 10 election timeouts.  It ends by itself, because other faults may wait for a paused node."""

    name = "pause"

    def begin(self):
        nodes = some_of(self.rng, self.cluster.nodes, self.rng.choice((1, 1, len(self.cluster.nodes) // 2 + 1)))
        if self.rng.random() < 0.6:
            nodes[0] = self.leader_or_any(1.0)
        self.paused = set(nodes)
        self.timer = threading.Timer(ELECTION_S * 10 ** self.rng.uniform(-1, 1), self.end)
        self.add_targets(*self.paused)
        for node in self.paused:
            if node.running():
                node.pause()
        self.timer.start()

    def end(self):
        self.timer.cancel()
        for node in self.paused:
            if node.running():
                node.resume()


# ---- network


class IsolateLeader(Fault):
    name, is_static = "isolate the leader", True

    def begin(self):
        node = self.leader_or_any(1.0)
        self.add_targets(node)
        self.cluster.isolate(node)


class Split(Fault):
    name, is_static = "split", True

    def begin(self):
        nodes = shuffled(self.rng, self.cluster.nodes)
        at = self.rng.randrange(1, len(nodes))
        self.add_targets(*nodes[:at])
        self.cluster.cut_between(nodes[:at], nodes[at:])


class OneLink(Fault):
    name, is_static = "one link", True

    def begin(self):
        a, b = some_of(self.rng, self.cluster.nodes, 2)
        self.add_targets(a, b)
        self.cluster.cut_between([a], [b])


class OneWay(Fault):
    """An asymmetric partition: a node cannot send to, or receive from, one or all of the others."""

    name, is_static = "one way", True

    def begin(self):
        node = self.leader_or_any()
        others = [other for other in self.cluster.nodes if other is not node]
        if self.rng.random() < 0.4:
            others = [self.rng.choice(others)]
        to = self.rng.random() < 0.5
        self.add_targets(node, *others)
        for other in others:
            self.cluster.network.cut(*((node, other) if to else (other, node)))


class Flapping(Fault):
    name, reset_chance = "flapping", 0

    def begin(self):
        self.links = some_of(self.rng, self.cluster.pairs(), self.rng.choice((2, 4)))
        self.cut = False
        self.tick()

    def tick(self):
        self.cut = not self.cut
        for a, b in self.links:
            if self.cut:
                self.cluster.network.cut(a, b)
                if self.rng.random() < self.reset_chance:
                    self.cluster.network.drop(a, b)
            else:
                self.cluster.network.heal(a, b)


class Resets(Flapping):
    """Links flap, and their connections are reset."""

    name, reset_chance = "resets", 0.5
    why_not = staticmethod(needs_proxy)


class Latency(Fault):
    """Adds enough latency that several messages are in flight."""

    name, is_steady = "far away", True
    why_not = staticmethod(needs_proxy)

    def begin(self):
        nodes = some_of(self.rng, self.cluster.nodes, self.rng.choice((1, len(self.cluster.nodes) // 2 + 1)))
        self.add_targets(*nodes)
        for node in nodes:
            for other in self.cluster.nodes:
                if other is not node:
                    ms = self.rng.choice((3, 10, 30))
                    self.cluster.network.delay(node, other, ms)
                    self.cluster.network.delay(other, node, ms)


# ---- disks and clocks


class SlowDisk(Fault):
    name, is_steady = "slow disk", True

    def begin(self):
        nodes = [self.leader_or_any()] if self.rng.random() < 0.7 else self.cluster.nodes
        self.add_targets(*nodes)
        for node in nodes:
            node.faults.set(disk.SYNC_DELAY_MS, self.rng.choice((5, 20, 100, 500)))


class Freeze(Fault):
    """fsfreeze on the volume that all nodes share.  It ends by itself, because other faults may wait for the disk."""

    name = "freeze"

    @staticmethod
    def why_not(cluster):
        return None if cluster.volume else "it needs root, and a loop device"

    def begin(self):
        self.end()  # a round may draw two
        self.run.freezes.enter_context(self.cluster.volume.frozen(ELECTION_S * self.rng.uniform(1, 10)))

    def end(self):
        self.run.freezes.close()


class BadDisk(Fault):
    """The node must wait for space or exit with its documented status, and recover once the disk works."""

    is_steady = True

    def break_disk(self, node):
        raise NotImplementedError

    def victims(self):
        return [self.leader_or_any()] if self.rng.random() < 0.8 else self.cluster.nodes

    def begin(self):
        nodes = self.victims()
        self.add_targets(*nodes)
        for node in nodes:
            node.expected_status = (STATUS_IO, STATUS_START)
            self.break_disk(node)


class FailingDisk(BadDisk):
    name = "failing disk"

    def break_disk(self, node):
        calls = self.rng.choice((disk.CALL_SYNC, disk.CALL_PAGES, disk.CALL_META))
        files = self.rng.choice((disk.FILE_LOG, disk.FILE_STATE, disk.FILE_LOG | disk.FILE_STATE))
        node.faults.fail(calls, files, skip=self.rng.randrange(20), short=self.rng.random() < 0.2)


class FatalDisk(FailingDisk):
    """Lasts until the node has exited."""

    def break_disk(self, node):
        node.faults.fail(disk.CALL_SYNC, disk.FILE_LOG)
        self.run.wait(f"{node.name} exits, because its disk fails", lambda: not node.running())

    def victims(self):
        return [self.rng.choice(self.cluster.data_nodes())]


class FullDisk(BadDisk):
    name = "full disk"

    def break_disk(self, node):
        node.faults.set(disk.SIZE_LIMIT, 4096)


class WallClock(Fault):
    """The wall clock jumps, and keeps the offset."""

    name, is_steady = "wall clock", True

    def begin(self):
        node = self.leader_or_any()
        self.add_targets(node)
        seconds = self.rng.choice((-86400 * 365, -3600, -1, 1, 3600, 86400 * 365 * 10))
        others_are_wrong = any(other.faults.get(disk.WALL_MS) for other in self.cluster.nodes if other is not node)
        # A clock that is one second slow is plausible, and wins while a node is missing.
        if others_are_wrong or seconds == -1 or minority(self.cluster) == 0:
            self.cluster.has_misleading_clocks = True
        node.faults.set(disk.WALL_MS, seconds * 1000)


# ---- clients


class Attacker:
    """A connection that sends the clients' token.  Without it, a node with authentication would do no work."""

    def __init__(self, node, timeout=None):
        self.connection, self.headers = node.connect(timeout), node.cluster.client_headers
        self.close = self.connection.close

    def request(self, method, path, body=None):
        rest(0.01)
        return self.connection.request(method, path, body, self.headers)


class Overload(Fault):
    """The expensive requests of test_overload.py, each with a sixteenth of the connections and few keys."""

    name = "overload"
    KEYS = 2000
    GREEDY = overload.large_reads, overload.unread, overload.large_batches, overload.waits

    def begin(self):
        node = self.leader_or_any(among=self.cluster.data_nodes())
        self.add_targets(node)
        self.attacks = contextlib.ExitStack()
        self.attack(node)

    def attack(self, node):
        target = types.SimpleNamespace(connect=functools.partial(Attacker, node))
        self.attacks.enter_context(
            overload.repeating(target, 1, lambda connection, _: overload.fill(connection, overload.MANY, self.KEYS))
        )
        self.start(target, greedy=False)

    def start(self, target, greedy):
        for attack, connections in overload.ATTACKS.values():
            if (attack in self.GREEDY) == greedy:
                self.attacks.enter_context(attack(target, connections // 16 + 1, self.KEYS))

    def finish(self):
        """Only after healing, because a paused node does not respond."""
        self.attacks.close()


class GreedyClients(Overload):
    """The other attacks of test_overload.py: many connections that wait, or ask for large responses."""

    name = "greedy clients"

    @staticmethod
    def why_not(cluster):
        is_plain = cluster.network.kind == "proxy" and not cluster.tls and not cluster.token
        return None if is_plain else "they speak only plain HTTP on loopback, without a token"

    def attack(self, node):
        self.start(node, greedy=True)


PROCESS = (KillOne, KillMajority, KillAll, PowerOne, PowerAll, Restart, Pause, Pause)
NETWORK = (IsolateLeader, IsolateLeader, Split, OneLink, OneWay, OneWay, Flapping, Resets, Latency)
DISK = (SlowDisk, Freeze, FailingDisk, FullDisk)
ALL = PROCESS + NETWORK + DISK + (WallClock, Overload, GreedyClients)
