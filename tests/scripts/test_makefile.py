#!/usr/bin/env python3
"""The standard targets of the Makefile cover everything.  scripts/check names its tests itself, and builds from a
checkout, so it would not notice if `make check`, `make install` or `make dist` left something out."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(os.environ["top_srcdir"]).resolve()
BUILD = Path(os.environ["top_builddir"]).resolve()


def make(*arguments, path=os.environ["PATH"]):
    """Runs without the settings of the make that runs this test, and does not rebuild the program."""
    command = ["make", "-s", "--old-file=Makefile", "--old-file=all-am", *arguments]
    return subprocess.run(command, cwd=BUILD, env={"PATH": path}, capture_output=True, text=True, check=False)


def output_of_make(*arguments):
    ran = make(*arguments)
    assert ran.returncode == 0, ran.stderr
    return ran.stdout


def make_variable(name):
    return output_of_make(f"list-{name}").split()


class Makefile(unittest.TestCase):
    def test_make_check_runs_the_quick_tests(self):
        tests = make_variable("TESTS")
        self.assertIn("tests/scripts/test_makefile.py", tests)
        self.assertEqual(tests, make_variable("QUICK_TESTS"))

    def test_make_check_all_runs_all_tests(self):
        self.assertEqual(output_of_make("check-all", "MAKE=echo"), "check TESTS=$(ALL_TESTS)\n")

    def test_make_check_names_the_missing_packages(self):
        path = self.enterContext(tempfile.TemporaryDirectory())
        for program in "bash", "find", "grep", "make", "sed", "sh", "true":
            Path(path, program).symlink_to(shutil.which(program))

        def missing(*arguments):
            ran = make("check", "MAKE=true", *arguments, path=path)
            named = re.search(r"\(Debian: (.*)\)", ran.stderr)
            self.assertEqual(ran.returncode != 0, bool(named), ran.stderr)
            return sorted(named[1].split()) if named else []

        group = re.search(r"(?m)^check +install +(.*)", (TOP / "scripts/packages").read_text())[1]
        self.assertEqual(missing("CHECK_LIBS="), sorted(group.split(", ")))
        self.assertEqual(missing("TESTS=tests/wire/test_frame.c"), ["python3"])
        self.assertEqual(missing("CHECK_LIBS=", "TESTS="), [], "as with --disable-server")

    def test_the_links_of_the_installed_manual_lead_to_installed_files(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        output_of_make("install-data", f"DESTDIR={root}", "docdir=/manual")
        links = [
            (page, target)
            for page in root.glob("manual/**/*.md")
            for target in re.findall(r"\]\((?!\w+:)([^)#]+)", page.read_text())
        ]
        self.assertIn((root / "manual/README.md", "docs/index.md"), links)
        self.assertEqual([f"{page}: {target}" for page, target in links if not (page.parent / target).exists()], [])

    @unittest.skipUnless((TOP / ".git").exists(), "only in a checkout")
    def test_the_release_archive_has_every_file_of_the_repository(self):
        """A name in DISTFILES is a file or a folder, relative to the build folder or to the sources."""
        packed = {(base / name).resolve() for name in make_variable("DISTFILES") for base in (BUILD, TOP)}
        tracked = subprocess.check_output(
            ["git", "-c", "safe.directory=*", "ls-files", "--", ":!.git*"], cwd=TOP, text=True
        ).splitlines()
        missing = [name for name in tracked if packed.isdisjoint((TOP / name, *(TOP / name).parents))]
        self.assertEqual(missing, [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
