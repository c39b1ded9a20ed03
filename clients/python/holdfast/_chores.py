"""Cleans up after calls, without delaying them.

A chore outlasts its task, its event loop and `close`. It even delays the exit of the process.
"""

from __future__ import annotations

import collections
import contextlib
import sys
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
    If no thread can start, as at a limit or in an exit handler, `add` itself tries the chores once.
    """

    def __init__(self, owner: Caller) -> None:
        self._owner = owner
        self._queue: collections.deque[Chore] = collections.deque()
        self._working = threading.Lock()

    def add(self, chore: Chore) -> None:
        self._queue.append(chore)
        # The interpreter closes abandoned coroutines at its very end, when modules are already gone.
        if not self._working.locked() and not sys.is_finalizing():
            try:
                threading.Thread(target=self._run, name="holdfast", daemon=False).start()
            except RuntimeError:
                self._run(repeats=False)

    def add_once(self, chore: Chore) -> None:
        """Adds the chore, unless it is still waiting for its turn."""
        if chore not in self._queue.copy():
            self.add(chore)

    def _run(self, repeats: bool = True) -> None:
        while self._queue and self._working.acquire(blocking=False):
            try:
                with contextlib.closing(self._owner.copy(BlockingIo())) as caller:
                    while self._queue:
                        self._attempt(self._queue.popleft(), caller, repeats)
            finally:
                self._working.release()

    def _attempt(self, chore: Chore, caller: Caller, repeats: bool) -> None:
        try:
            run(chore(caller))
        except Unavailable:
            if repeats and not self._owner.closed.is_set() and threading.main_thread().is_alive():
                self._queue.appendleft(chore)
            else:
                self._queue.clear()
        except Error:
            pass  # nothing is left to clean up, or the client has lost its permissions
