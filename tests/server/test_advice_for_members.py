#!/usr/bin/env python3
"""Follows the advice of a member's log and of doctor, for each kind of damage and for a first start without all
members.  It must end in a node that serves, and must not delete the damaged files.

Log and doctor take turns, and a lone survivor gets a quarter of the kinds.  HOLDFAST_ALL_ADVICE=1 tries everything."""

import os
import shutil
import subprocess

from damages import ALL, DAMAGES, EARLY, LOG, Copies, Damage, first, values

from support import advice, ram_disk
from support.cluster import HANG_S, SEED, ask, env_int, main, wait_for
from support.commands import doctor_problems, restore, run
from support.members import wait_members

setUpModule = ram_disk.use_in_module
LONG = env_int("HOLDFAST_ALL_ADVICE", 0)


def sources(case):
    """True stands for the log, False for doctor."""
    return (False, True) if LONG else ((case + SEED) % 2 == 0,)


class ThreeNodes(Copies):
    NODES = 3

    def rejoin(self, by_log):
        commands = self.ask_log() if by_log else self.ask_doctor()
        files = self.files("node1/*")
        if by_log:
            self.node.launch(advice.shell(commands[0]))
        else:
            self.assertEqual(advice.paste(commands[0]).returncode, 0)
            advice.start_with(self.node, commands[1])
        self.assertEqual(values(self.node), first(ALL))
        self.assertTrue(files <= self.files("**/*.old/*"), "the old files are kept")
        advice.paste(commands[0])
        self.assertTrue(os.path.exists(f"{self.node.data}/{LOG}"), "a second paste moves nothing")

    def start_others(self):
        for node in self.cluster.nodes[1:]:
            node.start()
        self.cluster.wait_leader()

    def test_a_damaged_member_gets_the_data_from_the_others(self):
        for i, (name, damage) in enumerate(DAMAGES.items()):
            for by_log in sources(i):
                with self.subTest(name, by_log=by_log):
                    self.inflict(damage)
                    self.start_others()
                    if damage.heals and (by_log or not self.ask_doctor()):
                        self.assertEqual(values(self.node.start()), first(ALL))
                    else:
                        self.rejoin(by_log)

    def test_a_damaged_survivor_is_recovered(self):
        for name, damage in DAMAGES.items() if LONG else list(DAMAGES.items())[SEED % 4 :: 4]:
            with self.subTest(name):
                self.inflict(damage)
                command = f"holdfast recover --data-dir {self.data} --id node1"
                if not damage.heals:  # else it waits for the others
                    self.assertEqual([self.ask_log()[-1], self.ask_doctor()[-1]], [command] * 2)
                self.recover(command, damage)

    def test_a_removed_member_is_recovered(self):
        self.reset()
        self.cluster.start().wait_ready()
        run("member", "remove", "node1", f"--endpoints={self.cluster.nodes[1].url}", "--timeout=60s")
        self.assertEqual(self.node.process.wait(HANG_S), 0)
        for node in self.cluster.running():
            node.kill()
        self.recover(f"holdfast recover --data-dir {self.data}", Damage())

    def test_after_a_mistaken_recovery_nobody_advises_dropping_the_majority(self):
        self.reset()
        self.start_others()
        other = self.cluster.nodes[1]
        lasting_ms = wait_for("it answers", other.status)["uptime_ms"] + 4000  # a leader that is new would be fenced
        wait_for("the leader has lasted", lambda: (other.status() or {}).get("uptime_ms", 0) > lasting_ms)
        before = len(other.log())
        self.assertEqual(run("recover", "--yes", *self.node.flags()).returncode, 0)
        self.assertEqual(values(self.node.start()), first(ALL))
        self.assertEqual(ask(other, "PUT", "/kv/newer", {"value": "1"}).status, 200)
        found = run("doctor", f"--endpoints={self.node.url},{other.url}").stdout
        self.assertEqual(found.count("two clusters are serving"), 1, found)
        exports = advice.quoted(next(line for line in found.splitlines() if "two clusters are serving" in line))
        self.assertEqual(["newer" in advice.paste(command).stdout for command in exports], [True, False])
        self.assertNotRegex(found + other.log()[before:], "data directory a|refused a peer")

    def test_a_directory_that_is_a_link_or_a_mount_point_stays_on_its_disk(self):
        for script in 'ln -s disk "$0"', 'mkdir "$0" && mount --bind disk "$0"':
            with self.subTest(script):
                self.inflict(Damage(log="early"))
                os.rename(self.node.data, f"{self.data}/disk")
                if subprocess.run(["sh", "-c", script, self.node.data], cwd=self.data, check=False).returncode != 0:
                    self.skipTest("needs root, to mount a directory")
                if "mount" in script:
                    self.addCleanup(subprocess.run, ["umount", "--lazy", self.node.data], check=True)
                self.start_others()
                self.rejoin(by_log=True)
                wait_for("it votes", self.node.votes)
                self.assertTrue(os.path.exists(f"{self.data}/disk/{LOG}"))

    # ---- a first start with two of the three

    def start_two(self, restored):
        """Returns the missing node, the one that is to begin alone, and the other."""
        self.reset()
        shutil.rmtree(self.data)
        if restored:
            restore(self.cluster, self.backup)
        missing, *running = sorted(self.cluster.nodes, key=lambda node: node.raft_addr)
        before = {node: len(advice.logged(node)) for node in running}
        for node in running:
            node.start()
        wait_for(
            "both advise that the first begins alone",
            lambda: all(
                "".join(advice.logged(node)[before[node] :]).endswith(running[0].raft_addr) for node in running
            ),
        )
        wait_for(
            "status calls only the missing node unreachable",
            lambda: run("status", f"--endpoints={running[0].url}").stdout.count("unreachable") == 1,
        )
        return missing, *running

    def follow_logs(self, missing, *running):
        commands = {node: advice.logged(node)[-1] for node in running}
        clusters = set()
        for _ in range(2):  # the second paste only restarts the founder
            for node in running[:1] if clusters else running:
                node.stop()
                node.launch(advice.shell(commands[node]))
            wait_members(self.cluster, [node.name for node in running])
            clusters.add(wait_for("it answers", running[0].status)["cluster_id"])
        self.assertEqual(len(clusters), 1)
        before = len(advice.logged(missing))
        missing.start()
        command = wait_for("the late node logs how to join", lambda: advice.logged(missing)[before:])[-1]
        self.assertNotRegex(doctor_problems(missing), "does not answer|--peers=")
        missing.stop()
        missing.launch(advice.shell(command))

    def follow_doctor(self, missing, founder, joiner):
        leader, absent = doctor_problems(joiner).splitlines()
        self.assertRegex(absent, f"does not answer at ({missing.raft_addr}|{missing.http_addr})")
        self.assertIn(f"on {founder.raft_addr} ", leader)
        *recover, alone, join = advice.quoted(leader)
        founder.stop()
        joiner.stop()
        if recover:
            self.assertEqual(advice.paste(" ".join([*recover, "--yes", *founder.flags()])).returncode, 0)
        advice.start_with(founder, alone)
        for node in joiner, missing:
            if "move the data directory aside" in leader:
                os.rename(node.data, node.data + ".old")
            advice.start_with(node, join)

    def test_a_new_or_restored_cluster_starts_with_the_nodes_that_run(self):
        cases = [(restored, by_log) for restored in (False, True) for by_log in sources(restored)]
        for restored, by_log in cases:
            with self.subTest(restored=restored, by_log=by_log):
                missing, *running = self.start_two(restored)
                if by_log:
                    self.follow_logs(missing, *running)
                else:
                    self.follow_doctor(missing, *running)
                wait_members(self.cluster, [node.name for node in self.cluster.nodes])
                self.assertEqual(values(running[1]), first(EARLY if restored else 0))


if __name__ == "__main__":
    main()
