"""A learner fences the old members only if it has taken over, and going back keeps the fencing tokens growing."""

import os
import shutil
import unittest

from support.cluster import HANG_S, STABLE_LEADER, Cluster, ask, main, wait_for
from support.commands import output_of, run
from support.members import Joiner, health_code, wait_fenced, wait_stored
from support.witness import wait_redundant


def token(node):
    endpoints, timeout = f"--endpoints={node.url}", f"--timeout={HANG_S}s"
    return int(output_of("lock", "job", endpoints, timeout, "--", "printenv", "HOLDFAST_LOCK_TOKEN"))


class TakeOver(unittest.TestCase):
    def setUp(self):
        """One voter and a learner, both stopped."""
        self.cluster = self.enterContext(Cluster(1, environment=STABLE_LEADER))
        self.voter = self.cluster.wait_ready()
        flags = [flag for flag in self.voter.flags() if not flag.startswith("--peers")]
        self.voter.flags = lambda: flags
        self.learner = Joiner(self.cluster, "standby", "--learner").start()
        self.cluster.nodes.append(self.learner)
        self.cluster.wait_announced()
        wait_stored(self.cluster)
        for node in self.learner, self.voter:
            self.assertEqual(node.stop(), 0)

    def recover(self, *flags):
        return run("recover", "--yes", *self.learner.flags(), *flags)

    def test_the_operator_must_say_what_the_recovery_is_for(self):
        self.assertEqual(self.recover("--take-over", "--copy").returncode, 2)
        for lost in None, "state", "log":
            with self.subTest(lost=lost):
                if lost:
                    os.rename(f"{self.learner.data}/{lost}", f"{self.cluster.directory}/aside")
                refused = self.recover()
                self.assertEqual(refused.returncode, 2)
                self.assertRegex(refused.stderr, "(?s)--take-over.*--copy")
                if lost:
                    os.rename(f"{self.cluster.directory}/aside", f"{self.learner.data}/{lost}")
        self.assertEqual(self.recover("--copy").returncode, 0)
        self.assertRegex(self.recover("--take-over").stdout, "(?m)^recovered")
        self.assertRegex(self.recover("--take-over").stdout, "^already recovered")
        self.assertRegex(self.recover("--min-revision=5").stdout, "(?m)^recovered")
        self.assertEqual(wait_for("it answers", self.learner.start().status)["purpose"], "take-over")

        self.cluster.nodes = [self.learner]
        self.cluster.nodes.append(Joiner(self.cluster, "later").start())
        self.assertEqual(wait_for("it answers", self.cluster.nodes[-1].status)["purpose"], "take-over")

    def test_the_fence_ends_when_the_learner_returns_or_by_resume(self):
        data = self.learner.data
        shutil.copytree(data, data + ".learner")
        self.assertEqual(self.recover("--take-over").returncode, 0)
        abandoned = token(self.learner.start())
        wait_fenced(self.voter.start())
        self.learner.stop()
        shutil.rmtree(data)
        os.rename(data + ".learner", data)
        self.learner.start()
        wait_for("the fence ends", lambda: health_code(self.voter) != "fenced")
        self.assertGreater(token(self.voter), abandoned)

        for node in self.learner, self.voter:
            node.stop()
        self.assertEqual(self.recover("--take-over").returncode, 0)
        wait_for("it answers", self.learner.start().status)
        wait_fenced(self.voter.start())
        for node in self.learner, self.voter:
            node.stop()
        highest = 99_000_000_000_000
        output_of("resume", f"--min-revision={highest}", *self.voter.flags())
        self.assertGreater(token(self.voter.start()), highest)
        revision = ask(self.voter, "PUT", "/kv/once", {"value": "1"}).json()["revision"]
        self.voter.stop()
        wait_for("it answers", self.voter.start().status)
        self.assertEqual(ask(self.voter, "PUT", "/kv/once", {"value": "2"}).json()["revision"], revision + 1)

    def test_a_second_recovery_keeps_the_purpose_and_a_fenced_node_can_be_copied(self):
        self.assertEqual(self.recover("--take-over").returncode, 0)
        wait_for("it answers", self.learner.start().status)
        self.learner.stop()
        self.assertIn("IS LOST", self.recover().stdout)
        self.learner.start()
        wait_fenced(self.voter.start())
        self.voter.stop()
        for flags in ["--copy"], []:
            printed = output_of("recover", "--yes", *flags, *self.voter.flags())
            self.assertIn("recovered as a copy", printed)
            self.assertNotRegex(printed, "IS LOST|STOP ALL|give up")
            self.assertEqual(wait_for("it answers", self.voter.start().status)["purpose"], "copy")
            self.assertEqual(ask(self.voter, "PUT", "/kv/copy", {"value": "1"}).status, 200)
            self.voter.stop()

    def test_a_restored_learner_takes_over_with_its_usual_flags(self):
        file = os.path.join(self.cluster.directory, "backup")
        old_token = token(self.voter.start())
        output_of("backup", file, f"--endpoints={self.voter.url}")
        self.voter.stop()
        shutil.rmtree(self.learner.data)
        refused = run("restore", file, *self.learner.flags())
        self.assertEqual(refused.returncode, 2)
        self.assertIn("again with --take-over", refused.stderr)
        output_of("restore", file, "--take-over", *self.learner.flags())
        self.assertGreater(token(self.learner.start()), old_token + 1000)
        self.assertNotIn("ignores --join", self.learner.log())
        wait_fenced(self.voter.start())
        self.learner.stop()
        self.assertGreater(token(self.learner.start()), old_token + 1000)

    def test_resume_raises_the_tokens_of_a_running_cluster_that_was_never_fenced(self):
        before = token(self.voter.start())
        highest = 99_000_000_000_000
        for flags in [], [f"--min-revision={highest}"], []:
            self.assertRegex(output_of("resume", *flags, *self.learner.flags()), "^resumed")
        self.learner.start()
        wait_for("the revision jumps", lambda: self.voter.status()["revision"] > before + 1000)
        self.assertGreater(token(self.voter), highest)

    def test_recover_keeps_the_minimum_revision_of_resume(self):
        highest = 99_000_000_000_000
        output_of("resume", f"--min-revision={highest}", *self.voter.flags())
        output_of("recover", "--yes", *self.voter.flags())
        self.assertGreater(token(self.voter.start()), highest)


class GoingBack(unittest.TestCase):
    def test_the_first_token_is_higher_even_if_the_leader_was_never_fenced(self):
        """Only the witness is resumed.  The lock is requested before the other node is elected."""
        with Cluster(2, witness=True, environment=STABLE_LEADER) as cluster:
            (lost, survivor), witness = wait_redundant(cluster), cluster.witness
            for node in cluster.nodes:
                node.kill()
            output_of("recover", "--yes", *survivor.flags())
            abandoned = token(survivor.start())
            wait_fenced(witness.start())
            for node in survivor, witness:
                node.stop()
            self.assertRegex(output_of("resume", *witness.flags()), "witness's cluster .* --min-revision")
            witness.start()
            self.assertGreater(token(lost.start()), abandoned)


if __name__ == "__main__":
    main()
