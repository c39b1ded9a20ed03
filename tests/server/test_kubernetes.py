#!/usr/bin/env python3
"""The example for Kubernetes: its own arguments start a cluster that grows and heals, on addresses that stand for its pods."""
import http.client
import os
import re
import shutil
import subprocess
import unittest

from support import ram_disk
from support.cluster import PROGRAM, STABLE_LEADER, Cluster, Node, ask, main, wait_for
from support.dns import Dns

MANIFEST = os.path.join(os.environ.get("top_srcdir", "."), "examples", "kubernetes", "holdfast.yaml")
DOMAIN = "holdfast-peers.default.svc.cluster.local"

setUpModule = ram_disk.use_in_module


def manifest():
    with open(MANIFEST, encoding="utf-8") as file:
        return file.read()


class Pod(Node):
    """What Kubernetes would run as holdfast-N; its names and ports are those of an address of this machine."""

    def __init__(self, cluster, number, dns):
        self.host = f"127.0.9.{number + 1}"
        super().__init__(cluster, f"holdfast-{number}", cluster.http_port, cluster.raft_port)
        self.http_addr = f"{self.host}:{self.http_port}"
        words = re.findall(r"^            - (\S+)$", manifest(), re.MULTILINE)
        assert words[0] == "server" and len(words) > 8, words
        replaced = {"$(POD_NAMESPACE)": "default", "$(POD_NAME)." + DOMAIN: self.host, "$(POD_NAME)": self.name,
                    "0.0.0.0": self.host, "/etc/holdfast/cluster.key": cluster.key, "/data": cluster.directory + "/data",
                    ":8001": f":{self.http_port}", ":9001": f":{self.raft_port}"}
        self.words = [dns.flag]
        for word in words[1:]:
            for name, value in replaced.items():
                word = word.replace(name, value)
            self.words.append(word)
        cluster.nodes.append(self)

    def flags(self):
        return self.words


class Kubernetes(unittest.TestCase):
    def test_the_manifest_starts_a_cluster_and_pods_join_and_return(self):
        with Dns() as dns, Cluster(0, environment=STABLE_LEADER) as cluster:
            hosts = [f"127.0.9.{i}" for i in range(1, 5)]
            cluster.http_port, cluster.raft_port = cluster.ports.take(), cluster.ports.take()
            cluster.key = cluster.directory + "/cluster.key"
            subprocess.run([PROGRAM, "keygen", cluster.key], check=True, stdout=subprocess.DEVNULL)
            dns.addresses[DOMAIN] = hosts[:3]
            pods = [Pod(cluster, i, dns).start() for i in range(3)]

            def members():
                try:
                    listed = pods[0].request("GET", "/cluster/members").json().get("members", [])
                except OSError:
                    return None
                return sorted(member["name"] or "" for member in listed if member["role"] in ("voter", "leader"))
            wait_for("three pods are a cluster", lambda: members() == [pod.name for pod in pods], 40)
            for path in re.findall(r"path: (/\w+),", manifest()):
                wait_for(f"{path} succeeds", lambda path=path: pods[1].request("GET", path).status == 200)
            name = {"Host": "holdfast.default"}
            self.assertEqual(ask(pods[2], "PUT", "/kv/a", {"value": "1"}, headers=name).status, 200)
            dns.addresses[DOMAIN] = hosts
            pods.append(Pod(cluster, 3, dns).start())
            wait_for("the fourth pod is a voter", lambda: members() == [pod.name for pod in pods], 40)
            self.assertEqual(ask(pods[3], "GET", "/kv/a?raw").body, b"1")
            self.returns(pods[2], pods[2].kill, lambda: shutil.rmtree(pods[2].data))
            self.returns(pods[3], pods[3].stop, lambda: self.remove(pods[0], pods[3]))
            self.assertTrue(os.path.isdir(pods[3].data + ".old"))

            def remove_while_running():
                self.remove(pods[0], pods[3])
                wait_for("the pod does not exit", lambda: "waiting to be stopped" in pods[3].log(), 40)
                self.assertEqual([pods[3].request("GET", path).status for path in ("/livez", "/readyz")], [200, 503])
                self.assertEqual(pods[3].stop(), 0)
            self.returns(pods[3], remove_while_running)
            wait_for("there are four voters", lambda: members() == [pod.name for pod in pods], 40)

    @staticmethod
    def remove(other, pod):
        def removed():
            """A removal that timed out may have taken effect."""
            other.request("DELETE", f"/cluster/members/{pod.member_id}")
            found = other.request("GET", "/cluster/members").json()
            return found.get("from_leader") and not found["change_under_way"] and all(
                member["id"] != pod.member_id for member in found["members"])
        wait_for("it is removed", removed, 40)

    def returns(self, pod, *steps):
        """After the steps, the pod is started with the same flags and becomes a new member."""
        def votes():
            try:
                return pod.status()["id"] != pod.member_id and pod.votes() and pod.get("a").body == b"1"
            except (OSError, TypeError, http.client.HTTPException): # it is restarting
                return False
        pod.member_id = wait_for("it has an id", pod.status)["id"]
        for step in steps:
            step()
        pod.start()
        wait_for(f"{pod.name} votes under a new id", votes, 60, 0.1)


if __name__ == "__main__":
    main()
