#!/usr/bin/env python3
"""How a witness enters and leaves a cluster: first starts, replacements, lost disks and restores."""

import os
import pathlib
import re
import shutil
import unittest

from support import advice, ram_disk
from support.cluster import HANG_S, PATIENT, Cluster, main, wait_for
from support.commands import backup, doctor_problems, failed_start, restore, run
from support.dns import Dns
from support.load import Load
from support.members import Joiner, members, wait_members
from support.witness import wait_redundant

setUpModule = ram_disk.use_in_module


class FirstStart(unittest.TestCase):
    def test_a_witness_is_no_cluster_by_itself(self):
        cluster = Cluster(0, witness=True)
        self.addCleanup(cluster.close)
        status, errors = failed_start(*cluster.witness.flags())
        self.assertEqual(status, 2)
        self.assertIn("cannot be a cluster by itself", errors)
        self.assertFalse(os.path.exists(cluster.witness.data))

    def test_a_witness_has_no_priority(self):
        cluster = Cluster(2, witness=True)
        self.addCleanup(cluster.close)
        self.assertIn("never leads", failed_start(*cluster.witness.flags(), "--leader-priority=50")[1])

    def test_two_witnesses_are_reported_and_the_advice_works(self):
        cluster = Cluster(2, witness=True)
        node, second, _ = cluster.nodes
        second.witness = True
        with cluster:
            wait_for("the node says why", lambda: "at most one witness" in node.log())
            self.assertIn("at most one witness", doctor_problems(node))
            second.stop()
            os.rename(second.data, second.data + ".old")
            second.witness = False
            second.start()
            wait_redundant(cluster)

    def test_discovery(self):
        with Dns() as dns, Cluster(0) as cluster:
            cluster.nodes += [Joiner(cluster, name, *flags) for name, *flags in (["a"], ["b"], ["w", "--witness"])]
            dns.addresses["host.test"] = ["127.0.0.1"]
            dns.services["raft.test"] = [("host.test", node.raft_port) for node in cluster.nodes]
            for node in cluster.nodes:
                node.start("--discover=dns-srv:raft.test", "--expect=3", dns.flag)
            wait_redundant(cluster)
            self.assertEqual(members(cluster)["w"], "witness")

    def test_a_backup_is_restored_whichever_member_starts_first(self):
        with Cluster(2, witness=True) as cluster, cluster.client() as db:
            file = os.path.join(cluster.directory, "backup")
            db.put("key", "saved")
            self.assertEqual(backup(wait_redundant(cluster)[0], file).returncode, 0)
            self.assertIn("no data to restore", run("restore", file, *cluster.witness.flags()).stderr)
            for order in 1, -1:
                for node in cluster.nodes:
                    node.kill()
                    shutil.rmtree(node.data)
                restore(cluster, file)
                for node in cluster.nodes[::order]:
                    logged = len(node.log())
                    node.start()
                    wait_for("it has begun", lambda node=node, logged=logged: len(node.log()) > logged)
                leader, _ = wait_redundant(cluster)
                cluster.witness.kill()
                cluster.witness.start()
                leader.kill()
                self.assertEqual(db.get("key").value, b"saved")
                db.put("key", "changed")


class Changes(unittest.TestCase):
    def replace(self, cluster, old, name, *flags):
        new = Joiner(cluster, name, f"--replace={old.name}", *flags).start()
        self.addCleanup(old.kill)
        cluster.nodes[cluster.nodes.index(old)] = new
        wait_members(cluster, [node.name for node in cluster.nodes])
        self.assertEqual(old.process.wait(HANG_S), 0)
        wait_redundant(cluster)

    def follow_advice(self, cluster, node):
        self.assertIn(node.process.wait(HANG_S), (2, 65, 77))
        node.launch(advice.shell(advice.logged(node)[-1]))
        wait_for("it votes again", node.votes)
        wait_redundant(cluster)
        self.assertEqual(members(cluster)[node.name] == "witness", node.witness)

    def test_three_nodes_become_two_and_a_witness_and_back(self):
        with Cluster(3) as cluster:
            leader = cluster.wait_announced()
            with Load(cluster, writers=1, pause=0.02) as load:
                self.replace(cluster, leader, "w1", "--witness")
                load.wait_progress(5)
                self.assertIn("at most one witness", failed_start(*Joiner(cluster, "second", "--witness").flags())[1])
                self.replace(cluster, cluster.witness, "w2", "--witness")
                load.wait_progress(5)
                self.replace(cluster, cluster.witness, "node4")
                load.wait_progress(5)
            load.verify(self)

            cluster.nodes.append(Joiner(cluster, "useless", "--witness").start())
            wait_members(cluster, [node.name for node in cluster.nodes])
            endpoints = f"--endpoints={cluster.wait_announced().url}"
            self.assertIn("adds no safety", run("doctor", endpoints).stdout)
            wait_for("it is removed", lambda: run("member", "remove", "useless", endpoints).returncode == 0)
            self.assertEqual(cluster.witness.process.wait(HANG_S), 0)

    def test_one_node_and_a_witness_get_one_warning_and_the_advice_works(self):
        with Cluster(2, witness=True) as cluster:
            leader, follower = wait_redundant(cluster)
            endpoints = f"--endpoints={leader.url}"
            self.assertIn(
                "no member may fail",
                wait_for("it is removed", lambda: run("member", "remove", follower.name, endpoints).stdout),
            )
            follower.process.wait(HANG_S)
            (warning,) = re.findall("warning +(?:quorum|copies|witness):.*", run("doctor", endpoints).stdout)
            self.assertIn("add a second node", warning)
            cluster.nodes.append(Joiner(cluster, "second").start(warning.split()[-1]))
            wait_members(cluster, [leader.name, cluster.witness.name, "second"])

    def test_a_wiped_or_damaged_member_is_replaced_by_the_command_that_it_logs(self):
        with Cluster(2, witness=True) as cluster, cluster.client() as db:
            db.put("key", "kept")
            witness = cluster.witness
            for node in witness, wait_redundant(cluster)[0]:
                node.kill()
                shutil.rmtree(node.data)
                self.follow_advice(cluster, node.start())
            witness.stop()
            os.truncate(os.path.join(witness.data, "state", "data.mdb"), 100)
            self.assertIn("--witness --join=", run("doctor", f"--data-dir={witness.data}").stdout)
            self.follow_advice(cluster, witness.start())
            self.assertEqual(db.get("key").value, b"kept")

    def test_an_old_copy_of_the_witness_is_refused(self):
        with (
            Cluster(2, witness=True, environment=PATIENT) as cluster,
            cluster.client() as db,
        ):  # only the leader of that term knows
            witness, (_, follower) = cluster.witness, wait_redundant(cluster)
            witness.stop()
            shutil.copytree(witness.data, witness.data + ".copy")
            witness.start()
            follower.kill()
            db.put("key", "marked")
            follower.start()
            wait_redundant(cluster)
            witness.kill()
            shutil.rmtree(witness.data)
            os.rename(witness.data + ".copy", witness.data)
            self.follow_advice(cluster, witness.start())

    def test_a_witness_with_a_damaged_mark_does_not_vote(self):
        with Cluster(2, witness=True) as cluster:
            wait_redundant(cluster)
            witness = cluster.witness
            for part in rb"mar(k)\d", rb"mark(\d)", rb"mark\d+ (\d)":
                witness.stop()
                log = pathlib.Path(witness.data, "log/data.mdb")
                content = bytearray(log.read_bytes())
                for found in re.finditer(part, bytes(content)):
                    content[found.start(1)] ^= 1
                log.write_bytes(content)
                self.assertEqual(witness.start().process.wait(HANG_S), 65)
                self.assertIn("--replace", advice.logged(witness)[-1])
                report = run("doctor", f"--data-dir={witness.data}").stdout
                self.assertRegex(report, r"problem.*\bmar[kj]\b.*(damaged|checksum)")
                move, flags = advice.quoted(report)[:2]
                advice.paste(move).check_returncode()
                advice.start_with(witness, flags)
                wait_for("it votes again", witness.votes)
                wait_redundant(cluster)

    def test_a_member_changes_its_kind_only_by_replacement(self):
        with Cluster(2, witness=True) as cluster:
            wait_redundant(cluster)
            node = cluster.witness
            node.stop()
            self.assertIn("belongs to a witness", run("recover", "--yes", *node.flags()).stderr)
            for node.witness in False, True:
                self.follow_advice(cluster, node.start())
                node.stop()
            self.assertEqual(node.log().count("never changes its kind"), 2)


if __name__ == "__main__":
    main()
