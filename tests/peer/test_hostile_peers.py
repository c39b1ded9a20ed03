"""Garbage and replayed messages on the raft port must barely affect a well-behaved client.

HOLDFAST_HOSTILE_SECONDS: the length of each attack (2, which outlasts an election timeout).  With a sanitizer the
timeouts are longer than any attack (see ATTACKED), and the default is 1."""

import json
import multiprocessing
import os
import random
import socket
import struct
import time
import unittest

from support import ram_disk
from support.chaos_cluster import ChaosCluster, seeded
from support.cluster import HANG_S, SANITIZED, SEED, env_int, main, wait_for
from support.hostile import (
    ATTACKED,
    MIB,
    Bystander,
    dial,
    drain,
    many,
    private_bytes,
    push,
    response_statuses,
    send_raw,
)
from support.load import Load
from support.peer_protocol import (
    BODY_MAX,
    Body,
    checksum,
    damaged,
    exchange,
    handshake,
    recorded,
    shuffled_for_ever,
    streamed,
)

SECONDS = env_int("HOLDFAST_HOSTILE_SECONDS", 1 if SANITIZED else 2)
PAUSE_S = 0.001  # between replayed bodies; any faster, and the attack itself would use up the CPUs
LINES_MAX = 100  # log lines that an attack of any length may cause

setUpModule = ram_disk.use_in_module


def replay(ports, exchanges, seed, stopping):
    """Replays recorded bodies to their original receivers, in a loop."""
    connections, n = {}, 0
    for receiver, path, body in shuffled_for_ever(exchanges, seed):
        if stopping.is_set():
            for each in connections.values():
                each.close()
            return
        try:
            if receiver not in connections:
                connections[receiver] = dial(ports[receiver])
            connections[receiver].sendall(exchange(path, body))
            n += 1
            time.sleep(PAUSE_S)
            if n % 8 == 0:
                for each in connections.values():
                    each.setblocking(False)
                    try:
                        each.recv(1 << 20)
                    except BlockingIOError:
                        pass
                    each.settimeout(HANG_S)
        except OSError:
            if receiver in connections:
                connections.pop(receiver).close()


class Peers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = ChaosCluster(3, environment=ATTACKED)
        cls.folder = os.path.join(cls.cluster.directory, "recorded")
        os.mkdir(cls.folder)
        cls.cluster.network.command(f"record {cls.folder}")
        cls.cluster.start()
        cls.cluster.wait_ready()
        with Load(cls.cluster, writers=4) as load:  # produces entries, forwarded writes and reads
            load.wait_progress(200)
        cls.cluster.network.command("record")
        cls.exchanges = recorded(cls.folder)
        cls.bodies = [body for _, _, body in cls.exchanges]
        cls.bystander = Bystander(cls.cluster)
        cls.leader = cls.bystander.leader
        cls.port = cls.leader.raft_port

    @classmethod
    def tearDownClass(cls):
        cls.bystander.close()
        cls.cluster.close_and_check_logs()

    def setUp(self):
        self.lines = [len(node.log().splitlines()) for node in self.cluster.nodes]

    def tearDown(self):
        for node, before in zip(self.cluster.nodes, self.lines):
            new_lines = node.log().splitlines()[before:]
            self.assertLess(len(new_lines), LINES_MAX, f"{node.name} fills its log: {new_lines[-3:]}")
        wait_for("all members hear of each other", self.is_healthy)

    def is_healthy(self):
        for node in self.cluster.nodes:
            if node.request("GET", "/readyz").status != 200:
                return False
        members = self.leader.request("GET", "/cluster/info").json()["members"]
        return len(members) == 3 and all(each["self"] or (each["last_contact_ms"] or 9999) < 1000 for each in members)

    def watch(self, name, connections=0):
        return self.bystander.watch(self, name, SECONDS, connections)

    def test_the_recorded_peer_traffic_has_all_message_kinds(self):
        kinds = {body[76] for body in self.bodies if len(body) >= 88}
        self.assertLessEqual({1, 2, 6}, kinds, "raft messages, forwards, questions")

    def test_corrupted_bodies_are_rejected(self):
        rng = seeded(SEED, "damaged")
        with self.watch("damaged bodies"):
            until = time.monotonic() + SECONDS
            while time.monotonic() < until:
                for name, body in damaged(self.bodies, rng):
                    path = rng.choice((b"/raft/control", b"/raft/bulk"))
                    # Given an address, a node connects back to an unknown sender; it must not connect to itself.
                    address = b"Holdfast-Raft-Addr: 127.0.0.1:1\r\n" if name == "oneself" else b""
                    responses = send_raw(self.port, exchange(path, body, headers=address))
                    with self.subTest(name):
                        self.assertEqual(len(responses), 1, responses)
                        self.assertIn(
                            responses[0],
                            (200, 409)
                            if name
                            in (
                                "a body cut short",
                                "a frame of another kind",
                                "more frames than there are",
                                "bytes behind the last frame",
                            )
                            else (409,),
                        )

    def test_a_forward_for_a_future_term_does_not_silence_its_sender(self):
        """A report whose kind was changed reads like this."""
        payload = struct.pack("<QI4xQ", 6 << 32 | 1, 1000, 1 << 40) + b"command"
        frame = struct.pack("<IB3x", 16 + len(payload), 2) + payload
        leader = self.own_id()
        for body in {each.sender: each for each in map(Body, self.bodies) if each.receiver == leader}.values():
            forged = body.signed(frames=checksum(frame) + frame, n_frames=1)
            self.assertEqual(send_raw(self.port, exchange(b"/raft/bulk", forged)), [200])
        for follower in self.cluster.followers():
            self.assertEqual(follower.put("forwarded", b"1").status, 200)

    def test_a_non_member_cannot_make_a_node_stop(self):
        """Only members may report a removal or replacement."""
        good = next(Body(body) for receiver, _, body in self.exchanges if Body(body).receiver == self.own_id())
        for word in "replaced", "removed":
            with socket.create_server(("127.0.0.1", 0)) as server, dial(self.port) as connection:
                server.settimeout(HANG_S)
                head = good.signed(sender=random.getrandbits(62) | 1, n_frames=0, frames=b"")
                connection.sendall(
                    exchange(
                        b"/raft/control",
                        head,
                        headers=(
                            b"Connection: Upgrade\r\nUpgrade: holdfast\r\nHoldfast-Raft-Addr: 127.0.0.1:%d\r\n"
                            % server.getsockname()[1]
                        ),
                    )
                )
                caller, _ = server.accept()
                caller.recv(4096)
                why = f"{word} by a non-member"
                body = json.dumps({"error": {"code": word, "message": why}}).encode()
                caller.sendall(b"HTTP/1.1 409 Conflict\r\nContent-Length: %d\r\n\r\n" % len(body) + body)
                wait_for("the refusal is logged", lambda: why in self.leader.log())
                caller.close()
            self.assertEqual(self.leader.put("after", b"1").status, 200)

    def own_id(self):
        return int(self.leader.status()["id"], 16)

    def test_garbage_after_a_valid_handshake_is_tolerated(self):
        """A valid handshake followed by garbage must not disturb the impersonated peer."""
        rng = seeded(SEED, "streams")
        to_leader = [body for receiver, _, body in self.exchanges if receiver == self.cluster.nodes.index(self.leader)]
        with self.watch("streams"):
            until = time.monotonic() + SECONDS
            while time.monotonic() < until:
                _, body = rng.choice(damaged(to_leader, rng))
                endings = [
                    streamed(body),
                    streamed(body)[: rng.randrange(1, 60)],
                    rng.randbytes(500),
                    b"\0" * 4000,
                    struct.pack("<I", BODY_MAX + 1),
                    streamed(rng.choice(to_leader)) * 3,
                ]
                with dial(self.port) as connection:
                    connection.sendall(handshake(b"/raft/bulk", rng.choice(to_leader)))
                    self.assertEqual(connection.recv(12), b"HTTP/1.1 101")
                    push(connection, rng.choice(endings))

    def test_a_flood_of_pings_is_tolerated(self):
        """A ping is four zero bytes, so one read may hold a quarter of a million."""
        to_leader = next(
            body for receiver, _, body in self.exchanges if receiver == self.cluster.nodes.index(self.leader)
        )
        with self.watch("pings"), dial(self.port) as connection:
            connection.sendall(handshake(b"/raft/bulk", to_leader))
            self.assertEqual(connection.recv(12), b"HTTP/1.1 101")
            for _ in range(256):
                connection.sendall(bytes(65536))

    def test_half_sent_bodies_on_peer_streams_are_tolerated(self):
        """Many streams claim to be one member, each with an almost complete large body."""
        to_leader = next(
            body for receiver, _, body in self.exchanges if receiver == self.cluster.nodes.index(self.leader)
        )
        pid, block = self.leader.process.pid, bytes(65536)
        before, peak = private_bytes(pid), 0
        with many(self.port, 40) as connections:
            for connection in connections:
                connection.sendall(handshake(b"/raft/bulk", to_leader))
                self.assertEqual(connection.recv(12), b"HTTP/1.1 101")
                connection.sendall(struct.pack("<I", BODY_MAX))
                for _ in range(BODY_MAX // len(block) - 1):
                    try:
                        connection.sendall(block)
                    except OSError:
                        break
                peak = max(peak, private_bytes(pid) - before)
        print(f"half-sent bodies: {peak / MIB:.0f} MiB")
        if not SANITIZED:
            self.assertLess(peak, 128 * MIB)

    def test_garbage_instead_of_http_is_tolerated(self):
        rng = seeded(SEED, "garbage")
        with self.watch("garbage"):
            until = time.monotonic() + SECONDS
            while time.monotonic() < until:
                data = rng.randbytes(rng.randrange(1, 3000))
                if rng.random() < 0.3:
                    data = exchange(b"/raft/bulk", data)[: rng.randrange(1, 200)]
                responses = send_raw(self.port, data)
                self.assertIn(responses, ([], [400], [409], [414], [431]), data[:40])
            for path, method, status in ((b"/kv/a", b"POST", 404), (b"/raft/bulk", b"PUT", 405)):
                data = exchange(path, b"a").replace(b"POST", method)
                self.assertEqual(send_raw(self.port, data), [status])

    def test_bodies_that_are_too_large_are_refused(self):
        block = b"x" * 65536
        with self.watch("large bodies", 40):
            with dial(self.port) as connection:
                connection.sendall(exchange(b"/raft/bulk", b"", BODY_MAX + 1))
                self.assertEqual(response_statuses(drain(connection)), [413])
            self.assertEqual(send_raw(self.port, exchange(b"/raft/bulk", block * (BODY_MAX // len(block)))), [409])
            with many(self.port, 40) as connections:  # nearly whole, and together too much
                for connection in connections:
                    push(connection, exchange(b"/raft/bulk", b"", BODY_MAX))
                for _ in range(BODY_MAX // len(block) - 1):
                    for connection in connections:
                        push(connection, block)
                time.sleep(SECONDS)

    def test_slow_and_idle_connections_are_tolerated(self):
        """The idle ones alone exceed the limit of 256, and would time out only after ten minutes."""
        with self.watch("500 connections", 500), many(self.port, 500) as connections:
            for i, connection in enumerate(connections):
                push(connection, (b"", b"", b"", b"POST /raft", exchange(b"/raft/bulk", b"", 10000))[i % 5])
            follower = self.cluster.followers()[0]
            # A peer can reconnect although anonymous connections fill the limit.
            for other in self.cluster.nodes:
                if other is not follower:
                    self.cluster.network.drop(follower, other)
                    self.cluster.network.drop(other, follower)
            wait_for(
                "a write succeeds despite the connections",
                lambda: follower.put("through", b"1", "?timeout=1s").status == 200,
            )
            wait_for("the peers have reconnected", self.is_healthy)

    def test_replayed_peer_messages_are_tolerated(self):
        """Messages replayed in any order under load neither lose nor duplicate a write."""
        ports = [node.raft_port for node in self.cluster.nodes]
        stopping = multiprocessing.Event()
        replayers = [
            multiprocessing.Process(target=replay, daemon=True, args=(ports, self.exchanges, SEED + i, stopping))
            for i in range(2)
        ]
        counts = {f"counter{i}": 0 for i in range(4)}
        for each in replayers:
            each.start()
        try:
            with self.watch("replayed bodies", 6), Load(self.cluster, writers=3) as load:
                until = time.monotonic() + SECONDS * 2
                while time.monotonic() < until or min(counts.values()) < 10:
                    key = random.choice(list(counts))
                    counts[key] += 1
                    response = self.cluster.nodes[counts[key] % 3].put(key, b"%d" % counts[key])
                    self.assertEqual(response.status, 200, response)
                    self.assertEqual(response.json()["version"], counts[key], "each write is done once")
                load.wait_progress(20)
                print(f"replayed bodies: {len(self.exchanges)} recorded, {sum(counts.values())} counted")
        finally:
            stopping.set()
            for each in replayers:
                each.join(HANG_S)
        load.verify(self)
        for key, n in counts.items():
            self.assertEqual(self.leader.get(key, "").json()["version"], n, "and nothing else writes")


if __name__ == "__main__":
    main()
