"""Records, parses and forges messages between nodes. docs/internals/PROTOCOL.md has the format."""

import ctypes
import ctypes.util
import os
import random
import struct

ENVELOPE, FRAME_HEADER = 64, 24
FORMAT_VERSION, CLUSTER_VERSION = 10, 4
BODY_MAX = 12 * 1024 * 1024
# The body of POST /cluster/members on the raft port, for a node that does not exist.
JOIN = {
    "id": "00000000deadbeef",
    "raft_addr": "127.0.0.1:1",
    "format_version": FORMAT_VERSION,
    "cluster_version": CLUSTER_VERSION,
}

xxhash = ctypes.CDLL(ctypes.util.find_library("xxhash") or "libxxhash.so.0")
xxhash.XXH3_64bits_withSeed.restype = ctypes.c_uint64
xxhash.XXH3_64bits_withSeed.argtypes = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]


def checksum(data):
    return struct.pack("<Q", xxhash.XXH3_64bits_withSeed(data, len(data), 0))


class Body:
    """An envelope and what follows it."""

    def __init__(self, data):
        (
            self.magic,
            self.format,
            self.supports,
            self.n_frames,
            self.cluster,
            self.sender,
            self.receiver,
            self.incarnation,
        ) = struct.unpack_from("<8sHHIQQQ16s", data)
        self.frames = data[ENVELOPE:]

    def signed(self, **changes):
        """The encoded body with some fields changed, and a valid checksum."""
        fields = {**vars(self), **changes}
        head = struct.pack(
            "<8sHHIQQQ16s",
            *(
                fields[name]
                for name in ("magic", "format", "supports", "n_frames", "cluster", "sender", "receiver", "incarnation")
            ),
        )
        return head + checksum(head) + fields["frames"]


def envelope(cluster, sender, receiver, incarnation, format_version=FORMAT_VERSION):
    """A body without frames."""
    head = struct.pack(
        "<8sHHIQQQ16s", b"HOLDFAST", format_version, CLUSTER_VERSION, 0, cluster, sender, receiver, incarnation
    )
    return head + checksum(head)


def exchange(path, body, length=None, headers=b""):
    return (
        b"POST %s HTTP/1.1\r\nHost: a\r\nContent-Type: application/octet-stream\r\n%s"
        b"Content-Length: %d\r\n\r\n" % (path, headers, len(body) if length is None else length)
    ) + body


def handshake(path, body):
    """The request to upgrade to a stream, on behalf of the body's sender."""
    head = Body(body).signed(n_frames=0, frames=b"")
    return exchange(path, head, headers=b"Connection: Upgrade\r\nUpgrade: holdfast\r\n")


def streamed(body):
    """A body as it is framed on an upgraded stream."""
    return struct.pack("<I", len(body)) + body


def recorded(folder, senders=None):
    """Every whole body in the files of a recording: (number of the receiver, path, body)."""
    found = []
    for name in sorted(os.listdir(folder)):
        sender, receiver, _ = map(int, name.split("-"))
        if senders is not None and sender not in senders:
            continue
        with open(os.path.join(folder, name), "rb") as file:
            head, _, data = file.read().partition(b"\r\n\r\n")
        if b"Upgrade: holdfast" not in head:
            continue
        path, data = head.split(b" ")[1], data[ENVELOPE:]  # after the handshake
        while len(data) >= 4:
            size = struct.unpack_from("<I", data)[0]
            if 0 < size <= len(data) - 4:
                found.append((receiver, path, data[4 : 4 + size]))
            data = data[4 + size :]
    return found


def damaged(bodies, rng):
    """(name, bytes) of invalid bodies derived from valid ones."""
    body = Body(rng.choice([each for each in bodies if len(each) > ENVELOPE + FRAME_HEADER]))
    good = body.signed()
    at = rng.randrange(len(good))
    frame = body.frames

    def framed(**fields):
        size = fields.get("size", struct.unpack_from("<I", frame, 8)[0])
        kind = fields.get("kind", frame[12])
        rest = struct.pack("<IB", size, kind) + frame[13:]
        return body.signed(frames=checksum(rest) + rest, n_frames=1)

    return [
        ("random bytes", rng.randbytes(rng.randrange(1, 2000))),
        ("nothing", b""),
        ("a body cut short", good[:at]),
        ("bytes behind the last frame", good + rng.randbytes(50)),
        ("a flipped bit", good[:at] + bytes([good[at] ^ 1 << rng.randrange(8)]) + good[at + 1 :]),
        ("another magic", body.signed(magic=b"HOLDSLOW")),
        ("another format version", body.signed(format=1)),
        ("too low a cluster version", body.signed(supports=0)),
        ("another cluster", body.signed(cluster=body.cluster ^ 1)),
        ("another incarnation", body.signed(incarnation=rng.randbytes(16))),
        ("a non-member", body.signed(sender=rng.getrandbits(64))),
        ("oneself", body.signed(sender=body.receiver)),
        ("another receiver", body.signed(receiver=body.sender)),
        ("sender 0", body.signed(sender=0)),
        ("more frames than there are", body.signed(n_frames=1000)),
        ("more frames than there can be", body.signed(n_frames=0xFFFFFFFF)),
        ("a huge frame", framed(size=0xFFFFFFFF)),
        ("a tiny frame", framed(size=rng.randrange(FRAME_HEADER))),
        ("an unknown frame", framed(kind=rng.randrange(40, 256))),
        ("a frame of another kind", framed(kind=rng.randrange(1, 12))),
    ]


def shuffled_for_ever(exchanges, seed):
    rng = random.Random(seed)
    while True:
        for receiver, path, body in rng.sample(exchanges, len(exchanges)):
            yield receiver, path, body
