#!/usr/bin/env python3
"""Reading the past by time, the history of keys, and compaction: by REST, the command line and the Python client.

HOLDFAST_HISTORY_CHANGES: how many changes the long history has (20,000; a million in check-long)."""

import datetime
import json
import os
import re
import shlex
import subprocess
import time
import unittest

from support import disk_faults
from support.auth import ROOT, expect_status, make_token, root_file, set_role
from support.cluster import PATIENT, Cluster, SharedCluster, ask, env_int, main, wait_for
from support.commands import run, run_on_terminal

import holdfast  # support.cluster has set the path

CHANGES = env_int("HOLDFAST_HISTORY_CHANGES", 20_000)
MS = datetime.timedelta(milliseconds=1)
HOUR = datetime.timedelta(hours=1)


def summary(changes):
    return [(change.revision, change.type, change.key, change.value) for change in changes]


def pages(node, query):
    cursor = ""
    while True:
        page = expect_status(ask(node, "GET", f"/history?{query}{cursor}"), 200)
        yield page
        if not page["more"]:
            return
        cursor = "&cursor=" + page["cursor"]


def put_later(db, key, value):
    """Puts the key until that is later than its last change, and returns the change."""
    (last,) = db.history(prefix="", limit=1)

    def later():
        db.put(key, value)
        (change,) = db.history(key, limit=1)
        return change if change.time > last.time else None

    return wait_for("the clock advances", later, every=0.001)


class History(SharedCluster):
    def setUp(self):
        self.db = self.cluster.client()
        self.addCleanup(self.db.close)
        self.node = self.cluster.nodes[0]
        self.flags = ["--endpoints=" + ",".join(node.http_addr for node in self.cluster.nodes), "--timeout=60s"]

    def command(self, *words, status=0):
        ran = run(*words, *self.flags, stdin=subprocess.DEVNULL)
        self.assertEqual(ran.returncode, status, ran)
        return ran.stdout if status == 0 else ran.stderr

    def test_every_node_has_the_same_history_with_deleted_keys(self):
        first = self.db.put("a/x", "1")
        self.db.put("other", "-")
        self.db.put("a/x", b"\xff")
        self.db.put("a/y", "y")
        self.db.delete_prefix("a/")
        self.db.put("a/x", "again")
        wanted = [
            (first + 5, "put", "a/x", b"again"),
            (first + 4, "delete", "a/y", b""),
            (first + 4, "delete", "a/x", b""),
            (first + 3, "put", "a/y", b"y"),
            (first + 2, "put", "a/x", b"\xff"),
            (first, "put", "a/x", b"1"),
        ]
        changes = self.db.history(prefix="a/")
        self.assertEqual(summary(changes), wanted)
        for node in self.cluster.nodes:
            with node.client() as db:
                self.assertEqual(db.history(prefix="a/"), changes)
                for key in "a/x", "a/y", "a/":
                    self.assertEqual(db.history(key), [change for change in changes if change.key == key])

        lines = [line.split("\t") for line in self.command("history", "--prefix=a/").splitlines()]
        self.assertEqual(
            [line[:1] + line[2:] for line in lines[:2]],
            [[str(first + 5), "put", "a/x", "again"], [str(first + 4), "delete", "a/y"]],
        )
        self.assertEqual(self.command("get", "a/x", "--at=" + lines[0][1]), "again\n")
        self.assertEqual(self.command("list", "a/", f"--at={first + 3}"), 'a/x\t"\\xff"\na/y\ty\n')
        self.assertIn("holdfast history", self.command("get", "a/y", f"--at={first}", status=1))
        self.assertIn("no such key", self.command("history", "a/", status=1))
        short = json.loads(self.command("history", "a/x", "--limit=2", "--keys-only", "--output=json"))
        self.assertEqual((short["count"], short["more"], "value" in short["changes"][0]), (2, True, False))

    def test_pages_continue_at_any_node_while_the_keys_change(self):
        revisions = [self.db.put("b/hot", str(i)) for i in range(5)]
        for query in "key=b/hot", "prefix=b/":
            wanted, seen, cursor = revisions[::-1], [], ""
            for node in self.cluster.nodes * 10:
                page = expect_status(ask(node, "GET", f"/history?{query}&limit=2{cursor}"), 200)
                self.assertEqual(page["revision"], wanted[0])
                seen += [change["revision"] for change in page["changes"]]
                if not page["more"]:
                    break
                revisions.append(self.db.put("b/hot", "later"))
                cursor = f"&cursor={page['cursor']}&consistency=stale"
            self.assertEqual(seen, wanted)
        for path in f"/history?prefix=b{cursor}", f"/kv?prefix=b/{cursor}", "/history", "/history?key=b&prefix=b":
            expect_status(ask(self.node, "GET", path), 400)

    def test_a_time_means_the_last_revision_at_or_before_it(self):
        old = put_later(self.db, "c/k", "old")
        new = put_later(self.db, "c/k", "new")
        changes = self.db.history("c/k")
        for node in self.cluster.nodes:
            with node.client() as db:
                for moment in old.time, new.time - MS, new.time, new.time + 1000 * MS:
                    wanted = next(change for change in changes if change.time <= moment)
                    self.assertEqual(db.get("c/k", at=moment).revision, wanted.revision)
                    self.assertEqual(db.list("c/", at=moment).revision, wanted.revision)
        self.assertEqual(self.db.get("c/k", at="now").text, "new")
        self.assertEqual(self.db.get("c/k", at=old.revision).text, "old")
        self.assertIn(
            f"the latest revision is {new.revision} (", self.command("get", "c/k", f"--at={new.revision + 1}", status=1)
        )
        self.assertIn("an age (15m", self.command("get", "c/k", "--at=yesterday", status=2))
        expect_status(ask(self.node, "GET", "/kv/c/k?at=now&revision=2"), 400)

    def test_compact_asks_and_then_forgets(self):
        self.db.put("d/gone", "secret")
        self.db.put("d/kept", "replaced")
        self.db.delete("d/gone")
        kept = put_later(self.db, "d/kept", "current")
        self.db.put("d/kept", "new")
        before, to = self.db.history(prefix="d/"), f"--to={kept.revision}"

        self.assertIn(f"before revision {kept.revision} (", self.command("compact", to, "--dry-run", "--yes"))
        self.assertIn("--yes", self.command("compact", to, status=2))
        for answer in "n\n", "\n", "\x04":
            status, screen = run_on_terminal("compact", to, *self.flags, typed=answer)
            self.assertEqual(status, 1, screen)
            self.assertRegex(screen, r"(?s)would forget.*\[y/N\].*nothing was changed")
        self.assertEqual(self.db.history(prefix="d/"), before)

        status, screen = run_on_terminal("compact", to, *self.flags, typed="y\n")
        self.assertIn(status, (0, 4), screen)  # 4: the leader has changed
        self.assertEqual(self.db.compact(kept.revision), kept.revision)
        self.assertEqual(self.db.history(prefix="d/"), before[:2])
        self.assertEqual(self.db.history("d/kept"), before[:2])
        self.assertEqual(self.db.history("d/gone"), [])
        self.assertIn("nothing to compact", self.command("compact", "--to=2h"))

        with self.assertRaises(holdfast.Compacted) as caught:
            self.db.get("d/kept", at=HOUR)
        details = caught.exception.details
        self.assertEqual(details["oldest_revision"], kept.revision)
        self.assertEqual(details["oldest_time"], kept.time.isoformat(timespec="milliseconds").replace("+00:00", "Z"))
        self.assertIn(f"{kept.revision} ({details['oldest_time']})", self.command("list", "--at=1h", status=1))
        self.assertGreaterEqual(self.db.get("d/kept", at=kept.time).revision, kept.revision)

    def test_a_line_of_a_script_is_not_taken_for_an_answer(self):
        revision = self.db.put("f/k", "v")
        ran = run("shell", *self.flags, input=f"compact --to={revision}\nyes\n")
        self.assertEqual(ran.returncode, 2, ran)
        self.assertIn("add --yes", ran.stderr)

    def test_delete_has_a_dry_run_and_prints_its_undo_on_a_terminal(self):
        for key in "e/1", "e/2":
            self.db.put(key, "v")
        self.assertEqual(self.command("delete", "--prefix=e/", "--dry-run"), "would delete 2 keys\n")
        self.assertEqual(self.command("delete", "e/1", "--dry-run"), "would delete 1 key\n")
        for path in "/kv?prefix=e/", "/kv?key=e/1", "/kv/e/1":
            expect_status(self.cluster.nodes[0].request("DELETE", path, '{"dry_run":true}'), 400)
        for command, wrong, right in ("get", "to", "at"), ("list", "rev", "at"), ("revert", "at", "to"):
            self.assertIn(f"did you mean --{right}?", run(command, "e/1", f"--{wrong}=2", *self.flags).stderr)
        self.assertEqual(self.db.count("e/"), 2)
        self.assertEqual(run("delete", "e/1", *self.flags).stderr, "")

        for key, words, undo in (
            ("e/2", ["--prefix=e/"], ["--prefix=e/"]),
            ("e/it's $x", ["--prefix=e/it's $"], ["--prefix=e/it's $"]),
            ("-e\n%", ["--", "-e\n%"], ["--percent", "--", "-e%0A%25"]),
        ):
            revision = self.db.put(key, "v")
            status, screen = run_on_terminal("delete", *self.flags, *words)
            self.assertEqual(status, 0, screen)
            printed = shlex.split(re.search("to undo: (.*)", screen)[1])
            self.assertEqual(printed, ["holdfast", "revert", self.flags[0], f"--undo={revision + 1}", *undo])
            reverted = run("revert", "--yes", "--timeout=60s", *printed[2:])
            self.assertIsNotNone(self.db.get(key), reverted)
        self.assertNotIn("undo", run_on_terminal("delete", "--prefix=e/none", *self.flags)[1])


class OneNode(unittest.TestCase):
    def test_the_history_needs_permission_for_all_its_keys(self):
        cluster = Cluster(1, environment=PATIENT)
        cluster.token, cluster.extra = ROOT, ["--auth", f"--root-token-file={root_file(cluster)}"]
        with cluster:
            node = cluster.wait_ready()
            expect_status(
                set_role(node, "app", {"prefix": "app/", "access": "read"}, {"key": "conf", "access": "read"}), 201
            )
            token = {"Authorization": "Bearer " + make_token(node, "app", "app")["token"]}
            expect_status(ask(node, "POST", "/compact", {"to": "now"}), 200)
            for path, status in (
                ("/history?prefix=app/", 200),
                ("/history?key=app/x", 200),
                ("/history?key=conf", 200),
                ("/history?prefix=conf", 403),
                ("/history?prefix=app", 403),
                ("/history?start=app/a&end=app0", 200),
                ("/history?prefix=app&start=app/&end=app0", 200),
                ("/history?start=app/a&end=app1", 403),
                ("/history?start=app/a", 403),
                ("/history?end=app0", 403),
                ("/history?key=conf&start=app/", 400),
                ("/history?key=ready", 403),
                ("/kv/conf?at=1h", 410),
                ("/kv/ready?at=1h", 403),
            ):
                self.assertEqual(ask(node, "GET", path, headers=token).status, status, path)
            for key in "app/a", "app/b", "app/c", "app/d", "secret":
                node.put(key, "1")
            for query, keys in (
                ("start=app/b&end=app/d&limit=1", ["app/c", "app/b"]),
                ("prefix=app/&start=app/d", ["app/d"]),
                ("prefix=app/&end=app/b", ["app/a"]),
                ("start=app/d&end=app/b", []),
            ):
                self.assertEqual([change["key"] for page in pages(node, query) for change in page["changes"]], keys)

    def test_the_audit_log_tells_a_compaction_from_its_dry_run(self):
        cluster = Cluster(1, environment=PATIENT)
        path = os.path.join(cluster.directory, "audit")
        cluster.extra = [f"--audit-log={path}"]
        with cluster, cluster.client() as db:
            revision = db.put("k", "v")
            for dry_run in True, False:
                body = json.dumps({"to": "now", "dry_run": dry_run})
                expect_status(cluster.nodes[0].request("POST", "/compact?timeout=60s", body), 200)
            self.assertEqual(cluster.nodes[0].stop(), 0)
            with open(path, encoding="utf-8") as file:
                lines = [line for line in map(json.loads, file) if line["action"] == "POST /compact"]
            self.assertEqual([(line["to"], line.get("revision")) for line in lines], [("now", None), ("now", revision)])

    def test_a_start_with_a_wrong_clock_spoils_no_later_times(self):
        cluster = Cluster(1)
        faults = disk_faults.Faults(os.path.join(cluster.directory, "faults"))
        self.addCleanup(faults.close)
        cluster.environment = faults.environment()
        with cluster, cluster.client() as db:

            def put_with_clock(offset):
                cluster.wait_ready()
                self.assertEqual(cluster.nodes[0].stop(), 0)
                faults.set(disk_faults.WALL_MS, offset // MS)
                cluster.nodes[0].start()
                db.put("k", str(offset))
                (change,) = db.history("k", limit=1)
                return change

            true = put_with_clock(0 * HOUR)
            ahead = put_with_clock(24 * HOUR)
            self.assertEqual(db.get("k", at="2h").revision, true.revision)
            self.assertLess(put_with_clock(0 * HOUR).time, ahead.time - HOUR)
            with self.assertRaisesRegex(holdfast.Error, "that age is uncertain"):
                db.get("k", at="2h")

    def test_a_long_history_comes_in_bounded_pages(self):
        with Cluster(1, environment=PATIENT) as cluster, cluster.client() as db:
            node = cluster.wait_ready()
            rare = db.put("rare", "1")
            for _ in range(17):  # more than a page examines
                db.put("large", bytes(1 << 20))
            for start in range(0, CHANGES // 2, 1000):
                db.batch(holdfast.op.put(f"many/{start + i:07}", "v") for i in range(1000))
            db.delete_prefix("many/")

            began = time.monotonic()
            found = list(pages(node, "prefix=rare"))
            print(f"a rare prefix: {len(found)} pages in {time.monotonic() - began:.3f} s")
            self.assertEqual((found[0]["count"], found[0]["more"]), (0, True))
            self.assertEqual([change["revision"] for page in found for change in page["changes"]], [rare])
            self.assertEqual([page["count"] for page in pages(node, "key=rare")], [1])
            self.assertEqual(db.request("GET", "/history", key="large")["count"], 1)

            began = time.monotonic()
            lines = run("history", "--prefix=many/", f"--endpoints={node.url}", "--timeout=60s").stdout.splitlines()
            print(f"{len(lines)} changes in {time.monotonic() - began:.3f} s")
            keys = [f"many/{i:07}" for i in reversed(range(CHANGES // 2))]
            self.assertTrue([line.split("\t")[3] for line in lines] == keys + keys)

            # An undo that has nothing to do looks for its revision on all pages.
            flags = "--prefix=rare", "--yes", f"--endpoints={node.url}", "--timeout=60s"
            statuses = [run("revert", f"--undo={revision}", *flags).returncode for revision in (rare, rare, rare + 1)]
            self.assertEqual(statuses, [0, 0, 1])


if __name__ == "__main__":
    main()
