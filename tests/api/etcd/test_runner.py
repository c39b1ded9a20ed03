#!/usr/bin/env python3
"""etcd-runner, the checker of etcd's functional tests, while one leader after another is killed.
It exits when two clients hold a lock, disagree on a leader, miss an event, or lose a lease.

`election` ignores the errors of Campaign, so after a failed call it reports nonsense or hangs,
with a real etcd too.  It is then replaced by a new one.

HOLDFAST_ROUNDS: leaders to kill (20).
"""

import contextlib
import pathlib
import unittest

from support.cluster import Cluster, env_int, main, wait_for
from support.etcd_programs import go_build, running

RUNNERS = {  # with their flags, and how a line of progress begins
    "lock-racer": ([], "finished "),
    "election": ([], "finished "),
    "watcher": (["--prefix=watched", "--total-keys=200", "--watch-per-prefix=2"], "round "),
    "lease-renewer": (["--ttl=5"], "renewed lease "),
}


class Runner(unittest.TestCase):
    def test_etcd_runner_finds_no_violation_while_leaders_are_killed(self):
        program = go_build("etcd-runner", "functional/cmd/etcd-runner", "build")
        with Cluster(3) as cluster, contextlib.ExitStack() as stack:
            cluster.wait_ready()
            common = [
                "--rounds=0",
                "--req-rate=200",
                f"--endpoints={','.join(node.http_addr for node in cluster.nodes)}",
            ]
            processes = {}
            elections = []  # the progress of those that were replaced

            def start(name, *flags):
                with pathlib.Path(cluster.directory, name).open("wb") as log:
                    processes[name] = stack.enter_context(
                        running([program, name, *common, *flags], stdout=log, stderr=log)
                    )

            def progress(name):
                status = processes[name].poll()
                text = pathlib.Path(cluster.directory, name).read_text("utf-8")
                lines = text.count(RUNNERS[name][1]) + (sum(elections) if name == "election" else 0)
                if name == "election" and "code = Unavailable" in text:
                    processes[name].kill()
                    processes[name].wait()
                    elections.append(text.count(RUNNERS[name][1]))
                    start(name, f"election{len(elections)}")
                else:
                    self.assertIsNone(status, f"{name} failed:\n{text[-3000:]}")
                return lines

            def wait_for_progress():
                for name, before in [(name, progress(name)) for name in RUNNERS]:
                    wait_for(f"{name} makes progress", lambda: progress(name) > before, every=0.2)

            for name, (flags, _) in RUNNERS.items():
                start(name, *flags)
            wait_for_progress()
            for _ in range(env_int("HOLDFAST_ROUNDS", 20)):
                leader = cluster.wait_ready()
                leader.kill()
                cluster.wait_ready()
                leader.start()
                wait_for_progress()
            print("lines of progress:", {name: progress(name) for name in RUNNERS})
            print(f"election was replaced {len(elections)} times")


if __name__ == "__main__":
    main()
