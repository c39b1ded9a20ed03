"""A burst of TLS hellos from a stranger is served after the clients, and does not keep a member out."""

import contextlib
import os
import socket
import ssl
import struct
import unittest

from support import ram_disk
from support.cluster import PATIENT, Connection, main, wait_for
from support.hostile import descriptors, many, push
from support.secure_cluster import SecureCluster

HELLOS = 100
SO_TIMESTAMP = 29  # Linux; Python does not export it

setUpModule = ram_disk.use_in_module


def expensive_hello():
    """A hello that chooses P-384, the slowest curve in OpenSSL 3.0."""
    context, sent = ssl.create_default_context(), ssl.MemoryBIO()
    context.set_ecdh_curve("secp384r1")
    try:
        context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost").do_handshake()
    except ssl.SSLWantReadError:
        pass
    return sent.read()


def answered_at(connection):
    """Waits for an answer, and returns the time at which the kernel received it.  None: the connection ended."""
    try:
        data, stamps, _, _ = connection.recvmsg(1, 64)
    except ConnectionResetError:
        return None
    return struct.unpack("ll", stamps[0][2]) if data else None


def certificates(node):
    path = node.cluster.path
    return [
        f"--peer-cert={path('node.crt')}",
        f"--peer-key={path('node.key')}",
        f"--peer-ca={path('ca.crt')}",
        f"--tls-cert={path('node.crt')}",
        f"--tls-key={path('node.key')}",
        "--optional=client-tls",
    ]


class HelloFlood(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = SecureCluster(2, certificates, "--http-threads=0", environment=PATIENT)
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.make("cert", "init", ".")
        cls.cluster.make("cert", "issue", "node", "127.0.0.1")
        cls.cluster.start()

    def check_client_goes_first(self, node, port):
        """The node is paused while the hellos and then a request arrive, so the order is certain."""
        client, hello = Connection(node.http_port), expensive_hello()
        self.addCleanup(client.close)
        client.http.connect()
        client.http.sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMP, 1)
        wait_for("earlier strangers are gone", lambda: descriptors(node.process.pid) < HELLOS)
        with many(port, HELLOS) as strangers:
            wait_for("the strangers are accepted", lambda: descriptors(node.process.pid) > HELLOS)
            for stranger in strangers:
                stranger.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMP, 1)
                stranger.sendall(hello[:1])  # where TLS is optional, the first byte starts the handshake
            self.assertEqual(client.request("GET", "/livez").status, 200)
            node.pause()
            wait_for("it is paused", node.may_hang)
            for stranger in strangers:
                stranger.sendall(hello[1:])
            client.http.request("GET", "/livez")
            node.resume()
            client_time = answered_at(client.http.sock)
            times = list(filter(None, map(answered_at, strangers)))  # the last ones may time out in the queue
            self.assertTrue(times, "hellos are answered")
            earlier = sum(each < client_time for each in times)
            self.assertLess(earlier, HELLOS // 4, "hellos that were answered before the client's request")

    def test_a_hello_is_not_answered_after_its_client_has_given_up(self):
        node, hello = self.cluster.wait_ready(), expensive_hello()
        for port in node.http_port, node.raft_port:
            with many(port, 2) as (gone, waiting):
                node.pause()
                os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
                for client in gone, waiting:
                    client.sendall(hello)
                gone.shutdown(socket.SHUT_WR)
                node.resume()
                self.assertTrue(waiting.recv(1))
                with contextlib.suppress(ConnectionResetError):
                    self.assertEqual(gone.recv(1), b"")

    def test_a_client_goes_before_hellos_on_the_raft_port(self):
        leader = self.cluster.wait_ready()
        self.check_client_goes_first(leader, leader.raft_port)

    def test_a_client_goes_before_hellos_on_the_client_port(self):
        leader = self.cluster.wait_ready()
        self.check_client_goes_first(leader, leader.http_port)

    def test_a_member_connects_while_hellos_exceed_the_limit_of_connections(self):
        leader, hello = self.cluster.wait_ready(), expensive_hello()
        (follower,) = self.cluster.followers()
        follower.kill()
        with many(leader.raft_port, 300) as strangers:
            for stranger in strangers:
                push(stranger, hello)  # it may have been evicted already
            follower.start()
            self.cluster.wait_ready()
            self.assertEqual(follower.put("after", b"1").status, 200)


if __name__ == "__main__":
    main()
