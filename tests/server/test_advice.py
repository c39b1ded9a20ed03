#!/usr/bin/env python3
"""Follows the advice of a node's log and of doctor, for each kind of damage and for a first start without all members.
It must end in a node that serves, and must not delete the damaged files.

With three nodes, log and doctor take turns, and a lone survivor gets a quarter of the kinds.  HOLDFAST_ALL_ADVICE=1
tries everything."""

import collections
import glob
import itertools
import os
import pathlib
import shlex
import shutil
import subprocess
import unittest

from support import advice, ram_disk
from support.cluster import HANG_S, PROGRAM, SEED, Cluster, ask, env_int, main, wait_for
from support.commands import backup, doctor_problems, restore, run
from support.disk_faults import CALL_READ, FAILED, FILE_LOG, FILE_STATE, Faults, flip
from support.members import settle, wait_members

setUpModule = ram_disk.use_in_module
LONG = env_int("HOLDFAST_ALL_ADVICE", 0)
EARLY, ALL = 5, 10  # keys
LOG, STATE = "log/data.mdb", "state/data.mdb"


def write(cluster, numbers):
    for i in numbers:
        assert ask(cluster.wait_leader(), "PUT", f"/kv/key{i}", {"value": f"value-{i}"}).status == 200


def values(node):
    wait_for(f"{node.name} answers", lambda: node.status() or not node.running())
    assert node.running(), node.log()
    responses = [ask(node, "GET", f"/kv/key{i}?raw") for i in range(ALL)]
    return [response.body.decode() for response in responses if response.status == 200]


def first(n):
    return [f"value-{i}" for i in range(n)]


def sources(case):
    """True stands for the log, False for doctor."""
    return (False, True) if LONG else ((case + SEED) % 2 == 0,)


def lose(name):
    return lambda data: (shutil.rmtree if os.path.isdir(f"{data}/{name}") else os.remove)(f"{data}/{name}")


def cut(name, size):
    return lambda data: os.truncate(f"{data}/{name}", size)


def garble(name, start):
    def damage(data):
        with open(f"{data}/{name}", "r+b") as file:
            os.pwrite(file.fileno(), b"\4" * (os.fstat(file.fileno()).st_size - start), start)

    return damage


def flip_value(name, i):
    def damage(data):
        flip(f"{data}/{name}", b"value-%d" % i)
        pathlib.Path(data, "CHECK").touch()  # as after a read has met it

    return damage


# `log` and `state` name the copies that they come from.  `keys` survive without other members; None: only in the
# backup.  `heals`: with other members, the node repairs itself.
Damage = collections.namedtuple("Damage", "apply keys log state heals", defaults=(None, ALL, "late", "late", False))
DAMAGES = {
    "the state is newer than the log": Damage(log="early"),
    "the log's folder is lost": Damage(lose("log")),
    "the log's file is lost": Damage(lose(LOG)),
    "the log is empty": Damage(cut(LOG, 0)),
    "the log is truncated": Damage(cut(LOG, 8192)),
    "the log is not an LMDB file": Damage(garble(LOG, 0)),
    "the log's pages are garbage": Damage(garble(LOG, 8192)),
    "the log is from another cluster": Damage(log="foreign"),
    "the vote is damaged": Damage(lambda data: flip(f"{data}/{LOG}", b"vote"), state="early"),
    "an applied entry is damaged": Damage(flip_value(LOG, 2), state="early"),
    "a later entry is damaged": Damage(flip_value(LOG, 8), state="early", keys=8),
    "the state is older than the log's start": Damage(log="compacted", state="early", keys=EARLY),
    "the state's folder is lost": Damage(lose("state")),
    "the state is named state.old": Damage(lambda data: os.rename(f"{data}/state", f"{data}/state.old"), log="early"),
    "the state's file is lost": Damage(lose(STATE), heals=True),
    "the state is truncated": Damage(cut(STATE, 8192), heals=True),
    "a value is damaged": Damage(flip_value(STATE, 2), heals=True),
    "a value is damaged and the log compacted": Damage(flip_value(STATE, 2), None, "compacted", "compacted", True),
}


class Copies(unittest.TestCase):
    """Makes copies of a cluster's directories at several times, from which each case assembles its own."""

    NODES = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = cluster = cls.enterClassContext(Cluster(cls.NODES))
        cls.node, cls.data = cluster.nodes[0], f"{cluster.directory}/data"
        cls.backup = f"{cluster.directory}/backup.mdb"
        cls.save("foreign")
        shutil.rmtree(cls.data)
        write(cluster.start(), range(EARLY))
        assert backup(cluster.wait_ready(), cls.backup).returncode == 0
        cls.save("early")
        write(cluster.start(), range(EARLY, ALL))
        cls.save("late")
        cluster.start().wait_ready()
        assert ask(cls.node, "POST", "/defrag").status == 200
        cls.save("compacted")

    @classmethod
    def save(cls, name):
        settle(cls.cluster)
        for node in cls.cluster.nodes:
            node.stop()
        shutil.copytree(cls.data, f"{cls.cluster.directory}/{name}")

    def reset(self, copy="late"):
        for node in self.cluster.running():
            node.kill()
        shutil.rmtree(self.data)
        shutil.copytree(f"{self.cluster.directory}/{copy}", self.data)

    def inflict(self, damage):
        self.reset("compacted")
        for name, copy in (LOG, damage.log), (STATE, damage.state):
            shutil.copy(f"{self.cluster.directory}/{copy}/node1/{name}", f"{self.node.data}/{name}")
        if damage.apply:
            damage.apply(self.node.data)

    def files(self, pattern="**"):
        paths = glob.glob(f"{self.data}/{pattern}/da*.mdb", recursive=True)
        return {pathlib.Path(path).read_bytes() for path in paths}

    def ask_log(self):
        before = len(advice.logged(self.node))
        self.assertEqual(self.node.start().process.wait(HANG_S), 65)
        self.node.process.ended_by_us = True
        return advice.logged(self.node)[before:]

    def ask_doctor(self):
        found = run("doctor", f"--data-dir={self.node.data}")
        self.assertEqual(found.returncode, 1, found.stdout)
        return list(dict.fromkeys(advice.quoted(found.stdout)))

    def recover(self, command, damage):
        logs, states = self.files("node1/log"), self.files("node1/state")
        self.assertEqual(advice.paste(command + " </dev/null").returncode, 2 if damage.keys else 65)
        self.assertTrue(logs | states <= self.files(), "nothing changes without a confirmation")
        done = advice.paste(command + " --yes")
        if damage.keys is None:
            self.assertEqual(advice.paste(advice.quoted(done.stderr)[0]).returncode, 0)
            done = run("restore", self.backup, *self.node.flags(), "--peers=")
        self.assertEqual(done.returncode, 0, done.stderr)
        if damage.keys not in (None, ALL):
            self.assertRegex(done.stdout, r"\d+ later entries ARE LOST.\n.*AUTHENTICATION MAY BE OFF")
        self.assertTrue(damage.keys == ALL or logs <= self.files(), "a log with unused entries is kept")
        self.assertTrue(not damage.heals or states <= self.files(), "a damaged state is kept")
        self.assertNotRegex(run("doctor", f"--data-dir={self.node.data}").stdout, "problem +(?!disk)\\w+:")
        self.assertEqual(values(self.node.start()), first(damage.keys or EARLY))
        write(self.cluster, [0])


class OneNode(Copies):
    NODES = 1

    def test_the_only_copy_is_recovered(self):
        for name, damage in DAMAGES.items():
            with self.subTest(name):
                self.inflict(damage)
                (command,) = self.ask_doctor()
                self.assertEqual(self.ask_log(), [command])
                self.recover(command, damage)

    def test_a_damaged_format_row_does_not_hide_a_sound_state(self):
        for text in b"format", b"holdfast-log":
            self.inflict(Damage(lambda data, text=text: flip(f"{data}/{LOG}", text)))
            self.recover(f"holdfast recover --data-dir {self.data}", Damage())

    def test_an_old_state_beside_a_damaged_one_is_kept(self):
        self.inflict(Damage(cut(STATE, 8192)))
        shutil.copytree(f"{self.cluster.directory}/late/node1/state", f"{self.node.data}/state.old")
        old = self.files("node1/state.old")
        self.recover(f"holdfast recover --data-dir {self.data}", Damage())
        self.assertTrue(old <= self.files())

    def test_a_read_error_is_not_taken_for_damage(self):
        self.inflict(Damage(state="early"))
        faults = Faults(f"{self.cluster.directory}/faults")
        self.addCleanup(faults.close)
        for file in FILE_LOG, FILE_STATE:
            for skip in itertools.count():
                faults.set(FAILED, 0)
                faults.fail(CALL_READ, file, skip=skip)
                done = run(
                    "recover", *self.node.flags(), stdin=subprocess.DEVNULL, env=os.environ | faults.environment()
                )
                if not faults.get(FAILED):
                    break
                self.assertEqual((done.returncode, done.stdout), (2, ""), (file, skip))
            self.assertGreater(skip, 0)

    def test_a_second_recovery_applies_its_minimum_revision(self):
        self.reset()
        for flags in [], [f"--min-revision={9 * 10**13}"]:
            self.assertEqual(run("recover", "--yes", *flags, *self.node.flags()).returncode, 0)
        self.assertEqual(values(self.node.start()), first(ALL))
        self.assertGreaterEqual(self.node.status()["revision"], 9 * 10**13)

    def test_the_sound_keys_of_a_damaged_state_are_saved(self):
        def paste(command):
            return advice.paste(f"cd {self.data}; export HOLDFAST_ENDPOINTS={self.node.url}; {command}")

        self.inflict(DAMAGES["a value is damaged and the log compacted"])
        _, save, aside, load = advice.quoted(run("recover", *self.node.flags()).stderr)
        self.assertIn('"key2"', paste(save).stderr)
        paste(aside)
        self.assertEqual(values(self.node.start()), [])
        for command, succeeds in (save, False), (aside, False), (load, True), (load, False):
            self.assertEqual(paste(command).returncode == 0, succeeds, command)
        self.assertEqual(values(self.node), first(2) + first(ALL)[3:])

    def test_a_copy_is_recovered_under_another_name_and_address(self):
        self.inflict(Damage(log="early"))
        os.rename(self.node.data, f"{self.data}/copy")
        self.assertEqual(run("recover", "--yes", f"--data-dir={self.data}", "--id=copy").returncode, 0)
        flags = "--id=copy", f"--raft-addr=127.0.0.1:{self.cluster.ports.take()}"
        for _ in range(2):
            self.assertEqual(values(self.node.start(*flags)), first(ALL))
            self.node.kill()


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


class Rejoining(unittest.TestCase):
    def test_the_advised_command_keeps_each_word_of_the_flags(self):
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            node.stop()
            kept = ["--allow-host", "", "--audit-log", f"{cluster.directory}/Ann's $log"]
            node.start(*kept, "--join", "127.0.0.1:1", "--")
            (command,) = wait_for("it advises how to join", lambda: advice.logged(node))
            own = [flag for flag in node.flags() if flag != "--peers="]
            self.assertEqual(shlex.split(command.partition("holdfast server")[2]), [*own, *kept, "--join=127.0.0.1:1"])

    def test_the_advice_for_a_service_edits_its_configuration_and_restarts_its_unit(self):
        with Cluster(1, environment={"HOLDFAST_SYSTEMD_UNIT": "holdfast@a.service"}) as cluster:
            node, config = cluster.wait_ready(), pathlib.Path(cluster.directory, "Ann's.conf")
            node.stop()
            cluster.wrapper = ["env", "-C", cluster.directory]  # for the default of data-dir
            own = [flag[2:] for flag in node.flags() if not flag.startswith(("--peers", "--data-dir"))]
            kept = "\n".join([*own, "# join = a comment\n"])
            config.write_text(f"{kept}\t peers = 127.0.0.1:1")  # the last line, and without a line feed
            node.launch([os.path.abspath(PROGRAM), "server", f"--config={config}"])
            (command,) = wait_for("it advises how to join", lambda: advice.logged(node))
            node.stop()
            pasted = advice.paste(f'systemctl() {{ echo "$@"; }}; {command}')
            self.assertEqual(pasted.stdout, "restart holdfast@a.service\n", pasted.stderr)
            self.assertEqual(config.read_text(), f"{kept}join = 127.0.0.1:1\n")
            self.assertFalse(os.path.exists(node.data))


if __name__ == "__main__":
    main()
