"""All that differs between the two clients: sockets, waiting, and background work.

The rest of the package is written once, as coroutines over `Io`. Those of `BlockingIo` block
instead of suspending, so `run` can execute any of it without an event loop.
"""
from __future__ import annotations

import asyncio
import contextlib
import selectors
import socket
import ssl
import threading
import time
from typing import Any, Callable, Coroutine, Protocol, TypeVar

from . import _fork

T = TypeVar("T")
PROBE_S = 10  # an idle connection is probed this often
_READ_SIZE = 65536
_Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)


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


def _set_options(sock: socket.socket) -> None:
    """Keeps a firewall from forgetting the connection, and ends it once the node's machine has been
    silent for three times PROBE_S. An option that the system lacks is skipped."""
    options = {"TCP_NODELAY": 1, "TCP_KEEPIDLE": PROBE_S, "TCP_KEEPALIVE": PROBE_S,  # macOS's name
               "TCP_KEEPINTVL": 1, "TCP_KEEPCNT": 2 * PROBE_S, "TCP_USER_TIMEOUT": 3000 * PROBE_S}
    for name, value in options.items():
        with contextlib.suppress(AttributeError, OSError):
            sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise RuntimeError("a coroutine of the blocking client suspended")


class Stream(Protocol):
    """Failures are OSError. A `receive` that ends with TimeoutError loses no bytes.

    In a forked child, `close` leaves the parent's connection alone.
    """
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
        self._socket, self._process = sock, _fork.this_process()
        _fork.streams.add(self)

    def fileno(self) -> int:
        return self._socket.fileno()

    async def send(self, data: bytes, deadline: float) -> None:
        self._socket.settimeout(_socket_timeout(deadline))
        self._socket.sendall(data)

    async def receive(self, deadline: float) -> bytes:
        self._socket.settimeout(_socket_timeout(deadline))
        return self._socket.recv(_READ_SIZE)

    def close(self) -> None:
        if self._process != _fork.this_process():
            return
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)  # wakes a thread that is receiving
        self._socket.close()


class _BlockingTlsStream(_BlockingStream):
    """Waits outside of OpenSSL, because a fork waits for each call of it."""

    def __init__(self, sock: socket.socket, tls: ssl.SSLContext, host: str) -> None:
        sock.setblocking(False)
        with _fork.in_tls:
            self._tls = tls.wrap_socket(sock, server_hostname=host, do_handshake_on_connect=False)
        super().__init__(self._tls)

    def _complete(self, step: Callable[[], T], deadline: float) -> T:
        while True:
            try:
                with _fork.in_tls:
                    return step()
            except ssl.SSLWantReadError:
                event = selectors.EVENT_READ
            except ssl.SSLWantWriteError:
                event = selectors.EVENT_WRITE
            with _Selector() as selector:
                selector.register(self._tls, event)
                if not selector.select(_socket_timeout(deadline)):
                    raise TimeoutError("timed out")

    def handshake(self, deadline: float) -> Stream:
        try:
            self._complete(self._tls.do_handshake, deadline)
        except BaseException:
            self.close()
            raise
        return self

    async def send(self, data: bytes, deadline: float) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self._complete(lambda: self._tls.send(rest), deadline):]

    async def receive(self, deadline: float) -> bytes:
        return self._complete(lambda: self._tls.recv(_READ_SIZE), deadline)


class _BlockingFlag(threading.Event):
    async def wait_until(self, deadline: float) -> None:
        self.wait(_left(deadline))


class BlockingIo:
    async def connect(self, host: str, port: int, tls: ssl.SSLContext | None,
                      deadline: float) -> Stream:
        sock = socket.create_connection((host, port), _socket_timeout(deadline))
        _set_options(sock)
        if tls is None:
            return _BlockingStream(sock)
        return _BlockingTlsStream(sock, tls, host).handshake(deadline)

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
        self._reader, self._writer, self._process = reader, writer, _fork.this_process()
        self._socket = writer.get_extra_info("socket")
        if self._socket and not writer.is_closing():
            _set_options(self._socket)
        _fork.streams.add(self)

    def fileno(self) -> int:
        return int(self._socket.fileno()) if self._socket else -1

    async def send(self, data: bytes, deadline: float) -> None:
        if self._writer.is_closing():
            raise ConnectionError("the connection was closed")
        self._writer.write(data)  # one request at a time: waiting for the response drains it

    async def receive(self, deadline: float) -> bytes:
        if problem := self._reader.exception():  # the kernel's timeout is a TimeoutError, too
            raise ConnectionError(str(problem))
        return await _until(deadline, self._reader.read(_READ_SIZE))

    def close(self) -> None:
        if self._process == _fork.this_process():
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
