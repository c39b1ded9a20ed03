"""Another version of LMDB, and its files, are refused with advice.  Nothing is called damaged, and nothing changes."""

import mmap
import os
import pathlib
import shlex
import shutil
import struct
import subprocess
import unittest

from support import ram_disk
from support.cluster import STABLE_LEADER, Cluster, main
from support.commands import backup, run

setUpModule = ram_disk.use_in_module


def as_lmdb_1(page):
    """LMDB 1.0 has a transaction id after the page's number, and the data version 3."""
    return page[:8] + bytes(8) + page[8:20] + struct.pack("=I", 3) + page[24:-8]


def as_development_build(page):
    return page[:20] + struct.pack("=I", 999) + page[24:]


class OtherLmdb(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster(2, environment=STABLE_LEADER).start()  # a node with a peer would repair a damaged state
        cls.addClassCleanup(cluster.close_and_check_logs)
        cls.node, cls.folder = cluster.wait_ready(), cluster.directory
        backup(cls.node, f"{cls.folder}/backup").check_returncode()
        for node in cluster.nodes:
            node.kill()
        shutil.copytree(cls.node.data, f"{cls.folder}/original")

    def setUp(self):
        shutil.rmtree(self.node.data)
        shutil.copytree(f"{self.folder}/original", self.node.data)

    def convert(self, name, change, pages=2):
        size = min(mmap.PAGESIZE, 32768)
        with open(f"{self.node.data}/{name}/data.mdb", "r+b") as file:
            converted = b"".join(change(file.read(size)) for _ in range(pages))
            file.seek(0)
            file.write(converted)

    def directory_commands(self):
        where = (f"--data-dir={self.folder}/data", f"--id={self.node.name}")
        return [
            ("server", *self.node.flags()),
            ("doctor", *where),
            ("inspect", "log", *where),
            ("inspect", "meta", *where),
            ("recover", "--yes", *where),
            ("restore", f"{self.folder}/backup", *where),
        ]

    def file_commands(self):
        file = f"{self.node.data}/state/data.mdb"
        return [
            ("restore", file, f"--data-dir={self.folder}/data", "--id=new"),
            ("doctor", f"--backup={file}"),
            ("export", f"--backup={file}"),
        ]

    def check_refused(self, commands, advice, **environment):
        def files():
            return {
                path: path.is_file() and hash(path.read_bytes())
                for path in pathlib.Path(self.folder, "data").rglob("*")
            }

        before = files()
        for command in commands:
            with self.subTest(command):
                ran = run(*command, env={**os.environ, **environment})
                self.assertRegex(ran.stdout + ran.stderr, advice)
                self.assertNotRegex(ran.stdout + ran.stderr, "(?i)damage|corrupt|invalid")
                self.assertIn(ran.returncode, (1, 2) if command[0] == "doctor" else (2,))
        self.assertEqual(files(), before)

    def test_files_of_another_version_are_kept_and_the_way_across_is_named(self):
        for change, names in (as_lmdb_1, ("log", "state")), (as_lmdb_1, ("state",)), (as_development_build, ("log",)):
            self.setUp()
            for name in names:
                self.convert(name, change)
            self.check_refused(
                self.directory_commands() + (self.file_commands() if "state" in names else []),
                r"another version of LMDB.*--join --replace.*holdfast backup.*operations/upgrade\.md",
            )

    def test_another_version_in_only_one_meta_page_is_damage(self):
        self.convert("log", as_development_build, pages=1)
        self.assertEqual(run("server", *self.node.flags()).returncode, 65)

    def test_an_unknown_library_is_refused(self):
        library = f"{self.folder}/version.so"
        for major, minor, patch in (1, 0, 0), (0, 9, 90):
            source = (
                f'char *mdb_version(int *a, int *b, int *c) {{ *a = {major}, *b = {minor}, *c = {patch}; return ""; }}'
            )
            subprocess.run(
                [*shlex.split(os.environ.get("CC", "cc")), "-shared", "-fPIC", "-xc", "-o", library, "-"],
                input=source,
                text=True,
                check=True,
            )
            self.check_refused(
                [*self.directory_commands(), *self.file_commands(), ("server", *self.node.flags(), "--id=new")],
                f"does not know the layout of LMDB {major}.{minor}.{patch}",
                LD_PRELOAD=library,
                ASAN_OPTIONS="verify_asan_link_order=0",
            )


if __name__ == "__main__":
    main()
