"""Pulls to a real file system whose disk loses power, during the pull or right after it.  Needs root.

HOLDFAST_PULL_CUTS: for each file system (20)."""

import contextlib
import random
from pathlib import Path

from test_folders import Folders, files_of, fill

from support.cluster import env_int, main
from support.power_disk import PowerDisk, build_or_skip, enter_namespace

SYNCED_SINGLY_MAX = 200


def setUpModule() -> None:
    build_or_skip()


class PowerCuts(Folders):
    def test_ext4(self) -> None:
        self.cut_often("ext4")

    def test_xfs(self) -> None:
        self.cut_often("xfs")

    def test_btrfs(self) -> None:
        self.cut_often("btrfs")

    def push_version(self, number: int) -> dict[str, bytes]:
        n = random.choice([5, 5, 2 * SYNCED_SINGLY_MAX])
        names = [f"{random.randrange(4)}/{random.randrange(2)}/{random.randrange(n)}" for _ in range(n)]
        files = {name: f"{name} of {number}".encode() for name in names}
        self.source = fill(self.home / f"source-{number}", files)
        self.push("--delete", "--yes")
        return files

    def cut_often(self, kind: str) -> None:
        disk = PowerDisk(str(self.home), kind)
        self.target = Path(disk.path, "target")
        old: dict[str, bytes] = {}
        for cut in range(env_int("HOLDFAST_PULL_CUTS", 20)):
            new, is_early = self.push_version(cut), cut % 2 == 1
            with disk.mounted(random.getrandbits(31)):
                if is_early:
                    disk.cut_after(random.randrange(60))
                is_finished = self.pull("--delete", status=None if is_early else 0).returncode == 0
                with contextlib.suppress(OSError):  # the power may be off already
                    disk.cut_after(0)
            with disk.mounted(0):
                files = {name: content for name, content in files_of(self.target).items() if ".holdfast-" not in name}
                if is_finished:
                    self.assertEqual(files, new)
                for name, content in files.items():
                    self.assertIn(content, (old.get(name), new.get(name)), name)
                self.assertEqual(self.pull("--delete").stderr, "", "a pulled file is missing from the record")
                self.assertEqual(files_of(self.target), new)
            old = new


if __name__ == "__main__":
    enter_namespace()
    main()
