"""`holdfast backup DIRECTORY --keep=N`, as the Debian timer and the CronJob run it, and the time of the last backup."""

import fcntl
import http.server
import os
import pathlib
import re
import shutil
import subprocess
import threading
import time
import unittest

from support.cluster import PROGRAM, STABLE_LEADER, TOP, USUAL_TIMEOUTS, Cluster, ask, main, metrics, series, wait_for
from support.commands import Program, restore, run


def last_backup(node):
    return (node.status() or {}).get("last_backup_at_ms")


def names(folder):
    return sorted(os.listdir(folder))


def with_sums(files):
    return sorted(name for file in files for name in (file, file + ".sha256"))


class RegularBackups(unittest.TestCase):
    def back_up(self, url, *words, status=0):
        done = run("backup", *map(str, words), f"--endpoints={url}", "--only-endpoints")
        self.assertEqual(done.returncode, status, done)
        return done

    def test_the_time_of_the_last_backup_is_on_every_node_and_survives_restarts(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            first, file = cluster.nodes[0], cluster.directory + "/b.backup"
            self.assertEqual(ask(first, "GET", "/snapshot").status, 200)
            self.back_up(first.url, file, "--consistency=stale", "--timeout=60s")
            self.assertIsNone(last_backup(first), "neither counts")
            self.assertIn("note     backup: none is recorded", run("doctor", f"--endpoints={first.url}").stdout)
            revision, began_ms = leader.status()["revision"], int(time.time() * 1000)
            self.back_up(first.url, file, "--force", "--timeout=60s")
            cluster.wait_applied()
            (at_ms,) = {wait_for("it knows the time", lambda node=node: last_backup(node)) for node in cluster.nodes}
            self.assertTrue(began_ms <= at_ms <= time.time() * 1000 + 1, at_ms)
            self.assertEqual(leader.status()["revision"], revision)
            self.assertAlmostEqual(series(metrics(first))["holdfast_last_backup_timestamp_seconds"], at_ms / 1000, 2)
            self.assertIn("backup: the last one was verified at", run("doctor", f"--endpoints={first.url}").stdout)
            self.assertEqual(ask(first, "POST", "/defrag").status, 200)  # so its log no longer has the entry
            for node in cluster.nodes:
                node.kill()
            cluster.environment = USUAL_TIMEOUTS
            cluster.start().wait_ready()
            wait_for("all know it again", lambda: {last_backup(node) for node in cluster.nodes} == {at_ms})
            with cluster.client() as db:
                db.backup_verified()
            wait_for("a script has reported its own", lambda: (last_backup(first) or 0) > at_ms)

    def test_backups_to_one_place_take_turns(self):
        with Cluster(1) as cluster:
            node, folder = cluster.wait_ready(), pathlib.Path(cluster.directory, "backups")
            folder.mkdir()
            (folder / "b.part").write_bytes(bytes(1 << 20))
            for held, *words in (folder / "b.part", folder / "b", "--force"), (folder, folder, "--keep=1"):
                locked = os.open(held, os.O_RDONLY)
                fcntl.flock(locked, fcntl.LOCK_EX)
                jobs = [
                    Program(None, PROGRAM, "backup", *words, f"--endpoints={node.url}", "--timeout=60s")
                    for _ in range(3)
                ]
                for job in jobs:
                    self.addCleanup(job.end)
                    job.prints("holdfast: waiting for another backup .*")
                jobs[0].terminate()
                jobs[0].wait_end()
                self.assertTrue(held.exists())
                os.close(locked)
                for job in jobs[1:]:
                    self.assertEqual(job.wait_end(), 0, job.lines)
            self.assertEqual(len(names(folder)), 4)
            self.assertIn("matches its SHA-256", run("doctor", f"--backup={folder}/b").stdout)

    def test_old_backups_are_deleted_only_after_a_new_one_is_verified(self):
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            self.assertEqual(ask(node, "PUT", "/kv/key", {"value": "a value to damage"}).status, 200)
            folder = pathlib.Path(cluster.directory, "backups")
            made = [
                os.path.basename(self.back_up(node.url, folder, "--keep=2", "--timeout=60s").stdout.split(": ")[0])
                for _ in range(3)
            ]
            self.assertEqual(names(folder), with_sums(made[1:]))
            others = ["holdfast-2026.backup", "notes.txt"]
            future = "holdfast-29990101T000000.000Z.backup"
            for name in *others, made[0] + ".part":
                (folder / name).touch()
            shutil.copy(folder / made[1], folder / future)
            before = [name for name in names(folder) if not name.endswith(".part")]

            good = ask(node, "GET", "/snapshot")
            for body in good.body.replace(b"to damage", b"is broken"), good.body[:-512]:
                with DamagedSource(good.headers, body) as source:
                    self.back_up(source.url, folder, "--keep=1", status=3)
                self.assertEqual(names(folder), before)
            # Its checksum is right (XXH3 of "x"), so only the verifier can refuse it.
            with DamagedSource({**good.headers, "Holdfast-Snapshot-Checksum": "eaf06c6480b2cd11"}, b"x") as source:
                self.assertIn("not a valid backup: it", self.back_up(source.url, folder, "--keep=1", status=1).stderr)
            self.assertIn("--keep=N", self.back_up(node.url, folder, status=2).stderr)
            self.back_up(node.url, folder, "--keep=0", status=2)
            self.assertEqual(names(folder), before)

            # A backup from a clock that was ahead does not take the place of the previous one.
            done = self.back_up(node.url, folder, "--keep=2", "--timeout=60s")
            self.assertEqual(
                names(folder),
                sorted([*others, future, *with_sums([made[2], os.path.basename(done.stdout.split(": ")[0])])]),
            )

            done = self.back_up(node.url, folder, "--keep=1", "--timeout=60s")
            self.assertIn("deleted 3 old backups", done.stdout)
            self.assertEqual(names(folder), sorted(others + with_sums([os.path.basename(done.stdout.split(": ")[0])])))

    def rotate(self, node, folder):
        """Backs up with --keep=1.  Returns the new backup's name, and the warnings."""
        done = self.back_up(node.url, folder, "--keep=1", "--timeout=60s")
        return os.path.basename(done.stdout.split(": ")[0]), done.stderr

    def test_a_backup_displaces_only_those_that_it_continues(self):
        with Cluster(1) as cluster:
            node, folder = cluster.wait_ready(), pathlib.Path(cluster.directory, "my backups")
            single, earlier = pathlib.Path(cluster.directory, "single"), f"{cluster.directory}/earlier"
            node.stop()
            shutil.copytree(node.data, earlier)
            cluster.start().wait_ready()
            for _ in range(10):
                self.assertEqual(node.put("key", b"precious").status, 200)
            good, _ = self.rotate(node, folder)
            shutil.copy(folder / good, single)

            def lose_data():
                node.stop()
                shutil.rmtree(node.data)

            def assert_good_is_protected(reason):
                for _ in range(2):
                    newest, warning = self.rotate(node, folder)
                    self.assertEqual(names(folder), with_sums([good, newest]))
                self.assertRegex(warning, f"kept 1 backup {reason}.* run: rm .*{good}")
                self.assertIn(reason, self.back_up(node.url, single, "--force", "--timeout=60s", status=1).stderr)
                self.assertEqual(single.read_bytes(), (folder / good).read_bytes())
                refused = run("export", f"--backup={folder}")
                self.assertEqual((refused.returncode, refused.stdout), (2, ""))
                self.assertRegex(refused.stderr, f"unclear which backup is the newest.*{newest}.*{good}")
                return newest

            lose_data()
            shutil.copytree(earlier, node.data)
            cluster.start().wait_ready()
            for name in with_sums([assert_good_is_protected("with a later revision")]):
                (folder / name).unlink()

            lose_data()
            cluster.start().wait_ready()
            for _ in range(20):  # a higher revision does not make up for the timeline
                self.assertEqual(node.put("other", b"").status, 200)
            of_empty_cluster = assert_good_is_protected("from another timeline")

            lose_data()
            restore(cluster, str(folder / good), "--min-revision=1")
            cluster.start().wait_ready()
            of_restored_cluster, warning = self.rotate(node, folder)
            self.assertEqual(names(folder), with_sums([of_empty_cluster, of_restored_cluster]))
            subprocess.run(warning.split("run: ")[1], shell=True, check=True)
            self.assertEqual(names(folder), with_sums([of_restored_cluster]))

            node.stop()
            self.assertEqual(run("recover", "--yes", "--min-revision=1", *node.flags()).returncode, 0)
            cluster.start().wait_ready()
            unreadable, link = (f"holdfast-2020010{day}T000000.000Z.backup" for day in (1, 2))
            (folder / unreadable).write_bytes(b"from a later release")
            (folder / link).symlink_to(single)
            newest, warning = self.rotate(node, folder)
            self.assertEqual(names(folder), [unreadable, link, *with_sums([newest])])
            self.assertIn("kept 1 backup that this program cannot read", warning)
            self.back_up(node.url, single, "--force", "--timeout=60s")
            of_later_release = b"HOLDFAST\xff" + single.read_bytes()[9:]
            single.write_bytes(of_later_release)
            self.assertIn("cannot read", self.back_up(node.url, single, "--force", "--timeout=60s", status=1).stderr)
            self.assertEqual(single.read_bytes(), of_later_release)
            single.write_bytes(b"not a backup")
            self.back_up(node.url, single, "--force", "--timeout=60s")

    def test_a_node_without_data_gives_no_backup(self):
        cluster = Cluster(2)
        self.addCleanup(cluster.close_and_check_logs)
        node, folder = cluster.nodes[0].start(), pathlib.Path(cluster.directory, "backups")
        wait_for("it waits for the other node", node.status)
        for words in (folder, "--keep=1"), (folder / "file",), ("-",):
            done = self.back_up(node.url, *words, "--consistency=stale", "--timeout=60s", status=1)
            self.assertIn("had not received any data", done.stderr)
            self.assertEqual((done.stdout, names(folder)), ("", []))

    def test_the_commands_of_the_timer_and_the_cron_job_keep_seven(self):
        unit = pathlib.Path(TOP, "debian/holdfast.holdfast-backup.service").read_text("utf-8")
        manifest = pathlib.Path(TOP, "deploy/kubernetes/holdfast.yaml").read_text("utf-8")
        timer = re.search(r"(?m)^ExecStart=/usr/bin/holdfast (.*)", unit)[1].split()
        job = re.search(r"args: \[(backup, .*)\]", manifest)[1].replace('"', "").split(", ")
        self.assertIn(f"StateDirectory={os.path.relpath(timer[1], '/var/lib')}\n", unit)
        self.assertIn(f"mountPath: {job[1]} ", manifest)
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            old = f"{cluster.directory}/old"
            self.back_up(node.url, old, "--timeout=60s")
            for command, path, *flags in timer, job:
                folder = pathlib.Path(cluster.directory, os.path.basename(path))
                folder.mkdir()
                for day in range(1, 10):
                    shutil.copy(old, folder / f"holdfast-2020010{day}T000000.000Z.backup")
                done = run(
                    command,
                    str(folder),
                    *(flag.replace("http://holdfast:8001", node.url) for flag in flags),
                    env={**os.environ, "HOLDFAST_ENDPOINTS": node.url},
                )
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertEqual(
                    (len(list(folder.glob("*.backup"))), names(folder)[0]), (7, "holdfast-20200104T000000.000Z.backup")
                )


class DamagedSource(http.server.ThreadingHTTPServer):
    """Answers every GET with this body, and the headers of a real backup."""

    def __init__(self, headers, body):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                for name, value in {**headers, "Content-Length": len(body)}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


if __name__ == "__main__":
    main()
