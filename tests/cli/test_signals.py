#!/usr/bin/env python3
"""A command under `lock`, `watch` or `exec --restart` gets its signals as it does under tini, and every command of
ours stops when told to, also as process 1."""

import contextlib
import itertools
import os
import pathlib
import select
import signal
import socket
import subprocess
import sys
import tempfile
import termios

from support import ram_disk
from support.cluster import HANG_S, PROGRAM, SharedCluster, main, wait_for
from support.commands import run
from support.etcd_programs import need

setUpModule = ram_disk.use_in_module

# Pending signals are taken in the order of their numbers.  So a copy of a signal would arrive before a later MARK.
MARK, END = signal.SIGRTMAX, signal.SIGRTMAX - 1
KEPT = {signal.Signals["SIG" + name] for name in "KILL STOP CHLD PIPE XFSZ ABRT BUS FPE ILL SEGV SYS TRAP".split()}
NOT_FORWARDED_BY_TINI = {signal.SIGTTIN, signal.SIGTTOU}
FORWARDED = sorted(signal.valid_signals() - KEPT - NOT_FORWARDED_BY_TINI - {MARK, END})
KEYS = {"Ctrl-C": b"\x03", "Ctrl-\\": b"\x1c", "Ctrl-Z": b"\x1a"}
PYTHON = [sys.executable, "-I", "-S", "-c"]

# Prints its pid, and then the number of each signal.  Its argument is a statement that it runs first.
REPORTER = f"""
import os, signal, sys
awaited = signal.valid_signals() - {{signal.SIGKILL, signal.SIGSTOP, signal.SIGCHLD}}
for number in awaited:
    signal.signal(number, lambda *_: None)
signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
exec(sys.argv[1])
number = os.getpid()
while number != {END:d}:
    os.write(1, b"%d\\n" % number)
    number = signal.sigwait(awaited)
os._exit(7)
"""
# Runs its arguments as the foreground job of its terminal, as a shell does.
SHELL = """
import os, signal, sys
if os.fork() == 0:
    os.setpgid(0, 0)
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTTOU})
    os.tcsetpgrp(0, os.getpid())
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    os.execvp(sys.argv[1], sys.argv[1:])
os.wait()
"""
OWN_PIDS = ["unshare", *["--map-root-user"] * (os.geteuid() != 0), "--pid", "--fork", "--kill-child", "--mount-proc"]
NO_TERMINAL, TERMINAL = ["setsid"], ["setsid", "--ctty"]
PLACES = {
    "without a terminal": NO_TERMINAL,
    "on a terminal": [*TERMINAL, *PYTHON, SHELL],
    "first on a terminal": TERMINAL,
    "process 1": OWN_PIDS + NO_TERMINAL,
    "process 1 on a terminal": OWN_PIDS + TERMINAL,
}
WRAPPERS = {
    "lock": [PROGRAM, "lock", "job", "--ttl=5m", "--"],
    "watch": [PROGRAM, "watch", "app/", "--"],
    "exec": [PROGRAM, "exec", "app/", "--restart", "--quiet=0", "--"],
}


def status_field(pid, index):
    return pathlib.Path(f"/proc/{pid}/stat").read_text("utf-8").rpartition(")")[2].split()[index]


def is_stopped(pid):
    return status_field(pid, 0) == "T"


def has_pending(pid, number):
    status = pathlib.Path(f"/proc/{pid}/status").read_text("utf-8")
    return int(status.partition("ShdPnd:")[2].split()[0], 16) >> (number - 1) & 1


def child_of(pid):
    return int(pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text("utf-8"))


class Job:
    """A wrapper with the reporter as its command.  `pid` is the wrapper's."""

    def __init__(self, test, place, wrapper, first=""):
        ours, theirs = os.openpty()
        self.terminal = test.enterContext(open(ours, "wb", buffering=0))
        command = [*place, *wrapper, *PYTHON, REPORTER, first]
        self.process = test.launch(command, stdin=theirs, stdout=subprocess.PIPE, bufsize=0)
        os.close(theirs)
        self.command = self.read()
        self.pid = child_of(self.process.pid) if "--fork" in place or SHELL in place else self.process.pid
        handle = os.pidfd_open(self.pid)
        test.addCleanup(os.close, handle)
        test.addCleanup(self.kill, handle)

    @staticmethod
    def kill(handle):
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(handle, signal.SIGKILL)

    def read(self):
        """The next number, or None once all processes have ended."""
        assert select.select([self.process.stdout], [], [], HANG_S)[0], "the command prints nothing, and goes on"
        line = self.process.stdout.readline()
        return int(line) if line else None

    def reports(self, count=1):
        """Waits for `count` signals, and returns them with any that follow."""
        numbers = [self.read() for _ in range(count)]
        os.kill(self.pid, MARK)
        while (number := self.read()) != MARK:
            assert number is not None, f"the command has ended after {numbers}"
            numbers.append(number)
        return numbers

    def send(self, number):
        os.kill(self.pid, number)
        return self.reports()

    def cause(self, action, *arguments):
        """If the command is in the group that `action` signals, the wrapper is held back until the command has taken
        the signal.  A copy could otherwise merge with it."""
        group = self.pid if action is os.killpg else os.tcgetpgrp(self.terminal.fileno())
        would_be_discarded = arguments == (KEYS["Ctrl-Z"],)  # by the SIGCONT below
        if would_be_discarded or not group == self.pid == os.getpgid(self.descendant()):
            action(*arguments)
            return self.reports()
        os.kill(self.pid, signal.SIGSTOP)
        wait_for("the wrapper stops", lambda: is_stopped(self.pid))
        action(*arguments)
        first = self.read()
        os.kill(self.pid, signal.SIGCONT)
        return [first, *(number for number in self.reports() if number != signal.SIGCONT)]

    def descendant(self):
        """The command's pid in our namespace."""
        child = child_of(self.pid)
        return child_of(child) if pathlib.Path(f"/proc/{child}/comm").read_bytes() == b"job-keeper\n" else child

    def end(self):
        os.kill(self.pid, END)
        return list(iter(self.read, None))


class Signals(SharedCluster):
    NODES = 1

    def setUp(self):
        self.put("1")

    def put(self, value):
        with self.cluster.client() as db:
            db.put("app/a", value)

    def launch(self, command, **options):
        process = self.enterContext(subprocess.Popen(command, env=self.cluster.client_environment(), **options))
        self.addCleanup(process.kill)
        return process

    def need_own_pids(self):
        if subprocess.run([*OWN_PIDS, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("cannot create a pid namespace")

    def transcript(self, place, wrapper, first):
        job = Job(self, place, wrapper, first)
        got = {f"kill -{number:d}": job.send(number) for number in FORWARDED}
        if "--ctty" in place:
            got |= {name: job.cause(job.terminal.write, key) for name, key in KEYS.items()}
            got["resize"] = job.cause(termios.tcsetwinsize, job.terminal, (50, 100))
            job.terminal.close()
            got["hang-up"] = sorted(job.reports(2))
        else:
            for number in signal.SIGINT, signal.SIGTERM:
                got[f"{number.name} to the group"] = job.cause(os.killpg, job.pid, number)
        return got | {"end": job.end()}

    def test_each_signal_arrives_as_under_tini(self):
        need("tini")
        for name, place in PLACES.items():
            with self.subTest(name):
                if "--pid" in place:
                    self.need_own_pids()
                expected = self.transcript(place, ["tini", "-s", "--"], "")
                # timeout(1) moves to a group of its own.
                for wrapper, first in itertools.product(WRAPPERS, ("", "os.setpgid(0, 0)")):
                    with self.subTest(name, wrapper=wrapper, first=first):
                        self.assertEqual(self.transcript(place, WRAPPERS[wrapper], first), expected)
                        self.assertFalse(self.cluster.nodes[0].request("GET", "/locks/job").json()["held"])

    def test_ctrl_c_arrives_once_if_the_wrapper_is_slow_to_start(self):
        need("strace")
        slow = ["strace", "-DD", "-o", "/dev/null", "--inject=rt_sigpending:delay_enter=1s"]
        if subprocess.run([*slow, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("ptrace is not permitted here")
        job = Job(self, TERMINAL + slow, WRAPPERS["exec"])
        job.terminal.write(KEYS["Ctrl-C"])
        self.assertEqual(job.reports(), [signal.SIGINT])

    def test_a_command_that_handles_a_stop_signal_decides_whether_to_stop(self):
        job = Job(self, PLACES["on a terminal"], WRAPPERS["lock"])
        for number in signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU:
            self.assertEqual(job.send(number), [number])
        os.kill(job.command, signal.SIGSTOP)
        wait_for("holdfast stops with its command", lambda: is_stopped(job.pid))
        os.kill(job.pid, signal.SIGCONT)
        self.assertEqual(job.reports(), [signal.SIGCONT])
        job.end()

    def test_a_stop_signal_that_the_command_ignores_has_no_later_effect(self):
        ignore = "signal.signal(signal.SIGTSTP, signal.SIG_IGN)"
        job = Job(self, PLACES["on a terminal"], WRAPPERS["lock"], ignore)
        self.assertEqual(job.send(signal.SIGTSTP), [signal.SIGTSTP])
        os.kill(job.command, signal.SIGSTOP)
        wait_for("the command stops", lambda: is_stopped(job.command))
        os.kill(job.pid, signal.SIGCONT if is_stopped(job.pid) else signal.SIGUSR1)
        wait_for("holdfast passes it on", lambda: has_pending(job.command, signal.SIGUSR1))
        os.kill(job.command, signal.SIGCONT)
        self.assertEqual(job.reports(2), [signal.SIGUSR1, signal.SIGCONT])
        job.end()

    def test_a_hang_up_during_a_restart_starts_nothing(self):
        job = Job(self, TERMINAL, WRAPPERS["exec"])
        self.put("2")
        self.assertEqual(job.read(), signal.SIGTERM)
        job.terminal.close()
        self.assertEqual(sorted(job.reports(2)), [signal.SIGHUP, signal.SIGCONT])
        self.assertEqual(job.end(), [])

    def test_a_missing_command_is_refused(self):
        for wrapper in WRAPPERS.values():
            self.assertEqual(run(*wrapper[1:], env=self.cluster.client_environment()).returncode, 2, wrapper)

    def test_a_watch_ends_when_its_command_finds_the_output_closed(self):
        process = self.launch([*WRAPPERS["watch"], "yes"], stdout=subprocess.PIPE)
        process.stdout.close()
        self.assertEqual(process.wait(HANG_S), 128 + signal.SIGPIPE)

    def test_ctrl_z_stops_a_command_in_another_group(self):
        default = "signal.signal(signal.SIGTSTP, signal.SIG_DFL); awaited.remove(signal.SIGTSTP)"
        job = Job(self, PLACES["on a terminal"], WRAPPERS["lock"], f"os.setpgid(0, 0); {default}")
        job.terminal.write(KEYS["Ctrl-Z"])
        wait_for("both stop", lambda: is_stopped(job.pid) and is_stopped(job.command))
        os.killpg(job.pid, signal.SIGCONT)
        self.assertEqual(job.reports(), [signal.SIGCONT])
        job.end()

    def test_the_terminal_stays_with_the_rest_of_a_pipeline(self):
        job = Job(self, PLACES["on a terminal"], WRAPPERS["lock"])
        self.assertEqual({os.tcgetpgrp(job.terminal.fileno()), os.getpgid(job.command)}, {job.pid})
        job.end()

    def test_the_keeper_passes_on_only_the_signals_of_the_job(self):
        script = "trap 'kill -USR1 $PPID' USR2; trap 'echo usr1; exit' USR1; trap 'echo hup' HUP; echo $PPID"
        command = [*WRAPPERS["lock"], "sh", "-c", script + "; while :; do sleep 0.05; done"]
        process = self.launch(command, stdout=subprocess.PIPE, text=True)
        os.kill(int(process.stdout.readline()), signal.SIGHUP)
        process.send_signal(signal.SIGUSR2)
        self.assertEqual(process.communicate(timeout=HANG_S)[0], "usr1\n")

    def test_a_signal_for_the_command_spares_its_children(self):
        job = Job(self, NO_TERMINAL, WRAPPERS["exec"], "os.fork()")
        child = max(job.command, job.read(), key=lambda pid: os.getpgid(pid) != pid)
        for number in signal.SIGQUIT, signal.SIGTERM:
            self.assertEqual(job.send(number), [number])
        os.kill(child, END)
        wait_for("the child ends", lambda: status_field(child, 0) == "Z")
        self.assertEqual(job.end(), [])

    def test_restarts_go_on_after_a_signal_that_is_no_request_to_exit(self):
        ends_at_sigterm = (
            "awaited.remove(15); signal.signal(15, signal.SIG_DFL); signal.pthread_sigmask(signal.SIG_UNBLOCK, {15})"
        )
        job = Job(self, [*NO_TERMINAL, "env", "--ignore-signal=INT"], WRAPPERS["exec"], ends_at_sigterm)
        for number in signal.SIGQUIT, signal.SIGHUP, signal.SIGINT:
            self.assertEqual(job.send(number), [number])
            self.put(number.name)
            self.assertIsNotNone(job.read(), f"no restart after {number.name}")
        job.end()
        self.assertEqual(job.process.wait(HANG_S), 7)

    def test_a_command_that_cannot_be_run_has_the_status_of_a_shell(self):
        for wrapper in *WRAPPERS.values(), [PROGRAM, "exec", "app/", "--"]:
            for command, status in ("/dev/null", 126), ("/", 126), ("/no/such/program", 127):
                with self.subTest(wrapper=wrapper, command=command):
                    self.assertEqual(
                        run(*wrapper[1:], command, env=self.cluster.client_environment()).returncode, status
                    )

    def test_every_command_that_waits_stops_as_process_1(self):
        """The node accepts the connection, and never answers."""
        self.need_own_pids()
        folder = self.enterContext(tempfile.TemporaryDirectory())
        commands = (
            "get a, put a 1, list, lease keepalive 0123456789abcdef, watch a, watch a -- true, "
            "exec a -- true, exec a --restart -- true, status, health, top, member list, leader transfer, reload, "
            f"upgrade finalize, defrag, doctor, export, backup {folder}/file, backup {folder}/all --follow, "
            f"pull a {folder}/pulled, txn then put a 1, announce a 1, announce a 1 -- true"
        )
        numbers = itertools.cycle((signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT))
        for command, number in zip(commands.split(", "), numbers):
            with self.subTest(command, signal=number.name), socket.create_server(("127.0.0.1", 0)) as node:
                name, *words = command.split()
                flags = f"--endpoints=127.0.0.1:{node.getsockname()[1]}", "--timeout=1h"
                process = self.launch([*OWN_PIDS, PROGRAM, name, *flags, *words], stdin=subprocess.DEVNULL)
                wait_for("it connects", lambda: select.select([node], [], [], 0)[0] or process.poll() is not None)
                self.assertIsNone(process.poll())
                os.kill(child_of(process.pid), number)
                self.assertIn(process.wait(HANG_S), (0, 128 + number))

    def test_a_waiter_for_a_lock_stops_as_process_1(self):
        self.need_own_pids()

        def waiters():
            return self.cluster.nodes[0].request("GET", "/locks/job").json()["waiters"]

        holder = Job(self, NO_TERMINAL, WRAPPERS["lock"])
        process = self.launch([*OWN_PIDS, *WRAPPERS["lock"], "true"])
        wait_for("it waits", waiters)
        os.kill(child_of(process.pid), signal.SIGTERM)
        self.assertEqual(process.wait(HANG_S), 128 + signal.SIGTERM)
        wait_for("it has left the queue", lambda: not waiters())
        holder.end()


if __name__ == "__main__":
    main()
