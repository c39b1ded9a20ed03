"""What belongs to which process after a fork. README.md has the rule."""

from __future__ import annotations

import contextlib
import encodings.idna  # noqa: F401 (a fork during its lazy import would deadlock the child)
import os
import socket
import threading
import weakref
from typing import Protocol

Process = tuple[int, int]


class HasSocket(Protocol):
    def fileno(self) -> int: ...


# Held around calls of OpenSSL, whose own locks a fork would copy while they are held.
in_tls = threading.RLock()
_forks = 0
streams: weakref.WeakSet[HasSocket] = weakref.WeakSet()  # of this process
_abandoned: list[HasSocket] = []  # kept, because their finalizers would close them


def this_process() -> Process:
    """A process id can be reused, and a fork in C code may skip `_in_child`."""
    return os.getpid(), _forks


def _in_child() -> None:
    """Points the descriptors of the parent's connections at unconnected sockets.

    Then nothing here can use a connection or keep it open, not even the inherited event loop.
    """
    global _forks
    _forks += 1
    with contextlib.suppress(RuntimeError):  # some servers in C run only this hook
        in_tls.release()
    for stream in list(streams):
        _abandoned.append(stream)
        if (number := stream.fileno()) >= 0:
            with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as dead:
                dead.setblocking(False)
                os.dup2(dead.fileno(), number, inheritable=False)
    streams.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=in_tls.acquire, after_in_parent=in_tls.release, after_in_child=_in_child)
