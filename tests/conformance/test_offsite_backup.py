#!/usr/bin/env python3
"""The rclone commands of docs/operations/offsite-backup.md copy a growing backup to a real S3 server, SeaweedFS, in encrypted
form.  After the cluster and the backup's folder are lost, the guide's commands restore the cluster from there."""
import json
import os
import pathlib
import shutil
import subprocess
import threading
import unittest

from support.cluster import main, wait_for
from support.follower import Follower
from support.guides import blocks
from support.manual import PracticeCluster

GUIDE = "docs/operations/offsite-backup.md"
SECRET = "a value that the bucket must not show"


@unittest.skipUnless(shutil.which("weed") and shutil.which("rclone"), "SeaweedFS or rclone is not installed")
class OffsiteBackup(unittest.TestCase):
    def start_s3(self, cluster):
        """Returns the server's URL."""
        folder = pathlib.Path(cluster.directory, "s3")
        folder.mkdir()
        (folder / "users.json").write_text(json.dumps({"identities": [
            {"name": "test", "credentials": [{"accessKey": "key", "secretKey": "secret"}], "actions": ["Admin", "Read", "Write", "List"]}]}))
        ports = {f"{part}.port{kind}": cluster.ports.take()
                 for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")}
        with open(folder / "log", "w", encoding="utf-8") as log:
            server = self.enterContext(subprocess.Popen(
                ["weed", "server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={folder}", f"-s3.config={folder}/users.json",
                 "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=16", "-volume.max=32", "-volume.minFreeSpace=0", "-master.telemetry=false",
                 *(f"-{name}={port}" for name, port in ports.items())], cwd=folder, stdout=log, stderr=log))
        self.addCleanup(server.kill)
        url = f"http://127.0.0.1:{ports['s3.port']}"
        wait_for("the S3 server answers", lambda: server.poll() is not None
                 or subprocess.run(["curl", "-s", url], capture_output=True, check=False).returncode == 0, every=0.5)
        self.assertIsNone(server.poll(), (folder / "log").read_text()[-2000:])
        return url

    def test_a_cluster_is_restored_from_the_bucket(self):
        cluster = self.enterContext(PracticeCluster())
        folder = cluster.directory + "/backup"
        settings = (f"export RCLONE_CONFIG=rclone.conf S3_URL={self.start_s3(cluster)} S3_KEY=key S3_SECRET=secret "
                    "BACKUP_PASSWORD=password\n")
        configure, copy, fetch, expire = (
            settings + block.replace("/backup", folder) for block in
            blocks(GUIDE, "Set up rclone") + blocks(GUIDE, "Copy the backup") + blocks(GUIDE, "Fetch and check the copy")
            + blocks(GUIDE, "Delete old copies"))
        db = self.enterContext(cluster.client())
        db.put("secret", SECRET)
        cluster.paste(configure)

        def write():
            while not has_copied.wait(0.01):
                db.add("count")
        has_copied, writer = threading.Event(), threading.Thread(target=write)
        with Follower(folder, cluster.nodes) as follower:
            follower.wait_saved(db.put("first", ""))
            writer.start()
            try:
                cluster.paste(copy)
            finally:
                has_copied.set()
                writer.join()
            self.assertRegex(cluster.paste(fetch + "rm -r fetched"), r"ok +newest: ")
            follower.stop() # finishes the open file, of which the bucket keeps an outdated copy
        with Follower(folder, cluster.nodes) as follower:
            count = db.get("count").value
            follower.wait_saved(db.put("last", SECRET))
            cluster.paste(copy)
        cluster.paste(expire) # no file is old enough
        raw = cluster.paste(settings + "rclone copy bucket:holdfast raw; ls -R raw; cat $(find raw -type f) | tr -cd 'a-z '")
        self.assertNotIn(SECRET, raw)
        self.assertNotIn(".backup", raw)

        for node in cluster.nodes:
            node.kill()
        for lost in folder, os.path.join(cluster.directory, "data"):
            shutil.rmtree(lost)
        self.assertIn("nothing is wrong", cluster.paste(fetch))
        cluster.follow("docs/operations/restore.md", "Restore from a continuous backup", "Start the new cluster",
                       replace={"/backup": "fetched"})
        cluster.wait_ready()
        self.assertEqual((db.get("count").value, db.get("last").value), (count, SECRET.encode()))
        print(f"RESULT: restored {int(count) + 3} writes from an encrypted copy on S3")


if __name__ == "__main__":
    main(timeouts={})
