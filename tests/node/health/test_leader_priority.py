#!/usr/bin/env python3
"""--leader-priority chooses the leader, unless an operator has chosen another."""

import pathlib
import time

from support import ram_disk
from support.cluster import SharedCluster, main, wait_for
from support.members import lead

setUpModule = ram_disk.use_in_module


def configure(node, priority):
    path = pathlib.Path(node.cluster.directory, node.name + ".conf")
    path.write_text(f"leader-priority = {priority}\n", encoding="ascii")
    return f"--config={path}"


class Priority(SharedCluster):
    @classmethod
    def start(cls):
        for node in cls.cluster.nodes:
            node.start(configure(node, 1))

    def reload(self, node, priority):
        def is_known(other):
            return (node.name, priority) in [
                (member["name"], member["leader_priority"])
                for member in other.request("GET", "/cluster/info").json()["members"]
            ]

        configure(node, priority)
        self.assertEqual(node.request("POST", "/admin/reload").json()["changed"], ["leader-priority"])
        wait_for("all know the priority", lambda: all(map(is_known, self.cluster.nodes)), every=0.1)

    def wait_leads(self, node):
        wait_for(f"{node.name} leads", lambda: self.cluster.leader() is node, every=0.2)

    def test_priorities_and_transfers(self):
        weak, (preferred, usual) = self.cluster.wait_leader(), self.cluster.followers()
        self.reload(preferred, 2)
        self.reload(weak, 0)
        self.wait_leads(preferred)

        preferred.stop()
        self.wait_leads(usual)
        began = time.monotonic()
        preferred.start(configure(preferred, 2))
        self.wait_leads(preferred)
        self.assertGreaterEqual(time.monotonic() - began, 10, "it must keep up for ten seconds first")

        lead(self.cluster, weak)
        before = weak.status()
        wait_for("it could have yielded", lambda: weak.status()["uptime_ms"] > before["uptime_ms"] + 6000, every=0.5)
        self.assertEqual(weak.status()["term"], before["term"], "a transfer overrides the priorities")


if __name__ == "__main__":
    main()
