#!/usr/bin/env python3
"""User-space instructions per request, counted by callgrind in all threads of a cluster of one node.

The node starts with 10,000 keys of 256 bytes on its disk.  It is paused while a round of requests is sent, so
each round arrives at once, and its clock stands still while it works (idle_clock.c).  So the count does not depend
on the machine's speed.  The result is the difference between a run of many rounds and a run of one.  Both end
with a shutdown, which flushes what was written."""
import argparse
import http.client
import json
import os
import random
import re
import shutil
import signal
import socket
import struct
import subprocess
import urllib.error
import urllib.request

from clusters import BenchError, Holdfast, choose, progress, run
from report import render
from rows import KEYS, fill, holdfast_batch

VALUE = b"v" * 256
# callgrind would count each byte that "rep stosb" and "rep movsb" write as an instruction.
TUNABLES = f"glibc.cpu.x86_rep_stosb_threshold={1 << 40}:glibc.cpu.x86_rep_movsb_threshold={1 << 40}"


def key():
    return b"bench-%05d" % random.randrange(KEYS)


class Rest:
    """One request in flight on each connection."""

    def __init__(self, address, clients, make, token=None):
        self.sockets = [socket.create_connection(address, timeout=120) for _ in range(clients)]
        self.make, self.headers = make, b"Host: %s:%d\r\n" % (address[0].encode(), address[1])
        if token is not None:
            self.headers += b"Authorization: Bearer %s\r\n" % token.encode()

    def send(self):
        for connection in self.sockets:
            line, body = self.make()
            more = b"Content-Type: application/json\r\nContent-Length: %d\r\n" % len(body) if body else b""
            connection.sendall(b"%s HTTP/1.1\r\n%s%s\r\n%s" % (line, self.headers, more, body))

    def receive(self):
        for connection in self.sockets:
            response = http.client.HTTPResponse(connection)
            response.begin()
            body = response.read()
            if response.status != 200:
                raise BenchError(f"a request failed: {body}")


class Grpc:
    """Streams of one connection.  As with real clients, repeated headers are indexes into HPACK's table."""
    DATA, HEADERS, SETTINGS, WINDOW_UPDATE, END_STREAM, END_HEADERS = 0, 1, 4, 8, 1, 4

    def __init__(self, address, clients, make, path):
        self.socket = socket.create_connection(address, timeout=120)
        self.input, self.clients, self.make, self.stream = self.socket.makefile("rb"), clients, make, -1
        fields = [(b":path", path), (b":authority", b"%s:%d" % (address[0].encode(), address[1])),
                  (b"content-type", b"application/grpc"), (b"user-agent", b"grpc-go/1.71.1"), (b"te", b"trailers")]
        post_http = b"\x83\x86"
        self.first = post_http + b"".join(b"\x40%c%s%c%s" % (len(n), n, len(v), v) for n, v in fields)
        self.later = post_http + bytes(0x80 | 61 + len(fields) - i for i in range(len(fields)))
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + self.frame(self.SETTINGS, 0, 0, b"") +
                            self.frame(self.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))

    @staticmethod
    def frame(kind, flags, stream, payload):
        return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload

    def send(self):
        frames = []
        for _ in range(self.clients):
            self.stream += 2
            headers, message = self.first if self.stream == 1 else self.later, self.make()
            frames += [self.frame(self.HEADERS, self.END_HEADERS, self.stream, headers),
                       self.frame(self.DATA, self.END_STREAM, self.stream, struct.pack(">BI", 0, len(message)) + message)]
        self.socket.sendall(b"".join(frames))

    def receive(self):
        ended, answered = 0, set()
        while ended < self.clients:
            size_and_kind, flags, stream = struct.unpack(">IBI", self.input.read(9))
            self.input.read(size_and_kind >> 8)
            if size_and_kind & 0xff == self.DATA:
                answered.add(stream)
            ended += size_and_kind & 0xff == self.HEADERS and flags & self.END_STREAM
        if len(answered) < self.clients:
            raise BenchError("a call ended without a response")


def rest_put():
    return b"PUT /kv/" + key(), b'{"value":"%s"}' % VALUE


def rest_get():
    return b"GET /kv/" + key(), b""


def rest_batch():
    return b"POST /batch", holdfast_batch(random.randrange(KEYS - 100)).encode()


def grpc_range():
    name = key()
    return b"\x0a%c%s" % (len(name), name)


def grpc_put():
    return grpc_range() + b"\x12\x80\x02" + VALUE


class Row:
    def __init__(self, name, title, make, *, path=None, clients=64, sets=1, token=False):
        self.name, self.title, self.make, self.path = name, title, make, path
        self.clients, self.sets, self.token = clients, sets, token


ROWS = [Row("put", "REST PUT 256 B", rest_put),
        Row("get", "REST GET", rest_get),
        Row("get-token", "REST GET with a token", rest_get, token=True),
        Row("batch", "REST batch of 100, per set", rest_batch, clients=16, sets=100),
        Row("grpc-put", "gRPC Put 256 B", grpc_put, path=b"/etcdserverpb.KV/Put"),
        Row("grpc-range", "gRPC Range of one key", grpc_range, path=b"/etcdserverpb.KV/Range")]


class CountedNode(Holdfast):
    inside, token = [], None

    def command(self, i):
        return [*self.inside, *super().command(i), "--http-threads=0"]

    def request(self, path, token, body=None):
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        with urllib.request.urlopen(urllib.request.Request(self.urls[0] + path, body, headers), timeout=60) as response:
            return json.load(response)

    def leader(self):
        try:
            return 0 if self.request("/status", self.token)["state"] == "leader" else None
        except OSError:
            return None

    def require_token(self):
        self.token = self.request("/auth/tokens", None, b'{"name":"bench","roles":["root"]}')["token"]
        subprocess.run([self.program, "keygen", "root"], cwd=self.directory, check=True, capture_output=True)
        self.flags += ["--auth", f"--root-token-file={os.path.abspath(self.directory)}/root"]

    def count(self, row, rounds, idle_clock, profile):
        """The instructions from its start to its exit."""
        self.inside = ["env", f"LD_PRELOAD={os.path.abspath(idle_clock)}", f"GLIBC_TUNABLES={TUNABLES}",
                       "valgrind", "--tool=callgrind", f"--callgrind-out-file={profile}"]
        shutil.rmtree(f"{self.directory}/data", ignore_errors=True)
        shutil.copytree(f"{self.directory}/filled", f"{self.directory}/data")
        self.start(0)
        self.await_leader()
        address = ("127.0.0.1", int(self.urls[0].rsplit(":", 1)[1]))
        client = (Grpc(address, row.clients, row.make, row.path) if row.path else
                  Rest(address, row.clients, row.make, self.token))
        for _ in range(rounds):
            self.processes[0].send_signal(signal.SIGSTOP)
            try:
                client.send()
            finally:
                self.processes[0].send_signal(signal.SIGCONT)
            client.receive()
        del client
        self.stop()
        with open(profile, encoding="utf-8") as file:
            return int(re.search(r"(?m)^summary: (\d+)", file.read())[1])


def measure(args, system, program, row):
    """Instructions per request or set; None if the program does not have the row's API."""
    random.seed(1)
    rounds = max(1, args.requests // (row.clients * row.sets))
    with CountedNode(1, args.directory, program, name=system) as node:
        fill(node)
        try:
            if row.path:
                node.request("/v3/kv/range", None, b'{"key":"YQ=="}')
            if row.token:
                node.require_token()
        except urllib.error.HTTPError:
            return None
        node.stop()
        os.rename(f"{node.directory}/data", f"{node.directory}/filled")
        profile = os.path.join(args.profiles or node.directory, f"{system}-{row.name}")
        fixed = node.count(row, 1, args.idle_clock, f"{profile}.fixed")
        total = node.count(row, 1 + rounds, args.idle_clock, f"{profile}.all")
        return (total - fixed) / (rounds * row.clients * row.sets)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--holdfast", default="./holdfast", metavar="PROGRAM")
    parser.add_argument("--against", metavar="PROGRAM", help="another build of Holdfast")
    parser.add_argument("--idle-clock", default="tests/bench/.libs/idle_clock.so", metavar="LIBRARY")
    parser.add_argument("--rows", default="*", help="patterns with commas between, of: " + " ".join(r.name for r in ROWS))
    parser.add_argument("--requests", type=int, default=3200, help="or sets, in each row")
    parser.add_argument("--profiles", metavar="DIRECTORY", help="keeps the files for callgrind_annotate there")
    parser.add_argument("--directory", default=".", help="where the data lives")
    parser.add_argument("--markdown", action="store_true")
    args = parser.parse_args()
    if shutil.which("valgrind") is None:
        raise BenchError("valgrind is missing; scripts/bench installs it")
    programs = {"holdfast": args.holdfast, **({"against": args.against} if args.against else {})}
    lines = [["instructions", *programs, *(["holdfast / against"] if args.against else [])]]
    for row in choose(ROWS, args.rows):
        progress(row.title)
        counts = [measure(args, system, program, row) for system, program in programs.items()]
        ratio = [f"{counts[0] / counts[1]:.2f}" if all(counts) else ""] if args.against else []
        lines.append([row.title, *(f"{count:,.0f}" if count else "" for count in counts), *ratio])
    print(render(lines, args.markdown))


if __name__ == "__main__":
    run("instructions", main)
