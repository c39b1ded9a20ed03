#!/usr/bin/env python3
"""A mistyped or too short name, or a time outside the history, neither succeeds nor takes more than was meant."""

import base64
import datetime
import os
import subprocess

from support.auth import expect_status
from support.cluster import SharedCluster, ask, holdfast, main
from support.commands import run

FUTURE = "2999-01-01T00:00:00Z"


class Mistyped(SharedCluster):
    def setUp(self):
        self.node = self.cluster.followers()[0]
        self.db = self.enterContext(self.cluster.client())

    def command(self, *words):
        return run(*words, f"--endpoints={self.node.url}", "--timeout=60s", stdin=subprocess.DEVNULL)

    def test_a_queue_needs_a_separator(self):
        self.db.put("email_settings", "keep")
        before = self.db.put("email/1", "job")
        for prefix in b"email", b"email1", "é".encode(), b"":
            for operation in (
                {"type": "pop"},
                {"type": "pop", "to": "taken/", "ttl": "1m"},
                {"type": "append", "value": ""},
            ):
                for name in {"prefix": prefix.decode()}, {"prefix_b64": base64.b64encode(prefix).decode()}:
                    for path, branch in ("/batch", "operations"), ("/batch?wait=1s", "operations"), ("/txn", "then"):
                        body = {branch: [operation | name]}
                        refused = ask(self.node, "POST", path, body, headers={"Holdfast-All-Keys": "true"})
                        self.assertIn("must end in a separator", expect_status(refused, 400)["error"]["message"])
        self.assertEqual(self.db.put("elsewhere", ""), before + 1)
        # A claim's name goes on with the job's whole key, so no other key is taken for one.
        self.assertEqual(self.db.pop("email/", to="taken", ttl=600).claim, "takenemail/1")

    def test_a_revert_to_before_the_first_write_is_refused(self):
        self.db.put("early/a", "1")
        for to in "7d", "2020-01-01T00:00:00Z":
            for keys in {"prefix": "early/"}, {"key": "early/a"}:
                for more, key in ({}, None), ({}, f"{to}-{len(str(keys))}"), ({"dry_run": True}, None):
                    refused = ask(self.node, "POST", "/revert", {"to": to, **keys, **more}, key)
                    self.assertIn("first write", expect_status(refused, 409)["error"]["message"])
            self.assertEqual(self.command("revert", "--prefix=early/", f"--to={to}", "--yes").returncode, 1)
        self.assertEqual(self.db.count("early/"), 1)
        for _ in range(2):
            self.assertEqual(self.command("revert", "--prefix=early/", "--to=1", "--yes").returncode, 0)
        self.assertEqual(self.db.count("early/"), 0)

    def test_a_future_time_is_refused(self):
        first = self.db.put("future/a", "1")
        self.db.put("future/a", "2")
        file = os.path.join(self.cluster.directory, "backup")
        self.assertEqual(self.command("backup", file).returncode, 0)
        for words in (
            ("compact", f"--to={FUTURE}", "--yes"),
            ("revert", "--prefix=future/", f"--to={FUTURE}", "--yes"),
            ("get", "future/a", f"--at={FUTURE}"),
            ("list", "future/", f"--at={FUTURE}"),
            ("export", "future/", f"--at={FUTURE}"),
        ):
            ran = self.command(*words)
            self.assertEqual((ran.returncode, "in the future" in ran.stderr), (1, True), (words, ran.stderr))
        self.assertEqual(self.db.get("future/a", at=first).text, "1")
        self.assertIn("which is after its end", run("export", f"--backup={file}", f"--at={FUTURE}").stderr)
        now = datetime.datetime.now(datetime.UTC).isoformat()
        self.assertEqual(self.command("get", "future/a", f"--at={now}").returncode, 0)

    def test_an_undo_of_keys_that_its_revision_did_not_change_is_refused(self):
        self.db.put("undo/earlier", "1")
        padding = [holdfast.op.put(f"padding/{i}", "x" * 1000) for i in range(1000)]
        mistake = self.db.batch([holdfast.op.put("undo/bad/a", ""), *padding]).revision
        self.db.put("undo/later", "2")
        for name in "undo/mistyped", "undo/earlier", "undo/later":
            for scope in "key", "prefix":
                for dry_run in False, True:
                    refused = ask(self.node, "POST", "/revert", {"undo": mistake, scope: name, "dry_run": dry_run})
                    self.assertIn(f"{mistake} changed no key", expect_status(refused, 404)["error"]["message"])
        for keys, deleted in ({"prefix": "undo/"}, 1), ({"prefix": "undo/"}, 0), ({"key": "undo/bad/a"}, 0):
            done = expect_status(ask(self.node, "POST", "/revert", {"undo": mistake, **keys}), 200)
            self.assertEqual((done["deleted"], done["to"], done["revision"]), (deleted, mistake - 1, mistake + 2))

    def test_a_revert_of_a_prefix_without_a_history_fails(self):
        self.db.put("known/a", "1")
        self.db.put("gone/a", "1")
        self.db.delete("gone/a")
        for prefix, status in ("known/", 0), ("gone/", 0), ("knwon/", 1):
            for flag in "--yes", "--dry-run":
                ran = self.command("revert", f"--prefix={prefix}", "--to=now", flag)
                self.assertEqual((ran.returncode, "no key with this prefix" in ran.stderr), (status, status == 1))

    def test_a_dry_run_has_the_status_of_the_revert(self):
        before = self.db.put("dry/plain", "1")
        self.db.put("dry/plain", "2")
        self.db.put("dry/leased/a", "", ttl=600)
        for keys, status in ("dry/leased/a", 1), ("--prefix=dry/leased/", 1), ("--prefix=dry/", 1), ("dry/plain", 0):
            for flag in "--dry-run", "--yes":
                self.assertEqual(self.command("revert", keys, f"--to={before}", flag).returncode, status, (keys, flag))


if __name__ == "__main__":
    main()
