#!/usr/bin/env python3
"""Two nodes and a witness, while processes and disks fail."""

import concurrent.futures
import os
import shutil
import threading
import time
import unittest

from support import advice, disk_faults, ram_disk
from support.cluster import Cluster, holdfast, main, metrics, series, wait_for
from support.commands import doctor_problems, run
from support.follower import Follower
from support.load import Load
from support.witness import wait_fewer_copies, wait_probe, wait_redundant

setUpModule = ram_disk.use_in_module


class Processes(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(2, "--log-keep=10", "--flush-interval=100ms", witness=True))
        self.leader, self.follower = wait_redundant(self.cluster)
        self.db = self.enterContext(self.cluster.client())

    def test_any_member_may_be_killed(self):
        with Load(self.cluster, writers=2, pause=0.01) as load:
            for i, role in enumerate(("leader", "follower", "witness")):
                load.wait_progress(10)
                victim = [*wait_redundant(self.cluster), self.cluster.witness][i]
                victim.kill()
                began = time.monotonic()
                self.db.put("probe", role)
                print(f"without the {role}, a write took {1000 * (time.monotonic() - began):.0f} ms")
                load.wait_progress(10)
                victim.start()
                wait_redundant(self.cluster)
        load.verify(self)

    def test_a_backup_that_has_more_than_the_survivor_is_advised_before_a_recovery(self):
        lost, survivor, witness = self.leader, self.follower, self.cluster.witness
        survivor.stop()
        self.db.put("key", "new")
        commit = lost.status()["commit_index"]
        with Follower(self.cluster.directory + "/backup", [lost]):
            wait_for("the witness knows of the backup", lambda: witness.status()["backup_last_index"] >= commit)
        lost.kill()
        self.assertIn("a backup may have more", run("recover", *survivor.flags(), input="").stdout)
        survivor.start()
        known = "BACKUP HAS MORE.*holdfast restore"
        wait_for("it is refused", lambda: (survivor.status() or {}).get("waits_for"))
        self.assertRegex(doctor_problems(survivor), known + ".*holdfast recover")
        witness.stop()
        survivor.stop()
        self.assertRegex(run("recover", *survivor.flags(), input="").stdout, known)

    def test_fewer_copies_are_reported_until_the_node_has_caught_up_by_snapshot(self):
        leader, follower = self.leader, self.follower
        last = leader.status()["log_last_index"]
        follower.kill()
        wait_for(
            "the log is compacted", lambda: self.db.put("key", "old") and leader.status()["log_first_index"] > last + 20
        )
        self.db.put("key", "new")
        wait_fewer_copies(self.cluster.witness)
        wait_for("only one node can lead", lambda: leader.status()["can_lead"] == [leader.name])
        values = series(metrics(leader))
        self.assertGreater(values["holdfast_fewer_copies_seconds"], 0)
        self.assertEqual(values[f'holdfast_member_can_lead{{member="{follower.name}"}}'], 0)
        self.assertRegex(run("doctor", f"--endpoints={leader.url}").stdout, "warning +copies: .* fewer copies")

        follower.start()
        wait_probe(follower, "/readyz")
        leader.kill()
        self.assertEqual(self.db.get("key").value, b"new")
        self.assertGreater(series(metrics(follower))["holdfast_snapshots_installed_total"], 0)

    def test_a_rolling_restart_fails_no_write(self):
        done = threading.Event()

        def write():
            count = 0
            while not done.wait(0.01):
                count += 1
                self.db.put("key", str(count))
                self.assertEqual(self.db.get("key").version, count)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(write)
            try:
                for node in self.follower, self.leader, self.cluster.witness, self.follower:
                    self.assertEqual(node.stop(), 0)
                    self.db.put("without", node.name)
                    node.start()
                    wait_probe(node, "/health" if node.witness else "/readyz")
            finally:
                done.set()
            writer.result()

    def test_a_node_that_missed_writes_waits_for_the_other(self):
        a, b, witness = self.leader, self.follower, self.cluster.witness
        self.db.put("key", "old")
        b.stop()
        self.db.put("key", "new")
        a.kill()
        witness.kill()
        advice.start_with(witness, f"--join={b.raft_addr}")  # other flags must not make its directory look unused
        b.start()
        wait_for("it logs whom it waits for", lambda: f"waits_for={a.name}" in b.log())
        self.assertGreater(b.status()["refused_by_mark"], b.status()["log_last_index"])
        self.assertEqual(b.request("GET", "/readyz").status, 503)
        self.assertEqual(witness.request("GET", "/health").status, 503)
        for response in b.get("key", "?timeout=200ms"), b.put("key", b"x", "?timeout=200ms"):
            self.assertEqual((response.code(), response.outcome()), ("no_leader", "not_applied"))
            self.assertIn(f"waits for {a.name}", response.json()["error"]["message"])
        findings = run("doctor", f"--endpoints={b.url}").stdout
        self.assertRegex(findings, f"^problem +{b.name}: waits for {a.name}")
        self.assertNotRegex(findings, "start a majority|one more failure")
        wait_for(
            "the command line says so",
            lambda: (
                f"waits for {a.name}" in run("get", "key", f"--endpoints={witness.url},{b.url}", "--timeout=2s").stderr
            ),
        )
        b.stop()
        self.assertIn("ACKNOWLEDGED WRITES ARE MISSING", run("recover", *b.flags()).stdout)
        b.start()
        a.start()
        self.assertEqual(self.db.get("key").value, b"new")

    def test_a_node_waits_for_a_damaged_one(self):
        a, b = self.leader, self.follower
        b.stop()
        last = a.status()["log_last_index"]
        wait_for(
            "the log is compacted", lambda: self.db.put("key", "new") and a.status()["log_first_index"] > last + 20
        )
        a.stop()
        os.truncate(os.path.join(a.data, "state", "data.mdb"), 8192)
        a.start()
        wait_for("it runs", a.status)
        b.start()
        wait_for("it logs the refusal", lambda: f"waits_for={a.name}" in b.log())
        self.assertRegex(
            doctor_problems(b),
            f"waits for {a.name}.*stop the witness and .* run holdfast recover with the flags of {b.name} ",
        )

    def test_writes_that_the_others_have_lost_are_reported_and_recovered(self):
        a, b, witness = self.leader, self.follower, self.cluster.witness
        witness.stop()
        shutil.copytree(witness.data, witness.data + ".copy")
        witness.start()
        b.stop()
        for _ in range(30):  # so that the entries which differ are compacted
            self.db.put("key", "only copy")
        witness.kill()
        term = a.status()["term"]
        a.stop()
        shutil.rmtree(witness.data)
        os.rename(witness.data + ".copy", witness.data)
        witness.start()
        b.start()
        while self.db.put("key", "other") and b.status()["term"] <= term:
            b.kill()
            b.start()
        a.start()
        wait_for("it stops serving", lambda: "state_undecided" in (a.status() or {}).get("alarms", ()))
        self.assertIn("holdfast recover", a.get("key").json()["error"]["hint"])
        wait_for("doctor names the loss", lambda: "only copy of acknowledged writes" in doctor_problems(b))
        self.assertNotRegex(run("doctor", f"--endpoints={b.url}").stdout, "the network|start all members")
        a.pause()  # a digest check at its last index would stop the other node, too
        for _ in range(100):  # now only a snapshot would bring the first node up to date
            self.assertEqual(b.put("key", b"other").status, 200)
        a.resume()
        wait_for("the leader has compacted", lambda: b.status()["log_first_index"] > a.status()["log_last_index"] + 1)
        wait_for("it follows", lambda: a.status()["leader"])
        for node in self.cluster.nodes:
            node.kill()
        self.assertIn("may have accepted", run("recover", "--yes", *a.flags()).stdout)
        with a.start().client() as db:
            self.assertEqual(db.get("key").value, b"only copy")

    def test_an_old_copy_of_a_node_is_not_elected(self):
        a, b, witness = self.leader, self.follower, self.cluster.witness
        b.stop()
        shutil.copytree(b.data, b.data + ".copy")
        b.start()
        wait_redundant(self.cluster)
        self.db.put("key", "new")
        commit = self.cluster.wait_leader().status()["commit_index"]
        wait_for("a heartbeat has raised the mark", lambda: witness.status()["log_last_index"] >= commit)
        a.kill()
        b.kill()
        shutil.rmtree(b.data)
        os.rename(b.data + ".copy", b.data)
        b.start()
        wait_for("it is refused", lambda: (b.status() or {}).get("waits_for") == a.name)
        self.assertEqual(b.get("key", "?timeout=1s").code(), "no_leader")


class Crash(unittest.TestCase):
    def test_a_node_that_never_flushed_its_state_names_the_one_that_it_waits_for(self):
        cluster = Cluster(2, witness=True)
        self.addCleanup(cluster.close)
        a, b = cluster.data_nodes()
        wait_for("it has created its files", b.start().status)
        b.stop()
        state, empty = b.data + "/state/data.mdb", cluster.directory + "/empty"
        shutil.copy(state, empty)
        with cluster.start().client() as db:
            wait_redundant(cluster)
            b.kill()
            shutil.copy(empty, state)
            db.put("key", "new")
            a.kill()
            b.start()
            wait_for("it is refused", lambda: (b.status() or {}).get("waits_for"))
            findings = run("doctor", f"--endpoints={b.url}").stdout
            self.assertRegex(findings, f"^problem +{b.name}: waits for {a.name},")
            self.assertEqual(findings.count("does not answer"), 1, findings)


class Disks(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(2, witness=True)
        for node in self.cluster.data_nodes():
            node.faults = disk_faults.Faults(os.path.join(self.cluster.directory, node.name + ".faults"))
            node.environment = node.faults.environment
            self.addCleanup(node.faults.close)
        self.enterContext(self.cluster)

    def test_the_other_node_serves_while_a_disk_hangs(self):
        for order in 1, -1:
            hung, other = wait_redundant(self.cluster)[::order]
            hung.faults.set(disk_faults.SYNC_DELAY_MS, 3600 * 1000)
            with other.client() as db:
                for value in b"1", b"2":
                    db.put("key", value)
                    self.assertEqual(db.get("key").value, value)
            wait_fewer_copies(other)
            wait_probe(hung, "/readyz", 503)
            hung.kill()
            hung.faults.clear()
            hung.start()

    def fill(self, full, other):
        def put(key):
            try:
                return db.put(key, bytes(1 << 20))
            except holdfast.Error as error:  # until the leader has yielded
                self.assertEqual(error.code, "no_space")
                return None

        full.faults.set(disk_faults.SIZE_LIMIT, 1)
        with other.client() as db:
            for i in range(16):
                wait_for("a write is accepted", lambda i=i: put(f"key{i}"), every=0.2)
        wait_fewer_copies(other)
        full.faults.clear()
        wait_redundant(self.cluster)
        other.kill()
        with full.client() as db:
            self.assertEqual(len(db.get("key15").value), 1 << 20)

    def test_the_follower_serves_while_the_leaders_disk_is_full(self):
        self.fill(*wait_redundant(self.cluster))

    def test_the_leader_serves_while_the_followers_disk_is_full(self):
        self.fill(*reversed(wait_redundant(self.cluster)))


if __name__ == "__main__":
    main()
