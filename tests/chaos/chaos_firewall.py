"""The faults of a firewall between the nodes, and the check that writes resume during a fault.  Both need
--namespaces.  The first fault of each kind takes the form that no majority can simply ignore."""

import http.client
import itertools
import time

from chaos_faults import Fault
from support.chaos_cluster import shuffled

RESUMED = "writes resumed during a fault"
VALUE = b"v" * 4000  # larger than any packet


class FirewallFault(Fault):
    is_static = True

    def __init__(self, run):
        super().__init__(run)
        self.firewall, self.is_first = self.cluster.network.firewall, not run.counts[self.name]

    @staticmethod
    def why_not(cluster):
        return cluster.network.firewall.why_not() if cluster.network.kind == "namespaces" else "it needs --namespaces"

    def end(self):
        self.firewall.clear()


class SmallPackets(FirewallFault):
    """An MTU black hole: heartbeats pass, entries do not.  On all links of a node or on one, in one direction or
    both."""

    name = "small packets"

    def begin(self):
        node = self.cluster.wait_leader() if self.is_first else self.leader_or_any()
        others = [other for other in self.cluster.nodes if other is not node]
        if self.is_first and self.cluster.witness:
            others.remove(self.cluster.witness)  # the witness may admit no other leader
        elif not self.is_first and self.rng.random() < 0.4:
            others = [self.rng.choice(others)]
        size = self.rng.choice((576, 1280, 1400))  # IPv4 promises 576
        outward, inward = self.rng.choice(((True, True), (True, False), (False, True))[: 2 if self.is_first else 3])
        self.targets += [node.name, f"{'<' * inward}{size}{'>' * outward}"]
        self.add_targets(*others)
        for other in others:
            if outward:
                self.firewall.limit_size(node, other, size)
            if inward:
                self.firewall.limit_size(other, node, size)


class OneSideDials(FirewallFault):
    """Of each pair only one can dial; or one node, such as a witness behind NAT, can only dial, or only be dialed."""

    name = "one side dials"

    def begin(self):
        if self.is_first or self.rng.random() < 0.5:
            pairs = [shuffled(self.rng, pair) for pair in itertools.combinations(self.cluster.nodes, 2)]
        else:
            node, step = self.rng.choice((self.cluster.witness, None)) or self.leader_or_any(), self.rng.choice((1, -1))
            pairs = [(node, other)[::step] for other in self.cluster.nodes if other is not node]
        for dials, listens in pairs:
            self.targets.append(f"{dials.name}>{listens.name}")
            self.firewall.block_dialing(listens, dials)


class Forgetful(FirewallFault):
    """The firewall forgets connections after a few idle seconds, and at its start those of one node or all."""

    name = "forgetful firewall"

    def begin(self):
        nodes = self.cluster.nodes if self.is_first or self.rng.random() < 0.5 else [self.leader_or_any()]
        seconds = self.rng.choice((2, 3, 5))
        self.targets.append(f"{seconds}s")
        self.add_targets(*nodes)
        self.firewall.forget_idle(seconds)
        self.firewall.forget_now(nodes)


FIREWALL = (SmallPackets, OneSideDials, Forgetful)


def must_commit(cluster):
    """Whether a majority can exchange entries, and one of its nodes can be elected.  A witness admits only the
    nodes that have every write, and that may be any one of them."""
    majorities = [
        set(group)
        for group in itertools.combinations(cluster.running(), len(cluster.nodes) // 2 + 1)
        if all(cluster.network.carries_entries(a, b) for a, b in itertools.combinations(group, 2))
    ]
    return any(cluster.witness not in group for group in majorities) or all(
        any(node in group for group in majorities) for node in cluster.data_nodes()
    )


def failure_to_write(node, waited_s):
    seconds = 2 + 8 * node.cluster.commit_s + waited_s / 10
    try:
        response = node.put("probe", VALUE, f"?timeout={seconds:.1f}s", timeout=seconds + 1)
        return None if response.status == 200 else f"{node.name}: {response}"
    except (OSError, http.client.HTTPException) as error:
        return f"{node.name}: {error!r}"


def expect_writes(run):
    """Keeps the faults until a large write commits: through each node that reaches all others, or else through any."""
    cluster, begun = run.cluster, time.monotonic()
    if not must_commit(cluster):
        return
    running = cluster.running()
    nodes = [node for node in running if not node.witness]
    groups = [
        [node]
        for node in nodes
        if all(cluster.network.carries_entries(node, other) for other in running if other is not node)
    ]
    for group in groups or [nodes]:
        for node in itertools.cycle(group):
            failure = failure_to_write(node, time.monotonic() - begun)
            if failure is None:
                break
            if time.monotonic() - begun > run.step_s:
                run.problem(
                    f"a majority can exchange entries, but for {time.monotonic() - begun:.0f} s no write "
                    f"succeeded through {' or '.join(each.name for each in group)}; last {failure}"
                )
                return
            time.sleep(0.1)
    run.count(RESUMED)
    run.log(f"writes succeed after another {time.monotonic() - begun:.1f} s")
