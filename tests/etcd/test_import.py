#!/usr/bin/env python3
"""holdfast etcd-import, from a real etcd."""
import base64
import contextlib
import itertools
import json
import os
import pathlib
import select
import socket
import socketserver
import struct
import subprocess
import tempfile
import threading
import time
import types
import unittest

from upstream import Etcdctl, real_etcd, running, single_node
from support import ram_disk
from support.cluster import PATIENCE, PROGRAM, STABLE_LEADER, Cluster, main, wait_for
from support.grpc_client import (COMPACT, DELETE, GRANT, KEEP, PUT, RANGE, REVOKE, TIME_TO_LIVE, TXN, WATCH, Channel,
                                 Status)

ALL = {"key": b"\0", "range_end": b"\0"}
UNAVAILABLE = 14

setUpModule = ram_disk.use_in_module


def holdfast(*words):
    return subprocess.run([PROGRAM, *words], capture_output=True, text=True,
                          timeout=180 * PATIENCE, check=False)


def address_of(url):
    return "127.0.0.1", int(url.split(":")[2])


def importing(etcd, *nodes):
    return ["etcd-import", etcd.url, "--timeout=60s", f"--endpoints={','.join(node.url for node in nodes)}"]


def contents(channel):
    response = channel.call(RANGE, **ALL)
    return response["header"]["revision"], [{**kv, "value": hash(kv.get("value"))} for kv in response.get("kvs", [])]


def put_many(channel, prefix, n):
    for first in range(0, n, 1000):
        channel.call(TXN, success=[{"request_put": {"key": b"%s%d" % (prefix, i)}}
                                   for i in range(first, min(n, first + 1000))])


def revision_of(node):
    return (node.status() or {}).get("revision", 0)


@contextlib.contextmanager
def interfering(etcd, hook):
    """Another endpoint of etcd, which calls `hook` before it passes on anything from a client."""
    lock = threading.Lock()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(ConnectionError), socket.create_connection(address_of(etcd.url)) as server:
                while data := (ready := select.select([self.request, server], [], [])[0][0]).recv(1 << 20):
                    if ready is self.request:
                        with lock:
                            hook()
                    (server if ready is self.request else self.request).sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as relay:
        relay.daemon_threads = True
        threading.Thread(target=relay.serve_forever, args=(0.05,)).start()
        try:
            yield types.SimpleNamespace(url=f"http://127.0.0.1:{relay.server_address[1]}")
        finally:
            relay.shutdown()
            lock.acquire() # pylint: disable=consider-using-with


class Import(unittest.TestCase):
    def connect(self, url):
        channel = Channel(address_of(url), timeout=120, flow_control=True)
        return self.enterContext(contextlib.closing(channel))

    def start_etcd(self, *flags):
        ctl = Etcdctl(self.enterContext(real_etcd("--max-txn-ops=2000", *flags))).wait_ready()
        return ctl, self.connect(ctl.url)

    def follow(self, etcd, *nodes):
        return self.enterContext(running([PROGRAM, *importing(etcd, *nodes), "--follow"], text=True,
                                         stdout=subprocess.PIPE, stderr=subprocess.STDOUT))

    def read_until(self, process, text):
        lines = []
        for line in process.stdout:
            if text in line:
                return
            lines.append(line)
        self.fail(f"it ended without {text!r}: {lines}")

    def wait_level(self, node, source):
        revision = source.call(RANGE, key=b"a")["header"]["revision"]
        wait_for("the copy has caught up", lambda: revision_of(node) == revision, 120)
        return revision

    def check(self, ran, status, *texts):
        self.assertEqual(ran.returncode, status, ran)
        for text in texts:
            self.assertIn(text, ran.stdout + ran.stderr)

    def test_restore_recognizes_a_snapshot_of_etcd(self):
        etcd, _ = self.start_etcd()
        folder = self.enterContext(tempfile.TemporaryDirectory())
        etcd("snapshot", "save", f"{folder}/etcd.db")
        self.check(holdfast("restore", f"{folder}/etcd.db", f"--data-dir={folder}/data"), 2, "etcd-import")

    def test_keys_revisions_and_leases_are_imported_although_the_leader_dies(self):
        etcd, source = self.start_etcd()
        for lease in -5, 7, (1 << 62) + 1:
            source.call(GRANT, ID=lease, TTL=5000)
        for i in range(200):
            source.call(PUT, key=b"k%d" % (i * 37 % 80), value=b"%d" % i, lease=(0, -5, (1 << 62) + 1)[i % 3])
        put_many(source, b"t", 2900)
        source.call(PUT, key=b"\0", value=b"\0\xff")
        for i in range(8): # more than a page may have
            source.call(PUT, key=b"\xff" * (8192 - i), value=os.urandom(1 << 20))
        with Cluster(3, "--timeout=30s", environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_leader()
            wait_for("it has caught up", lambda: leader.request("GET", "/readyz").status == 200)
            command = importing(etcd, *cluster.nodes)
            with running([PROGRAM, *command], stdout=subprocess.PIPE, text=True) as process:
                wait_for("it writes", lambda: revision_of(leader) > 3, 60)
                leader.kill()
                self.assertIn("imported 2989 keys and 3 leases", process.communicate()[0])
            ours = Etcdctl(cluster.running()[0].url).wait_ready()
            self.assertEqual(contents(self.connect(ours.url)), contents(source))
            self.assertIn("found 3 leases", ours("lease", "list"))
            self.assertIn("TTL(5000s)", ours("lease", "timetolive", "7"))
            self.check(holdfast(*command), 1, "the cluster has keys or leases")

    def check_refuses_clients(self, node, target):
        for method, path in ("GET", "/kv/a"), ("PUT", "/kv/a"), ("GET", "/kv?consistency=stale"), \
                            ("GET", "/watch"), ("GET", "/history?key=a"), ("GET", "/leases"):
            response = node.request(method, path, b'{"value":""}' if method == "PUT" else None)
            self.assertEqual((response.status, response.code()), (503, "importing"), path)
        for method, request in (RANGE, ALL), (TXN, {}), (GRANT, {"TTL": 5}), (REVOKE, {"ID": 7}), (KEEP, {"ID": 7}), \
                               (WATCH, {"create_request": ALL}):
            with self.assertRaises(Status, msg=method.path) as caught:
                target.open(method).send(**request).end().receive()
            self.assertEqual(caught.exception.args[0], UNAVAILABLE, method.path)

    def test_a_watcher_of_etcd_continues_in_the_cluster_after_the_cut_over(self):
        etcd, source = self.start_etcd()
        source.call(GRANT, ID=7, TTL=5000)
        source.call(GRANT, ID=8, TTL=5000)
        source.call(PUT, key=b"a", lease=7)
        base = source.call(PUT, key=b"b", lease=8)["header"]["revision"]
        node = self.enterContext(single_node())
        follower = self.follow(etcd, node)
        self.read_until(follower, "following etcd")
        source.call(PUT, key=b"a", value=b"2", lease=7)
        source.call(TXN, success=[{"request_put": {"key": b"z"}}, {"request_put": {"key": b"c"}}])
        source.call(REVOKE, ID=8)
        source.call(GRANT, ID=9, TTL=6000)
        self.wait_level(node, source)
        node.kill()
        node.start()
        source.call(PUT, key=b"b")
        revision = self.wait_level(node, source)
        target = self.connect(node.url)
        self.check_refuses_clients(node, target)

        self.check(holdfast(*importing(etcd, node)), 0, "continuing the copy", "imported 4 keys and 2 leases")
        self.assertEqual(follower.wait(120), 0)
        self.assertEqual(contents(target), contents(source))
        self.assertEqual([target.call(TIME_TO_LIVE, ID=i).get("grantedTTL") for i in (7, 8, 9)], [5000, None, 6000])

        def events(channel):
            stream = channel.open(WATCH).send(create_request={**ALL, "start_revision": base + 1, "prev_kv": True})
            found = []
            while len(found) < 5:
                found += stream.receive().get("events", [])
            return found
        self.assertEqual(events(target), events(source))
        stream = target.open(WATCH).send(create_request={**ALL, "start_revision": base})
        self.assertEqual([stream.receive().get("compact_revision") for _ in range(2)], [None, base + 1])
        with self.assertRaisesRegex(Status, "compacted"):
            target.call(RANGE, key=b"a", revision=base - 1)
        self.assertEqual(target.call(PUT, key=b"a")["header"]["revision"], revision + 1)

    def test_the_copy_survives_writes_compactions_and_huge_revisions(self):
        etcd, source = self.start_etcd()
        put_many(source, b"k", 9000)
        node = self.enterContext(single_node())
        numbers = itertools.count()

        def change():
            source.call(DELETE, key=b"k%d" % (next(numbers) * 977 % 9000))
            source.call(PUT, key=b"k%d" % (next(numbers) * 983 % 9000), value=b"changed")
            with contextlib.suppress(Status): # that is compacted already
                source.call(COMPACT, revision=revision_of(node))
        with interfering(etcd, change) as busy:
            follower = self.follow(busy, node)
            self.read_until(follower, "following etcd")
        follower.kill()
        follower = self.follow(etcd, node)
        self.read_until(follower, "following etcd")
        source.call(DELETE, key=b"k2", range_end=b"k5")
        self.wait_level(node, source)
        source.call(PUT, key=b"k3")
        self.wait_level(node, source)
        self.check(holdfast(*importing(etcd, node)), 0, "continuing the copy")
        self.assertEqual(contents(self.connect(node.url)), contents(source))

    def test_it_starts_over_if_etcd_has_compacted_what_it_has_missed(self):
        etcd, source = self.start_etcd()
        put_many(source, b"k", 2500)
        node = self.enterContext(single_node())
        follower = self.follow(etcd, node)
        self.read_until(follower, "following etcd")
        follower.kill()
        follower.wait()
        source.call(DELETE, key=b"k1")
        source.call(COMPACT, revision=source.call(PUT, key=b"new")["header"]["revision"], physical=True)
        self.check(holdfast(*importing(etcd, node)), 0, "starting over")
        self.assertEqual(contents(self.connect(node.url)), contents(source))
        node.stop()
        self.check(holdfast("doctor", f"--data-dir={node.data}"), 0)

    def test_there_is_no_cut_over_while_etcd_is_written_to_and_the_import_can_be_aborted(self):
        etcd, source = self.start_etcd()
        source.call(GRANT, ID=7, TTL=5000)
        source.call(PUT, key=b"a", lease=7)
        node = self.enterContext(single_node())
        with interfering(etcd, lambda: source.call(PUT, key=b"b")) as busy:
            self.check(holdfast(*importing(busy, node)), 4, "etcd is still being written to")
        self.assertEqual(node.get("a").code(), "importing")
        self.assertIn("importing", node.status()["alarms"])
        self.assertIn("alarm importing: an import", holdfast("doctor", f"--endpoints={node.url}", "--timeout=60s").stdout)
        self.check(holdfast(*importing(etcd, node), "--back"), 3, "the cluster at")
        abort = ["etcd-import", "--abort", f"--endpoints={node.url}", "--timeout=60s"]
        self.check(holdfast(*abort), 0, "the cluster is empty")
        self.assertNotIn("importing", node.status()["alarms"])
        self.assertEqual(contents(self.connect(node.url))[1], [])
        self.check(holdfast(*abort), 1, "no import is under way", "cannot be aborted")
        self.assertNotIn("refuses clients", holdfast("etcd-import", "--abort", f"--endpoints={etcd.url}",
                                                     "--timeout=1s").stderr)
        self.check(holdfast(*importing(self.start_etcd()[0], node)), 1, "ahead of etcd")
        self.check(holdfast(*importing(etcd, node)), 0, "imported 2 keys and 1 lease,")

    def test_the_way_back_keeps_values_and_leases_and_no_revision_goes_down(self):
        etcd, theirs = self.start_etcd("--max-txn-ops=128")
        node = self.enterContext(single_node())
        ours = self.connect(node.url)
        for lease in 7, 8:
            ours.call(GRANT, ID=lease, TTL=5000)
        put_many(ours, b"k", 300)
        for key in b"a", b"b":
            ours.call(PUT, key=key, value=os.urandom(1 << 20), lease=7)
        revision, kvs = contents(ours)
        back = [*importing(etcd, node), "--back"]
        self.check(holdfast(*back), 1, "--bump-revision") # which etcd 3.4.23 lacks
        while theirs.call(PUT, key=b"x")["header"]["revision"] < revision:
            pass
        self.check(holdfast(*back), 1, "must have no keys", "--from-key")
        theirs.call(DELETE, key=b"x")
        self.check(holdfast(*back), 0, "put 302 keys")
        copied = contents(theirs)[1]
        self.assertEqual(*([(kv["key"], kv["value"], kv.get("lease")) for kv in side] for side in (copied, kvs)))
        self.assertGreater(min(kv["create_revision"] for kv in copied), revision)
        self.assertEqual([theirs.call(TIME_TO_LIVE, ID=i)["grantedTTL"] for i in (7, 8)], [5000, 5000])

    def test_no_lease_expires_before_the_cut_over(self):
        node = self.enterContext(single_node())

        def step(action, items=b""): # see src/wire/command/command_import.c
            command = struct.pack("<BB6xQQQ", 18, action, 1, 0, 1) + items
            body = json.dumps({"step_b64": base64.b64encode(command).decode()})
            return node.request("POST", "/import", body, {}, 120).json()["contents"]
        begin, append, set_leases, finish = 1, 4, 6, 7
        step(begin)
        step(set_leases, struct.pack("<QQ", 7, 1000))
        time.sleep(1.5)
        self.assertEqual((step(append), step(finish)), (1, 1))
        target = self.connect(node.url)
        wait_for("it expires", lambda: target.call(TIME_TO_LIVE, ID=7).get("TTL") == -1, 60)

    def test_what_exceeds_a_limit_is_named(self):
        etcd, source = self.start_etcd("--max-request-bytes=3000000")
        self.check(holdfast("etcd-import", "--dry-run", etcd.url), 0, "has 0 keys")
        source.call(PUT, key=b"big", value=b"x" * 2_000_000)
        source.call(PUT, key=b"l" * 8192)
        source.call(PUT, key=b"k" * 8193)
        self.check(holdfast("etcd-import", "--dry-run", etcd.url), 1, "has 8193 bytes")
        source.call(DELETE, key=b"k" * 8193)
        self.check(holdfast("etcd-import", "--dry-run", etcd.url), 0, "--max-request-size")
        for flags, status, text in ([], 4, "--max-request-size"), (["--max-request-size=2MiB"], 0, "imported 2 keys"):
            with single_node(*flags) as node:
                self.check(holdfast(*importing(etcd, node)), status, text)

    def test_the_import_works_with_tls_and_credentials(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.check(holdfast("cert", "init", folder), 0)
        self.check(holdfast("cert", "issue", f"--dir={folder}", "a", "127.0.0.1"), 0)
        ca, cert, key, secret = (f"{folder}/{name}" for name in ("ca.crt", "a.crt", "a.key", "s"))
        self.check(holdfast("keygen", secret), 0)
        password = pathlib.Path(secret).read_text("ascii").strip()
        url = self.enterContext(real_etcd(f"--cert-file={cert}", f"--key-file={key}",
                                          f"--trusted-ca-file={ca}", "--client-cert-auth", # as kubeadm does
                                          "--enable-grpc-gateway=false", scheme="https"))
        etcd = Etcdctl(url, f"--cacert={ca}", f"--cert={cert}", f"--key={key}").wait_ready()
        etcd("put", "a", "1")
        command = ["etcd-import", "--dry-run", url, f"--etcd-cacert={ca}"]
        own = [f"--etcd-cert={cert}", f"--etcd-key={key}"]
        self.check(holdfast(*command[:-1], *own), 3, "certificate")
        self.check(holdfast(*command), 3)
        self.check(holdfast(*command, *own), 0, "has 1 key ")

        etcd = self.start_etcd()[0]
        for words in "put a 1", f"user add root:{password}", "auth enable":
            etcd(*words.split())
        with Cluster(1, f"--tls-cert={cert}", f"--tls-key={key}", "--auth",
                     f"--root-token-file={secret}") as cluster:
            ours = [f"--endpoints=https://{cluster.nodes[0].http_addr}", f"--cacert={ca}",
                    f"--token-file={secret}", "--timeout=60s"]
            wait_for("the node serves", lambda: holdfast("list", *ours).returncode == 0, 60)
            self.check(holdfast("etcd-import", etcd.url, *ours), 3, "user name is empty")
            self.check(holdfast("etcd-import", etcd.url, *ours, "--etcd-user=root",
                                f"--etcd-password-file={secret}"), 0, "imported 1 key ")
            self.check(holdfast("get", "a", *ours), 0, "1")


if __name__ == "__main__":
    main()
