"""A mirror: a copy of the keys under a prefix that a watch keeps current.

A watch cannot tell the age of the copy. Its lines may have waited in a buffer, and a node that lags or has lost its
leader still sends heartbeats. So the mirror also asks for the cluster's revision, in a linearizable request. Once the
copy has that revision, it has every write that was acknowledged before the request was sent.

Threads do this work, for asyncio too. So a mirror outlasts its event loop, and a large load does not block that loop.
"""

from __future__ import annotations

import contextlib
import math
import threading
from typing import Callable, Collection, ItemsView, Iterator, NoReturn, TypeVar, ValuesView, overload

from ._caller import Caller, Request
from ._errors import REFUSALS, Compacted, Error, Unavailable
from ._fork import this_process
from ._io import BlockingIo, Flag, Io, Work, now, run
from ._snapshot import EMPTY, Snapshot, apply_change, has_changed
from ._values import Data, Duration, Item, seconds
from ._watch import AsyncWatch

Self = TypeVar("Self", bound="BaseMirror")
T = TypeVar("T")
_RELOAD_PAUSE_S = 0.05
_FAILURE_PAUSE_S = 1
_SHORTEST_POLL = "100ms"
_BLOCKING = BlockingIo()


class Replica:
    """A mirror's copy in one process. That of a forked child begins with the content of its `parent`."""

    def __init__(self, owner: Caller, prefix: bytes, heartbeat: float, timeout: float, parent: Replica | None) -> None:
        self.owner, self.prefix, self.heartbeat, self.timeout = owner, prefix, heartbeat, timeout
        self.snapshot: Snapshot = parent.snapshot if parent else EMPTY
        self.current_at: float = parent.current_at if parent else -math.inf  # it has all writes before this time
        self.end: Error | None = parent.end if parent else None
        self.is_loaded = False  # in this process
        self.load_by = now() + timeout
        self._caller = owner.copy(_BLOCKING)
        self._caller.timeout = timeout
        self._watch: AsyncWatch | None = None
        self._timeline: str | None = None  # of `snapshot`
        self._waiters: set[Flag] = set()

    def start(self) -> None:
        self.owner.on_close.add(self.close)
        if self.end or self.owner.closed.is_set():
            return self.close()
        try:
            for work in self._follow, self._confirm:
                threading.Thread(target=self._run, args=[work], name="holdfast-mirror", daemon=True).start()
        except BaseException:
            self.close()
            raise

    def close(self, reason: Error | None = None) -> None:
        self.end = self.end or reason or Error({"code": "closed", "message": "the mirror or its client is closed"})
        self.owner.on_close.discard(self.close)
        self._caller.close()
        if self._watch:
            self._watch.close()
        self._wake()

    def read(self) -> Snapshot:
        if end := self.end:
            # A new exception each time, because the traceback of one would grow with each read.
            raise type(end)(end.details, end.status) from end.__cause__
        return self.snapshot

    async def wait(self, io: Io, is_done: Callable[[], bool], deadline: float) -> None:
        """Also returns at the deadline, and when the mirror ends."""
        while True:
            flag = io.flag()
            try:
                self._waiters.add(flag)
                if self.end or is_done() or now() >= deadline:
                    return
                await flag.wait_until(deadline)
            finally:
                self._waiters.discard(flag)

    def _wake(self) -> None:
        for flag in self._waiters.copy():
            flag.set()

    def _run(self, work: Work) -> None:
        try:
            run(work())
        except Error as error:
            self.close(error)
        except BaseException as problem:
            failure = Error({"code": "internal", "message": f"the mirror has stopped: {problem!r}"})
            failure.__cause__ = problem
            self.close(failure)

    async def _follow(self) -> None:
        while not self.end:
            try:
                await self._load_and_watch()
            except Compacted:
                await self._caller.closed.wait_until(now() + _RELOAD_PAUSE_S)
            except Error as error:
                # Any other error may pass, such as the 404 of a proxy that has lost its route.
                if self.snapshot is EMPTY or error.code in REFUSALS:
                    raise
                await self._caller.closed.wait_until(now() + _FAILURE_PAUSE_S)

    async def _load_and_watch(self) -> None:
        began = now()
        query = {"prefix": self.prefix}
        self._watch = watch = AsyncWatch(self._caller, query, None, True, self.heartbeat, reports_progress=True)
        with contextlib.closing(watch):
            while change := await watch.next(self.load_by - now() if self.snapshot is EMPTY else None):
                self.snapshot = apply_change(self.snapshot, change)
                if change.initial:
                    self._timeline, self.current_at, self.is_loaded = watch._timeline, began, True
                self._wake()
        hint = "raise the timeout, or mirror fewer keys"
        raise Unavailable({"code": "timeout", "message": "the mirror was not loaded in time", "hint": hint})

    async def _confirm(self) -> None:
        await self.wait(_BLOCKING, lambda: self.is_loaded, math.inf)
        asked = self.current_at
        while not self.end:
            await self._caller.closed.wait_until(asked + self.heartbeat)
            asked = now()
            with contextlib.suppress(Error):  # the age grows, and the watch decides whether a failure is permanent
                await self._confirm_once()

    async def _confirm_once(self) -> None:
        # Unlike a read, a long poll also names the timeline. A rebuilt cluster's revision says nothing about the copy.
        query = {"prefix": self.prefix, "keys_only": True, "wait": _SHORTEST_POLL}
        response = await self._caller.send(Request("GET", "/watch", query))
        revision, timeline = int(response.json["revision"]), response.json.get("timeline")
        await self.wait(_BLOCKING, lambda: self._timeline != timeline or self.snapshot.revision >= revision, math.inf)
        if self._timeline == timeline and not self.end:
            self.current_at = max(self.current_at, response.sent)


class BaseMirror(Collection[str]):
    """Not a Mapping, because Python copies one by a lookup for each key, which would mix revisions."""

    def __init__(self, caller: Callable[[], Caller], prefix: bytes, heartbeat: float, timeout: float) -> None:
        self._caller = caller  # returns this process's
        self._replicas = {this_process(): Replica(caller(), prefix, heartbeat, timeout, None)}

    async def _load(self: Self) -> Self:
        replica = self._replicas[this_process()]
        try:
            replica.start()
            await replica.wait(replica.owner.io, lambda: replica.is_loaded, math.inf)
            replica.read()
        except BaseException:
            replica.close()
            raise
        return self

    def _replica_here(self, starts: bool) -> Replica:
        """Of two threads that make a child's replica at once, `setdefault` chooses one."""
        process = this_process()
        if replica := self._replicas.get(process):
            return replica
        parent = [*self._replicas.values()][-1]
        new = Replica(self._caller(), parent.prefix, parent.heartbeat, parent.timeout, parent)
        replica = self._replicas.setdefault(process, new)
        if replica is new and starts:
            new.start()
        return replica

    @property
    def _replica(self) -> Replica:
        replica = self._replica_here(starts=True)
        if not replica.is_loaded:  # a worker may get its first request hours after the fork
            run(replica.wait(_BLOCKING, lambda: replica.is_loaded, replica.load_by))
        return replica

    def snapshot(self) -> Snapshot:
        """The present content, for reading several keys of one revision. Nothing is copied."""
        return self._replica.read()

    @property
    def revision(self) -> int:
        return self.snapshot().revision

    @property
    def age(self) -> float:
        """The mirror has every write that was acknowledged more than this many seconds ago."""
        replica = self._replica
        replica.read()
        return now() - replica.current_at

    def close(self) -> None:
        """Ends the watch. Reads then raise an Error, but earlier snapshots stay usable."""
        self._replica_here(starts=False).close()

    async def _wait_revision(self, revision: int, timeout: Duration | None) -> Snapshot:
        replica = self._replica
        deadline = now() + (replica.timeout if timeout is None else seconds(timeout))
        await replica.wait(replica.owner.io, lambda: replica.snapshot.revision >= revision, deadline)
        snapshot = replica.read()
        if snapshot.revision < revision:
            message = f"the mirror is at revision {snapshot.revision}, and has not reached {revision} in time"
            raise Unavailable({"code": "timeout", "message": message})
        return snapshot

    async def _wait_change(self, since: Snapshot, timeout: Duration | None) -> Snapshot | None:
        replica = self._replica
        deadline = math.inf if timeout is None else now() + seconds(timeout)
        await replica.wait(replica.owner.io, lambda: has_changed(since, replica.snapshot), deadline)
        if replica.end and replica.end.code == "closed":
            return None
        snapshot = replica.read()
        return snapshot if has_changed(since, snapshot) else None

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __getitem__(self, key: Data) -> Item:
        return self.snapshot()[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self.snapshot())

    def __len__(self) -> int:
        return len(self.snapshot())

    def __contains__(self, key: object) -> bool:
        return key in self.snapshot()

    def __eq__(self, other: object) -> bool:
        return other is self or self.snapshot() == other

    @overload
    def get(self, key: Data) -> Item | None: ...
    @overload
    def get(self, key: Data, default: T) -> Item | T: ...
    def get(self, key: Data, default: object = None) -> object:
        try:
            return self[key]
        except KeyError:
            return default

    def keys(self) -> NoReturn:
        """Raises TypeError. `dict(mirror)`, `{**mirror}` and `update(mirror)` all begin with this call."""
        raise TypeError(
            "a mirror changes while it is copied; write dict(mirror.snapshot()), or mirror.snapshot().keys()"
        )

    def values(self) -> ValuesView[Item]:
        return self.snapshot().values()

    def items(self) -> ItemsView[str, Item]:
        return self.snapshot().items()


class AsyncMirror(BaseMirror):
    """The items under a prefix, by key. Each read, and each iteration, shows one whole revision."""

    async def __aenter__(self) -> AsyncMirror:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    async def wait_revision(self, revision: int, timeout: Duration | None = None) -> Snapshot:
        """A snapshot at this revision or later. Raises Unavailable after `timeout`, by default the mirror's."""
        return await self._wait_revision(revision, timeout)

    async def wait_change(self, since: Snapshot, timeout: Duration | None = None) -> Snapshot | None:
        """The latest snapshot, once a key has changed or the mirror was loaded again after `since`.

        None after `timeout` seconds, or if the mirror is closed.
        """
        return await self._wait_change(since, timeout)
