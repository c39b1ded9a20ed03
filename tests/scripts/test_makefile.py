#!/usr/bin/env python3
"""The standard targets of the Makefile cover everything.  scripts/check names its tests itself, and builds from a
checkout, so it would not notice if `make check` or `make dist` left something out."""

import os
import subprocess
import unittest
from pathlib import Path

TOP = Path(os.environ["top_srcdir"]).resolve()
BUILD = Path(os.environ["top_builddir"]).resolve()


def make_variable(name):
    """The words of the variable, without the settings of the make that runs this test."""
    return subprocess.check_output(
        ["make", "-s", f"list-{name}"], cwd=BUILD, env={"PATH": os.environ["PATH"]}, text=True
    ).split()


class Makefile(unittest.TestCase):
    def test_make_check_runs_all_tests(self):
        tests = make_variable("TESTS")
        self.assertIn("tests/scripts/test_makefile.py", tests)
        self.assertEqual(tests, make_variable("ALL_TESTS"))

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
