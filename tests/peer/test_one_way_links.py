"""A cluster works if, of each pair of members, either one can dial the other."""

import contextlib
import re
import shutil
import signal
import socket
import unittest

from support.cluster import PATIENT, STABLE_LEADER, Connection, ask, main, wait_for
from support.commands import doctor_problems, output_of
from support.disk_faults import block
from support.load import Load
from support.members import Joiner, calls_back, lead, wait_members
from support.secure_cluster import SecureCluster
from support.witness import wait_redundant


def new_cluster(n, security, *extra):
    flags = []
    cluster = SecureCluster(n, lambda node: flags, *extra, environment=STABLE_LEADER)
    if security == "key":
        cluster.make("keygen", "key")
        flags.append(f"--cluster-key-file={cluster.path('key')}")
    return cluster


def certificate(cluster, name, host):
    cluster.make("cert", "issue", name, host)
    return [
        f"--peer-cert={cluster.path(name + '.crt')}",
        f"--peer-key={cluster.path(name + '.key')}",
        f"--peer-ca={cluster.path('ca.crt')}",
    ]


@contextlib.contextmanager
def dropping_port():
    """Its backlog is full, so the kernel drops further attempts to connect, as a firewall does."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as server, socket.create_connection(server.getsockname()):
        yield server.getsockname()[1]


def callers(node):
    """The other ends of the established connections to the node's raft port."""
    with open("/proc/net/tcp", encoding="ascii") as file:
        rows = [line.split() for line in file]
    return {row[2] for row in rows if row[1].endswith(f":{node.raft_port:04X}") and row[3] == "01"}


def give_new_keys(node):
    shutil.copy(node.cluster.path("key"), node.file("key"))
    node.process.send_signal(signal.SIGHUP)


def wait_calls_back(node, *members):
    wait_for(f"{node.name} is called back", lambda: set(calls_back(node)) == {each.raft_addr for each in members})


class OneWay(unittest.TestCase):
    def check_serves(self, node):
        self.assertEqual(ask(node, "PUT", f"/kv/{node.name}", {"value": "written"}).status, 200)
        self.assertEqual(ask(node, "GET", f"/kv/{node.name}?raw").body, b"written")

    def check_snapshot_and_forwarding(self, cluster, leader, follower):
        lead(cluster, leader)
        follower.kill()
        installed = follower.log().count("installed a snapshot")
        missed = leader.status()["log_last_index"] + 1
        ask(leader, "PUT", "/kv/large", {"value": leader.name * 100_000})
        wait_for(
            "the log is compacted",
            lambda: (
                leader.put("small", b"")
                and all(node.status()["log_first_index"] > missed + 10 for node in cluster.running())
            ),
            every=0.01,
        )
        follower.start()
        wait_for("it installs a snapshot", lambda: follower.log().count("installed a snapshot") > installed)
        self.check_serves(follower)
        self.assertEqual(ask(follower, "GET", "/kv/large?raw").body, leader.name.encode() * 100_000)

    def test_snapshots_and_forwarded_writes_travel_in_both_directions(self):
        for security in "none", "key":
            cluster = new_cluster(3, security, "--log-keep=10", "--flush-interval=50ms")
            hidden, *others = cluster.nodes
            for node in others:
                block(node, [hidden], cluster.ports.take())
            with self.subTest(security), cluster:
                cluster.wait_announced()
                self.check_snapshot_and_forwarding(cluster, hidden, others[0])
                self.check_snapshot_and_forwarding(cluster, others[0], hidden)
                wait_calls_back(others[0], hidden)
                self.assertRegex(doctor_problems(others[0], "note"), f"{hidden.name}: .* cannot dial it .* calls back")
                wait_for("doctor finds no problem", lambda: not doctor_problems(others[0]), every=0.2)

    def test_new_keys_replace_all_connections_without_loss(self):
        cluster = SecureCluster(2, lambda node: [f"--cluster-key-file={node.file('key')}"], environment=PATIENT)
        cluster.make("keygen", "key")
        cluster.distribute("key")
        dialled, hidden = cluster.nodes
        block(dialled, [hidden], cluster.ports.take())
        with cluster:
            cluster.wait_announced()
            wait_for(
                "both lanes are open in both directions",
                lambda: hidden.put("a", b"") and dialled.put("b", b"") and len(callers(dialled)) == 4,
            )
            cluster.make("keygen", "--add", "key")
            before, losses = callers(dialled), dialled.log().count("peer unreachable")
            with Load(cluster, writers=2, pause=0.02) as load:
                give_new_keys(dialled)
                wait_for("its two links are replaced", lambda: len(before - callers(dialled)) >= 2, every=0.1)
                load.wait_progress(10)
                before = callers(dialled)
                give_new_keys(hidden)
                wait_for("all are replaced", lambda: not before & callers(dialled), every=0.1)
                load.wait_progress(10)
            self.assertEqual([(writer.unknown, writer.refused) for writer in load.writers], [([], [])] * 2)
            self.assertEqual(dialled.log().count("peer unreachable"), losses)

    def check_witness(self, blocked_pairs):
        cluster = new_cluster(3, "key")
        cluster.nodes[-1].witness = True
        with dropping_port() as port:
            pairs = blocked_pairs(cluster.data_nodes(), cluster.witness)
            for node, targets in pairs:
                block(node, targets, port)
            with cluster:
                for node, targets in pairs:
                    wait_calls_back(node, *targets)
                leader, follower = wait_redundant(cluster)
                leader.kill()
                self.check_serves(follower)

    def test_a_witness_that_can_only_dial_out(self):
        self.check_witness(lambda nodes, witness: [(node, [witness]) for node in nodes])

    def test_a_witness_that_can_only_be_dialled(self):
        self.check_witness(lambda nodes, witness: [(witness, nodes)])

    def test_doctor_explains_a_wiped_member_that_can_only_be_dialled(self):
        cluster = new_cluster(3, "none")
        wiped, *others = cluster.nodes
        block(wiped, others, cluster.ports.take())
        with cluster:
            cluster.wait_announced()
            lead(cluster, others[0])
            wiped.kill()
            shutil.rmtree(wiped.data)
            wiped.start()
            problems = wait_for(
                "doctor names the cause",
                lambda: re.fullmatch(
                    f"problem +{wiped.name}: came back with another data directory.* (--join=.* --replace=[^ ]*) .*\n",
                    doctor_problems(others[0]),
                ),
                every=0.2,
            )
            wiped.kill()
            shutil.rmtree(wiped.data)
            wiped.start("--peers=", *problems[1].split())
            wait_for("doctor finds no problem", lambda: not doctor_problems(others[0]), every=0.2)
            self.check_serves(wiped)

    def test_a_joining_node_that_can_only_dial_out_finds_a_leader_that_joined_before(self):
        with new_cluster(1, "none") as cluster:
            first, second = cluster.wait_announced(), Joiner(cluster, "second")
            hidden = Joiner(cluster, "hidden", f"--raft-listen=127.0.0.1:{cluster.ports.take()}")
            cluster.nodes.append(second.start())
            wait_members(cluster, [first.name, second.name])
            lead(cluster, second)
            cluster.nodes.append(hidden.start())
            wait_members(cluster, [node.name for node in cluster.nodes])
            wait_calls_back(second, hidden)
            self.check_serves(hidden)

    def test_a_joining_node_that_can_only_be_dialled_is_admitted_with_its_own_certificate(self):
        cluster = new_cluster(1, "none")
        cluster.make("cert", "init")
        flags = certificate(cluster, "first", "127.0.0.1")
        cluster.secure = lambda node: flags
        with cluster:
            first = cluster.wait_announced()
            joiner = Joiner(cluster, "joiner", *certificate(cluster, "joiner", "127.0.5.1"))
            joiner.raft_addr = f"127.0.5.1:{joiner.raft_port}"
            block(joiner, [first], cluster.ports.take())
            cluster.nodes.append(joiner.start(f"--raft-addr={joiner.raft_addr}"))
            output_of("member", "add", joiner.raft_addr, f"--endpoints={first.url}")
            wait_members(cluster, [first.name, joiner.name])
            wait_calls_back(joiner, first)
            self.check_serves(joiner)

    def test_a_waiting_node_takes_an_answer_only_from_a_member_that_it_was_told_to_ask(self):
        cluster = new_cluster(1, "none")
        member, joiner = cluster.nodes[0], Joiner(cluster, "joiner")
        cluster.nodes = [joiner]

        def send(method, path, body=None, **headers):
            with contextlib.suppress(ConnectionRefusedError), contextlib.closing(Connection(joiner.raft_port)) as to:
                return to.request(
                    method, path, body, {f"Holdfast-{name.replace('_', '-')}": value for name, value in headers.items()}
                )
            return None

        with cluster:
            wait_for("it has failed to connect", lambda: "waiting to join" in joiner.log())
            for headers in {}, {"Raft_Addr": "127.0.0.1:1"}:
                self.assertEqual(set(send("GET", "/raft/whois", **headers).json()), {"joining", "raft_addr"})
            nonce = send("GET", "/raft/whois", Raft_Addr=member.raft_addr).json()["nonce"]
            for headers in (
                {},
                {"Nonce": nonce},
                {"Nonce": nonce, "Status": "2" * 100},
                {"Status": "200"},
                {"Nonce": f"{int(nonce, 16) ^ 1:016x}", "Status": "200"},
            ):
                self.assertEqual(send("POST", "/raft/answer", b"{}", **headers).status, 503)
            self.assertEqual(send("GET", "/raft/answer", Nonce=nonce, Status="400").status, 503)
            for status, body in ("abc", b"\xff" * 1000), ("-11", b""), ("503", b'{"error":7}'):
                self.assertEqual(send("POST", "/raft/answer", body, Nonce=nonce, Status=status).status, 200)
            cluster.nodes.append(member.start("--peers="))
            wait_members(cluster, [member.name, joiner.name])


if __name__ == "__main__":
    main()
