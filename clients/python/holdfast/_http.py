"""One HTTP/1.1 connection. The standard library has no HTTP client for asyncio.

A response that is broken or too large raises OSError or ValueError.
"""

from __future__ import annotations

import re
from typing import Callable

from ._io import Stream, now

_SIZE_MAX = 128 << 20  # of a response, or of a line of a watch
Deadline = Callable[[], float]  # is called before each wait, so it can advance while bytes arrive


class Connection:
    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self.status = 0
        self.received_at = 0.0  # when the last bytes arrived
        self.headers: dict[str, str] = {}  # with names in lower case
        self._input = bytearray()
        self._body = bytearray()  # decoded, and not yet returned

    async def _receive(self, deadline: Deadline) -> None:
        data = await self.stream.receive(deadline())
        if not data:
            raise ConnectionError("the connection was closed")
        self._input += data
        self.received_at = now()
        if len(self._input) + len(self._body) > _SIZE_MAX:
            raise ValueError("the response is too large")

    async def _find(self, mark: bytes, deadline: Deadline) -> int:
        while (at := self._input.find(mark)) < 0:
            await self._receive(deadline)
        return at

    async def _take(self, size: int, deadline: Deadline) -> bytearray:
        while len(self._input) < size:
            await self._receive(deadline)
        data = self._input[:size]
        del self._input[:size]
        return data

    async def _read_chunk(self, deadline: Deadline) -> bool:
        """Consumes a whole chunk or nothing. False: it was the last."""
        start = await self._find(b"\r\n", deadline) + 2
        size = int(self._input[:start].partition(b";")[0], 16)
        self._body += (await self._take(start + size + 2, deadline))[start:-2]
        return size > 0

    async def read_head(self, deadline: Deadline) -> None:
        head = await self._take(await self._find(b"\r\n\r\n", deadline) + 4, deadline)
        first, *lines = head[:-4].decode("latin-1").split("\r\n")
        match = re.match(r"HTTP/1\.[01] (\d{3})", first)
        if match is None:
            raise ValueError("the response is not HTTP")
        self.status = int(match[1])
        pairs = (line.partition(":") for line in lines)
        self.headers = {name.lower(): value.strip() for name, _, value in pairs}

    async def read_body(self, deadline: Deadline) -> bytes:
        if "transfer-encoding" in self.headers:
            while await self._read_chunk(deadline):
                pass
            body, self._body = self._body, bytearray()
            return bytes(body)
        if "content-length" not in self.headers:
            raise ValueError(f"the response with status {self.status} has no length")
        return bytes(await self._take(int(self.headers["content-length"]), deadline))

    async def read_line(self, deadline: Deadline) -> bytes:
        """Of a chunked body without an end. May be called again after a timeout."""
        while (end := self._body.find(b"\n")) < 0:
            if not await self._read_chunk(deadline):
                raise ConnectionError("the response has ended")
        line = bytes(self._body[:end])
        del self._body[: end + 1]
        return line
