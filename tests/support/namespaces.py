"""Runs each node in its own network namespace, routed by this process, so a partition drops real packets. Needs
root."""

import os
import shutil
import subprocess
import sys
import time

INSIDE = "HOLDFAST_CHAOS_INSIDE"


def enter():
    """Re-executes this program in a private network namespace. Returns None inside it, or the reason for a failure."""
    if INSIDE in os.environ:
        ip("link set lo up")
        with open("/proc/sys/net/ipv4/ip_forward", "w", encoding="ascii") as file:
            file.write("1")
        return None
    tried = subprocess.run(
        ["unshare", "--net", "ip", "rule", "add", "from", "10.0.0.1", "blackhole"],
        capture_output=True,
        text=True,
        check=False,
    )
    if tried.returncode != 0:
        return f"they need root ({tried.stderr.strip()})"
    os.environ[INSIDE] = "1"
    sys.stdout.flush()
    os.execvp("unshare", ["unshare", "--net", sys.executable] + sys.argv)
    return "not reached"


def enter_or_skip(firewall=False):
    why_not = enter() or (firewall and Firewall.why_not())
    if why_not:
        print(f"SKIPPED: no network namespaces{' with a firewall' * firewall} here: {why_not}")
        raise SystemExit(77)


def ip(words, inside=()):
    subprocess.run([*inside, "ip", *words.split()], check=True)


class Firewall:
    """Filters the packets between the nodes with nftables; with `clients`, also those of this process."""

    def __init__(self, clients=False):
        if INSIDE not in os.environ:
            raise RuntimeError(
                "this would change the machine's own firewall: call namespaces.enter() first, or use tests/run"
            )
        self.hooks = ("prerouting", "output") if clients else ("forward",)
        self.size_limits = {}  # (from host, to host): larger packets vanish
        self.no_dial = set()  # (from host, to host, port)
        self.tracks, self.forgotten, self.generation = False, [], 1

    @staticmethod
    def why_not():
        if not shutil.which("nft"):
            return "nft is not installed"
        tried = subprocess.run(
            ["unshare", "--net", "nft", "add table ip t; add chain ip t c; add rule ip t c ct mark 1 drop"],
            capture_output=True,
            text=True,
            check=False,
        )
        return f"the kernel cannot track connections: {tried.stderr}" if tried.returncode != 0 else None

    def apply(self):
        rules = [f"ip saddr {a} ip daddr {b} meta length gt {size} drop" for (a, b), size in self.size_limits.items()]
        for a, b, port in self.no_dial:
            rules += [
                f"ip saddr {a} ip daddr {b} tcp dport {port} drop",
                f"ip saddr {b} ip daddr {a} tcp sport {port} drop",
            ]
        if self.tracks:
            rules += ["ct state invalid drop", f"ct state new ct mark set {self.generation}"]
            rules += [
                f"ip {end} {host} ct mark != {self.generation} drop"
                for host in self.forgotten
                for end in ("saddr", "daddr")
            ]
        chains = "".join(
            f"chain {hook} {{ type filter hook {hook} priority 0; {''.join(rule + '; ' for rule in rules)} }}\n"
            for hook in self.hooks
        )
        subprocess.run(
            ["nft", "-f", "-"], input=f"flush ruleset\ntable ip firewall {{\n{chains}}}\n", text=True, check=True
        )

    def limit_size(self, a, b, size):
        """In one direction, and without an ICMP message."""
        self.size_limits[a.host, b.host] = size
        self.apply()

    def block_dialing(self, a, b):
        """Connections from a to b stop working, also the open ones."""
        self.no_dial.add((a.host, b.host, b.raft_port))
        self.apply()

    def forget_idle(self, seconds):
        """Silently drops a connection once it has been idle this long.  Those that are open now are unknown."""
        self.tracks = True
        self.apply()
        for name, value in ("loose", 0), ("be_liberal", 1), ("timeout_established", seconds):
            with open(f"/proc/sys/net/netfilter/nf_conntrack_tcp_{name}", "w", encoding="ascii") as file:
                file.write(str(value))

    def forget_now(self, nodes):
        """After forget_idle: drops the open connections of these nodes, as a restart of the firewall does."""
        self.forgotten = [node.host for node in nodes]
        self.generation += 1
        self.apply()

    def clear(self):
        self.size_limits, self.no_dial, self.tracks, self.forgotten = {}, set(), False, []
        self.apply()


class Namespaces:
    """Loses packets.  Unlike the proxy, it neither resets connections nor slows links: some kernels lack netem."""

    kind = "namespaces"

    def __init__(self, nodes):
        self.cuts, self.firewall = set(), Firewall()
        for node in nodes:
            self.add_namespace(node)

    def add_namespace(self, node):
        """10.77.n.2, behind the router's 10.77.n.1."""
        n = node.number
        # The namespace lives as long as this process; nodes come and go.
        node.holder = subprocess.Popen(["unshare", "--net", "sleep", "infinity"])
        pid = node.holder.pid
        own = os.readlink("/proc/self/ns/net")
        while os.readlink(f"/proc/{pid}/ns/net") == own:
            time.sleep(0.01)
        node.inside = ["nsenter", "-t", str(pid), "-n", "--"]
        ip(f"link add hf{n} type veth peer name node{n}")
        ip(f"link set node{n} netns {pid}")
        ip(f"addr add 10.77.{n}.1/24 dev hf{n}")
        ip(f"link set hf{n} up")
        ip("link set lo up", node.inside)
        ip(f"addr add 10.77.{n}.2/24 dev node{n}", node.inside)
        ip(f"link set node{n} gso_max_segs 1 up", node.inside)  # the router sees packets as they are on a wire
        ip(f"route add default via 10.77.{n}.1", node.inside)
        node.host = f"10.77.{n}.2"
        node.raft_addr = f"{node.host}:{node.raft_port}"
        node.http_addr = f"{node.host}:{node.http_port}"
        node.url = f"http://{node.http_addr}"

    @staticmethod
    def rule(what, a, b):
        ip(f"rule {what} from 10.77.{a}.2 to 10.77.{b}.2 blackhole")

    def cut(self, a, b):
        if (a.number, b.number) not in self.cuts:
            self.cuts.add((a.number, b.number))
            self.rule("add", a.number, b.number)

    def heal(self, a, b):
        if (a.number, b.number) in self.cuts:
            self.cuts.remove((a.number, b.number))
            self.rule("del", a.number, b.number)

    def carries_entries(self, a, b):
        """Packets of all sizes pass in both directions, and one of the two can dial."""
        ways = (a, b), (b, a)
        return not any(
            (x.number, y.number) in self.cuts or (x.host, y.host) in self.firewall.size_limits for x, y in ways
        ) and not all((x.host, y.host, y.raft_port) in self.firewall.no_dial for x, y in ways)

    def close(self, nodes=()):
        for node in nodes:
            ip(f"link del hf{node.number}")  # at once, so that the next cluster can have this name
            node.holder.kill()
            node.holder.wait()
