#!/usr/bin/env python3
"""Types the commands of docs/tutorial.md into one shell, and compares their output with what the page shows."""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
import time
import unittest

from support import ram_disk
from support.cluster import BUG, HANG_S, PROGRAM, STABLE_LEADER, Ports, main, wait_for
from support.commands import Program
from support.guides import OUTPUT_LANGUAGES, Page, assert_shows

setUpModule = ram_disk.use_in_module

END_OF_BLOCK = "end of the block"
# These blocks only read.  A reader is slower than the cluster, so the test repeats them until they show the page's
# output.
REPEATABLE = re.compile(r"(cat balancer.conf|holdfast (status|list \S+|get orders))\n")
JOB_NOTICE = re.compile(r"bash: line \d+: +\d+ (Killed|Terminated)|\[\d+\]")


def session_members(session):
    """The running processes of a session.  With job control, each background job is a process group of its own."""
    members = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
            state, _parent, _group, its_session = file.read().rpartition(")")[2].split()[:4]
            if int(its_session) == session and state != "Z":
                members.append(int(pid))
    return members


class Tutorial(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        os.mkdir(f"{self.folder}/build")
        os.symlink(os.path.abspath(PROGRAM), f"{self.folder}/build/holdfast")
        ports = self.enterContext(contextlib.closing(Ports()))
        self.ports = {f"{kind}00{n}": ports.take() for kind in "89" for n in "123"}
        environment = {
            **os.environ,
            **STABLE_LEADER,
            "TMPDIR": self.folder,
            "HOLDFAST_ENDPOINTS": self.localize("localhost:8001,localhost:8002,localhost:8003"),
        }
        self.shell = Program(environment, "bash", cwd=self.folder, stdin=subprocess.PIPE, start_new_session=True)
        self.addCleanup(self.end_shell)
        # A terminal's shell has job control, which the last step relies on.
        self.type("set -m; " + " ".join(f"port[{theirs}]={ours}" for theirs, ours in self.ports.items()))

    def end_shell(self):
        def all_ended():
            members = session_members(self.shell.pid)
            for pid in members:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            return not members

        wait_for("the shell and its jobs end", all_ended)
        self.shell.stdin.close()
        self.shell.end()

    def localize(self, text):
        """Uses free ports, more frequent checks, fewer orders, and timeouts that allow for slower elections."""
        text = re.sub(r"localhost:([89]00\d)", lambda match: f"localhost:{self.ports[match[1]]}", text)
        text = re.sub(r"localhost:([89]00\$n)", r"localhost:${port[\1]}", text)
        text = text.replace("seq 100", "seq 10").replace('"$order" = 50', '"$order" = 5')
        text = re.sub(r"(?m)^100$", "10", text)
        text = text.replace("add orders 1", "add orders 1 --timeout=2m")
        return text.replace("holdfast announce", "holdfast announce --interval=1s")

    def type(self, commands):
        self.shell.lines.clear()
        print(f"{commands}\necho {END_OF_BLOCK}", file=self.shell.stdin, flush=True)
        self.shell.prints(END_OF_BLOCK)
        return "\n".join(line for line in self.shell.lines if line != END_OF_BLOCK and not JOB_NOTICE.match(line))

    def check_step(self, commands, shown):
        deadline = time.monotonic() + HANG_S
        while True:
            try:
                return assert_shows(shown, self.type(commands))
            except AssertionError:
                if not REPEATABLE.fullmatch(commands) or time.monotonic() > deadline:
                    raise
            time.sleep(0.1)

    def test_each_step_prints_what_the_page_shows(self):
        blocks = Page("docs/tutorial.md").blocks
        for block, following in zip(blocks, blocks[1:] + [None]):
            if block.language in OUTPUT_LANGUAGES:
                continue
            self.assertEqual(block.language, "sh")
            shown = following.text if following and following.language in OUTPUT_LANGUAGES else ""
            if block.text == "holdfast status\n":
                wait_for(
                    "the nodes elect a leader",
                    lambda: (
                        sorted(re.findall(r"leader|follower", self.type(block.text)))
                        == ["follower", "follower", "leader"]
                    ),
                    every=0.1,
                )
            self.check_step(self.localize(block.text), self.localize(shown))
        wait_for("the last step stops all jobs", lambda: session_members(self.shell.pid) == [self.shell.pid], every=0.1)
        self.assertNotRegex(self.type("cat node?.log"), BUG)


if __name__ == "__main__":
    main()
