"""A cluster with fault injection: faults.so for disks and clocks, and a proxy or network namespaces for the links."""

import os
import random
import subprocess
import threading
import time

from support import disk_faults
from support.cluster import Cluster, Node
from support.disk_faults import Faults
from support.machine import Machine


class ChaosNode(Node):
    number = 0
    expected_status = None  # exit statuses that an injected fault explains
    faults = None
    routes = None
    failed_before = 0
    line = ()
    is_founder = False  # it bootstrapped the cluster, and still has its original disk
    stays_down = False

    def flags(self):
        """The same flags at each start."""
        return self.line or [*super().flags(), "--insecure"]  # in namespaces, not on loopback

    def start_with(self, flags_to_add):
        self.line = [
            f"--id={self.name}",
            f"--raft-addr={self.raft_addr}",
            f"--http-addr={self.http_addr}",
            f"--data-dir={os.path.join(self.cluster.directory, 'data')}",
            "--insecure",
            *flags_to_add,
        ]
        return self.start()

    def launch(self, command):
        self.failed_before = self.faults.get(disk_faults.FAILED)  # earlier failures ended earlier processes
        self.cluster.launched_ns = time.monotonic_ns()
        return super().launch(command)

    def environment(self):
        return {**super().environment(), **self.faults.environment(self.routes)}

    def lose_power(self, rng, chance):
        """Simulates a power loss: kill -9, and each unflushed page is lost with this probability."""
        with self.cluster.lock:  # another fault must not restart it meanwhile
            if self.running():
                self.kill()
            return self.faults.lose_unflushed(self.data, chance, rng)


class Proxy:
    """Controls tests/faults/holdfast-proxy, which has a separate link for each ordered pair of nodes."""

    kind = "proxy"
    distance_ms = 0  # one way, without faults

    def __init__(self, nodes):
        self.lock, self.faulty = threading.RLock(), set()
        self.process = subprocess.Popen(
            [disk_faults.PROXY], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1
        )
        for a in nodes:
            a.routes = {}
            for b in nodes:
                if a is not b:
                    a.routes[b.raft_port] = int(self.command(f"link {a.number} {b.number} {b.raft_port}"))

    def command(self, line):
        with self.lock:  # membership faults call this from their own threads
            self.process.stdin.write(line + "\n")
            response = self.process.stdout.readline().strip()
        if response in ("", "what?"):
            raise AssertionError(f"the proxy did not understand '{line}'")
        return response

    def cut(self, a, b):
        with self.lock:
            self.faulty.add((a.number, b.number))
            self.command(f"cut {a.number} {b.number}")

    def heal(self, a, b):
        with self.lock:
            if (a.number, b.number) in self.faulty:
                self.command(f"heal {a.number} {b.number}")
                self.delay(a, b, 0)
                self.faulty.remove((a.number, b.number))

    def delay(self, a, b, ms):
        with self.lock:
            self.faulty.add((a.number, b.number))
            self.command(f"delay {a.number} {b.number} {self.distance_ms + ms}")

    def shape(self, nodes, machine):
        self.distance_ms = machine.round_trip_ms // 2
        for a in nodes:
            for b in nodes:
                self.delay(a, b, 0)
                self.command(f"rate {a.number} {b.number} {machine.link_kb_s}")

    def drop(self, a, b):
        self.command(f"drop {a.number} {b.number}")

    def carried(self):
        return int(self.command("count"))

    def close(self, _nodes=()):
        self.process.stdin.close()
        self.process.wait(10)
        self.process.stdout.close()


class ChaosCluster(Cluster):
    """`slots` are addresses that successive nodes use, each with its own name and disk. `nodes` should be members
    now (initially the first n). `leaving` are being removed but may still run. Those two lists are replaced, never
    modified, because other threads read them."""

    node_class = ChaosNode
    client_headers = {}  # for the load-generating clients: a token, if they need one
    teammate_headers = {}  # a second token with the same role, through which they repeat writes
    has_misleading_clocks = False  # wrong clocks can win a vote on the time; they stay wrong
    launched_ns = 0  # when a node was last started, by the monotonic clock

    def __init__(self, n, *extra, network=Proxy, slots=0, machine=None, witness=False, **more):
        n += witness
        self.machine = machine or Machine()
        super().__init__(max(n, slots), *extra, *self.machine.flags(), **more)
        self.slots = [self.node_class(self, node.name, node.http_port, node.raft_port) for node in self.nodes]
        self.unused_addrs = [f"127.0.0.1:{self.ports.take()}" for _ in range(2)]
        self.all_nodes, self.leaving = [], []
        self.lock = threading.RLock()  # protects the lists of nodes and their restarts
        for number, node in enumerate(self.slots):
            self.add_faults(node, number)
        self.network = network(self.slots)
        if self.machine.round_trip_ms or self.machine.link_kb_s:
            self.network.shape(self.slots, self.machine)
        self.nodes = self.slots[:n]
        self.nodes[-1].witness = witness
        for node in self.nodes:
            node.line, node.is_founder = node.flags(), True

    @property
    def commit_s(self):
        return self.machine.commit_s

    def add_faults(self, node, number):
        node.number = number
        node.faults = Faults(os.path.join(self.directory, "faults", node.name))
        self.machine.apply_to_disk(node.faults)
        self.all_nodes.append(node)

    def set_machine(self, machine):
        """Changes the speed of all disks and links."""
        self.machine = machine
        self.network.shape(self.slots, machine)
        for node in self.all_nodes:
            machine.apply_to_disk(node.faults)

    def revive(self, node):
        """Restarts the node if it is down and should be a member."""
        with self.lock:
            if node in self.nodes and not node.running() and not node.stays_down:
                node.start()

    def take_down(self, nodes):
        """Kills the nodes; healing does not restart them."""
        for node in nodes:
            with self.lock:
                node.stays_down = True
            if node.running():
                node.kill()

    def bring_up(self, nodes):
        for node in nodes:
            node.stays_down = False
            self.revive(node)

    def serving(self):
        """The numbers of the slots that clients use."""
        return [node.number for node in self.nodes + self.leaving if not node.witness]

    def occupied(self):
        """The numbers of the slots in use."""
        return [node.number for node in self.nodes + self.leaving]

    def vacant(self):
        occupied = self.occupied()
        return [number for number in range(len(self.slots)) if number not in occupied]

    def new_node(self, number):
        """A node with a new name and an empty disk in a vacant slot; not started."""
        old = self.slots[number]
        if old.process is None:
            node = old
        else:
            first, _, generation = old.name.partition(".")
            node = self.node_class(self, f"{first}.{int(generation or 1) + 1}", old.http_port, old.raft_port)
            for name in ("host", "inside", "holder", "raft_addr", "http_addr", "url", "routes"):
                if hasattr(old, name):
                    setattr(node, name, getattr(old, name))
            self.add_faults(node, number)
            self.slots[number] = node
        node.faults.set(disk_faults.UNDO, 1)
        return node

    def __exit__(self, *problem):
        self.nodes = [node for node in self.all_nodes if node.process]
        super().__exit__(*problem)

    def print_logs(self):
        self.nodes = [node for node in self.all_nodes if node.process]
        super().print_logs()

    def close(self):
        self.nodes = self.all_nodes
        super().close()
        self.network.close(self.slots)
        for node in self.all_nodes:
            node.faults.close()

    # ---- the network

    def pairs(self):
        return [(a, b) for a in self.nodes for b in self.nodes if a is not b]

    def heal_all(self):
        for a in self.slots:
            for b in self.slots:
                if a is not b:
                    self.network.heal(a, b)

    def cut_between(self, some, others):
        for a in some:
            for b in others:
                self.network.cut(a, b)
                self.network.cut(b, a)

    def isolate(self, node):
        self.cut_between([node], [other for other in self.slots if other.number != node.number])


def rest(seconds):
    """The pause of a thread that generates load.  If it wakes late, it has waited for a processor or for Python's
    global lock.  It then rests longer, and leaves those to the nodes and to the thread that injects the faults."""
    due = time.monotonic() + seconds
    time.sleep(seconds)
    time.sleep(min(4 * max(0, time.monotonic() - due), 1))


def shuffled(rng, items):
    items = list(items)
    rng.shuffle(items)
    return items


def some_of(rng, items, n):
    return shuffled(rng, items)[:n]


def seeded(*parts):
    return random.Random("/".join(map(str, parts)))
