"""`holdfast backup FILE --from=FOLDER` writes one moment as an ordinary backup, and a backup knows its age."""

import datetime
import json
import os
import pathlib
import re
import shutil
import subprocess
import time
import unittest

from support import disk_faults as disk
from support import ram_disk
from support.auth import ROOT, root_file
from support.cluster import HANG_S, PATIENT, PROGRAM, Cluster, ask, main
from support.commands import backup, output_of, restore, run, run_on_terminal
from support.follower import Follower, exported

setUpModule = ram_disk.use_in_module


def put(node, key):
    return ask(node, "PUT", f"/kv/{key}", {"value": "1"}).json()["revision"]


def restore_anew(cluster, *words):
    """Replaces the node's data, and returns the output of restore."""
    for node in cluster.running():
        node.kill()
    shutil.rmtree(cluster.nodes[0].data)
    return restore(cluster, *words)[0]


def time_of(output):
    return datetime.datetime.fromisoformat(re.search(r"data as of (\S+Z)", output)[1]).timestamp()


class Advice(unittest.TestCase):
    def test_the_words_of_other_backup_tools_lead_to_ours(self):
        for words, advice in (
            ("restore x --target-time=1", "--at=WHEN"),
            ("restore --from=x", "restore PATH"),
            ("restore x --dry-run", "doctor --backup"),
            ("backup x --retention=7d", "--keep"),
            ("replicate", "--follow"),
        ):
            self.assertIn(advice, run(*words.split()).stderr)

    def test_a_running_node_takes_a_folder_only_through_a_pipe(self):
        done = run("restore", "--running", "/", "--run=2", "--at=7", "--data-dir=/data", "--id=a", "--min-revision=9")
        self.assertEqual(done.returncode, 2)
        self.assertIn(
            "holdfast backup - --from=/ --run=2 --at=7 | "
            "holdfast restore --running - --data-dir=/data --id=a --min-revision=9\n",
            done.stderr,
        )

    def test_the_help_lists_all_flags_before_the_exit_statuses(self):
        for command in "restore", "recover":
            self.assertNotIn("  --", output_of(command, "--help").split("exit status:")[1])


class BackupFrom(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1, environment=PATIENT)
        self.top = pathlib.Path(self.cluster.directory)
        self.folder, self.file = f"{self.top}/folder", f"{self.top}/file"

    def start(self, *flags):
        """Returns the node and its running backup."""
        node = self.enterContext(self.cluster).wait_ready()
        follower = self.enterContext(Follower(self.folder, [node], *flags))
        follower.wait_following()
        return node, follower

    def test_the_file_and_the_folder_restore_the_same_state_above_all_runs(self):
        cluster, token = self.cluster, f"--token-file={root_file(self.cluster)}"
        auth = "--auth", f"--root-token-file={root_file(cluster)}"
        cluster.extra, cluster.token = auth, ROOT
        node, follower = self.start(token, "--checkpoint-every=1s")

        def command(*words):
            return output_of(*words, token, f"--endpoints={node.url}", "--timeout=60s")

        def state():
            keys = re.sub(r'(?<="expires_ms":)\d+', "", command("export"))  # measured anew by each export
            return keys.splitlines()[:-1], command("role", "list"), command("token", "list")

        lease = ask(node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
        put(node, f"leased?lease={lease}")
        command("role", "set", "app", "read:app/")
        at, wanted = f"--at={put(node, 'expiring?ttl=30d')}", state()
        # These changes make no revision.  So a checkpoint has the wanted revision, but not the wanted state.
        command("role", "set", "app", "write:app/")
        command("token", "create", "later", "--role=app")
        index = node.status()["applied_index"]
        follower.wait_until("a checkpoint has the changes", lambda: int(follower.checkpoints()[-1].stem) >= index)
        ask(node, "DELETE", f"/leases/{lease}")
        follower.wait_saved(put(node, "expiring"))
        # The second run is far ahead of the clock, from which a restore otherwise takes its revision.
        restore_anew(cluster, self.folder, f"--min-revision={9 * 10**13}")
        highest = put(cluster.start().wait_ready(), "highest")
        follower.wait_saved(highest)
        follower.stop()
        node.kill()

        times = {time_of(output_of("backup", self.file, f"--from={self.folder}", at))}
        for source in (self.folder, at), (self.file,):
            cluster.extra = ()
            output = restore_anew(cluster, *source)
            self.assertIn("--auth", output)
            times.add(time_of(output))
            cluster.extra = auth
            cluster.start().wait_leader()
            self.assertEqual(state(), wanted)
            self.assertGreater(put(node, "new"), highest)
        self.assertEqual(len(times), 1)
        self.assertNotIn(b"label_", ask(node, "GET", "/snapshot").body)

        for number in 2, 1:  # a chosen state replaces even a file with a later revision
            output_of("backup", self.file, f"--from={self.folder}", f"--run={number}", "--force")
            self.assertEqual(b"highest" in exported(self.file), number == 2)

    def test_the_output_is_a_whole_backup_or_nothing(self):
        node, follower = self.start()
        revision = put(node, "key")
        follower.wait_saved(revision)
        follower.stop()
        pathlib.Path(self.folder, "run-000002-0123456789abcdef").touch()  # a file is not a run
        source = f"--from={self.folder}"
        report = json.loads(output_of("backup", self.file, source, "--output=json"))
        self.assertEqual((report["revision"], report["bytes"]), (revision, os.path.getsize(self.file)))
        subprocess.run(["sha256sum", "--quiet", "-c", "file.sha256"], cwd=self.top, check=True)
        whole, before = pathlib.Path(self.file).read_bytes(), sorted(self.top.iterdir())
        environment = {**os.environ, "TMPDIR": str(self.top)}
        for flag in source, f"--from={self.file}":
            self.assertEqual(subprocess.check_output([PROGRAM, "backup", "-", flag], env=environment), whole)
        self.assertIn("to a terminal", run_on_terminal("backup", "-", source)[1])
        with open("/dev/full", "wb") as full:
            self.assertEqual(subprocess.call([PROGRAM, "backup", "-", source], stdout=full, timeout=HANG_S), 1)

        def expect_refusal(status, *flags):
            for target in "-", self.file:
                done = run("backup", target, "--force", *flags, env=environment)
                self.assertEqual((done.returncode, done.stdout), (status, ""), done)

        self.assertRegex(
            run("backup", "-", source, "--at=1d").stderr,
            f"--run=1 begins at revision .* and ends at revision {revision}",
        )
        expect_refusal(2, source, f"--at={revision + 1}", "--output=json")
        for flags in (source, "--run=2"), (source, "--follow"), (source, "--keep=1"), ("--at=2",), ("--run=1",):
            expect_refusal(2, *flags)
        expect_refusal(2, f"--from={self.file}", "--at=2")
        os.truncate(follower.checkpoints(0)[0], 1000)
        expect_refusal(65, source)
        self.assertEqual((pathlib.Path(self.file).read_bytes(), sorted(self.top.iterdir())), (whole, before))

    def test_the_age_of_a_backup_does_not_count_idle_time(self):
        faults = disk.Faults(f"{self.top}/clock")
        self.addCleanup(faults.close)
        faults.set(disk.WALL_MS, -3 * 24 * 3600 * 1000)
        self.cluster.environment = {**PATIENT, **faults.environment()}
        node = self.enterContext(self.cluster).wait_ready()
        node.stop()
        faults.set(disk.WALL_MS, 0)
        self.cluster.start().wait_leader()
        began = int(time.time())
        with Follower(self.folder, [node]) as follower:
            follower.wait_following()
        output_of("backup", self.file, f"--from={self.folder}")
        nightly, stale = f"{self.top}/nightly", f"{self.top}/stale"
        backup(node, nightly)
        backup(node, stale, "--consistency=stale")
        for file in self.file, nightly:
            output_of("doctor", f"--backup={file}")
            self.assertGreaterEqual(time_of(restore_anew(self.cluster, file)), began - 1)
        self.assertEqual(run("doctor", f"--backup={stale}").returncode, 1)
        self.assertIn(", 3d0h ago", restore_anew(self.cluster, stale))


if __name__ == "__main__":
    main()
