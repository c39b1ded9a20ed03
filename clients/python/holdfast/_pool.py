"""Limits how many requests are in progress, and so how many connections a burst of them opens."""

from __future__ import annotations

import collections
import threading
from typing import Awaitable, Callable, TypeVar

from ._errors import Unavailable
from ._io import Flag, Io, now

T = TypeVar("T")
POOL_SIZE = 32


class Pool:
    """Admits requests in the order of their arrival, from any thread and any event loop."""

    def __init__(self, io: Io) -> None:
        self._io, self._free = io, POOL_SIZE
        self._waiting: collections.OrderedDict[Flag, None] = collections.OrderedDict()
        self._mutex = threading.RLock()  # a signal handler or a finalizer may make a request

    async def run(self, work: Callable[[], Awaitable[T]], deadline: float) -> T:
        admitted = self._io.flag()
        try:
            with self._mutex:
                self._waiting[admitted] = None
                self._admit()
            while not admitted.is_set():
                await admitted.wait_until(deadline)
                if now() >= deadline:
                    raise Unavailable(
                        {
                            "code": "timeout",
                            "hint": "send fewer at once, or raise the timeout",
                            "message": "the request timed out behind other requests of this client",
                        }
                    )
            return await work()
        finally:
            with self._mutex:
                self._waiting.pop(admitted, None)
                self._free += admitted.is_set()
                self._admit()

    def _admit(self) -> None:
        while self._free > 0 and self._waiting:
            self._free -= 1
            self._waiting.popitem(last=False)[0].set()
