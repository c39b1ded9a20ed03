#!/usr/bin/env python3
"""`holdfast backup --follow`, and restore, export and doctor on its folder.

The files test_continuous_backup_*.py are about gaps and about other clusters.  tests/chaos/chaos_backup.py follows a
cluster through faults, and tests/conformance/test_offsite_backup.py copies the folder to an S3 server."""

import datetime
import os
import pathlib
import re
import shutil

from continuous_backup import BackupTest, lose_everything, now, offered, put, saved

from support import disk_faults as disk
from support import ram_disk
from support.cluster import STABLE_LEADER, USUAL_TIMEOUTS, ask, main, metrics, series, wait_for
from support.commands import backup, restore, run
from support.follower import covered

DAYS_30_MS = 30 * 24 * 3600 * 1000

setUpModule = ram_disk.use_in_module


def in_seconds(seconds):
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)).isoformat(
        timespec="milliseconds"
    )


def flipped(data, at):
    data = bytearray(data)
    data[at] ^= 1
    return bytes(data)


class ContinuousBackup(BackupTest):
    def test_a_moment_is_restored_with_its_leases_roles_and_tokens(self):
        node = self.start(3)
        put(node, "before")
        follower = self.follow()
        lease = ask(node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
        put(node, "leased", query=f"?lease={lease}")
        revision = put(node, "month", query=f"?ttl={DAYS_30_MS}ms")
        ask(node, "PUT", "/auth/roles/then", {"permissions": [{"all": True, "access": "read"}]})
        ask(node, "POST", "/auth/tokens", {"name": "then", "roles": ["then"]})
        moment = now()
        for path in "/auth/tokens/then", "/auth/roles/then", f"/leases/{lease}", "/kv/month":
            self.assertEqual(ask(node, "DELETE", path).status, 200)
        newest = put(node, "later")
        ask(node, "POST", "/compact", {"to": "now"})
        follower.wait_saved(newest)
        lose_everything(self.cluster)
        self.assertEqual(set(saved(self.folder)), {b"before", b"later"})
        self.assertEqual(set(saved(self.folder, f"--at={revision - 1}")), {b"before", b"leased"})

        aged = run("restore", self.folder, *node.flags(), "--at=1ms")
        self.assertRegex(aged.stderr, r"give all of them --at=\d{4}-")
        outputs = restore(self.cluster, self.folder, f"--at={moment}")
        self.assertIn(f"4 keys at revision {revision}, after replaying", outputs[0])
        self.assertIn(f"with --at={moment}", outputs[0])
        self.cluster.environment = USUAL_TIMEOUTS  # From here on, each request may be repeated.
        node = self.cluster.start().wait_ready()
        self.assertEqual(ask(node, "GET", "/kv/month").json()["lease_ttl_ms"], DAYS_30_MS)
        self.assertEqual(ask(node, "GET", f"/leases/{lease}").json()["ttl_ms"], 3600_000)
        self.assertEqual(ask(node, "GET", "/auth/roles/then").status, 200)
        self.assertIn(b'"then"', ask(node, "GET", "/auth/tokens").body)
        self.assertGreater(put(node, "restored"), newest)
        self.assertEqual(len(self.cluster.digests()), 1)

        # The same process continues with the restored cluster.
        follower.prints("holdfast: beginning run 2, because the cluster was restored, recovered or replaced.*")
        follower.wait_saved(put(node, "restored"))
        self.assertEqual(set(saved(self.folder)), {b"before", b"leased", b"month", b"restored"})
        self.assertEqual(set(saved(self.folder, f"--at={newest}")), {b"before", b"later"})

        # A second restore of the same moment may have the same id, but has another log.
        copy = self.cluster.directory + "/copy"
        shutil.copytree(self.folder, copy)
        for name in "first", "second":
            lose_everything(self.cluster)
            restore(self.cluster, copy)
            with follower.paused():
                node = self.cluster.start().wait_ready()
                revision = [put(node, name) for _ in range(20 if name == "second" else 1)][-1]
            follower.wait_saved(revision)
        self.assertEqual({b"first", b"second"} & set(saved(self.folder)), {b"second"})

    def test_one_run_continues_through_failures_and_every_node_knows_the_lag(self):
        leader = self.start(3)
        self.cluster.wait_announced()
        self.assertIsNone(leader.status()["backup_lag_ms"])
        follower = self.follow(nodes=[leader])
        follower.wait_saved(put(leader, "a"))
        wait_for(
            "all know the lag", lambda: all((node.status() or {}).get("backup_lag_ms") for node in self.cluster.nodes)
        )
        self.assertGreater(series(metrics(leader))["holdfast_backup_lag_seconds"], 0)
        self.assertIn(
            "ok       backup: the continuous backup lags by", run("doctor", f"--endpoints={leader.url}").stdout
        )

        leader.pause()  # the only endpoint
        node = wait_for(
            "another node leads",
            lambda: next(
                (
                    node
                    for node in self.cluster.nodes
                    if node is not leader and (node.status() or {}).get("state") == "leader"
                ),
                None,
            ),
        )
        follower.wait_saved(put(node, "b"))
        leader.kill()
        follower.end()
        with (self.folder / "head").open("ab") as file:  # a block that was being written
            file.write(b"HOLDFLOG")
        self.assertIn("nothing is wrong", covered(self.folder)[0].stdout)
        put(node, "c")
        wait_for("the lag grows", lambda: (node.status() or {}).get("backup_lag_ms", 0) > 1000)
        follower = self.follow()
        follower.wait_saved(put(node, "d"))
        revision = put(node, "e")
        follower.stop()
        done, stretches = covered(self.folder)
        self.assertEqual((done.returncode, [last for _, last in stretches]), (0, [revision]), done.stdout)
        self.assertEqual(set(saved(self.folder)), {b"a", b"b", b"c", b"d", b"e"})

    def test_a_missing_cut_or_foreign_file_is_named_with_the_last_good_moment(self):
        node = self.start(1)
        for key in "abc":
            follower = self.follow()
            put(node, key)
            follower.stop()
        lose_everything(self.cluster)
        (first, middle, last), head = follower.files(), self.folder / "head"
        for file, content, words, keys in [
            (middle, None, "is missing", "a"),
            (middle, middle.read_bytes()[:-1], "is damaged or cut off", "a"),
            (middle, flipped(middle.read_bytes(), 30), "is damaged or cut off at byte 0", "a"),
            (middle, first.read_bytes(), "does not belong to this run", "a"),
            (last, None, "is missing", "ab"),
            (head, None, "is missing", "abc"),
        ]:
            with self.subTest(file=file.name, words=words):
                intact = file.read_bytes()
                file.unlink()
                if content is not None:
                    file.write_bytes(content)
                refused, doctor = run("restore", self.folder, *node.flags()), covered(self.folder)[0]
                self.assertEqual((refused.returncode, doctor.returncode), (65, 1), refused.stderr)
                for text in refused.stderr, doctor.stdout:
                    self.assertIn(f"{file} {words}", text)
                self.assertEqual(b"".join(saved(self.folder, *offered(refused.stderr))), keys.encode())
                self.assertFalse(os.path.exists(node.data))
                file.write_bytes(intact)

    def test_an_old_head_does_not_hide_a_later_checkpoint(self):
        node, copy = self.start(1), pathlib.Path(self.cluster.directory, "copy")
        self.follow().stop()
        shutil.copytree(self.folder, copy)
        put(node, "later")
        follower = self.follow("--checkpoint-every=1s")
        follower.wait_until("there is another checkpoint", lambda: len(follower.checkpoints()) > 1).stop()
        shutil.copy(follower.checkpoints()[-1], copy / follower.runs()[0].name)
        self.assertEqual(set(saved(copy)), {b"later"})

    def test_entries_of_another_state_fail_the_digest(self):
        """Two restores of one file have the same id, so only the digest tells their logs apart."""
        node, file = self.start(2), self.cluster.directory + "/b.backup"
        self.assertEqual(backup(node, file).returncode, 0)
        checkpoints = []
        for name in "one", "two":
            lose_everything(self.cluster)
            restore(self.cluster, file)
            node = self.cluster.start().wait_ready()
            self.cluster.wait_announced()
            put(node, name)
            self.folder = pathlib.Path(self.cluster.directory, name)
            follower = self.follow()
            for _ in range(20):
                put(node, "k")
            follower.stop()
            checkpoints += follower.checkpoints()
        # Keep the entries that begin earlier, so that they reach back to the other checkpoint.
        early, late = sorted(checkpoints, key=lambda checkpoint: checkpoint.name)
        shutil.copy(late, early.parent)
        self.folder = early.parent.parent
        self.assertIn("do not lead to the state that the cluster had", self.refusal(65))
        data = pathlib.Path(self.cluster.directory, "refused")
        self.assertEqual(run("restore", str(self.folder), f"--data-dir={data}").returncode, 65)
        self.assertFalse(data.exists())

    def test_old_moments_expire_and_a_damaged_checkpoint_loses_nothing(self):
        node = self.start(1)
        follower = self.follow("--keep=1s", "--checkpoint-every=1s")
        first, written = follower.checkpoints()[0], {}
        wait_for(
            "the first checkpoint is removed",
            lambda: written.update({put(node, "k", str(len(written))): len(written)}) or not first.exists(),
            every=0.003,
        )  # so that writes arrive just before each checkpoint
        follower.stop()
        self.assertEqual(sorted(self.folder.iterdir()), [self.folder / "head", first.parent])
        done, ((begin, end),) = covered(self.folder)
        self.assertEqual((done.returncode, end), (0, max(written)))
        for revision in {begin, (begin + end) // 2, end} & set(written):
            self.assertEqual(saved(self.folder, f"--at={revision}"), {b"k": b"%d" % written[revision]})
        self.assertIn("does not cover", self.refusal(2, f"--at={end + 1}"))

        def restored_id(name):
            done = run(
                "restore",
                self.folder,
                "--id=a",
                f"--data-dir={self.cluster.directory}/{name}",
                "--raft-addr=127.0.0.1:1",
                "--peers=127.0.0.1:2",
            )
            self.assertIn(f"at revision {end}", done.stdout, done.stderr)
            return re.search(r"new cluster (\w+)", done.stdout)[1]

        before, newest = restored_id("before"), follower.checkpoints()[-1]
        newest.write_bytes(flipped(newest.read_bytes(), -600))
        self.assertEqual(restored_id("after"), before)
        done = covered(self.folder)[0]
        self.assertEqual(done.returncode, 0)
        self.assertIn(f"warning  run 1: {newest} is damaged", done.stdout)
        follower = self.follow("--checkpoint-every=1s")
        follower.prints("holdfast: making a checkpoint, because files are missing or damaged")

        # Damaged checkpoints do not count among the two that stay, even if their beginnings are intact.
        def intact():
            return [checkpoint for checkpoint in follower.checkpoints() if checkpoint != newest]

        follower.wait_until("three checkpoints are old enough to expire", lambda: len(intact()) >= 5).stop()
        expired, needed, *later = intact()
        for checkpoint in later:
            checkpoint.write_bytes(flipped(checkpoint.read_bytes(), -600))
        self.follow("--keep=1s").wait_until("the oldest checkpoint is removed", lambda: not expired.exists()).stop()
        self.assertIn(needed, follower.checkpoints())

    def test_a_revision_in_a_block_of_a_backlog_needs_no_later_block(self):
        node = self.start(1)
        self.follow().stop()
        revisions = [put(node, key, "x" * 900_000) for key in "abcd"]
        follower = self.follow()
        follower.stop()
        last = follower.files()[-1]
        last.write_bytes(flipped(last.read_bytes(), -100_000))
        self.assertEqual(set(saved(self.folder, f"--at={revisions[0]}")), {b"a"})
        self.assertIn(b"a", saved(self.folder, *offered(self.refusal(65, f"--at={revisions[-1]}"))))

    def test_a_time_outside_the_backup_is_refused_and_an_old_backup_fails_doctor(self):
        node = self.start(1)
        file, nightly = (pathlib.Path(self.cluster.directory, name) for name in ("file", "nightly"))
        follower = self.follow()
        put(node, "first")
        between = now()
        put(node, "second")
        idle = now()
        follower.wait_current()
        self.assertEqual([backup(node, file).returncode, backup(node, nightly, "--keep=1").returncode], [0, 0])
        node.pause()  # A hung node does not keep the backup from stopping.
        follower.stop()
        node.kill()
        self.assertIn("holds a continuous backup", run("backup", self.folder, "--keep=1").stderr)
        self.assertIn("needs a directory of its own", run("backup", nightly, "--follow").stderr)
        for source in file, nightly, self.folder:
            self.assertEqual(
                [run("doctor", f"--backup={source}", *flags).returncode for flags in ([], ["--max-age=1ms"])], [0, 1]
            )
        folder = self.folder
        for self.folder in folder, file:
            for at in "1h", in_seconds(1):
                self.assertIn("does not cover", self.refusal(2, f"--at={at}"))
            self.assertEqual([len(saved(self.folder, f"--at={at}")) for at in (between, idle, "now")], [1, 2, 2])
        self.folder = nightly
        self.assertIn("name one of its files", self.refusal(2, f"--at={between}"))

    def test_an_age_is_refused_if_a_node_has_since_started_with_a_wrong_clock(self):
        node = self.start(1)
        follower = self.follow()
        put(node, "recent")
        faults = disk.Faults(self.cluster.directory + "/clock")
        self.addCleanup(faults.close)
        faults.set(disk.WALL_MS, 3600_000)
        self.cluster.environment = {**STABLE_LEADER, **faults.environment()}
        node.stop()
        self.cluster.start().wait_ready()
        for offset_ms in 3600_000, 0:  # before and after the correction
            faults.set(disk.WALL_MS, offset_ms)
            follower.wait_saved(put(node, "recent"))
            self.assertRegex(self.refusal(2, "--at=30m"), "is ambiguous.*give --at=.* otherwise --at=")

    def test_a_running_backup_makes_up_for_lost_files(self):
        node = self.start(1)
        self.follow().stop()
        follower = self.follow()
        losses = follower.files, follower.checkpoints, lambda: [self.folder / "head"]
        for n, files in enumerate(losses, 1):
            put(node, str(n))
            files()[-1].unlink()
            follower.wait_following(n + 1)
            self.assertEqual(len(saved(self.folder)), n)

    def test_other_files_neither_stop_the_backup_nor_hang_a_reader(self):
        self.start(1)
        self.follow().stop()
        file = self.folder / "newest.backup"
        self.assertEqual(run("backup", file, f"--from={self.folder}").returncode, 0)
        self.follow().stop()
        os.unlink(f"{file}.sha256")
        os.mkfifo(f"{file}.sha256")
        self.assertIn("cannot read", run("doctor", f"--backup={file}").stdout)

    def test_wrong_usage_is_explained(self):
        for words, message in [
            (("-", "--follow"), "needs a directory"),
            (("b", "--checkpoint-every=1h"), "needs --follow"),
            (("b", "--keep=7d"), "counts backups"),
            (("b", "--follow", "--keep=0"), "--keep"),
            (("b", "--follow", "--consistency=stale"), "takes no --consistency"),
            (("b", "--follow", "--checkpoint-every=999ms"), "--checkpoint-every"),
        ]:
            done = run("backup", *words)
            self.assertEqual(done.returncode, 2)
            self.assertIn(message, done.stderr)


if __name__ == "__main__":
    main()
