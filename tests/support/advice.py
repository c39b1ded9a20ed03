"""Finds the commands that a node's log or a tool advises, and pastes them into a shell."""

import os
import re
import shlex
import subprocess

from support.cluster import HANG_S, PROGRAM


def logged(node):
    return re.findall('command="([^"]*)"', node.log())


def quoted(text):
    return re.findall("`([^`]*)`", text)


def shell(command):
    """A server at the end replaces the shell, so that it gets the signals."""
    command = command.replace("holdfast server", "exec holdfast server")
    return ["sh", "-c", re.sub(r"(?<!\S)holdfast(?= )", shlex.quote(os.path.abspath(PROGRAM)), command)]


def paste(command):
    return subprocess.run(shell(command), capture_output=True, text=True, timeout=HANG_S, check=False)


def start_with(node, flags):
    """Starts the node with these flags instead of --peers."""
    own = [flag for flag in node.flags() if not flag.startswith("--peers=")]
    node.launch([PROGRAM, "server", *own, *flags.split()])
