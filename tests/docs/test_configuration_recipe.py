#!/usr/bin/env python3
"""The commands of docs/recipes/configuration.md take a git checkout to running programs, and to a real nginx."""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable

from support import ram_disk
from support.cluster import STABLE_LEADER, TOP, Cluster, Connection, holdfast, main, wait_for
from support.commands import Program
from support.examples import inline_command
from support.guides import PATH, Page, assert_shows

op = holdfast.op
setUpModule = ram_disk.use_in_module

PAGE = Page("docs/recipes/configuration.md")
(DEPLOY,), (DEPLOY_SHOWS,) = PAGE.commands("Push the folder from CI"), PAGE.outputs("Push the folder from CI")
WATCH, RELOAD, TEMPLATE = PAGE.commands("Reload nginx")
EXEC, PULL = PAGE.commands("Start a program with its settings")
PYTHON, JAVASCRIPT = PAGE.commands("Read the settings in your code")
(FROM_CONSUL,) = PAGE.commands("Move from Consul")

QUIET_S = 0.5  # the default of `watch --quiet`
# Keeps nginx out of the system's folders, and records each reload.  A reload does not end while the file `hold` exists.
# A reload can be served before this script goes on, so it is held only if `hold` existed before its signal.
NGINX = """
if [ -e hold ]; then is_held=true; else is_held=false; fi
{nginx} -p "$PWD" -e stderr -g "daemon off; pid nginx.pid;" -c "$PWD/etc/nginx/nginx.conf" "$@" || exit
if [ "$*" = "-s reload" ]; then
    grep -o 'return.*' etc/nginx/nginx.conf >> reloads
    while $is_held && [ -e hold ]; do sleep 0.05; done
fi
"""
NGINX_FOLDERS = "".join(f"{kind}_temp_path {kind}; " for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
# What Consul 1.7.3 exports, without the white space.  The entry with null is added: Consul's HTTP API has that form.
CONSUL_EXPORT = r"""[
{"key": "app/", "flags": 0, "value": ""},
{"key": "app/binary", "flags": 0, "value": "/wAK"},
{"key": "app/empty", "flags": 0, "value": ""},
{"key": "app/grüße \u003ca\u003e", "flags": 0, "value": "eA=="},
{"key": "app/host", "flags": 42, "value": "ZGIx"},
{"key": "app/null", "flags": 0, "value": null},
{"key": "odd/", "flags": 0, "value": "dGV4dA=="}
]"""


def needs(*programs: str) -> None:
    for program in programs:
        if shutil.which(program) is None:
            raise unittest.SkipTest(f"{'Node.js 26' if program == 'node' else program} is not installed")


class Job(Program):
    """Commands in a process group of their own, which ends as a whole."""

    def end(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.pid, signal.SIGTERM)
        self.wait_end()


class Checkout(unittest.TestCase):
    """A cluster, and a folder that stands for the checkout and for the root of the server's file system."""

    @classmethod
    def setUpClass(cls) -> None:
        needs("git")
        cls.cluster = cls.enterClassContext(Cluster(3, environment=STABLE_LEADER))

    def setUp(self) -> None:
        self.leader = self.cluster.wait_ready()
        self.db = self.enterContext(self.cluster.client())
        self.db.delete_all()
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=self.cluster.directory))
        # The leader comes first, so that the programs are connected to the node that may die.
        nodes = sorted(self.cluster.nodes, key=lambda node: node is not self.leader)
        self.environment = {
            **{name: value for name, value in self.cluster.client_environment().items() if name[:4] != "GIT_"},
            "PATH": f"{self.folder}/bin:{PATH}",
            "HOLDFAST_ENDPOINTS": ",".join(node.url for node in nodes),
            "PYTHONUNBUFFERED": "1",
            "GIT_CONFIG_GLOBAL": os.devnull,
        }
        self.save("deploy.sh", DEPLOY)
        self.paste("git init -q -b main && git config user.name Ann && git config user.email ann@example.net")

    def localize(self, text: str) -> str:
        return text.replace("/etc/", f"{self.folder}/etc/")

    def save(self, name: str, text: str) -> None:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, "utf-8")

    def save_program(self, name: str, script: str) -> None:
        self.save(name, f"#!/bin/sh\n{script}\n")
        (self.folder / name).chmod(0o755)

    def start(self, commands: str) -> Job:
        job = Job(
            self.environment,
            "bash",
            "-ec",
            self.localize(commands),
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            start_new_session=True,
        )
        self.addCleanup(job.end)
        return job

    def paste(self, commands: str) -> str:
        job = self.start(commands)
        self.assertEqual(job.wait_end(), 0, job.lines)
        return "\n".join(job.lines)

    def commit(self, branch: str = "main", **settings: str) -> str:
        """Commits the settings, as an editor saves them, and returns the output of the job for CI."""
        for name, value in settings.items():
            self.save(f"config/web/{name}", value + "\n")
        self.paste("git add config deploy.sh && git commit -q --allow-empty -m Change")
        return self.paste(f'cd "$(mktemp -d -p .)" && git clone -q .. . && sh deploy.sh {branch}')

    def keys(self) -> dict[str, bytes]:
        return {item.key: item.value for item in self.db.list("")}


class Programs(Checkout):
    def test_every_block_of_the_page_is_used(self) -> None:
        self.assertEqual(PAGE.unused(), [])

    def test_a_branch_names_the_changes_and_main_pushes_them(self) -> None:
        self.commit(greeting="hello", max_body="1m")
        self.assertIn("change\tapp/web/greeting", self.commit("draft", greeting="good morning"))
        self.assertEqual(self.keys(), {"app/web/greeting": b"hello\n", "app/web/max_body": b"1m\n"})
        assert_shows(DEPLOY_SHOWS, self.commit())
        self.assertEqual(self.keys(), {"app/web/greeting": b"good morning\n", "app/web/max_body": b"1m\n"})

    def test_the_job_prints_no_value_even_on_a_terminal(self) -> None:
        self.db.put("app/web/password", "hunter2")
        self.save("config/web/password", "CHANGEME\n")
        on_terminal = "import pty; pty.spawn(['sh', 'deploy.sh', 'main'])"
        output = self.paste(f'{sys.executable} -c "{on_terminal}"')
        self.assertIn("wrote 1", output)
        self.assertNotRegex(output, "hunter2|CHANGEME")

    def test_exec_restarts_a_program_with_the_new_settings(self) -> None:
        self.save_program("server", 'echo "<$GREETING>"; exec sleep 3600')
        self.commit(greeting="hello")
        server = self.start(EXEC)
        server.prints("<hello>")
        self.commit(greeting="good morning")
        server.prints("<good morning>")

    def test_pull_writes_the_files_before_the_reload(self) -> None:
        self.save_program("bin/systemctl", 'echo "$*:" $(cat etc/app/web/*)')
        (self.folder / "etc").mkdir()
        self.commit(greeting="hello", max_body="1m")
        watch = self.start(PULL)
        watch.prints("reload app: hello 1m")
        self.assertEqual((self.folder / "etc/app/web/greeting").stat().st_mode & 0o077, 0)
        (self.folder / "config/web/max_body").unlink()
        self.commit(greeting="good morning")
        watch.prints("reload app: good morning")

    def check_mirror(self, command: str) -> None:
        self.commit(greeting="hello", max_body="1m")
        program = self.start(command)
        program.prints("hello 1m")
        self.commit(greeting="good morning", max_body="2m")
        program.prints("good morning 2m")
        self.db.delete_prefix("app/")
        program.prints("")
        self.commit()
        wait_for("the program outlives an empty prefix", lambda: len(program.lines) == 4)
        self.assertEqual(program.lines, ["hello 1m", "good morning 2m", "", "good morning 2m"])

    def test_the_python_program_sees_whole_pushes(self) -> None:
        self.save("config.py", PYTHON)
        self.check_mirror(f"{sys.executable} config.py")

    def test_the_javascript_program_sees_whole_pushes(self) -> None:
        needs("node")
        self.save("config.mjs", JAVASCRIPT)
        (self.folder / "node_modules").mkdir()
        (self.folder / "node_modules/holdfast").symlink_to(os.path.abspath(f"{TOP}/clients/javascript"))
        self.check_mirror("node config.mjs")

    def test_the_keys_of_consul_arrive_byte_for_byte(self) -> None:
        self.save("exported", CONSUL_EXPORT)
        self.save_program("bin/consul", '[ "$*" = "kv export" ] && cat exported')
        self.paste(FROM_CONSUL)
        files = {"binary": b"\xff\0\n", "empty": b"", "grüße <a>": b"x", "host": b"db1", "null": b""}
        self.assertEqual(self.keys(), {"odd/": b"text"} | {f"app/{name}": value for name, value in files.items()})
        self.paste(inline_command(PAGE.path, "holdfast pull"))
        self.assertEqual({path.name: path.read_bytes() for path in (self.folder / "config").glob("[!.]*")}, files)


class Nginx(Checkout):
    def setUp(self) -> None:
        needs("nginx", "envsubst")
        super().setUp()
        self.port = self.cluster.ports.take()
        template = TEMPLATE.replace("8080", f"127.0.0.1:{self.port}")
        template = template.replace("http {", "http { access_log off; " + NGINX_FOLDERS)
        self.save("nginx.template", template)
        self.save("reload.sh", self.localize(RELOAD))
        self.save("reloads", "")
        self.save("etc/nginx/nginx.conf", template.replace("$GREETING", "welcome").replace("$MAX_BODY", "1m"))
        self.save_program("bin/nginx", NGINX.format(nginx=shutil.which("nginx")))
        self.start("nginx")
        self.wait_served("welcome")
        self.commit(greeting="hello", max_body="1m")
        self.watch = self.start(WATCH)
        self.wait_served("hello")

    def served(self) -> str | None:
        with contextlib.suppress(OSError), contextlib.closing(Connection(self.port)) as connection:
            return connection.request("GET", "/").body.decode()
        return None

    def wait_served(self, greeting: str) -> None:
        wait_for(f"nginx serves {greeting}", lambda: self.served() == f"{greeting} from 127.0.0.1")

    def reloads(self) -> list[str]:
        return re.findall(r'"(.*) from', (self.folder / "reloads").read_text("utf-8"))

    def kill_leader(self) -> None:
        self.leader.kill()
        self.addCleanup(self.leader.start)

    def check_thirty_changes(self, halfway: Callable[[], None]) -> None:
        began = time.monotonic()
        for number in range(1, 31):
            self.db.put("app/web/greeting", f"change {number}")
            if number == 15:
                halfway()
        self.wait_served("change 30")
        wait_for("the last reload is recorded", lambda: self.reloads()[-1:] == ["change 30"])
        reloads, seconds = self.reloads()[1:], time.monotonic() - began
        print(f"{len(reloads)} reloads in {seconds:.1f} s")
        # Each reload follows a pause, so only a slow machine, whose changes are not quick, may have more of them.
        self.assertLessEqual(len(reloads), 1 + seconds / QUIET_S, reloads)

    def test_thirty_quick_changes_cause_few_reloads(self) -> None:
        self.check_thirty_changes(halfway=lambda: None)

    def test_thirty_quick_changes_cause_few_reloads_while_the_leader_is_killed(self) -> None:
        self.check_thirty_changes(halfway=self.kill_leader)

    def test_thirty_pushes_and_a_failover_during_a_slow_reload_go_into_the_next_one(self) -> None:
        self.save("hold", "")
        self.commit(greeting="slow")
        self.wait_served("slow")
        for number in range(1, 31):
            self.commit(greeting=f"change {number}")
            if number == 15:
                self.kill_leader()
                self.cluster.wait_ready()
        (self.folder / "hold").unlink()
        wait_for("the last reload is recorded", lambda: self.reloads()[-1] == "change 30")
        self.wait_served("change 30")
        self.assertEqual(self.reloads()[:3], ["hello", "slow", "change 30"])

    def test_a_change_is_served_if_its_reload_finds_no_cluster(self) -> None:
        # This stands in for the inner command only, and stops before it until the test has killed the nodes.
        self.watch.end()
        self.save_program("gate", 'touch entered; while [ -e closed ]; do sleep 0.05; done; "$@" || ! echo failed')
        self.save("closed", "")
        self.db.put("app/web/greeting", "good morning")
        watch = self.start(WATCH.replace(" -- ", " -- ./gate ", 1))
        wait_for("the command begins", (self.folder / "entered").exists)
        for node in self.cluster.nodes:
            node.kill()
        (self.folder / "closed").unlink()
        try:
            watch.prints("failed")
        finally:
            for node in self.cluster.nodes:
                node.start()
        self.wait_served("good morning")

    def test_the_printed_command_undoes_a_push_and_keeps_a_later_change(self) -> None:
        undo = re.search("holdfast revert .*", self.commit(greeting="oops", extra="1"))[0]
        self.wait_served("oops")
        self.db.put("app/web/max_body", "2m")
        self.paste(f"{undo} --yes")  # on a terminal, it asks first
        self.wait_served("hello")
        self.assertEqual(self.keys(), {"app/web/greeting": b"hello\n", "app/web/max_body": b"2m"})

    def test_a_bad_or_missing_value_leaves_nginx_serving(self) -> None:
        file = self.folder / "etc/nginx/nginx.conf"
        good = file.read_bytes()
        self.commit(greeting="bad", max_body="much")
        self.watch.prints('.*"client_max_body_size" directive invalid value.*')
        self.db.batch([op.delete("app/web/greeting"), op.put("app/web/max_body", "1m")])
        self.watch.prints(".*GREETING: parameter .*not set.*")
        self.assertEqual((file.read_bytes(), self.served()), (good, "hello from 127.0.0.1"))
        file.chmod(0o640)
        self.commit(greeting="repaired", max_body="1m")
        self.wait_served("repaired")
        self.assertEqual(file.stat().st_mode & 0o777, 0o640)
        self.assertNotIn("bad", self.reloads())


if __name__ == "__main__":
    main()
