#!/usr/bin/env python3
"""`holdfast backup --follow`, and restore, export and doctor on its folder.

tests/chaos/chaos_backup.py follows a cluster through faults, and tests/conformance/test_offsite_backup.py copies the
folder to an S3 server."""
import datetime
import os
import pathlib
import re
import resource
import shutil
import time
import unittest

from support import ram_disk
from support.cluster import STABLE_LEADER, Cluster, ask, main, metrics, series, wait_for
from support.commands import backup, restore, run
from support.follower import Follower, blocks_of, covered, exported

DAYS_30_MS = 30 * 24 * 3600 * 1000

setUpModule = ram_disk.use_in_module


def put(node, key, value="", query=""):
    response = ask(node, "PUT", f"/kv/{key}{query}", {"value": value}, os.urandom(8).hex())
    assert response.status == 200, response
    return response.json()["revision"]


def saved(folder, *flags):
    """The keys and values in the backup, without the key that Cluster.wait_ready writes."""
    return {key: value for key, value in exported(folder, *flags).items() if key != b"ready"}


def now():
    """A time that is later than all earlier writes, and earlier than all later ones."""
    time.sleep(0.002)
    moment = datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    time.sleep(0.002)
    return moment


def in_seconds(seconds):
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)).isoformat(timespec="milliseconds")


def lose_everything(cluster):
    for node in cluster.nodes:
        node.kill()
    shutil.rmtree(cluster.directory + "/data")


class ContinuousBackup(unittest.TestCase):
    def start(self, n, *flags):
        self.cluster = self.enterContext(Cluster(n, *flags, environment=STABLE_LEADER))
        self.folder = pathlib.Path(self.cluster.directory, "backups")
        return self.cluster.wait_ready()

    def follow(self, *flags, nodes=None):
        follower = self.enterContext(Follower(self.folder, nodes or self.cluster.nodes, *flags))
        follower.prints("holdfast: (following the cluster in|continuing) .*")
        return follower

    def test_a_moment_is_restored_with_its_leases_roles_and_tokens(self):
        node = self.start(3)
        put(node, "before")
        follower = self.follow()
        lease = ask(node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
        put(node, "leased", query=f"?lease={lease}")
        revision = put(node, "month", query=f"?ttl={DAYS_30_MS}ms")
        ask(node, "PUT", "/auth/roles/then", {"permissions": [{"prefix": "", "access": "read"}]})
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
        node = self.cluster.start().wait_ready()
        self.assertEqual(ask(node, "GET", "/kv/month").json()["lease_ttl_ms"], DAYS_30_MS)
        self.assertEqual(ask(node, "GET", f"/leases/{lease}").json()["ttl_ms"], 3600_000)
        self.assertEqual(ask(node, "GET", "/auth/roles/then").status, 200)
        self.assertIn(b'"then"', ask(node, "GET", "/auth/tokens").body)
        self.assertGreater(put(node, "restored"), newest)
        self.assertEqual(len(self.cluster.digests()), 1)

        # The same process continues with the restored cluster.
        follower.prints("holdfast: the cluster was restored, recovered or replaced.*")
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

    def test_one_chain_continues_through_failures_and_every_node_knows_the_lag(self):
        leader = self.start(3)
        self.cluster.wait_announced()
        self.assertIsNone(leader.status()["backup_lag_ms"])
        follower = self.follow(nodes=[leader])
        follower.wait_saved(put(leader, "a"))
        wait_for("all know the lag", lambda: all((node.status() or {}).get("backup_lag_ms") for node in self.cluster.nodes))
        self.assertGreater(series(metrics(leader))["holdfast_backup_lag_seconds"], 0)
        self.assertIn("ok       backup: the continuous backup lags by", run("doctor", f"--endpoints={leader.url}").stdout)

        leader.pause() # the only endpoint
        node = wait_for("another node leads", lambda: next(
            (node for node in self.cluster.nodes if node is not leader and (node.status() or {}).get("state") == "leader"), None))
        follower.wait_saved(put(node, "b"))
        leader.kill()
        follower.end()
        with follower.files()[-1].open("ab") as file: # a block that was being written
            file.write(follower.files()[-1].read_bytes()[:100])
        self.assertIn("were being written, and are ignored", covered(self.folder)[0].stdout)
        put(node, "c")
        wait_for("the lag grows", lambda: (node.status() or {}).get("backup_lag_ms", 0) > 1000)
        follower = self.follow()
        follower.wait_saved(put(node, "d"))
        revision = put(node, "e")
        follower.stop()
        done, chains = covered(self.folder)
        self.assertEqual((done.returncode, [last for _, last in chains]), (0, [revision]), done.stdout)
        self.assertEqual(set(saved(self.folder)), {b"a", b"b", b"c", b"d", b"e"})

    def test_a_missing_cut_or_foreign_file_is_named_with_the_last_good_moment(self):
        node = self.start(1)
        revisions = []
        for key in "abc":
            follower = self.follow()
            follower.wait_saved(put(node, key))
            revisions.append(put(node, key + "2"))
            follower.stop()
        _, middle, _, last = follower.files()
        intact, offsets = middle.read_bytes(), [offset for offset, _ in blocks_of(middle)]
        lose_everything(self.cluster)
        node = self.cluster.start().wait_ready()
        with Follower(self.cluster.directory + "/other", [node]) as other:
            other.wait_saved(put(node, "x"))
            foreign = other.files()[0].read_bytes()
        node.kill()
        shutil.rmtree(self.cluster.directory + "/data")

        for content, words, revision in [
                (None, "is missing", revisions[0]),
                (b"", "is cut off", revisions[0]),
                (intact[:offsets[-2]], "is cut off", None),
                (intact[:-1], "is damaged or cut off", None),
                (intact[:30] + bytes([intact[30] ^ 1]) + intact[31:], "is damaged or cut off at byte 0", revisions[0]),
                (foreign, "does not continue this backup", revisions[0])]:
            with self.subTest(words):
                middle.unlink(missing_ok=True)
                if content is not None:
                    middle.write_bytes(content)
                refused, doctor = run("restore", self.folder, *node.flags()), covered(self.folder)[0]
                self.assertEqual((refused.returncode, doctor.returncode), (65, 1), refused.stderr)
                (at,) = {re.search(rf"{middle} {words}.*--at=(\d+)", text)[1] for text in (refused.stderr, doctor.stdout)}
                self.assertEqual(int(at), revision or int(at))
                self.assertIn(b"a2", saved(self.folder, f"--at={at}"))
                self.assertFalse(os.path.exists(node.data))

        middle.write_bytes(intact)
        last.unlink()
        self.assertIn("end without their .open file", run("export", f"--backup={self.folder}").stderr)
        chain = follower.chains()[0]
        chain.unlink()
        self.assertIn(f"cannot read {chain}", run("restore", self.folder, *node.flags()).stderr)

    def test_entries_of_another_state_fail_the_digest(self):
        """Two restores of one file have the same id, so only the digest tells their chains apart."""
        node, file = self.start(2), self.cluster.directory + "/b.backup"
        self.assertEqual(backup(node, file).returncode, 0)
        chains = []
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
            chains.append(follower.chains()[0])
        # Keep the entries that begin earlier, so that they reach back to the other full backup.
        early, late = sorted(chains, key=lambda chain: min(os.listdir(f"{chain}.log")))
        shutil.copy(late, early)
        os.unlink(f"{early}.sha256")
        done = run("export", f"--backup={early.parent}")
        self.assertEqual((done.returncode, done.stdout), (65, ""))
        self.assertIn("do not lead to the state that the cluster had", done.stderr)

    def test_new_chains_leave_no_gap_and_keep_removes_whole_chains(self):
        node = self.start(1)
        follower = self.follow("--keep=2", "--chain-age=1s")
        first, written = follower.chains()[0], {}
        wait_for("the first chain is removed", lambda: written.update({put(node, "k", str(len(written))): len(written)})
                 or not first.exists(), every=0.003) # so that writes arrive just before each full backup
        follower.stop()
        self.assertEqual(sorted(self.folder.iterdir()),
                         [pathlib.Path(f"{chain}{end}") for chain in follower.chains() for end in ("", ".log", ".sha256")])
        done, chains = covered(self.folder)
        (begin, old_end), (new_begin, end) = chains
        self.assertGreaterEqual(old_end, new_begin)
        self.assertEqual((done.returncode, end), (0, max(written)))
        for revision in {begin, new_begin - 1, new_begin, end} & set(written):
            self.assertEqual(saved(self.folder, f"--at={revision}"), {b"k": b"%d" % written[revision]})
        self.assertIn("does not cover", run("export", f"--backup={self.folder}", f"--at={end + 1}").stderr)

    def test_a_backup_that_cannot_write_holds_nothing_back_and_recovers(self):
        node = self.start(1)
        follower = self.follow()
        follower.wait_saved(put(node, "a"))
        unlimited = resource.prlimit(follower.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(follower.pid, resource.RLIMIT_FSIZE, (follower.files()[-1].stat().st_size + 50, unlimited[1]))
        put(node, "b")
        follower.prints("holdfast: cannot write to .*")
        resource.prlimit(follower.pid, resource.RLIMIT_FSIZE, unlimited)
        follower.wait_saved(put(node, "c"))
        self.assertEqual((len(follower.chains()), len(saved(self.folder))), (1, 3))

        with follower.paused():
            in_gap = put(node, "d")
            put(node, "e")
            self.assertEqual(ask(node, "POST", "/defrag").status, 200) # empties the log
        follower.prints("holdfast: the nodes have dropped the entries .*")
        follower.wait_saved(put(node, "f"))
        self.assertEqual(len(saved(self.folder)), 6)
        self.assertIn("no entries cover the time", covered(self.folder)[0].stdout)
        done = run("export", f"--backup={self.folder}", f"--at={in_gap}")
        self.assertIn("the keys come from the history in", done.stderr)
        self.assertIn('{"count":5,', done.stdout)

    def test_a_time_before_the_first_write_or_in_the_future_is_refused(self):
        self.cluster = self.enterContext(Cluster(1, environment=STABLE_LEADER)) # `start` would write a key.
        self.folder, file, plain = (pathlib.Path(self.cluster.directory, name) for name in ("backups", "file", "plain"))
        (node,) = self.cluster.nodes
        wait_for("a backup is made", lambda: backup(node, file).returncode == 0)
        self.assertIn("has no writes", run("export", f"--backup={file}", "--at=1h").stderr)
        file = file.with_name("written")
        follower = self.follow()
        still_empty = now()
        follower.wait_saved(put(node, "first"))
        between = now()
        follower.wait_saved(put(node, "second"))
        follower.stop()
        self.assertEqual([backup(node, file).returncode, backup(node, plain, "--keep=1").returncode], [0, 0])
        lose_everything(self.cluster)
        for source in file, plain, self.folder:
            for at, words in ("1h", "first write"), (in_seconds(120), "in the future"), (still_empty, "first write"):
                for command in ["export", f"--backup={source}"], ["restore", source, *node.flags()]:
                    with self.subTest(command=command, at=at):
                        refused = run(*command, f"--at={at}")
                        self.assertEqual((refused.returncode, refused.stdout), (2, ""))
                        self.assertRegex(refused.stderr, rf"{words}.* covers the revisions from 2 \(20.* to 3 \(20.*--at=now")
            self.assertEqual([len(saved(source, f"--at={at}")) for at in (1, between, now(), in_seconds(55), "now")], [0, 1, 2, 2, 2])
        # The last refusal came during the replay, and must not block a second attempt.
        self.assertIn("1 key at revision 2", restore(self.cluster, self.folder, f"--at={between}")[0])

    def test_a_cluster_that_starts_empty_does_not_hide_or_push_out_the_lost_data(self):
        node = self.start(1)
        follower = self.follow("--keep=1")
        follower.wait_saved(put(node, "precious"))
        lose_everything(self.cluster)
        lost = now()
        self.cluster.start().wait_ready()
        follower.prints("holdfast: kept 1 backup from another timeline.* rm -r .*")
        at = re.search(r"started empty.*(--at=\S+)", run("export", f"--backup={self.folder}").stderr)[1]
        self.assertEqual(set(saved(self.folder, at)), {b"precious"})
        self.assertIn(at, run("export", f"--backup={self.folder}", f"--at={lost}").stderr)
        self.assertIn("warning  timeline:", covered(self.folder)[0].stdout)

    def test_the_advice_finds_the_lost_data_after_several_empty_starts(self):
        node = self.start(1)
        with self.follow() as follower:
            put(node, "precious")
            follower.stop()
        chain, (finished, _) = follower.chains()[0], follower.files()
        for _ in range(2): # Nothing writes to these clusters, so their backups have no revision with a time.
            lose_everything(self.cluster)
            self.cluster.start()
            wait_for("a backup is made", lambda: backup(node, self.folder, "--keep=1").returncode == 0)
        (at,) = re.findall(r"give (--at=\S+)", run("export", f"--backup={self.folder}").stderr)
        self.assertEqual(set(saved(self.folder, at)), {b"precious"})

        put(node, "new")
        moment = now()
        put(node, "newer")
        self.assertEqual(backup(node, self.folder, "--keep=2").returncode, 0)
        self.assertEqual([set(saved(self.folder, flag)) for flag in (at, f"--at={moment}")], [{b"precious"}, {b"new"}])

        # A revision in the advice would refer to the newest cluster.
        with finished.open("ab") as file:
            file.write(b"damage")
        advice = re.search(r"can be restored is (--at=\S+)", covered(self.folder)[0].stdout)[1]
        self.assertEqual(set(saved(self.folder, advice)), {b"precious"})

        # The history of a cluster that started empty is no substitute for a damaged backup.
        chain.write_bytes(chain.read_bytes()[:-600])
        done = run("export", f"--backup={self.folder}", at)
        self.assertEqual((done.returncode, done.stdout), (65, ""))
        self.assertIn(str(chain), done.stderr)

    def test_keep_spares_a_chain_with_writes_that_the_cluster_has_lost(self):
        node = self.start(1)
        data, copy = self.cluster.directory + "/data", self.cluster.directory + "/copy"
        follower = self.follow("--keep=1")
        node.kill()
        shutil.copytree(data, copy)
        node = self.cluster.start().wait_ready()
        follower.wait_saved([put(node, "precious") for _ in range(10)][-1])
        lose_everything(self.cluster)
        shutil.copytree(copy, data)
        node = self.cluster.start().wait_ready()
        outcome = follower.prints("deleted 1 old backup|holdfast: kept 1 backup with a later revision.*")
        self.assertEqual(len(follower.chains()), 2, outcome)

        # The revision decides which backup is the newest, but a later name is pointed out.
        follower.stop()
        shutil.copy(follower.chains()[0], self.folder / "holdfast-29990101T000000.000Z.backup")
        put(node, "later") # The second chain may have begun before any write, at the revision of the first.
        self.assertEqual(backup(node, str(self.folder / "holdfast-20000101T000000.000Z.backup")).returncode, 0)
        self.assertIn("has a later date but a lower revision", run("export", f"--backup={self.folder}").stderr)

    def test_a_deleted_full_backup_is_replaced_and_missing_entries_are_reported(self):
        node = self.start(1)
        follower = self.follow()
        follower.chains()[0].unlink()
        follower.prints("holdfast: .* has been deleted or moved, so its chain ends")
        wait_for("a new chain begins", follower.chains)
        follower.wait_saved(put(node, "a"))
        follower.end()
        self.assertEqual(set(saved(self.folder)), {b"a"})
        last = follower.files()[-1]
        last.write_bytes(last.read_bytes()[:-1])
        self.assertIn("end with an incomplete block", run("export", f"--backup={self.folder}").stderr)
        shutil.rmtree(last.parent)
        self.assertIn("has no log entries", run("export", f"--backup={self.folder}").stderr)

    def test_wrong_usage_is_explained(self):
        for words, message in [(("-", "--follow"), "needs a directory"), (("b", "--chain-age=1h"), "needs --follow"),
                               (("b", "--follow", "--consistency=stale"), "takes no --consistency"),
                               (("b", "--follow", "--chain-age=999ms"), "--chain-age")]:
            done = run("backup", *words)
            self.assertEqual(done.returncode, 2)
            self.assertIn(message, done.stderr)


if __name__ == "__main__":
    main()
