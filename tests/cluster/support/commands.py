"""Runs commands of the holdfast program."""
import os
import pty
import subprocess

from support.cluster import PATIENCE, PROGRAM


def failed_start(*flags, environment=None, preexec=None):
    """Runs a server that must fail to start; returns its exit status and stderr."""
    ran = subprocess.run([PROGRAM, "server", *flags], capture_output=True, text=True,
                         timeout=20 * PATIENCE, env={**os.environ, **(environment or {})},
                         preexec_fn=preexec)
    return ran.returncode, ran.stderr


def run(*words, **more):
    return subprocess.run([PROGRAM, *words], capture_output=True, text=True,
                          timeout=120 * PATIENCE, **more)


def run_on_terminal(*words, typed="", **more):
    """Returns the exit status, and the screen with the echo of what was typed.  The output must be short."""
    ours, theirs = pty.openpty()
    try:
        os.write(ours, typed.encode())
        status = subprocess.call([PROGRAM, *words], stdin=theirs, stdout=theirs, stderr=theirs,
                                 timeout=120 * PATIENCE, **more)
        os.write(theirs, b"\0")
        screen = b""
        while not screen.endswith(b"\0"):
            screen += os.read(ours, 4096)
        return status, screen[:-1].decode().replace("\r\n", "\n")
    finally:
        os.close(ours)
        os.close(theirs)


def doctor_problems(node):
    """The lines of holdfast doctor that report a problem."""
    lines = run("doctor", f"--endpoints={node.url}").stdout.splitlines(True)
    return "".join(line for line in lines if line.startswith("problem"))


def backup(node, file, *flags):
    return run("backup", file, f"--endpoints={node.http_addr}", "--only-endpoints",
               "--output=json", *flags)


def restore(cluster, file):
    """Restores the backup for each node of a stopped cluster; returns their outputs."""
    outputs = []
    for node in cluster.nodes:
        first, *others = node.flags()
        done = run("restore", *first.split("="), file, *others) # flags may stand on both sides
        if done.returncode != 0:
            raise AssertionError(done.stderr)
        outputs.append(done.stdout)
    return outputs


def output_of(*arguments):
    return subprocess.run([PROGRAM, *arguments], stdout=subprocess.PIPE, text=True, check=True,
                          timeout=120 * PATIENCE).stdout
