"""A key's own time to live goes on while all nodes are down, and in a backup or an export.

The hours pass on the wall clock of every process, while no node runs."""

import contextlib
import json
import os
import re
import shutil
import unittest

from support import disk_faults, ram_disk
from support.cluster import PATIENT, Cluster, ask, main, wait_for
from support.commands import backup, output_of, run

HOUR_MS = 3600_000
SAID = r"time passed since the data's last entry: 2h\d+m; that ends 2 keys with a time to live"

setUpModule = ram_disk.use_in_module


class PassedTime(unittest.TestCase):
    def start(self, nodes=1):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.cluster = stack.push(Cluster(nodes))
        self.clock = stack.enter_context(contextlib.closing(disk_faults.Faults(self.path("clock"))))
        self.cluster.environment = (PATIENT if nodes == 1 else self.cluster.environment) | self.clock.environment()
        node = self.cluster.start().wait_ready()
        self.lease = ask(node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
        for target in "code?ttl=1h", "other?ttl=90m", "day?ttl=24h", f"leased?lease={self.lease}", "plain":
            self.assertEqual(ask(node, "PUT", f"/kv/k/{target}", {"value": "1"}).status, 200)
        return node

    def path(self, name):
        return os.path.join(self.cluster.directory, name)

    def stop_for_two_hours(self):
        for node in self.cluster.nodes:
            node.kill()
        self.clock.set(disk_faults.WALL_MS, 2 * HOUR_MS)

    def tool(self, *words):
        done = run(*words, env=os.environ | self.clock.environment())
        self.assertEqual(done.returncode, 0, done)
        return done.stdout

    def check(self, node):
        self.assertEqual(ask(node, "GET", "/kv?prefix=k/&count_only").json()["count"], 3)
        listed = ask(node, "GET", "/kv?prefix=k/").json()["kvs"]
        self.assertEqual([item["key"] for item in listed], ["k/day", "k/leased", "k/plain"])
        self.assertEqual(round(ask(node, "GET", "/kv/k/day").json()["ttl_ms"] / HOUR_MS), 22)

    def check_next_start(self):
        self.cluster.start()
        node = self.cluster.wait_leader()
        self.check(node)
        self.assertEqual(ask(node, "POST", f"/leases/{self.lease}/keepalive").status, 200)

    def restore(self, file):
        shutil.rmtree(self.path("data"))
        return [self.tool("restore", file, *node.flags()) for node in self.cluster.nodes]

    def test_while_all_nodes_are_down(self):
        for nodes in 1, 3:
            self.start(nodes)
            self.stop_for_two_hours()
            self.check_next_start()

    def test_in_a_backup(self):
        for nodes in 1, 3:
            self.assertEqual(backup(self.start(nodes), self.path("backup")).returncode, 0)
            self.stop_for_two_hours()
            for said in self.restore(self.path("backup")):
                self.assertRegex(said, SAID)
            self.check_next_start()
            self.assertIn('"k/code"', self.tool("export", f"--backup={self.path('backup')}"))

    def test_on_a_node_that_is_recovered(self):
        node = self.start()
        self.stop_for_two_hours()
        self.assertRegex(self.tool("recover", "--yes", *node.flags()), SAID)
        self.check_next_start()

    def test_in_an_export_whatever_the_clock_of_the_client(self):
        node = self.start()
        self.assertEqual(backup(node, self.path("backup")).returncode, 0)
        endpoints = f"--endpoints={node.url}", "--timeout=60s"
        exports = [output_of("export", "k/", *source) for source in (endpoints, [f"--backup={self.path('backup')}"])]
        self.stop_for_two_hours()
        self.cluster.start().wait_leader()
        for export in exports:
            ask(node, "DELETE", "/kv?prefix=k/")
            done = run("import", "-", "--output=json", *endpoints, input=export)
            self.assertEqual((done.returncode, json.loads(done.stdout)["expired"]), (0, 2), done)
            self.check(node)

    def test_a_snapshot_without_a_label_counts_from_its_last_entry_and_not_its_last_revision(self):
        node = self.start()
        self.stop_for_two_hours()
        self.check_next_start()
        self.clock.set(disk_faults.WALL_MS, 26 * HOUR_MS)
        wait_for("the clock is set", lambda: node.status()["cluster_time_ms"] > node.status()["time_ms"] - HOUR_MS)
        self.assertEqual(ask(node, "POST", "/touch?key=k/day&ttl=22h").status, 200)
        with open(self.path("snapshot"), "wb") as file:
            file.write(ask(node, "GET", "/snapshot").body)
        node.kill()
        self.assertIn("that ends 0 keys", self.restore(self.path("snapshot"))[0])
        self.check_next_start()

    def test_a_restore_names_the_tokens(self):
        node = self.start()
        for name in "deploy", "stolen":
            self.tool("token", "create", name, "--role=root", f"--endpoints={node.url}", "--timeout=60s")
        self.assertEqual(backup(node, self.path("backup")).returncode, 0)
        node.kill()
        listed = re.search(r"restored 2 tokens.*\n  (\w+)\n  (\w+)\n", self.restore(self.path("backup"))[0])
        self.assertCountEqual(listed.groups(), ["deploy", "stolen"])


if __name__ == "__main__":
    main()
