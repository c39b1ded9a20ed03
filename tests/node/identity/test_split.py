"""Old members that return after `recover` or `restore` do not form a second cluster, and copies fence nothing."""

import os
import re
import shutil
import unittest

from support import advice
from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, Cluster, ask, main, wait_for
from support.commands import backup, doctor_problems, output_of, run
from support.disk_faults import flip
from support.members import Joiner, lead, settle, wait_fenced, wait_members
from support.witness import wait_redundant

OVERDUE_MS = 14_000  # more than three of the longest election timeouts of STABLE_LEADER


def alarms(node):
    return (node.status() or {}).get("alarms", ())


def alone(node):
    """Its flags as a cluster of one."""
    return [flag for flag in node.flags() if not flag.startswith(("--peers=", "--join="))]


def start_alone(node):
    node.launch([PROGRAM, "server", *alone(node)])
    wait_for(f"{node.name} leads", lambda: (node.status() or {}).get("state") == "leader")


def recover(node):
    printed = output_of("recover", "--yes", *alone(node))
    start_alone(node)
    return printed


def restore(node, file):
    shutil.rmtree(node.data, ignore_errors=True)
    output_of("restore", file, *alone(node))
    start_alone(node)


def save(node):
    file = os.path.join(node.cluster.directory, f"backup{os.urandom(4).hex()}")
    assert backup(node, file).returncode == 0
    return file


class Split(unittest.TestCase):
    def expect_fence(self, *nodes):
        """Stops the nodes, as an operator would before pasting a command from their logs."""
        for node in nodes:
            wait_fenced(node)
            self.assertIn("this node is fenced", node.log())
            self.assertEqual(node.stop(), 0)

    def expect_fence_is_explained(self, fenced):
        """Returns the problems that doctor reports."""
        problems = doctor_problems(fenced[0])
        self.assertRegex(problems, "are fenced, .*--join=.*holdfast resume")
        self.assertNotIn("member remove", problems, "that needs a leader")
        error = fenced[0].request("GET", "/kv/any?consistency=stale").json()["error"]
        self.assertRegex(error["message"], "this node is fenced")
        self.assertNotRegex(error["hint"], "try again|stale")
        return problems

    def test_the_witness_remembers_the_recovery_and_its_fence_can_be_ended(self):
        with Cluster(2, witness=True, environment=STABLE_LEADER) as cluster:
            (lost, survivor), witness = wait_redundant(cluster), cluster.witness
            survivor.stop()
            self.assertEqual(ask(lost, "PUT", "/kv/only", {"value": "here"}).status, 200)
            lost.kill()
            first = recover(survivor).split("\n\n")[0]
            self.assertIn("STOP ALL OTHER MEMBERS", first)
            self.assertEqual(set(re.findall(r"127[\d.:]+", first)), {lost.raft_addr, witness.raft_addr})
            self.expect_fence(witness)

            survivor.stop()  # so only the witness's disk knows
            self.expect_fence(witness.start())
            self.assertIn("this node is fenced", run("doctor", f"--data-dir={witness.data}").stdout)
            wait_for("it answers", lost.start().status)
            self.assertEqual(lost.request("POST", "/locks/primary?ttl=1m&timeout=200ms").code(), "no_leader")
            running = run("resume", *lost.flags())
            self.assertEqual(running.returncode, 2)
            self.assertIn("stop that process first", running.stderr)

            resume = advice.logged(witness)[-1]
            self.assertRegex(advice.paste(resume).stdout, f"(?s)^resumed: .*{survivor.raft_addr}")
            self.assertRegex(advice.paste(resume).stdout, "^resumed")
            witness.start()
            self.assertEqual(ask(lost, "GET", "/kv/only").json()["value"], "here")

    def test_fenced_members_join_by_the_command_in_their_logs(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            survivor, *old = settle(cluster)
            file = save(survivor)
            for node in cluster.nodes:
                node.kill()
            restore(survivor, file)
            for node in [node.start() for node in old]:
                wait_fenced(node)
            self.expect_fence_is_explained(old)
            survivor.stop()  # as the way back begins
            self.assertEqual(self.expect_fence_is_explained(old).count("\n"), 1, "no advice to start more voters")
            start_alone(survivor)
            self.expect_fence(*old)
            for node in old:
                node.launch(advice.shell(advice.logged(node)[-2]))
            wait_members(cluster, [node.name for node in cluster.nodes])
            self.assertEqual(len({node.status()["lineage"] for node in cluster.nodes}), 1)
            wait_for("the alarm ends", lambda: "split" not in alarms(survivor))

    def test_going_back_as_the_messages_say_leaves_one_cluster(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            survivor, *old = settle(cluster)
            for node in cluster.nodes:
                node.kill()
            recover(survivor)
            for node in [node.start() for node in old]:
                wait_fenced(node)
            abandoned = run("doctor", f"--backup={save(survivor)}").stdout
            self.assertIn(f"from the cluster {survivor.status()['cluster_id']}", abandoned)
            self.assertNotIn(old[0].status()["cluster_id"], abandoned)
            self.assertRegex(doctor_problems(old[0]), "to go back.*move their data directories aside")
            self.expect_fence(*old)
            survivor.stop()
            for node in old:
                self.assertIn("move their data aside", node.log())
                printed = advice.paste(advice.logged(node)[-1]).stdout
                self.assertRegex(printed, "(?s)move their data directories aside.*fencing tokens keep growing")
            os.rename(survivor.data, survivor.data + ".retired")
            for node in old:
                wait_for("it answers", node.start().status)
            self.assertEqual(ask(old[0], "PUT", "/kv/back", {"value": "1"}).status, 200)

            self.assertIn("start it again with its own flags", doctor_problems(old[0]))
            self.assertEqual(survivor.start().process.wait(HANG_S), 77, "it is refused")
            survivor.launch(advice.shell(advice.logged(survivor)[-1]))
            wait_members(cluster, [node.name for node in cluster.nodes])
            self.assertEqual(ask(survivor, "GET", "/kv/back").json()["value"], "1")

    def test_a_fenced_node_is_recovered_only_after_resume(self):
        with Cluster(2, environment=STABLE_LEADER) as cluster:
            first, second = settle(cluster)
            for node in cluster.nodes:
                node.kill()
            recover(first)
            wait_fenced(second.start())
            self.assertIn("this node is fenced", run("recover", "--yes", "--running", *alone(second)).stderr)
            second.stop()
            refused = run("recover", "--yes", *alone(second))
            self.assertEqual(refused.returncode, 2)
            self.assertRegex(refused.stderr, f"(?s)this node is fenced.*--join={first.raft_addr}")

            first.kill()
            self.assertRegex(advice.paste(advice.quoted(refused.stderr)[-1]).stdout, "^resumed")
            recover(second)

    def test_no_damage_hides_a_fence_from_recover_or_keeps_resume_from_ending_it(self):
        def overwrite(path, size):
            with open(path, "r+b") as file:
                file.write(bytes(size))

        log = os.path.join("log", "data.mdb")
        damages = {
            "the log's header": lambda data: overwrite(os.path.join(data, log), 8192),
            "the fence's row": lambda data: flip(os.path.join(data, log), b"superseded"),
            "another row": lambda data: flip(os.path.join(data, log), b"incarnation"),
            "no log file": lambda data: os.remove(os.path.join(data, log)),
            "no log folder": lambda data: shutil.rmtree(os.path.join(data, "log")),
            "no fence file": lambda data: os.remove(os.path.join(data, "FENCE")),
            "both records": lambda data: [overwrite(os.path.join(data, name), 8192) for name in (log, "FENCE")],
        }
        with Cluster(2, environment=STABLE_LEADER) as cluster:
            first, second = settle(cluster)
            for node in cluster.nodes:
                node.stop()
            recover(first)
            self.expect_fence(second.start())
            os.remove(os.path.join(second.data, "FENCE"))  # as release 0.2.0 leaves a fenced node
            self.expect_fence(second.start())
            first.kill()
            os.rename(second.data, second.data + ".fenced")
            for what, damage in damages.items():
                with self.subTest(what):
                    shutil.rmtree(second.data, ignore_errors=True)
                    shutil.copytree(second.data + ".fenced", second.data)
                    damage(second.data)
                    refused = run("recover", "--yes", *alone(second))
                    self.assertEqual(refused.returncode, 2)
                    self.assertIn("this node is fenced", refused.stderr)
                    self.assertRegex(advice.paste(advice.quoted(refused.stderr)[-1]).stdout, "^resumed")
                    recover(second)
                    self.assertEqual(second.stop(), 0)
                    self.assertFalse(os.path.exists(os.path.join(second.data, "FENCE")))

    def test_the_fence_moves_with_the_data_if_the_directory_cannot_be_renamed(self):
        with Cluster(2, environment=STABLE_LEADER) as cluster:
            first, second = settle(cluster)
            for node in cluster.nodes:
                node.stop()
            recover(first)
            self.expect_fence(second.start())
            second.kill()
            disk = os.path.join(cluster.directory, "disk")
            os.rename(second.data, disk)
            os.symlink(disk, second.data)
            aside = advice.quoted(run("recover", "--yes", *alone(second)).stderr)[0]
            self.assertEqual(advice.paste(aside).returncode, 0)
            self.assertEqual(sorted(os.listdir(disk)), ["LOCK", "node.old"])
            self.assertIn("FENCE", os.listdir(os.path.join(disk, "node.old")))

    def test_the_latest_of_several_recoveries_and_restores_wins(self):
        """The old member meets a node that has only joined, in a cluster that does not descend from its own."""
        with Cluster(1, environment=STABLE_LEADER) as cluster:
            founder = cluster.wait_ready()
            founder.stop()
            recover(founder)
            file = save(founder)
            founder.stop()
            restore(founder, file)
            old = Joiner(cluster, "old").start()
            cluster.nodes.append(old)
            settle(cluster)
            for node in cluster.nodes:
                node.kill()

            elsewhere = Joiner(cluster, "elsewhere")
            cluster.nodes.append(elsewhere)
            restore(elsewhere, file)
            shutil.rmtree(founder.data)
            advice.start_with(founder, f"--join={elsewhere.raft_addr}")
            wait_for("it has joined", founder.status)
            self.expect_fence(old.start())

    def test_a_cluster_with_a_leader_survives_a_recovery_in_its_midst(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            _, other, mistake = nodes = settle(cluster)
            lasting_ms = other.status()["uptime_ms"] + OVERDUE_MS
            wait_for("the leader has lasted", lambda: (other.status() or {}).get("uptime_ms", 0) > lasting_ms)
            mistake.stop()
            recover(mistake)
            wait_for("all raise the alarm", lambda: all("split" in alarms(node) for node in nodes))
            for node in nodes:
                self.assertRegex(doctor_problems(node), "alarm split", node.name)
            self.assertIn(mistake.status()["other_cluster_at"], (nodes[0].raft_addr, other.raft_addr))

            cluster.nodes = nodes[:2]
            lead(cluster, other)
            self.assertEqual(ask(other, "PUT", "/kv/after", {"value": "an election"}).status, 200)
            (remove,) = advice.quoted(
                next(line for line in doctor_problems(other).splitlines() if "alarm split" in line)
            )
            cluster.nodes = nodes
            mistake.stop()
            self.assertEqual(advice.paste(remove + " --timeout=60s").returncode, 0)
            self.assertEqual(len(ask(other, "GET", "/cluster/members").json()["members"]), 2)
            wait_for(
                "the end is logged",
                lambda: "the other cluster no longer answers" in other.log().rpartition("at a voter's address")[2],
            )

    def test_copies_and_older_clusters_fence_no_member_even_without_a_leader(self):
        with Cluster(1, environment=STABLE_LEADER) as cluster:
            first = cluster.wait_ready()
            file = save(first)
            first.stop()
            restore(first, file)
            first.stop()
            os.rename(first.data, first.data + ".older")
            restore(first, file)
            member = Joiner(cluster, "member").start()
            cluster.nodes.append(member)
            settle(cluster)
            drill = Joiner(cluster, "drill")
            restore(drill, save(first))
            cluster.nodes.append(drill)
            first.stop()
            member.stop()

            os.rename(first.data, first.data + ".current")
            os.rename(first.data + ".older", first.data)
            start_alone(first)
            self.assertIn("lineage", first.status())
            logged = len(member.log())
            member.start()
            wait_for(
                "it has been refused, and without a leader for long",
                lambda: (
                    "a peer refused this node" in member.log()[logged:]
                    and (member.status() or {}).get("uptime_ms", 0) > OVERDUE_MS
                ),
            )
            self.assertNotIn("split", alarms(member))


if __name__ == "__main__":
    main()
