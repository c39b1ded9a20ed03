"""Sends a request to one node after the other until it has a definite answer.

All attempts of a write carry the same Idempotency-Key, so the cluster applies it at most once.
A later write acknowledges the key, which frees its entry, but only if every attempt was answered:
one that is still in flight would otherwise be applied as a new write.
"""
from __future__ import annotations

import collections
import contextlib
import copy
import json
import random
import secrets
import ssl
import urllib.parse
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from ._errors import Error, Unavailable, error_from
from ._fork import in_tls, this_process
from ._http import Connection
from ._io import PROBE_S, Io, connect, now
from ._nodes import Endpoint, Nodes
from ._tls import new_context
from ._values import Json, duration, to_bytes

_ATTEMPT_S = 2.0  # doubles whenever an attempt times out
_PAUSE_MIN_S, _PAUSE_MAX_S = 0.005, 0.5
_DONE_PER_REQUEST, _DONE_MAX = 16, 4096
WAIT_MIN_S, WAIT_MAX_S = 0.1, 600.0  # what a node accepts in ?wait=
_WINDOW_SLACK_S = 300  # keys are kept briefly at first: a short process never acknowledges them
_WINDOW_FULL_S = 7 * 24 * 3600  # the node's own window limits it


@dataclass
class Request:
    method: str
    path: str
    query: Json = field(default_factory=dict)
    body: bytes | Json | None = None
    keyed: bool = False  # needs an Idempotency-Key to be repeated safely
    key: str | None = None  # chosen by the application, which may use it again
    no_retry: bool = False  # cannot be repeated safely
    streams: bool = False
    wait: float = 0.0  # the node may hold the response back for this long
    sends_wait: bool = False  # each attempt passes what is left of `wait` as ?wait=
    timeout: float | None = None
    sent_key: str | None = None  # the Idempotency-Key, once `send` has chosen it

    def encode(self, headers: dict[str, str]) -> bytes:
        query = urllib.parse.urlencode({
            name: int(value) if isinstance(value, int) else to_bytes(value)
            for name, value in self.query.items() if value is not None and value is not False})
        body, kind = self.body or b"", "octet-stream"
        if isinstance(self.body, dict):
            body, kind = json.dumps(self.body, ensure_ascii=False).encode(), "json"
        if self.method in ("PUT", "POST"):
            headers = headers | {"Content-Type": f"application/{kind}",
                                 "Content-Length": str(len(body))}
        target = urllib.parse.quote(to_bytes(self.path)) + ("?" + query if query else "")
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return b"%s%s" % (f"{self.method} {target} HTTP/1.1\r\n{lines}\r\n".encode(), body)


class Response(NamedTuple):
    node: Endpoint
    connection: Connection  # belongs to the receiver if the request streams
    json: Any
    sent: float  # when the attempt that was answered began


def _visible(name: str, text: str) -> str:
    if not text or not all("!" <= character <= "~" for character in text):
        raise ValueError(f"the {name} must consist of visible ASCII characters")
    return text


def _refuses_keys(error: Error) -> bool:
    return error.code == "too_many_idempotency_keys"


def _is_stored(error: Error) -> bool:
    """The answer is stored with the key, and so holds for all attempts."""
    return error.status in (404, 409, 412)


class Caller:
    """Serves one process. Leases, watches and requests keep the caller that they began with."""

    def __init__(self, io: Io, nodes: Nodes, tls: ssl.SSLContext | None, token: str | None,
                 timeout: float, follow_leader: bool) -> None:
        self.io, self.nodes, self.timeout = io, nodes, timeout
        self.closed = io.flag()
        self._tls, self._follow_leader = tls, follow_leader
        self._headers = {"Authorization": "Bearer " + _visible("token", token)} if token else {}
        self._done: collections.deque[str] = collections.deque(maxlen=_DONE_MAX)
        self._process = this_process()

    def for_child(self) -> Caller:
        caller = copy.copy(self)
        caller._process, caller._done = this_process(), collections.deque(maxlen=_DONE_MAX)
        caller.nodes, caller.closed = self.nodes.for_child(), self.io.flag()
        if self.closed.is_set():
            caller.closed.set()
        return caller

    @property
    def inherited(self) -> bool:
        return self._process != this_process()

    def check_process(self, outcome: str = "not_applied") -> None:
        if self.inherited:
            raise Error({"code": "forked", "outcome": outcome,
                         "message": "this lease, lock, watch or request belongs to the parent process",
                         "hint": "make a new one after the fork"})

    def close(self) -> None:
        self.closed.set()
        self.nodes.close()

    async def call(self, request: Request) -> Any:
        return (await self.send(request)).json

    async def send(self, request: Request) -> Response:
        self.check_process()
        headers = self._headers | (self._key_headers(request) if request.keyed else {})
        request.sent_key = headers.get("Idempotency-Key")
        timeout = self.timeout if request.timeout is None else request.timeout
        wait_end = now() + request.wait
        deadline = wait_end + timeout
        attempt_s, pause, maybe_applied = min(_ATTEMPT_S, timeout / 3), _PAUSE_MIN_S, False
        while True:
            node, begun = self.nodes.current, now()
            if request.sends_wait:
                left = min(wait_end - begun, request.wait)
                request.query["wait"] = duration(max(left, WAIT_MIN_S)) if left > 0 else None
            if request.keyed:
                window = request.wait + timeout + _WINDOW_SLACK_S
                request.query["idempotency_window"] = duration(
                    _WINDOW_FULL_S if maybe_applied or request.key else min(window, _WINDOW_FULL_S))
            try:
                response = await self._attempt(node, request, headers, attempt_s, deadline)
            except Error as error:
                self.check_process(_doubtful_outcome(request))
                # A node reports "applied" if it lacks the memory to send the results of a write.
                maybe_applied = maybe_applied or error.outcome != "not_applied"
                if request.keyed and not request.key and not maybe_applied and _refuses_keys(error):
                    del request.query["idempotency_window"]
                    return await self.send(replace(request, keyed=False, no_retry=True,
                                                   wait=max(wait_end - now(), 0)))
                transient = isinstance(error, Unavailable)
                if transient:
                    self.nodes.failed(node)
                unsafe = maybe_applied and request.no_retry
                if not transient or now() + pause >= deadline or unsafe:
                    self._finished(request, headers, maybe_applied)
                    if maybe_applied and error.outcome == "not_applied" and not _is_stored(error):
                        error.outcome = "unknown"
                    raise
            else:
                self._finished(request, headers, maybe_applied)
                return response
            if now() - max(begun, wait_end) >= attempt_s:  # a long wait is not a slow node
                attempt_s *= 2
            await self.closed.wait_until(now() + random.uniform(pause / 2, pause))
            pause = min(2 * pause, _PAUSE_MAX_S)

    def _key_headers(self, request: Request) -> dict[str, str]:
        key = secrets.token_hex(16) if request.key is None else _visible("key", request.key)
        done: list[str] = []
        with contextlib.suppress(IndexError):
            while len(done) < _DONE_PER_REQUEST:
                done.append(self._done.popleft())
        return {"Idempotency-Key": key} | ({"Idempotency-Done": " ".join(done)} if done else {})

    def _finished(self, request: Request, headers: dict[str, str], maybe_applied: bool) -> None:
        if request.keyed and request.key is None and not maybe_applied:
            self._done.append(headers["Idempotency-Key"])

    async def _connect(self, node: Endpoint, deadline: float) -> Connection:
        if node.scheme == "https" and self._tls is None:
            with in_tls:
                self._tls = new_context()
        tls = self._tls if node.scheme == "https" else None
        try:
            return Connection(await connect(self.io, node.host, node.port, tls, deadline))
        except OSError as problem:
            code = "tls" if isinstance(problem, ssl.SSLCertVerificationError) else "unreachable"
            raise Unavailable({"code": code, "message": f"{node.authority}: {problem}"}) from None

    async def _attempt(self, node: Endpoint, request: Request, headers: dict[str, str],
                       attempt_s: float, deadline: float) -> Response:
        self.check_process()
        if self.closed.is_set():
            raise Error({"code": "closed", "message": "the client is closed"})
        data = request.encode({"Host": node.authority} | headers)
        sent = now()
        soon = min(sent + attempt_s, deadline)
        # Proxies and firewalls drop idle connections, and a request that waits would not notice.
        idle_max_s = min(attempt_s, PROBE_S) if request.wait else PROBE_S
        idle = None if request.no_retry else self.nodes.take_idle(node, idle_max_s)
        connection, keep = idle or await self._connect(node, soon), False
        try:
            with contextlib.suppress(ConnectionError):  # a refusal can arrive before the body left
                await connection.stream.send(data, soon)
            if request.wait or request.no_retry:
                await self._await_head(node, connection, attempt_s, deadline)
            else:
                await connection.read_head(soon)
            status = connection.status
            if self._follow_leader and "holdfast-leader" in connection.headers:
                self.nodes.learn_leader(connection.headers["holdfast-leader"], node)
            if request.streams and status == 200:
                keep = True
                return Response(node, connection, None, sent)
            body = await connection.read_body(min(now() + attempt_s, deadline))
            is_json = body and "json" in connection.headers.get("content-type", "")
            answer = json.loads(body) if is_json else body
            keep = connection.headers.get("connection") != "close" and not self.closed.is_set()
        except (OSError, ValueError) as problem:
            raise Unavailable(_unanswered(request, f"{node.authority}: {problem}")) from None
        finally:
            if not keep:
                connection.stream.close()
        if keep:
            self.nodes.keep_idle(node, connection)
        if status == 307 and "redirect" not in request.query:
            request.query["redirect"] = 0  # credentials go only to nodes that `Nodes` accepts
            return await self._attempt(node, request, headers, attempt_s, deadline)
        if status < 300:
            return Response(node, connection, answer, sent)
        if isinstance(answer, dict) and isinstance(answer.get("error"), dict):
            raise error_from({"code": "unknown"} | answer["error"], status)
        details = _unanswered(request, f"{node.authority}: status {status}: {body[:200]!r}")
        raise Unavailable(details, status) if status >= 500 else Error(details, status)

    async def _await_head(self, node: Endpoint, connection: Connection, attempt_s: float,
                          deadline: float) -> None:
        """Waits for a slow response for as long as the node shows that it is running."""
        while now() < deadline:
            with contextlib.suppress(TimeoutError):
                return await connection.read_head(min(now() + attempt_s, deadline))
            try:
                await self._attempt(node, Request("GET", "/livez"), {}, 2 * attempt_s, deadline)
            except Error:
                break
        await connection.read_head(now())


def _doubtful_outcome(request: Request) -> str:
    return "not_applied" if request.method == "GET" else "unknown"


def _unanswered(request: Request, message: str) -> Json:
    return {"code": "unreachable", "message": message, "outcome": _doubtful_outcome(request)}
