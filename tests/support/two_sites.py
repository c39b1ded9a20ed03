"""The two sites of docs/operations/standby.md, with a slow link between them."""

import contextlib
import unittest

from support.cluster import HANG_S, Node, ask, wait_for
from support.manual import PracticeCluster
from support.slow_link import SlowLink

PAGE = "docs/operations/standby.md"
STABLE_MS = 10_000  # more than two of the longest election timeouts of the practice cluster


class TwoSites(PracticeCluster):
    """The first site reaches the standby's raft address only through `link`."""

    def __init__(self):
        super().__init__()
        self.standby_addr = self.localize("localhost:9004")
        self.link = SlowLink(Node(self, "link", 0, self.free_ports["9004"]))
        self.link.delay = 0.04

    def close(self):
        self.link.close()
        super().close()

    def start_node(self, command):
        """A new process takes the place of the stopped one with its name."""
        if f"--raft-addr={self.standby_addr}" in self.localize(command):
            command += " " + self.link.flag
        node = super().start_node(command)
        node.command = command
        self.nodes = [each for each in self.nodes if each.name != node.name or each.running()]
        return node

    def restart(self, nodes):
        return [self.start_node(node.command) for node in nodes]

    @contextlib.contextmanager
    def link_down(self):
        """Refuses new connections."""
        target, self.link.target = self.link.target, ("127.0.0.1", self.ports.take())
        yield
        self.link.target = target


def has_split(node):
    return "split" in (node.status() or {}).get("alarms", ())


class TwoSitesCase(unittest.TestCase):
    def setUp(self):
        self.sites = self.enterContext(TwoSites())
        self.first = list(self.sites.nodes)
        self.sites.follow(PAGE, "Set up the standby", "See how far it lags")
        self.sites.wait_announced()

    def switch(self):
        self.assertEqual(self.sites.node("node4").stop(), 0)
        self.sites.follow(PAGE, "Switch to the standby")
        standby = self.sites.node("node4")
        wait_for("the standby leads", lambda: (standby.status() or {}).get("state") == "leader")
        return standby

    def token(self):
        """Takes a lock as a client with the addresses of both sites."""
        script = f"holdfast lock job --timeout={HANG_S}s -- printenv HOLDFAST_LOCK_TOKEN"
        return int(self.sites.paste(self.sites.exports + script).split()[-1])

    def add_first_site(self):
        for node in self.first:
            self.assertEqual(node.stop(), 0)
        self.sites.follow(PAGE, "When the first site returns")
        wait_for("the alarm ends", lambda: not any(map(has_split, self.sites.nodes)))

    def restart_first_site(self):
        """While the link is down.  It accepts the key `first`, and its leader becomes stable."""
        self.first = self.sites.restart(self.first)
        wait_for("it answers", self.first[0].status)
        self.assertEqual(ask(self.first[0], "PUT", "/kv/first", {"value": "site"}).status, 200)
        stable_ms = self.first[0].status()["uptime_ms"] + STABLE_MS
        wait_for("its leader is stable", lambda: self.first[0].status()["uptime_ms"] > stable_ms)
