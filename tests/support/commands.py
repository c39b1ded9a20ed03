"""Runs commands of the holdfast program."""

import contextlib
import os
import pty
import re
import signal
import subprocess
import sys
import threading
import time

from support.cluster import HANG_S, PROGRAM, TOP, wait_for


class Program(subprocess.Popen):
    """Runs in the background.  `lines` has its output and its errors."""

    def __init__(self, environment, *command, **options):
        super().__init__(
            command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options
        )
        self.lines = []
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    @classmethod
    def example(cls, environment, name, *arguments):
        return cls(environment, sys.executable, f"{TOP}/examples/python/{name}", *arguments)

    def read(self):
        with self.stdout:
            for line in self.stdout:
                self.lines.append(line.strip())

    def prints(self, pattern):
        def found():
            assert self.poll() is None, f"{self.args} has ended: {self.lines[-5:]}"
            return next(filter(None, (re.fullmatch(pattern, line) for line in self.lines)), None)

        return wait_for(f"{self.args[1:]} prints {pattern}", found)

    @contextlib.contextmanager
    def paused(self):
        self.send_signal(signal.SIGSTOP)
        yield
        self.send_signal(signal.SIGCONT)

    def wait_end(self):
        status = self.wait(HANG_S)
        self.reader.join()
        return status

    def end(self):
        self.kill()
        self.wait_end()


def failed_start(*flags, environment=None, preexec=None):
    """Runs a server that must fail to start; returns its exit status and stderr."""
    ran = subprocess.run(
        [PROGRAM, "server", *flags],
        capture_output=True,
        text=True,
        timeout=HANG_S,
        env={**os.environ, **(environment or {})},
        preexec_fn=preexec,
    )
    return ran.returncode, ran.stderr


def run(*words, timeout=HANG_S, **more):
    return subprocess.run([PROGRAM, *words], capture_output=True, text=True, timeout=timeout, **more)


def check_interval_ms(at_least):
    """An --interval in which a check of `holdfast announce` usually ends, at the present speed of this machine."""
    began = time.monotonic()
    run("--version", check=True)
    return min(max(at_least, round(4000 * (time.monotonic() - began))), 8000)


def run_on_terminal(*words, typed="", **more):
    """Returns the exit status, and the screen with the echo of what was typed.  The output must be short."""
    ours, theirs = pty.openpty()
    try:
        os.write(ours, typed.encode())
        status = subprocess.call([PROGRAM, *words], stdin=theirs, stdout=theirs, stderr=theirs, timeout=HANG_S, **more)
        os.write(theirs, b"\0")
        screen = b""
        while not screen.endswith(b"\0"):
            screen += os.read(ours, 4096)
        return status, screen[:-1].decode().replace("\r\n", "\n")
    finally:
        os.close(ours)
        os.close(theirs)


def doctor_problems(node, severity="problem"):
    """The lines of holdfast doctor that report a problem, or a finding of another severity."""
    lines = run("doctor", f"--endpoints={node.url}").stdout.splitlines(True)
    return "".join(line for line in lines if line.startswith(severity))


def backup(node, file, *flags, **more):
    return run(
        "backup",
        file,
        f"--endpoints={node.http_addr}",
        "--only-endpoints",
        "--output=json",
        "--timeout=60s",
        *flags,
        **more,
    )


def restore(cluster, file, *flags):
    """Restores the backup for each node of a stopped cluster; returns their outputs."""
    outputs = []
    for node in cluster.data_nodes():
        first, *others = node.flags()
        done = run("restore", *first.split("="), file, *others, *flags)  # flags may stand on both sides
        if done.returncode != 0:
            raise AssertionError(done.stderr)
        outputs.append(done.stdout)
    return outputs


def output_of(*arguments):
    return subprocess.run([PROGRAM, *arguments], stdout=subprocess.PIPE, text=True, check=True, timeout=HANG_S).stdout
