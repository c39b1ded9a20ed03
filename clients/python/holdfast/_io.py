"""Sockets, and all that differs between the two clients: waiting, and background work.

The rest of the package is written once, as coroutines over `Io`. Those of `BlockingIo` block
instead of suspending, so `run` can execute any of it without an event loop.

No stream and no flag belongs to an event loop, because frameworks such as Flask make a new loop for each request.

A signal handler may use the client, or raise an exception, at the start of any function and after any call. So
shared state changes in single steps, and no mutex excludes its own thread.
"""

from __future__ import annotations

import collections
import contextlib
import os
import queue
import select
import socket
import ssl
import threading
import time
from typing import TYPE_CHECKING, Any, Callable, Coroutine, Protocol, Sequence, TypeVar

from . import _fork

# Importing asyncio takes longer than all the rest. The functions that need it run in a loop, so it is loaded by then.
if TYPE_CHECKING:
    import asyncio

T = TypeVar("T")
_PROBE_S = 10  # an idle connection is probed this often
_SPAWN_DELAY_S = 0.05  # the first renewal of the shortest lease is due after a third of a second
_READ_SIZE = 65536
EVENT_READ, EVENT_WRITE = 1, 2
_HAS_BOOTTIME = hasattr(time, "CLOCK_BOOTTIME")


def now() -> float:
    """Monotonic seconds. Leases also run out while this machine is suspended."""
    if _HAS_BOOTTIME:
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


def _left(deadline: float) -> float:
    """A deadline may be years away, but the system counts milliseconds in 32 bits."""
    return min(max(deadline - now(), 0.001), 86400.0)


def _set_options(sock: socket.socket) -> None:
    """Keeps a firewall from forgetting the connection, and ends it once the node's machine has been
    silent for three times _PROBE_S. An option that the system lacks is skipped."""
    options = {
        "TCP_NODELAY": 1,
        "TCP_KEEPIDLE": _PROBE_S,
        "TCP_KEEPALIVE": _PROBE_S,  # macOS's name
        "TCP_KEEPINTVL": 1,
        "TCP_KEEPCNT": 2 * _PROBE_S,
        "TCP_USER_TIMEOUT": 3000 * _PROBE_S,
    }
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


class Flag(Protocol):
    """Any thread may set it."""

    def set(self) -> None: ...
    def is_set(self) -> bool: ...
    async def wait_until(self, deadline: float) -> None: ...


Work = Callable[[], Coroutine[Any, Any, None]]


class Io(Protocol):
    async def resolve(self, host: str, port: int, deadline: float) -> Sequence[Any]:
        """The result of socket.getaddrinfo."""

    async def wait_ready(self, sock: socket.socket, event: int, deadline: float) -> bool:
        """False: the deadline came first."""

    async def let_others_run(self) -> None: ...
    def flag(self) -> Flag: ...
    def spawn(self, work: Work, ended: Flag) -> None:
        """Soon begins the work in the background, unless `ended` is set by then. Sets `ended` if it cannot."""


class Stream:
    """A connection. Failures are OSError. A `receive` that ends with TimeoutError loses no bytes.

    In a forked child, `close` leaves the parent's connection alone.
    """

    def __init__(self, io: Io, family: int) -> None:
        self._io, self._process = io, _fork.this_process()
        self._socket = socket.socket(family)
        self._socket.setblocking(False)
        self._guard: contextlib.AbstractContextManager[Any] = contextlib.nullcontext()
        self._is_waiting = self._is_closed = False
        _fork.streams.add(self)

    def fileno(self) -> int:
        return self._socket.fileno()

    async def _wait(self, event: int, deadline: float) -> None:
        self._is_waiting = True
        try:
            if not self._is_closed and not await self._io.wait_ready(self._socket, event, deadline):
                raise TimeoutError("timed out")
        finally:
            self._is_waiting = False
            if self._is_closed:
                self._socket.close()

    async def _complete(self, step: Callable[[], T], event: int, deadline: float) -> T:
        """Waits outside of OpenSSL, because a fork waits for each call of it."""
        while True:
            try:
                with self._guard:
                    return step()
            except ssl.SSLWantReadError:
                event = EVENT_READ
            except ssl.SSLWantWriteError:
                event = EVENT_WRITE
            except BlockingIOError:
                pass
            await self._wait(event, deadline)

    async def connect(self, address: Any, deadline: float) -> None:
        _set_options(self._socket)
        with contextlib.suppress(BlockingIOError):
            self._socket.connect(address)
        await self._wait(EVENT_WRITE, deadline)
        if number := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(number, os.strerror(number))

    async def start_tls(self, tls: ssl.SSLContext, host: str, deadline: float) -> None:
        self._guard = _fork.in_tls
        with self._guard:
            self._socket = secure = tls.wrap_socket(self._socket, server_hostname=host, do_handshake_on_connect=False)
        await self._complete(secure.do_handshake, EVENT_READ, deadline)

    async def send(self, data: bytes, deadline: float) -> None:
        rest = memoryview(data)
        while rest:
            if size := await self._complete(lambda: self._socket.send(rest), EVENT_WRITE, deadline):
                rest = rest[size:]
            else:  # gevent returns 0 where Python raises SSLWantWriteError
                await self._wait(EVENT_WRITE, deadline)

    async def receive(self, deadline: float) -> bytes:
        await self._io.let_others_run()  # a busy watch would never have to wait
        return await self._complete(lambda: self._socket.recv(_READ_SIZE), EVENT_READ, deadline)

    def close(self) -> None:
        if self._process != _fork.this_process():
            return
        self._is_closed = True
        with contextlib.suppress(OSError):
            # This wakes a reader, which then closes the socket. An SSLSocket would also drop TLS.
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)
        if not self._is_waiting:
            self._socket.close()


async def connect(io: Io, host: str, port: int, tls: ssl.SSLContext | None, deadline: float) -> Stream:
    """Tries each address of the host, with an equal share of the time."""
    addresses = [*await io.resolve(host, port, deadline)]
    while True:
        family, *_, address = addresses.pop(0)
        try:
            with contextlib.ExitStack() as on_failure:
                stream = on_failure.enter_context(contextlib.closing(Stream(io, family)))
                await stream.connect(address, now() + _left(deadline) / (len(addresses) + 1))
                addresses.clear()  # another address would not mend a certificate
                if tls:
                    await stream.start_tls(tls, host, deadline)
                on_failure.pop_all()
                return stream
        except OSError:
            if not addresses:
                raise


def _select(sock: socket.socket, event: int, deadline: float) -> bool:
    if hasattr(select, "poll"):
        poll = select.poll()
        poll.register(sock, select.POLLIN if event == EVENT_READ else select.POLLOUT)
        return bool(poll.poll(_left(deadline) * 1000))
    readers, writers = ([sock], []) if event == EVENT_READ else ([], [sock])
    return any(select.select(readers, writers, writers, _left(deadline)))  # Windows reports a failed connect third


class _BlockingFlag:
    """threading.Event would deadlock a signal handler that sets it while its thread is inside `wait`."""

    def __init__(self) -> None:
        self._is_set = False
        self._wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()

    def set(self) -> None:
        if not self._is_set:
            self._is_set = True
            self._wakeups.put(None)

    def is_set(self) -> bool:
        return self._is_set

    async def wait_until(self, deadline: float) -> None:
        if self._is_set:
            return
        try:
            with contextlib.suppress(queue.Empty):
                self._wakeups.get(timeout=_left(deadline))
        finally:
            if self._is_set:
                self._wakeups.put(None)  # for the next waiter


class _Spawner:
    """Most locks are released before their first renewal, and a thread costs as much as a request.

    So one thread collects the work for a moment, and starts threads only for what is still needed.
    """

    def __init__(self) -> None:
        self._queue: collections.deque[tuple[Work, Flag]] = collections.deque()
        self._collecting = threading.Lock()

    def add(self, work: Work, ended: Flag) -> None:
        self._queue.append((work, ended))
        if not self._collecting.locked():
            threading.Thread(target=self._collect, name="holdfast", daemon=True).start()

    def _collect(self) -> None:
        while self._queue and self._collecting.acquire(blocking=False):
            try:
                time.sleep(_SPAWN_DELAY_S)
                while self._queue:
                    self._start(*self._queue.popleft())
            finally:
                self._collecting.release()

    def _start(self, work: Work, ended: Flag) -> None:
        try:
            if not ended.is_set():
                threading.Thread(target=lambda: run(work()), name="holdfast", daemon=True).start()
        except RuntimeError:
            ended.set()


class BlockingIo:
    def __init__(self) -> None:
        self._spawners: dict[_fork.Process, _Spawner] = {}

    async def resolve(self, host: str, port: int, deadline: float) -> Sequence[Any]:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)

    async def wait_ready(self, sock: socket.socket, event: int, deadline: float) -> bool:
        return _select(sock, event, deadline)

    async def let_others_run(self) -> None:
        pass

    def flag(self) -> Flag:
        return _BlockingFlag()

    def spawn(self, work: Work, ended: Flag) -> None:
        process = _fork.this_process()
        (self._spawners.get(process) or self._spawners.setdefault(process, _Spawner())).add(work, ended)


async def _is_done_by(future: asyncio.Future[bool], deadline: float) -> bool:
    """Unlike asyncio.wait_for before Python 3.12, this never swallows a cancellation."""
    timer = future.get_loop().call_later(_left(deadline), _finish, future, False)
    try:
        return await future
    finally:
        timer.cancel()


def _finish(future: asyncio.Future[bool], is_in_time: bool = True) -> None:
    if not future.done():
        future.set_result(is_in_time)


class _AsyncFlag:
    def __init__(self) -> None:
        self._is_set = False
        self._waiters: list[asyncio.Future[bool]] = []

    def set(self) -> None:
        self._is_set = True
        for waiter in self._waiters.copy():
            with contextlib.suppress(RuntimeError):  # its loop is closed
                waiter.get_loop().call_soon_threadsafe(_finish, waiter)

    def is_set(self) -> bool:
        return self._is_set

    async def wait_until(self, deadline: float) -> None:
        import asyncio

        waiter = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        try:
            if not self._is_set:
                await _is_done_by(waiter, deadline)
        finally:
            self._waiters.remove(waiter)


class AsyncIo:
    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()  # the loop keeps only weak references

    async def resolve(self, host: str, port: int, deadline: float) -> Sequence[Any]:
        import asyncio

        with contextlib.suppress(socket.gaierror):  # an address needs no thread
            return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        lookup = asyncio.ensure_future(asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM))
        try:
            done, _ = await asyncio.wait([lookup], timeout=_left(deadline))
        finally:
            lookup.cancel()
        if not done:
            raise TimeoutError("the lookup of the name timed out")
        return lookup.result()

    async def wait_ready(self, sock: socket.socket, event: int, deadline: float) -> bool:
        import asyncio

        loop, number = asyncio.get_running_loop(), sock.fileno()
        add, remove = (
            (loop.add_reader, loop.remove_reader) if event == EVENT_READ else (loop.add_writer, loop.remove_writer)
        )
        ready = loop.create_future()
        try:
            add(number, _finish, ready)
        except NotImplementedError:  # as in the default loop on Windows
            return await asyncio.to_thread(_select, sock, event, deadline)
        try:
            return await _is_done_by(ready, deadline)
        finally:
            remove(number)

    async def let_others_run(self) -> None:
        import asyncio

        await asyncio.sleep(0)

    def flag(self) -> Flag:
        return _AsyncFlag()

    def spawn(self, work: Work, ended: Flag) -> None:
        import asyncio

        task = asyncio.create_task(work())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
