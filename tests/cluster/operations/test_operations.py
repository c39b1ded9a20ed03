"""What an operator meets: addresses behind NAT, logs for machines, lost members, old members."""
import json
import shutil
import socket
import subprocess
import unittest

from support.cluster import CALM, PROGRAM, Cluster, main, wait_for


def events(node):
    """The node's log, a dictionary a line; fails where a line is no object or names a member twice."""
    def unique(pairs):
        names = [name for name, _ in pairs]
        assert len(names) == len(set(names)), f"a member twice: {pairs}"
        return dict(pairs)
    with open(node.log_path, "rb") as file:
        return [json.loads(line.decode(), object_pairs_hook=unique) for line in file]


class Addresses(unittest.TestCase):
    def test_listens_elsewhere_than_others_connect_to(self):
        """As in a container: the address that the others use is not this machine's; a proxy stands there."""
        with Cluster(3, environment=CALM) as cluster:
            leader = cluster.wait_ready()
            moved = cluster.followers()[0]
            moved.stop()
            inside = cluster.ports.take()
            outside = "192.0.2.7:8155" # no machine has it
            moved.start(f"--http-addr={outside}", f"--http-listen=0.0.0.0:{inside}",
                        f"--raft-listen=0.0.0.0:{moved.raft_port}", "--insecure")
            moved.http_port = inside
            cluster.wait_ready()
            self.assertEqual(moved.put("k", b"v").status, 200)
            def announced():
                members = leader.request("GET", "/cluster/info").json()["members"]
                return [member["http_addr"] for member in members if member["name"] == moved.name] == [outside]
            wait_for("the others know the address for clients", announced)

    def test_advice_where_an_address_is_not_of_this_machine(self):
        ran = subprocess.run([PROGRAM, "server", "--http-addr=192.0.2.7:8155", "--data-dir=/nonexistent"],
                             capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, 2)
        self.assertIn("add --http-listen=0.0.0.0:8155", ran.stderr)

    def test_a_name_that_means_loopback(self):
        name = socket.gethostname()
        try:
            if not socket.gethostbyname(name).startswith("127."):
                self.skipTest("this machine's name is not on loopback")
        except OSError:
            self.skipTest("this machine's name is not known")
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            self.assertNotIn("loopback", node.log(), "an address in figures is meant so")
            node.kill()
            shutil.rmtree(node.data)
            node.start(f"--raft-addr={name}:{node.raft_port}")
            wait_for("it says what helps", lambda: f"add --raft-listen=0.0.0.0:{node.raft_port}" in node.log())


class Logs(unittest.TestCase):
    def test_for_machines(self):
        with Cluster(3, "--log-format=json", "--log-level=debug", environment=CALM) as cluster:
            leader = cluster.wait_ready()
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

    def test_a_lost_majority(self):
        with Cluster(3) as cluster:
            cluster.wait_ready()
            left, *others = cluster.nodes
            def told(text):
                return [line for line in left.log().splitlines() if text in line]
            for times in (1, 2):
                for other in others:
                    other.kill()
                wait_for("it says so", lambda: len(told("the majority is lost")) == times)
                line = told("the majority is lost")[-1]
                self.assertIn(" warn ", line)
                self.assertIn("seen=1 of=3 needed=2", line)
                for other in others:
                    self.assertIn(other.raft_addr, line.split("silent=")[1])
                    other.start()
                wait_for("and when it is back", lambda: len(told("the majority is back")) == times)
                cluster.wait_ready()
                self.assertEqual(len(told("the majority is lost")), times, "once for each event")


if __name__ == "__main__":
    main()
