#!/usr/bin/env python3
"""Every test file is in exactly one list of tests/include.am, so none is forgotten."""
import os
import re

import sources

TEST_FILE = re.compile(r"/test_\w+\.(c|py|sh|bash)$|/fuzz_\w+\.c$|/check_\w+\.sh$|^tests/lint/\w+\.(py|sh)$")
NO_TESTS = {"tests/lint/sources.py"}


def check(top, listed):
    """The complaints, and the number of test files.  A C test is listed by its program."""
    paths = [path for path in sources.files(top, ["tests"], ("",))
             if TEST_FILE.search(path) and path not in NO_TESTS]
    counts = {path: listed.count(path.removesuffix(".c")) for path in paths}
    return [f"{path} is listed {count} times: name it in exactly one list of tests in tests/include.am"
            for path, count in counts.items() if count != 1], len(paths)


if __name__ == "__main__":
    sources.finish("listed", *check(sources.TOP, os.environ["LISTED_TESTS"].split()))
