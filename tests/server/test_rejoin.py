#!/usr/bin/env python3
"""A node with --rejoin returns by itself after a removal, unless a person has removed it."""

import glob
import os
import pathlib
import re
import unittest

from support import advice, ram_disk
from support.cluster import Cluster, ask, main, wait_for
from support.commands import output_of
from support.members import Joiner, members, settle, wait_members

setUpModule = ram_disk.use_in_module


def wait_removed(cluster, *nodes):
    def is_done():
        found = members(cluster)
        return found and not any(node.name in found for node in nodes)

    wait_for("the members are removed", is_done, every=0.1)


def wait_returned(cluster, node, old_id):
    wait_for(f"{node.name} has a new id", lambda: (node.status() or {}).get("id", old_id) != old_id, every=0.1)
    wait_for(f"{node.name} is a member", lambda: node.name in (members(cluster) or {}), every=0.1)


class Rejoin(unittest.TestCase):
    def test_a_recovered_cluster_keeps_min_voters_and_dead_members_return(self):
        with Cluster(2, "--rejoin") as cluster:
            first, lost = settle(cluster)
            ask(first, "PUT", "/kv/a", {"value": "1"})
            lost.kill()
            first.stop()
            output_of("recover", "--yes", *first.flags())
            config = pathlib.Path(cluster.directory, "holdfast.conf")
            config.write_text("", "ascii")
            cluster.extra += (f"--config={config}",)
            cluster.nodes = [first.start()]
            cluster.nodes += [Joiner(cluster, name).start() for name in "bcd"]
            witness = Joiner(cluster, "w", "--witness").start()
            cluster.nodes.append(witness)
            names, others = [node.name for node in cluster.nodes], cluster.nodes[1:4]
            wait_members(cluster, names)

            def reload(text):
                config.write_text(text, "ascii")
                for node in others:
                    self.assertIn("min-voters", node.request("POST", "/admin/reload").json()["changed"])

            # The flags of `first` would found a cluster, and name no present member.
            old_ids = {node: node.status()["id"] for node in (first, witness)}
            first.kill()
            witness.pause()
            reload("remove-dead-after = 1s\nmin-voters = 5\n")
            wait_for("the leader keeps them", lambda: any("a dead voter stays" in node.log() for node in others))
            self.assertEqual(len(wait_for("the leader answers", lambda: members(cluster))), 5)
            reload("remove-dead-after = 1s\n")
            wait_removed(cluster, first, witness)
            reload("min-voters = 5\n")
            first.start(f"--peers={lost.raft_addr}")
            witness.resume()
            for node, old_id in old_ids.items():
                wait_returned(cluster, node, old_id)
            wait_members(cluster, names)
            self.assertEqual(ask(first, "GET", "/kv/a?raw").body, b"1")

    def test_a_node_joins_no_other_cluster_at_an_address_that_it_remembers(self):
        with Cluster(2, "--rejoin") as cluster:
            other, node = settle(cluster)
            old_id = node.status()["id"]
            self.assertEqual(ask(other, "DELETE", f"/cluster/members/{old_id}?until_restart").status, 200)
            wait_for("it stays out", lambda: "waiting to be stopped" in node.log())
            node.stop()
            other.stop()
            output_of("recover", "--yes", *other.flags())
            other.start()
            wait_members(cluster, [other.name])
            node.start()
            wait_for("it has asked", lambda: re.search("belongs to another cluster|joined the cluster", node.log()))
            self.assertEqual(list(wait_for("the leader answers", lambda: members(cluster))), [other.name])

    def test_a_node_learns_of_its_removal_from_voters_that_only_its_flags_name(self):
        with Cluster(1) as cluster:
            first = cluster.wait_ready()
            node = Joiner(cluster, "node2", "--rejoin", "--learner")
            others = [Joiner(cluster, name) for name in "bc"]
            cluster.nodes.append(node.start())
            wait_returned(cluster, node, None)
            old_id = node.status()["id"]
            node.stop()
            self.assertEqual(ask(first, "DELETE", f"/cluster/members/{old_id}?until_restart").status, 200)
            cluster.nodes += [other.start() for other in others]
            wait_members(cluster, [first.name, "b", "c"])
            first.stop()
            wait_returned(cluster, node.start("--join=" + ",".join(other.raft_addr for other in others)), old_id)

    def test_a_node_behind_a_link_returns_each_time_until_a_person_removes_it(self):
        with Cluster(1, "--remove-dead-after=1s") as cluster:
            leader = cluster.wait_ready()
            # In a recovered cluster, nodes are more cautious about deleting old data.
            leader.stop()
            output_of("recover", "--yes", *leader.flags())
            wait_for("the leader runs", leader.start().status)
            node = Joiner(cluster, "node2", "--rejoin", "--learner")
            disk = f"{cluster.directory}/disk"
            os.mkdir(disk)
            os.symlink(disk, node.data)
            cluster.nodes.append(node.start())
            wait_returned(cluster, node, None)
            for leave, come_back in (node.pause, node.resume), (node.kill, lambda: node.start("--replace=gone")):
                old_id = wait_for("it runs", node.status)["id"]
                leave()
                wait_removed(cluster, node)
                come_back()
                wait_returned(cluster, node, old_id)
                wait_for("the old data is deleted", lambda: not glob.glob(f"{disk}/node.old*"))
            leader.stop()
            cluster.extra = ()
            wait_for("the leader runs", leader.start().status)

            def paste_the_advice():
                self.assertEqual(advice.paste(advice.logged(node)[-1]).returncode, 0)

            def crash_while_moving_aside():
                os.mkdir(f"{disk}/vacating")
                os.rename(f"{disk}/log", f"{disk}/vacating/log")

            for bring_back in paste_the_advice, crash_while_moving_aside:
                old_id = wait_for("it runs", node.status)["id"]
                node.stop()
                self.assertEqual(ask(leader, "DELETE", f"/cluster/members/{old_id}").status, 200)
                for _ in range(2):
                    logged = len(node.log())
                    node.start()
                    wait_for("it stays out", lambda logged=logged: "stays out" in node.log()[logged:])
                    self.assertEqual(node.request("GET", "/livez").status, 200)
                    self.assertEqual(node.stop(), 0)
                bring_back()
                wait_returned(cluster, node.start(), old_id)
            self.assertTrue(os.path.islink(node.data))


if __name__ == "__main__":
    main()
