"""A base class for tests that call etcd's API by gRPC."""

import unittest

from support import grpc_client as g


class WithChannels(unittest.TestCase):
    def connect(self, node=None, **options):
        channel = g.Channel(("127.0.0.1", (node or self.cluster.nodes[0]).http_port), **options)
        self.addCleanup(channel.close)
        return channel

    def assert_ends(self, stream, code, text):
        with self.assertRaises(g.Status) as ended:
            stream.receive()
        self.assertEqual(ended.exception.args[0], code, ended.exception)
        self.assertIn(text, ended.exception.args[1])

    def watch(self, channel, *requests, **metadata):
        stream = channel.open(g.WATCH, **metadata)
        for request in requests:
            self.assertTrue(stream.send(create_request=request).receive()["created"])
        return stream


def under(prefix):
    return {"key": prefix + b"/", "range_end": prefix + b"0"}
