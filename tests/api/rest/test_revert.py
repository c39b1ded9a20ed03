"""POST /revert and holdfast revert.  The model test covers what a revert does to the keys; test_large_revert.py its
size."""

import concurrent.futures
import itertools
import json
import os
import pty
import subprocess

from support.auth import ROOT, expect_status, make_token, root_file, set_role
from support.cluster import HANG_S, PROGRAM, SharedCluster, ask, holdfast, main, wait_for
from support.commands import run
from support.stand_in import serving


def counts(response):
    return response.put, response.deleted, response.skipped


class Revert(SharedCluster):
    @classmethod
    def start(cls):
        cls.cluster.extra = ("--auth", f"--root-token-file={root_file(cls.cluster)}")
        cls.cluster.token = ROOT
        cls.cluster.start()

    def setUp(self):
        self.db = self.enterContext(self.cluster.client())
        self.prefix = self._testMethodName + "/"
        self.node = self.cluster.followers()[0]
        self.connection = [f"--endpoints={self.node.url}", f"--token-file={root_file(self.cluster)}", "--timeout=60s"]

    def put(self, name, value, **options):
        return self.db.put(self.prefix + name, value, **options)

    def contents(self):
        return {item.key.removeprefix(self.prefix): item.text for item in self.db.list(self.prefix)}

    def post(self, key=None, headers=None, **body):
        return ask(self.node, "POST", "/revert", {"prefix": self.prefix, **body}, key, headers)

    def make_mistakes(self):
        """Returns the revision before them."""
        self.put("deleted", "1")
        self.put("rewritten", "2")
        before = self.put("changed", "3")
        self.db.delete(self.prefix + "deleted")
        self.put("rewritten", "2")
        self.put("changed", "4")
        self.put("created", "5")
        return before

    def test_the_differences_become_one_revision_of_ordinary_events_that_can_be_reverted(self):
        before = self.make_mistakes()
        mistaken, latest = self.contents(), self.db.put("elsewhere", "stays")
        done = self.db.revert(prefix=self.prefix, to=before)
        self.assertEqual((done.revision, done.to, *counts(done)), (latest + 1, before, 2, 1, 0))
        self.assertEqual(self.contents(), {"deleted": "1", "rewritten": "2", "changed": "3"})
        self.assertEqual(self.db.get("elsewhere").text, "stays")
        events = [
            ("put", self.prefix + "changed"),
            ("delete", self.prefix + "created"),
            ("put", self.prefix + "deleted"),
        ]
        self.assertEqual(done.keys, events)
        with self.db.watch("", from_revision=latest + 1) as watch:
            self.assertEqual([(event.type, event.key) for event in watch.next(HANG_S).events], events)
        again = self.db.revert(prefix=self.prefix, to=before)
        self.assertEqual((again.revision, *counts(again)), (done.revision, 0, 0, 0))
        self.db.revert(prefix=self.prefix, to=latest)
        self.assertEqual(self.contents(), mistaken)

    def test_one_key_is_reverted_to_a_time(self):
        key = self.prefix.encode() + b"\0\xff"
        self.db.put(key + b"longer", "1")
        first = self.db.put(key, b"\x80")
        made = expect_status(self.post(to=first, dry_run=True), 200)["time"]
        wait_for(
            "a later millisecond",
            lambda: self.db.put("tick", "") and self.post(to="now", dry_run=True).json()["time"] > made,
        )
        self.db.delete_prefix(self.prefix)
        self.assertEqual(counts(self.db.revert(key, to=made)), (1, 0, 0))
        self.assertEqual([item.value for item in self.db.list(self.prefix)], [b"\x80"])

    def test_a_preview_does_not_enter_the_log(self):
        before = self.make_mistakes()
        mistaken = self.contents()

        def leaves_the_log_alone():  # an election or a lease adds an entry of its own
            leader = self.cluster.wait_leader()
            index = leader.status()["log_last_index"]
            preview = expect_status(self.post("preview", to=before, dry_run=True), 200)
            self.assertEqual((preview["put"], preview["deleted"]), (2, 1))
            return leader.status()["log_last_index"] == index

        wait_for("a preview leaves the log as it is", leaves_the_log_alone)
        self.assertEqual(self.contents(), mistaken)

    def test_it_fails_if_the_keys_changed_after_the_preview(self):
        before = self.make_mistakes()
        for change in (
            lambda: self.put("new", "1"),
            lambda: self.put("changed", "5"),
            lambda: self.put("created", "5", ttl=600),
            lambda: self.db.delete(self.prefix + "rewritten"),
        ):
            preview = self.db.revert(prefix=self.prefix, to=before, dry_run=True)
            change()
            contents = self.contents()
            with self.assertRaisesRegex(holdfast.ConditionFailed, f"changed since revision {preview.revision}"):
                self.db.revert(prefix=self.prefix, to=before, if_unchanged_since=preview.revision)
            self.assertEqual(self.contents(), contents)
        preview = self.db.revert(prefix=self.prefix, to=before, dry_run=True)
        self.db.put("elsewhere", "1")
        self.put("heartbeat", "1", ttl=600)
        self.assertEqual(
            self.db.revert(prefix=self.prefix, to=before, if_unchanged_since=preview.revision).put, preview.put
        )

    def test_locks_are_neither_revived_nor_broken(self):
        with self.db.lock(self.prefix + "old", ttl=600) as old:
            before = self.put("plain", "1")
        with self.db.lock(self.prefix + "new", ttl=600) as new:
            self.put("plain", "2", ttl=600)
            done = self.db.revert(all_keys=True, to=before)
            self.assertEqual(counts(done), (0, 0, 3))
            self.assertCountEqual(done.keys, [("skip", key) for key in (old.key, new.key, self.prefix + "plain")])
            self.assertEqual((self.db.get(old.key), self.db.get(new.key).revision), (None, new.token))

    def test_the_response_names_a_limited_number_of_keys(self):
        before = self.db.put("elsewhere", "1")
        self.db.batch(holdfast.op.put(f"{self.prefix}{i}", "") for i in range(101))
        done = self.db.revert(prefix=self.prefix, to=before)
        self.assertEqual((done.deleted, len(done.keys)), (101, 100))
        self.db.batch(holdfast.op.put(f"{self.prefix}{i}".ljust(8192, "x"), "") for i in range(20))
        done = self.db.revert(prefix=self.prefix, to=before)
        self.assertEqual((done.deleted, len(done.keys)), (20, 6))

    def test_a_retry_gets_the_first_result_even_after_a_compaction(self):
        before = self.make_mistakes()
        first = expect_status(self.post("undo", to=before), 200)
        latest = self.put("changed", "later")
        expect_status(ask(self.node, "POST", "/compact", {"to": "now"}), 200)
        again = self.post("undo", to=before)
        self.assertEqual({**expect_status(again, 200), "time": first["time"]}, first)
        self.assertEqual(again.headers["Idempotency-Replayed"], "true")
        for response in (
            self.post("other", to=before),
            self.post(to=before),
            self.post(to="1h", dry_run=True),
            self.post(to="now", if_unchanged_since=before),
        ):
            error = expect_status(response, 410)["error"]
            self.assertEqual((error["oldest_revision"], error["outcome"]), (latest, "not_applied"))
            self.assertIn(error["oldest_time"], error["message"])
        self.assertEqual(self.contents()["changed"], "later")

    def test_bad_requests_are_explained(self):
        for body, status, words in [
            ({}, 400, '"to"'),
            ({"to": "yesterday"}, 400, "yesterday"),
            ({"to": 1, "key_b64": "AA=="}, 400, "exactly one"),
            ({"to": 1, "if_unchanged_since": 0}, 400, "above 0"),
            ({"undo": 1}, 400, "above 1"),
            ({"undo": "15m"}, 400, '"undo"'),
            ({"undo": 2, "to": 1}, 400, "cannot be combined"),
            ({"undo": 2, "if_unchanged_since": 2}, 400, "cannot be combined"),
            ({"undo": 10**12}, 409, "latest revision"),
            ({"to": 10**12}, 409, "latest revision"),
            ({"to": "now", "if_unchanged_since": 10**12}, 409, "latest revision"),
        ]:
            self.assertIn(words, expect_status(self.post(**body), status)["error"]["message"])

    def test_it_needs_read_and_write_permission_on_the_whole_range(self):
        before, leader = self.make_mistakes(), self.cluster.wait_leader()
        write_only = {"name": "blind", "perm": {"permType": "WRITE", "key": "AA==", "range_end": "AA=="}}
        expect_status(ask(leader, "POST", "/v3/auth/role/add", {"name": "blind"}), 200)
        expect_status(ask(leader, "POST", "/v3/auth/role/grant", write_only), 200)
        set_role(leader, "reader", {"prefix": self.prefix, "access": "read"})
        set_role(
            leader, "part", {"prefix": self.prefix, "access": "read"}, {"prefix": self.prefix + "c", "access": "write"}
        )
        set_role(leader, "owner", {"prefix": self.prefix, "access": "write"})
        for role, status in ("blind", 403), ("reader", 403), ("part", 403), ("owner", 200):
            headers = {"Authorization": "Bearer " + make_token(leader, role, role)["token"]}
            self.cluster.wait_applied()
            for dry_run, target in itertools.product((True, False), ("undo", "to")):
                response = expect_status(self.post(headers=headers, dry_run=dry_run, **{target: before}), status)
                self.assertTrue(status == 200 or "read and write on prefix" in response["error"]["message"], response)
            expect_status(self.post(headers=headers, prefix=None, undo=before), 403)

    # ---- undoing one revision

    def test_an_undo_restores_only_the_keys_of_its_revision_that_have_not_changed_since(self):
        p, op = self.prefix, holdfast.op
        for name in "deleted", "twice", "rewritten", "deleted again", "mended", "other":
            self.put(name, "old")
        self.put("expiring", "old", ttl=600)
        mistake = self.db.batch(
            [op.delete(p + name) for name in ("deleted", "twice", "rewritten", "deleted again", "mended", "expiring")]
            + [op.put(p + "twice", "bad"), op.put(p + "created", "bad"), op.put(p + "leased", "bad", ttl=600)]
        ).revision
        for name in "rewritten", "deleted again", "other", "later":
            self.put(name, "new")
        self.put("mended", "old")
        self.db.delete(p + "deleted again")
        preview = expect_status(self.post(prefix=None, undo=mistake, dry_run=True), 200)
        done = expect_status(self.post(prefix=None, undo=mistake), 200)
        self.assertEqual(done, {**preview, "revision": preview["revision"] + 1})
        self.assertEqual((done["to"], done["put"], done["deleted"], done["skipped"]), (mistake - 1, 2, 1, 4))
        self.assertCountEqual(
            [key["key"].removeprefix(p) for key in done["keys"] if key["action"] == "skip"],
            ["rewritten", "deleted again", "expiring", "leased"],
        )
        old, new = dict.fromkeys(["deleted", "twice", "mended"], "old"), dict.fromkeys(["rewritten", "other"], "new")
        self.assertEqual(self.contents(), {**old, **new, "later": "new", "leased": "bad"})
        self.assertEqual(counts(self.db.revert(all_keys=True, undo=mistake)), (0, 0, 4))

    def test_a_key_or_a_prefix_narrows_an_undo(self):
        mistake = self.db.batch(holdfast.op.put(self.prefix + name, "") for name in ("a", "ab", "b/1", "c")).revision
        self.assertEqual(counts(self.db.revert(self.prefix + "a", undo=mistake)), (0, 1, 0))
        self.assertEqual(counts(self.db.revert(prefix=self.prefix + "b/", undo=mistake)), (0, 1, 0))
        self.assertEqual(sorted(self.contents()), ["ab", "c"])

    def test_a_range_narrows_an_undo(self):
        p = self.prefix
        mistake = self.db.batch(holdfast.op.put(p + name, "") for name in "abcde").revision
        for wrong in (
            {"undo": mistake, "start": ""},
            {"undo": mistake, "end": p},
            {"undo": mistake, "start": p, "end": p},
            {"undo": mistake, "start": p, "prefix": p},
            {"to": mistake - 1, "start": p},
        ):
            expect_status(self.post(**{"prefix": None, **wrong}), 400)
        expect_status(self.post(prefix=None, start=p + "b", end=p + "d", undo=mistake), 200)
        expect_status(self.post(prefix=None, start=p + "e", undo=mistake), 200)
        self.assertEqual(sorted(self.contents()), ["a", "d"])
        expect_status(self.post(prefix=None, start=p + "a0", end=p + "d", undo=mistake), 200)  # already undone
        expect_status(self.post(prefix=None, start=p + "f", undo=mistake), 404)

    def test_an_undo_of_many_keys_succeeds_while_another_client_writes_among_them(self):
        for first in range(0, 8000, 1000):
            self.db.batch(holdfast.op.put(f"{self.prefix}{i}", "old") for i in range(first, first + 1000))
        mistake = self.db.batch([holdfast.op.delete_prefix(self.prefix)]).revision
        self.db.add(self.prefix + "7")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            undo = pool.submit(self.db.revert, prefix=self.prefix, undo=mistake)
            added = 1
            while not undo.done():
                added = self.db.add(self.prefix + "7")
        self.assertEqual(counts(undo.result()), (7999, 0, 1))
        self.assertEqual(self.contents(), {**{str(i): "old" for i in range(8000)}, "7": str(added)})

    def test_an_undo_needs_the_revision_before_its_own(self):
        first, second = self.put("a", "1"), self.put("a", "2")
        self.db.compact(first)
        expect_status(self.post(undo=first), 410)
        self.assertIn("latest revision", expect_status(self.post(undo=second + 1), 409)["error"]["message"])
        expect_status(self.post(undo=second), 200)
        self.assertEqual(self.contents(), {"a": "1"})

    # ---- the command

    def command(self, *words):
        return run("revert", *words, *self.connection, stdin=subprocess.DEVNULL)

    def test_the_command_shows_a_preview_and_changes_nothing_without_consent(self):
        words = (f"--prefix={self.prefix}", f"--to={self.make_mistakes()}")
        self.put("expiring", "6", ttl=600)
        mistaken, p = self.contents(), self.prefix
        self.assertRegex(
            self.command(*words, "--dry-run").stdout,
            rf"^put\t{p}changed\nput\t{p}deleted\ndelete\t{p}created\nskip\t{p}expiring\n"
            r"would revert to revision \d+ \(\S+Z\): put 2, delete 1, skip 1 leased key\n$",
        )
        self.assertEqual(json.loads(self.command(*words, "--dry-run", "--output=json").stdout)["put"], 2)
        refused = self.command(*words)
        self.assertEqual((refused.returncode, "--yes" in refused.stderr), (2, True))
        for wrong in words[:1], words[1:], ("key", *words):
            self.assertEqual(self.command(*wrong, "--yes").returncode, 2)
        self.assertEqual(self.contents(), mistaken)
        self.assertRegex(self.command(p + "created", words[1], "--yes").stdout, r"\nput 0, deleted 1, revision \d+\n$")
        done, again = self.command(*words, "--yes", "--output=json"), self.command(*words)
        self.assertEqual(json.loads(done.stdout)["put"], 2)
        self.assertIn("nothing to revert", again.stdout)
        for incomplete in done, again:
            self.assertEqual((incomplete.returncode, f'"{p}expiring"' in incomplete.stderr), (1, True))
        for key, status, advice in (
            (p + "changed", 0, "^$"),
            (p, 1, "use --prefix"),
            (p + "expiring", 1, "holdfast history KEY"),
        ):
            unchanged = self.command(key, words[1], "--yes")
            self.assertEqual(unchanged.returncode, status, unchanged.stderr)
            self.assertRegex(unchanged.stderr, advice)

    def answer(self, text, meanwhile, *words):
        """Runs the command on a terminal; returns its exit status and what it printed after the question."""
        ours, its = pty.openpty()
        with (
            open(ours, "r+b", buffering=0) as terminal,
            subprocess.Popen(
                ["timeout", str(HANG_S), PROGRAM, "revert", *words, *self.connection],
                stdin=its,
                stdout=its,
                stderr=subprocess.PIPE,
            ) as process,
        ):
            os.close(its)
            question = b"Continue? [y/N] "
            self.assertEqual(process.stderr.read(len(question)), question)
            meanwhile()
            terminal.write(text + b"\n")
            rest = process.stderr.read().decode()
            return process.wait(), rest

    def test_the_command_asks_and_fails_if_the_keys_change_meanwhile(self):
        words = (f"--prefix={self.prefix}", f"--to={self.make_mistakes()}")
        self.assertEqual(self.answer(b"n", lambda: None, *words)[0], 1)
        status, output = self.answer(b"y", lambda: self.put("late", "1"), *words)
        self.assertEqual((status, "--force" in output, self.contents()["changed"]), (1, True, "4"))
        status, output = self.answer(b"y", lambda: self.put("later", "1"), *words, "--force")
        self.assertEqual((status, sorted(self.contents())), (0, ["changed", "deleted", "rewritten"]))
        self.assertIn("to undo: holdfast revert", output)

    def test_the_command_undoes_despite_changes_after_its_preview_and_names_what_it_left_out(self):
        mistake = self.db.batch(holdfast.op.put(self.prefix + name, "bad") for name in "ab").revision
        for wrong in ["--undo=1"], [f"--undo={mistake}", "--to=1"], [f"--undo={mistake}", "--prefix="]:
            self.assertEqual(self.command(*wrong, "--yes").returncode, 2)
        status, output = self.answer(b"y", lambda: self.put("b", "new"), f"--undo={mistake}")
        self.assertEqual((status, self.contents()), (1, {"b": "new"}))
        self.assertIn(f'not reverted: "{self.prefix}b";', output)

    def test_an_undo_may_be_repeated_but_fails_with_keys_that_its_revision_did_not_change(self):
        self.put("earlier", "1")
        revision = self.put("prod/a", "bad")
        self.put("later", "2")
        undo, p, others = f"--undo={revision}", self.prefix, {"earlier": "1", "later": "2"}
        for name in "mistyped", "earlier", "later":
            for keys, text in (f"--prefix={p}{name}", "no key with this prefix"), (p + name, "no key of this"):
                for flag in "--yes", "--dry-run":
                    wrong = self.command(undo, keys, flag)
                    self.assertEqual(wrong.returncode, 1, (keys, flag))
                    self.assertIn(f"revision {revision} changed {text}", wrong.stderr)
        self.assertEqual(self.contents(), others | {"prod/a": "bad"})
        for keys in f"--prefix={p}prod/", f"--prefix={p}", p + "prod/a":
            self.assertEqual((self.command(undo, keys, "--yes").returncode, self.contents()), (0, others), keys)

    def test_a_revert_that_cannot_check_its_keys_fails(self):
        def answer(request):
            if request.path.startswith("/revert"):
                request.rfile.read(int(request.headers["Content-Length"]))
                request.send_response(200)
                request.end_headers()
                request.wfile.write(preview)

        revision = self.db.put("elsewhere", "bad")
        preview = self.post(to=revision, dry_run=True).body
        with serving(0, answer) as port:
            ran = run("revert", f"--to={revision}", "--prefix=p", f"--endpoints=127.0.0.1:{port}", "--timeout=1s")
        self.assertEqual((ran.returncode, ran.stdout), (3, ""))

    def test_delete_prints_an_undo_that_works_when_pasted(self):
        prefix = self.prefix + "it's $HOME/"
        self.db.put(prefix + "a", "old")
        ours, its = pty.openpty()
        with open(ours, "rb"), open(its, "wb") as terminal:
            words = [PROGRAM, "delete", f"--prefix={prefix}", *self.connection]
            advice = subprocess.run(words, stdout=terminal, stderr=subprocess.PIPE, text=True, check=True).stderr
        self.db.put(prefix + "b", "new")
        arguments = advice.strip().removeprefix("to undo: holdfast ")
        subprocess.run(["sh", "-c", f'"$0" {arguments} --yes', PROGRAM], stdout=subprocess.DEVNULL, check=True)
        self.assertEqual([item.text for item in self.db.list(prefix)], ["old", "new"])


if __name__ == "__main__":
    main()
