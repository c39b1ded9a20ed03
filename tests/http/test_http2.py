#!/usr/bin/env python3
"""REST and etcd's gateway over HTTP/2, which proxies use for everything once they have chosen it for gRPC."""

import contextlib
import json
import os
import socket
import ssl
import struct
import unittest

from support import grpc_client as g
from support import ram_disk
from support.cluster import Cluster, main, metrics, series, wait_for
from support.secure_cluster import SecureCluster

setUpModule = ram_disk.use_in_module


def begin(channel, method, path, **headers):
    return channel.open(g.PUT._replace(path=path), **{":method": method, "content-type": None, **headers})


def begin_with_large_headers(channel, n, before=b""):
    """With `n` headers of 4 kB.  All but the first on a connection take one byte each."""
    first = b"\x40\x01x\x7f" + g.varint(4000 - 127) + b"v" * 4000 if channel.next_id == 1 else b"\xbe"
    stream = channel.streams[channel.next_id] = g.Stream(channel, None, channel.next_id)
    channel.next_id += 2
    head = g.head("/livez", {":method": "GET", "content-type": None})
    channel.write(g.HEADERS, g.END_HEADERS | g.END_STREAM, stream.id, head + before + first + b"\xbe" * (n - 1))
    return stream


def window_setting(size):
    return g.SETTINGS, 0, 0, struct.pack(">HI", 4, size)


def finish(stream):
    """The status and the body."""
    while stream.status is None:
        stream.channel.read_frame()
    return int(stream.headers[":status"]), bytes(stream.input)


def ask(channel, method, path, body=b"", **headers):
    return finish(begin(channel, method, path, **headers).send_bytes(body).end())


def read_line(stream):
    while b"\n" not in stream.input:
        assert stream.status is None, stream.status
        stream.channel.read_frame()
    line, stream.input = stream.input.split(b"\n", 1)
    return json.loads(line)


class Http2(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Cluster(1, "--http-threads=1", "--timeout=60s")).wait_ready()

    def connect(self, node=None, **options):
        channel = g.Channel(("127.0.0.1", (node or self.node).http_port), flow_control=True, **options)
        self.addCleanup(channel.close)
        return channel

    def test_one_connection_serves_rest_the_gateway_and_grpc(self):
        channel, value = self.connect(), os.urandom(300_000)
        self.assertEqual(ask(channel, "PUT", "/kv/a%20b?raw", value)[0], 200)
        self.assertEqual(channel.call(g.RANGE, key=b"a b")["kvs"][0]["value"], value)
        self.assertEqual(ask(channel, "GET", "/kv/a%20b?raw"), (200, value))
        head = begin(channel, "HEAD", "/kv/a%20b?raw").end()
        self.assertEqual((finish(head), head.headers["content-length"]), ((200, b""), "300000"))
        self.assertEqual(ask(channel, "GET", "/kv/a%20b", **{"if-none-match": head.headers["etag"]}), (304, b""))
        status, body = ask(channel, "POST", "/v3/kv/range", b'{"key":"YSBi"}')
        self.assertEqual((status, json.loads(body)["count"]), (200, "1"))

    def test_a_client_that_expects_100_continue_gets_it(self):
        stream = begin(self.connect(), "PUT", "/kv/expected?raw", expect="100-continue")
        while not stream.headers:
            stream.channel.read_frame()
        self.assertEqual(stream.headers[":status"], "100")
        self.assertEqual(finish(stream.send_bytes(b"1").end())[0], 200)

    def test_requests_are_checked_as_in_http1(self):
        channel = self.connect()
        for status, path, body, headers in [
            (400, "kv/a", b"", {}),
            (400, "/kv/%zz", b"", {}),
            (400, "/kv/a b", b"", {}),
            (400, "/kv/a", b"", {":path": None}),
            (400, "/kv/a", b"", {":authority": None}),
            (400, "/kv/a", b"", {"x": "a\r\nb: c"}),
            (400, "/kv/a?raw", b"12", {"content-length": "1"}),
            (403, "/kv/a?raw", b"", {":authority": "evil.example.org"}),
            (403, "/kv/a?raw", b"", {"origin": "https://evil.example.org"}),
            (413, "/kv/a?raw", b"", {"content-length": "1000000000"}),
            (413, "/kv/a?raw", bytes(10 << 20), {}),
        ]:
            got, text = ask(channel, "PUT", path, body, **headers)
            self.assertEqual(got, status, (path, headers, text))
            self.assertEqual(json.loads(text)["error"]["outcome"], "not_applied")
        self.assertEqual(ask(channel, "GET", "/kv/a")[0], 404)

    def test_headers_are_examined_only_up_to_the_first_fault(self):
        channel = self.connect()
        self.assertEqual(finish(begin_with_large_headers(channel, 3))[0], 200)
        self.assertEqual(finish(begin_with_large_headers(channel, 10_000))[0], 431)
        invalid, too_large = b"\x00\x01X\x01v", b"\x00\x01y\x7f" + g.varint(10_000 - 127) + b"v" * 10_000
        self.assertEqual(finish(begin_with_large_headers(channel, 1, b"\xbe" * 3 + invalid + too_large))[0], 400)

    def test_a_client_without_a_window_cannot_pile_up_refusals(self):
        with Cluster(1, "--memory=256MiB") as cluster:
            node = cluster.wait_ready()
            channel, streams = self.connect(node, window=0), []
            with contextlib.suppress(ConnectionError):  # it may be closed for exceeding its share
                for _ in range(40):
                    streams += [begin_with_large_headers(channel, 3) for _ in range(100)]
                    while not streams[-1].headers and streams[-1].status is None:
                        channel.read_frame()
            waiting = [stream for stream in streams if stream.headers.get(":status") == "429" and stream.status is None]
            self.assertLessEqual(len(waiting), 16)
            self.assertEqual(ask(self.connect(node), "GET", "/livez")[0], 200)

    def test_an_event_source_is_reset_instead_of_refused(self):
        """A browser retries after a reset, but never after a 429."""
        with Cluster(1, "--memory=256MiB") as cluster:
            channel, streams = self.connect(cluster.wait_ready(), window=0), []
            accept = b"\x00\x06accept\x11text/event-stream"
            with contextlib.suppress(ConnectionError):  # it may be closed for exceeding its share
                while all(stream.status is None for stream in streams):
                    streams += [begin_with_large_headers(channel, 3, accept) for _ in range(100)]
                    while not streams[-1].headers and streams[-1].status is None:
                        channel.read_frame()
            self.assertNotIn("429", {stream.headers.get(":status") for stream in streams})

    def test_a_slow_watcher_gets_every_event_and_delays_no_other_stream(self):
        channel = self.connect(window=1000)
        watch = begin(channel, "GET", "/watch?prefix=slow/").end()
        while not watch.headers:
            channel.read_frame()
        keys = [f"slow/{i}" for i in range(10)]
        for key in keys:
            self.assertEqual(ask(channel, "PUT", f"/kv/{key}?raw", b"v" * 50_000)[0], 200)
        watch.widen()
        seen = []
        while len(seen) < len(keys):
            seen += [event["key"] for event in read_line(watch).get("events", [])]
        self.assertEqual(seen, keys)
        wait_for("the watch is counted", lambda: series(metrics(self.node))["holdfast_watches"] == 1)
        watch.cancel()
        wait_for("the watch ends with its stream", lambda: series(metrics(self.node))["holdfast_watches"] == 0)

    def test_responses_take_turns(self):
        self.assertEqual(self.node.put("large", bytes(1_000_000)).status, 200)
        channel = self.connect(window=0)
        streams = [begin(channel, "GET", path).end() for path in ["/kv/large?raw"] * 3 + ["/livez"]]
        while not all(stream.headers for stream in streams):
            channel.read_frame()
        channel.write(*window_setting(g.WIDE))
        self.assertEqual(finish(streams.pop())[0], 200)
        self.assertLess(sum(len(stream.input) for stream in streams), 200_000)

    def test_a_burst_of_settings_is_limited(self):
        channel = self.connect()
        for _ in range(3):
            self.assertEqual(ask(channel, "GET", "/livez")[0], 200)
            channel.socket.sendall(g.frame(*window_setting(70_000)) * 8)
        self.assertEqual(ask(channel, "GET", "/livez")[0], 200)
        channel.socket.sendall(g.frame(*window_setting(70_000)) * 9)
        with self.assertRaises(ConnectionError):
            ask(channel, "GET", "/livez")

    def test_the_memory_for_an_unfinished_header_is_counted(self):
        """A few bytes that announce a long header make nghttp2 allocate the space for it."""

        def buffered():
            return series(metrics(self.node))["holdfast_http_held_bytes"]

        before, channel = buffered(), self.connect()
        channel.write(g.HEADERS, 0, 1, b"\x00\x01x\xff" + g.varint(65_000 - 127))
        wait_for("it counts against the memory limit", lambda: buffered() > before + 20_000)
        channel.close()
        wait_for("it is released", lambda: buffered() <= before)

    def test_a_backup_is_complete_and_vanishing_clients_are_tolerated(self):
        for path in "/snapshot", "/watch?prefix=", "/kv?prefix=":
            other = self.connect(window=10)
            begin(other, "GET", path).end().cancel()
            begin(other, "PUT", "/kv/half?raw").send_bytes(b"half")
            stream = begin(other, "GET", path).end()
            while not stream.headers:
                other.read_frame()
            other.close()
        channel = self.connect()

        def backup():
            stream = begin(channel, "GET", "/snapshot").end()
            return finish(stream)[0] == 200 and stream

        stream = wait_for("a backup is served", backup)
        self.assertEqual((stream.status.args[0], len(stream.input)), (0, int(stream.headers["content-length"])))
        self.assertEqual(ask(channel, "GET", "/kv/half")[0], 404)

    def test_tls_prefers_http2_and_a_stop_ends_its_watches(self):
        cluster = SecureCluster(
            1,
            lambda node: [
                f"--tls-{flag}={node.cluster.path('n.' + kind)}" for flag, kind in (("cert", "crt"), ("key", "key"))
            ],
        )
        cluster.make("cert", "init", ".")
        cluster.make("cert", "issue", "n", "127.0.0.1")
        cluster.tls = ssl.create_default_context(cafile=cluster.path("ca.crt"))
        with cluster:
            node = cluster.wait_ready()
            tls = ssl.create_default_context(cafile=cluster.path("ca.crt"))
            tls.set_alpn_protocols(["http/1.1"])
            with tls.wrap_socket(
                socket.create_connection(("127.0.0.1", node.http_port)), server_hostname="127.0.0.1"
            ) as old:
                self.assertEqual(old.selected_alpn_protocol(), "http/1.1")
            tls.set_alpn_protocols(["http/1.1", "h2"])
            channel = self.connect(node, tls=tls)
            self.assertEqual(channel.socket.selected_alpn_protocol(), "h2")
            self.assertEqual(ask(channel, "GET", "/status", **{":authority": "any.example.org"})[0], 200)
            watch = begin(channel, "GET", "/watch?prefix=").end()
            while not watch.headers:
                channel.read_frame()
            self.assertEqual(node.stop(), 0)
            self.assertIn(b"shutting_down", finish(watch)[1])


if __name__ == "__main__":
    main()
