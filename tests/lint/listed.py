#!/usr/bin/env python3
"""The tests mirror src, and the build fragments name only tests that exist.

make finds the tests by their file names, so none can be forgotten.  But a renamed test would silently lose
its class, and two tests that differ only in their ending would write the same log."""

import collections
import fnmatch
import os
import re

import sources


def stale_names(top, paths):
    for fragment in (path for path in paths if path.endswith("/include.am")):
        text = "\n".join(sources.lines_of(top, fragment))
        for name in re.findall(r"%D%/((?:\w+/)*(?:test_\w+\.(?:c|py|sh|bash)\b|\w*%(?:\.c|\.py)?(?=\s)))", text):
            if not fnmatch.filter(paths, f"{os.path.dirname(fragment)}/{name.replace('%', '*')}"):
                yield f"{fragment} names {name}, but there is no such test"


def shared_logs(tests):
    counts = collections.Counter(os.path.splitext(test)[0] for test in tests)
    return [f"two tests would write {stem}.log: rename one" for stem, count in counts.items() if count > 1]


def untested_folders(top, quick_tests):
    folders = {path.split("/")[1] for path in sources.files(top, ["src"], (".c",))}
    return [
        f"src/{folder} has no quick test: add one in tests/{folder}"
        for folder in sorted(folders)
        if not any(test.startswith(f"tests/{folder}/") for test in quick_tests)
    ]


def check(top, quick_tests):
    """The complaints, and the number of test files."""
    paths = sources.files(top, ["tests"], (".am", ".c", ".py", ".sh", ".bash"))
    tests = [path for path in paths if os.path.basename(path).startswith("test_")]
    return [*stale_names(top, paths), *shared_logs(tests), *untested_folders(top, quick_tests)], len(tests)


if __name__ == "__main__":
    sources.finish("listed", *check(sources.TOP, os.environ["QUICK_SUITE"].split()))
