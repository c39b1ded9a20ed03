"""The idempotency keys of finished writes, whose stored responses the cluster may drop.

The next write acknowledges them. A few large responses can fill the cluster's space for them, and
then pops are refused. So if no write follows a large response soon, an empty transaction does.
"""

from __future__ import annotations

import collections

_PER_REQUEST, _KEYS_MAX = 16, 4096
SMALL_RESPONSE_MAX = 1024
LARGE_WAIT_S = 0.1


class DoneKeys:
    """Threads share it without a lock, which a fork or a signal handler could find taken."""

    def __init__(self) -> None:
        self._keys: collections.deque[str] = collections.deque(maxlen=_KEYS_MAX)
        self.large: str | None = None  # the newest key with a large response, until it is taken

    def add(self, key: str, is_large: bool) -> None:
        if is_large:
            self.large = key
        self._keys.append(key)

    def take(self) -> str:
        """The next value of the header Idempotency-Done, or ""."""
        keys: list[str] = []
        while self._keys and len(keys) < _PER_REQUEST:
            try:
                keys.append(self._keys.popleft())
            except IndexError:  # another thread was faster
                break
        if self.large in keys or not keys:
            self.large = None
        return " ".join(keys)
