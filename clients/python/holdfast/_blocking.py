"""The blocking client: the same coroutines, run over blocking sockets (see _io.py)."""

from __future__ import annotations

import functools
from typing import Any, Callable, Concatenate, Coroutine, ParamSpec, TypeVar

from ._client import AsyncClient, BaseClient
from ._io import BlockingIo, run
from ._lease import AsyncLease, AsyncLock
from ._mirror import BaseMirror
from ._snapshot import Snapshot
from ._values import Change, Data, Duration
from ._watch import AsyncWatch

P = ParamSpec("P")
T = TypeVar("T")
U = TypeVar("U")
Self = TypeVar("Self", bound="Lease")


class Watch:
    """An iterator of `Change`. It begins when it is entered, or else with the first read."""

    def __init__(self, watch: AsyncWatch) -> None:
        self._watch = watch

    def __enter__(self) -> Watch:
        run(self._watch.__aenter__())
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Change:
        change = self.next()
        if change is None:
            raise StopIteration
        return change

    def next(self, timeout: Duration | None = None) -> Change | None:
        """The next change; None after `timeout` seconds, or if the watch or client is closed."""
        return run(self._watch.next(timeout))

    def close(self) -> None:
        """Ends the watch. Any thread may call it."""
        self._watch.close()


class Mirror(BaseMirror):
    """The items under a prefix, by key. Each read, and each iteration, shows one whole revision."""

    def wait_revision(self, revision: int, timeout: Duration | None = None) -> Snapshot:
        """A snapshot at this revision or later. Raises Unavailable after `timeout`, by default the mirror's."""
        return run(self._wait_revision(revision, timeout))

    def wait_change(self, since: Snapshot, timeout: Duration | None = None) -> Snapshot | None:
        """The latest snapshot, once a key has changed or the mirror was loaded again after `since`.

        None after `timeout` seconds, or if the mirror is closed.
        """
        return run(self._wait_change(since, timeout))


class Lease:
    """A lease that is renewed from `acquire` to `release`, or inside a with block. Single use."""

    def __init__(self, lease: AsyncLease) -> None:
        self._lease = lease

    def __enter__(self: Self) -> Self:
        self.acquire()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        try:
            run(self._lease.__aexit__(kind))
        except BaseException:  # a signal handler can raise it before the coroutine has begun
            self._lease._abandon()
            raise

    @property
    def id(self) -> str:
        return self._lease.id

    @property
    def held(self) -> bool:
        """Whether the promised time is still running. Once lost, it stays lost."""
        return self._lease.held

    def check(self) -> None:
        """Raises LeaseLost unless it is held."""
        self._lease.check()

    def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Waits until it is no longer held. False: it still is after `timeout` seconds."""
        return run(self._lease.wait_lost(timeout))

    def acquire(self) -> None:
        """Obtains it, and renews it in a thread."""
        run(self._lease.acquire())

    def release(self) -> bool:
        """Ends it and deletes its keys.

        False: no node has answered, and the client keeps trying in the background. Call again to learn more.
        """
        try:
            return run(self._lease.release())
        except BaseException:
            self._lease._abandon()
            raise


class Lock(Lease):
    """A lock, and the lease that holds it."""

    _lease: AsyncLock

    @property
    def key(self) -> str:
        """NAME/LEASE, once the lock is acquired."""
        return self._lease.key

    @property
    def token(self) -> int:
        """The fencing token: larger than that of every earlier holder."""
        return self._lease.token


def _wrapped(
    method: Callable[Concatenate[AsyncClient, P], T], wrap: Callable[[T], U]
) -> Callable[Concatenate[Client, P], U]:
    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> U:
        return wrap(method(self, *args, **kwargs))

    return call


def _blocking(
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    finish: Callable[[Coroutine[Any, Any, T]], T] = run
    return _wrapped(method, finish)


class Client(BaseClient):
    """The blocking client. Threads and forked processes can share it."""

    _io = BlockingIo

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def mirror(self, prefix: Data, *, heartbeat: Duration = 1.0, timeout: Duration | None = None) -> Mirror:
        """Loads the keys under a prefix into a copy that a watch keeps current.

        heartbeat: how often the mirror confirms that it is current.
        timeout: replaces the client's timeout, which covers the whole load.
        """
        return run(self._mirror(Mirror, prefix, heartbeat, timeout))

    get = _blocking(AsyncClient.get)
    put = _blocking(AsyncClient.put)
    touch = _blocking(AsyncClient.touch)
    delete = _blocking(AsyncClient.delete)
    delete_prefix = _blocking(AsyncClient.delete_prefix)
    delete_all = _blocking(AsyncClient.delete_all)
    add = _blocking(AsyncClient.add)
    append = _blocking(AsyncClient.append)
    pop = _blocking(AsyncClient.pop)
    list = _blocking(AsyncClient.list)
    count = _blocking(AsyncClient.count)
    history = _blocking(AsyncClient.history)
    revert = _blocking(AsyncClient.revert)
    compact = _blocking(AsyncClient.compact)
    batch = _blocking(AsyncClient.batch)
    txn = _blocking(AsyncClient.txn)
    defrag = _blocking(AsyncClient.defrag)
    backup_verified = _blocking(AsyncClient.backup_verified)
    lock_state = _blocking(AsyncClient.lock_state)
    request = _blocking(AsyncClient.request)
    watch = _wrapped(AsyncClient.watch, Watch)
    lease = _wrapped(AsyncClient.lease, Lease)
    lock = _wrapped(AsyncClient.lock, Lock)
