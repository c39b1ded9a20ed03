"""Compacted values leave the backups, and with `holdfast defrag` the data directories, which shrink while they serve.
A backup needs no space on the node.

HOLDFAST_DEFRAG_MB (16): the data that is deleted.  HOLDFAST_DEFRAG_KILLS (3): defragmentations that a kill -9 meets."""

import contextlib
import http.client
import json
import os
import pathlib
import random
import time
import unittest

from support import volume
from support.cluster import HANG_S, STABLE_LEADER, Cluster, ask, env_int, main, wait_for
from support.commands import backup, run
from support.load import Load

MIB = 1 << 20
JUNK_MB, KILLS = env_int("HOLDFAST_DEFRAG_MB", 16), env_int("HOLDFAST_DEFRAG_KILLS", 3)
SECRET = b"<top-secret>"


def of_each_file(path, examine):
    """{name: result}.  A running node may remove a file at any moment."""
    found = {}
    for file in filter(pathlib.Path.is_file, pathlib.Path(path).rglob("*")):
        with contextlib.suppress(FileNotFoundError):
            found[str(file.relative_to(path))] = examine(file)
    return found


def size_of(path):
    return sum(of_each_file(path, os.path.getsize).values())


def with_secret(path):
    return sorted(
        name for name, has_it in of_each_file(path, lambda file: SECRET in file.read_bytes()).items() if has_it
    )


def wait_flushed(node):
    wait_for(
        f"{node.name} flushes", lambda: (status := node.status()) and status["durable_index"] == status["applied_index"]
    )


def fill(db, prefix, mb):
    for i in range(4 * mb):
        db.put(f"{prefix}{i}", bytes(250_000))


def leave_free(node, size):
    """Fills the rest of the node's disk with a file."""

    def is_settled():
        disk = os.statvfs(node.data)
        allocated = sum(of_each_file(node.data, lambda file: 512 * file.stat().st_blocks).values())
        return (disk.f_blocks - disk.f_bfree) * disk.f_frsize <= allocated + MIB // 4

    wait_for("the node has closed the files that it has removed", is_settled)

    def is_filled():
        with open(node.data + "/filler", "ab") as filler, contextlib.suppress(OSError):  # the node allocates too
            disk = os.statvfs(node.data)
            wanted = 512 * os.fstat(filler.fileno()).st_blocks + disk.f_bavail * disk.f_frsize - size
            filler.truncate(wanted)
            os.posix_fallocate(filler.fileno(), 0, wanted)
            return True
        return False

    wait_for("the disk is filled", is_filled)


def defrag(cluster, *flags):
    return run("defrag", "--endpoints=" + ",".join(node.url for node in cluster.nodes), f"--timeout={HANG_S}s", *flags)


class Defrag(unittest.TestCase):
    def saved(self, node, *flags):
        file = os.path.join(node.cluster.directory, "backup.mdb")
        done = backup(node, file, "--force", "--timeout=60s", *flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        return pathlib.Path(file).read_bytes()

    def test_secrets_leave_the_backups_and_then_the_files_which_shrink_under_load(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster, cluster.client() as db:
            cluster.wait_ready()
            for i, copies in enumerate(3 * [1, 20, 200, 400, 9000]):  # within a page, in one page, and in many
                for kind in "deleted", "replaced":
                    db.put(f"{i}/{kind}", SECRET * copies)
                db.put(f"{i}/kept", b"k" * 12 * copies)
            fill(db, "junk/", JUNK_MB)
            self.assertIn(SECRET, self.saved(cluster.nodes[0]))
            cluster.wait_applied()
            for node in cluster.nodes:
                wait_flushed(node)
                self.assertLessEqual({"log/data.mdb", "state/data.mdb"}, set(with_secret(node.data)))
            db.delete_prefix("junk/")
            for i in range(15):
                db.delete(f"{i}/deleted")
                db.put(f"{i}/replaced", b"r" * 2100)
            kept = db.list()
            done = run("compact", "--to=now", "--yes", "--timeout=60s", f"--endpoints={cluster.nodes[0].url}")
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertNotIn(SECRET, self.saved(cluster.nodes[1]), "at once, before the node would sweep or flush")

            with Load(cluster, writers=2, pause=0.02) as load:
                load.wait_progress(10)
                done = defrag(cluster, "--output=json")
                self.assertEqual(done.returncode, 0, done.stderr)
                load.wait_progress(10)
            print(done.stdout)
            reports = {report["name"]: report for report in json.loads(done.stdout)["nodes"]}
            for node in cluster.nodes:
                node.kill()
            for node in cluster.nodes:
                self.assertGreater(reports[node.name]["bytes_before"], JUNK_MB * MIB)
                self.assertLess(reports[node.name]["bytes_after"], 6 * MIB)
                self.assertLess(size_of(node.data), 8 * MIB)
                self.assertEqual(with_secret(node.data), [])
                self.assertEqual(run("doctor", *node.flags()[::4]).returncode, 0)
            cluster.start().wait_ready()
            load.verify(self)
            self.assertEqual(
                [item for item in db.list() if item.key[0].isdigit()], [item for item in kept if item.key[0].isdigit()]
            )

            # A member that is down is reported, and catches up from logs that no longer have its entries.
            down = cluster.nodes[2]
            down.kill()
            db.put("missed", b"1")
            done = defrag(cluster)
            self.assertEqual((done.returncode, done.stdout.count(": from ")), (3, 2), done)
            self.assertIn(down.url, done.stderr)
            wait_for("it runs", down.start().status)
            self.assertEqual(ask(down, "GET", "/kv/missed").status, 200)

    def test_a_node_that_is_killed_during_a_defragmentation_loses_no_write(self):
        with Cluster(1, "--timeout=60s") as cluster, cluster.client() as db:
            node = cluster.wait_ready()
            fill(db, "data/", 2)
            with Load(cluster, writers=1, pause=0.005) as load:
                began = time.monotonic()
                self.assertEqual(ask(node, "POST", "/v3/maintenance/defragment", {}).status, 200)
                took = time.monotonic() - began
                self.assertEqual(node.request("GET", "/stats").json()["state"]["defrags"], 1)
                for _ in range(KILLS):
                    load.wait_progress(5)
                    with contextlib.closing(node.connect()) as connection:
                        connection.http.request("POST", "/defrag")
                        time.sleep(random.uniform(0, took))  # any moment will do
                        node.kill()
                    cluster.start().wait_ready()
            load.verify(self)
            self.assertEqual(db.count("data/"), 8)
            self.assertEqual(sorted(os.listdir(node.data)), ["LOCK", "log", "state"])

    def test_a_node_without_files_has_nothing_to_do(self):
        with Cluster(1, "--storage=memory") as cluster, cluster.client() as db:
            cluster.wait_ready()
            self.assertEqual(db.defrag(), {"name": "node1", "bytes_before": 0, "bytes_after": 0})

    def test_a_stored_result_keeps_a_value_only_for_its_window(self):
        with Cluster(1, "--timeout=60s") as cluster:
            node = cluster.wait_ready()
            node.put("key", SECRET)
            take = {"operations": [{"type": "get", "key": "key"}, {"type": "delete", "key": "key"}]}
            self.assertIn(SECRET, ask(node, "POST", "/batch?idempotency_window=1s", take, key="once").body)

            def is_gone():
                revision = node.put("other", b"").json()["revision"]
                self.assertEqual(ask(node, "POST", "/v3/kv/compaction", {"revision": revision}).status, 200)
                return SECRET not in self.saved(node)

            wait_for("backups no longer have it", is_gone, every=0.6)

    @contextlib.contextmanager
    def small_disk(self, mb, *flags):
        with contextlib.ExitStack() as stack:
            cluster = stack.push(Cluster(1, *flags))
            stack.enter_context(volume.small_disk(cluster.nodes[0].data, f"{mb}m"))
            yield cluster.start().wait_ready()

    def test_a_full_disk_allows_a_backup_and_refuses_a_defragmentation(self):
        with self.small_disk(80) as node, node.client() as db:
            fill(db, "data/", 8)
            with_space = self.saved(node)
            wait_flushed(node)
            leave_free(node, 3 * MIB // 2)
            wait_for("the node says so", lambda: node.status()["space"]["low"] == "disk")
            self.assertAlmostEqual(len(self.saved(node, "--consistency=stale")), len(with_space), delta=64 * 1024)
            self.assertEqual(ask(node, "POST", "/v3/maintenance/snapshot", {}).status, 200)
            refused = defrag(node.cluster)
            self.assertEqual(refused.returncode, 3)
            self.assertIn("no space for a copy of its log", refused.stderr)
            leave_free(node, 20 * MIB)  # for both copies and their reserves
            done = defrag(node.cluster)
            self.assertEqual(done.returncode, 0, done.stderr)
            leave_free(node, 0)
            self.assertEqual(node.request("DELETE", "/kv?prefix=none/").status, 200)
            self.assertGreaterEqual(node.status()["space"]["reusable_bytes"], 4 * MIB)
            leave_free(node, 6 * MIB)
            refused = node.request("POST", "/defrag")
            self.assertEqual(refused.code(), "no_space")
            self.assertRegex(
                refused.json()["error"]["message"], r"no space for a copy of its data, which takes 1\d.\d MiB"
            )
            self.assertFalse(os.path.exists(node.data + "/snapshot.incoming"))
            os.remove(node.data + "/filler")
            wait_for("writes work again", lambda: node.put("again", b"1").status == 200)
            self.assertEqual(db.count("data/"), 32)
            wait_flushed(node)  # the failed defragmentation had suspended the flushes

    def test_a_backup_does_not_keep_the_file_that_a_defragmentation_replaces(self):
        for free_mb, outcome in (120, "moved a snapshot to a temp"), (52, "cannot move a snapshot"):
            with self.subTest(outcome), self.small_disk(200) as node, node.client() as db:
                fill(db, "data/", 12)
                with contextlib.closing(node.connect()) as slow:
                    slow.http.request("GET", "/snapshot")
                    response = slow.http.getresponse()
                    leave_free(node, free_mb * MIB)
                    self.assertEqual(node.request("POST", "/defrag").status, 200)
                    wait_for(outcome, lambda: outcome in node.log())
                    self.assertNotIn("ended a backup", node.log())

                    def is_cancelled():
                        with open(node.data + "/filler", "ab", buffering=0) as filler, contextlib.suppress(OSError):
                            filler.write(bytes(32 * MIB))
                        return "ended a backup" in node.log()

                    wait_for("it is cancelled on a full disk", is_cancelled)
                    self.assertRaises((http.client.IncompleteRead, ConnectionError), response.read)

    def test_a_stalled_backup_is_ended_before_it_fills_the_disk(self):
        with self.small_disk(100, "--history-size=1MiB", "--log-keep=10") as node, node.client() as db:
            fill(db, "data/", 20)
            with contextlib.closing(node.connect()) as stalled:
                stalled.http.request("GET", "/snapshot")
                response = stalled.http.getresponse()
                self.assertEqual(response.status, 200)
                for i in range(1600):  # four times the size of the disk
                    written = node.put(f"data/{i % 80}", bytes(250_000), "?timeout=30s")
                    if "ended a backup" in node.log() or "download was interrupted" in node.log():
                        break
                    self.assertEqual(written.status, 200, written)
                self.assertRaises((http.client.IncompleteRead, ConnectionError), response.read)
            self.assertNotIn("writes are refused", node.log().partition("ended a backup")[0])
            wait_for("writes work", lambda: node.put("again", b"1").status == 200)


if __name__ == "__main__":
    main()
