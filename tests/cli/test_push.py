"""A push stores one state of a folder or nothing, says what it leaves out, and shows values only when asked."""

import json
import os
import shutil
from collections.abc import Callable, Mapping

from test_folders import Folders, fill, proxy

from support.cluster import main, wait_for
from support.commands import run, run_on_terminal

LARGE = 900_000  # Two values of this size do not fit into one request.


class OneState(Folders):
    def push_during(self, change: Callable[[], object]) -> tuple[int, str]:
        """The change happens once the push has read the files, while it waits for the keys."""
        pending = [change]
        with proxy(self.node, before_answer=lambda: pending and pending.pop()()) as where:
            ran = run("push", self.source, self.prefix, where, "--timeout=60s")
        return ran.returncode, ran.stderr

    def test_any_change_of_the_folder_while_it_is_read_stores_nothing(self) -> None:
        file, link = self.source / "a/deep/file", self.source / "..data"

        def rewrite_and_keep_size_and_time() -> None:
            before = file.stat()

            def has_new_time_of_change() -> bool:
                file.write_bytes(b"2")
                os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
                return file.stat().st_ctime_ns != before.st_ctime_ns

            wait_for("the clock of the file system ticks", has_new_time_of_change)

        def switch_link() -> None:
            link.unlink()
            link.symlink_to("..2")

        def replace_folder() -> None:
            shutil.copytree(self.source.rename(self.home / "old"), self.source, symlinks=True)

        changes: list[tuple[Callable[[], object], str]] = [
            (lambda: file.write_bytes(b"longer"), "a/deep/file"),
            (rewrite_and_keep_size_and_time, "a/deep/file"),
            (lambda: (self.source / "..2/linked").rename(file), "a/deep/file"),
            (file.unlink, "a/deep/file"),
            (lambda: fill(self.source, {"a/deep/new": b""}), "a/deep/new"),
            (switch_link, "linked"),
            (replace_folder, ""),
        ]
        for change, name in changes:
            with self.subTest(change=change, name=name):
                shutil.rmtree(self.source)
                fill(self.source, {"a/deep/file": b"1", "b/file": b"1", "..1/linked": b"1", "..2/linked": b"2"})
                link.symlink_to("..1")
                (self.source / "linked").symlink_to("..data/linked")
                status, message = self.push_during(change)
                self.assertEqual((status, self.keys()), (2, {}))
                self.assertRegex(message, f'source/{name}[^"]*" changed while the folder was being read')

    def test_a_change_of_hidden_files_does_not_count(self) -> None:
        fill(self.source, {"a": b"1", ".git/index": b""})
        self.assertEqual(self.push_during(lambda: fill(self.source, {".git/index": b"2", ".a.swp": b""}))[0], 0)


class Quotas(Folders):
    ENVIRONMENT = Folders.ENVIRONMENT | {"HOLDFAST_QUOTA": "16MiB"}

    def setUp(self) -> None:
        super().setUp()
        wait_for("the cluster has the newest version", lambda: self.node.status()["cluster_version"] >= 3)

    def replace(self, sizes: Mapping[str, int], refusal: str = "") -> None:
        """The preview and the push agree, and the push stores all or nothing."""
        files = {name: b"x" * size for name, size in sizes.items()}
        shutil.rmtree(self.source)
        fill(self.source, files)
        expected = self.keys() if refusal else files
        for flags in ["--dry-run"], []:
            ran = self.push("--delete", "--yes", "--in-parts", *flags, status=1 if refusal else 0)
            self.assertRegex(ran.stderr, refusal or "^$|to undo")
        self.assertTrue(self.keys() == expected)

    def charge(self, *sizes: int) -> int:
        return sum(len(self.prefix + "a") + size + 80 for size in sizes)

    def test_parts_fit_a_quota_exactly_if_their_result_does(self) -> None:
        self.command("quota", "set", self.prefix, "--keys=4", f"--bytes={self.charge(LARGE, LARGE, 0, 0)}")
        self.replace({"w": 0, "x": 0, "y": LARGE, "z": LARGE})
        self.replace({"w": LARGE, "x": LARGE, "y": 0, "z": 0})
        self.replace({"a": LARGE, "b": LARGE, "c": 0, "d": 0})
        self.replace({"e": LARGE, "f": LARGE, "g": 0, "h": 1}, "bytes, and the limit is")
        self.replace({"e": LARGE, "f": LARGE - 1000, "g": 0, "h": 0, "i": 0}, "5 keys, and the limit is 4")

    def test_above_a_quota_only_one_transaction_may_add_keys(self) -> None:
        self.replace({"a": LARGE, "b": LARGE, "c": LARGE})
        self.command("quota", "set", self.prefix, "--keys=1")
        self.replace({"d": LARGE, "e": LARGE}, "2 keys, and the limit is 1")
        self.replace({"a": LARGE - 1, "b": LARGE - 1, "c": LARGE - 1})
        self.replace({"d": 0, "e": 0})

    def test_parts_do_not_begin_what_the_quota_of_the_cluster_would_stop(self) -> None:
        wait_for("the quota applies", lambda: self.node.status()["space"]["quota_bytes"])
        self.replace({str(i): LARGE for i in range(19)}, "the quota of the cluster: .* limit is 16777216")


class Output(Folders):
    def test_hidden_names_and_executable_files_are_named(self) -> None:
        fill(self.source, {".env": b"secret"})
        self.assertEqual(self.push().stderr, f'holdfast: a push leaves out 1 hidden name: "{self.source}/.env"\n')
        fill(self.source, {"sub/.git/config": b"", "sub/hook": b"", "plain": b""})
        (self.source / "sub/hook").chmod(0o700)
        for flags in ["--dry-run"], ["--output=json"], []:
            message = self.push(*flags).stderr
            self.assertIn(f'2 hidden names: "{self.source}/.env", "{self.source}/sub/.git"\n', message)
            self.assertIn(f'the executable bit of 1 file: "{self.source}/sub/hook"\n', message)

    def test_twenty_names_are_shown(self) -> None:
        fill(self.source, {f".{i}": b"" for i in range(10, 30)})
        self.assertRegex(self.push().stderr, r'/\.29"\n$')
        fill(self.source, {".30": b""})
        self.assertRegex(self.push().stderr, r'21 hidden names: .*/\.29" and 1 more\n$')

    def test_the_record_of_a_pull_is_ignored_silently(self) -> None:
        fill(self.source, {"a": b"", ".holdfast-pulled": b"", "sub/.holdfast-pulled": b""})
        ran = self.push("--output=json")
        self.assertEqual((json.loads(ran.stdout)["hidden"], ran.stderr, self.keys()), (0, "", {"a": b""}))

    def test_a_preview_shows_values_only_on_a_terminal_or_with_diff(self) -> None:
        self.put({"password": b"saved\n"})
        self.command("pull", self.prefix, self.source)
        self.put({"password": b"stored\n"})
        for words in ("push", str(self.source), self.prefix), ("pull", self.prefix, str(self.source)):
            for flag in "--dry-run", "--check":
                ran = self.command(*words, flag, status=None)
                self.assertRegex(ran.stdout + ran.stderr, r"^change\t\S+/password\nwould write 1, [\w ,]+\n$")
                self.assertIn("stored\n", self.command(*words, flag, "--diff", status=ran.returncode).stdout)
                screen = run_on_terminal(*words, flag, self.where, "--timeout=60s")[1]
                self.assertEqual("stored\n" in screen, flag == "--dry-run", screen)
            self.assertIn("needs --dry-run", self.command(*words, "--diff", status=2).stderr)
            self.command(*words, "--dry-run", "--diff", "--output=json", status=2)
        self.assertEqual(
            (self.keys(), (self.source / "password").read_bytes()), ({"password": b"stored\n"}, b"saved\n")
        )

    def test_the_header_of_a_diff_ends_a_name_with_a_space_as_patch_expects(self) -> None:
        self.put({"a b": b"stored\n"})
        fill(self.source, {"a b": b"saved\n"})
        ran = self.command("push", str(self.source), self.prefix, "--dry-run", "--diff")
        self.assertEqual(ran.stdout.splitlines()[:2], [f"--- {self.prefix}a b\t", f"+++ {self.source}/a b\t"])


if __name__ == "__main__":
    main()
