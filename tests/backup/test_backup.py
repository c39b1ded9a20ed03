"""Backups under load, restores into a new cluster, corrupt files, and recovery from a lost majority."""

import hashlib
import http.client
import json
import os
import random
import re
import shutil
import signal
import subprocess
import tempfile
import unittest

from support.cluster import HANG_S, PATIENT, PROGRAM, USUAL_TIMEOUTS, Cluster, ask, main, wait_for
from support.commands import backup, restore, run
from support.follower import exported
from support.load import Load
from support.members import Joiner, members, wait_fenced, wait_stored


def fill(node, keys):
    for i in range(0, keys, 100):
        operations = [
            {"type": "set", "key": f"fill/{k:06d}", "value": f"{k}" + "x" * 200} for k in range(i, min(keys, i + 100))
        ]
        response = node.request("POST", "/batch", json.dumps({"operations": operations}))
        assert response.status == 200, response


def all_data(node):
    """Every key with its value and all its numbers."""
    cursor, found = "", {}
    while True:
        page = ask(node, "GET", "/kv?limit=1000" + (f"&cursor={cursor}" if cursor else "")).json()
        for kv in page["kvs"]:
            found[kv["key"]] = (kv["value"], kv["revision"], kv["create_revision"], kv["version"])
        if not page["more"]:
            return found, page["revision"]
        cursor = page["cursor"]


class Backups(unittest.TestCase):
    def test_a_backup_under_load_restores_into_a_new_cluster(self):
        """The backup has all earlier writes, the new cluster continues above its revision, and the digest is the
        same."""
        with Cluster(3, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            fill(leader, 3000)
            file = os.path.join(cluster.directory, "backup.mdb")
            follower = cluster.followers()[0]
            with Load(cluster, writers=2, pause=0.002) as load:
                load.wait_progress(20)
                before = {w.key(i): w.value(i) for w in load.writers for i in list(w.acknowledged)}
                umask = os.umask(0o077)
                taken = backup(follower, file)
                os.umask(umask)
                self.assertEqual(taken.returncode, 0, taken.stderr)
            report = json.loads(taken.stdout)
            self.assertEqual(os.stat(file + ".sha256").st_mode & 0o777, 0o600)
            with open(file, "rb") as data:
                self.assertEqual(hashlib.sha256(data.read()).hexdigest(), report["sha256"])
            check = subprocess.run(["sha256sum", "-c", "backup.mdb.sha256"], cwd=cluster.directory, capture_output=True)
            self.assertEqual(check.returncode, 0, check.stderr)

            for node in cluster.nodes:
                node.stop()
            old = os.path.join(cluster.directory, "old")
            shutil.move(os.path.join(cluster.directory, "data"), old)
            output = restore(cluster, file)
            self.assertEqual(len({s[s.index("new cluster") :].split()[2] for s in output}), 1)
            cluster.environment = USUAL_TIMEOUTS
            # A single node cannot elect a leader, so its state is exactly the backup's.
            first = cluster.nodes[0].start()
            status = wait_for("the node answers", first.status)
            self.assertEqual((status["digest"], status["applied_index"]), (report["digest"], report["index"]))
            for node in cluster.nodes[1:]:
                node.start()
            leader = cluster.wait_ready()
            data, _ = all_data(leader)
            for key, value in before.items():
                self.assertEqual(data[key][0].encode(), value)
            self.assertGreater(leader.status()["revision"], report["revision"])
            cluster.wait_applied()
            # A node of the old cluster is refused, though its name and address are right.
            cluster.nodes[2].stop()
            shutil.rmtree(cluster.nodes[2].data)
            shutil.copytree(os.path.join(old, cluster.nodes[2].name), cluster.nodes[2].data)
            cluster.nodes[2].start()
            wait_for("it is refused", lambda: "a peer refused this node" in cluster.nodes[2].log())
            self.assertIsNone(cluster.nodes[2].status()["leader"])

    def test_a_backup_restores_into_a_cluster_with_other_addresses(self):
        """Values, revisions and versions survive a restore into a cluster of another size."""
        with Cluster(1, environment=PATIENT) as cluster, Cluster(3) as other:
            leader = cluster.wait_ready()
            fill(leader, 500)
            file = os.path.join(cluster.directory, "backup.mdb")
            report = backup(leader, file)
            self.assertEqual(report.returncode, 0, report.stderr)
            data, revision = all_data(leader)
            for node in other.nodes:
                node.kill()
                shutil.rmtree(node.data, ignore_errors=True)
            restore(other, file)
            for node in other.nodes:
                node.start()
            leader = wait_for("a leader", other.leader)
            found, found_revision = all_data(leader)
            self.assertEqual(found, data)
            self.assertGreater(found_revision, revision)
            other.wait_announced()  # which changes the state
            self.assertEqual(len(other.digests()), 1)
            other.nodes[0].kill()
            again = run("restore", file, *other.nodes[0].flags())
            self.assertEqual(again.returncode, 2)
            self.assertIn("already holds a node", again.stderr)
            # Later a lost disk is no reason to restore: the others have newer data.
            shutil.rmtree(other.nodes[0].data)
            other.nodes[0].start()
            self.assertEqual(other.nodes[0].process.wait(HANG_S), 77)
            self.assertIn("--replace=node1", other.nodes[0].log())

    def test_a_node_left_out_of_a_restore_logs_a_hint(self):
        """Two nodes are restored and the third keeps its old data: it logs what to do."""
        with Cluster(3) as cluster:
            cluster.wait_ready()
            file = os.path.join(cluster.directory, "backup")
            self.assertEqual(backup(cluster.nodes[0], file).returncode, 0)
            for node in cluster.nodes:
                node.kill()
            for node in cluster.nodes[1:]:
                shutil.rmtree(node.data)
                self.assertEqual(run("restore", file, *node.flags()).returncode, 0)
            cluster.start()
            forgotten = cluster.nodes[0]
            wait_for("it advises a restore", lambda: "restore the same file too" in forgotten.log())
            forgotten.kill()
            shutil.rmtree(forgotten.data)
            self.assertEqual(run("restore", file, *forgotten.flags()).returncode, 0)
            forgotten.start()
            cluster.wait_ready()

    def test_corrupt_backup_files_are_refused(self):
        """Flipped bits, truncation and foreign files: restore changes nothing and explains why."""
        with Cluster(1, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            fill(leader, 2000)
            good = os.path.join(cluster.directory, "good.mdb")
            self.assertEqual(backup(leader, good).returncode, 0)
            with open(good, "rb") as file:
                whole = file.read()
            bad = os.path.join(cluster.directory, "bad.mdb")
            flags = [
                "--id=x",
                f"--data-dir={cluster.directory}/new",
                "--raft-addr=127.0.0.1:1",
                "--http-addr=127.0.0.1:2",
            ]

            def refused(content, with_sum):
                with open(bad, "wb") as file:
                    file.write(content)
                if with_sum:
                    shutil.copy(good + ".sha256", bad + ".sha256")
                elif os.path.exists(bad + ".sha256"):
                    os.remove(bad + ".sha256")
                done = run("restore", bad, *flags)
                self.assertNotIn(done.returncode, (0, -6, -7, -11), f"{done}")
                self.assertIn("bad.mdb", done.stderr)
                self.assertFalse(os.path.exists(os.path.join(cluster.directory, "new")))

            for _ in range(12):
                offset = random.randrange(len(whole) * 8)
                flipped = bytearray(whole)
                flipped[offset // 8] ^= 1 << offset % 8
                refused(flipped, True)
            # Without the .sha256 file, the internal checksums detect a corrupt value.
            offset = whole.index(b"1234xxxxxxxx") + 8
            refused(whole[:offset] + b"y" + whole[offset + 1 :], False)
            for size in (0, 1, 4096, 8192, len(whole) // 2, len(whole) - 4096):
                refused(whole[:size], False)
            refused(b"not LMDB at all" * 1000, False)
            foreign = os.path.join(cluster.directory, "foreign")
            os.mkdir(foreign)
            subprocess.run(
                ["mdb_load", "-n", os.path.join(foreign, "f.mdb")],
                input="VERSION=3\nformat=bytevalue\ntype=btree\nHEADER=END\n 61\n 62\nDATA=END\n",
                text=True,
                check=True,
            )
            with open(os.path.join(foreign, "f.mdb"), "rb") as file:
                refused(file.read(), False)
            os.mkdir(os.path.join(cluster.directory, "new"))
            os.mkdir(os.path.join(cluster.directory, "new", "x"))
            with open(os.path.join(cluster.directory, "new", "x", "letter"), "w") as file:
                file.write("mine")
            done = run("restore", good, *flags)
            self.assertEqual(done.returncode, 0, "as at a start, another file is only worth a warning")
            self.assertIn("letter", done.stderr)
            self.assertIn("letter", os.listdir(os.path.join(cluster.directory, "new", "x")))

    def test_an_existing_file_is_overwritten_only_with_force(self):
        with Cluster(1, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            file = os.path.join(cluster.directory, "a.mdb")
            self.assertEqual(backup(leader, file).returncode, 0)
            refused = backup(leader, file)
            self.assertEqual(refused.returncode, 2)
            self.assertIn("--force", refused.stderr)
            leader.put("more", b"1")
            out = subprocess.run(
                [PROGRAM, "backup", "-", f"--endpoints={leader.http_addr}", "--timeout=60s"], capture_output=True
            )
            self.assertEqual(backup(leader, file, "--force").returncode, 0)
            with tempfile.NamedTemporaryFile() as piped:
                piped.write(out.stdout)
                piped.flush()
                self.assertEqual(exported(piped.name), exported(file))
            self.assertEqual(sorted(os.listdir(cluster.directory)), ["a.mdb", "a.mdb.sha256", "data", "node1.log"])
            leader.kill()
            gone = backup(leader, os.path.join(cluster.directory, "b.mdb"), "--timeout=1s")
            self.assertEqual(gone.returncode, 3)
            self.assertFalse(os.path.exists(os.path.join(cluster.directory, "b.mdb.part")))

    def test_slow_and_disconnected_downloads_hold_no_resources(self):
        """A slow reader holds little memory and blocks neither writes nor a second reader. A disconnect leaves no
        file."""
        with Cluster(1, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            for i in range(40):
                self.assertEqual(leader.put(f"big/{i}", os.urandom(1000 * 1000)).status, 200)
            slow = leader.connect()
            slow.http.request("GET", "/snapshot")
            response = slow.http.getresponse()
            self.assertEqual(response.status, 200)
            response.read(100000)
            held = leader.request("GET", "/stats").json()["connections"]["bytes_held"]
            self.assertLessEqual(held, 1024 * 1024)
            self.assertEqual(leader.put("small", b"1").status, 200)
            self.assertEqual(leader.request("GET", "/snapshot").status, 200, "a second download is allowed")

            def spool_files():
                return subprocess.run(
                    ["ls", "-l", f"/proc/{leader.process.pid}/fd"], capture_output=True, text=True, check=False
                ).stdout.count("snapshot.spool")

            self.assertEqual(spool_files(), 0, "it pins only a few pages")
            with leader.client() as db:
                db.delete_prefix("big/")
                db.compact(db.put("small", b"2"))
            self.assertEqual(leader.request("GET", "/snapshot").status, 200)  # sweeps and flushes
            wait_for("it stops pinning the deleted values", lambda: "moved a snapshot to a temp" in leader.log())
            self.assertEqual((spool_files(), len(response.read(10_000_000))), (1, 10_000_000))
            response.close()
            slow.close()
            wait_for("the snapshot is removed", lambda: spool_files() == 0)
            wait_for("the next may be taken", lambda: leader.request("GET", "/snapshot").status == 200)

    def test_an_interrupt_leaves_no_file(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            file = os.path.join(cluster.directory, "backup.mdb")
            for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
                node.pause()
                with subprocess.Popen(
                    [PROGRAM, "backup", file, f"--endpoints={node.http_addr}", "--timeout=60s"]
                ) as process:
                    wait_for("the file is begun", lambda: os.path.exists(file + ".part"))
                    process.send_signal(number)
                self.assertEqual(process.returncode, -number)
                self.assertFalse(os.path.exists(file + ".part"))
                node.resume()

    def test_a_backup_succeeds_after_its_node_dies(self):
        """The download breaks off, and another node serves the backup."""
        with Cluster(3, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            for i in range(10):  # more than a connection buffers
                self.assertEqual(leader.put(f"big/{i}", bytes(1000 * 1000)).status, 200)
            follower = cluster.followers()[0]
            file = os.path.join(cluster.directory, "b.mdb")
            connection = follower.connect()
            connection.http.request("GET", "/snapshot")
            response = connection.http.getresponse()
            response.read(1000)
            follower.kill()
            with self.assertRaises((EOFError, OSError, http.client.HTTPException)):
                if len(response.read()) + 1000 < int(response.headers["Content-Length"]):
                    raise EOFError
            done = run("backup", file, "--timeout=60s", "--endpoints=" + ",".join(n.http_addr for n in cluster.nodes))
            self.assertEqual(done.returncode, 0, done.stderr)
            follower.start()
            cluster.wait_ready()


class LostMajority(unittest.TestCase):
    def test_one_survivor_of_three_recovers_the_cluster(self):
        """The survivor keeps its data, a new node joins, and a returning old member stops."""
        with Cluster(3, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            fill(leader, 300)
            wait_stored(cluster)
            data, _ = all_data(leader)
            survivor, *others = cluster.nodes
            flags, old_flags = survivor.flags(), others[0].flags()
            for node in cluster.nodes:
                node.kill()
            asked = run("recover", *flags, stdin=subprocess.DEVNULL)
            self.assertEqual(asked.returncode, 2)
            self.assertIn("IS LOST", asked.stdout)
            for _ in range(2):
                done = run("recover", "--yes", *flags)
                self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn("already", done.stdout)
            survivor.launch([PROGRAM, "server", *flags])  # its original flags
            wait_for("it leads", lambda: (survivor.status() or {}).get("state") == "leader")
            found, _ = all_data(survivor)
            self.assertEqual({k: found[k] for k in data}, data)
            self.assertEqual(survivor.put("new", b"1").status, 200)
            cluster.nodes = [survivor]
            joined = Joiner(cluster, "node4").start()
            cluster.nodes = [survivor, joined]
            wait_for("it is a voter", lambda: (members(cluster) or {}).get(joined.name) == "voter")
            self.assertEqual(all_data(joined)[0]["new"][0], "1")
            old_member = others[0].launch([PROGRAM, "server", *old_flags, "--election-timeout=50000-60000ms"])
            cluster.nodes.append(old_member)
            wait_for("it answers", old_member.status)  # it waits for a leader before it is fenced
            endpoints = ",".join(node.http_addr for node in (old_member, survivor, joined))
            found = run("doctor", f"--endpoints={endpoints}").stdout
            self.assertIn(f"problem  {old_member.name}: still belongs to the old cluster", found)
            self.assertIn("2 of 2 voters", found)
            self.assertIsNone(old_member.status()["leader"])
            old_member.stop()
            old_member.launch([PROGRAM, "server", *old_flags, "--election-timeout=600-1000ms"])
            wait_fenced(old_member)
            old_member.stop()
            report = re.search('command="(.*)"', old_member.log())
            self.assertEqual(survivor.put("still", b"1").status, 200)
            old_member.launch(
                [
                    "sh",
                    "-c",
                    report[1]
                    .replace("--election-timeout=600-1000ms", "")
                    .replace("&& holdfast", f"&& exec '{PROGRAM}'"),
                ]
            )
            wait_for("it is a voter", lambda: (members(cluster) or {}).get(old_member.name) == "voter")


if __name__ == "__main__":
    main()
