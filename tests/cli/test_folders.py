"""holdfast push and pull.

HOLDFAST_FOLDER_ROUNDS: how many random folders make the round trip (15).
HOLDFAST_OLD: the program of the last release, for the test against its nodes."""

import base64
import contextlib
import fcntl
import json
import os
import random
import resource
import shutil
import signal
import subprocess
import threading
import unittest
from collections.abc import Callable, Iterator, Mapping
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any

from pulled_files import as_any_user

from support import releases, stand_in
from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import HANG_S, PROGRAM, Cluster, Node, SharedCluster, env_int, main, wait_for
from support.commands import Program, run, run_on_terminal

Ran = subprocess.CompletedProcess[str]
PART_KEYS_MAX, REQUEST_MAX, VALUE_MAX, KEY_MAX = 10_238, 1536 * 1024, 10 << 20, 8192
RECORD = ".holdfast-pulled"


def fill(folder: Path, files: Mapping[Any, bytes]) -> Path:
    folder.mkdir(exist_ok=True)
    for name, content in files.items():
        path = folder / os.fsdecode(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
    return folder


def files_of(folder: Path) -> dict[str, bytes]:
    paths = (Path(above, name) for above, _, names in os.walk(folder) for name in names if name != RECORD)
    return {str(path.relative_to(folder)): path.read_bytes() for path in paths if path.is_file()}


def mode_of(path: Path) -> int:
    return path.stat().st_mode & 0o7777


def paste(command: str, **more: Any) -> Ran:
    path = os.path.dirname(os.path.abspath(PROGRAM)) + os.pathsep + os.environ["PATH"]
    environment = {**os.environ, "PATH": path}
    return subprocess.run(
        ["sh", "-c", command], env=environment, capture_output=True, text=True, timeout=HANG_S, check=False, **more
    )


def undo_of(ran: Ran) -> str:
    return ran.stderr.split("to undo: ")[1].strip()


@contextlib.contextmanager
def proxy(
    node: Node, before_txn: Callable[[], object] = lambda: None, before_answer: Callable[[], object] = lambda: None
) -> Iterator[str]:
    """Passes requests on to the node, and calls the functions on the way.  Yields the flag to use it."""

    def answer(request: BaseHTTPRequestHandler) -> None:
        body = request.rfile.read(int(request.headers.get("Content-Length", 0)))
        if request.path.startswith("/txn"):
            before_txn()
        headers = {name: value for name, value in request.headers.items() if name not in ("Host", "Expect")}
        response = node.request(request.command, request.path, body or None, headers)
        before_answer()
        request.send_response_only(response.status)
        for name, value in response.headers.items():
            if name.lower() not in ("connection", "transfer-encoding"):
                request.send_header(name, value)
        request.send_header("Connection", "close")
        request.end_headers()
        request.wfile.write(response.body)

    with stand_in.serving(0, answer) as port:
        yield f"--endpoints=127.0.0.1:{port}"


class Folders(SharedCluster):
    """Each test has its own prefix, the folder `source`, and a place for the folder `target`."""

    NODES = 1

    def setUp(self) -> None:
        self.node, self.db = self.cluster.nodes[0], self.cluster.client()
        self.addCleanup(self.db.close)
        self.prefix = self._testMethodName + "/"
        self.home = fill(Path(self.cluster.directory, self._testMethodName), {})
        self.source, self.target = fill(self.home / "source", {}), self.home / "target"
        self.where = f"--endpoints={self.node.url}"

    def command(self, *words: object, status: int | None = 0, **more: Any) -> Ran:
        ran: Ran = run(*map(str, words), self.where, "--timeout=60s", **more)
        if status is not None:
            self.assertEqual(ran.returncode, status, ran.stderr)
        return ran

    def push(self, *flags: str, **more: Any) -> Ran:
        return self.command("push", self.source, self.prefix, *flags, **more)

    def pull(self, *flags: str, **more: Any) -> Ran:
        return self.command("pull", self.prefix, self.target, *flags, **more)

    def put(self, keys: Mapping[str, bytes], **more: Any) -> None:
        for name, value in keys.items():
            self.db.put(os.fsencode(self.prefix + name), value, **more)

    def keys(self) -> dict[str, bytes]:
        def field(item: dict[str, str], name: str) -> bytes:
            return item[name].encode() if name in item else base64.b64decode(item[name + "_b64"])

        items = json.loads(self.command("list", self.prefix, "--output=json").stdout)["kvs"]
        return {os.fsdecode(field(item, "key"))[len(self.prefix) :]: field(item, "value") for item in items}

    def revision(self) -> int:
        return int(self.node.status()["revision"])

    def refused(self, command: Callable[..., Ran], cause: str, *flags: str, status: int = 2, **more: Any) -> None:
        def state() -> tuple[int, list[Path], dict[str, bytes]]:
            return self.revision(), sorted(self.home.rglob("*")), files_of(self.target)

        before = state()
        self.assertRegex(command(*flags, status=status, **more).stderr, cause)
        self.assertEqual(state(), before)


class Push(Folders):
    def test_a_push_is_one_revision_and_the_second_is_none(self) -> None:
        files = {"a": b"1\n", "db/host": b"\0\xff", "empty": b""}
        fill(self.source, files)
        revision = self.revision() + 1
        self.assertIn(f"wrote 3, deleted 0, revision {revision}\n", self.push().stdout)
        again = self.push("--delete")
        self.assertEqual((again.stdout, again.stderr), (f"nothing to change, revision {revision}\n", ""))
        self.assertEqual((self.keys(), self.revision()), (files, revision))

    def test_the_printed_command_undoes_it_and_keeps_a_later_change(self) -> None:
        self.prefix = "-it's a $prefix/"
        self.put({"changed": b"old", "deleted": b"old", "other": b"old"})
        fill(self.source, {"changed": b"new", "added": b"new", "other": b"old"})
        undo = undo_of(run("push", self.where, "--delete", "--", self.source, self.prefix))
        self.put({"other": b"later"})
        self.assertEqual(paste(undo + " --yes").returncode, 0)
        run("pull", self.where, "--", self.prefix, self.target)
        self.assertEqual(files_of(self.target), {"changed": b"old", "deleted": b"old", "other": b"later"})

    def test_delete_spares_leased_and_hidden_keys_and_other_prefixes(self) -> None:
        self.put({"gone": b"", "../x": b"", ".env": b"", "sub/.git/x": b""})
        self.put({"leased": b""}, ttl=3600)
        self.db.put(self.prefix[:-1] + "le/x", b"")
        fill(self.source, {"a": b"", ".git/config": b""})
        self.push()
        self.assertIn("gone", self.keys())
        ran = self.command("push", self.source, self.prefix[:-1], "--delete")
        self.assertIn("deleted 2, kept 1 leased key, skipped 1 hidden name", ran.stdout)
        self.assertEqual(set(self.keys()), {"a", ".env", "sub/.git/x", "leased"})
        self.command("get", self.prefix[:-1] + "le/x")
        fill(self.source, {"leased": b"other"})
        self.refused(self.push, "the leased key .*/leased. is in the way", "--delete")

    def test_any_change_of_the_prefix_after_the_comparison_makes_it_fail(self) -> None:
        fill(self.source, {"a": b"new"})

        def swap() -> None:
            self.db.delete(self.prefix + "b")
            self.put({"d": b""})

        changes: list[Callable[[], object]] = [
            lambda: self.put({"b": b"changed"}),
            lambda: self.put({"c": b"added"}),
            lambda: self.db.delete(self.prefix + "c"),
            swap,
        ]
        for change in changes:
            self.put({"a": b"old", "b": b"old"})
            with proxy(self.node, change) as where:
                ran = run("push", self.source, self.prefix, where, "--timeout=60s")
            self.assertEqual((ran.returncode, self.keys()["a"]), (1, b"old"), ran.stderr)
            self.assertIn("meanwhile; nothing was changed", ran.stderr)
        with proxy(self.node, lambda: self.db.put(self.prefix[:-1] + "le", b"")) as where:
            self.assertEqual(run("push", self.source, self.prefix, where, "--timeout=60s").returncode, 0)

    def test_of_two_concurrent_pushes_one_wins_whole(self) -> None:
        for round_ in range(3):
            versions = [{f"{side}{round_}": b"", "shared": side.encode() * (round_ + 1)} for side in "ab"]
            folders = [fill(self.home / f"{round_}-{i}", files) for i, files in enumerate(versions)]
            both_have_compared = threading.Barrier(2, timeout=HANG_S)
            with proxy(self.node, both_have_compared.wait) as where:
                pushes = [
                    subprocess.Popen([PROGRAM, "push", folder, self.prefix, "--delete", where, "--timeout=60s"])
                    for folder in folders
                ]
                statuses = [push.wait(HANG_S) for push in pushes]
            self.assertEqual(sorted(statuses), [0, 1])
            self.assertEqual(self.keys(), versions[statuses.index(0)])

    def test_bad_arguments_change_nothing(self) -> None:
        self.put({"a": b""})
        fill(self.source, {".git/config": b""})
        self.refused(self.push, "has no files", "--delete")
        self.refused(self.push, "--del", "--del")
        self.assertIn("prefix is empty", self.command("push", self.source, "", status=2).stderr)
        self.assertIn("name is empty", self.command("push", "", self.prefix, status=2).stderr)
        self.source /= ".git/config"
        self.refused(self.push, "Not a directory")
        self.source = self.home / "missing"
        self.refused(self.push, "missing/.: No such file")

    def test_what_cannot_be_a_key_is_refused(self) -> None:
        fill(self.source, {"a": b"", ".git/config": b"", "sub/b": b""})
        fill(self.home, {"source2/secret": b""})
        bad = self.source / "sub/bad"
        for target, cause in {
            "../../source2/secret": "leaves the folder",
            str(self.home): "leaves the folder",
            "../.git/config": "hidden file",
            "nothing": "link to nothing",
            "bad": "levels of symbolic links|loop",
            "..": "folder that contains it",
            ".": "folder that contains it",
        }.items():
            bad.symlink_to(target)
            self.refused(self.push, f"sub/bad.*({cause})")
            bad.unlink()
        os.mkfifo(bad)
        self.refused(self.push, "sub/bad.: it is a pipe")

    def test_missing_permissions_change_nothing(self) -> None:
        fill(self.source, {"a": b"new", "sub/b": b"new"})
        for path in self.source / "sub/b", self.source / "sub":
            path.chmod(0)
            self.refused(self.push, "Permission denied", preexec_fn=as_any_user)
            path.chmod(0o700)
        self.push()
        self.put({"z/extra": b""})
        self.pull()
        self.push("--delete")
        fill(self.target, {"a": b"old", "sub/b": b"old"})
        for name, cause in ("sub", "cannot write .*sub/b"), ("z", "cannot delete .*z/extra"):
            (self.target / name).chmod(0o500)
            self.refused(self.pull, cause + ".: Permission denied; nothing was", "--delete", preexec_fn=as_any_user)
            (self.target / name).chmod(0o700)

    def test_a_config_map_is_pushed_through_its_links(self) -> None:
        fill(self.source / "..2027_01_05_10_00_00.1", {"a": b"1", "sub/b": b"2"})
        (self.source / "..data").symlink_to("..2027_01_05_10_00_00.1")
        for name in "a", "sub":
            (self.source / name).symlink_to("..data/" + name)
        (self.home / "link").symlink_to(self.source)
        self.command("push", self.home / "link", self.prefix)
        self.assertEqual(self.keys(), {"a": b"1", "sub/b": b"2"})

    def test_a_key_in_the_way_of_a_file_needs_delete(self) -> None:
        for key, file in ("a", "a/b"), ("c/d", "c"):
            self.put({key: b""})
            fill(self.source, {file: b""})
            self.refused(self.push, f"the key .*/{key}. is in the way .*--delete")
            self.push("--delete", "--yes")
        self.assertEqual(set(self.keys()), {"a/b", "c"})


class Pull(Folders):
    def test_files_are_private_unless_permissions_are_given(self) -> None:
        self.put({"sub/a": b"1"})
        paths = self.target, self.target / "sub", self.target / "sub/a"
        self.pull(umask=0)
        self.assertEqual([mode_of(path) for path in paths], [0o700, 0o700, 0o600])
        self.assertIn("permissions: 600, then 640", self.pull("--permissions=640", "--dry-run", "--diff").stdout)
        self.pull("--permissions=640")
        self.assertEqual([mode_of(path) for path in paths], [0o700, 0o700, 0o640])
        self.pull("--check")
        shutil.rmtree(self.target)
        self.pull("--permissions=0644", umask=0o77)
        self.assertEqual([mode_of(path) for path in paths], [0o755, 0o755, 0o644])
        for good in "400", "777":
            self.pull("--permissions=" + good)
        for bad in "377", "1000", "648", "", "u+r":
            self.refused(self.pull, "from 400 to 777", "--permissions=" + bad)

    def test_a_file_is_replaced_and_not_rewritten(self) -> None:
        self.put({"same": b"1", "other": b"new"})
        fill(self.target, {"same": b"1", "other": b"old"})
        inode = (self.target / "same").stat().st_ino
        with (self.target / "other").open("rb") as reader:
            self.pull()
            self.assertEqual(reader.read(), b"old")
        self.assertEqual(files_of(self.target), {"same": b"1", "other": b"new"})
        self.assertEqual((self.target / "same").stat().st_ino, inode)

    def test_an_earlier_revision_can_be_pulled(self) -> None:
        self.put({"a": b"old"})
        revision = self.revision()
        self.put({"a": b"new"})
        self.pull(f"--at={revision}")
        self.assertEqual(files_of(self.target), {"a": b"old"})

    def test_delete_spares_what_a_push_skips_or_cannot_restore(self) -> None:
        self.put({"a": b"", ".git/config": b"key"})
        fill(self.home, {"outside/x": b""})
        self.put({"old/deep/x": b"", "kept/x": b""})
        self.pull()
        self.db.delete(self.prefix + "old/deep/x")
        self.db.delete(self.prefix + "kept/x")
        fill(self.target, {".git/config": b"file", "kept/.keep": b""})
        (self.target / "empty").mkdir()
        (self.target / "link").symlink_to("../outside")
        os.mkfifo(self.target / "pipe")
        self.assertIn("nothing to change", self.pull().stdout)
        self.assertIn("deleted 2, kept 3 ", self.pull("--delete").stdout)
        self.assertEqual(sorted(os.listdir(self.target)), [".git", RECORD, "a", "empty", "kept", "link", "pipe"])
        self.assertEqual(files_of(self.target), {".git/config": b"file", "a": b"", "kept/.keep": b""})
        self.assertTrue((self.home / "outside/x").exists())

    def test_a_mistyped_prefix_deletes_nothing(self) -> None:
        fill(self.target, {"a": b""})
        self.refused(self.pull, "no key has the prefix", "--delete", status=1)
        self.put({".hidden": b""})
        self.refused(self.pull, "no key without a hidden name", "--delete", status=1)
        self.assertIn("prefix is empty", self.command("pull", "", self.target, "--delete", status=2).stderr)

    def test_keys_that_cannot_be_files_are_refused(self) -> None:
        self.put({"a": b"", "a-": b""})
        for name, cause in {
            "../x": r'"\.\."',
            "x/../../y": r'"\.\."',
            "./x": r'"\."',
            "/x": "two slashes",
            "x//y": "two slashes",
            "x/": "ends with a slash",
            "": "ends with a slash",
            "x\0y": "NUL",
            "a/b": "cannot both be files",
        }.items():
            self.put({name: b""})
            self.refused(self.pull, cause)
            self.db.delete(self.prefix + name)

    def test_no_link_in_the_folder_is_followed(self) -> None:
        self.put({"a": b"new", "sub/b": b"new"})
        outside = fill(self.home / "outside", {"b": b"old"})
        self.target.mkdir()
        for name, to in ("a", outside / "b"), ("sub", outside):
            (self.target / name).symlink_to(to)
            self.refused(self.pull, f"the link .*target/{name}. is in the way", "--delete")
            (self.target / name).unlink()
        self.assertEqual(files_of(outside), {"b": b"old"})

    def test_a_file_or_folder_in_the_way_needs_delete(self) -> None:
        keys = {"was-file/x": b"1", "was-folder": b"2"}
        self.put({"was-folder/deep/x": b"", "was-file": b""})
        self.pull()
        self.db.delete_prefix(self.prefix)
        self.put({"was-folder": b"2"})
        fill(self.target, {"was-folder/.keep": b""})
        (self.target / "was-folder/empty/empty").mkdir(parents=True)
        self.refused(self.pull, "the folder .* is in the way .*--delete")
        self.refused(self.pull, "the hidden file .*keep. is in the way", "--delete")
        (self.target / "was-folder/.keep").unlink()
        self.put(keys)
        self.refused(self.pull, "the file .*was-file. is in the way .*--delete")
        self.pull("--delete")
        self.assertEqual(files_of(self.target), keys)

    def test_a_bad_folder_is_named(self) -> None:
        self.put({"a": b""})
        self.target = fill(self.home, {"file": b""}) / "file"
        self.refused(self.pull, "Not a directory")
        self.target = self.home / "missing/target"
        self.refused(self.pull, "the folder above it does not exist")

    def test_a_failed_write_changes_nothing(self) -> None:
        def limit_file_size() -> None:
            signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
            resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))

        self.put({"a": b"new", "sub/large": bytes(1001)})
        self.refused(self.pull, "sub/large.: File too large; nothing", preexec_fn=limit_file_size)
        fill(self.target, {"a": b"old", "extra": b""})
        self.refused(self.pull, "sub/large.: File too large; nothing", "--delete", preexec_fn=limit_file_size)

    def test_a_signal_leaves_all_files_or_none(self) -> None:
        files = {str(i): b"new" for i in range(1000)}
        fill(self.source, files)
        self.push()
        self.target.mkdir()
        with subprocess.Popen([PROGRAM, "pull", self.prefix, self.target, self.where, "--timeout=60s"]) as pull:
            wait_for("the pull writes", lambda: os.listdir(self.target), every=0.001)
            pull.terminate()
        self.assertIn(pull.returncode, (0, -signal.SIGTERM))
        self.assertIn(files_of(self.target), ({}, files))
        self.pull()
        self.assertEqual(files_of(self.target), files)

    def test_the_next_pull_removes_the_files_of_a_killed_one(self) -> None:
        files = {f"sub/{i}": b"secret" for i in range(1000)}
        fill(self.source, files)
        self.push()
        while not any("/.holdfast-" in name for name in files_of(self.target)):
            shutil.rmtree(self.target, ignore_errors=True)
            (self.target / "sub").mkdir(parents=True)
            with subprocess.Popen([PROGRAM, "pull", self.prefix, self.target, self.where, "--timeout=60s"]) as pull:
                wait_for("the pull writes", lambda: os.listdir(self.target / "sub"), every=0.001)
                pull.kill()
        left = files_of(fill(self.target, {".holdfast-mine": b""}))
        shutil.rmtree(self.source)
        fill(self.source, {"sub": b"now a file"})
        self.push("--delete", "--yes")
        self.pull("--delete", "--dry-run")
        self.assertEqual(files_of(self.target), left)
        self.pull("--delete", "--yes")
        self.assertEqual(files_of(self.target), {"sub": b"now a file", ".holdfast-mine": b""})

    def test_a_slow_pull_does_not_undo_a_later_one(self) -> None:
        def begin(where: str) -> Program:
            program = Program(None, PROGRAM, "pull", self.prefix, self.target, where, "--timeout=10m")
            self.addCleanup(program.end)
            return program

        self.put({"a": b"old"})
        self.target.mkdir()
        has_read, may_continue = threading.Event(), threading.Event()
        with proxy(self.node, before_answer=lambda: (has_read.set(), may_continue.wait(HANG_S))) as where:
            slow = begin(where)
            self.assertTrue(has_read.wait(HANG_S))
            self.put({"a": b"new"})
            later = begin(self.where)
            wait_for("the later pull waits or ends", lambda: later.lines)
            may_continue.set()
            self.assertEqual((slow.wait_end(), later.wait_end()), (0, 0))
        self.assertEqual(files_of(self.target), {"a": b"new"})

    def test_a_locked_folder_delays_no_preview_and_no_pull_for_ever(self) -> None:
        self.put({"a": b""})
        folder = os.open(fill(self.target, {}), os.O_RDONLY)
        self.addCleanup(os.close, folder)
        fcntl.flock(folder, fcntl.LOCK_EX)
        self.pull("--dry-run")
        ran = run("pull", self.prefix, self.target, self.where, "--timeout=100ms")
        self.assertEqual((ran.returncode, files_of(self.target)), (1, {}))
        self.assertIn("still locked", ran.stderr)


class Both(Folders):
    def test_delete_empties_an_unrelated_target_only_with_yes(self) -> None:
        self.put({"prod/a": b"secret"})
        fill(self.source, {"a": b"2"})
        for flags in [], ["--dry-run"]:
            self.refused(self.push, "no name in common .* add --yes", "--delete", *flags)
        preview = self.push("--delete", "--dry-run", "--diff", status=2)
        self.assertIn(f"delete\t{self.prefix}prod/a\n", preview.stdout)
        self.assertNotIn("secret", preview.stdout + preview.stderr)
        for command in self.push, self.pull:
            self.assertNotIn("secret", command("--delete", "--dry-run", "--diff", "--yes").stdout)
        self.assertNotIn("secret", self.pull("--dry-run", "--diff").stdout)
        self.push("--delete", "--yes")
        self.pull("--delete", "--yes")
        self.assertEqual((self.keys(), files_of(self.target)), ({"a": b"2"}, {"a": b"2"}))
        (self.source / "a").unlink()
        self.push("--delete", "--yes")
        self.pull("--delete", "--yes")
        self.assertEqual((self.keys(), files_of(self.target)), ({}, {}))

    def test_a_dry_run_is_a_diff_and_check_names_the_differences(self) -> None:
        lines = b"".join(b"%d\n" % i for i in range(20))
        self.put({"changed": lines, "deleted": b"x\n", "binary": b"\0"})
        fill(self.source, {"changed": lines.replace(b"19", b"\x1b[2J"), "add\x1bed": b"y", "binary": b"\0\0"})
        revision, keys = self.revision(), self.prefix
        self.assertEqual(
            self.command("push", "source", keys, "--delete", "--dry-run", "--diff", cwd=self.home).stdout,
            '--- /dev/null\n+++ "source/add\\x1bed"\n@@ -0,0 +1,1 @@\n+y\n\\ No newline at end of file\n'
            f"--- {keys}binary\n+++ source/binary\nbinary: 1 B, then 2 B\n"
            f"--- {keys}changed\n+++ source/changed\n@@ -17,4 +17,4 @@\n 16\n 17\n 18\n-19\n+\\x1b[2J\n"
            f"--- {keys}deleted\n+++ /dev/null\n"
            f"would write 3, delete 1, revision {revision}\n",
        )
        without_diff = self.push("--dry-run", "--diff", env={**os.environ, "PATH": str(self.home)})
        self.assertIn("@@ -1,20 +1,20 @@\n-0\n", without_diff.stdout)
        self.assertIn(f"change\t{keys}changed\nwould", self.push("--check", status=1).stdout)
        self.assertIn("+19\n", self.command("pull", keys, self.source, "--diff", "--check", status=1).stdout)
        self.pull("--dry-run")
        self.assertEqual((self.revision(), self.target.exists()), (revision, False))
        self.push()
        self.push("--check")
        self.push("--check", "--delete", status=1)

    def test_json_names_each_change(self) -> None:
        self.put({"b": b"old", "c": b""})
        fill(self.source, {b"a\xff": b"", "b": b"new", ".git": b""})
        report = json.loads(self.push("--delete", "--output=json").stdout)
        self.assertIn(f"--undo={self.revision()} --prefix={self.prefix}", report.pop("undo"))
        changes = [
            {"action": "add", "name_b64": "Yf8="},
            {"action": "change", "name": "b"},
            {"action": "delete", "name": "c"},
        ]
        counts = {"written": 2, "deleted": 1, "kept": 0, "hidden": 1}
        self.assertEqual(report, {"changes": changes, **counts, "dry_run": False, "revision": self.revision()})
        self.assertTrue(json.loads(self.pull("--check", "--output=json", status=1).stdout)["dry_run"])

    def test_push_and_pull_give_the_same_bytes_for_any_names_and_contents(self) -> None:
        """Each round starts from the last one, so files also become folders, and folders files."""
        parts = [b"a", b"a-", b"a.", b"a0", b"-", b" ", b"\n", b"%2f", b"*", b"\\", b"\xff", "é".encode(), b"x" * 255]

        def part() -> bytes:
            arbitrary = bytes(byte for byte in random.randbytes(random.randint(1, 40)) if byte not in b"\0/")
            return random.choice([random.choice(parts), random.choice(parts), arbitrary.lstrip(b".") or b"a"])

        for _ in range(env_int("HOLDFAST_FOLDER_ROUNDS", 15)):
            names = {b"/".join(part() for _ in range(random.randint(1, 3))) for _ in range(random.randint(1, 40))}
            files = {
                os.fsdecode(name): random.choice([b"", b"\r\n", name, random.randbytes(random.randrange(30_000))])
                for name in sorted(names)
                if not any(other.startswith(name + b"/") for other in names)
            }
            shutil.rmtree(self.source)
            fill(self.source, files)
            for flags in [], ["--diff"]:
                preview = self.push("--delete", "--yes", "--dry-run", *flags)
                self.assertNotRegex(preview.stdout, r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
            self.push("--delete", "--yes")
            self.pull("--delete", "--yes")
            self.assertEqual(self.keys(), files)
            self.assertEqual(files_of(self.target), files)
            self.command("push", self.target, self.prefix, "--delete", "--yes", "--check")
            self.command("pull", self.prefix, self.source, "--delete", "--yes", "--check")

    def test_a_terminal_shows_progress(self) -> None:
        fill(self.source, {"a": b""})
        self.assertIn("\rpushing: ", run_on_terminal("push", self.source, self.prefix, self.where)[1])
        self.assertIn("\rwriting: ", run_on_terminal("pull", self.prefix, self.target, self.where)[1])

    @unittest.skipUnless(shutil.which("jq"), "needs jq")
    def test_import_prints_the_command_for_an_export_of_consul(self) -> None:
        values = {"folder/": "", "folder/a": "/wA=", "empty": "", "null": None}
        items = [{"key": self.prefix + name, "flags": 0, "value": value} for name, value in values.items()]
        path = self.home / "from consul.json"
        for indent in "\t", None:
            path.write_text(json.dumps(items, indent=indent))
            message, command = self.command("import", path, status=65).stderr.splitlines()
            self.assertRegex(message, "is a JSON array.*Move from Consul")
        self.assertEqual(paste(command).returncode, 0)
        self.assertEqual(self.keys(), {"folder/a": b"\xff\0", "empty": b"", "null": b""})
        self.assertIn("consul kv export | jq", self.command("import", "-", input="[]", status=65).stderr)
        self.assertNotIn("Consul", self.command("import", "-", input="[section]\n", status=65).stderr)


class Limits(Folders):
    def test_a_preview_refuses_exactly_what_a_quota_refuses(self) -> None:
        def judge(files: Mapping[str, bytes], warning: str) -> None:
            shutil.rmtree(self.source)
            fill(self.source, files)
            for flag, status in ("--dry-run", 1 if warning else 0), ("--check", 1):
                self.assertRegex(self.push("--delete", flag, status=status).stderr, warning or "^$")
            self.assertEqual(self.push("--delete", status=None).returncode != 0, warning != "")

        size = 2 * (len(self.prefix + "in/a") + 80) + 10
        wait_for("the cluster has the newest version", lambda: self.node.status()["cluster_version"] >= 3)
        self.command("quota", "set", self.prefix + "in/", "--keys=2", f"--bytes={size}")
        judge({"in/a": b"", "in/b": b"", "out": b"x" * 1000}, "")
        judge({"in/a": b"", "in/c": b"x" * 10}, "")
        judge({"in/a": b"x", "in/c": b"x" * 10}, f'quota of ".*/in/": {size + 1} bytes, and the limit is {size}')
        self.command("quota", "delete", self.prefix + "in/")
        self.command("quota", "set", self.prefix[:-1], "--keys=1")
        judge({"in/a": b"", "d": b""}, "")
        judge({"in/a": b"", "d": b"", "e": b""}, "3 keys, and the limit is 1")

    def test_the_keys_of_one_transaction(self) -> None:
        files = {f"{i // 100}/{i}": b"%d" % i for i in range(PART_KEYS_MAX + 1)}
        fill(self.source, files)
        self.refused(self.push, "10239 keys.*--in-parts")
        self.assertIn("needs --in-parts", self.push("--dry-run", status=1).stderr)
        revision = self.revision()
        pushed = self.push("--in-parts")
        self.assertIn("also reverts later changes", pushed.stderr)
        undo = undo_of(pushed)
        self.assertEqual((self.keys(), self.revision()), (files, revision + 2))
        self.assertEqual((paste(undo + " --yes").returncode, self.keys()), (0, {}))
        (self.source / "0/0").unlink()
        self.assertEqual(self.push("--dry-run").stderr, "")
        self.push()
        self.assertEqual(self.revision(), revision + 4)
        self.command("pull", self.prefix, self.source, "--delete", "--check")

    def test_the_size_of_a_file(self) -> None:
        largest = REQUEST_MAX - len(self.prefix + "z") - 2 * len(self.prefix)
        for files in {"z": bytes(largest + 1)}, {"a": b""}:
            fill(self.source, files)
            self.refused(self.push, "source/z.*too large for the nodes' --max-request-size")
            self.refused(self.push, "source/z.*too large for the nodes' --max-request-size", "--in-parts")
        fill(self.source, {"z": bytes(VALUE_MAX + 1)})
        self.refused(self.push, "source/z.*too large", "--dry-run")
        fill(self.source, {"z": bytes(VALUE_MAX)})
        self.assertIn("needs --in-parts", self.push("--dry-run", status=1).stderr)
        fill(self.source, {"z": bytes(largest)})
        self.refused(self.push, "too large for one transaction.*--in-parts")
        self.push("--in-parts")
        self.pull()
        self.assertEqual(files_of(self.target), files_of(self.source))

    def test_a_change_between_two_parts_stops_the_push(self) -> None:
        def interfere_after_the_first_part() -> None:
            if set(self.keys()) == {"a"}:
                self.put({"other": b""})

        fill(self.source, dict.fromkeys("abc", b"x" * (1 << 20)))
        with proxy(self.node, interfere_after_the_first_part) as where:
            ran = run("push", self.source, self.prefix, "--in-parts", where, "--timeout=60s")
        self.assertEqual((ran.returncode, set(self.keys())), (1, {"a", "other"}))
        self.assertIn("applied 1 of 3 changes; push again", ran.stderr)
        self.assertIn("--undo=", undo_of(ran))
        self.assertNotIn("later changes", ran.stderr)
        self.push("--in-parts", "--delete")
        self.assertEqual(set(self.keys()), set("abc"))

    def test_the_length_of_a_name(self) -> None:
        longest = "/".join(["x" * 255] * 16)
        for name, cause in ("y" * 256, "longer than 255"), (longest[:-1] + "/y", "longer than 4095"):
            self.put({name: b""})
            self.refused(self.pull, cause)
            self.db.delete(self.prefix + name)
        self.put({longest: b"1"})
        self.addCleanup(paste, "rm -rf target", cwd=self.home)
        self.pull()
        self.command("push", self.target, self.prefix, "--delete", "--check")
        lengthen = f"find target -type f -name 'x*' -execdir sh -c 'mv x* y && mkdir {'x' * 254} && mv y x*' ';'"
        self.assertEqual(paste(lengthen, cwd=self.home).returncode, 0)
        self.assertIn("longer than 4095", self.command("push", self.target, self.prefix, status=2).stderr)

    def test_the_length_of_a_key(self) -> None:
        self.prefix = "p" * (KEY_MAX - 2) + "/"
        fill(self.source, {"a": b""})
        self.push()
        fill(self.source, {"ab": b""})
        self.refused(self.push, "source/ab. would be longer than 8192")


class OtherClusters(unittest.TestCase):
    def round_trip(self, cluster: Cluster, *flags: str) -> str:
        """Pushes twice, undoes the second push, and pulls.  Returns the command that undid it."""
        flags += (releases.endpoints(cluster), "--timeout=60s")
        source, target = Path(cluster.directory, "source"), Path(cluster.directory, "target")
        first = {"a": b"\xff" * 100_000, "sub/b": b""}
        for files in first, {"a": b"2", "c": b""}:
            shutil.rmtree(source, ignore_errors=True)
            pushed = run("push", fill(source, files), "app", "--delete", *flags)
            self.assertEqual(pushed.returncode, 0, pushed.stderr)
        undone = paste(undo_of(pushed) + " --yes")
        self.assertEqual(undone.returncode, 0, undone.stderr)
        self.assertEqual(run("pull", "app", target, *flags).returncode, 0)
        self.assertEqual(files_of(target), first)
        return undo_of(pushed)

    def test_a_token_needs_only_the_prefix(self) -> None:
        cluster = Cluster(1)
        cluster.token, cluster.extra = ROOT, ("--auth", f"--root-token-file={root_file(cluster)}")
        with cluster:
            node = cluster.wait_ready()
            for name, access in ("writer", "write"), ("reader", "read"):
                set_role(node, name, {"prefix": "app/", "access": access})
                Path(cluster.directory, name).touch(0o600)
                Path(cluster.directory, name).write_text(make_token(node, name, name)["token"])
            self.assertIn("--undo=", self.round_trip(cluster, f"--token-file={cluster.directory}/writer"))
            push = "push", f"{cluster.directory}/source", "app", releases.endpoints(cluster)
            as_reader = f"--token-file={cluster.directory}/reader"
            self.assertEqual([run(*push, as_reader, *more).returncode for more in (["--dry-run"], [])], [0, 2])

    @unittest.skipUnless(os.environ.get("HOLDFAST_OLD"), "needs the last release")
    def test_nodes_of_the_last_release_serve_both_commands(self) -> None:
        cluster = Cluster(1)
        self.addCleanup(cluster.close)
        releases.start(cluster.nodes[0], os.environ["HOLDFAST_OLD"])
        cluster.wait_ready()
        self.assertIn("--undo=", self.round_trip(cluster))

    def test_a_cluster_at_version_2_is_offered_a_plain_revert(self) -> None:
        with releases.at_version_2() as cluster:
            self.assertEqual(cluster.nodes[0].request("DELETE", "/kv?prefix=app/").status, 200)
            self.assertIn("--to=", self.round_trip(cluster, f"--token-file={root_file(cluster)}"))


if __name__ == "__main__":
    main()
