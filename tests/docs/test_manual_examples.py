#!/usr/bin/env python3
"""Holdfast accepts each command in the manual pages, and in the sentences and tables of the README and docs/.

These examples do not form a story, so a key or a member that one of them names may not exist.  The tests therefore only
require that a command is understood: it has no unknown subcommand, flag, route, parameter or member, and no invalid
value.
"""

import argparse
import fnmatch
import importlib
import pathlib
import re
import shlex
import shutil
import ssl
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

from support import ram_disk
from support.auth import ROOT
from support.cluster import TOP, Node, main, wait_for
from support.commands import run
from support.examples import Example, all_examples, commands_in, examples_section
from support.guides import Page, ReadmeCluster, blocks
from support.manual import ManualCluster

setUpModule = ram_disk.use_in_module

# The data directory is not the default one, so that an example such as `holdfast recover` cannot change it.
ONE_NODE = "holdfast server --id=node1 --raft-addr=localhost:9001 --http-addr=localhost:8001 --data-dir=running"
# What the test changes in each command, as pairs of a pattern and its replacement.
REPLACEMENTS = [
    (r"\bWHEN\b", "now"),
    (r"\bADDRESS\b", "localhost:9002"),
    (r"(?<=--endpoints=)URL\b", "localhost:8001"),
    (r" \.\.\.$", ""),
    (r"(?<=[ =])/(?=\w)", "./"),  # all files are in the test's directory
    (r"\bdb1,db2,db3\b|(?<=--endpoints=)db1\b|\b(db1|new1):8001|localhost:800[23]", "localhost:8001"),
    (r"\bdb(\d):9001", r"localhost:900\1"),
    (r"\bwait=\w+", "wait=100ms"),
    (r"^holdfast bench", "holdfast bench --requests=10 --keys=10"),
    (r"^curl (?!.*localhost)(.*)", r"curl \1 localhost:8001/version"),  # a sentence that only shows an option
    # A stream has no end, so let curl fail to write the first line.
    (r"^curl -N", "curl -N -o /dev/full"),
    # These commands run until they are stopped, or need etcd.  With --help, they end as soon as they have read their
    # other flags.
    (
        r"^(holdfast (?:server|demo|watch|announce|etcd-import|lock(?!.* -- )|backup.* --follow)\b(?:(?!-- )[^|#])*)",
        r"\1 --help ",
    ),
]
# The first two functions record each status and each response, also from inside a pipeline.  The others stand in for
# programs.
PREAMBLE = """set +eu
: >statuses >responses
trap 'cat statuses responses; exit 0' EXIT
holdfast() { command holdfast "$@"; local status=$?; echo "@holdfast $status" >>statuses; return $status; }
curl() { command curl -q -sS -w '%{stderr}@curl %{http_code}\\n' "$@" 2>>statuses | tee -a responses; }
ssh() { cat >/dev/null; }
uuidgen() { echo 1; }
"""
# For each program, the statuses that always mean that the command was understood.
UNDERSTOOD = {"holdfast": r"0|1", "curl": r"2..|409|410|412"}
# With another status, the output must show that only something outside the command is missing or in the way.
CIRCUMSTANCES = re.compile(
    "|".join(
        [
            r'"code":"(key_not_found|no_such_\w+)"',
            (
                r"there is no (node in|certificate) |contains no node data|--first and --last (in that range|select"
                r" nothing)"
            ),
            r"already (exists|holds a node)",
            r"authentication is not enabled|does not speak TLS",
            r"skipped, because it has not joined|is missing: it did not answer",
            r"standard input is empty|there is no terminal to ask on",
        ]
    )
)


class ProgramAndCurl(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(ReadmeCluster(ONE_NODE))
        cls.cluster.paste(
            "mkdir -p config etc var/lib var/backups/holdfast; touch config/a etc/hosts photo.jpg report;"
            " chmod +x report"
        )
        cls.cluster.paste("holdfast keygen cluster.key")
        cls.token = cls.cluster.paste("holdfast token create test --role=root 2>/dev/null")

    def restore_fixtures(self):
        """Some examples delete or overwrite what others need."""
        self.assertEqual(self.cluster.nodes[0].put("hello", b"world").status, 200)
        path = pathlib.Path(self.cluster.directory, "worker.token")
        path.write_text(self.token, "ascii")
        path.chmod(0o600)

    def complaint(self, example):
        """Runs the example.  Returns its output if the command was not understood, and otherwise None."""
        command = example.command
        for pattern, replacement in REPLACEMENTS:
            command = re.sub(pattern, replacement, command)
        self.restore_fixtures()
        output = self.cluster.paste(PREAMBLE + command)
        statuses = re.findall(r"@(holdfast|curl) (\d+)", output)
        if statuses and all(re.fullmatch(UNDERSTOOD[program], status) for program, status in statuses):
            return None
        if CIRCUMSTANCES.search(output) or (example.is_inline and self.only_names_a_command(example.command)):
            return None
        return output

    @staticmethod
    def only_names_a_command(command):
        """A sentence may leave out the arguments, as in `holdfast member remove` or `holdfast backup --keep`.  Each of
        the remaining words must then be in the command's help."""
        if not re.fullmatch(r"holdfast( [a-z-]+(=\S+)?)+", command):
            return False
        _, name, *words = command.split()
        helped = run(
            name, *(word for word in words if "=" in word), "--help-all"
        )  # this checks the flags that have values
        known = re.findall(r"[a-z-]+", helped.stdout.partition("\n")[0]) + re.findall(
            r"(?m)^  (--[a-z-]+)", helped.stdout
        )
        return helped.returncode == 0 and all("=" in word or word in known for word in words)

    def test_each_example_is_understood(self):
        examples = [example for example in all_examples() if not example.command.startswith("scripts/")]
        self.assertGreater(len(examples), 200, "the examples are found")
        for example in examples:
            with self.subTest(example.place, command=example.command):
                complaint = self.complaint(example)
                self.assertTrue(complaint is None, str(complaint)[:2000])

    def test_wrong_examples_are_noticed(self):
        for command in (
            "holdfast stat",
            "holdfast member expel",
            "holdfast backup --kept",
            "holdfast compact --to=soon",
            "holdfast list --names | cat",
            "holdfast server --quota=much",
            "holdfast watch a --since=1",
            "curl localhost:8001/keys",
            "curl -X PUT localhost:8001/status",
            "curl -N 'localhost:8001/watch?prefx=a'",
        ):
            self.assertIsNotNone(self.complaint(Example("", command, is_inline=True)), command)
        self.assertIsNotNone(self.complaint(Example("", "holdfast member remove", is_inline=False)))


class Servers(unittest.TestCase):
    def test_the_nodes_of_the_servers_manual_form_a_cluster(self):
        with ReadmeCluster("\n".join(commands_in(examples_section("man/holdfast-server.8")))) as cluster:
            self.assertEqual(len(cluster.running()), 3)

    def test_a_node_starts_with_the_example_of_a_configuration_file(self):
        cluster = self.enterContext(ManualCluster())
        text = re.sub(r"db(\d)\.example\.org:(\d00)1", r"localhost:\g<2>\1", examples_section("man/holdfast.conf.5"))
        text = re.sub(r"= /\w.*/", "= ./", text)
        cluster.paste(
            "holdfast keygen cluster.key; holdfast cert init; holdfast cert issue node2 localhost 127.0.0.1\n"
            f"(umask 077; echo {ROOT} > root.token)\n"
            f"cat > example.conf <<'END'\n{text.replace('./holdfast', './data')}END"
        )
        cluster.token, cluster.tls = ROOT, ssl.create_default_context(cafile=f"{cluster.directory}/ca.crt")
        cluster.nodes.append(Node(cluster, "node2", cluster.free_ports["8002"], cluster.free_ports["9002"]))
        node = cluster.nodes[0].launch(["holdfast", "server", "--config=example.conf"])
        self.assertEqual(wait_for("the node answers", node.status)["name"], "node2")


# Appended to a copy of scripts/lib.sh.  A script reads its arguments before it calls `provide`, so most scripts end
# there.
# scripts/demo and scripts/bench pass their arguments to another program, so they skip their builds and print its
# command line.
WITHOUT_BUILDING = """
install=no
provide() {
    case ${0##*/} in demo | bench) ;; *) exit 0 ;; esac
    build_go_programs() { :; }
    pkg-config() { echo; }
    CC=true
}
configure_in() { :; }
make() { :; }
say() { :; }
exec() { printf '%s\\n' "$@"; }
"""


class ArgumentsRead(Exception):
    """Ends a benchmark as soon as it has read its command line."""


class Scripts(unittest.TestCase):
    """The scripts take minutes, so these tests stop each one when it has accepted its arguments."""

    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="holdfast-test-")))
        (self.top / "scripts").mkdir()
        for path in filter(pathlib.Path.is_file, pathlib.Path(TOP, "scripts").iterdir()):
            shutil.copyfile(path, self.top / "scripts" / path.name)
        with open(self.top / "scripts/lib.sh", "a", encoding="utf-8") as file:
            file.write(WITHOUT_BUILDING)
        self.enterContext(mock.patch.object(sys, "path", [f"{TOP}/tests/bench", *sys.path]))

    def check(self, command):
        script, *arguments = shlex.split(command, comments=True)
        self.assertTrue(pathlib.Path(TOP, script).exists(), script)
        if not arguments:
            return
        self.assertIn("/lib.sh", (self.top / script).read_text("utf-8"), "this script would really run")
        ran = subprocess.run(["bash", script, *arguments], cwd=self.top, capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        _, *passed_on = ran.stdout.splitlines() or [""]
        if script == "scripts/demo":
            self.assertEqual(run(*passed_on, "--help").returncode, 0)
        elif script == "scripts/bench" and not ran.stdout.startswith("usage:"):
            self.check_benchmark(*passed_on)

    def check_benchmark(self, program, *arguments):
        parse_args = argparse.ArgumentParser.parse_args

        def parse_and_stop(parser):
            parser.error = self.fail
            raise ArgumentsRead(parse_args(parser, arguments))

        module = importlib.import_module(pathlib.Path(program).stem)
        with (
            mock.patch.object(argparse.ArgumentParser, "parse_args", parse_and_stop),
            self.assertRaises(ArgumentsRead) as read,
        ):
            module.main()
        if any(argument.startswith("--rows") for argument in arguments):
            for pattern in read.exception.args[0].rows.split(","):
                self.assertTrue(
                    fnmatch.filter([row.name for row in module.ROWS], pattern), f"no row is called {pattern}"
                )

    def test_each_script_accepts_its_arguments(self):
        pasted = blocks("README.md", "Try it") + [block.text for block in Page("docs/about/performance.md").blocks]
        inline = [example.command for example in all_examples() if example.command.startswith("scripts/")]
        for command in "".join(pasted).splitlines() + inline:
            with self.subTest(command):
                self.check(command)

    def test_wrong_arguments_are_noticed(self):
        for command in (
            "scripts/gone",
            "scripts/check --fast",
            "scripts/bench speed",
            "scripts/bench etcd --laps=3",
            "scripts/bench etcd --rows=put-1,gone",
            "scripts/demo --nodes=many",
        ):
            with self.assertRaises(AssertionError, msg=command):
                self.check(command)


if __name__ == "__main__":
    main()
