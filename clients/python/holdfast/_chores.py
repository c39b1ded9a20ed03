"""Cleans up after calls that were cancelled or have failed, without delaying them.

A chore outlasts its task, its event loop and `close`. It even delays the exit of the process.
"""

from __future__ import annotations

import collections
import contextlib
import threading
from typing import TYPE_CHECKING, Any, Callable, Coroutine

from ._errors import Error, Unavailable
from ._io import BlockingIo, run

if TYPE_CHECKING:
    from ._caller import Caller

Chore = Callable[["Caller"], Coroutine[Any, Any, None]]


class Chores:
    """Runs one chore after the other, in a thread that exists only while there are any.

    A chore that cannot reach the cluster is repeated, unless the client is closed or the program has ended.
    """

    def __init__(self, owner: Caller) -> None:
        self._owner = owner
        self._queue: collections.deque[Chore] = collections.deque()
        self._mutex = threading.RLock()

    def add(self, chore: Chore) -> None:
        with self._mutex:
            self._queue.append(chore)
            if len(self._queue) == 1:
                threading.Thread(target=self._run, name="holdfast", daemon=False).start()

    def _run(self) -> None:
        with contextlib.closing(self._owner.copy(BlockingIo())) as caller:
            while self._run_first(caller):
                pass

    def _run_first(self, caller: Caller) -> bool:
        """False: no chore is left."""
        try:
            run(self._queue[0](caller))
        except Unavailable:
            if not self._owner.closed.is_set() and threading.main_thread().is_alive():
                return True
            with self._mutex:
                self._queue.clear()
            return False
        except Error:
            pass  # nothing is left to clean up, or the client has lost its permissions
        with self._mutex:
            self._queue.popleft()
            return bool(self._queue)
