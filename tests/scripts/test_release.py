#!/usr/bin/env python3
"""scripts/release runs each step until it has passed with the present product, and only then collects the files.

The checks take hours, so here they are replaced by a script that notes its calls and leaves the usual files."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

TOP = pathlib.Path(__file__).parents[2]
CHECK = """#!/bin/sh
step=${0##*/}
[ "$step" != check ] || step=${1#--}
[ "$step" != run ] || step=ci
echo "$step" >>build-calls
case $2 in --resume=*) mkdir -p "${2#*=}" && echo "$step" >>"${2#*=}/calls" && cp "${2#*=}/calls" build-resumed ;; esac
[ "$step" != "$EDITS" ] || { echo more >>src/a.c && git commit -qam "during a step"; }
[ "$step" != "$REPAIRS" ] || echo more >>src/a.c
[ "$step" != ci ] || { mkdir -p build-clone && cd build-clone && echo "== testing in $PWD"; }
[ "$step" != "$FAILS" ] || { echo "the test's output" >build-test.log && echo "failed: build-test.log"; exit 1; }
[ "$step" != pack-clients ] || touch "$1/holdfast-1.2.3-npm.tgz" "$1/holdfast-1.2.3.whl"
mkdir -p build-distcheck build-deb/debian12 build-deb/debian13 build-static/release
touch build-distcheck/holdfast-1.2.3.tar.xz build-static/release/holdfast
for n in 12 13; do
    [ "$step" != deb ] || [ "$FORGETS" = deb$n ] || touch build-deb/debian$n/holdfast_1.2.3+deb${n}_amd64.deb
done
"""
HELM = '#!/bin/sh\ntouch "$4/holdfast-1.2.3.tgz"\n'
CAN_PACK = shutil.which("npm") and list(pathlib.Path("/usr/share/python-wheels").glob("wheel-*"))


@unittest.skipUnless(shutil.which("git"), "git is not installed")
class Release(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="holdfast-test-")))
        self.folder = self.top / "build-release/holdfast-1.2.3"
        self.environment = {**os.environ, "HOME": str(self.top / "build-home"), "PYTHONPATH": ""}
        for role in "AUTHOR", "COMMITTER":
            self.environment |= {f"GIT_{role}_NAME": "test", f"GIT_{role}_EMAIL": "test@example.org"}
        for name in "scripts", "clients":
            shutil.copytree(TOP / name, self.top / name)
        subprocess.run(["chmod", "-R", "u+w", self.top], check=True)
        for name in "scripts/check", "scripts/pack-clients", ".ci/run":
            self.write(name, CHECK)
        self.write("build-kubernetes/helm4/bin/helm", HELM)
        self.write(".gitignore", "/build-*\n")
        self.write("configure.ac", "AC_INIT([holdfast], [1.2.3])\n")
        self.git("init")
        self.commit("src/a.c")

    def write(self, name, text):
        path = self.top / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, "utf-8")
        path.chmod(0o755)

    def git(self, *arguments):
        subprocess.run(["git", *arguments], cwd=self.top, env=self.environment, check=True, capture_output=True)

    def commit(self, name):
        self.write(name, "new\n")
        self.git("add", "--all")
        self.git("commit", "--message", name)

    def release(self, *steps, says="all steps have passed", **environment):
        """Returns the checks that were run."""
        self.write("build-calls", "")
        ran = subprocess.run(
            ["scripts/release", "--no-install", *steps],
            cwd=self.top,
            env=self.environment | environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        self.output = ran.stdout
        self.assertIn(says, ran.stdout)
        is_complete = says == "all steps have passed"
        self.assertEqual((ran.returncode == 0, self.folder.exists()), (is_complete, is_complete), ran.stdout)
        return (self.top / "build-calls").read_text("utf-8").split()

    def test_a_run_resumes_until_all_steps_have_passed_with_one_product(self):
        every_check = self.release(FAILS="tsan", says="not passed yet: tsan.")
        self.assertLessEqual({"ci", "tsan", "distcheck", "long"}, set(every_check))
        self.assertEqual(self.release(), ["tsan"])
        self.assertEqual(self.release(), [])
        listed = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=self.folder, text=True)
        for ending in ".tar.xz", ".deb", f"-linux-{os.uname().machine}.tar.gz", "-chart.tgz", "-npm.tgz", ".whl":
            self.assertIn(f"{ending}: OK", listed)
        self.assertEqual(len(listed.splitlines()), 7, listed)

        self.commit("docs/page.md")
        self.assertEqual(self.release(), ["chart", "pack-clients", "distcheck", "static", "ci", "deb"])
        self.commit("src/b.c")
        self.assertEqual(self.release("tsan", says="not passed yet: chart clients"), ["tsan"])
        self.assertCountEqual(self.release() + ["tsan"], every_check)

    def test_the_groups_together_are_the_gate(self):
        self.assertEqual(self.release("packages", says="not passed yet: chart"), ["kubernetes", "deb"])
        self.assertEqual(
            self.release("builds", "tsan", says="not passed yet: ci long conformance.")[-2:], ["clang", "tsan"]
        )
        self.assertEqual(self.release("ci", "long", "conformance"), ["ci", "long", "conformance"])

    def test_a_pass_of_ci_counts_only_for_the_same_files(self):
        self.commit("docs/page.md")
        self.assertEqual(self.release("--ci-passed=HEAD^", says="has other files than this checkout"), [])
        self.assertEqual(self.release("--ci-passed=nonsense", says="there is no commit nonsense"), [])
        self.git("commit", "--allow-empty", "--message", "a merge")
        self.assertNotIn("ci", self.release("--ci-passed=HEAD^"))
        self.commit("docs/other.md")
        self.assertIn("ci", self.release())

    def test_ci_gets_no_second_attempt_with_the_same_files(self):
        self.release("ci", FAILS="ci", says="ci FAILED")
        self.assertEqual(self.release("ci", says="ci has failed with these files"), [])
        self.commit("tests/test_repaired.py")
        self.assertEqual(self.release("ci", says="ci passed"), ["ci"])

    @unittest.skipUnless(CAN_PACK, "Node.js 26 or python3-wheel-whl is not installed")
    def test_the_libraries_are_packed(self):
        shutil.copy(TOP / "scripts/pack-clients", self.top / "scripts")
        self.commit("src/b.c")
        self.release("clients", says="clients passed")
        names = sorted(path.name for path in (self.top / "build-release/files/clients").iterdir())
        self.assertRegex(" ".join(names), r"^holdfast-([\d.]+)-npm\.tgz holdfast-\1-py3-none-any\.whl$")

    def test_each_variant_of_the_checks_is_in_a_step(self):
        usage = subprocess.check_output([TOP / "scripts/check", "--help"], text=True)
        variants = set(re.findall(r"(?m)^ +--(\w+)", usage[usage.index("  --gcc ") : usage.index("--gcc shares")]))
        # .ci/run includes the first two, the parts of --systems are steps of their own, and coverage is a measurement.
        # The inputs of --unstable change, so it is part of scripts/search.
        self.assertEqual(variants - set(self.release()), {"gcc", "asan", "systems", "coverage", "unstable"})

    def test_a_step_keeps_its_passed_tests_only_for_the_same_product(self):
        def attempts(step, **environment):
            """How many attempts have shared the folder that this attempt got for its logs."""
            self.release(step, FAILS=step, says=f"{step} FAILED", **environment)
            return len((self.top / "build-resumed").read_text("utf-8").split())

        self.assertEqual([attempts("tsan"), attempts("clang"), attempts("tsan")], [1, 1, 2])
        self.commit("tests/test_repaired.py")
        self.commit("scripts/repaired.sh")
        self.assertEqual(attempts("tsan"), 3)
        self.commit("src/b.c")
        self.assertEqual(attempts("tsan"), 1)
        self.assertEqual(attempts("tsan", EDITS="tsan"), 2)
        self.git("reset", "--hard", "HEAD^")
        self.assertEqual(attempts("tsan"), 1)
        self.release("tsan", says="tsan passed")
        (self.top / "build-release/passed/tsan").unlink()
        self.assertEqual(attempts("tsan"), 1)

    def test_the_record_of_each_failure_outlives_later_attempts_and_commits(self):
        self.release("tsan", FAILS="tsan", says="tsan FAILED")
        self.release("tsan", FAILS="tsan", REPAIRS="tsan", says="tsan FAILED")
        self.commit("src/b.c")
        self.release()
        self.assertEqual(self.output.count("an earlier attempt failed: build-release/failures/"), 2)
        records = [path.read_text("utf-8") for path in (self.top / "build-release/failures").iterdir()]
        self.assertEqual([text.count("the test's output") for text in records], [1, 1])

    def test_the_record_of_a_failed_ci_has_the_logs_from_its_clone(self):
        self.release("ci", FAILS="ci", says="ci FAILED")
        (record,) = (self.top / "build-release/failures").iterdir()
        self.assertIn("the test's output", record.read_text("utf-8"))

    def test_a_step_does_not_pass_without_its_files_or_with_changed_sources(self):
        self.release("deb", FORGETS="deb12", says="deb FAILED")
        self.release("tsan", EDITS="tsan", says=" tsan ")
        self.assertEqual(self.release("tsan", says="tsan passed"), ["tsan"])
        self.write("src/uncommitted.c", "")
        self.assertEqual(self.release(says="a release is made of a commit"), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
