#!/usr/bin/env python3
"""A cluster under load goes old -> mixed -> new -> mixed -> old -> new -> finalized.

No write fails for a client that retries, the history is linearizable, and the digests agree in each phase.  Locks work
in each phase, and with mixed limits once the cluster's version allows them.  The mixed phases also have a snapshot
transfer, a kill and a backup; with HOLDFAST_EVERY_PHASE=1, all phases have.

The old program is this one, and the new one is holdfast-newer.  HOLDFAST_OLD names another old program, such as the
last release, which scripts/upgrade-from builds.  If that lacks the newest cluster version, the new program is this
one."""

import contextlib
import json
import os
import random
import shutil
import threading
import time
import unittest

from chaos.chaos_clients import ClientPool
from chaos.chaos_locks import Locks
from support import ram_disk
from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import PROGRAM, SEED, Cluster, ask, env_int, main, wait_for
from support.members import lead, wait_stored
from support.releases import NEWEST, NEXT, endpoints, run, start, versions

OLD = os.environ.get("HOLDFAST_OLD", PROGRAM)
EVERY_PHASE = env_int("HOLDFAST_EVERY_PHASE", 0)
LINEAR = os.path.join(os.environ.get("top_builddir", "."), "tests/linear/holdfast-linear")
MIXED_LIMITS_VERSION, TEAM_RETRIES_VERSION = 3, 4
# By the cluster version that introduced them: method, path and body.
NEW_WRITES = {
    3: [
        ("POST", "/revert", {"prefix": "undone/", "undo": 2}),
        ("POST", "/revert", {"prefix": "undone/", "undo": 2, "dry_run": True}),
    ],
    4: [],
    NEWEST + 1: [("PUT", "/kv/next/key", {"value": "1"})],
}

setUpModule = ram_disk.use_in_module


class LoadedCluster(Cluster):
    """With what the clients of the chaos test need."""

    client_headers = {}
    has_misleading_clocks = False

    def __init__(self, n, witness):
        # The log must outlast a restart.  A leader that is replaced just after it has sent a snapshot keeps its log for
        # twenty election timeouts, and transfer_snapshot would have to wait for that.
        super().__init__(n, "--log-keep=100", "--flush-interval=100ms", witness=witness)
        self.slots = self.nodes
        for number, node in enumerate(self.nodes):
            node.number = number

    def serving(self):
        return range(len(self.data_nodes()))

    def start(self):
        for node in self.nodes:
            start(node, OLD)
        return self


class Load(ClientPool):
    """The clients that record a history, and one that retries: it counts, and writes keys that expire."""

    def __init__(self, cluster):
        super().__init__(cluster, SEED, rate=200 if EVERY_PHASE else 30)
        self.cluster, self.counted, self.runs = cluster, 0, threading.Event()
        self.paths = [client.path for client in self.clients]
        self.clients.append(threading.Thread(target=self.count, daemon=True))
        pause_s = self.shared.pause_s
        self.shared.pause_s = lambda: self.runs.wait() and pause_s()
        self.shared.uses_queues = True
        self.locks = Locks(cluster, SEED, 5, self.shared.request_s, mixes_limits=False)
        self.runs.set()

    def count(self):
        with self.cluster.client(self.cluster.data_nodes()) as db:
            while self.runs.wait() and not self.shared.stopping.wait(0.03):
                try:
                    db.add("counter")
                    self.counted += 1
                    db.put(f"expires/{self.counted % 7}", "x", ttl=2)
                except Exception as error:
                    self.shared.problems.append(f"a write failed for the client that retries: {error!r}")

    def wait_more(self):
        counted, answered = self.counted + 2, self.answered() + 5
        wait_for("the clients are served", lambda: self.counted >= counted and self.answered() >= answered)

    @contextlib.contextmanager
    def paused(self):
        self.runs.clear()
        try:
            with self.locks.paused():
                yield
        finally:
            self.runs.set()


class UpgradeAndBack(unittest.TestCase):
    def test_three_nodes(self):
        self.play(LoadedCluster(3, witness=False))

    def test_two_nodes_and_a_witness(self):
        self.play(LoadedCluster(2, witness=True))

    def test_a_second_token_repeats_a_write_once_the_version_allows_it(self):
        cluster = LoadedCluster(3, witness=False)
        cluster.extra += ("--auth", f"--root-token-file={root_file(cluster)}")
        cluster.token = ROOT
        with cluster:
            node = cluster.wait_announced()
            version = node.status()["cluster_version"]
            new = NEXT if version == NEWEST else PROGRAM
            set_role(node, "shop", {"all": True, "access": "write"})
            first, second = ({"Authorization": f"Bearer {make_token(node, name, 'shop')['token']}"} for name in "ab")

            def pay(key, worker):
                batch = {"operations": [{"type": "add", "key": key}]}
                return int(ask(node, "POST", "/batch", batch, key, worker).json()["results"][0]["value"])

            for phase, program in enumerate((new, OLD, new)):
                for each in cluster.nodes:
                    start(each, program)
                    cluster.wait_ready()
                    key = f"{phase}-{each.name}"
                    sums = [pay(key, first), pay(key, second), pay("earlier", first)]
                    self.assertEqual(sums, [1, 1 if version >= TEAM_RETRIES_VERSION else 2, 1])
                    self.assertEqual(len(cluster.digests()), 1)
            wait_for("the upgrade is finalized", lambda: ask(node, "POST", "/cluster/finalize").status == 200)
            self.assertEqual([pay("earlier", second), pay("later", first), pay("later", second)], [1, 1, 1])

    def play(self, cluster):
        with cluster:
            self.cluster, (first, *others) = cluster, cluster.nodes
            self.version = self.old_version = cluster.wait_announced().status()["cluster_version"]
            new, self.new_version = (NEXT, NEWEST + 1) if self.version == NEWEST else (PROGRAM, NEWEST)
            with Load(cluster) as self.load, self.load.locks as locks:
                locks.mixes_limits = self.version >= MIXED_LIMITS_VERSION
                self.phase("old")
                self.phase("mixed", new, [first], leader=first)
                self.phase("new", new, others)
                self.phase("mixed", OLD, [first], leader=first)
                self.phase("old", OLD, others)
                self.phase("new", new, cluster.nodes)
                wait_for(
                    "the upgrade is finalized",
                    lambda: run("upgrade", "finalize", "--yes", endpoints(cluster), program=new)[0] == 0,
                )
                self.version = self.new_version
                self.phase("finalized")
                locks.wait_for_sharing()
                locks.mixes_limits = True
                locks.wait_for_sharing()
            self.assertEqual([*locks.problems()], [])
            self.assertEqual(self.load.shared.problems, [])
            with cluster.client() as db:
                self.assertEqual(db.add("counter", 0), self.load.counted)
            self.check_history()

    def phase(self, name, program=None, nodes=(), leader=None):
        cluster = self.cluster
        for node in nodes:
            start(node, program)
            cluster.wait_ready()
        if leader is not None:  # so that the snapshot goes from one program to the other
            lead(cluster, leader)
        self.load.wait_more()
        self.load.locks.wait_for_each_api(time.monotonic())
        wait_for(f"{name}: the cluster version is {self.version}", lambda: versions(cluster) == {self.version})
        self.try_new_writes()
        if EVERY_PHASE or name == "mixed":
            self.transfer_snapshot(random.choice([node for node in cluster.data_nodes() if node is not leader]))
            self.kill(cluster.wait_leader())
            self.back_up()
        with self.load.paused():
            self.assertEqual(len(cluster.digests()), 1, f"{name}: the digests differ")

    def try_new_writes(self):
        writes = [
            write for version in range(self.old_version + 1, self.new_version + 1) for write in NEW_WRITES[version]
        ]
        for node in self.cluster.data_nodes():
            for write in writes if node.program != OLD else ():
                response = ask(node, *write)
                expected = (200, None) if self.version == self.new_version else (409, "not_finalized")
                self.assertEqual((response.status, response.code()), expected, str(write)[:200])
                if response.status != 200:
                    self.assertIn("holdfast upgrade finalize", response.json()["error"]["message"])

    def transfer_snapshot(self, node):
        cluster = self.cluster
        with self.load.paused():  # with a witness, the other node must have all entries
            cluster.wait_ready()
            wait_stored(cluster)
            self.assertEqual(node.stop(), 0)
        missed = cluster.wait_ready().status()["log_last_index"] + 1
        wait_for(
            "the others have dropped entries that it lacks",
            lambda: all(
                (other.status() or {}).get("log_first_index", 0) > missed
                for other in cluster.data_nodes()
                if other is not node
            ),
        )
        start(node, node.program)
        wait_for(
            f"{node.name} has installed a snapshot",
            lambda: node.status() and node.request("GET", "/stats").json()["snapshots"]["installed"] > 0,
        )
        cluster.wait_ready()

    def kill(self, node):
        node.kill()
        start(node, node.program)
        self.cluster.wait_ready()
        self.load.wait_more()

    def back_up(self):
        """From each node, with its own program.  The old program restores it, until the upgrade is finalized."""
        file, folder = (os.path.join(self.cluster.directory, name) for name in ("phase.backup", "restored"))
        for node in self.cluster.data_nodes():
            wait_for(
                f"{node.name} is backed up",
                lambda: (
                    run("backup", file, "--force", f"--endpoints={node.url}", "--only-endpoints", program=node.program)[
                        0
                    ]
                    == 0
                ),
            )
            status, output = run("restore", file, "--id=copy", f"--data-dir={folder}", program=OLD)
            self.assertEqual(status == 0, self.version == self.old_version, output)
            shutil.rmtree(folder, ignore_errors=True)

    def check_history(self):
        history, records = os.path.join(self.cluster.directory, "history.jsonl"), []
        for path in self.load.paths:
            with open(path, encoding="ascii") as file:
                records += file
        with open(history, "w", encoding="ascii") as file:
            file.writelines(sorted(records, key=lambda line: json.loads(line)["call"]))
        status, output = run(history, program=LINEAR)
        self.assertEqual(status, 0, output)
        print(f"{self.load.counted} increments; {output.strip()}")


if __name__ == "__main__":
    main()
