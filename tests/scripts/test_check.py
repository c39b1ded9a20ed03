#!/usr/bin/env python3
"""scripts/check fails whenever it should.  Its functions run a small project with Automake's real test harness."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
PROJECT = {
    "configure.ac": "AC_INIT([a], [1])\nAM_INIT_AUTOMAKE([foreign])\nAC_CONFIG_FILES([Makefile])\nAC_OUTPUT\n",
    "Makefile.am": "TESTS =\nTEST_EXTENSIONS = .sh\nSH_LOG_COMPILER = sh\n"
    "test-programs:\n\t$(BUILD)\nlist-TESTS:\n\techo $(TESTS)\n",
    "holdfast": "the built program",
    "passes.sh": "true",
    "fails.sh": "echo 'AssertionError: 1 != 2'; exit 1",
    "fails_once.sh": "test -e attempted || { echo the first attempt | tee attempted; exit 1; }",
    "fails_in_a_thread.sh": "python3 -c 'import threading; threading.Thread(target=lambda: 1 / 0).start()'",
    "leaks_in_a_pipe.sh": "echo '==1==ERROR: LeakSanitizer: detected memory leaks' | cat",
    "needs_root.sh": "echo 'SKIPPED: needs root'; exit 77",
    "skips_silently.sh": "exit 77",
    "lacks_a_program.sh": "echo \"test_a (A.test_a) ... skipped 'nginx is not installed'\"",
}


class Check(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="holdfast-test-")))
        for name, text in PROJECT.items():
            (cls.folder / name).write_text(text)
        subprocess.run(
            "autoreconf --install && ./configure", shell=True, cwd=cls.folder, capture_output=True, check=True
        )

    def shell(self, command, status):
        ran = subprocess.run(
            ["bash", "-euc", f'for part in lib suites coverage; do . "$0/$part.sh"; done; {command}', TOP / "scripts"],
            cwd=self.folder,
            env={"PATH": os.environ["PATH"]},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        self.assertEqual(ran.returncode, status, ran.stdout)
        return ran.stdout

    def check(self, tests, status, may_lack_programs="yes", build="true", resume=""):
        return self.shell(
            f"may_lack_programs={may_lack_programs} make_arguments=('SUITE={tests}' BUILD={build});"
            f"top=$PWD kept_logs={resume}; run_suite . SUITE; print_summary",
            status,
        )

    def test_a_run_shows_its_progress_and_what_it_has_skipped(self):
        self.assertRegex(
            self.check("passes.sh needs_root.sh", 0),
            r"(?s)\[  1/2\].*\[  2/2\].*skipped: needs_root: needs root\n.*\n1 passed, 0 failed\n$",
        )

    def test_a_failed_test_is_named_with_its_reason(self):
        self.assertRegex(
            self.check("fails.sh passes.sh", 1),
            r"(?s)failed: ./fails.log\nfailed: +AssertionError: 1 != 2\n.*\n1 passed, 1 failed\n$",
        )

    def test_a_failure_counts_although_the_test_exits_with_0(self):
        output = self.check("passes.sh fails_in_a_thread.sh leaks_in_a_pipe.sh", 1)
        self.assertIn("1 passed, 2 failed", output)
        self.assertRegex(output, r"thread.log\nfailed: +the test reported no failure.*\n.*\nfailed: +ZeroDivisionError")

    def test_a_test_that_does_not_run_is_a_failure(self):
        self.assertIn("of 2 tests ran", self.check("passes.sh missing.sh", 1))
        self.assertIn("skipped without", self.check("passes.sh skips_silently.sh", 1))
        self.assertIn("there are no tests", self.check("", 1))
        self.assertIn("0 passed", self.check("needs_root.sh", 1))
        self.assertIn("the build in . failed", self.check("passes.sh", 1, build="false"))

    def test_a_missing_program_fails_only_the_run_of_all_tests(self):
        self.check("lacks_a_program.sh", 0)
        self.assertIn(
            "failed: lacks_a_program: test_a: nginx", self.check("lacks_a_program.sh", 1, may_lack_programs="no")
        )

    def test_a_resumed_run_keeps_passes_and_failures(self):
        tests = "passes.sh fails.sh fails_in_a_thread.sh needs_root.sh"
        self.assertIn("1 passed, 2 failed", self.check(tests, 1, resume="kept"))
        output = self.check(tests, 1, resume="kept")
        self.assertEqual(re.findall(r"\] \w+: (\S+)", output), ["needs_root.sh"])
        self.assertIn("1 passed, 2 failed", output)

    def test_a_flaky_test_gets_a_second_attempt_only_when_its_log_is_removed(self):
        self.check("fails_once.sh", 1, resume="flaky")
        command, log = re.search("to try again: (rm '(.*)')", self.check("fails_once.sh", 1, resume="flaky")).groups()
        self.assertIn("the first attempt", (self.folder / log).read_text())
        self.shell(command, 0)
        self.check("fails_once.sh", 0, resume="flaky")

    def test_a_pass_counts_only_for_the_same_program_and_the_same_test(self):
        self.check("passes.sh", 0, resume="changed")
        for name in "holdfast", "passes.sh":
            self.assertNotIn("running", self.check("passes.sh", 0, resume="changed"))
            (self.folder / name).write_text(PROJECT[name] + " # changed")
            self.assertIn("running 1 tests", self.check("passes.sh", 0, resume="changed"))

    def test_a_resumed_run_still_shows_what_an_earlier_one_has_skipped(self):
        self.check("lacks_a_program.sh", 0, resume="complete")
        output = self.check("lacks_a_program.sh", 0, resume="complete")
        self.assertNotIn("running", output)
        self.assertRegex(output, r"(?s)skipped: lacks_a_program: test_a: nginx.*\n1 passed, 0 failed\n$")

    def test_each_folder_must_reach_the_minimum_of_coverage(self):
        for missing_lines, status in (0, 0), (1, 1):
            rows = f"file,lines,ran src/a/a.c,9000,9000 src/new/b/c.c,100,$((coverage_percent_min - {missing_lines}))"
            self.shell(f"judge_coverage <(printf '%s\\n' {rows})", status)
        self.shell("judge_coverage <(echo file,lines,ran)", 1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
