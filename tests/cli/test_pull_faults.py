"""Pulls into random folders that are in use, while strace makes one system call fail.

HOLDFAST_PULL_ROUNDS: how many folders are pulled into with a failure of each call (1).  Ten times as many are pulled
into without one."""

import collections
import os
import random
import re
import stat
import subprocess
import unittest
from pathlib import Path
from typing import NamedTuple

from pulled_files import (
    ACL,
    CAP_DAC_OVERRIDE,
    CAP_DAC_READ_SEARCH,
    DEFAULT_ACL,
    Attributes,
    attributes_of,
    drop_capabilities,
    let_read,
    set_attribute,
)
from test_folders import RECORD, Folders, Ran, fill

from support.cluster import HANG_S, PROGRAM, env_int, main
from support.volume import succeeds

ROUNDS = env_int("HOLDFAST_PULL_ROUNDS", 1)
# A line of strace in which a name that is not the pull's own business is replaced or removed.
FILE_CHANGE = re.compile(r'(?m)(renameat2?\(.*"|unlinkat\()[^"]*"(?!\.holdfast-)[^"]*"[^"\n]* = 0$')


class Entry(NamedTuple):
    attributes: Attributes
    content: bytes | None  # None for a folder or a link


def state_of(folder: Path) -> dict[str, Entry]:
    def entry(path: Path) -> Entry:
        return Entry(attributes_of(path), path.read_bytes() if stat.S_ISREG(path.lstat().st_mode) else None)

    paths = (Path(above, name) for above, folders, files in os.walk(folder) for name in folders + files)
    return {str(path.relative_to(folder)): entry(path) for path in (folder, *paths)}


def obey_permissions() -> None:
    drop_capabilities(CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH)


@unittest.skipUnless(succeeds("strace", "true"), "needs strace")
class Faults(Folders):
    def make_scene(self) -> None:
        """Fills `source` as the folder before the pull.  Each kind of change occurs, in a random place."""

        def somewhere(*names: str) -> list[str]:
            return [random.choice(["", "given/", "made/", "made/deep/"]) + name for name in names]

        same, changed, deleted, added, to_file, to_folder = somewhere("same", "changed", "gone", "new/x", "d", "f")
        foreign, hidden, closed, link = somewhere("foreign", ".hidden", "closed", "link")
        self.old = dict.fromkeys([same, changed, deleted, to_file + "/x", to_folder], b"old")
        self.new = {same: b"old"} | dict.fromkeys([changed, added, to_file, to_folder + "/x", "adopted"], b"new")
        self.remove(self.source)
        (self.source / "given").mkdir(parents=True)
        self.db.delete_prefix(self.prefix)
        self.put(self.old)
        self.command("pull", self.prefix, self.source)
        self.db.delete_prefix(self.prefix)
        self.put(self.new)
        fill(self.source, dict.fromkeys([foreign, hidden, "adopted"], b"local"))
        for name in same, changed, foreign, "adopted":
            self.vary_attributes(self.source / name)
        for path in self.source, self.source / "given":
            path.chmod(random.choice([0o700, 0o755, 0o2770]))
            if random.random() < 0.5:
                let_read(path, 1002, DEFAULT_ACL)
        (self.source / link).parent.mkdir(parents=True, exist_ok=True)
        (self.source / link).symlink_to("nowhere")
        (self.source / closed).mkdir(parents=True)
        self.closed = closed

    @staticmethod
    def vary_attributes(path: Path) -> None:
        if random.random() < 0.5:
            set_attribute(path, "user.note", random.randbytes(4))
        if random.random() < 0.5:
            let_read(path, 1001)
        path.chmod(random.choice([0o400, 0o600, 0o640, 0o644, 0o755]))
        if os.geteuid() == 0:
            is_public = path.stat().st_mode & stat.S_IROTH and ACL not in os.listxattr(path)
            os.chown(path, 12345 if is_public else 0, random.choice([0, 23456]))

    @staticmethod
    def remove(folder: Path) -> None:
        subprocess.run(["rm", "-rf", folder], check=True)

    def reset(self) -> dict[str, Entry]:
        self.remove(self.target)
        subprocess.run(["cp", "-a", self.source, self.target], check=True)
        return state_of(self.target)

    def traced_pull(self, *options: str) -> tuple[Ran, list[str]]:
        trace, closed = self.home / "trace", self.target / self.closed
        command = PROGRAM, "pull", self.prefix, self.target, "--delete", self.where, "--timeout=60s"
        mode = closed.stat().st_mode
        closed.chmod(0)
        ran = subprocess.run(
            ["strace", "-y", "-o", trace, *options, *command],
            env={**os.environ, "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":detect_leaks=0"},
            preexec_fn=obey_permissions,
            capture_output=True,
            text=True,
            timeout=HANG_S,
            check=False,
        )
        self.assertEqual(closed.stat().st_mode & 0o777, 0)
        closed.chmod(mode)
        return ran, trace.read_text().splitlines()

    def check_finished(self, before: dict[str, Entry]) -> None:
        after = state_of(self.target)
        files = {name: entry.content for name, entry in before.items() if name not in self.old} | self.new
        self.assertEqual(
            {name: entry.content for name, entry in after.items() if entry.content is not None and name != RECORD},
            {name: content for name, content in files.items() if content is not None and name != RECORD},
        )
        for name, entry in before.items():
            is_ours = name == RECORD or any(f"{old}/".startswith(name + "/") for old in self.old)
            has_changed_kind = name in after and (entry.content is None) != (after[name].content is None)
            if not is_ours or name == "given" or (name in after and name != RECORD and not has_changed_kind):
                self.assertEqual(after[name].attributes, entry.attributes, name)

    def calls_on_folder(self, trace: list[str]) -> list[tuple[str, int]]:
        """Each call's name, and its number among the calls of that name."""
        counts: collections.Counter[str] = collections.Counter()
        calls = []
        for line in trace[1:]:
            name = line.partition("(")[0]
            counts[name] += 1
            if str(self.target) in line and not line.startswith("write(1") and not line.startswith("write(2"):
                calls.append((name, counts[name]))
        return calls

    def test_a_pull_changes_only_the_content_of_its_files_and_syncs_in_order(self) -> None:
        for _ in range(10 * ROUNDS):
            self.make_scene()
            before = self.reset()
            ran, trace = self.traced_pull("--trace=fsync,unlinkat,/^renameat")
            self.assertEqual(ran.returncode, 0, ran.stderr)
            self.check_finished(before)
            unsynced: set[str] = set()
            synced: set[str] = set()
            for line in (line for line in trace if line.endswith(" = 0")):
                places = re.findall(r'<(.*?)>(?:, "(.*?)")?', line)
                if line.startswith("fsync"):
                    synced.add(places[0][0])
                    unsynced.discard(places[0][0])
                    continue
                if line.startswith("rename"):
                    self.assertIn("/".join(places[0]), synced)
                if places[-1][1] == RECORD:
                    self.assertEqual(unsynced, set(), "the record is ahead of the files")
                unsynced.discard("/".join(places[-1]))
                unsynced.add(places[-1][0])
            self.assertEqual(unsynced, set())

    def test_a_failure_before_the_first_rename_changes_nothing_and_a_later_one_is_repaired(self) -> None:
        outcomes: collections.Counter[str] = collections.Counter()
        for _ in range(ROUNDS):
            self.make_scene()
            self.reset()
            trace = self.traced_pull()[1]
            first_change = next(i for i, line in enumerate(trace) if FILE_CHANGE.match(line))
            early = self.calls_on_folder(trace[: first_change + 1])
            rest = self.calls_on_folder(trace)[len(early) :]
            later = [call for call in rest if re.match("rename|unlink|mkdir|fsync", call[0])]
            before = self.reset()
            for name, number in early + later:
                with self.subTest(call=name, number=number):
                    only = "-f", "--seccomp-bpf", f"--trace={name},unlinkat,/^renameat"
                    ran, trace = self.traced_pull(*only, f"--inject={name}:error=EIO:when={number}")
                    self.assertIn(ran.returncode, range(4), ran.stderr)
                    until_failure = "\n".join(trace).partition("(INJECTED)")[0]
                    if ran.returncode != 0 and not FILE_CHANGE.search(until_failure):
                        outcomes["changed nothing"] += 1
                        after = state_of(self.target)
                        # A record that was written back has the permissions that suit its folder now.
                        after[RECORD] = after[RECORD]._replace(attributes=before[RECORD].attributes)
                        self.assertEqual(after, before, ran.stderr)
                        continue
                    if ran.returncode != 0:
                        outcomes["repaired"] += 1
                        self.assertEqual(self.traced_pull("--trace=none")[0].returncode, 0)
                    self.check_finished(before)
                before = self.reset()
        print(dict(outcomes))
        self.assertGreater(min(outcomes["changed nothing"], outcomes["repaired"]), 0)


if __name__ == "__main__":
    main()
