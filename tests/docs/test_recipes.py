#!/usr/bin/env python3
"""The programs of docs/recipes do what their pages say, also when a client or a node dies.

Each recipe has a scenario below, which follows the page's section "Try it" and then causes failures.  A scenario is a
generator.  All scenarios of one language run at the same time on one cluster.  When each has reached its `yield`, the
test kills the leader and starts it again, and then lets the scenarios continue."""

import concurrent.futures
import contextlib
import glob
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import unittest

from support import npm, ram_disk
from support.cluster import HANG_S, TOP, holdfast, main, wait_for
from support.commands import Program
from support.guides import PATH, Page, ReadmeCluster, assert_shows, file_name

op = holdfast.op
setUpModule = ram_disk.use_in_module

INTERPRETERS = {".sh": "bash", ".py": sys.executable, ".mjs": "node"}
# The pages have a time to live of 10 seconds.  A program that is going to fail gets a short one, so that the test need
# not wait.  The others get a long one, so that a busy machine cannot make them lose a lock.
SHORT_TTL, LONG_TTL = "8s", "600s"
LONG_DELAY_S = 600  # replaces the first delay of a job that has failed, so that the test decides when a delay ends
# The pages' stand-in for real work is replaced by a wait for the end of standard input, so the test decides how long it
# takes.
WORK = {
    "time.sleep(5)": "sys.stdin.read()",
    "sleep 5": "cat",
    "await sleep(5000)": (
        'if (!process.stdin.readableEnded) await new Promise(end => process.stdin.on("end", end).resume())'
    ),
}


class Terminal(Program):
    """Commands in a process group of their own, which gets signals as a whole, like a job in a terminal."""

    def __init__(self, environment, folder, commands):
        super().__init__(
            environment, "bash", "-ec", commands, cwd=folder, stdin=subprocess.PIPE, start_new_session=True
        )
        self.folder = folder

    def send_signal(self, sig):
        """Without a real terminal, the job of `holdfast lock` has a group of its own.  Nobody can pass on SIGSTOP."""
        for group in {self.pid} | (self.groups() if sig in {signal.SIGSTOP, signal.SIGCONT} else set()):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(group, sig)

    def groups(self):
        found = set()
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            with contextlib.suppress(ProcessLookupError):
                if os.getsid(pid) == self.pid:
                    found.add(os.getpgid(pid))
        return found

    def finish_work(self):
        """Ends the program's current piece of work.  Later pieces take no time."""
        self.stdin.close()
        return self

    def output(self):
        """Waits for the commands to succeed, and returns what they have printed."""
        assert self.finish_work().wait_end() == 0, self.lines
        return "\n".join(self.lines)

    def press_ctrl_c(self):
        self.send_signal(signal.SIGINT)
        # Bash drops a SIGINT that arrives just as a command ends, even with a trap.  So press once more, when the
        # script is back in its long command.  If that command swallows the signal, it does so both times.
        if ".sh" in self.args[-1]:
            try:
                self.wait(10)
            except subprocess.TimeoutExpired:
                self.send_signal(signal.SIGINT)
        wait_for(f"Ctrl-C ends {self.args[-1]}", lambda: self.poll() is not None)


class Recipe:
    """One page in one language."""

    def __init__(self, test, name, extension, leader):
        self.page, self.extension = Page(f"docs/recipes/{name}.md"), extension
        self.test, self.cluster, self.leader = test, test.cluster, leader
        self.db = test.enterContext(self.cluster.client())
        self.files = {file_name(block.text): block for block in self.page.blocks if file_name(block.text)}

    def start(self, commands, ttl=LONG_TTL, endpoints=None):
        """Starts the commands, with the programs of this language in place of the shell's."""
        folder = tempfile.mkdtemp(dir=self.cluster.directory)

        def save(match):
            name = match[1] + self.extension
            self.page.used.add(self.files[name])
            text = self.files[name].text.replace("10s", ttl).replace("sleep 3", "sleep 1")
            text = text.replace("5 ** attempt", f"{LONG_DELAY_S} ** attempt")
            for work, wait in WORK.items():
                text = text.replace(work, wait)
            with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
                file.write(text)
            return f"{INTERPRETERS[self.extension]} {name}"

        # The leader comes first, so that the programs are connected to the node that will die.
        endpoints = endpoints or ",".join(
            node.url for node in sorted(self.cluster.nodes, key=lambda node: node is not self.leader)
        )
        environment = {
            **self.cluster.client_environment(),
            "PATH": PATH,
            "PYTHONUNBUFFERED": "1",
            "HOLDFAST_ENDPOINTS": endpoints,
        }
        terminal = Terminal(environment, folder, self.cluster.localize(re.sub(r"bash (\w+)\.sh", save, commands)))
        self.test.addCleanup(terminal.stdin.close)
        self.test.addCleanup(terminal.end)
        return terminal

    def run_commands(self, commands):
        return self.start(commands).output()

    def try_it(self):
        return *self.page.commands("Try it"), *self.page.outputs("Try it")

    def wait(self, what, condition):
        return wait_for(what, condition, every=0.1)

    def compact(self):
        """Discards the history on every node.  The extra write keeps a watch from resuming at the last change, and the
        wait keeps it from resuming at a follower that lags."""
        self.db.compact(self.db.put("compacted", ""))
        self.cluster.wait_applied()

    def blocks_not_run(self):
        for name, block in self.files.items():
            if not name.endswith(self.extension):
                self.page.used.add(block)  # the test of another language runs it
        # tests/conformance/test_coredns.py runs these.
        self.page.used.update(block for block in self.page.blocks if block.heading == "Find instances through DNS")
        return self.page.unused()


def discovery(test, recipe):
    def registered():
        return [item.text for item in recipe.db.list("services/web/")]

    for heading in "List a service while it is healthy", "Send nginx's requests to the instances":
        recipe.page.commands(heading)  # test_discovery_recipe.py runs them
    announce, look_up, shown = recipe.try_it()
    healthy, failing = (recipe.start(line, ttl) for line, ttl in zip(announce.splitlines(), (LONG_TTL, SHORT_TTL)))
    healthy.prints("listed services/web/10.0.0.1:80")
    failing.prints("listed services/web/10.0.0.2:80")
    with failing.paused():
        recipe.wait("the paused instance is dropped", lambda: registered() == ["10.0.0.1:80"])
    recipe.wait("the instance registers again", lambda: len(registered()) == 2)
    recipe.wait("the lookup finds both instances", lambda: recipe.run_commands(look_up) == shown.strip())
    failing.end()
    yield
    recipe.wait("the dead instance is dropped", lambda: registered() == ["10.0.0.1:80"])
    test.assertEqual(healthy.lines.count("listed services/web/10.0.0.1:80"), 1)
    healthy.press_ctrl_c()


def election(test, recipe):
    copies, ask, shown = recipe.try_it()
    ann = recipe.start(copies.splitlines()[0], SHORT_TTL)
    recipe.wait("the first copy works", lambda: recipe.db.get("ticks/ann"))
    with ann.paused():
        bob = recipe.start(copies.splitlines()[1])
        bob.prints("bob is active")
        token = recipe.db.request("GET", "/locks/scheduler")["token"]
    ann.prints("ann is not active")
    assert_shows(shown, recipe.run_commands(ask))
    yield
    now = recipe.db.put("now", "")
    recipe.wait("the second copy still works", lambda: (ticks := recipe.db.get("ticks/bob")) and ticks.revision > now)
    test.assertEqual(recipe.db.request("GET", "/locks/scheduler")["token"], token)
    test.assertLess(recipe.db.get("ticks/ann").revision, token, "the first copy has written after it lost the lock")
    ann.press_ctrl_c()
    bob.press_ctrl_c()


def lock(test, recipe):
    both, read, bobs_output, report = recipe.try_it()
    ann = recipe.start(both.splitlines()[0], SHORT_TTL)
    anns_token = int(ann.prints(r"ann has the lock, token (\d+)")[1])
    with ann.paused():
        bob = recipe.start(both.splitlines()[1])
        test.assertGreater(int(bob.prints(r"bob has the lock, token (\d+)")[1]), anns_token)
        yield
        assert_shows(bobs_output, bob.output())
        ann.finish_work()
    test.assertNotEqual(ann.wait_end(), 0)
    assert_shows(report, recipe.run_commands(read))
    (shown,) = recipe.page.outputs("Protect data outside Holdfast")
    if recipe.extension == ".py":
        assert_shows(shown, recipe.run_commands("bash fence.sh"))  # start() turns this into python3 fence.py

    (crontab,) = recipe.page.commands("Cron")
    job = crontab.splitlines()[-1].split(maxsplit=5)[-1].replace("./report", "echo reported")
    test.assertEqual([recipe.run_commands(job) for _ in range(3)], ["reported", "", ""])


def semaphore(test, recipe):
    commands, shown = recipe.try_it()
    first, second, third = commands.splitlines()
    surviving = recipe.start(first)
    surviving.prints("encoding a.mp4")
    dying = recipe.start(second, SHORT_TTL)
    dying.prints("encoding b.mp4")
    slot = max(recipe.db.list("encoders/"), key=lambda item: item.create_revision)
    waiting = recipe.start(third)
    recipe.wait(
        "the third asks for a slot", lambda: any(item.revision > slot.revision for item in recipe.db.list("encoders/"))
    )
    dying.end()
    waiting.prints("encoding c.mp4")
    test.assertIsNone(recipe.db.get(slot.key), "the third has started while two slots were taken")
    yield
    test.assertEqual(recipe.db.count("encoders/"), 2)
    surviving.output()
    assert_shows(shown, waiting.output())
    test.assertEqual(recipe.db.count("encoders/"), 0)


def rate_limit(test, recipe):
    command, shown = recipe.try_it()
    sender = recipe.start(command)
    sender.prints("over the limit, waiting")
    yield
    test.assertEqual(recipe.db.get("rates/mail").text, "3")
    test.assertNotIn("sending message 4", sender.lines)
    recipe.db.touch("rates/mail", 1)  # shortens the long time to live
    assert_shows(shown, sender.output())
    counter = recipe.db.get("rates/mail")
    test.assertEqual(counter.text, "2")
    test.assertIsNotNone(counter.ttl)

    # In a sliding window, the end of one turn admits exactly one more message.
    sender = recipe.start("bash sliding.sh")
    for message in 3, 4:
        sender.prints(f"sending message {message}")
        turns = list(recipe.db.list("turns/mail/"))
        test.assertEqual([turn.ttl is not None for turn in turns], [True] * 3)
        test.assertNotIn(f"sending message {message + 1}", sender.lines)
        recipe.db.delete(turns[0].key)
    test.assertEqual(sender.output().splitlines()[-1], "sending message 5")
    test.assertEqual(recipe.db.count("turns/mail/"), 3)


def job_queue(test, recipe):
    def end_delay(longer_than, at_most):
        (claim,) = recipe.db.list("claims/")
        test.assertTrue(longer_than < claim.ttl <= at_most, claim.ttl)
        recipe.db.touch(claim.key, 1)

    commands, shown = recipe.try_it()
    worker = recipe.start(commands).finish_work()
    worker.prints("done: resize 7.png")
    end_delay(0, LONG_DELAY_S)
    recipe.wait("the second attempt fails", lambda: worker.lines.count("delayed: broken") == 2)
    end_delay(LONG_DELAY_S, LONG_DELAY_S**2)
    worker.prints("failed: broken")
    assert_shows(shown, "\n".join(worker.lines))
    worker.press_ctrl_c()

    paused = recipe.start("bash worker.sh", SHORT_TTL)
    recipe.db.append("jobs/", "resize 8.png")
    paused.prints("working on resize 8.png")
    with paused.paused():
        worker = recipe.start("bash worker.sh").finish_work()
        worker.prints("done: resize 8.png")
        paused.finish_work()
    paused.prints("lost the claim: resize 8.png")
    paused.end()
    yield
    # This job has already crashed three workers.
    recipe.db.batch([op.put("jobs/0", "poison"), op.put("attempts/jobs/0", "3")])
    recipe.db.append("jobs/", "--help  ttl=1s")
    recipe.wait("the queue is empty", lambda: recipe.db.count("jobs/") == 0)
    test.assertEqual(
        [(item.text, item.version) for item in recipe.db.list("done/")],
        [("resize 7.png", 1), ("resize 8.png", 1), ("--help  ttl=1s", 1)],
    )
    test.assertEqual([item.text for item in recipe.db.list("failed/")], ["poison", "broken"])
    test.assertEqual(recipe.db.count("claims/") + recipe.db.count("attempts/"), 0)
    worker.press_ctrl_c()
    worker.wait_end()

    commands = [recipe.page.commands(heading)[0] for heading in ("Priorities", "Delay a job", "See the backlog")]
    assert_shows(*recipe.page.outputs("See the backlog"), recipe.run_commands("".join(commands)))
    worker = recipe.start("bash worker.sh").finish_work()
    worker.prints("done: send newsletter")
    end_delay(0, 3600)
    worker.prints("done: remind ann")
    test.assertEqual(
        [line.removeprefix("done: ") for line in worker.lines if line.startswith("done: ")],
        ["reset password", "send newsletter", "remind ann"],
    )
    worker.press_ctrl_c()


def exactly_once(test, recipe):
    # The cluster still knows the idempotency keys of the other languages, so each language gets its own payment IDs.
    commands, shown = (text.replace("174", recipe.extension) for text in recipe.try_it())
    # The first run sends its write through the test, which passes on the request but not the answer.
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(("127.0.0.1", recipe.leader.http_port)) as node,
    ):
        listener.settimeout(HANG_S)
        dying = recipe.start(commands.splitlines()[0], endpoints=f"127.0.0.1:{listener.getsockname()[1]}")
        with listener.accept()[0] as client:

            def is_applied():
                with contextlib.suppress(BlockingIOError):
                    node.sendall(client.recv(65536, socket.MSG_DONTWAIT))
                return recipe.db.get("balance")

            recipe.wait("the write is applied", is_applied)
            dying.end()
    yield
    assert_shows(shown, recipe.run_commands(commands))

    (record,) = recipe.page.commands("Remember a write for longer than an hour")
    test.assertEqual([recipe.start(record).wait_end() for _ in range(2)], [0, 1])
    test.assertEqual(recipe.db.get("balance").text, "55")


def cache(test, recipe):
    start, set_price, shown = recipe.try_it()
    read_file = recipe.page.commands("Shell")[1]
    program = recipe.start(start, endpoints=recipe.leader.url)

    def look_up(key):
        if recipe.extension == ".sh":
            return subprocess.run(
                ["bash", "-c", read_file.replace("prices/apple", key)],
                cwd=program.folder,
                capture_output=True,
                text=True,
                check=False,
            ).stdout.strip()

        count = len(program.lines)
        print(key, file=program.stdin, flush=True)
        return recipe.wait("the cache answers", lambda: program.lines[count:])[0]

    recipe.wait("the empty cache is loaded", lambda: look_up("prices/apple") == "not found")
    recipe.run_commands(set_price)
    recipe.wait("the cache has the price", lambda: look_up("prices/apple") == shown.strip())
    with program.paused():
        yield
        recipe.db.batch([op.delete("prices/apple"), op.put("prices/pear", "4")])
        recipe.compact()
    recipe.wait("the cache is loaded again", lambda: look_up("prices/pear") == "4")
    recipe.wait("the deleted price is gone", lambda: look_up("prices/apple") == "not found")
    recipe.db.delete("prices/pear")
    recipe.wait("the last price is gone", lambda: look_up("prices/pear") == "not found")
    program.press_ctrl_c()


SCENARIOS = {
    scenario.__name__.replace("_", "-"): scenario
    for scenario in (discovery, election, lock, semaphore, rate_limit, job_queue, exactly_once, cache)
}


class Recipes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(ReadmeCluster())
        os.mkdir(f"{cls.cluster.directory}/node_modules")
        os.symlink(f"{TOP}/clients/javascript", f"{cls.cluster.directory}/node_modules/holdfast")

    def advance(self, scenarios):
        """Runs all scenarios to their next `yield` or their end.  Returns those that have not failed."""
        with concurrent.futures.ThreadPoolExecutor(len(SCENARIOS)) as pool:
            futures = {name: pool.submit(next, scenario, None) for name, scenario in scenarios.items()}
        for name, future in futures.items():
            with self.subTest(name):
                future.result()
        return {name: scenarios[name] for name, future in futures.items() if not future.exception()}

    def check_all(self, extension):
        leader = self.cluster.wait_ready()
        with self.cluster.client() as db:
            db.delete_all()
        recipes = {name: Recipe(self, name, extension, leader) for name in SCENARIOS}
        scenarios = self.advance({name: scenario(self, recipes[name]) for name, scenario in SCENARIOS.items()})
        leader.kill()
        self.cluster.wait_ready()
        leader.launch(leader.process.args[len(self.cluster.wrapper) :])
        self.cluster.wait_ready()
        for name in self.advance(scenarios):
            self.assertEqual(recipes[name].blocks_not_run(), [])

    def test_the_shell_programs(self):
        self.check_all(".sh")

    def test_the_python_programs(self):
        self.check_all(".py")

    @unittest.skipUnless(shutil.which("node"), "Node.js 26 is not installed")
    def test_the_javascript_programs(self):
        self.check_all(".mjs")

    def test_the_javascript_programs_pass_a_strict_type_check(self):
        folder = pathlib.Path(self.cluster.directory)
        (folder / "node_modules/@types").symlink_to(os.path.dirname(npm.package("@types/node", "26.6.13")))
        for path in glob.glob(f"{TOP}/docs/recipes/*.md") + glob.glob(f"{TOP}/docs/clients/*.md"):
            for block in Page(path).blocks:
                if (file_name(block.text) or "").endswith(".mjs"):
                    (folder / file_name(block.text)).write_text(block.text, "utf-8")
        checked = subprocess.run(
            [
                npm.tsc(),
                "--strict",
                "--noEmit",
                "--allowJs",
                "--checkJs",
                "--skipLibCheck",
                "--target",
                "es2026",
                "--module",
                "nodenext",
                "--types",
                "node",
                *glob.glob("*.mjs", root_dir=folder),
            ],
            cwd=folder,
            capture_output=True,
            text=True,
            timeout=HANG_S,
            check=False,
        )
        self.assertEqual((checked.returncode, checked.stdout), (0, ""))

    def test_each_page_has_a_scenario_and_each_program_has_a_tested_language(self):
        pages = {os.path.basename(path).removesuffix(".md") for path in glob.glob(f"{TOP}/docs/recipes/*.md")}
        # See test_configuration_recipe.py, and test_audit_reads.py for the secrets.
        self.assertEqual(pages, {"index", "configuration", "secrets", *SCENARIOS})
        self.assertEqual(Page("docs/recipes/index.md").blocks, [])
        for name in SCENARIOS:
            files = filter(None, (file_name(block.text) for block in Page(f"docs/recipes/{name}.md").blocks))
            self.assertEqual({os.path.splitext(file)[1] for file in files}, set(INTERPRETERS), name)


if __name__ == "__main__":
    main()
