"""All that differs between the two clients: sockets, waiting, and background work.

The rest of the package is written once, as coroutines over `Io`. Those of `BlockingIo` block
instead of suspending, so `run` can execute any of it without an event loop.
"""
from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
import threading
import time
from typing import Any, Coroutine, Protocol, TypeVar

T = TypeVar("T")
_READ_SIZE = 65536


def now() -> float:
    """Monotonic seconds. Leases also run out while this machine is suspended."""
    if hasattr(time, "CLOCK_BOOTTIME"):
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


def _left(deadline: float) -> float:
    return max(deadline - now(), 0.001)


def _socket_timeout(deadline: float) -> float:
    """A lease's renewal may have years, but sockets count milliseconds in 32 bits."""
    return min(_left(deadline), 86400.0)


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise RuntimeError("a coroutine of the blocking client suspended")


class Stream(Protocol):
    """Failures are OSError. A `receive` that ends with TimeoutError loses no bytes."""
    async def send(self, data: bytes, deadline: float) -> None: ...
    async def receive(self, deadline: float) -> bytes: ...
    def close(self) -> None: ...


class Flag(Protocol):
    def set(self) -> None: ...
    def is_set(self) -> bool: ...
    async def wait_until(self, deadline: float) -> None: ...


class Io(Protocol):
    async def connect(self, host: str, port: int, tls: ssl.SSLContext | None,
                      deadline: float) -> Stream: ...
    def flag(self) -> Flag: ...
    def spawn(self, work: Coroutine[Any, Any, None]) -> None: ...


class _BlockingStream:
    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock

    async def send(self, data: bytes, deadline: float) -> None:
        self._socket.settimeout(_socket_timeout(deadline))
        self._socket.sendall(data)

    async def receive(self, deadline: float) -> bytes:
        self._socket.settimeout(_socket_timeout(deadline))
        return self._socket.recv(_READ_SIZE)

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)  # wakes a thread that is receiving
        self._socket.close()


class _BlockingFlag(threading.Event):
    async def wait_until(self, deadline: float) -> None:
        self.wait(_left(deadline))


class BlockingIo:
    async def connect(self, host: str, port: int, tls: ssl.SSLContext | None,
                      deadline: float) -> Stream:
        sock = socket.create_connection((host, port), _socket_timeout(deadline))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return _BlockingStream(tls.wrap_socket(sock, server_hostname=host) if tls else sock)

    def flag(self) -> Flag:
        return _BlockingFlag()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        threading.Thread(target=run, args=[work], name="holdfast", daemon=True).start()


async def _until(deadline: float, work: Coroutine[Any, Any, T]) -> T:
    """Like asyncio.wait_for, which before Python 3.12 can swallow a cancellation."""
    task = asyncio.ensure_future(work)
    try:
        await asyncio.wait([task], timeout=_left(deadline))
    finally:
        if task.cancel():
            await asyncio.wait([task])
    if task.cancelled():
        raise TimeoutError("timed out")
    return task.result()


class _AsyncStream:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    async def send(self, data: bytes, deadline: float) -> None:
        if self._writer.is_closing():
            raise ConnectionError("the connection was closed")
        self._writer.write(data)  # one request at a time: waiting for the response drains it

    async def receive(self, deadline: float) -> bytes:
        return await _until(deadline, self._reader.read(_READ_SIZE))

    def close(self) -> None:
        self._writer.transport.abort()


class _AsyncFlag(asyncio.Event):
    async def wait_until(self, deadline: float) -> None:
        with contextlib.suppress(TimeoutError):
            await _until(deadline, self.wait())


class AsyncIo:
    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()  # the loop keeps only weak references

    async def connect(self, host: str, port: int, tls: ssl.SSLContext | None,
                      deadline: float) -> Stream:
        return _AsyncStream(*await _until(deadline, asyncio.open_connection(host, port, ssl=tls)))

    def flag(self) -> Flag:
        return _AsyncFlag()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
