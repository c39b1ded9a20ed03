#!/usr/bin/env python3
"""The scripts in deploy/backup, run as docs/operations/backup.md says, copy a growing backup to a real S3 server,
SeaweedFS, in encrypted form.  After the cluster and the backup's folder are lost, the guide's commands restore the
cluster from there.  No accident in the backup's folder makes the scripts destroy the last good copy."""

import contextlib
import http.client
import http.server
import json
import os
import pathlib
import shutil
import subprocess
import threading
import time
import unittest

from support import disk_faults as disk
from support.cluster import HANG_S, PATIENT, PROGRAM, TOP, Cluster, ask, main, wait_for
from support.follower import Follower, exported
from support.guides import blocks
from support.manual import PracticeCluster

GUIDE = "docs/operations/backup.md"
SECRET = "a value that the bucket must not show"
(SET_UP,), (FETCH,) = blocks(GUIDE, "Set up rclone"), blocks(GUIDE, "Fetch and check the copy")
COPY, PRUNE = blocks(GUIDE, "Copy the backup")
MONTH_S = 31 * 24 * 3600


def run_script(top, script, environment):
    """Runs the guide's commands as cron would, for the folder `backup` in `top`.  Returns whether they succeeded."""
    if not (top / "deploy").exists():  # a copy, because `upload` locks its own file, and tests may run at once
        shutil.copytree(f"{TOP}/deploy/backup", top / "deploy/backup", copy_function=shutil.copyfile)
        (top / "deploy/backup").chmod(0o700)
    (top / "script").write_text(script.replace(" /backup", " ./backup"))
    path = os.path.dirname(os.path.abspath(PROGRAM)) + os.pathsep + os.environ["PATH"]
    return (
        subprocess.call(
            ["sh", "script"],
            cwd=top,
            timeout=HANG_S,
            env={**os.environ, "PATH": path, "RCLONE_CONFIG": "rclone.conf", **environment},
        )
        == 0
    )


def contents(folder):
    return {file.relative_to(folder): file.read_bytes() for file in folder.rglob("*") if file.is_file()}


@unittest.skipUnless(shutil.which("weed") and shutil.which("rclone"), "SeaweedFS or rclone is not installed")
class OffsiteBackup(unittest.TestCase):
    def start_s3(self, cluster):
        """Returns the server's URL."""
        folder = pathlib.Path(cluster.directory, "s3")
        folder.mkdir()
        (folder / "users.json").write_text(
            json.dumps(
                {
                    "identities": [
                        {
                            "name": "test",
                            "credentials": [{"accessKey": "key", "secretKey": "secret"}],
                            "actions": ["Admin", "Read", "Write", "List"],
                        }
                    ]
                }
            )
        )
        ports = {
            f"{part}.port{kind}": cluster.ports.take()
            for part in ("master", "volume", "filer", "s3")
            for kind in ("", ".grpc")
        }
        with open(folder / "log", "w", encoding="utf-8") as log:
            server = self.enterContext(
                subprocess.Popen(
                    [
                        "weed",
                        "server",
                        "-s3",
                        "-ip=127.0.0.1",
                        "-ip.bind=127.0.0.1",
                        f"-dir={folder}",
                        f"-s3.config={folder}/users.json",
                        "-s3.port.iceberg=0",
                        "-master.volumeSizeLimitMB=16",
                        "-volume.max=32",
                        "-volume.minFreeSpace=0",
                        "-master.telemetry=false",
                        *(f"-{name}={port}" for name, port in ports.items()),
                    ],
                    cwd=folder,
                    stdout=log,
                    stderr=log,
                )
            )
        self.addCleanup(server.kill)
        url = f"http://127.0.0.1:{ports['s3.port']}"
        wait_for(
            "the S3 server answers",
            lambda: (
                server.poll() is not None
                or subprocess.run(["curl", "-s", url], capture_output=True, check=False).returncode == 0
            ),
            every=0.5,
        )
        self.assertIsNone(server.poll(), (folder / "log").read_text()[-2000:])
        return url

    def test_a_cluster_is_restored_from_the_bucket(self):
        cluster = self.enterContext(PracticeCluster())
        top, folder = pathlib.Path(cluster.directory), cluster.directory + "/backup"
        settings = {"S3_URL": self.start_s3(cluster), "S3_KEY": "key", "S3_SECRET": "secret", "BACKUP_PASSWORD": "word"}

        def follow(script):
            self.assertTrue(run_script(top, script, settings), script)

        db = self.enterContext(cluster.client())
        db.put("secret", SECRET)
        follow(SET_UP)

        def write():
            while not has_copied.wait(0.01):
                db.add("count")

        has_copied, writer = threading.Event(), threading.Thread(target=write)
        with Follower(folder, cluster.nodes) as follower:
            follower.wait_saved(db.put("first", ""))
            writer.start()
            try:
                follow(COPY)
            finally:
                has_copied.set()
                writer.join()
            follow(FETCH)
            follower.stop()
        with Follower(folder, cluster.nodes) as follower:
            count = db.get("count").value
            follower.wait_saved(db.put("last", SECRET))
            follow(COPY)
        follow(PRUNE)  # no file is old enough
        raw = cluster.paste(
            "rclone --config=rclone.conf copy bucket:holdfast raw\nls -R raw; cat $(find raw -type f) | tr -cd 'a-z '"
        )
        self.assertNotIn(SECRET, raw)
        self.assertNotIn(".backup", raw)

        for node in cluster.nodes:
            node.kill()
        for lost in folder, os.path.join(cluster.directory, "data"):
            shutil.rmtree(lost)
        follow(FETCH)
        cluster.follow(
            "docs/operations/restore.md",
            "Get the backup as a file",
            "Restore from a backup file",
            "Start the new cluster",
            # This cluster has more keys than that of the page.
            replace={"/backup": "fetched", "monday": "newest", "2 keys": "... keys", "2     8d0a": "...   8d0a"},
        )
        cluster.wait_ready()
        self.assertEqual((db.get("count").value, db.get("last").value), (count, SECRET.encode()))
        print(f"RESULT: restored {int(count) + 3} writes from an encrypted copy on S3")


class BucketGuard(http.server.BaseHTTPRequestHandler):
    """Passes requests on to the S3 server at `server.s3_port`, but refuses to create a bucket."""

    def relay(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command == "PUT" and "/" not in self.path.partition("?")[0].strip("/"):
            self.send_error(403)
            return
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.s3_port)) as s3:
            s3.request(self.command, self.path, body, dict(self.headers))
            response = s3.getresponse()
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name != "Transfer-Encoding":
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(response.read())

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = relay


@unittest.skipUnless(shutil.which("rclone"), "rclone is not installed")
class LimitedCredentials(unittest.TestCase):
    def test_no_command_needs_to_create_an_existing_bucket(self):
        cluster = self.enterContext(Cluster(1, environment=PATIENT))
        node, top, port = cluster.wait_ready(), pathlib.Path(cluster.directory), cluster.ports.take()
        (top / "s3/holdfast").mkdir(parents=True)
        s3 = self.enterContext(subprocess.Popen(["rclone", "serve", "s3", f"--addr=127.0.0.1:{port}", top / "s3"]))
        self.addCleanup(s3.kill)
        wait_for("the S3 server answers", lambda: subprocess.call(["curl", "-so/dev/null", f"127.0.0.1:{port}"]) == 0)
        guard = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), BucketGuard))
        guard.s3_port = port
        threading.Thread(target=guard.serve_forever).start()
        self.addCleanup(guard.shutdown)
        with Follower(top / "backup", [node]) as follower:
            follower.wait_following()
            follower.wait_saved(ask(node, "PUT", "/kv/precious", {"value": ""}).json()["revision"])
            follower.stop()
        url = f"http://127.0.0.1:{guard.server_port}"
        settings = {"S3_URL": url, "S3_KEY": "key", "S3_SECRET": "secret", "BACKUP_PASSWORD": "word"}
        for script in SET_UP, COPY, PRUNE, FETCH:
            self.assertTrue(run_script(top, script, settings), script)
        self.assertIn(b"precious", exported(top / "fetched"))


@unittest.skipUnless(shutil.which("rclone"), "rclone is not installed")
class Accidents(unittest.TestCase):
    """The bucket is a plain directory here.  Each test begins with a good copy whose files are old enough to expire."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster(1, environment=PATIENT))
        self.node, self.top = self.cluster.wait_ready(), pathlib.Path(self.cluster.directory)
        self.folder, self.bucket = self.top / "backup", self.top / "bucket"
        (self.bucket / "backup").mkdir(parents=True)
        (self.top / "rclone.conf").write_text(f"[offsite]\ntype = alias\nremote = {self.bucket}\n")
        self.save("precious")
        for file in self.folder.rglob("*"):
            os.utime(file, (0, time.time() - MONTH_S))
        self.assertTrue(self.passes(COPY))
        self.good = contents(self.bucket)

    def passes(self, script, **environment):
        return run_script(self.top, script, environment)

    def save(self, key):
        with Follower(self.folder, [self.node]) as follower:
            follower.wait_following()
            follower.wait_saved(ask(self.node, "PUT", f"/kv/{key}", {"value": ""}).json()["revision"])
            follower.stop()

    def expect_untouched_copy(self):
        self.assertFalse(self.passes(COPY))
        self.passes(PRUNE)
        self.assertEqual(contents(self.bucket), self.good)

    def test_an_overwritten_truncated_emptied_or_new_folder_is_not_copied(self):
        for damage in os.urandom, lambda size: b"":
            for name, data in contents(self.folder).items():
                (self.folder / name).write_bytes(damage(len(data)))
            self.expect_untouched_copy()
        shutil.rmtree(self.folder)
        self.folder.mkdir()
        self.expect_untouched_copy()
        self.save("new")
        self.expect_untouched_copy()
        self.assertTrue(self.passes(FETCH))
        self.assertIn(b"precious", exported(self.top / "fetched"))

    def test_a_damaged_head_is_noticed_and_can_be_replaced(self):
        (self.folder / "head").write_bytes(b"HOLDFSEG and then garbage")
        self.passes(COPY)
        self.assertFalse(self.passes(PRUNE) or self.passes(FETCH))
        shutil.copy(min((self.bucket / "heads").iterdir()), self.top / "fetched/head")
        self.assertIn(b"precious", exported(self.top / "fetched"))

    def test_an_upload_does_not_compare_the_times_of_files(self):
        """On S3, each file's time costs a request of its own."""
        files = list(self.bucket.glob("backup/run-*/*"))
        for file in files:
            os.utime(file, (0, 0))
        self.assertTrue(self.passes(COPY))
        self.assertEqual({file.stat().st_mtime for file in files}, {0})

    def test_an_empty_cluster_does_not_displace_the_real_one(self):
        self.node.kill()
        shutil.rmtree(self.node.data)
        self.cluster.start().wait_ready()
        self.save("new")
        self.assertTrue(self.passes(COPY))
        self.assertFalse(self.passes(PRUNE) or self.passes(FETCH))
        self.assertIn(b"precious", exported(self.top / "fetched", "--run=1"))

    def test_old_files_go_only_after_a_fresh_and_complete_copy(self):
        old = [file.relative_to(self.folder) for file in self.folder.glob("run-*/*")]
        with Follower(self.folder, [self.node], "--keep=1s", "--checkpoint-every=1s") as follower:
            wait_for(
                "the old files expire",
                lambda: (
                    ask(self.node, "PUT", "/kv/busy", {"value": ""})
                    and not any((self.folder / name).exists() for name in old)
                ),
                every=0.2,
            )
            follower.stop()
        self.save("last")
        self.assertFalse(self.passes(PRUNE), "nothing new was copied")
        self.assertTrue(self.passes(COPY))

        clock = disk.Faults(f"{self.top}/clock")
        self.addCleanup(clock.close)
        clock.set(disk.WALL_MS, MONTH_S * 1000)
        self.assertFalse(self.passes(PRUNE, **clock.environment()) or self.passes(FETCH, **clock.environment()))
        max(self.bucket.glob("backup/run-*/*.entries")).unlink()
        self.assertFalse(self.passes(PRUNE) or self.passes(FETCH))
        self.assertLessEqual(set(self.good), set(contents(self.bucket)))

        self.assertTrue(self.passes(COPY) and self.passes(PRUNE) and self.passes(FETCH))
        self.assertEqual(contents(self.bucket / "backup"), contents(self.folder))
        self.assertLessEqual({b"precious", b"last"}, set(exported(self.top / "fetched")))


if __name__ == "__main__":
    main(timeouts={})
