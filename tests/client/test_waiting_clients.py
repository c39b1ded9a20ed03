#!/usr/bin/env python3
"""How the command line, Python and JavaScript wait for a lock.  The command line stands for libholdfast."""

import pathlib
import shutil
import signal
import sys
import unittest

from support.cluster import PROGRAM, STABLE_LEADER, TOP, SharedCluster, main, wait_for
from support.commands import Program

ENTRY = pathlib.Path(TOP, "clients/javascript/src/node.js").as_uri()


def waiter(client, name, ttl):
    """The command of a program that waits for the lock, prints "held", and releases it."""
    return {
        "shell": [PROGRAM, "lock", f"--ttl={ttl}", "--timeout=60s", name, "--", "echo", "held"],
        "python": [
            sys.executable,
            "-c",
            f"import holdfast\nwith holdfast.Client(timeout=60).lock('{name}', ttl='{ttl}'): print('held')",
        ],
        "javascript": [
            "node",
            "--input-type=module",
            "-e",
            f"""import {{ Client }} from "{ENTRY}";
            await new Client(undefined, {{ timeout: "60s" }}).withLock("{name}", {{ ttl: "{ttl}" }},
                () => console.log("held"));""",
        ],
    }[client]


class Waiters(SharedCluster):
    NODES = 1
    ENVIRONMENT = STABLE_LEADER
    CLIENTS = ["shell", "python"] + ["javascript"] * bool(shutil.which("node"))

    def queue_behind_a_holder(self, name, ttl):
        db = self.enterContext(self.cluster.client())
        holder, programs = db.lock(name, ttl=600), []
        holder.acquire()
        for client in self.CLIENTS:
            programs.append(Program(self.cluster.client_environment(), *waiter(client, name, ttl)))
            self.addCleanup(programs[-1].end)
            wait_for(f"{client} waits", lambda: db.count(f"{name}/") == len(programs) + 1)
        return db, holder, programs

    def test_waiters_that_are_frozen_lose_their_places_and_queue_again_later(self):
        db, holder, programs = self.queue_behind_a_holder("frozen", "3s")
        for program in programs:
            program.send_signal(signal.SIGSTOP)
        wait_for("only the holder is left", lambda: db.count("frozen/") == 1)
        for program in programs:
            program.send_signal(signal.SIGCONT)
        wait_for("they wait again", lambda: db.count("frozen/") == len(programs) + 1)
        holder.release()
        for program in programs:
            wait_for("it gets the lock", lambda: "held" in program.lines)

    def test_waiters_keep_their_places_from_poll_to_poll(self):
        def polls():
            return sum(
                float(line.split()[-1])
                for line in self.cluster.nodes[0].request("GET", "/metrics").body.decode().splitlines()
                if line.startswith("holdfast_http_responses_total") and '"202"' in line
            )

        db, holder, programs = self.queue_behind_a_holder("polled", "10m")
        before, revision = polls(), db.list("polled/").revision
        wait_for("each has polled again", lambda: polls() >= before + 2 * len(programs))
        self.assertEqual(db.list("polled/").revision, revision)
        holder.release()
        self.assertEqual([(program.wait_end(), program.lines) for program in programs], [(0, ["held"])] * len(programs))


class Secrets(unittest.TestCase):
    def test_the_command_line_does_not_print_a_key_that_is_given_as_text(self):
        program = Program(None, PROGRAM, "get", "a", "--cert=/dev/null", "--key=-----BEGIN PRIVATE KEY-----\nsecret")
        self.assertNotEqual(program.wait_end(), 0)
        self.assertRegex("".join(program.lines), r"^(?!.*secret).*name of a file")

    def test_the_command_line_does_not_print_a_password_in_an_endpoint(self):
        program = Program(None, PROGRAM, "get", "a", "--endpoints=http://ann:secret@db1")
        self.assertNotEqual(program.wait_end(), 0)
        self.assertRegex("".join(program.lines), r"^(?!.*secret).*@db1")


if __name__ == "__main__":
    main()
