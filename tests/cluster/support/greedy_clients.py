"""Clients in large numbers that ask for much and take it as they please, all in one process of their own.

    with greedy.readers(node, 400):
        ...                         they are at it"""
import contextlib
import json
import multiprocessing
import os
import select
import socket
import time
import http.client

from support.hostile import many_descriptors

BIG, SIZE = "greedy", 1 << 20


def write_big(node):
    """As well as can be: an attack may begin while the cluster has other troubles."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        node.put(BIG, os.urandom(SIZE // 2).hex().encode())


def get(target):
    return f"GET {target} HTTP/1.1\r\nHost: a\r\n\r\n".encode()


class Client:
    """One connection; opened again when it ends."""
    buffer = memoryview(bytearray(1 << 20))

    def __init__(self, crowd, request, ahead, reads):
        self.crowd, self.request, self.ahead, self.reads = crowd, request, ahead, reads
        self.socket, self.again = None, 0.0

    def open(self):
        self.socket = socket.socket()
        self.socket.setblocking(False)
        self.left = None # of the answer's body; None: its head has not come
        self.socket.connect_ex(("127.0.0.1", self.crowd.port))
        self.crowd.add(self, select.EPOLLOUT)

    def close(self):
        self.crowd.remove(self)
        self.socket.close()
        self.socket, self.again = None, time.monotonic() + 0.2

    def on_event(self, what):
        try:
            if what & select.EPOLLOUT:
                self.socket.send(self.request * self.ahead)
                self.crowd.change(self, select.EPOLLIN if self.reads else 0)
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


class Crowd:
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

    def run(self, clients, ending):
        while not ending.is_set():
            now = time.monotonic()
            for client in clients:
                if client.socket is None and now > client.again:
                    client.open()
            until = now + 0.1
            while time.monotonic() < until:
                for fd, what in self.epoll.poll(0.05):
                    if fd in self.by_fd:
                        self.by_fd[fd].on_event(what)


def crowd_process(port, n, request, ahead, reads, ending):
    many_descriptors()
    crowd = Crowd(port)
    crowd.run([Client(crowd, request, ahead, reads) for _ in range(n)], ending)


@contextlib.contextmanager
def crowd_of(node, n, request, ahead=1, reads=True):
    ending = multiprocessing.Event()
    process = multiprocessing.Process(target=crowd_process, daemon=True,
                                      args=(node.http_port, n, request, ahead, reads, ending))
    process.start()
    try:
        yield
    finally:
        ending.set()
        process.join(10)


def readers(node, n):
    """Each reads a value of 1 MiB again and again."""
    write_big(node)
    return crowd_of(node, n, get(f"/kv/{BIG}?raw"))


def unread(node, n):
    """Each asks for a value of 1 MiB a hundred times at once, and takes nothing."""
    write_big(node)
    return crowd_of(node, n, get(f"/kv/{BIG}?raw"), ahead=100, reads=False)


def batches(node, n):
    """Each sends a batch that returns 4 MiB, and takes nothing."""
    write_big(node)
    body = json.dumps({"operations": [{"type": "get", "key": BIG}] * 4})
    return crowd_of(node, n, f"POST /batch HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode(),
                    reads=False)


def waits(node, n):
    """Each waits for a revision that will not come."""
    return crowd_of(node, n, get("/kv/a?min_revision=1000000000000&timeout=60s"))
