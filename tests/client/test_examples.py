#!/usr/bin/env python3
"""The programs in examples/python, and the code in the Python client's README, do what they say."""

import contextlib
import os
import re
import subprocess
import sys

from support.cluster import HANG_S, PYTHON_CLIENT, Cluster, SharedCluster, holdfast, main, wait_for
from support.commands import Program

op = holdfast.op
TTL = "4"  # seconds, for a program that is going to die


class Examples(SharedCluster):
    def setUp(self):
        self.db = self.cluster.client()
        self.addCleanup(self.db.close)

    def launch(self, *command):
        program = Program.example(self.cluster.client_environment(), *command)
        self.addCleanup(program.end)
        return program

    def test_the_registry_example_drops_dead_instances(self):
        follower = self.launch("registry.py", "follow", "web")
        self.db.batch([op.put(f"services/web/{address}", address) for address in ("a:80", "b:80")])
        follower.prints("web: a:80 b:80")
        self.db.delete("services/web/b:80")
        wait_for("the dead instance is dropped", lambda: follower.lines[-1] == "web: a:80")

    def test_the_jobs_example_runs_each_job_once(self):
        self.assertEqual(self.launch("jobs.py", "submit", "3600", *["0"] * 20).wait_end(), 0)
        doomed = self.launch("jobs.py", "work", "doomed", TTL)
        number = doomed.prints(r"claimed (\d+-00000)")[1]
        doomed.end()
        self.db.put("jobs/waiting/" + number, "0")
        workers = [self.launch("jobs.py", "work", name, "600") for name in "abc"]
        wait_for("all jobs are done", lambda: self.db.count("jobs/waiting/") == 0)
        self.assertEqual([item.version for item in self.db.list("jobs/done/")], [1] * 21)
        for worker in workers:
            worker.end()
        claims = [line for worker in workers for line in worker.lines if "claimed" in line]
        self.assertEqual(len(claims), len(set(claims)))
        self.assertIn("claimed " + number, claims)

    def test_the_jobs_example_sets_aside_a_job_that_kills_its_workers(self):
        self.addCleanup(self.db.delete_prefix, "jobs/")
        self.db.delete_prefix("jobs/")
        self.db.batch([holdfast.op.append("jobs/waiting/", text) for text in ("3600", "0")])
        for _ in range(3):
            doomed = self.launch("jobs.py", "work", "doomed", "600")
            doomed.prints("claimed .*")
            doomed.end()
            self.db.delete_prefix("jobs/claims/")  # as the end of its lease would
        worker = self.launch("jobs.py", "work", "survivor", "600")
        wait_for("the queue is empty", lambda: self.db.count("jobs/waiting/") == 0)
        worker.end()
        self.assertEqual(
            [(item.key.split("/")[1], item.text) for item in self.db.list("jobs/")],
            [("done", "survivor"), ("failed", "3600")],
        )

    def test_the_jobs_example_retries_a_failing_job_after_growing_delays(self):
        self.addCleanup(self.db.delete_prefix, "jobs/")
        self.db.delete_prefix("jobs/")
        self.db.append("jobs/waiting/", "not a number")
        for longer_than, at_most in (0, 60), (60, 300):
            worker = self.launch("jobs.py", "work", "worker", "600")
            worker.prints("delayed .*")
            worker.end()
            (claim,) = self.db.list("jobs/claims/")
            self.assertTrue(longer_than < claim.ttl <= at_most, claim.ttl)
            self.db.touch(claim.key, 1)
        self.launch("jobs.py", "work", "worker", "600").prints("set aside .*")
        self.assertEqual(
            [(item.key.split("/")[1], item.text) for item in self.db.list("jobs/")], [("failed", "not a number")]
        )

    def test_a_job_takes_four_log_entries(self):
        jobs, workers = 100, "abc"
        with Cluster(1) as cluster, cluster.client() as db:  # without elections, or the leases of other tests
            node = cluster.wait_ready()
            before = wait_for("the node answers", node.status)["applied_index"]
            for _ in range(jobs):
                db.append("jobs/waiting/", "0")
            programs = [
                Program.example(cluster.client_environment(), "jobs.py", "work", name, "600") for name in workers
            ]
            for program in programs:
                self.addCleanup(program.end)
            wait_for(
                "all jobs are done", lambda: db.count("jobs/done/") == jobs, progress=lambda: db.count("jobs/done/")
            )
            entries = wait_for("the node answers", node.status)["applied_index"] - before
        print(f"{jobs} jobs and {len(workers)} workers took {entries} log entries")
        self.assertLess(entries, 4.5 * jobs)  # each worker also has a lease, and a last pop that finds nothing

    def test_the_jobs_example_works_off_a_queue_that_has_filled_the_quota(self):
        jobs, size = 20, 0
        with Cluster(1, "--quota=64KiB") as cluster, cluster.client() as db:
            cluster.wait_ready()
            db.batch([op.append("jobs/waiting/", text) for text in ["not a number", *["0"] * jobs]])
            for power in range(16, -1, -1):  # fills the quota to the last byte
                with contextlib.suppress(holdfast.Error):
                    db.put("ballast", "x" * (size + 2**power))
                    size += 2**power
            self.assertGreater(size, 50_000)
            worker = Program.example(cluster.client_environment(), "jobs.py", "work", "worker", "600")
            self.addCleanup(worker.end)
            wait_for("all jobs are done", lambda: db.count("jobs/done/") == jobs or worker.poll() is not None)
            self.assertEqual(db.count("jobs/done/"), jobs, worker.lines[-3:])

    def test_the_semaphore_example_passes_on_the_slot_of_a_dead_holder(self):
        holders = [self.launch("semaphore.py", "printers", "2", "3600", "600") for _ in range(2)]
        slot = [holder.prints(r"holding (.*)")[1] for holder in holders][0]
        third = self.launch("semaphore.py", "printers", "2", "0", "600")
        third.prints("waiting")
        holders[0].end()
        self.db.request("DELETE", "/leases/" + self.db.get(slot).lease)  # instead of waiting for its end
        self.assertEqual(third.wait_end(), 0)
        self.assertRegex(third.lines[-1], "^holding ")
        self.assertEqual(self.db.count("semaphores/printers/"), 1)

    def test_the_code_in_the_readme_runs(self):
        with open(os.path.join(PYTHON_CLIENT, "README.md"), encoding="utf-8") as file:
            code = "".join(re.findall(r"```python\n(.*?)```", file.read(), re.S))
        printed = subprocess.check_output(
            [sys.executable, "-c", code], text=True, timeout=HANG_S, env=self.cluster.client_environment()
        )
        self.assertRegex(printed, r"(?s)^red\n.*\nmine\n.* put app/paid b'30'\n.*\nblue .*\n1 3 0\n1\n$")


if __name__ == "__main__":
    main()
