#!/usr/bin/env python3
"""As test_situations.py, for the rarer rows of src/node/situation_table.c, and for the rarer steps of
docs/operations/standby.md.  Only the long suite runs this file."""

import os
import re
import shutil
import subprocess

from support import advice, ram_disk
from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, Cluster, ask, main, wait_for
from support.commands import backup, output_of, restore
from support.follower import Follower, exported
from support.members import Joiner, settle, wait_fenced, wait_stored
from support.situations import SituationCase, alone, join_flag, start_afresh, wait_finding, wait_situation
from support.two_sites import PAGE, TwoSitesCase, has_split
from support.witness import wait_redundant

setUpModule = ram_disk.use_in_module
LOSE_KEY = os.path.join(os.environ.get("top_builddir", "."), "tests/node/identity/lose-key")


def move_away(node):
    node.stop()
    os.rename(node.data, node.data + ".old")


class DifferentData(SituationCase):
    def recover(self, cluster, chosen):
        """The others join it as recover says."""
        for node in cluster.nodes:
            node.stop()
        printed = output_of("recover", "--yes", *alone(chosen))
        chosen.launch([PROGRAM, "server", *alone(chosen)])
        for node in cluster.nodes:
            if node is not chosen:
                start_afresh(node, join_flag(printed))

    def test_without_a_majority_the_node_with_the_right_data_is_recovered(self):
        with Cluster(2, environment=STABLE_LEADER) as cluster:
            self.write(cluster.wait_ready(), "lost")
            right, wrong = settle(cluster)
            wrong.stop()
            subprocess.run([LOSE_KEY, wrong.data, "lost"], check=True, timeout=HANG_S, stderr=subprocess.DEVNULL)
            for node in wrong.start(), right:
                self.assertIn("run holdfast recover on the one", wait_situation(node, "state_undecided")["advice"])
                self.assertEqual(node.get("lost").status, 503)
            wait_finding("if all are running and none serves, run holdfast recover", *cluster.nodes)
            self.recover(cluster, right)
            self.expect_keys(cluster, "lost")

    def differ_from_leader(self):
        """The witness is rolled back, and elects the node that lacks some writes.  Returns the cluster, the stopped
        node that has those writes, the leader, and doctor's finding."""
        cluster = self.enterContext(Cluster(2, witness=True))
        self.write(cluster.wait_ready(), "common")
        (holder, leader), witness = wait_redundant(cluster), cluster.witness
        witness.stop()
        shutil.copytree(witness.data, witness.data + ".copy")
        witness.start()
        leader.stop()
        for _ in range(30):
            self.write(holder, "holder")
        witness.kill()
        term = holder.status()["term"]
        holder.stop()
        shutil.rmtree(witness.data)
        os.rename(witness.data + ".copy", witness.data)
        witness.start()
        self.write(leader.start(), "leader")
        while leader.status()["term"] <= term:
            leader.kill()
            self.write(leader.start(), "leader")
        wait_situation(holder.start(), "state_undecided")
        finding = wait_finding("its data differs from the leader's", *cluster.nodes)
        self.assertIn("stop it and copy its data directory now", finding)
        holder.stop()
        shutil.copytree(holder.data, f"{cluster.directory}/copy/{holder.name}")
        return cluster, holder, leader, finding

    def test_a_node_that_differs_from_the_leader_keeps_its_data(self):
        cluster, holder, _, finding = self.differ_from_leader()
        self.assertIn("to keep its data, stop all members and run holdfast recover on it", finding)
        self.recover(cluster, holder)
        self.expect_keys(cluster, "common", "holder")
        self.assertEqual(ask(holder, "GET", "/kv/leader").status, 404)

    def test_a_node_that_differs_from_the_leader_gets_the_leaders_data(self):
        cluster, holder, leader, finding = self.differ_from_leader()
        self.assertIn(
            "to keep the leader's, move its data directory aside, and start it with --join and --replace", finding
        )
        start_afresh(holder, f"--join={leader.raft_addr} --replace={holder.name}")
        wait_for("it votes", holder.votes)
        self.expect_keys(cluster, "common", "leader")
        self.assertEqual(ask(holder, "GET", "/kv/holder").status, 404)


class Strangers(SituationCase):
    def back_up_and_stop(self, cluster):
        """The nodes with data lose their directories.  Returns the backup, which has the key `saved`."""
        file = os.path.join(cluster.directory, "backup")
        self.write(cluster.wait_announced(), "saved")
        self.assertEqual(backup(cluster.wait_leader(), file).returncode, 0)
        for node in cluster.nodes:
            node.kill()
        for node in cluster.data_nodes():
            shutil.rmtree(node.data)
        return file

    def test_a_removed_member_that_still_runs_is_added_again(self):
        with Cluster(1, environment=STABLE_LEADER) as cluster:
            self.write(voter := cluster.wait_ready(), "before")
            cluster.nodes.append(former := Joiner(cluster, "former", "--learner").start())
            cluster.wait_announced()
            wait_stored(cluster)
            former.stop()
            output_of("member", "remove", former.name, f"--endpoints={voter.url}", f"--timeout={HANG_S}s")
            voter.stop()
            # A node that hears of its removal stops by itself, so this one must not reach the voter.
            voter.launch([PROGRAM, "server", *alone(voter), f"--raft-listen=127.0.0.1:{cluster.ports.take()}"])
            self.write(voter, "after")
            finding = wait_finding("former: is no longer a member", voter, former.start())
            self.assertIn("stop it; to add it again, move its data directory aside", finding)
            move_away(former)
            voter.stop()
            voter.launch([PROGRAM, "server", *alone(voter)])
            former.line.remove("--learner")
            former.start(join_flag(finding))
            self.expect_keys(cluster, "before", "after")

    def test_the_witness_of_another_cluster_starts_afresh(self):
        with Cluster(2, witness=True, environment=STABLE_LEADER) as cluster:
            restore(cluster, self.back_up_and_stop(cluster))
            shutil.rmtree(cluster.witness.data)
            first, _ = (node.start() for node in cluster.data_nodes())
            cluster.witness.start(f"--peers={first.raft_addr},127.0.0.1:{cluster.ports.take()}")
            wait_finding("stop it, move its data directory away, and start it again with the same", *cluster.nodes)
            move_away(cluster.witness)
            cluster.witness.start()
            self.expect_keys(cluster, "saved")

    def test_a_founder_with_other_peers_gets_the_same_as_the_others(self):
        cluster = Cluster(2, environment=STABLE_LEADER)
        self.addCleanup(cluster.close_and_check_logs)
        right, wrong = cluster.nodes
        right.start()
        wrong.start(f"--peers={right.raft_addr},127.0.0.1:{cluster.ports.take()}")
        wait_finding("compare their --peers: all need the same set", right, wrong)
        wrong.stop()
        self.write(wrong.start(), "first")
        self.expect_keys(cluster, "first")

    def test_a_founder_that_was_restored_into_another_cluster_is_restored_again(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            file = self.back_up_and_stop(cluster)
            *right, wrong = cluster.nodes
            for node in right:
                output_of("restore", file, *node.flags())
                node.start()
            output_of("restore", file, *alone(wrong), peers := f"--peers={right[0].raft_addr}")
            wait_finding("if it has data of another cluster, move its data directory away", *right, wrong.start(peers))
            move_away(wrong)
            output_of("restore", file, *wrong.flags())
            wrong.start()
            self.expect_keys(cluster, "saved")

    def test_a_restore_with_a_stale_peer_is_repeated_with_the_backups_members(self):
        with Cluster(2, environment=STABLE_LEADER) as cluster:
            file, stale = self.back_up_and_stop(cluster), f"127.0.0.1:{cluster.ports.take()}"
            for node in cluster.nodes:
                printed = output_of("restore", file, *alone(node), f"--peers={stale}")
                self.assertIn(f"will wait for {stale}", printed)
                note = re.search(r"peers = (\S+)\nThen move this data aside, and restore again:\n(.*)", printed)
                self.assertEqual(advice.paste(note[2]).returncode, 0)
                self.assertNotIn("will wait for", output_of("restore", file, *alone(node), f"--peers={note[1]}"))
                advice.start_with(node, f"--peers={note[1]}")
            self.expect_keys(cluster, "saved")


class AfterATakeOver(TwoSitesCase):
    def put(self, node, key):
        response = ask(node, "PUT", f"/kv/{key}", {"value": "written"})
        self.assertEqual(response.status, 200)
        return response.json()["revision"]

    def take_over(self):
        """Returns the standby, the token that it has granted, and a continuous backup that has its write."""
        sites = self.sites
        self.put(self.first[0], "before")
        wait_stored(sites)
        follower = self.enterContext(Follower(sites.directory + "/backup", sites.nodes)).wait_following()
        for node in self.first:
            node.kill()
        standby = self.switch()
        follower.wait_following(2).wait_saved(self.put(standby, "standby"))
        return standby, self.token(), follower

    def expect_old_cluster(self, follower, abandoned_token, *keys):
        wait_for("the alarm ends", lambda: all(node.status() and not has_split(node) for node in self.first))
        self.assertGreater(self.token(), abandoned_token)
        follower.wait_saved(self.put(self.first[0], "later"))
        self.assertEqual(len(follower.runs()), 3)
        saved = exported(follower.folder)
        for key in "standby", "later", *keys:
            is_kept = key != "standby"
            self.assertEqual(key.encode() in saved, is_kept, key)
            for node in self.first:
                self.assertEqual(ask(node, "GET", f"/kv/{key}").status, 200 if is_kept else 404, key)

    def test_a_mistaken_take_over_is_undone_by_resuming_one_member(self):
        sites = self.sites
        with sites.link_down():
            standby, abandoned_token, follower = self.take_over()
            self.restart_first_site()
        named = wait_situation(self.first[0], "taken_over")
        self.assertIn("stop one member of the old one, run holdfast resume with its flags", named["advice"])
        move_away(standby)
        member = self.first.pop()
        member.stop()
        sites.paste(member.command.replace("holdfast server", "holdfast resume"))
        self.first += sites.restart([member])
        wait_for("the revision jumps", lambda: self.first[0].status()["revision"] > abandoned_token)
        self.expect_old_cluster(follower, abandoned_token, "before", "first")

    def test_the_writes_of_the_standby_are_given_up(self):
        sites = self.sites
        standby, abandoned_token, follower = self.take_over()
        self.first = sites.restart(self.first)
        for node in self.first:
            wait_fenced(node)
        move_away(standby)
        for node in self.first:
            node.stop()
            sites.paste(f"holdfast resume --data-dir=./data --id={node.name}")
        self.first = sites.restart(self.first)
        self.expect_old_cluster(follower, abandoned_token, "before")
        sites.paste(sites.exports + f"holdfast member remove node4 --timeout={HANG_S}s")
        sites.follow(PAGE, "Set up the standby", "See how far it lags")
        self.assertEqual(ask(sites.node("node4"), "GET", "/kv/later").status, 200)

    def test_the_lost_writes_are_read_from_a_copy_of_a_fenced_directory(self):
        sites = self.sites
        sites.node("node4").stop()
        self.put(self.first[0], "lost")
        name = sites.wait_leader().name
        for node in self.first:
            node.kill()
        standby = self.switch()
        self.first = sites.restart(self.first)
        for node in self.first:
            wait_fenced(node)
        self.add_first_site()
        replace = {"data/node4 drill": f"data/{name}.*.retired drill/{name}", "node4": name}
        sites.follow(PAGE, "Hold a drill", replace=replace)
        self.assertIn('"lost"', sites.paste("holdfast export --endpoints=localhost:8005"))
        for node in standby, *map(sites.node, {"node1", "node2", "node3"} - {name}):
            self.assertEqual(ask(node, "GET", "/kv/lost").status, 404)
            self.assertFalse(has_split(node))


if __name__ == "__main__":
    main()
