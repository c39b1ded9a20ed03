"""A cluster whose members all return on new addresses comes back with its data; failed links name their step."""

import os
import shutil
import unittest

from support.cluster import HANG_S, PROGRAM, ask, main, wait_for
from support.commands import doctor_problems, output_of
from support.members import calls_back, settle, wait_stored
from support.secure_cluster import SecureCluster


def keyed_cluster():
    cluster = SecureCluster(3, lambda node: [f"--cluster-key-file={node.file('key')}"])
    cluster.make("keygen", "key")
    cluster.distribute("key")
    return cluster


def certified_cluster():
    cluster = SecureCluster(
        3,
        lambda node: [
            f"--peer-cert={node.file('crt')}",
            f"--peer-key={node.file('key')}",
            f"--peer-ca={cluster.path('ca.crt')}",
        ],
    )
    cluster.make("cert", "init")
    for node in cluster.nodes:
        issue(node, "127.0.0.1")
    return cluster


def issue(node, *hosts):
    """A certificate for exactly these hosts."""
    for kind in "crt", "key":
        if os.path.exists(node.file(kind)):
            os.remove(node.file(kind))
    node.cluster.make("cert", "issue", node.name, *hosts)


def write_and_kill_all(cluster):
    cluster.wait_ready()
    assert ask(cluster.nodes[0], "PUT", "/kv/kept", {"value": "value"}).status == 200
    wait_stored(cluster)
    for node in cluster.nodes:
        node.kill()


def start_with_join(node, *extra):
    flags = [flag.replace("--peers=", "--join=") for flag in node.flags()]
    node.launch([PROGRAM, "server", *flags, *extra])


class NewAddresses(unittest.TestCase):
    def check_data(self, cluster):
        self.assertEqual(ask(cluster.wait_ready(), "GET", "/kv/kept?raw").body, b"value")

    def test_the_cluster_returns_on_new_and_on_exchanged_addresses(self):
        with keyed_cluster() as cluster:
            write_and_kill_all(cluster)
            for node in cluster.nodes:
                node.raft_addr = f"127.0.0.1:{cluster.ports.take()}"
            first, second, third = cluster.nodes
            self.assertEqual(first.start().process.wait(HANG_S), 2)
            self.assertIn(f"start it with --join={second.raft_addr},{third.raft_addr} instead", first.log())
            for node in cluster.nodes:
                start_with_join(node)
            self.check_data(cluster)

            write_and_kill_all(cluster)  # the state files may still have the old addresses
            cluster.start()
            self.check_data(cluster)

            write_and_kill_all(cluster)
            first.raft_addr, second.raft_addr, third.raft_addr = second.raft_addr, third.raft_addr, first.raft_addr
            for node in cluster.nodes:
                start_with_join(node)
            self.check_data(cluster)

    def test_a_node_without_its_data_does_not_complete_a_majority(self):
        with keyed_cluster() as cluster:
            write_and_kill_all(cluster)
            moved, wiped, late = cluster.nodes
            for node in cluster.nodes:
                node.raft_addr = f"127.0.0.1:{cluster.ports.take()}"
            start_with_join(moved)
            # On a new disk: next to the others' directories, it would refuse to start empty.
            wiped.start(f"--data-dir={cluster.directory}/new-disk")
            wait_for(
                "the first node gives up waiting",
                lambda: "waiting for a majority" in moved.log() and "belongs to another cluster" in moved.log(),
            )
            self.assertIsNone(cluster.leader())
            wiped.kill()
            start_with_join(late)
            self.check_data(cluster)

    def test_a_certificate_must_name_the_old_host_and_the_new_one(self):
        with certified_cluster() as cluster:
            write_and_kill_all(cluster)
            for node in cluster.nodes:
                node.raft_addr = f"127.0.6.1:{node.raft_port}"
                issue(node, "127.0.6.1")
            for node in cluster.nodes:
                start_with_join(node)
            wait_for("it is logged", lambda: all("does not name both hosts" in node.log() for node in cluster.nodes))
            self.assertIsNone(cluster.leader())
            for node in cluster.nodes:
                node.kill()
                issue(node, "127.0.0.1", "127.0.6.1")
            for node in cluster.nodes:
                start_with_join(node)
            self.check_data(cluster)

    def test_log_and_doctor_name_a_wrong_key(self):
        with keyed_cluster() as cluster:
            leader, node, _ = settle(cluster)
            node.kill()
            cluster.make("keygen", "other")
            shutil.copy(cluster.path("other"), node.file("key"))
            node.start()
            reason = "TLS failed: the other side does not have the same cluster key"
            wait_for(
                "the log names the step", lambda: f'step=tls why="{reason}' in node.log() and reason in leader.log()
            )
            self.assertIn(f"cannot reach it at {node.raft_addr}: {reason}", doctor_problems(leader))

            node.kill()
            shutil.rmtree(node.data)
            start_with_join(node)
            wait_for(
                "a join names the key",
                lambda: any(
                    "waiting to join" in line and "cluster key" in line.partition("check=")[2]
                    for line in node.log().splitlines()
                ),
            )

    def test_a_new_address_that_does_not_resolve_is_the_one_reported(self):
        with keyed_cluster() as cluster:
            leader, node, other = settle(cluster)
            node.kill()
            address = "nosuch.invalid:" + node.raft_addr.rpartition(":")[2]
            start_with_join(node, f"--raft-addr={address}", f"--raft-listen={node.raft_addr}")
            wait_for(
                "the status names it",
                lambda: (
                    [(link["raft_addr"], link["step"]) for link in leader.status()["unreachable"]]
                    == [(address, "resolve")]
                ),
            )
            self.assertIn(address, output_of("member", "list", f"--endpoints={leader.url}"))
            wait_for("it calls back", lambda: all(calls_back(each) == {address: "resolve"} for each in (leader, other)))
            self.assertRegex(
                doctor_problems(leader, "warning"), f"cannot dial it at {address} .*getent hosts nosuch.invalid\n"
            )


if __name__ == "__main__":
    main()
