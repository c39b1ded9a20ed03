#!/usr/bin/env python3
"""libholdfast reports the true outcome of each write while leaders die.

HOLDFAST_ROUNDS: how many leaders are killed (3)."""

import json
import os
import select
import subprocess
import unittest

from support import ram_disk
from support.cluster import HANG_S, PATIENT, PROGRAM, Cluster, env_int, main, wait_for

ROUNDS = env_int("HOLDFAST_ROUNDS", 3)
NEVER = "1h"  # a client that waits for even a tenth of this timeout fails the test

setUpModule = ram_disk.use_in_module


class Shell:
    """A long-lived handle: `holdfast shell` with JSON answers, one to a line."""

    def __init__(self, *endpoints, timeout=NEVER):
        self.process = subprocess.Popen(
            [PROGRAM, "shell", "--output=json", f"--timeout={timeout}", "--endpoints=" + ",".join(endpoints)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )

    def execute(self, line):
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()
        if not select.select([self.process.stdout], [], [], HANG_S)[0]:
            self.process.kill()
            raise AssertionError(f"the shell does not answer: {line}")
        return json.loads(self.process.stdout.readline())

    def put(self, key, value):
        """applied, not_applied or unknown"""
        response = self.execute(f"put {key} {value}")
        return response["error"]["outcome"] if "error" in response else "applied"

    def close(self):
        self.process.stdin.close()
        self.process.stdout.close()
        return self.process.wait(HANG_S)


class Client(unittest.TestCase):
    def test_reported_write_outcomes_are_correct_while_leaders_die(self):
        outcomes = {}
        with Cluster(3) as cluster:
            shell = Shell(*(node.url for node in cluster.nodes), timeout="10s")
            for turn in range(ROUNDS):
                leader = cluster.wait_ready()
                for i in range(120):
                    key = f"k{turn}-{i}"
                    outcomes[key] = shell.put(key, "v" + key)
                    if i == 40:
                        leader.kill()
                leader.start()
            cluster.wait_ready()
            cluster.wait_applied()
            self.assertEqual(shell.close() in (0, 3, 4), True)
            for node in cluster.nodes:
                for key, outcome in outcomes.items():
                    response = node.get(key, "?raw&consistency=stale")
                    there = response.status == 200 and response.body == b"v" + key.encode()
                    if outcome == "applied":
                        self.assertTrue(there, f"{key} was acknowledged and is lost on {node.name}: {response}")
                    elif outcome == "not_applied":
                        self.assertEqual(response.status, 404, f"{key} was reported as not applied: {response}")
        ends = list(outcomes.values())
        print(
            f"{ROUNDS} leaders killed: {ends.count('applied')} applied, "
            f"{ends.count('not_applied')} not applied, {ends.count('unknown')} unknown"
        )
        # A kill, or an election on a busy machine, may hit the write in flight.
        self.assertGreaterEqual(ends.count("applied"), len(ends) * 9 // 10)

    def test_an_unavailable_endpoint_does_not_delay_commands(self):
        lonely = Cluster(3, f"--max-timeout={NEVER}")
        self.addCleanup(lonely.close)
        lonely.nodes[0].start()  # waits for the other two, and has no leader
        with Cluster(3, environment=PATIENT) as cluster:
            leader = cluster.wait_announced()
            wait_for("the lonely node serves", lonely.nodes[0].status)
            paused = cluster.followers()[0]
            for first in (lonely.nodes[0], paused):
                if first is paused:
                    paused.pause()
                endpoints = f"--endpoints={first.url},{leader.url}"
                for words in (("put", "k", "v"), ("get", "k"), ("member",)):
                    ran = subprocess.run(
                        [PROGRAM, *words, endpoints, f"--timeout={NEVER}"],
                        capture_output=True,
                        text=True,
                        timeout=HANG_S,
                    )
                    self.assertEqual(ran.returncode, 0, ran.stderr)
                self.assertIn("leader", ran.stdout)  # of the members
            paused.resume()

    def test_a_follower_that_redirects_serves_as_the_only_endpoint(self):
        with Cluster(3, "--redirect", environment=PATIENT) as cluster:
            leader = cluster.wait_announced()
            follower = next(node for node in cluster.nodes if node is not leader)
            wait_for("a follower redirects", lambda: follower.put("x", "1").status == 307)
            shell = Shell(follower.url)
            self.assertEqual(shell.put("k", "v"), "applied")
            self.assertEqual(shell.execute("get k")["value"], "v")
            self.assertEqual(shell.close(), 0)

    def test_any_single_endpoint_works(self):
        with Cluster(3) as cluster:
            cluster.wait_ready()
            for node in cluster.nodes:
                ran = subprocess.run(
                    [PROGRAM, "put", "k", node.name, "--timeout=60s", f"--endpoints={node.url}"],
                    capture_output=True,
                    text=True,
                    env={**os.environ, "http_proxy": "http://127.0.0.1:1"},
                )
                self.assertEqual(ran.returncode, 0, ran.stderr)


if __name__ == "__main__":
    main()
