"""Responses and revisions that are larger than the memory a node spends on them.

Only the plain build can measure memory.  With a sanitizer, smaller amounts reach the same code."""

import base64
import http.client
import json
import random

from support import grpc_client as g
from support import ram_disk
from support.cluster import HANG_S, SANITIZED, VERY_PATIENT, SharedCluster, main
from support.etcd_channels import WithChannels, under
from support.hostile import MIB, private_bytes

NARROW = 65535  # the window of a client that has stopped reading
# More than the kernel buffers for a client of the gateway that has stopped reading.
UNBUFFERED_MB = 8
RESPONSE_MB = UNBUFFERED_MB if SANITIZED else 20

setUpModule = ram_disk.use_in_module


def put_all(channel, items, **fields):
    """Writes (key, value) pairs, in as few revisions as fit."""
    puts, size = [], 0
    for key, value in items:
        if len(puts) == 1000 or size + len(key) + len(value) > MIB:
            channel.call(g.TXN, success=puts)
            puts, size = [], 0
        puts.append({"request_put": {"key": key, "value": value, **fields}})
        size += len(key) + len(value)
    return channel.call(g.TXN, success=puts)["header"]["revision"]


def fill(channel, prefix, n, size, **fields):
    items = [(b"%s/%07d" % (prefix, i), random.randbytes(size)) for i in range(n)]
    put_all(channel, items, **fields)
    return items


def pairs(kvs):
    return [(kv["key"], kv.get("value", b"")) for kv in kvs]


def json_pairs(kvs):
    return [(base64.b64decode(kv["key"]), base64.b64decode(kv["value"])) for kv in kvs]


def json_range(prefix):
    return {name: base64.b64encode(key).decode() for name, key in under(prefix).items()}


def begun(stream):
    """Waits for the first bytes of the next message."""
    while not stream.input and stream.status is None:
        stream.channel.read_frame()
    return stream


def widened(stream):
    stream.widen()
    return stream


class Streaming(WithChannels):
    def assert_same(self, got, wanted):
        """Without assertEqual's diff, which would take minutes."""
        self.assertEqual(len(got), len(wanted))
        self.assertIsNone(next((i for i, each in enumerate(got) if each != wanted[i]), None), "the first difference")

    def assert_grew_less(self, before, limit):
        if not SANITIZED:
            self.assertLess(private_bytes(self.cluster.nodes[0].process.pid) - before, limit)

    def heap(self):
        return private_bytes(self.cluster.nodes[0].process.pid)

    def post(self, path, body):
        """The gateway's response, of which nothing is read yet."""
        connection = http.client.HTTPConnection("127.0.0.1", self.cluster.nodes[0].http_port, timeout=HANG_S)
        self.addCleanup(connection.close)
        connection.request("POST", path, json.dumps(body))
        return connection.getresponse()


class OneNode(Streaming, SharedCluster):
    NODES = 1
    ENVIRONMENT = VERY_PATIENT

    def test_many_slow_clients_get_a_large_range_in_little_memory(self):
        n_streams, n_gateway = (8, 2) if SANITIZED else (40, 10)
        items = fill(self.connect(), b"list", 5 * RESPONSE_MB, 200_000)
        before = self.heap()
        streams = [begun(self.connect(window=NARROW).start(g.RANGE, **under(b"list"))) for _ in range(n_streams)]
        gateway = [self.post("/v3/kv/range", json_range(b"list")) for _ in range(n_gateway)]
        self.assert_grew_less(before, 64 * MIB)  # of 1,000 MB that are due
        self.connect().call(g.DELETE, **under(b"list"))
        for stream in streams[1::4]:
            stream.channel.close()
        for stream in streams[2::4]:
            stream.cancel()
        for response in gateway[1:]:
            response.close()
        for stream in streams[::8]:
            response = widened(stream).receive()
            self.assert_same(pairs(response["kvs"]), items)
            self.assertEqual((response["count"], response.get("more")), (len(items), None))
            self.assert_ends(stream, 0, "")
        self.assert_same(json_pairs(json.load(gateway[0])["kvs"]), items)

    def test_a_large_revision_reaches_slow_watchers_whole_and_in_little_memory(self):
        channel = self.connect()
        items = fill(channel, b"gone", 100 * RESPONSE_MB, 10_000)
        request = {**under(b"gone"), "prev_kv": 1}
        shared = self.watch(
            self.connect(window=NARROW),
            request,
            {**request, "fragment": 1},
            {"key": b"gone/0000500"},
            {**request, "filters": [1]},
        )
        others = [self.watch(self.connect(window=NARROW), request) for _ in range(3 if SANITIZED else 20)]
        gateway = self.post("/v3/watch", {"create_request": {**json_range(b"gone"), "prev_kv": True}})
        gateway.readline()
        deleted = channel.call(g.DELETE, **under(b"gone"))["header"]["revision"]
        before = self.heap()
        for stream in shared, *others:
            begun(stream)
        self.assert_grew_less(before, 96 * MIB)  # of 460 MB that are due
        for stream in others:
            stream.channel.close()
        channel.call(g.PUT, key=b"gone/after")
        shared.send(create_request={"key": b"gone/after", "start_revision": deleted}).send(progress_request={}).widen()

        events, fragments, unfinished = {i: [] for i in range(5)}, 0, None
        while (response := shared.receive()).get("watch_id") != -1:
            number = response.get("watch_id", 0)
            self.assertIn(unfinished, (None, number), "fragments are consecutive")
            unfinished = number if "fragment" in response else None
            fragments += "fragment" in response
            self.assertTrue(number == 1 or unfinished is None)
            events[number].append(response.get("events", []))
        self.assertGreater(fragments, 0.75 * RESPONSE_MB)
        self.assert_same(pairs(event["prev_kv"] for event in events[0][0]), items)
        self.assert_same(sum(events[1], []), sum(events[0], []))
        self.assertEqual(
            [[event["kv"]["key"] for event in sum(events[i], [])] for i in (2, 3, 4)],
            [[b"gone/0000500"], [b"gone/after"], [b"gone/after"]],
        )
        self.assert_same(
            json_pairs(event["prev_kv"] for event in json.loads(gateway.readline())["result"]["events"]), items
        )
        self.assertEqual(len(json.loads(gateway.readline())["result"]["events"]), 1)


class WithThreads(OneNode):
    @classmethod
    def start(cls):
        cls.cluster.extra = ["--http-threads=2"]
        cls.cluster.start()


if __name__ == "__main__":
    main()
