"""A follower whose disk is too small has the only second copy: the third member is a witness, or dead."""

import itertools
import subprocess

from small_disks import VALUE, SpaceTest, count

from support import advice, ram_disk
from support.cluster import STABLE_LEADER, ask, main, wait_for
from support.commands import run
from support.witness import wait_redundant

setUpModule = ram_disk.use_in_module


class SmallFollowerAndWitness(SpaceTest):
    def test_it_returns_by_itself_once_the_deleted_values_have_left_the_history(self):
        with self.cluster(
            2, "--history-age=1s", small=1, disk="80m", witness=True, environment=STABLE_LEADER
        ) as cluster:
            leader, small, _ = cluster.nodes
            self.overfill(cluster, 140)
            self.delete(leader, "big/0")
            self.expect_recovery(cluster)
            self.assertIn("removed the outdated state", small.log())
            self.assertEqual(count(small, "&prefix=big/").json()["count"], 40)
            wait_redundant(cluster)

    def test_it_returns_after_the_command_that_doctor_gives(self):
        """The deletes are scattered, so they free almost no pages.

        All keys together must not fit on the follower's disk, but the remaining ones must.  With those it needs up to
        73 MiB: 18 for its log, 16 that the state leaves free, 23 for the state, and 16 for the state's reserves."""

        def post(operations):
            self.assertEqual(ask(leader, "POST", "/batch", {"operations": operations}).status, 200)

        def advised():
            output = run("doctor", f"--endpoints={leader.url}").stdout
            return [command for command in advice.quoted(output) if "holdfast compact" in command]

        with self.cluster(2, small=1, disk="80m", witness=True, environment=STABLE_LEADER) as cluster:
            leader, small, _ = cluster.nodes
            batches = [[f"many/{batch}/{i}" for i in range(1000)] for batch in range(60)]
            for keys in batches:
                post([{"type": "set", "key": key, "value": "v" * 900} for key in keys])
            wait_for("it has no space for a snapshot", lambda: "largest_snapshot_bytes" in small.status()["space"])
            for keys in batches:
                post([{"type": "delete", "key": key} for i, key in enumerate(keys) if i % 10 not in (0, 3, 6)])
            (command,) = wait_for("doctor gives a command", advised)
            pasted = advice.paste(
                f"export HOLDFAST_ENDPOINTS={leader.url}; " + command.replace("now", "now --yes --timeout=30s")
            )
            self.assertEqual(pasted.returncode, 0, pasted)
            self.expect_recovery(cluster)
            self.assertEqual(count(small, "&prefix=many/").json()["count"], 18_000)


class SmallFollowerAndDeadMember(SpaceTest):
    def delete(self, node, prefix):
        wait_for(
            "a delete works", lambda: node.request("DELETE", f"/kv?prefix={prefix}&timeout=1s").status == 200, every=0.1
        )

    def fill_follower(self, leader, small):
        """Stops at the first write that the follower cannot apply."""

        def outcome(key):
            response = small.get(key, "?raw&timeout=1s")
            return "applied" if response.status == 200 else response.code() == "no_space" and "no_space"

        for i in itertools.count():
            self.put(leader, f"big/{i:03}")
            if wait_for("it applies the write, or gives up", lambda: outcome(f"big/{i:03}")) == "no_space":
                return i + 1

    def expect_keys_without_the_leader(self, cluster, keys):
        """The full follower restarts, the leader fails, the dead member returns, and the follower gets space."""
        leader, dead, small = cluster.nodes
        small.kill()
        small.start()
        wait_for("it follows again", lambda: (small.status() or {}).get("leader"))
        leader.kill()
        dead.start()
        subprocess.run(["mount", "-o", "remount,size=300m", small.data], check=True)
        wait_for("it is back", dead.status)
        wait_for("a put works", lambda: dead.put("again", b"1", "?timeout=1s").status == 200, every=0.1)
        for node in dead, small:
            wait_for(f"the alarm of {node.name} ends", lambda node=node: (node.status() or {}).get("alarms") == [])
            self.assertEqual(count(node, "&prefix=big/").json()["count"], keys)
        leader.start()

    def test_far_behind_it_keeps_its_state_and_acknowledges_nothing(self):
        with self.cluster(3, small=1, environment=STABLE_LEADER) as cluster:
            leader, dead, small = cluster.nodes
            self.overfill(cluster, 130)
            dead.kill()
            wait_for("its log says what is missing", lambda: "start the members that are down" in small.log())
            wait_for("doctor does", lambda: "even deletes fail" in run("doctor", f"--endpoints={leader.url}").stdout)
            refusal = leader.request("DELETE", "/kv?prefix=other/&timeout=1s")
            self.assertNotEqual(refusal.status, 200)
            self.assertNotIn(b"deletes still work", refusal.body)
            self.assertEqual(small.get("big/000", "?raw&consistency=stale").body, VALUE)
            self.expect_keys_without_the_leader(cluster, 130)

    def test_a_delete_that_it_has_only_logged_outlasts_the_leader(self):
        with self.cluster(3, small=1, environment=STABLE_LEADER) as cluster:
            leader, dead, small = cluster.nodes
            keys = self.fill_follower(leader, small)
            dead.kill()
            self.delete(leader, "big/000")
            self.expect_keys_without_the_leader(cluster, keys - 1)

    def test_deletes_work_if_its_log_has_space_for_the_missing_entries(self):
        """The witness is dead.  The follower keeps its state, which is the only second copy."""
        with self.cluster(2, small=1, witness=True, environment=STABLE_LEADER) as cluster:
            leader, small, witness = cluster.nodes
            self.fill_follower(leader, small)
            witness.kill()
            self.delete(leader, "big/")
            self.assertEqual(small.get("big/000", "?raw&consistency=stale").body, VALUE)
            witness.start()


if __name__ == "__main__":
    main()
