"""Long-running commands read their credentials again when those are refused, and exit if that does not help."""

import os
import pathlib
import shutil
import subprocess
import time
import unittest

from support import ram_disk
from support.auth import ROOT, expect_status, make_token, root_file
from support.cluster import PROGRAM, Cluster, main, metrics, series, wait_for
from support.commands import Program, output_of
from support.follower import Follower

setUpModule = ram_disk.use_in_module


class Tokens(unittest.TestCase):
    def setUp(self):
        cluster = Cluster(1)
        cluster.extra = (*cluster.extra, "--auth", f"--root-token-file={root_file(cluster)}")
        cluster.token = ROOT
        self.node = self.enterContext(cluster).wait_ready()
        output_of(
            "role",
            "set",
            "app",
            "all:read",
            "all:write",
            "admin:backup",
            f"--endpoints={self.node.url}",
            f"--token-file={root_file(cluster)}",
            "--timeout=60s",
        )
        self.file = pathlib.Path(cluster.directory, "app.token")
        self.file.touch(0o600)
        self.file.write_text(self.token("old"))

    def token(self, name):
        return make_token(self.node, name, "app")["token"]

    def delete(self, name):
        expect_status(self.node.request("DELETE", f"/auth/tokens/{name}"), 200)

    def put(self, key):
        return expect_status(self.node.put(key, "value of " + key), 200)["revision"]

    def start(self, command, *words):
        program = Program(
            None,
            PROGRAM,
            command,
            f"--endpoints={self.node.url}",
            f"--token-file={self.file}",
            "--timeout=60s",
            *words,
            stdin=subprocess.PIPE,
        )
        self.addCleanup(program.stdin.close)
        self.addCleanup(program.end)
        return program

    def start_all(self, lock_ttl):
        """Returns each command, once it has used the old token, with a function that checks that it still works."""
        backup = self.enterContext(Follower(self.file.parent / "backup", [self.node], f"--token-file={self.file}"))
        backup.wait_saved(self.put("early"))
        watch = self.start("watch", "--initial")
        watch.prints(".*value of early.*")
        holder = self.start("lock", "lock", f"--ttl={lock_ttl}")
        holder.prints(r"\d+")
        keys = self.node.status()["keys"]
        waiter = self.start("lock", "lock")
        wait_for("it waits", lambda: self.node.status()["keys"] == keys + 1)
        pop = self.start("batch", "--wait=5m", "pop", "jobs/")
        wait_for("it waits", lambda: series(metrics(self.node))["holdfast_waiting_requests"] == 1)

        def hand_over():
            self.assertIsNone(holder.poll(), holder.lines)
            holder.terminate()
            waiter.prints(r"\d+")

        return {
            backup: lambda: backup.wait_saved(self.put("saved")),
            watch: lambda: (self.put("late"), watch.prints(".*value of late.*")),
            pop: lambda: (self.put("jobs/1"), self.assertEqual(pop.wait_end(), 0, pop.lines)),
            holder: hand_over,
            waiter: lambda: self.assertIsNone(waiter.poll(), waiter.lines),
        }

    def check_all_continue(self, rotate):
        # The waiter gets the lock within the hour only if the holder can release it.
        checks, shell = self.start_all("1h"), self.start("shell")

        def check_shell(key):
            print(f"put {key} v", file=shell.stdin, flush=True)
            wait_for("the shell writes", lambda: self.node.get(key).status == 200)

        check_shell("before")
        rotate()
        check_shell("after")
        for check in checks.values():
            check()

    def test_a_file_that_is_replaced_while_the_address_is_locked_out(self):
        def rotate():
            draft = shutil.copy(self.file, f"{self.file}.new")
            pathlib.Path(draft).write_text(self.token("new"))
            os.rename(draft, self.file)
            wrong = {"Authorization": "Bearer wrong"}
            wait_for("the lockout", lambda: self.node.request("GET", "/kv/k", None, wrong).status == 429, every=0.001)
            self.delete("old")

        self.check_all_continue(rotate)

    def test_a_file_that_is_empty_when_the_old_token_ends(self):
        def rotate():
            new = self.token("new")
            with self.file.open("w") as file:
                self.delete("old")
                time.sleep(0.3)  # lets the commands find the file empty
                file.write(new)

        self.check_all_continue(rotate)

    def test_commands_exit_if_the_token_stays_refused(self):
        programs = self.start_all("8s")
        self.delete("old")
        self.put("jobs/1")
        for program in programs:
            self.assertGreater(program.wait_end(), 0, program.lines)


if __name__ == "__main__":
    main()
