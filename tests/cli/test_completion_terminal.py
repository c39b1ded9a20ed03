#!/usr/bin/env python3
"""Completion in an interactive bash: tab inserts the exact key, whatever it contains, and never executes part of it."""

import os
import pty
import select
import shutil
import tempfile
import time
import unittest

from support.cluster import HANG_S, TOP, main

# Stands in for a cluster with one key, and records its arguments.
FAKE = r"""#!/bin/bash
dir=${0%/*}
if [[ $1 == list && $2 == --keys-only ]]; then
    cat "$dir/keys"
else
    printf '%s\0' "$@" >"$dir/arguments.new"
    mv "$dir/arguments.new" "$dir/arguments"
fi
"""


def encode(key):
    return "".join(chr(c) if 0x20 < c < 0x7F and c != 0x25 else f"%{c:02X}" for c in key.encode())


class Bash:
    def __init__(self):
        self.dir = tempfile.mkdtemp(prefix="holdfast-bash-")
        self.write("holdfast", FAKE)
        os.chmod(os.path.join(self.dir, "holdfast"), 0o755)
        self.write(
            "rc",
            f"PS1='ready> '\ncd '{self.dir}'\nPATH='{self.dir}':$PATH\nbind 'set bell-style none'\n"
            f"source '{os.path.abspath(TOP)}/completion/holdfast'\n",
        )
        self.pid, self.terminal = pty.fork()
        if self.pid == 0:
            os.environ.update(TERM="dumb", HOME=self.dir, LC_ALL="C.UTF-8")
            os.execvp("bash", ["bash", "--noprofile", "--rcfile", os.path.join(self.dir, "rc"), "-i"])
        self.screen = ""
        self.wait("ready> ")

    def write(self, name, text):
        with open(os.path.join(self.dir, name), "w", encoding="utf-8") as file:
            file.write(text)

    def wait(self, text):
        deadline = time.monotonic() + HANG_S
        while text not in self.screen:
            ready, _, _ = select.select([self.terminal], [], [], max(0, deadline - time.monotonic()))
            assert ready, f"{text!r} did not come; on the screen: {self.screen!r}"
            self.screen += os.read(self.terminal, 65536).decode(errors="replace")
        self.screen = self.screen[self.screen.index(text) + len(text) :]

    def type_line(self, line):
        """The arguments that holdfast gets when this is typed."""
        path = os.path.join(self.dir, "arguments")
        if os.path.exists(path):
            os.unlink(path)
        os.write(self.terminal, line.encode() + b"\n")
        self.wait("ready> ")
        assert os.path.exists(path), f"{line!r} did not run holdfast; on the screen: {self.screen!r}"
        with open(path, encoding="utf-8") as file:
            return file.read().split("\0")[:-1]

    def close(self):
        os.write(self.terminal, b"exit\n")
        os.waitpid(self.pid, 0)
        os.close(self.terminal)
        shutil.rmtree(self.dir)


class Completion(unittest.TestCase):
    KEYS = (
        "zz;echo pwned>pwned",
        "zz$(touch pwned)",
        "zz`touch pwned`",
        "zz a 'b' \"c\"",
        "zz\\n",
        "zz&touch pwned",
        "zz:1",
        "zz=1",
        "zz@1",
        "zzä",
        "zz/1",
        "zz%41",
        "zz*",
        "zz'",
        'zz"',
        "zz\n1",
    )

    def test_a_key_is_completed_verbatim(self):
        bash = Bash()
        self.addCleanup(bash.close)
        for key in self.KEYS:
            bash.write("keys", encode(key) + "\n")
            typed = ["z", "'z", '"z'] + [key[:3]] * (key[2] in ":=@/")
            for word in typed:
                self.assertEqual(bash.type_line(f"holdfast get {word}\t"), ["get", key], word)
            self.assertEqual(bash.type_line("holdfast list --prefix=z\t"), ["list", f"--prefix={key}"])
        self.assertFalse(os.path.exists(os.path.join(bash.dir, "pwned")), "the shell ran a part of a key")

    def test_a_file_name_is_completed_verbatim(self):
        bash = Bash()
        self.addCleanup(bash.close)
        bash.write("file;touch pwned", "")
        for line in ("holdfast backup fi\t", "holdfast restore 'fi\t"):
            self.assertEqual(bash.type_line(line)[1], "file;touch pwned")
        self.assertEqual(bash.type_line("holdfast batch --file=fi\t"), ["batch", "--file=file;touch pwned"])
        self.assertFalse(os.path.exists(os.path.join(bash.dir, "pwned")), "the shell ran a part of a name")


if __name__ == "__main__":
    main()
