"""After a majority is lost, the command in the advice says whether to restore a backup or to recover the survivor."""

import os
import re
import shlex
import shutil
import unittest

from support import advice
from support.cluster import STABLE_LEADER, Cluster, ask, main, wait_for
from support.commands import backup, doctor_problems, output_of, run
from support.follower import Follower
from support.members import settle, wait_stored


class Survivor(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, environment=STABLE_LEADER))

    def write(self, count):
        leader = self.cluster.wait_ready()
        for i in range(count):
            self.assertEqual(ask(leader, "PUT", f"/kv/{i}", {"value": "1"}).status, 200)
        return leader

    def save(self, name):
        file = os.path.join(self.cluster.directory, name)
        self.assertEqual(backup(self.cluster.wait_ready(), file).returncode, 0)
        return file

    def stop_all(self):
        for node in self.cluster.running():
            node.stop()

    def start_anew(self, file=None):
        self.stop_all()
        for node in self.cluster.nodes:
            shutil.rmtree(node.data, ignore_errors=True)
            if file:
                output_of("restore", file, *node.flags())
        for node in self.cluster.nodes:
            node.start()
        return settle(self.cluster)

    def lose_all_but(self, node):
        """Returns the commands that doctor and recover advise."""
        self.stop_all()
        node.start()
        wait_for("the doctor advises", lambda: "may have more" in doctor_problems(node))
        texts = [doctor_problems(node)]
        node.stop()
        texts.append(run("recover", *node.flags(), input="").stdout)
        return [re.search(r"holdfast doctor --backup=PATH --survivor=\S+", text)[0] for text in texts]

    def expect(self, commands, path, verdict):
        for command in commands:
            printed = advice.paste(command.replace("PATH", shlex.quote(path))).stdout
            self.assertRegex(printed, f"survivor: .*{verdict}")
        return printed

    def test_only_a_backup_with_later_writes_is_restored(self):
        _, survivor, _ = settle(self.cluster)
        self.write(3)
        older = self.save("older")
        self.write(1)
        wait_stored(self.cluster)
        survivor.stop()
        folder = os.path.join(self.cluster.directory, "continuous")
        with Follower(folder, self.cluster.running()) as follower:
            wait_for("it has a checkpoint", follower.checkpoints)
            self.write(5)
            wait_for("it has the last key", lambda: run("export", f"--backup={folder}", "4").stdout.count('"key"'))
        newer = self.save("a newer one")
        commands = self.lose_all_but(survivor)

        self.expect(commands, older, "this backup has nothing newer; recover")
        self.expect(commands, folder, "this backup has more")
        restore = re.search("holdfast restore .*", self.expect(commands, newer, "this backup has more"))[0]
        for node in self.cluster.nodes:
            shutil.rmtree(node.data)
            self.assertEqual(advice.paste(f"{restore} {shlex.join(node.flags())}").returncode, 0)
            node.start()
        self.assertEqual(ask(self.cluster.wait_ready(), "GET", "/kv/4?raw").body, b"1")

    def test_a_longer_backup_of_an_earlier_cluster_with_the_same_id_is_not(self):
        first = self.write(40).status()["cluster_id"]
        trial = self.save("trial")
        survivor = self.start_anew()[0]
        self.assertEqual(self.write(1).status()["cluster_id"], first)
        self.expect(self.lose_all_but(survivor), trial, "is from an unrelated cluster")

    def test_clusters_before_and_after_a_restore_are_told_apart_also_within_a_folder(self):
        continuous, full = (os.path.join(self.cluster.directory, name) for name in ("continuous", "full"))

        def save_to_folders(runs):
            leader = self.cluster.wait_ready()
            self.assertEqual(backup(leader, full, "--keep=9").returncode, 0)
            with Follower(continuous, [leader]) as follower:
                wait_for("it has a new run", lambda: len(follower.runs()) == runs and follower.checkpoints())

        base = self.save("base")
        self.write(40)
        before = self.save("before")
        self.start_anew(base)
        self.write(40)
        earlier = self.save("earlier")

        _, survivor, _ = self.start_anew(base)
        self.write(1)
        wait_stored(self.cluster)
        survivor.stop()
        self.write(3)
        own = self.save("own")
        save_to_folders(1)
        kept = os.path.join(self.cluster.directory, "kept")
        os.rename(survivor.data, kept)

        self.start_anew(base)
        later = self.save("later")
        save_to_folders(2)
        self.stop_all()
        shutil.rmtree(survivor.data)
        os.rename(kept, survivor.data)
        running, stopped = self.lose_all_but(survivor)

        self.expect([running], own, "cannot decide .* run holdfast recover")
        self.expect([stopped], own, "this backup has more")
        for other in before, earlier, later:
            printed = self.expect([stopped], other, "from another cluster.* only if it has your latest")
            self.assertNotIn("holdfast restore", printed)
        for folder in continuous, full:
            source = re.search("holdfast restore (.*)", self.expect([stopped], folder, "older backup .* has more"))[1]
            self.assertIn('"key":"2"', advice.paste(f"holdfast export --backup={source}").stdout)

    def test_a_text_that_is_cut_off_or_lacks_a_backup_is_refused(self):
        for flags, text in ([f"--backup={self.save('file')}"], "the whole text"), ([], "needs --backup"):
            ran = run("doctor", "--survivor=2-68-8", *flags)
            self.assertEqual(ran.returncode, 2)
            self.assertIn(text, ran.stderr)


if __name__ == "__main__":
    main()
