#!/usr/bin/env python3
"""A cluster that forms on the addresses of an earlier one is noticed on both sides, and doctor's way out works."""

import json
import os
import shutil
import unittest

from support import advice, ram_disk
from support.cluster import STABLE_LEADER, Cluster, Connection, ask, main, wait_for
from support.commands import backup, doctor_problems, restore, run
from support.members import MEMBERS_MAX, Joiner, settle, wait_members, wait_stored
from support.witness import wait_redundant

setUpModule = ram_disk.use_in_module


def has_alarm(node):
    return "split" in (node.status() or {}).get("alarms", ())


def survivors(node):
    return {survivor["name"] for survivor in (node.status() or {}).get("survivors", ())}


def wipe(*nodes):
    for node in nodes:
        shutil.rmtree(node.data)


def unmounted(node):
    """A place outside of --data-dir, where a starting node does not notice the directory."""
    return os.path.join(node.cluster.directory, node.name + ".unmounted")


def grow(cluster, *names):
    """Returns the new members.  The first members keep the --peers of their first start."""
    for node in cluster.nodes:
        node.flags = lambda flags=node.flags(): flags
    added = [Joiner(cluster, name).start() for name in names]
    cluster.nodes += added
    settle(cluster)
    return added


def start_new_cluster(cluster, nodes):
    """The other nodes stand for other machines, so their directories are out of sight meanwhile."""
    others = [node for node in cluster.nodes if node not in nodes and os.path.exists(node.data)]
    for node in others:
        os.rename(node.data, unmounted(node))
    for node in nodes:
        node.start()
    cluster.wait_ready()
    wait_members(cluster, [node.name for node in nodes])
    for node in others:
        os.rename(unmounted(node), node.data)


class EmptyCluster(unittest.TestCase):
    def test_both_sides_name_the_survivor_with_the_most_data_and_its_recovery_works(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            first = settle(cluster)
            behind, ahead = grow(cluster, "behind", "ahead")
            behind.stop()
            self.assertEqual(ask(ahead, "PUT", "/kv/precious", {"value": "1"}).status, 200)
            wait_stored(cluster)
            for node in cluster.running():
                node.kill()
            wipe(*first)
            start_new_cluster(cluster, first)
            self.assertEqual(ask(first[0], "PUT", "/kv/later", {"value": "2"}).status, 200)

            behind.start()
            ahead.start()
            wait_for("all raise the alarm", lambda: all(map(has_alarm, cluster.nodes)))
            wait_for(
                "the new cluster knows both survivors",
                lambda: all(survivors(node) == {"behind", "ahead"} for node in first),
            )
            self.assertEqual(ahead.status()["cluster_id"], first[0].status()["cluster_id"])
            for node in behind, ahead, first[0]:
                (finding,) = doctor_problems(node).splitlines()
                self.assertRegex(
                    finding, f"alarm split: the earlier cluster's data .* ahead at {ahead.raft_addr} has the most"
                )
            self.assertIn("a backup may have more: before it asks you to confirm, recover prints", finding)
            export, recover, join = advice.quoted(finding)

            self.assertEqual(advice.paste(f"cd {cluster.directory} && {export}").returncode, 0)
            for node in cluster.nodes:
                self.assertEqual(node.stop(), 0, f"{node.name} was still running")
            self.assertIn("--backup=PATH --survivor=", advice.paste(recover + " </dev/null").stdout)
            self.assertEqual(advice.paste(recover + " --yes").returncode, 0)
            ahead.start()
            for node in *first, behind:
                os.rename(node.data, node.data + ".old")
                flags = [flag for flag in node.flags() if not flag.startswith(("--peers", "--join"))]
                node.flags = lambda flags=flags: [*flags, join]
                node.start()
            wait_members(cluster, [node.name for node in cluster.nodes])
            saved = os.path.join(cluster.directory, "new-cluster.keys")
            self.assertEqual(run("import", saved, f"--endpoints={ahead.url}", "--timeout=60s").returncode, 0)
            self.assertEqual(
                [ask(first[0], "GET", f"/kv/{key}?raw").body for key in ("precious", "later")], [b"1", b"2"]
            )
            self.assertFalse(any(map(has_alarm, cluster.nodes)))

    def test_a_new_cluster_with_another_id_is_noticed_and_the_earlier_directories_repair_it(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            survivor, *others = settle(cluster)
            self.assertEqual(ask(survivor, "PUT", "/kv/precious", {"value": "1"}).status, 200)
            for node in cluster.nodes:
                node.kill()
                os.rename(node.data, unmounted(node))
            for node, other in others, others[::-1]:
                advice.start_with(node, f"--peers={other.raft_addr}")
            cluster.wait_ready()
            os.rename(unmounted(survivor), survivor.data)
            survivor.start()
            wait_for("all raise the alarm", lambda: all(map(has_alarm, cluster.nodes)))
            for node in survivor, others[0]:
                self.assertIn(f"the earlier cluster's data is on {survivor.name},", doctor_problems(node))
            for node in others:
                node.kill()
            for node in others:
                wipe(node)
                os.rename(unmounted(node), node.data)
                node.start()
            cluster.wait_ready()
            self.assertEqual(ask(others[0], "GET", "/kv/precious?raw").body, b"1")
            wait_for("the end of the alarm is logged", lambda: "no longer in contact" in survivor.log())
            self.assertFalse(has_alarm(survivor))


class Restores(unittest.TestCase):
    def test_a_witness_from_before_a_restore_is_named_and_the_advice_works(self):
        """The first restore changes the cluster's id.  The second, of the same file, does not."""
        with Cluster(2, witness=True, environment=STABLE_LEADER) as cluster:
            file, witness = os.path.join(cluster.directory, "backup"), cluster.witness
            self.assertEqual(backup(wait_redundant(cluster)[0], file).returncode, 0)
            for _ in range(2):
                wait_for(
                    "the witness knows the members",
                    lambda: (
                        len(witness.status()["can_lead"]) == 2
                        and all(name.startswith("node") for name in witness.status()["can_lead"])
                    ),
                )
                for node in witness, *cluster.data_nodes():
                    node.stop()
                wipe(*cluster.data_nodes())
                restore(cluster, file)
                cluster.start()
                wait_for(
                    "all know of the witness", lambda: all(survivors(node) == {witness.name} for node in cluster.nodes)
                )
                self.assertFalse(any(map(has_alarm, cluster.nodes)), "only one cluster could serve")
                for node in cluster.nodes[0], witness:
                    (finding,) = doctor_problems(node).splitlines()
                    self.assertRegex(finding, f"^problem +{witness.name}: this witness .* from before the restore")
                witness.stop()
                self.assertEqual(advice.paste(*advice.quoted(finding)).returncode, 0)
                witness.start()
                wait_redundant(cluster)
                self.assertFalse(any(map(survivors, cluster.data_nodes())), "doctor would repeat its advice")


class Notices(unittest.TestCase):
    def test_notices_are_checked_and_limited_and_stop_nothing(self):
        with Cluster(1) as cluster:
            node = cluster.wait_ready()

            def send(content_type="application/json", **changes):
                notice = {
                    "name": "old",
                    "raft_addr": "127.0.0.1:1",
                    "new_cluster_addr": node.raft_addr,
                    "new_cluster_has_leader": True,
                }
                connection = Connection(node.raft_port)
                self.addCleanup(connection.close)
                return connection.request(
                    "POST", "/raft/survivor", json.dumps({**notice, **changes}), {"Content-Type": content_type}
                ).status

            for wrong in (
                {"content_type": "text/plain"},
                {"name": "a\nb"},
                {"name": None},
                {"raft_addr": "$(id):1"},
                {"new_cluster_addr": 7},
                {"padding": "x" * 8192},
            ):
                self.assertEqual(send(**wrong), 400, wrong)
            self.assertFalse(has_alarm(node))
            longest = "/" + "x" * 254
            for path, is_listed in (
                (longest, True),
                (longest + "x", False),
                ("/a`id`", False),
                ("/a\nb", False),
                ("-a", False),
            ):
                self.assertEqual(send(data_dir=path), 200)
                self.assertEqual("data_dir" in node.status()["survivors"][0], is_listed, path)
            self.assertEqual(send(data_dir="/a $(id)/old"), 200)
            self.assertIn("`holdfast recover --data-dir '/a $(id)' --id old`", doctor_problems(node))
            self.assertEqual(send(name="run `rm -r data`"), 200)
            self.assertNotIn("rm -r data", advice.quoted(doctor_problems(node)))
            for port in range(1, MEMBERS_MAX + 2):
                self.assertEqual(send(raft_addr=f"127.0.0.1:{port}"), 200)
            self.assertEqual(len(node.status()["survivors"]), MEMBERS_MAX)
            self.assertEqual(ask(node, "PUT", "/kv/key", {"value": "1"}).status, 200)


if __name__ == "__main__":
    main()
