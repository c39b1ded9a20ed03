"""Compiles and runs another project's Go tests, with our file in the place of its test server.

HOLDFAST_ONLY: a regular expression that selects tests.
HOLDFAST_JOBS: tests at a time (4).
"""

import concurrent.futures
import dataclasses
import functools
import hashlib
import json
import os
import pathlib
import re
import subprocess
import tempfile

from programs import HERE, run, unpacked

from support.cluster import BUG, PROGRAM, env_int
from support.etcd_programs import isolated, need


@functools.cache
def functions_in(folder):
    """{name: text} of the functions in a package's tests."""
    text = "".join(path.read_text() for path in folder.glob("*_test.go"))
    return {found[1]: found[0] for found in re.finditer(r"(?m)^func (\w+)\(.*(\{\n(?s:.*?)^)?\}", text)}


@dataclasses.dataclass
class GoTest:
    program: pathlib.Path
    folder: pathlib.Path
    name: str
    environment: dict = dataclasses.field(default_factory=dict)
    passed: bool = False
    skipped: bool = False
    started_node: bool = False
    output: str = ""

    def source(self):
        """The text of its function, and of the functions of its package that it uses."""
        functions, names = functions_in(self.folder), [self.name]
        for name in names:
            names += set(re.findall(r"\w+", functions[name])) & functions.keys() - set(names)
        return "".join(functions[name] for name in names)

    def run(self, environment):
        with tempfile.TemporaryDirectory(prefix="holdfast-") as scratch:
            log = pathlib.Path(scratch, "nodes.log")
            ran = subprocess.run(
                isolated(self.program, f"-test.run=^{self.name}$", "-test.v", "-test.timeout=4m"),
                cwd=self.folder,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                errors="replace",
                env={
                    **os.environ,
                    **environment,
                    **self.environment,
                    "HOLDFAST": os.path.abspath(PROGRAM),
                    "TMPDIR": scratch,
                    "NODE_LOG": log,
                },
                check=False,
            )
            self.started_node = log.exists()
            logged = log.read_text(errors="replace") if self.started_node else ""
        self.passed = ran.returncode == 0 and f"--- PASS: {self.name} " in ran.stdout and not BUG.search(logged)
        self.skipped = f"--- SKIP: {self.name} " in ran.stdout
        lines = [line[:300] for line in ran.stdout.splitlines() if not re.match(r"=== | *--- PASS", line)]
        self.output = "\n".join(lines[:40] + lines[40:][-20:] + logged.splitlines()[-8:])
        print("ok" if self.passed else "skipped" if self.skipped else f"{self.output}\nFAILED", self.name, flush=True)
        return self


def folder_for(*ours):
    """Where the programs are kept that were compiled with this version of our files."""
    digest = hashlib.sha256(b"".join((HERE / name).read_bytes() for name in ours))
    folder = unpacked("usr").parent / "compiled" / digest.hexdigest()[:16]
    folder.mkdir(parents=True, exist_ok=True)
    return folder


def go_compile(program, folder, command, *files):
    """Once, and without optimization, which takes longer than it saves."""
    need("go")
    if not program.exists():
        run(
            "go",
            *command,
            "-gcflags=all=-N -l -dwarf=false",
            "-ldflags=-s",
            "-o",
            program,
            *files,
            cwd=folder,
            env={
                **os.environ,
                "GO111MODULE": "off",
                "GOPATH": unpacked("usr/share/gocode"),
                "CGO_ENABLED": "0",
                "GOCACHE": unpacked("usr").parents[1] / "go-cache",
            },
        )
    return program


def compile_tests(packages, replaced):
    """The tests of the packages.  `replaced` maps their files to one of ours, or to None to omit it."""
    source = unpacked("usr/share/gocode/src")
    programs = folder_for(*filter(None, replaced.values()))
    overlay = {str(source / path): str(HERE / ours) if ours else "" for path, ours in replaced.items()}
    (programs / "overlay.json").write_text(json.dumps({"Replace": overlay}))
    tests = []
    for package in packages:
        folder = source / package
        program = go_compile(
            programs / folder.name, folder, ["test", "-c", "-vet=off", f"-overlay={programs}/overlay.json"]
        )
        names = run(program, "-test.list=^(Test|Example)", cwd=folder).split("\n")
        tests += [GoTest(program, folder, name) for name in names if re.fullmatch(r"(Test|Example)\w*", name)]
    return tests


def run_tests(tests, **environment):
    """The selected tests that started a node.  Many have deadlines of a second or less, so a test
    that fails is repeated once, alone."""
    tests = [test for test in tests if re.search(os.environ.get("HOLDFAST_ONLY", ""), test.name)]
    with concurrent.futures.ThreadPoolExecutor(env_int("HOLDFAST_JOBS", 4)) as pool:
        tests = [
            test
            for test in pool.map(lambda test: test.run(environment), tests)
            if test.started_node and not test.skipped
        ]
    for test in tests:
        if not test.passed:
            print("repeating", test.name)
            test.run(environment)
    return tests
