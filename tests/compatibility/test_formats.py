"""What this program does with the files, frames and requests of a later release (formats.h).  It tolerates additions,
and refuses new versions with advice and without changing anything."""

import contextlib
import http.server
import json
import pathlib
import re
import shutil
import struct
import subprocess
import threading
import unittest

from support import disk_faults, ram_disk
from support.cluster import HANG_S, PATIENT, PROGRAM, Cluster, Connection, ask, main
from support.commands import backup, failed_start, output_of, restore, run
from support.peer_protocol import CLUSTER_VERSION, FORMAT_VERSION, Body, checksum, envelope, xxhash

setUpModule = ram_disk.use_in_module


def set_row(environment, name, text):
    def xxh3(data, seed):
        return xxhash.XXH3_64bits_withSeed(data.encode(), len(data), seed)

    subprocess.run(
        ["mdb_load", "-T", "-s", "meta", environment],
        text=True,
        check=True,
        capture_output=True,
        input=f"{name}\n{text} #{xxh3(text, xxh3(name, 0)):016x}\n",
    )


def contents(folder):
    return {
        path: path.read_bytes()
        for path in pathlib.Path(folder).rglob("*")
        if path.is_file() and path.name != "lock.mdb"
    }


def stopped_with_backup(cluster):
    node, file = cluster.wait_ready(), f"{cluster.directory}/backup"
    with cluster.client() as db:
        db.put("kept", "value")
    assert backup(node, file, "--timeout=60s").returncode == 0 and node.stop() == 0
    return node, file


@unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils is not installed")
class Files(unittest.TestCase):
    def refused_untouched(self, folder, advice, *words):
        before = contents(folder)
        done = subprocess.run(
            [PROGRAM, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=HANG_S, check=False
        )
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertRegex(done.stdout, advice)
        self.assertTrue(contents(folder) == before, f"{words[0]} changed files")

    def test_a_recovery_ignores_a_time_stamp_that_an_older_release_has_left_behind(self):
        for has_log in True, False:
            with contextlib.ExitStack() as stack:
                cluster = stack.push(Cluster(1))
                clock = stack.enter_context(contextlib.closing(disk_faults.Faults(f"{cluster.directory}/clock")))
                cluster.environment = PATIENT | clock.environment()
                clock.set(disk_faults.WALL_MS, -2 * 3600_000)
                node = cluster.start().wait_ready()
                self.assertEqual(ask(node, "PUT", "/kv/touched?ttl=3h", {"value": "1"}).status, 200)
                stamp_ms = node.status()["cluster_time_ms"]
                self.assertEqual(node.stop(), 0)
                clock.set(disk_faults.WALL_MS, 0)
                cluster.start().wait_ready()
                self.assertEqual(ask(node, "POST", "/touch?key=touched&ttl=1h").status, 200)
                self.assertEqual(node.stop(), 0)
                set_row(f"{node.data}/state", "stamp_ms", str(stamp_ms))
                set_row(f"{node.data}/state", "stamp_index", "1")
                if not has_log:
                    shutil.rmtree(f"{node.data}/log")
                said = output_of("recover", "--yes", *node.flags())
                self.assertIn("that ends 0 keys" if has_log else "last entry is unknown", said)
                self.assertEqual(ask(cluster.start().wait_ready(), "GET", "/kv/touched").status, 200)

    def test_a_file_of_another_version_is_refused_with_advice(self):
        reads = output_of("version")
        with Cluster(1, environment=PATIENT) as cluster:
            node, file = stopped_with_backup(cluster)
            for name in "log", "state":
                oldest, newest = map(int, re.search(name + r" (\d+)-(\d+)", reads).groups())
                for version, advice in (
                    (newest + 1, "the program that wrote it, or a later one"),
                    (oldest - 1, "restore a backup"),
                ):
                    set_row(f"{node.data}/{name}", "format", f"holdfast-{name} {version}")
                    for words in (
                        ["server", *node.flags()],
                        ["recover", "--yes", *node.flags()],
                        ["doctor", f"--data-dir={node.data}"],
                    ):
                        self.refused_untouched(node.data, f'"holdfast-{name} {version}".*{advice}', *words)
                set_row(f"{node.data}/{name}", "format", f"holdfast-{name} {oldest}")

            newest = int(re.search(r"backups \d+-(\d+)", reads)[1])
            header = b"HOLDFAST" + struct.pack("<QQ", newest + 1, 0)
            pathlib.Path(file + ".later").write_bytes(header + checksum(header) + bytes(480))
            self.refused_untouched(
                cluster.directory,
                f"backup format {newest + 1}.*or a later one",
                "restore",
                file + ".later",
                f"--data-dir={cluster.directory}/other",
            )

    def test_doctor_does_not_judge_a_later_version_by_the_rules_of_this_one(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node, _ = stopped_with_backup(cluster)
            for i, (name, row, text) in enumerate(
                [
                    ("log", "format", "holdfast-log 999"),
                    ("state", "format", "holdfast-state 999"),
                    ("state", "cluster_version", "999"),
                    ("state", "cluster_version", "1"),
                ]
            ):
                copy = shutil.copytree(node.data, f"{cluster.directory}/copy{i}")
                set_row(f"{copy}/{name}", row, text)
                for environment, table in ("log", "log"), ("state", "leases"), ("state", "meta"):
                    subprocess.run(
                        ["mdb_load", "-T", "-s", table, f"{copy}/{environment}"],
                        text=True,
                        check=True,
                        capture_output=True,
                        input="a new kind\nof row\n",
                    )
                done = run("doctor", f"--data-dir={copy}")
                self.assertEqual(done.returncode, 1)
                self.assertRegex(
                    done.stdout,
                    rf"^problem +version: .* {text.split()[-1]}\b.*the program that wrote it.*\n1 problem, 0"
                    r" warnings\n$",
                )

    def test_unknown_rows_of_meta_are_ignored(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node, _ = stopped_with_backup(cluster)
            for name in "log", "state":
                set_row(f"{node.data}/{name}", "from_a_later_release", "some text")
            file = f"{cluster.directory}/with-the-row"
            self.assertEqual(backup(cluster.start().wait_ready(), file, "--timeout=60s").returncode, 0)
            self.assertIn(b"from_a_later_release", pathlib.Path(file).read_bytes())
            self.assertEqual(node.stop(), 0)
            output_of("doctor", f"--data-dir={node.data}")
            shutil.rmtree(node.data)
            restore(cluster, file, "--min-revision=1")
            cluster.start().wait_ready()
            with cluster.client() as db:
                self.assertEqual(db.get("kept").value, b"value")


def post(node, path, body, content_type):
    with contextlib.closing(Connection(node.raft_port)) as connection:
        return connection.request("POST", path, body, {"Content-Type": content_type})


def frame(kind, body=b""):
    rest = struct.pack("<IB3xQ", 24 + len(body), kind, 0) + body
    return checksum(rest) + rest


class Peers(unittest.TestCase):
    def test_peers_need_a_common_frame_version_and_skip_frames_of_a_later_one(self):
        with Cluster(2, environment=PATIENT) as cluster:
            cluster.wait_ready()
            sender, receiver = cluster.nodes
            incarnation = re.search(
                r"incarnation\W+([0-9a-f]{32})", output_of("inspect", "meta", f"--data-dir={sender.data}")
            )[1]
            cluster_id, sender_id, receiver_id = (
                int(node.status()[name], 16)
                for node, name in ((sender, "cluster_id"), (sender, "id"), (receiver, "id"))
            )
            body = Body(envelope(cluster_id, sender_id, receiver_id, bytes.fromhex(incarnation)))

            def send(oldest, newest, *frames, supports=0xFFFF):
                response = post(
                    receiver,
                    "/raft/control",
                    body.signed(
                        format=oldest | (newest - oldest) << 8,
                        supports=supports,
                        n_frames=len(frames),
                        frames=b"".join(frames),
                    ),
                    "application/octet-stream",
                )
                return "accepted" if response.status == 200 else response.body.decode()

            ours, later = FORMAT_VERSION, frame(200, b"anything")
            self.assertEqual(send(ours - 1, ours), "accepted")
            self.assertIn("the receiver's program is too old", send(200, 201))
            self.assertIn("the sender's program is too old", send(ours - 2, ours - 1))
            self.assertEqual(send(ours, 200, later), "accepted")
            self.assertIn("damaged", send(ours, 200, later, frame(0)), "the frames behind it are still read")
            self.assertIn("damaged", send(ours, 200, later[:-1] + b"?"))
            self.assertIn("damaged", send(ours, ours, later), "that sender has no such frame")
            self.assertIn("first upgrade all nodes to 0.3.0", send(ours, ours, supports=2))

    def test_a_node_does_not_ask_a_member_of_the_release_before_the_last_to_admit_it(self):
        requests = []

        class Member(http.server.BaseHTTPRequestHandler):
            """The raft port of 0.2.0."""

            def do_GET(self):
                self.send_response(200 if self.path == "/raft/whois" else 404)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_request(self, *_):
                requests.append(self.command)

        with http.server.HTTPServer(("127.0.0.1", 0), Member) as member, contextlib.closing(Cluster(1)) as cluster:
            threading.Thread(target=member.serve_forever, daemon=True).start()
            flags = [flag for flag in cluster.nodes[0].flags() if not flag.startswith("--peers=")]
            status, said = failed_start(*flags, f"--join=127.0.0.1:{member.server_port}")
            member.shutdown()
        self.assertEqual((status, set(requests)), (2, {"GET"}), said)
        self.assertIn("first upgrade all nodes to 0.3.0", said)

    def test_a_joining_node_needs_compatible_versions_and_may_say_more(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            request = {"raft_addr": f"127.0.0.1:{cluster.ports.take()}", "learner": True, "from_a_later_release": [1]}
            frames, features = {"format_version": FORMAT_VERSION}, {"cluster_version": CLUSTER_VERSION}
            for stated in (
                {},
                frames,
                features,
                frames | {"cluster_version": CLUSTER_VERSION - 1},
                features | {"format_version": 200},
                features | {"format_version": FORMAT_VERSION - 1},
            ):
                response = post(node, "/cluster/members", json.dumps(request | stated), "application/json")
                self.assertEqual(response.status, 400, stated)
                self.assertIn(b"install the version that the other nodes run", response.body)
            oldest = json.dumps(request | frames | {"cluster_version": 2})
            self.assertIn(b"must go through 0.3.0", post(node, "/cluster/members", oldest, "application/json").body)
            request |= frames | features
            self.assertIn(
                b"unknown member", ask(node, "POST", "/cluster/members", request).body, "an operator's mistake"
            )
            response = post(node, "/cluster/members", json.dumps(request), "application/json")
            self.assertNotEqual(response.status, 400, response.body)


if __name__ == "__main__":
    main()
