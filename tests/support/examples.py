"""Finds the commands that stand outside the guides' blocks: in sentences and tables, and in the manual pages."""

import collections
import glob
import os
import re
import shlex

from support.cluster import TOP
from support.guides import PAGE_PART

# `place` is FILE:LINE.  An inline example is part of a sentence or a table, where it may only name a command.
Example = collections.namedtuple("Example", "place command is_inline")

COMMAND_START = r"(?:\w+=\S+ )?(?:holdfast |curl |scripts/)"
ROFF_ESCAPES = {r"\(aq": "'", r"\(dq": '"', r"\&": "", r"\-": "-", r"\e": "\\"}
ROFF_PART = re.compile(
    r"""
    ^\.Bd\ -literal.*\n(?P<display>(?:.*\n)*?)\.Ed$
  | ^\.Dl\ (?P<line>.*)
  | ^\.(?:Ql|Ic)\ (?P<inline>.*?)(?:\ [.,:;)])*$""",
    re.M | re.X,
)


def read(path):
    with open(os.path.join(TOP, path), encoding="utf-8") as file:
        return file.read()


def place(path, text, offset):
    return path + ":" + str(text.count("\n", 0, offset) + 1)


def without_escapes(roff):
    return re.sub("|".join(map(re.escape, ROFF_ESCAPES)), lambda match: ROFF_ESCAPES[match[0]], roff)


def is_complete(command):
    """Whether a shell would run this text, rather than wait for another line."""
    try:
        shlex.split(command, comments=True)
    except ValueError:  # a quote is still open
        return False
    return not command.endswith(("\\\n", "|\n"))


def commands_in(block):
    """The commands of a block that may also show prompts, output and the commands of other programs."""
    command = ""
    for line in block.splitlines(keepends=True):
        if command or re.match(rf"(\$ )?{COMMAND_START}", line):
            command += line.removeprefix("$ ")
            if is_complete(command):
                yield command.replace("\\\n", "").strip()
                command = ""
    assert not command, f"this command has no end: {command}"


def in_markdown(path, start=COMMAND_START):
    """The commands in the sentences and tables of a page that begin with the pattern `start`."""
    prose = PAGE_PART.sub(lambda part: part[0] if part["heading"] else "\n" * part[0].count("\n"), read(path))
    for code in re.finditer(r"`([^`]+)`", prose):
        # After " -- " comes the command that `kubectl exec` runs.
        command = re.search(rf"(?:^| -- )({start}.*)", " ".join(code[1].split()))
        if command:
            yield Example(place(path, prose, code.start()), command[1], True)


def inline_commands(start, pages="docs/**/*.md"):
    """The different commands that begin with the pattern `start`, in the sentences and tables of the pages."""
    return sorted(
        {
            example.command
            for path in glob.glob(pages, root_dir=TOP, recursive=True)
            for example in in_markdown(path, start)
        }
    )


def inline_command(page, start):
    """The one command in the sentences and tables of the page that begins with the pattern `start`."""
    commands = inline_commands(start, page)
    assert len(commands) == 1, f"{page} must have exactly one command that begins with {start!r}, but has {commands}"
    return commands[0]


def in_manual_page(path):
    source = read(path)
    for part in ROFF_PART.finditer(source):
        for command in commands_in(without_escapes(part[part.lastgroup]) + "\n"):
            yield Example(place(path, source, part.start()), command, part.lastgroup == "inline")


def examples_section(path):
    """The text of the one display in the section EXAMPLES of a manual page."""
    section = re.search(r"(?ms)^\.Sh EXAMPLES$(.*?)^\.Sh ", read(path))[1]
    (display,) = (part["display"] for part in ROFF_PART.finditer(section) if part["display"])
    return without_escapes(display)


def all_examples():
    """The examples of the manual pages, then the inline ones of the README and docs/.  Each command appears once."""
    found = {}
    for pattern, find in ("man/*", in_manual_page), ("README.md", in_markdown), ("docs/**/*.md", in_markdown):
        for path in sorted(glob.glob(pattern, root_dir=TOP, recursive=True)):
            for example in find(path):
                found.setdefault((example.command, example.is_inline), example)
    return list(found.values())
