"""Nodes with the arguments of the example for Kubernetes, on addresses that stand for its pods."""

import http.client
import os
import re
import shutil
import subprocess
import unittest

from support.cluster import PROGRAM, STABLE_LEADER, Cluster, Node, wait_for
from support.dns import Dns

MANIFEST = os.path.join(os.environ.get("top_srcdir", "."), "deploy", "kubernetes", "holdfast.yaml")
DOMAIN = "holdfast-peers.default.svc.cluster.local"


def manifest():
    with open(MANIFEST, encoding="utf-8") as file:
        return file.read()


class Pod(Node):
    """What Kubernetes would run as holdfast-N; its names and ports are those of an address of this machine."""

    def __init__(self, cluster, number, dns):
        self.host = f"127.0.9.{number + 1}"
        super().__init__(cluster, f"holdfast-{number}", cluster.http_port, cluster.raft_port)
        self.http_addr = f"{self.host}:{self.http_port}"
        self.url = f"http://{self.http_addr}"
        words = re.findall(r'^            - "?([^\s"]+)"?$', manifest(), re.MULTILINE)
        assert words[0] == "server" and len(words) > 8, words
        replaced = {
            "$(POD_NAMESPACE)": "default",
            "$(POD_NAME)." + DOMAIN: self.host,
            "$(POD_NAME)": self.name,
            "[::]": self.host,
            "/etc/holdfast/cluster.key": cluster.key,
            "/data": cluster.directory + "/data",
            ":8001": f":{self.http_port}",
            ":9001": f":{self.raft_port}",
        }
        self.words = [dns.flag]
        for word in words[1:]:
            for name, value in replaced.items():
                word = word.replace(name, value)
            self.words.append(word)
        cluster.nodes.append(self)

    def flags(self):
        return self.words


def command(*words):
    return subprocess.run([PROGRAM, *words], capture_output=True, text=True, check=False)


def voters(pod):
    """The names of the voters, or None while there is no leader, or the members change."""
    try:
        found = pod.request("GET", "/cluster/members").json()
    except (OSError, http.client.HTTPException):
        return None
    if not found.get("from_leader") or found["change_under_way"]:
        return None
    return sorted(member["name"] or "" for member in found["members"] if member["role"] in ("voter", "leader"))


def wait_for_voters(pods):
    wait_for(f"{len(pods)} pods are the voters", lambda: voters(pods[0]) == [pod.name for pod in pods], every=0.1)


class PodTest(unittest.TestCase):
    def make_pods(self, *flags):
        """Returns three pods that do not run yet.  In `flags`, {} stands for the cluster's directory."""
        self.dns = self.enterContext(Dns())
        self.cluster = cluster = self.enterContext(Cluster(0, environment=STABLE_LEADER))
        cluster.http_port, cluster.raft_port = cluster.ports.take(), cluster.ports.take()
        cluster.key = cluster.directory + "/cluster.key"
        cluster.extra = [flag.format(cluster.directory) for flag in flags]
        subprocess.run([PROGRAM, "keygen", cluster.key], check=True, stdout=subprocess.DEVNULL)
        self.dns.addresses[DOMAIN] = [f"127.0.9.{i}" for i in range(1, 4)]
        return [Pod(cluster, i, self.dns) for i in range(3)]

    @staticmethod
    def lose_volumes(pods):
        for pod in pods:
            pod.kill()
            shutil.rmtree(pod.data)
            os.remove(pod.log_path)
        for pod in pods:
            pod.start()
