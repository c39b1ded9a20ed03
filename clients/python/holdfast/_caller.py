"""Sends a request to one node after the other until it has a definite answer.

All attempts of a write carry the same Idempotency-Key, so the cluster applies it at most once.
A later write acknowledges the key, which frees its entry, but only if every attempt was answered:
one that is still in flight would otherwise be applied as a new write.

A request that waits is sent as a series of short polls. So no proxy times out, a node that hangs
is noticed, and a client that hangs loses its place in the queue of a lock.
"""

from __future__ import annotations

import contextlib
import functools
import json
import math
import os
import random
import ssl
from dataclasses import dataclass, field
from typing import Any, Callable, NamedTuple

from ._body import PACKED, read_answer, skim_page
from ._chores import Chores
from ._credentials import Certificates, Token
from ._done_keys import LARGE_WAIT_S, SMALL_RESPONSE_MAX, DoneKeys
from ._errors import REFUSALS, Error, Unavailable, error_from
from ._fork import this_process
from ._http import Connection
from ._io import Io, connect, now
from ._nodes import Endpoint, Nodes
from ._pool import Pool
from ._values import Data, Json, duration, to_bytes, visible_ascii

_ATTEMPT_S = 2.0  # doubles whenever an attempt times out
_PAUSE_MIN_S, _PAUSE_MAX_S = 0.005, 0.5
_ACKNOWLEDGE_S = 1.0  # a dead cluster delays the exit of the process by this long
_WAIT_MIN_S, _WAIT_MAX_S = 0.1, 600.0  # what a node accepts in ?wait= and ?poll=
POLL_S = 5.0
_STILL_WAITING = 202
_REFUSALS_MAX, _REFUSAL_PAUSE_S = 5, 1.0
_WINDOW_SLACK_S = 300  # keys are kept briefly at first: a short process never acknowledges them
_WINDOW_FULL_S = 7 * 24 * 3600  # the node's own window limits it
_to_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


def _url_escapes(exceptions: dict[str, str]) -> list[str]:
    """A table for str.translate, which is several times faster than urllib.parse."""
    return [
        exceptions.get(char, char if char.isascii() and (char.isalnum() or char in "_.-~") else f"%{ord(char):02X}")
        for char in map(chr, range(256))
    ]


_PATH_ESCAPES, _QUERY_ESCAPES = _url_escapes({"/": "/"}), _url_escapes({" ": "+", "/": "/"})


def _quote(data: Data, escapes: list[str]) -> str:
    return to_bytes(data).decode("latin-1").translate(escapes)


# Paths, the names of parameters and the idempotency window recur from one request to the next.
_quote_path = functools.lru_cache(maxsize=64)(lambda path: _quote(path, _PATH_ESCAPES))
_quote_name = functools.lru_cache(maxsize=64)(lambda name: _quote(name, _QUERY_ESCAPES))
_window_text = functools.lru_cache(maxsize=64)(lambda window: duration(min(window, _WINDOW_FULL_S)))


@dataclass
class Request:
    method: str
    path: str
    query: Json = field(default_factory=dict)
    body: bytes | Json | None = None
    keyed: bool = False  # needs an Idempotency-Key to be repeated safely
    key: str | None = None  # chosen by the application, or used before
    token: str | None = None  # the one with which `key` was used before
    done: str = ""  # the Idempotency-Done of a request without a key of its own
    brief_key: bool = False  # `key` will not be used again
    claims: bool = False  # its result may be needed long after it, to give claims back
    no_retry: bool = False  # cannot be repeated safely
    all_keys: bool = False  # confirms to the node that an empty prefix is no mistake
    may_return_bytes: bool = False  # otherwise a success without JSON is a proxy's page, or was cut off
    reads_items: bool = False  # their values may come as raw bytes behind the JSON
    skims: bool = False  # its answer may be a SkimmedPage
    meanwhile: Callable[[], None] | None = None  # runs in each attempt, while the node works on the request
    streams: bool = False
    urgent: bool = False  # renews or ends a lease, so it must not wait behind other requests
    wait: float = 0.0  # for how long it may wait until it can succeed; the timeout begins after that
    poll: float = POLL_S
    timeout: float | None = None
    # `send` keeps these up to date, so that they are known even after a cancellation.
    sent_key: str | None = None  # the Idempotency-Key
    sent_token: str | None = None
    in_doubt: bool = False  # an attempt may have been applied, and its result is not known
    result: Any = None  # the JSON of its success

    def encode(self, host: str, headers: dict[str, str]) -> bytes:
        head, separator = f"{self.method} {_quote_path(self.path)}", "?"
        for name, value in self.query.items():
            if value is not None and value is not False:
                text = int(value) if isinstance(value, int) else _quote(value, _QUERY_ESCAPES)
                head += f"{separator}{_quote_name(name)}={text}"
                separator = "&"
        head += f" HTTP/1.1\r\nHost: {host}\r\n"
        if self.sent_token:
            head += f"Authorization: Bearer {self.sent_token}\r\n"
        for name, value in headers.items():
            head += f"{name}: {value}\r\n"
        if isinstance(self.body, dict):
            body, kind = _to_json(self.body).encode(), "json"
        else:
            body, kind = self.body or b"", "octet-stream"
        if body or self.method in ("PUT", "POST"):
            head += f"Content-Type: application/{kind}\r\nContent-Length: {len(body)}\r\n"
        if self.all_keys:
            head += "Holdfast-All-Keys: true\r\n"
        if self.reads_items:
            head += f"Accept: {PACKED}, application/json\r\n"
        return f"{head}\r\n".encode() + body


class Response(NamedTuple):
    node: Endpoint
    connection: Connection  # belongs to the receiver if the request streams
    status: int
    json: Any
    sent: float  # when the attempt that was answered began
    size: int = 0  # of the body


def _ask_to_wait(request: Request, wait_end: float, poll: float) -> float:
    """Sets the parameters of the next attempt, and returns how long the node may hold it."""
    if not request.wait:
        return 0.0
    left = wait_end - now()
    wait, poll = (min(max(left, _WAIT_MIN_S), _WAIT_MAX_S), max(poll, _WAIT_MIN_S)) if left > 0 else (0, 0)
    request.query |= {"wait": duration(wait or None), "poll": duration(poll or None)}
    return min(wait, poll)


def _first_attempt_s(request: Request, timeout: float) -> float:
    return min(_ATTEMPT_S, timeout / 3, request.poll)


def _returns_data(request: Request) -> bool:
    """The response can hold keys or values that the request does not.

    That is a job, a value from before the write, a counter's sum, or an appended key's name. Only the
    stored response can give those again, so such a write is never sent without its idempotency key.
    Leases, locks and tokens do not count: a lease or a lock that nobody knows of expires, and the
    cluster never stores a token's secret.
    """
    body = request.body if isinstance(request.body, dict) else {}
    operations = (each for name in ("operations", "then", "else") for each in body.get(name, ()))
    return any(each.get("type") not in ("set", "touch", "delete", "delete_prefix") for each in operations)


def _may_drop_key(request: Request, error: Error) -> bool:
    is_own_key = request.keyed and not request.key
    return error.code == "too_many_idempotency_keys" and is_own_key and not _returns_data(request)


def _is_stored(error: Error) -> bool:
    """The answer is stored with the key, and so holds for all attempts."""
    return error.status in (404, 409, 412)


class Caller:
    """Serves one process. Leases, watches and requests keep the caller that they began with."""

    def __init__(self, io: Io, nodes: Nodes, tls: Certificates, token: Token, timeout: float) -> None:
        self.io, self.nodes, self.timeout = io, nodes, timeout
        self.closed = io.flag()
        self.on_close: set[Callable[[], None]] = set()
        self._tls, self._token = tls, token
        self._done = DoneKeys()
        self._process = this_process()
        self._pool, self._urgent_pool = Pool(io), Pool(io)
        self._waiting: set[Connection] = set()
        self.chores = Chores(self)

    def copy(self, io: Io) -> Caller:
        """An open caller with the same settings, and connections of its own."""
        return Caller(io, self.nodes.copy(), self._tls, self._token, self.timeout)

    def for_child(self) -> Caller:
        caller = self.copy(self.io)
        if self.closed.is_set():
            caller.closed.set()
        return caller

    @property
    def inherited(self) -> bool:
        return self._process != this_process()

    def check_process(self, outcome: str = "not_applied") -> None:
        if self.inherited:
            raise Error(
                {
                    "code": "forked",
                    "outcome": outcome,
                    "message": "this lease, lock, watch or request belongs to the parent process",
                    "hint": "make a new one after the fork",
                }
            )

    def close(self) -> None:
        self.closed.set()
        self.nodes.close()
        for connection in self._waiting.copy():
            connection.stream.close()
        for action in self.on_close.copy():
            action()

    async def call(self, request: Request) -> Any:
        return (await self.send(request)).json

    async def send(self, request: Request) -> Response:
        self.check_process()
        timeout = self.timeout if request.timeout is None else request.timeout
        wait_end = now() + request.wait
        if request.wait or request.streams:
            return await self._send(request, wait_end, timeout)
        pool = self._urgent_pool if request.urgent else self._pool
        # A request without the time for one attempt would only break its connection, and end in doubt.
        admit_by = wait_end + timeout - _first_attempt_s(request, timeout)
        return await pool.run(lambda: self._send(request, wait_end, timeout), admit_by)

    async def _send(self, request: Request, wait_end: float, timeout: float) -> Response:
        headers = self._key_headers(request)
        request.sent_key = headers.get("Idempotency-Key")
        # A wait without a limit outlasts any outage, so it would hide a wrong address for ever.
        # It begins with a brief poll, which must be answered within the timeout.
        deadline, poll = (now() + timeout, _WAIT_MIN_S) if wait_end == math.inf else (wait_end + timeout, request.poll)
        attempt_s, pause, maybe_applied = _first_attempt_s(request, timeout), _PAUSE_MIN_S, False
        refusals = 0
        while True:
            # With another token the cluster may apply a write again, for example if that token has other roles.
            if not (request.keyed and maybe_applied):
                request.sent_token = request.token or self._token.text
            node = self.nodes.current
            poll_end = now() + _ask_to_wait(request, wait_end, poll)
            if request.keyed:
                may_return = maybe_applied or request.claims or (request.key and not request.brief_key)
                window = math.inf if may_return else request.wait + timeout + _WINDOW_SLACK_S
                request.query["idempotency_window"] = _window_text(window)
            try:
                # A request that cannot be retried gets the whole timeout for its one attempt.
                answer_by = min(poll_end + (timeout if request.no_retry else attempt_s), deadline)
                response = await self._attempt(node, request, headers, attempt_s, answer_by, deadline)
            except Error as error:
                self.check_process(_doubtful_outcome(request))
                # A node reports "applied" if it lacks the memory to send the results of a write.
                request.in_doubt = maybe_applied = maybe_applied or error.outcome != "not_applied"
                if not maybe_applied and _may_drop_key(request, error):
                    del request.query["idempotency_window"]
                    request.keyed, request.no_retry = False, True
                    return await self._send(request, wait_end, timeout)
                may_be_doubled = maybe_applied and (request.keyed or request.no_retry)
                if self._has_new_token(request, error) and not may_be_doubled and now() < deadline:
                    continue
                if self._awaits_token(request, error) and not may_be_doubled and refusals < _REFUSALS_MAX:
                    refusals += 1
                    if now() + _REFUSAL_PAUSE_S < deadline:
                        await self.closed.wait_until(now() + _REFUSAL_PAUSE_S)
                        continue
                transient = isinstance(error, Unavailable)
                if transient:
                    self.nodes.failed(node)
                unsafe = maybe_applied and request.no_retry
                if not transient or now() + pause >= deadline or unsafe:
                    self._finished(request, headers, maybe_applied)
                    if maybe_applied and error.outcome == "not_applied" and not _is_stored(error):
                        error.outcome = "unknown"
                    raise
                if now() >= answer_by:
                    attempt_s *= 2
                await self.closed.wait_until(now() + random.uniform(pause / 2, pause))
                pause = min(2 * pause, _PAUSE_MAX_S)
                continue
            if not request.wait or response.status != _STILL_WAITING:
                request.result = response.json
                self._finished(request, headers, maybe_applied, response.size)
                return response
            request.query["resume"], request.in_doubt = response.json["resume"], maybe_applied
            deadline, poll = wait_end + timeout, request.poll
            attempt_s, pause = _first_attempt_s(request, timeout), _PAUSE_MIN_S

    def _has_new_token(self, request: Request, error: Error) -> bool:
        if error.code not in (*REFUSALS, "overloaded"):  # which follows many wrong tokens from one address
            return False
        self._token.reload()
        return request.token is None and self._token.text != request.sent_token

    def _awaits_token(self, request: Request, error: Error) -> bool:
        """A refusal would end a lease or a watch for good, although the next token may be a moment away."""
        return error.code == "unauthenticated" and self._token.has_file and (request.urgent or request.streams)

    def _key_headers(self, request: Request) -> dict[str, str]:
        headers = {}
        if request.keyed:
            key = os.urandom(16).hex() if request.key is None else visible_ascii("key", request.key)
            headers["Idempotency-Key"] = key
        if done := self._done.take() if request.keyed else request.done:
            headers["Idempotency-Done"] = done
        return headers

    def _finished(self, request: Request, headers: dict[str, str], maybe_applied: bool, size: int = 0) -> None:
        if request.keyed and request.key is None and not maybe_applied:
            is_large = size > SMALL_RESPONSE_MAX and _returns_data(request)
            self._done.add(headers["Idempotency-Key"], is_large)
            if is_large:
                self.chores.add_once(self._acknowledge_large)

    async def _acknowledge_large(self, other: Caller) -> None:
        """A newer large response has added this chore again, and gets its own time."""
        large = self._done.large
        await other.closed.wait_until(now() + LARGE_WAIT_S)
        with contextlib.suppress(Error):  # the responses then expire
            while large and self._done.large == large and (done := self._done.take()):
                await other.call(Request("POST", "/txn", body={}, done=done, timeout=_ACKNOWLEDGE_S))

    async def _connect(self, node: Endpoint, deadline: float) -> Connection:
        tls = self._tls.context() if node.scheme == "https" else None
        try:
            return Connection(await connect(self.io, node.host, node.port, tls, deadline))
        except OSError as problem:
            code = "tls" if isinstance(problem, ssl.SSLCertVerificationError) else "unreachable"
            raise Unavailable({"code": code, "message": f"{node.authority}: {problem}"}) from None

    async def _attempt(
        self,
        node: Endpoint,
        request: Request,
        headers: dict[str, str],
        attempt_s: float,
        answer_by: float,
        deadline: float,
    ) -> Response:
        self.check_process()
        if self.closed.is_set():
            raise Error({"code": "closed", "message": "the client is closed"})
        data = request.encode(node.authority, headers)
        sent = now()
        soon = min(sent + attempt_s, deadline)
        idle = None if request.no_retry else self.nodes.take_idle(node)
        connection, keep = idle or await self._connect(node, soon), False
        try:
            if request.wait:
                self._waiting.add(connection)
            request.in_doubt = True
            try:
                await connection.stream.send(data, soon)
            except (ConnectionError, ssl.SSLEOFError):
                pass  # a refusal can arrive before the body has left
            if request.meanwhile:
                request.meanwhile()
            await connection.read_head(lambda: answer_by)
            status = connection.status
            if "holdfast-leader" in connection.headers:
                self.nodes.prefer_leader(connection.headers["holdfast-leader"], node)
            if request.streams and status == 200:
                keep = True
                return Response(node, connection, status, None, sent)
            body = await connection.read_body(lambda: min(now() + attempt_s, deadline))
            read = skim_page if request.skims else read_answer
            answer = read(body, connection.headers.get("content-type", "").lower())
            if status < 300 and not isinstance(answer, dict) and not request.may_return_bytes:
                raise ValueError(f"the response is not from a Holdfast node: {bytes(body[:200])!r}")
            # Requests without a retry take no idle connection, so a series of them would pile up theirs.
            keep = connection.is_reusable() and not request.no_retry and not self.closed.is_set()
        except (OSError, ValueError, RecursionError) as problem:
            raise Unavailable(_unanswered(request, f"{node.authority}: {problem}")) from None
        finally:
            self._waiting.discard(connection)
            if not keep:
                connection.stream.close()
        if keep:
            self.nodes.keep_idle(node, connection)
        if status == 307 and "redirect" not in request.query:
            request.query["redirect"] = 0  # the leader may be no endpoint, so this node must forward
            return await self._attempt(node, request, headers, attempt_s, answer_by, deadline)
        if status < 300:
            return Response(node, connection, status, answer, sent, len(body))
        if isinstance(answer, dict) and isinstance(answer.get("error"), dict):
            raise error_from({"code": "unknown"} | answer["error"], status)
        details = _unanswered(request, f"{node.authority}: status {status}: {bytes(body[:200])!r}")
        raise Unavailable(details, status) if status >= 500 else Error(details, status)


def _doubtful_outcome(request: Request) -> str:
    return "not_applied" if request.method == "GET" else "unknown"


def _unanswered(request: Request, message: str) -> Json:
    return {"code": "unreachable", "message": message, "outcome": _doubtful_outcome(request)}
