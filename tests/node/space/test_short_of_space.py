"""A full disk clears by itself after deletes, and the history is shortened only when a majority is short of space."""

import contextlib
import itertools
import json
import os
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

from support import advice
from support.cluster import PATIENT, PROGRAM, STABLE_LEADER, Cluster, ask, main, wait_for
from support.commands import run
from support.members import Joiner, lead
from support.overload import fill
from support.volume import Disk, small_disk
from support.witness import wait_redundant

MIB = 1 << 20
VALUE = b"v" * 500_000


def stats(node):
    return node.request("GET", "/stats").json()


def count(node, query=""):
    return node.request("GET", f"/kv?count_only&timeout=30s{query}")


def is_settled(node):
    status = node.status()
    return status["durable_index"] == status["applied_index"] and status["compacted_revision"] == status["revision"]


def compact(node):
    assert run("compact", "--to=now", "--yes", "--timeout=30s", f"--endpoints={node.url}").returncode == 0


@contextlib.contextmanager
def taken_by_another_program(*nodes):
    for node in nodes:
        with open(f"{node.data}/other-program", "wb", buffering=0) as file, contextlib.suppress(OSError):
            while file.write(VALUE):
                pass
    yield
    for node in nodes:
        os.unlink(f"{node.data}/other-program")


class SpaceTest(unittest.TestCase):
    @contextlib.contextmanager
    def cluster(self, n, *flags, small=0, disk="48m", witness=False, environment=PATIENT):
        """The last `small` nodes with data have a small disk, or the smallest map if `disk` is None.  The first node
        leads."""
        with contextlib.ExitStack() as stack:
            cluster = Cluster(n, *flags, environment=environment, witness=witness)
            stack.push(cluster)
            for i, node in enumerate(cluster.nodes):
                if n - small <= i < n and disk is not None:
                    stack.enter_context(small_disk(node.data, disk))
                node.start(*(["--state-map-size=64MiB"] if i >= n - small and disk is None else []))
            cluster.wait_ready()
            lead(cluster, cluster.nodes[0])
            cluster.wait_ready()
            yield cluster
            self.assertEqual(len(cluster.running()), len(cluster.nodes), "no node ended")

    def put(self, node, key, value=VALUE):
        response = node.put(key, value, "?timeout=30s")
        self.assertEqual(response.status, 200, response)
        return response.json()["revision"]

    def delete(self, node, prefix):
        response = node.request("DELETE", f"/kv?prefix={prefix}&timeout=30s")
        self.assertEqual(response.status, 200, response)

    def fill_up(self, node, write):
        """Writes until that is refused although nothing is left to flush or to compact."""
        written = 0

        def is_full():
            nonlocal written
            settled = is_settled(node)
            first = written
            while write(written):
                written += 1
            return (
                settled
                and written == first
                and any("no_space" in each.status()["alarms"] for each in node.cluster.nodes)
            )

        wait_for("the storage is full, with an alarm", is_full, every=0.2, progress=lambda: written)

    def expect_recovery(self, cluster):
        """A large write fits again; every node ends its alarm, and stores and serves that write."""
        wait_for("a write fits", lambda: cluster.nodes[0].put("again", VALUE).status == 200, every=0.1)
        for node in cluster.nodes:
            wait_for(
                f"the alarm of {node.name} ends", lambda node=node: (node.status() or {}).get("alarms") == [], every=0.1
            )
        cluster.wait_applied()
        for node in cluster.data_nodes():
            self.assertEqual(node.get("again").body, VALUE)
        wait_for("the states are equal", lambda: len({node.status()["digest"] for node in cluster.data_nodes()}) == 1)


def fills(node, prefix):
    try:
        fill(node, prefix, 1000)
    except AssertionError as error:
        if "no_space" not in str(error):
            raise
        return False
    return True


class NewNodes(SpaceTest):
    def join_with_too_little_space(self, values):
        with self.cluster(1, "--log-keep=2", "--flush-interval=100ms") as cluster:
            leader, new = cluster.nodes[0], Joiner(cluster, "small")
            for i in range(values):
                self.put(leader, f"big/{i}")
            wait_for("the log is dropped", lambda: leader.status()["log_first_index"] > values - 4)
            with small_disk(new.data, "44m"):
                cluster.nodes.append(new)
                new.start()
                wait_for("it says so", lambda: "no_space" in (new.status() or {}).get("alarms", []))
                self.put(leader, "more", b"1")
                self.assertNotIn("now a voter", new.log())
                self.delete(leader, "big/")
                self.assertEqual(leader.status()["compacted_revision"], 0, "the history is not dropped for a learner")
                compact(leader)
                wait_for("it is promoted", lambda: "now a voter" in new.log())
                self.expect_recovery(cluster)

    def test_a_learner_without_space_for_its_reserves_is_promoted_only_after_deletes(self):
        self.join_with_too_little_space(40)

    def test_a_learner_without_space_for_the_snapshot_catches_up_after_deletes(self):
        self.join_with_too_little_space(80)

    def test_a_restore_needs_space_for_the_reserves(self):
        with self.cluster(1) as cluster:
            for i in range(40):
                self.put(cluster.nodes[0], f"big/{i}")
            backup = os.path.join(cluster.directory, "backup")
            subprocess.run([PROGRAM, "backup", backup, f"--endpoints={cluster.nodes[0].url}"], check=True)
            for size, status in ("36m", 2), ("44m", 0):
                with small_disk(backup + size, size):
                    ran = subprocess.run(
                        [PROGRAM, "restore", backup, f"--data-dir={backup}{size}"],
                        capture_output=True,
                        text=True,
                        check=False,
                    )
                    self.assertEqual((ran.returncode, "with its reserves" in ran.stderr), (status, status != 0), ran)


class FullDisks(SpaceTest):
    def test_a_log_that_is_full_of_uncommitted_entries_follows_the_next_leader(self):
        with self.cluster(3, small=1, disk="32m") as cluster:
            *others, small = cluster.nodes
            lead(cluster, small)
            self.put(small, "key", b"before")
            for node in others:
                node.pause()
            deletes = json.dumps({"operations": [{"type": "delete", "key": f"{i:02000}"} for i in range(250)]})
            with ThreadPoolExecutor(64) as pool:
                responses = list(pool.map(lambda _: small.request("POST", "/batch?timeout=2s", deletes), range(64)))
            status = small.status()
            self.assertIn(status["log_last_index"] - status["commit_index"], range(4, 64), responses[0])
            small.kill()
            for node in others:
                node.kill()
                node.start()
            cluster.wait_ready()
            self.put(others[0], "key", 2 * VALUE)  # arrives together with the leader's first entry
            small.start()
            cluster.wait_applied()
            self.assertEqual(small.get("key").body, 2 * VALUE)

    def test_full_disks_clear_after_large_values_are_deleted(self):
        with self.cluster(3, small=3) as cluster:
            node = cluster.nodes[0]
            self.fill_up(node, lambda i: node.put(f"big/{i}", VALUE).status == 200)
            self.delete(node, "big/")
            self.expect_recovery(cluster)

    def test_a_large_write_fits_after_deletes_although_the_followers_were_never_quite_full(self):
        """The tombstones are all that is left of the history, and they take less than is free."""
        with self.cluster(3, small=2) as cluster:
            node = cluster.nodes[0]
            self.fill_up(node, lambda i: node.put(f"big/{i}", 3 * VALUE).status == 200)
            self.delete(node, "big/")
            wait_for("a large write fits", lambda: node.put("again", 3 * VALUE).status == 200, every=0.2)

    def test_a_full_disk_has_space_for_the_tombstones_of_all_keys(self):
        """Short values and long keys: the delete writes as much as is stored."""
        with self.cluster(1, small=1, disk="96m") as cluster:
            node = cluster.nodes[0]
            self.fill_up(node, lambda i: fills(node, f"small/{'k' * 300}/{i}/"))
            self.delete(node, "small/")
            self.expect_recovery(cluster)


class History(SpaceTest):
    def overwrite(self, cluster, times):
        """Waits for the nodes now and then, so that none falls behind merely because the machine is busy."""
        for i in range(times):
            revision = self.put(cluster.nodes[0], f"big/{i % 8}", VALUE[:200_000])
            if i % 10 == 0:
                wait_for(
                    "all keep up", lambda: all(node.status()["revision"] >= revision for node in cluster.data_nodes())
                )

    def test_it_outlasts_full_disks_while_a_majority_can_write_or_nobody_does(self):
        with self.cluster(3, small=3, disk="96m") as cluster:
            leader, follower, other = cluster.nodes
            self.overwrite(cluster, 50)
            with taken_by_another_program(*cluster.nodes):
                wait_for("all have noticed", lambda: all(node.status()["space"]["low"] for node in cluster.nodes))
                seen = leader.status()["uptime_ms"]
                wait_for("all have reported it", lambda: leader.status()["uptime_ms"] > seen + 1500)
            for full, writer in (follower, leader), (leader, other):
                with taken_by_another_program(full):
                    for i in range(3):
                        for k in range(8):
                            wait_for("a write fits", lambda: writer.put(f"{full.name}/{i}/{k}", VALUE).status == 200)
                cluster.wait_applied()
            self.assertIsNot(cluster.wait_leader(), leader, "a full leader hands over")
            self.assertEqual([node.status()["compacted_revision"] for node in cluster.nodes], [0, 0, 0])

    def test_one_refused_write_does_not_cost_the_history_of_later_ones(self):
        with self.cluster(1, small=1) as cluster:
            node = cluster.nodes[0]
            self.fill_up(node, lambda i: node.put(f"big/{i}", VALUE).status == 200)
            self.delete(node, "big/10")
            wait_for("a small write fits", lambda: node.put("small", b"").status == 200)
            self.assertEqual(node.put("large", 3 * VALUE).code(), "no_space")
            wait_for("the history is gone", lambda: is_settled(node))
            revision, seen = self.put(node, "small", b""), node.status()["uptime_ms"]
            wait_for("a compaction would have come", lambda: node.status()["uptime_ms"] > seen + 1500)
            self.assertLess(node.status()["compacted_revision"], revision)

    def test_a_full_majority_gives_it_up_in_steps_and_refuses_no_overwrite(self):
        with self.cluster(3, small=3) as cluster:
            self.overwrite(cluster, 200)
            self.assertTrue(any(node.status()["compacted_early"] for node in cluster.nodes))
            first = next(line for node in cluster.nodes for line in node.log().splitlines() if "history early" in line)
            fields = dict(word.split("=") for word in first.split() if "=" in word)
            self.assertLess(int(fields["revision"]) * 200_000, int(fields["history"]) / 2, first)

    def test_with_a_witness_it_stops_growing_before_it_fills_the_smaller_disk(self):
        with self.cluster(2, small=1, disk="56m", witness=True) as cluster:
            leader, small, _ = cluster.nodes
            wait_redundant(cluster)
            self.overwrite(cluster, 220)  # more than its disk holds
            self.assertGreater(stats(leader)["state"]["history_bytes"], 4 * MIB)
            self.assertEqual(stats(small)["snapshots"]["installed"], 0)
            self.expect_recovery(cluster)


class SmallFollower(SpaceTest):
    def overfill(self, cluster, values):
        leader, *_, small = cluster.data_nodes()
        for i in range(values):
            self.put(leader, f"big/{i:03}")
        wait_for("it has no space for a snapshot either", lambda: "a snapshot cannot be stored" in small.log())
        self.assertEqual(small.get("big/000", "?raw&consistency=stale").body, VALUE)
        self.assertEqual(small.get(f"big/{values - 1}").code(), "no_space")

    def test_with_a_full_disk_it_returns_after_deletes(self):
        with self.cluster(3, small=1) as cluster:
            self.overfill(cluster, 110)
            self.delete(cluster.nodes[0], "big/")
            self.assertEqual(cluster.nodes[0].status()["compacted_revision"], 0, "the history is not dropped for it")
            compact(cluster.nodes[0])
            self.expect_recovery(cluster)

    def test_once_it_has_caught_up_from_the_log_it_reports_its_space_again(self):
        with self.cluster(3, small=1, disk="96m") as cluster:
            leader, _, small = cluster.nodes
            with taken_by_another_program(small):
                for i in range(16):
                    self.put(leader, f"big/{i}")
                wait_for("it has no space for a snapshot", lambda: "largest_snapshot_bytes" in small.status()["space"])
            cluster.wait_applied()
            self.assertEqual(small.get("big/15").body, VALUE)
            self.assertNotIn("largest_snapshot_bytes", small.status()["space"])

    def test_it_gives_up_its_state_if_the_snapshot_does_not_fit_beside_it(self):
        with self.cluster(3, small=1, disk="80m") as cluster:
            self.overfill(cluster, 140)
            self.assertNotIn("removed the outdated state", cluster.nodes[2].log())
            self.delete(cluster.nodes[0], "big/0")
            compact(cluster.nodes[0])
            self.expect_recovery(cluster)
            self.assertIn("removed the outdated state", cluster.nodes[2].log())
            self.assertEqual(cluster.nodes[2].status()["repairs"], 0, "its hardware is not suspected")
            self.assertNotIn("the state is damaged", cluster.nodes[2].log())
            self.assertEqual(count(cluster.nodes[2], "&prefix=big/").json()["count"], 40)

    def test_it_gives_up_its_state_even_if_no_file_can_be_created(self):
        with contextlib.ExitStack() as stack:
            cluster = stack.push(Cluster(3, environment=PATIENT))
            leader, _, small = cluster.nodes
            disk = stack.enter_context(Disk(small.data, "xfs", 48))
            cluster.start().wait_ready()
            lead(cluster, leader)
            for i in range(110):
                self.put(leader, f"big/{i:03}")
            wait_for("it has no space for a snapshot", lambda: "a snapshot cannot be stored" in small.log())
            disk.take_space()
            self.delete(leader, "big/")
            compact(leader)
            wait_for("it has started again", lambda: small.log().count(" started id=") > 1)
            self.assertNotIn("the state is damaged", small.log())
            disk.release_space()
            self.expect_recovery(cluster)

    def test_with_a_full_map_it_returns_after_deletes(self):
        with self.cluster(3, small=1, disk=None) as cluster:
            self.overfill(cluster, 160)
            self.delete(cluster.nodes[0], "big/0")
            compact(cluster.nodes[0])
            self.expect_recovery(cluster)
            self.assertEqual(count(cluster.nodes[2], "&prefix=big/").json()["count"], 60)

    def test_with_a_witness_it_returns_by_itself_once_the_deleted_values_have_left_the_history(self):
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

    def test_with_a_witness_it_returns_after_the_command_that_doctor_gives(self):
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
            batches = [[f"many/{batch}/{i}" for i in range(1000)] for batch in range(120)]
            for keys in batches:
                post([{"type": "set", "key": key, "value": "v" * 400} for key in keys])
            wait_for("it has no space for a snapshot", lambda: "largest_snapshot_bytes" in small.status()["space"])
            for keys in batches:
                post([{"type": "delete", "key": key} for i, key in enumerate(keys) if i % 10 not in (0, 3, 6)])
            (command,) = wait_for("doctor gives a command", advised)
            pasted = advice.paste(
                f"export HOLDFAST_ENDPOINTS={leader.url}; " + command.replace("now", "now --yes --timeout=30s")
            )
            self.assertEqual(pasted.returncode, 0, pasted)
            self.expect_recovery(cluster)
            self.assertEqual(count(small, "&prefix=many/").json()["count"], 36_000)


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
            SmallFollower.overfill(self, cluster, 130)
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
