"""Many clients that request large responses and read them fast or never. They share one separate process.

with greedy_clients.readers(node, 400):
    ...                         the clients are running"""

import contextlib
import http.client
import json
import multiprocessing
import os
import select
import socket
import time

from support.cluster import HANG_S
from support.hostile import affordable

BIG, SIZE = "greedy", 1 << 20


def write_big(node):
    """Best effort: another fault may be active."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        node.put(BIG, os.urandom(SIZE // 2).hex().encode())


def get(target):
    return f"GET {target} HTTP/1.1\r\nHost: a\r\n\r\n".encode()


class Client:
    """One connection; opened again when it ends."""

    buffer = memoryview(bytearray(1 << 20))

    def __init__(self, pool, request, pipelined, reads):
        self.pool, self.request, self.pipelined, self.reads = pool, request, pipelined, reads
        self.socket, self.retry_at = None, 0.0

    def open(self):
        self.socket = socket.socket()
        self.socket.setblocking(False)
        self.left = None  # bytes of the response body; None until the headers arrive
        self.socket.connect_ex(("127.0.0.1", self.pool.port))
        self.pool.add(self, select.EPOLLOUT)

    def close(self):
        self.pool.remove(self)
        self.socket.close()
        self.socket, self.retry_at = None, time.monotonic() + 0.2

    def on_event(self, what):
        try:
            if what & select.EPOLLOUT:
                self.socket.send(self.request * self.pipelined)
                self.pool.change(self, select.EPOLLIN if self.reads else 0)
            elif what & select.EPOLLIN:
                self.read()
            else:
                self.close()
        except BlockingIOError:
            pass
        except OSError:
            self.close()

    def read(self):
        n = self.socket.recv_into(self.buffer)
        if n == 0:
            self.close()
            return
        if self.left is None:
            head, _, _ = bytes(self.buffer[:2048]).partition(b"\r\n\r\n")
            self.left = len(head) + 4 + int(head.lower().partition(b"content-length: ")[2].split(b"\r")[0])
        self.left -= n
        if self.left <= 0:
            self.left = None
            self.socket.send(self.request)


class ClientPool:
    def __init__(self, port):
        self.port, self.epoll, self.by_fd = port, select.epoll(), {}

    def add(self, client, events):
        self.by_fd[client.socket.fileno()] = client
        self.epoll.register(client.socket, events)

    def change(self, client, events):
        self.epoll.modify(client.socket, events)

    def remove(self, client):
        del self.by_fd[client.socket.fileno()]
        self.epoll.unregister(client.socket)

    def run(self, clients, stopping):
        while not stopping.is_set():
            now = time.monotonic()
            for client in clients:
                if client.socket is None and now > client.retry_at:
                    client.open()
            until = now + 0.1
            while time.monotonic() < until:
                for fd, what in self.epoll.poll(0.05):
                    if fd in self.by_fd:
                        self.by_fd[fd].on_event(what)


def run_pool(port, n, request, pipelined, reads, stopping):
    pool = ClientPool(port)
    pool.run([Client(pool, request, pipelined, reads) for _ in range(affordable(n))], stopping)


@contextlib.contextmanager
def pool_of(node, n, request, pipelined=1, reads=True):
    stopping = multiprocessing.Event()
    process = multiprocessing.Process(
        target=run_pool, daemon=True, args=(node.http_port, n, request, pipelined, reads, stopping)
    )
    process.start()
    try:
        yield
    finally:
        stopping.set()
        process.join(HANG_S)


def readers(node, n):
    """Each reads a value of 1 MiB again and again."""
    write_big(node)
    return pool_of(node, n, get(f"/kv/{BIG}?raw"))


def unread(node, n):
    """Each pipelines 100 reads of 1 MiB, and never reads a response."""
    write_big(node)
    return pool_of(node, n, get(f"/kv/{BIG}?raw"), pipelined=100, reads=False)


def batches(node, n):
    """Each sends a batch that returns 4 MiB, and never reads the response."""
    write_big(node)
    body = json.dumps({"operations": [{"type": "get", "key": BIG}] * 4})
    return pool_of(
        node, n, f"POST /batch HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode(), reads=False
    )


def waits(node, n):
    """Each waits for a revision that is never reached."""
    return pool_of(node, n, get("/kv/a?min_revision=1000000000000&timeout=60s"))
