#!/usr/bin/env python3
"""Brings nodes into a situation of src/node/situation_table.c, follows the printed advice, and finds the writes that it
promises.  The other rows are followed by the other tests of this folder, and by tests/server/test_advice*.py."""

import os
import re
import shutil
import subprocess

from support import advice, ram_disk
from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, Cluster, main, wait_for
from support.commands import backup, doctor_problems, output_of, run
from support.members import Joiner, settle, wait_fenced
from support.situations import SituationCase, alone, join_flag, start_afresh, wait_finding, wait_situation
from support.witness import wait_redundant

setUpModule = ram_disk.use_in_module
LOSE_KEY = os.path.join(os.environ.get("top_builddir", "."), "tests/node/identity/lose-key")


class Situations(SituationCase):
    def test_a_node_whose_data_differs_is_replaced(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            self.write(cluster.wait_ready(), "lost")
            leader, node, _ = settle(cluster)
            node.stop()
            subprocess.run([LOSE_KEY, node.data, "lost"], check=True, timeout=HANG_S, stderr=subprocess.DEVNULL)
            named = wait_situation(node.start(), "state_differs")
            self.assertIn(f"alarm state_differs: {named['why']}; {named['advice']}", doctor_problems(node))
            self.assertIn("--join and --replace", named["advice"])
            start_afresh(node, f"--join={leader.raft_addr} --replace={node.name}")
            wait_for("it votes", node.votes)
            self.expect_keys(cluster, "lost")

    def test_old_members_join_the_recovered_cluster_as_the_log_and_doctor_say(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            self.write(cluster.wait_ready(), "before")
            survivor, first, second = settle(cluster)
            for node in cluster.nodes:
                node.kill()
            printed = output_of("recover", "--yes", *alone(survivor))
            survivor.launch([PROGRAM, "server", *alone(survivor)])
            self.write(survivor, "after")
            for node in first.start(), second.start():
                wait_fenced(node)
            self.assertIn(join_flag(printed), wait_situation(first, "fenced")["advice"])
            wait_situation(survivor, "successor")
            finding = wait_finding(f"{second.name}: still belongs to the old cluster", survivor, second)
            first.stop()
            first.launch(advice.shell(advice.logged(first)[-2]))
            start_afresh(second, join_flag(finding))
            self.expect_keys(cluster, "before", "after")

    def test_a_node_that_is_alone_joins_and_is_moved(self):
        with Cluster(1, environment=STABLE_LEADER) as cluster:
            self.write(first := cluster.wait_ready(), "kept")
            by_log, by_doctor = Joiner(cluster, "by_log"), Joiner(cluster, "by_doctor")
            for node in by_log, by_doctor:
                node.line = [*alone(node), f"--data-dir={cluster.directory}/{node.name}"]
                node.data = f"{cluster.directory}/{node.name}/{node.name}"
                cluster.nodes.append(node.start())
                wait_for("it leads itself", lambda node=node: (node.status() or {}).get("leader"))
            self.write(by_log, "own")
            by_log.stop()
            by_log.start(f"--join={first.raft_addr}")
            (command,) = wait_for("it advises how to join", lambda: advice.logged(by_log))
            by_log.stop()
            by_log.launch(advice.shell(command))
            wait_for("it votes", by_log.votes)
            start_afresh(by_doctor, join_flag(wait_finding("by_doctor: is in cluster", first, by_doctor)))
            self.expect_keys(cluster, "kept")
            self.assertIn("own", output_of("inspect", "log", f"--data-dir={by_log.data}.old"))

            by_doctor.stop()
            moved = f"--raft-addr=127.0.0.1:{cluster.ports.take()}"
            refused = run("server", *by_doctor.flags(), moved, f"--peers={first.raft_addr}")
            self.assertIn("if it has moved there", refused.stderr)
            by_doctor.start(moved, join_flag(refused.stderr))
            self.write(by_doctor, "moved")
            self.expect_keys(cluster, "kept", "moved")

    def test_a_node_from_before_a_restore_is_restored_too(self):
        with Cluster(2, environment=STABLE_LEADER) as cluster:
            file = os.path.join(cluster.directory, "backup")
            self.write(cluster.wait_ready(), "saved")
            restored, leftover = settle(cluster)
            self.assertEqual(backup(restored, file).returncode, 0)
            for node in cluster.nodes:
                node.kill()
            shutil.rmtree(restored.data)
            output_of("restore", file, *restored.flags())
            cluster.start()
            same_backup = "restore the same backup there too: holdfast restore FILE, then its flags"
            self.assertIn(same_backup, wait_finding("belongs to another cluster", restored, leftover))
            leftover.stop()
            leftover.start(f"--http-addr=127.0.0.1:{cluster.ports.take()}")  # where doctor does not find it
            finding = wait_finding("still has its data directory from before the restore", restored)
            self.assertIn(same_backup, finding)
            leftover.stop()
            self.assertEqual(advice.paste(*advice.quoted(finding)).returncode, 0)
            output_of("restore", file, *leftover.flags())
            leftover.start()
            self.expect_keys(cluster, "saved")

    def test_one_restored_member_returns_to_its_running_cluster(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            file = os.path.join(cluster.directory, "backup")
            leader, _, node = settle(cluster)
            self.assertEqual(backup(leader, file).returncode, 0)
            self.write(leader, "later")
            node.stop()
            shutil.rmtree(node.data)
            output_of("restore", file, *node.flags())
            node.start()
            finding = wait_finding("to keep this cluster, start that node", *cluster.nodes)
            start_afresh(node, re.search(r"--join=\S+ --replace=\S+", finding)[0])
            wait_for("it votes", node.votes)
            self.expect_keys(cluster, "later")

    def test_of_two_restored_backups_the_chosen_one_is_kept(self):
        with Cluster(2, environment=STABLE_LEADER) as cluster:
            files = [os.path.join(cluster.directory, name) for name in ("early", "late")]
            for file in files:
                self.write(leader := cluster.wait_ready(), os.path.basename(file))
                self.assertEqual(backup(leader, file).returncode, 0)
            for node in cluster.nodes:
                node.kill()
                shutil.rmtree(node.data)
            for node, file in zip(cluster.nodes, files, strict=True):
                output_of("restore", file, *node.flags())
            cluster.start()
            wait_finding("move their data directories away, and restore the same file", *cluster.nodes)
            early = cluster.nodes[0]
            early.stop()
            os.rename(early.data, early.data + ".old")
            output_of("restore", files[1], *early.flags())
            early.start()
            self.expect_keys(cluster, "early", "late")

    def test_an_empty_cluster_beside_a_serving_one_is_merged_into_it(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            self.write(cluster.wait_ready(), "earlier")
            leader, _, wiped = settle(cluster)
            wiped.kill()
            flags = [*alone(wiped), f"--data-dir={cluster.directory}/new-disk"]
            wiped.data = f"{cluster.directory}/new-disk/{wiped.name}"
            wiped.flags = lambda: flags
            others = [node for node in cluster.nodes if node is not wiped]
            for node in others:
                node.stop()
            self.write(wiped.start(), "later")
            second = Joiner(cluster, "second")
            second.line = [*alone(second), f"--data-dir={cluster.directory}/new-disk"]
            cluster.nodes.append(second.start(f"--join={wiped.raft_addr}"))
            wait_for("the new cluster has two voters", second.votes)
            for node in others:
                node.start()
            wait_situation(leader, "survivor")
            wait_situation(wiped, "displacing")
            finding = wait_finding("two clusters accept writes", wiped)
            export, join = advice.quoted(finding)
            self.assertEqual(advice.paste(f"cd {cluster.directory} && {export}").returncode, 0)
            second.stop()
            cluster.nodes.remove(second)
            start_afresh(wiped, f"{join} --replace={wiped.name}")
            wait_for("it votes", wiped.votes)
            output_of("import", f"{cluster.directory}/new-cluster.keys", f"--endpoints={leader.url}", "--timeout=60s")
            self.expect_keys(cluster, "earlier", "later")

    def test_the_witness_of_a_lost_cluster_joins_the_empty_one(self):
        with Cluster(2, witness=True, environment=STABLE_LEADER) as cluster:
            (first, second), witness = wait_redundant(cluster), cluster.witness
            wait_for("it knows the members", lambda: first.name in witness.status()["can_lead"])
            for node in cluster.nodes:
                node.kill()
            os.rename(witness.data, unmounted := f"{cluster.directory}/unmounted")
            for node in first, second:
                shutil.rmtree(node.data)
            for node, other in (first, second), (second, first):
                advice.start_with(node, f"--peers={other.raft_addr}")
            self.write(first, "new")
            os.rename(unmounted, witness.data)
            wait_situation(witness.start(), "survivor")
            aside, join = advice.quoted(wait_finding("this witness of an earlier cluster", witness))
            witness.stop()
            self.assertEqual(advice.paste(aside).returncode, 0)
            advice.start_with(witness, join)
            self.expect_keys(cluster, "new")


if __name__ == "__main__":
    main()
