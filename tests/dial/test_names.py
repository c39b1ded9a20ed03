"""Names resolve as for other programs, and all their addresses are tried. Each node has a hosts file of its own, in a
mount namespace. Needs root."""

import contextlib
import os
import socket
import subprocess
import threading
import unittest

from support import namespaces
from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, Cluster, Connection, main, wait_for
from support.commands import doctor_problems, failed_start
from support.dns import Dns
from support.members import calls_back
from support.otlp_collector import Collector


def write(path, text):
    """In place, since the file may be mounted."""
    with open(path, "w", encoding="ascii") as file:
        file.write(text)


def with_files(prefix, hosts, resolv_conf):
    """The words that run a command with these files in /etc."""
    files = {"hosts": hosts, "resolv.conf": resolv_conf, "nsswitch.conf": "hosts: files dns\n"}
    for name, text in files.items():
        write(f"{prefix}.{name}", text)
    mounts = "".join(f'mount --bind "$0.{name}" /etc/{name} && ' for name in files)
    return ["unshare", "--mount", "sh", "-c", mounts + 'exec "$@"', prefix]


def named_cluster(n, hosts, resolv_conf="nameserver 127.0.0.1\n"):
    """Node N is nodeN.test and listens on 127.0.8.N. `hosts` are the lines for the names of the others."""
    cluster = Cluster(n, "--insecure", "--allow-host=store.test", environment=STABLE_LEADER)
    for number, node in enumerate(cluster.nodes, 1):
        node.raft_addr = f"{node.name}.test:{node.raft_port}"
        others = "".join(line for line in hosts if node.name not in line)
        node.inside = with_files(node.log_path, f"127.0.8.{number} {node.name}.test\n{others}", resolv_conf)
    return cluster


def lines(*addresses):
    return [f"{address} node{number}.test\n" for number, address in enumerate(addresses, 1)]


def has_ipv6():
    with contextlib.suppress(OSError), socket.create_server(("::1", 0), family=socket.AF_INET6):
        return True
    return False


def close_connections(listener):
    with contextlib.suppress(OSError):
        while True:
            listener.accept()[0].close()


class Names(unittest.TestCase):
    def test_nodes_and_clients_pass_a_dead_first_name_server(self):
        resolv_conf = "nameserver 127.0.9.1\nnameserver 127.0.9.2\noptions timeout:2\n"
        with Dns(("127.0.9.1", 53)) as dead, Dns(("127.0.9.2", 53)) as dns:
            dead.silent = True
            dns.addresses = {"node1.test": ["127.0.8.1"], "node2.test": ["127.0.8.2"], "store.test": ["127.0.0.1"]}
            with named_cluster(2, [], resolv_conf) as cluster:
                leader = cluster.wait_ready()
                # The lookup takes longer than the client's timeout, toward which it must not count.
                inside = with_files(os.path.join(cluster.directory, "client"), "", resolv_conf + "options timeout:7\n")
                ran = subprocess.run(
                    [*inside, PROGRAM, "get", "ready", f"--endpoints=store.test:{leader.http_port}", "--timeout=6s"],
                    capture_output=True,
                    text=True,
                    check=False,
                )
                self.assertEqual(ran.returncode, 0, ran.stderr)

    def test_the_largest_cluster_forms_and_restarts_with_the_longest_names(self):
        cluster = Cluster(7, "--insecure", environment=STABLE_LEADER)
        names = [".".join([letter * 63] * 4)[:253] for letter in "abcdefg"]
        hosts = "".join(f"127.0.8.{number} {name}\n" for number, name in enumerate(names, 1))
        for node, name in zip(cluster.nodes, names):
            node.raft_addr, node.inside = f"{name}:{node.raft_port}", with_files(node.log_path, hosts, "")
        with cluster:
            self.assertEqual(cluster.wait_ready().put("a", b"1").status, 200)
            for node in cluster.nodes:
                node.kill()
            for node in cluster.nodes:
                node.start()
            self.assertEqual(cluster.wait_ready().get("a").body, b"1")

    def test_a_lookup_that_hangs_does_not_keep_a_command_running_without_its_lock(self):
        with Dns(("127.0.9.1", 53)) as dns, Cluster(1, "--allow-host=store.test") as cluster:
            node, dns.addresses = cluster.wait_ready(), {"store.test": ["127.0.0.1"]}
            inside = with_files(
                os.path.join(cluster.directory, "client"), "", "nameserver 127.0.9.1\noptions timeout:30 attempts:5\n"
            )
            holder = subprocess.Popen(
                [
                    *inside,
                    PROGRAM,
                    "lock",
                    f"--endpoints=store.test:{node.http_port}",
                    "--ttl=12s",
                    "job",
                    "--",
                    "sh",
                    "-c",
                    "echo held; exec sleep 300",
                ],
                stdout=subprocess.PIPE,
            )
            self.addCleanup(holder.kill)
            with holder.stdout:
                self.assertEqual(holder.stdout.readline(), b"held\n")
            dns.silent = True
            node.kill()
            self.assertEqual(holder.wait(HANG_S), 3)  # the lookup takes 150 s

    def test_spans_are_exported_past_a_dead_first_name_server(self):
        with Dns(("127.0.9.1", 53)) as dead, Dns(("127.0.9.2", 53)) as dns, Collector() as collector:
            dead.silent = True
            dns.addresses = {"collector.test": ["127.0.0.1"]}
            cluster = Cluster(
                1, "--trace-collector=" + collector.url.replace("127.0.0.1", "collector.test"), "--trace-rate=1000000"
            )
            node = cluster.nodes[0]
            node.inside = with_files(node.log_path, "", "nameserver 127.0.9.1\nnameserver 127.0.9.2\n")
            with cluster:
                cluster.wait_ready()
                wait_for("spans arrive", lambda: collector.spans)

    def test_a_changed_hosts_file_is_noticed_and_an_unknown_name_is_reported(self):
        addresses = ["127.0.8.1", "127.0.8.2", "127.0.8.3"]
        with named_cluster(3, lines(*addresses)) as cluster:
            cluster.wait_ready()
            cluster.wait_applied()
            mover = cluster.followers()[0]
            others = [node for node in cluster.nodes if node is not mover]
            mover.kill()
            for node in others:
                write(node.log_path + ".hosts", "".join(line for line in lines(*addresses) if mover.name not in line))
            addresses[cluster.nodes.index(mover)] = "127.0.8.9"
            write(mover.log_path + ".hosts", "".join(lines(*addresses)))
            mover.start()
            wait_for("the log names the step", lambda: all("step=resolve" in node.log() for node in others))
            wait_for("it calls back", lambda: all(calls_back(node) == {mover.raft_addr: "resolve"} for node in others))
            self.assertIn(
                f"cannot dial it at {mover.raft_addr} (cannot resolve the name", doctor_problems(others[0], "warning")
            )

            for node in others:
                write(node.log_path + ".hosts", "".join(lines(*addresses)))
            cluster.wait_ready()
            wait_for("all links are up", lambda: not any(node.status()["unreachable"] for node in cluster.nodes))

    def test_a_client_that_stays_open_follows_a_name_to_its_new_address(self):
        with Cluster(1, "--allow-host=store.test") as cluster:
            node = cluster.wait_ready()
            prefix = os.path.join(cluster.directory, "client")
            with subprocess.Popen(
                [
                    *with_files(prefix, "127.0.0.1 store.test\n", ""),
                    PROGRAM,
                    "shell",
                    "--only-endpoints",
                    f"--endpoints=store.test:{node.http_port}",
                    "--timeout=50s",
                ],  # libcurl would keep the old address for a minute
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                text=True,
            ) as shell:
                print("put before 1", file=shell.stdin, flush=True)
                wait_for("the first write", lambda: node.get("before").status == 200)
                node.stop()
                node.host = "127.0.8.1"
                node.start(f"--http-listen={node.host}:{node.http_port}")
                cluster.wait_ready()
                write(prefix + ".hosts", f"{node.host} store.test\n")
                print("put after 1", file=shell.stdin, flush=True)
                wait_for("the second write", lambda: node.get("after").status == 200)

    def test_the_one_address_of_a_name_that_works_is_found(self):
        if not has_ipv6():
            self.skipTest("IPv6 is disabled")
        cluster = named_cluster(3, lines("::1", "::1", "::1") + lines("127.0.8.1", "127.0.8.2", "127.0.8.3"))
        # At ::1, the first node's port refuses connections, the second's drops them, the third's closes them.
        _, dropping, closing = (("::1", node.raft_port) for node in cluster.nodes)
        with (
            socket.create_server(dropping, family=socket.AF_INET6, backlog=0),
            socket.create_connection(dropping),
            socket.create_server(closing, family=socket.AF_INET6) as listener,
        ):
            threading.Thread(target=close_connections, args=(listener,), daemon=True).start()
            with cluster:
                cluster.wait_ready()
                wait_for("all links are up", lambda: not any(node.status()["unreachable"] for node in cluster.nodes))

    def test_clients_are_served_on_each_listed_address(self):
        cluster = Cluster(1)
        node, port = cluster.nodes[0], cluster.ports.take()
        cluster.extra = (
            f"--http-listen={node.http_addr},127.0.0.2:{node.http_port},127.0.0.3:{port}",
            "--http-threads=2",
        )
        with cluster:
            cluster.wait_ready()
            for host, number in ("127.0.0.2", node.http_port), ("127.0.0.3", port):
                with contextlib.closing(Connection(number, host=host)) as connection:
                    self.assertEqual(connection.request("GET", "/status").status, 200)
            self.assertIn(" http_threads=2", node.log())
            node.stop()
            cluster.extra = ()
            for addresses, expected in (
                (f"localhost:{node.http_port},0.0.0.0:{port}", "in plain text"),
                (f"{node.http_addr},localhost:{node.http_port}", f"{node.http_port} overlaps an earlier"),
                (",".join(f"127.0.0.{i}:{port}" for i in range(1, 10)), "more than 8"),
            ):
                self.assertIn(expected, failed_start(*node.flags(), "--auth", f"--http-listen={addresses}")[1])

    def test_a_wildcard_overlaps_in_either_order_and_nothing_is_created(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.close)
        node = cluster.nodes[0]
        for hosts in [("127.0.0.2", "0.0.0.0"), ("[::]", "127.0.0.2")] + [("[::1]", "[::]")] * has_ipv6():
            first, second = (f"{host}:{node.http_port}" for host in hosts)
            self.assertIn(
                f"{second} overlaps", failed_start(*node.flags(), "--insecure", f"--http-listen={first},{second}")[1]
            )
            self.assertFalse(os.path.exists(os.path.join(cluster.directory, "data")))

    def test_the_hosts_file_may_repeat_a_line(self):
        cluster = named_cluster(1, [])
        write(cluster.nodes[0].log_path + ".hosts", "127.0.8.1 node1.test\n" * 2)
        with cluster:
            cluster.wait_ready()

    def test_a_node_that_has_run_waits_for_its_name_and_address_and_a_new_one_exits(self):
        cluster = named_cluster(1, [])
        node, line = cluster.nodes[0], "10.9.0.1 node1.test\n"
        hosts = node.log_path + ".hosts"
        with cluster:
            cluster.wait_ready()
            node.stop()
            write(hosts, "")
            self.assertEqual(node.start("--id=new").process.wait(HANG_S), 75)
            self.assertEqual(node.log().count("cannot be resolved"), 1)
            node.start()
            wait_for("it says that it waits", lambda: "waiting for an address" in node.log())
            node.process.terminate()
            self.assertEqual(node.process.wait(HANG_S), 0)
            node.start()
            wait_for("it waits for the name", lambda: node.log().count("waiting for an address") == 2)
            write(hosts, line)
            wait_for("it waits for the address", lambda: "Cannot assign requested address" in node.log())
            namespaces.ip("address add 10.9.0.1/32 dev lo")
            cluster.wait_ready()
            self.assertIn("the addresses of this node are available", node.log())
            node.process.terminate()
            self.assertEqual(node.process.wait(HANG_S), 0)

    def test_a_node_does_not_start_empty_while_its_disk_is_not_mounted(self):
        cluster = Cluster(1)
        node, disk = cluster.nodes[0], os.path.join(cluster.directory, "data")
        os.mkdir(disk)
        write(disk + ".fstab", f"none swap swap sw\nnone {disk} tmpfs nofail\n")
        if not os.path.exists("/etc/fstab"):
            cluster.close()
            self.skipTest("there is no /etc/fstab to cover")
        script = 'mount --bind "$0.fstab" /etc/fstab && %s exec "$@"'
        node.inside = ["unshare", "--mount", "sh", "-c", script % "", disk]
        with cluster:
            self.assertEqual(node.process.wait(HANG_S), 75)
            self.assertEqual(os.listdir(disk), [])
            advice = node.log().partition("run: ")[2].strip()
            node.inside = ["unshare", "--mount", "sh", "-c", script % f"{advice} &&", disk]
            node.start()
            cluster.wait_ready()

    def test_the_ipv6_wildcard_serves_both_families(self):
        for threads in 0, 2:
            cluster = Cluster(1)
            port = cluster.nodes[0].http_port
            cluster.extra = (f"--http-listen=[::]:{port}", "--insecure", f"--http-threads={threads}")
            with cluster:
                cluster.wait_ready()
                for host in ["127.0.0.1"] + ["::1"] * has_ipv6():
                    with contextlib.closing(Connection(port, host=host)) as connection:
                        self.assertEqual(connection.request("GET", "/status").status, 200)


if __name__ == "__main__":
    namespaces.enter_or_skip()
    if (
        subprocess.run(
            ["unshare", "--mount", "mount", "--bind", "/dev/null", "/etc/resolv.conf"], check=False
        ).returncode
        != 0
    ):
        print("SKIPPED: cannot mount in a namespace: needs root")
        raise SystemExit(77)
    main()
