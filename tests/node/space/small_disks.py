"""Clusters in which some nodes have small disks, and ways to fill those.  Needs root."""

import contextlib
import os
import unittest

from support.cluster import PATIENT, Cluster, wait_for
from support.commands import run
from support.members import lead
from support.volume import small_disk

VALUE = b"v" * 500_000


def count(node, query=""):
    return node.request("GET", f"/kv?count_only&timeout=30s{query}")


def is_settled(node):
    status = node.status()
    return status["durable_index"] == status["applied_index"] and status["compacted_revision"] == status["revision"]


def compact(node):
    assert run("compact", "--to=now", "--yes", "--timeout=30s", f"--endpoints={node.url}").returncode == 0


@contextlib.contextmanager
def taken_by_another_program(*nodes):
    for node in nodes:
        with open(f"{node.data}/other-program", "wb", buffering=0) as file, contextlib.suppress(OSError):
            while file.write(VALUE):
                pass
    yield
    for node in nodes:
        os.unlink(f"{node.data}/other-program")


class SpaceTest(unittest.TestCase):
    @contextlib.contextmanager
    def cluster(self, n, *flags, small=0, disk="48m", witness=False, environment=PATIENT):
        """The last `small` nodes with data have a small disk, or the smallest map if `disk` is None.  The first node
        leads."""
        with contextlib.ExitStack() as stack:
            cluster = Cluster(n, *flags, environment=environment, witness=witness)
            stack.push(cluster)
            for i, node in enumerate(cluster.nodes):
                if n - small <= i < n and disk is not None:
                    stack.enter_context(small_disk(node.data, disk))
                node.start(*(["--state-map-size=64MiB"] if i >= n - small and disk is None else []))
            cluster.wait_ready()
            lead(cluster, cluster.nodes[0])
            cluster.wait_ready()
            yield cluster
            self.assertEqual(len(cluster.running()), len(cluster.nodes), "no node ended")

    def put(self, node, key, value=VALUE):
        response = node.put(key, value, "?timeout=30s")
        self.assertEqual(response.status, 200, response)
        return response.json()["revision"]

    def delete(self, node, prefix):
        response = node.request("DELETE", f"/kv?prefix={prefix}&timeout=30s")
        self.assertEqual(response.status, 200, response)

    def fill_up(self, node, write):
        """Writes until that is refused although nothing is left to flush or to compact."""
        written = 0

        def is_full():
            nonlocal written
            settled = is_settled(node)
            first = written
            while write(written):
                written += 1
            return (
                settled
                and written == first
                and any("no_space" in each.status()["alarms"] for each in node.cluster.nodes)
            )

        wait_for("the storage is full, with an alarm", is_full, every=0.2, progress=lambda: written)

    def overfill(self, cluster, values):
        """Writes more than the last node with data can store, as entries or as a snapshot."""
        leader, *_, small = cluster.data_nodes()
        for i in range(values):
            self.put(leader, f"big/{i:03}")
        wait_for("it has no space for a snapshot either", lambda: "a snapshot cannot be stored" in small.log())
        self.assertEqual(small.get("big/000", "?raw&consistency=stale").body, VALUE)
        self.assertEqual(small.get(f"big/{values - 1}").code(), "no_space")

    def expect_recovery(self, cluster):
        """A large write fits again; every node ends its alarm, and stores and serves that write."""
        wait_for("a write fits", lambda: cluster.nodes[0].put("again", VALUE).status == 200, every=0.1)
        for node in cluster.nodes:
            wait_for(
                f"the alarm of {node.name} ends", lambda node=node: (node.status() or {}).get("alarms") == [], every=0.1
            )
        cluster.wait_applied()
        for node in cluster.data_nodes():
            self.assertEqual(node.get("again").body, VALUE)
        wait_for("the states are equal", lambda: len({node.status()["digest"] for node in cluster.data_nodes()}) == 1)
