"""The programs that scripts/conformance.sh provides."""

import os
import pathlib
import subprocess
import sys
import unittest

from support.cluster import main
from support.etcd_programs import isolated

HERE = pathlib.Path(__file__).resolve().parent


def unpacked(path):
    """A file or folder of the packages from Debian unstable."""
    found = pathlib.Path(os.environ.get("HOLDFAST_CONFORMANCE_CACHE", "/nowhere"), "unstable", path)
    if not found.exists():
        raise unittest.SkipTest(f"{path} is not installed; run scripts/check --conformance")
    return found


def run(*command, **options):
    """The output of a command that must succeed."""
    ran = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    assert ran.returncode == 0, f"{command} failed:\n{ran.stdout[-3000:]}{ran.stderr[-3000:]}"
    return ran.stdout


def report(result):
    """scripts/check repeats these lines at its end."""
    print(f"\nRESULT: {result}", flush=True)


def main_isolated():
    """Runs the calling test in namespaces of its own: it may use any address and port, and leaves
    no process behind."""
    if "ISOLATED" not in os.environ:
        try:
            command = isolated("unshare", "--mount-proc", sys.executable, *sys.argv)
        except unittest.SkipTest as reason:
            print(f"SKIPPED: {reason}")
            sys.exit(77)
        os.execvpe(command[0], command, {**os.environ, "ISOLATED": "1"})
    main(timeouts={})
