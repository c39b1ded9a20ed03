"""Operational details: addresses behind NAT, warnings, JSON logs, and the log lines for a lost quorum."""

import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import time
import unittest

from support import ram_disk
from support.auth import ROOT, root_file
from support.cluster import STABLE_LEADER, Cluster, Ports, ask, main, wait_for
from support.commands import failed_start, run
from support.secure_cluster import SecureCluster

setUpModule = ram_disk.use_in_module


def events(node):
    """The node's log, a dictionary a line; fails where a line is no object or names a member twice."""

    def unique(pairs):
        names = [name for name, _ in pairs]
        assert len(names) == len(set(names)), f"a member twice: {pairs}"
        return dict(pairs)

    with open(node.log_path, "rb") as file:
        return [json.loads(line.decode(), object_pairs_hook=unique) for line in file]


def known_address(asked, node):
    members = asked.request("GET", "/cluster/info").json().get("members", [])
    return next((member["http_addr"] for member in members if member["name"] == node.name), None)


class Addresses(unittest.TestCase):
    def test_the_listen_address_may_differ_from_the_advertised_one(self):
        """As in a container: the advertised address is not local."""
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            moved = cluster.followers()[0]
            moved.stop()
            inside = cluster.ports.take()
            outside = "192.0.2.7:8155"  # no machine has it
            moved.start(
                f"--http-addr={outside}",
                f"--http-listen=0.0.0.0:{inside}",
                f"--raft-listen=0.0.0.0:{moved.raft_port}",
                "--insecure",
            )
            moved.http_port = inside
            cluster.wait_ready()
            self.assertEqual(moved.put("k", b"v").status, 200)
            wait_for("the others know the address for clients", lambda: known_address(leader, moved) == outside)

    def test_a_node_that_returns_to_its_earlier_address_announces_that_again(self):
        """Its state file still has that address, and the other one is in a part of the log that it has yet to apply."""
        with Cluster(3, "--flush-interval=60s", environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            moved = cluster.followers()[0]
            home, away = moved.http_addr, f"127.0.0.1:{cluster.ports.take()}"
            wait_for("its address is known", lambda: known_address(moved, moved) == home)
            moved.stop()
            for address in (away, home):
                moved.start(f"--http-addr={address}")
                wait_for(f"the others know {address}", lambda: known_address(leader, moved) == address)
                moved.kill()

    def test_a_non_local_address_gets_a_hint(self):
        with contextlib.closing(Ports()) as ports:
            status, said = failed_start(
                "--http-addr=192.0.2.7:8155",
                f"--raft-addr=127.0.0.1:{ports.take()}",
                "--data-dir=/nonexistent",
                "--insecure",
            )
        self.assertEqual(status, 75)
        self.assertIn("add --http-listen=0.0.0.0:8155", said)

    def test_a_host_name_that_resolves_to_loopback_gets_a_hint(self):
        name = socket.gethostname()
        try:
            if not socket.gethostbyname(name).startswith("127."):
                self.skipTest("this machine's name is not on loopback")
        except OSError:
            self.skipTest("this machine's name is not known")
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            self.assertNotIn("loopback", node.log(), "a numeric loopback address is intentional")
            node.kill()
            shutil.rmtree(node.data)
            node.start(f"--raft-addr={name}:{node.raft_port}")
            wait_for("it logs advice", lambda: f"add --raft-listen=0.0.0.0:{node.raft_port}" in node.log())


class Warnings(unittest.TestCase):
    def test_an_expired_certificate_for_another_host_is_logged(self):
        cluster = SecureCluster(
            1, lambda _: [f"--tls-cert={cluster.path('a.crt')}", f"--tls-key={cluster.path('a.key')}"]
        )
        cluster.make("cert", "init", ".")
        cluster.make("cert", "issue", "a", "elsewhere.test", "--ttl=1s")
        time.sleep(1.1)
        with cluster:
            for text in "its certificate does not name its --http-addr", "a certificate has expired":
                wait_for(f"it logs: {text}", lambda text=text: text in cluster.nodes[0].log())
            files = f"--tls-cert={cluster.path('a.crt')}", f"--tls-key={cluster.path('a.key')}"
            checked = run("server", "--check", f"--data-dir={cluster.path('unused')}", *files)
            self.assertIn("a.crt has expired", checked.stdout)
            self.assertNotIn("certificates are valid", checked.stdout)

    def test_a_reload_reports_an_invalid_root_token_and_keeps_the_old_one(self):
        cluster = Cluster(1)
        cluster.extra, cluster.token = ["--auth", f"--root-token-file={root_file(cluster)}"], ROOT
        with cluster:
            node = cluster.wait_ready()
            os.truncate(root_file(cluster), 3)
            self.assertRegex(ask(node, "POST", "/admin/reload").json()["refused"], "^root-token-file: .")
            self.assertEqual(ask(node, "GET", "/kv/ready").status, 200)


class Logs(unittest.TestCase):
    def test_json_logs_have_one_valid_object_per_line(self):
        with Cluster(3, "--log-format=json", "--log-level=debug", environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            wait_for("the leader's log has been written", lambda: "peer reachable" in leader.log())
            leader.kill()
            cluster.wait_ready()
            for node in cluster.running():
                node.stop()
            for node in cluster.nodes:
                lines = events(node)
                started = next(line for line in lines if line["message"] == "started")
                self.assertEqual(started["node"], node.name)
                self.assertIsInstance(started["term"], int)
                self.assertRegex(started["id"], "^[0-9a-f]{16}$")
                met = next(line for line in lines if line["message"] == "peer reachable")
                self.assertIn(met["address"], [other.raft_addr for other in cluster.nodes])
                if shutil.which("jq"):
                    subprocess.run(["jq", "-e", ".message", node.log_path], check=True, stdout=subprocess.DEVNULL)

    def test_a_refused_start_is_reported_as_json_wherever_the_format_is_set(self):
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            config = os.path.join(cluster.directory, "node.conf")
            with open(config, "w", encoding="ascii") as file:
                file.write("election-timout = 1s\nlog-format = json\n")
            for flags, environment, why in (
                (["--zzz", "--log-format", "json"], {}, "no flag --zzz"),
                ([f"--config={config}"], {}, "election-timout"),
                (["--initial-cluster=a"], {"HOLDFAST_LOG_FORMAT": "json"}, "etcd's"),
                ([*node.flags(), "--log-format=json"], {}, "in use"),
                ([*node.flags(), "--log-format=json", f"--data-dir={cluster.directory}/other"], {}, "in use"),
            ):
                status, said = failed_start(*flags, environment=environment)
                last = [json.loads(line) for line in said.splitlines()][-1]
                self.assertEqual(
                    (status != 0, last["level"], last["message"]), (True, "error", "this node cannot start")
                )
                self.assertIn(why, last["why"])

    def test_messages_of_libevent_are_json_too(self):
        with Cluster(1, "--log-format=json", "--log-level=debug", environment={"EVENT_SHOW_METHOD": "1"}) as cluster:
            node = cluster.wait_ready()
            node.stop()  # so its log is complete
            self.assertIn("libevent", [line["message"] for line in events(node)])

    def test_lines_for_the_journal_have_priorities(self):
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            node.stop()
            status = os.stat(node.log_path)
            for log_format, stream in (
                ("text", f"{status.st_dev}:{status.st_ino}"),
                ("json", f"{status.st_dev}:{status.st_ino}"),
                ("text", "1:1"),
            ):
                os.truncate(node.log_path, 0)
                cluster.environment = {"JOURNAL_STREAM": stream, "ETCD_NAME": "causes a warning"}
                node.start(f"--log-format={log_format}").cluster.wait_ready()
                node.stop()
                node.start(f"--log-format={log_format}", "--zzz").process.wait()
                begins = {line[:3] for line in node.log().splitlines() if line.startswith("<")}
                self.assertEqual(begins, {"<3>", "<4>", "<6>"} if stream != "1:1" else set(), node.log())
                if log_format == "json":
                    self.assertEqual(
                        {(line[:3], json.loads(line[3:])["level"]) for line in node.log().splitlines()},
                        {("<3>", "error"), ("<4>", "warn"), ("<6>", "info")},
                    )

    def test_losing_and_regaining_quorum_is_logged_once_each(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            cluster.wait_ready()
            left, *others = cluster.nodes

            def logged(text):
                return [line for line in left.log().splitlines() if text in line]

            for times in (1, 2):
                for other in others:
                    other.kill()
                wait_for("it is logged", lambda: len(logged("the majority is lost")) == times)
                line = logged("the majority is lost")[-1]
                self.assertIn(" warn ", line)
                self.assertIn("seen=1 of=3 needed=2", line)
                for other in others:
                    self.assertIn(other.raft_addr, line.split("silent=")[1])
                    other.start()
                wait_for("and when it is back", lambda: len(logged("the majority is back")) == times)
                cluster.wait_ready()
                self.assertEqual(len(logged("the majority is lost")), times, "once for each event")

    def test_a_leader_that_is_found_again_is_logged(self):
        """Only one follower has a timeout that is shorter than the pause, so the leader stays."""
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            impatient = cluster.followers()[0]
            impatient.stop()
            impatient.start("--election-timeout=1000-1100ms")
            cluster.wait_ready()

            def names_a_leader():
                return re.findall("lost the leader|leader=", impatient.log())[-1:] == ["leader="]

            for _ in range(3):
                wait_for("the log names a leader", names_a_leader)
                losses = impatient.log().count("lost the leader")
                leader = cluster.wait_ready()
                if leader is impatient:
                    break
                leader.pause()
                wait_for("the leader is lost", lambda: impatient.log().count("lost the leader") > losses, every=0.001)
                leader.resume()
            wait_for("the log names a leader", names_a_leader)


if __name__ == "__main__":
    main()
