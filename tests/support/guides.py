"""Runs the commands of the README and the guides as a reader would, but on free ports."""

import collections
import os
import re
import subprocess

from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, TOP, Cluster, Node

PATH = f"{os.path.dirname(os.path.abspath(PROGRAM))}:{os.environ['PATH']}"
OUTPUT_LANGUAGES = "text", "json"  # a fenced block in one of these shows what a command prints

# `language` is empty for an indented block.  `line` is the number of the block's first line in the page.
Block = collections.namedtuple("Block", "heading language text line")

# One scan finds all three parts, so a line that begins with # inside a block is never taken for a heading.
PAGE_PART = re.compile(
    r"""
    ^(?P<margin>\ *)(?P<fence>`{3,})(?P<language>[\w-]*)[^`\n]*\n(?P<fenced>(?:.*\n)*?)\ *(?P=fence)$
  | ^\#+\ (?P<heading>.*)
  | (?<=\n\n)(?P<indented>(?P<indent>\ {4,}).*\n(?:(?P=indent).*\n)*)""",
    re.M | re.X,
)


class Page:
    """The fenced and indented blocks of a Markdown page.  Remembers which of them the tests have asked for."""

    def __init__(self, path):
        self.path, self.headings, self.blocks, self.used = path, [None], [], set()
        with open(os.path.join(TOP, path), encoding="utf-8") as file:
            source = file.read()
        for part in PAGE_PART.finditer(source):
            if part["heading"]:
                self.headings.append(part["heading"])
            else:
                text = re.sub(f"(?m)^{part['indent'] or part['margin']}", "", part["indented"] or part["fenced"])
                self.blocks.append(
                    Block(self.headings[-1], part["language"] or "", text, source.count("\n", 0, part.start()) + 1)
                )

    def commands(self, heading):
        """The text of each block between this heading and the next, except the blocks that show output."""
        return self._take(heading, is_output=False)

    def outputs(self, heading):
        """The text of each block between this heading and the next that shows output."""
        return self._take(heading, is_output=True)

    def unused(self):
        """The places of the blocks that neither commands() nor outputs() has returned."""
        return [f"{self.path}:{block.line}" for block in self.blocks if block not in self.used]

    def _take(self, heading, is_output):
        if self.headings.count(heading) != 1:
            raise AssertionError(f"{self.path} must have the heading {heading!r} exactly once")
        found = [
            block
            for block in self.blocks
            if block.heading == heading and (block.language in OUTPUT_LANGUAGES) == is_output
        ]
        self.used.update(found)
        return [block.text for block in found]


def blocks(page, heading):
    """The blocks of commands under a heading, without their fences or indentation."""
    return Page(page).commands(heading)


def file_name(block):
    """A block that the reader saves as a file begins with a comment such as `# hello.py: ...`.  Returns that name, or
    None."""
    comment = re.match(r"(?:#|//) (\w+\.\w+): ", block)
    return comment and comment[1]


def assert_shows(shown, output):
    """Fails unless the output is what a page shows.  In the page, `...` stands for any text.  The amount of white space
    may differ."""
    pattern = ".*".join(r"\s+".join(map(re.escape, part.split())) for part in shown.split("..."))
    if not re.fullmatch(pattern, output.strip(), re.S):
        raise AssertionError(f"the page shows\n{shown}\nbut the output is\n{output}")


class ReadmeCluster(Cluster):
    """The three nodes of the README, in a directory that stands for the build directory.
    A guide that starts its own nodes passes their command lines as `commands`."""

    def __init__(self, commands=None):
        super().__init__(0, environment={**STABLE_LEADER, "PATH": PATH})
        self.commands = commands or "".join(blocks("README.md", "Start three nodes"))
        self.free_ports = {}
        self.wrapper = ["env", "-C", self.directory]
        os.symlink(os.path.abspath(PROGRAM), os.path.join(self.directory, "holdfast"))

    def start(self):
        try:
            for line in self.commands.splitlines():
                self.start_node(line)
            self.wait_announced()  # commands visit the addresses that the members announce
        except BaseException:
            self.print_logs()
            self.close()
            raise
        return self

    def localize(self, text):
        """Replaces each of the guides' ports, always by the same free one."""

        def replace(match):
            if match[1] not in self.free_ports:
                self.free_ports[match[1]] = self.ports.take()
            return f"localhost:{self.free_ports[match[1]]}"

        return re.sub(r"localhost:([89]\d0\d)\b", replace, text)

    def start_node(self, command):
        command = self.localize(command)
        name, http_port, raft_port = (
            re.search(rf"-{flag}=(?:localhost:)?(\w+)", command)[1] for flag in ("id", "http-addr", "raft-addr")
        )
        self.nodes.append(Node(self, name, int(http_port), int(raft_port)))
        return self.nodes[-1].launch(["bash", "-c", f"exec {command}"])

    def shell(self, script):
        """Starts the script.  It stops at a command that fails, and curl fails on an HTTP error."""
        with open(os.path.join(self.directory, ".curlrc"), "w", encoding="ascii") as file:
            file.write("fail-with-body\nsilent\nshow-error\n")
        environment = {
            **os.environ,
            "PATH": PATH,
            "CURL_HOME": self.directory,
            "ETCDCTL_DIAL_TIMEOUT": "60s",
            "ETCDCTL_COMMAND_TIMEOUT": "60s",
            "HOLDFAST_ENDPOINTS": self.localize("localhost:8001"),
        }
        return subprocess.Popen(
            ["bash", "-euo", "pipefail", "-c", self.localize(script)],
            cwd=self.directory,
            env=environment,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )

    def paste(self, script):
        """Runs the script, which must succeed, and returns its output."""
        with self.shell(script) as shell:
            try:
                output = shell.communicate(timeout=HANG_S)[0]
            finally:
                shell.kill()
        if shell.returncode != 0:
            raise AssertionError(f"exit status {shell.returncode} of\n{script}\n{output}")
        return output
