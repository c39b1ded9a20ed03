#!/usr/bin/env python3
"""etcd's own end-to-end tests, unchanged, with the script `etcd` in the place of its server.

HOLDFAST_E2E: a regular expression that selects tests, also those in e2e_exceptions.txt.
HOLDFAST_JOBS: tests at a time (2); most have a fixed deadline of 15 seconds.
"""

import concurrent.futures
import fnmatch
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from support.cluster import BUG, PROGRAM, env_int, main
from support.etcd_programs import SOURCE, go_build, isolated, need

HERE = os.path.dirname(os.path.abspath(__file__))


def exceptions(names):
    found = set()
    for line in pathlib.Path(HERE, "e2e_exceptions.txt").read_text("utf-8").splitlines():
        if line.startswith("Test"):
            assert fnmatch.filter(names, line), f"the exception {line} names no test"
            found.update(fnmatch.filter(names, line))
    return found


class EndToEnd(unittest.TestCase):
    def setUp(self):
        """Lays out the folders that the tests expect around them."""
        need("etcdctl", "curl")
        self.command = isolated(go_build("e2e.test", "tests/e2e", "test", "-vet=off", "-c"))
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="holdfast-")))
        (self.top / "bin").mkdir()
        (self.top / "bin/etcd").symlink_to(f"{HERE}/etcd")
        (self.top / "bin/etcdctl").symlink_to(shutil.which("etcdctl"))
        self.fixtures = self.top / "integration/fixtures"
        shutil.copytree(f"{SOURCE}/integration/fixtures", self.fixtures)
        for path in self.fixtures.iterdir():
            path.chmod(0o600)
        subprocess.run([PROGRAM, "keygen", self.fixtures / "cluster.key"], capture_output=True, check=True)

    def passes(self, name):
        folder = self.top / "tests" / name
        folder.mkdir(parents=True)
        log = folder / "nodes.log"
        log.touch()
        environment = {
            **os.environ,
            "HOLDFAST": os.path.abspath(PROGRAM),
            "TMPDIR": folder,
            "FIXTURES": self.fixtures,
            "NODE_LOG": log,
        }
        ran = subprocess.run(
            [*self.command, f"-test.run=^{name}$", "-test.v", "-test.timeout=2m"],
            cwd=folder,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            check=False,
        )
        logged = log.read_text(errors="replace")
        shutil.rmtree(folder, ignore_errors=True)
        good = f"--- PASS: {name} " in ran.stdout and not BUG.search(logged)
        print(f"ok {name}" if good else f"FAILED {name}\n{ran.stdout[:3000]}\n{logged[-2000:]}", flush=True)
        return good

    def test_etcds_e2e_tests_for_etcdctl_and_the_gateway_pass(self):
        names = subprocess.check_output([*self.command, "-test.list=^Test(CtlV3|V3Curl)"], text=True).split()
        if "HOLDFAST_E2E" in os.environ:
            chosen = list(filter(re.compile(os.environ.pop("HOLDFAST_E2E")).search, names))
        else:
            chosen = sorted(set(names) - exceptions(names))
        with concurrent.futures.ThreadPoolExecutor(env_int("HOLDFAST_JOBS", 2)) as pool:
            failed = [name for name, good in zip(chosen, pool.map(self.passes, chosen)) if not good]
        print(f"of {len(names)} tests, {len(chosen)} ran and {len(chosen) - len(failed)} passed")
        self.assertTrue(chosen)
        self.assertFalse(failed)


if __name__ == "__main__":
    main(timeouts={})
