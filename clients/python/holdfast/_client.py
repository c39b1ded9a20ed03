"""The requests of holdfast-api(7) as methods."""

from __future__ import annotations

from typing import Any, Callable, Iterable, Sequence, TypeVar

from . import op
from ._body import BrokenPage, SkimmedPage
from ._caller import Caller, Request
from ._claims import give_back_claims, makes_claim
from ._credentials import Certificates, Token
from ._errors import Error
from ._fork import this_process
from ._io import AsyncIo, Io, now
from ._lease import AsyncLease, AsyncLock
from ._mirror import AsyncMirror, BaseMirror
from ._nodes import Nodes
from ._values import (
    Consistency,
    Data,
    DeleteAll,
    Duration,
    Item,
    Json,
    Listing,
    LockState,
    PastChange,
    Result,
    Reverted,
    Ttl,
    TxnResult,
    When,
    changed_prefix,
    check_prefix,
    duration,
    member,
    read_item,
    read_lock_state,
    read_past_change,
    read_prefixes,
    read_reverted,
    read_txn,
    seconds,
    to_bytes,
    ttl_text,
    when_text,
)
from ._variables import check_variable_names, variable
from ._watch import AsyncWatch

AnyMirror = TypeVar("AnyMirror", bound=BaseMirror)
_PAGE_KEYS_MAX = 1000


class BaseClient:
    _io: Callable[[], Io]

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        token: str | None = None,
        cacert: str | None = None,
        cert: str | None = None,
        key: str | None = None,
        timeout: Duration = 10.0,
        insecure_token: bool = False,
    ) -> None:
        """Connects on first use. Defaults come from the same variables as for holdfast(1).

        endpoints: the nodes to connect to, such as "https://db1:8001,db2,db3".
        cacert, cert, key: files with the authority of the nodes, and a client certificate.
        timeout: seconds for a call, with all its pages and retries.
        insecure_token: allows a token over plain HTTP to other machines.
        """
        check_variable_names()
        secret = Token(variable("TOKEN") if token is None else token, variable("TOKEN_FILE"))
        tls = Certificates(cacert or variable("CACERT"), cert or variable("CERT"), key or variable("KEY"))
        if endpoints is None:
            endpoints = variable("ENDPOINTS") or "localhost:8001,8002,8003"
        nodes = Nodes(endpoints, "https" if tls.are_given else "http", bool(secret.text) and not insecure_token)
        self._callers = {this_process(): Caller(self._io(), nodes, tls, secret, seconds(timeout))}

    @property
    def _caller(self) -> Caller:
        """This process's. Of two threads that make it at once, `setdefault` chooses one."""
        process = this_process()
        return self._callers.get(process) or self._callers.setdefault(
            process, [*self._callers.values()][-1].for_child()
        )

    def close(self) -> None:
        """Closes the connections. Watches, mirrors and waits end, and leases are no longer renewed."""
        self._caller.close()

    def _deadline(self, timeout: Duration | None) -> float:
        return now() + (self._caller.timeout if timeout is None else seconds(timeout))

    async def _mirror(
        self, kind: type[AnyMirror], prefix: Data, heartbeat: Duration, timeout: Duration | None
    ) -> AnyMirror:
        limit = self._caller.timeout if timeout is None else seconds(timeout)
        return await kind(lambda: self._caller, to_bytes(prefix), seconds(heartbeat), limit)._load()

    async def _write(self, method: str, path: str, query: Json, body: bytes | Json | None, key: str | None) -> Any:
        return await self._caller.call(Request(method, path, query, body, keyed=True, key=key))

    async def _write_key(self, method: str, path: str, query: Json, key: str | None) -> bool:
        """False: there is no such key."""
        try:
            await self._write(method, path, query, None, key)
        except Error as error:
            if error.code != "key_not_found":
                raise
            return False
        return True

    async def _run(
        self, path: str, body: Json, operations: list[Json], key: str | None, wait: Duration = 0.0
    ) -> TxnResult:
        wait = seconds(wait)
        if not wait >= 0:
            raise ValueError("the wait must be 0 or more seconds")
        for operation in operations:
            check_prefix(operation)
        # Without an idempotency key, a node serves a request that only reads without the log.
        keyed = key is not None or any(op.get("type") not in ("get", "list") for op in operations)
        caller, request = (
            self._caller,
            Request("POST", path, {}, body, keyed=keyed, key=key, wait=wait, claims=any(map(makes_claim, operations))),
        )
        request.all_keys = any(isinstance(operation, DeleteAll) for operation in operations)
        try:
            return read_txn(await caller.call(request))
        except BaseException:
            # With a key of its own, the application can still fetch the result.
            if request.claims and request.in_doubt and request.sent_key and key is None and not caller.inherited:
                caller.chores.add(lambda other: give_back_claims(other, request))
            raise

    async def _run_one(self, operation: Json, key: str | None, wait: Duration = 0.0) -> Result:
        body = {"operations": [operation]}
        return (await self._run("/batch", body, [operation], key, wait)).results[0]

    async def _list(self, query: Json, limit: int | None, deadline: float, skims: bool) -> Listing:
        items, query = Listing(more=True), query.copy()
        page: Json = {"kvs": ()}  # the latest, which is read while the node makes the next
        count = first_item = first_prefix = 0

        def read_page() -> None:
            """Parses the latest page. Each attempt of the next request repeats this."""
            whole = page.read_whole() if isinstance(page, SkimmedPage) else page
            items[first_item:] = map(read_item, whole["kvs"])
            items.prefixes[first_prefix:] = sorted(read_prefixes(whole), key=to_bytes, reverse=query["order"] == "desc")

        while items.more and count != limit:
            if limit is not None:
                query["limit"] = min(limit - count, _PAGE_KEYS_MAX)
            page = await self._caller.call(
                Request(
                    "GET", "/kv", query, reads_items=True, skims=skims, meanwhile=read_page, timeout=deadline - now()
                )
            )
            first_item, first_prefix = len(items), len(items.prefixes)
            count += page["count"]
            items.revision, items.more = page["revision"], page["more"]
            query["cursor"] = page.get("cursor")
        read_page()
        return items


class AsyncClient(BaseClient):
    """The client for asyncio. Tasks, event loops, threads and forked processes can share it."""

    # `Client` borrows these methods, so they use only what `BaseClient` has.
    _io = AsyncIo

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    async def get(
        self,
        key: Data,
        *,
        revision: int | None = None,
        at: When | None = None,
        consistency: Consistency | None = None,
        min_revision: int | None = None,
        max_stale: Duration | None = None,
    ) -> Item | None:
        """The key as it is, or as it was at `revision` or `at`; None if it is absent."""
        query = {
            "key": to_bytes(key),
            "revision": revision,
            "consistency": consistency,
            "min_revision": min_revision,
            "max_stale": duration(max_stale),
            "at": when_text(at),
        }
        try:
            return read_item(await self._caller.call(Request("GET", "/kv", query, reads_items=True)))
        except Error as error:
            if error.code != "key_not_found":
                raise
            return None

    async def put(
        self,
        key: Data,
        value: Data,
        *,
        if_revision: int | None = None,
        ttl: Ttl = None,
        lease: str | None = None,
        idempotency_key: str | None = None,
    ) -> int:
        """Sets a key and returns its revision. `if_revision=0`: only if it is absent.

        With `ttl="keep"` the key must exist, and expires when it would have without this put.
        """
        query = {"key": key, "if_revision": if_revision, "ttl": ttl_text(ttl), "lease": lease}
        response = await self._write("PUT", "/kv", query, to_bytes(value), idempotency_key)
        return int(response["revision"])

    async def touch(
        self, key: Data, ttl: Duration, *, if_revision: int | None = None, idempotency_key: str | None = None
    ) -> bool:
        """Lets a key expire `ttl` seconds from now, and keeps its value. False: it was absent."""
        query = {"key": key, "ttl": duration(ttl), "if_revision": if_revision}
        return await self._write_key("POST", "/touch", query, idempotency_key)

    async def delete(self, key: Data, *, if_revision: int | None = None, idempotency_key: str | None = None) -> bool:
        """Deletes a key. False: it was absent."""
        query = {"key": key, "if_revision": if_revision}
        return await self._write_key("DELETE", "/kv", query, idempotency_key)

    async def delete_prefix(self, prefix: Data, *, idempotency_key: str | None = None) -> int:
        """Deletes all keys under a non-empty prefix atomically, and returns their number."""
        query = {"prefix": changed_prefix(prefix, "delete_all()")}
        return int((await self._write("DELETE", "/kv", query, None, idempotency_key))["deleted"])

    async def delete_all(self, *, idempotency_key: str | None = None) -> int:
        """Deletes every key atomically, and returns their number."""
        request = Request("DELETE", "/kv", {"prefix": ""}, keyed=True, key=idempotency_key, all_keys=True)
        return int((await self._caller.call(request))["deleted"])

    async def add(
        self,
        key: Data,
        by: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        ttl: Ttl = None,
        lease: str | None = None,
        idempotency_key: str | None = None,
    ) -> int:
        """Adds to a counter, and returns its new value. See `op.add`."""
        operation = op.add(key, by, min=min, max=max, ttl=ttl, lease=lease)
        return int((await self._run_one(operation, idempotency_key)).text)

    async def append(
        self,
        prefix: Data,
        value: Data,
        *,
        ttl: Duration | None = None,
        lease: str | None = None,
        idempotency_key: str | None = None,
    ) -> str:
        """Creates the next key of a queue, and returns its name."""
        operation = op.append(prefix, value, ttl=ttl, lease=lease)
        return (await self._run_one(operation, idempotency_key)).key

    async def pop(
        self,
        prefix: Data,
        *,
        to: Data | None = None,
        value: Data | None = None,
        ttl: Duration | None = None,
        lease: str | None = None,
        wait: Duration = 0.0,
        idempotency_key: str | None = None,
    ) -> Result | None:
        """Deletes or claims the first key of a queue; None if there is none. See `op.pop`.

        wait: seconds to wait for a key; `math.inf` for no limit.
        """
        operation = op.pop(prefix, to=to, value=value, ttl=ttl, lease=lease)
        result = await self._run_one(operation, idempotency_key, wait)
        return None if result.value is None else result

    async def list(
        self,
        prefix: Data | None = None,
        *,
        start: Data | None = None,
        end: Data | None = None,
        limit: int | None = None,
        reverse: bool = False,
        keys_only: bool = False,
        revision: int | None = None,
        at: When | None = None,
        consistency: Consistency | None = None,
        delimiter: Data | None = None,
        match: Data | None = None,
        min_revision: int | None = None,
        max_stale: Duration | None = None,
        timeout: Duration | None = None,
    ) -> Listing:
        """The keys of a range at one revision, from as many pages as it takes.

        delimiter: lists one level; deeper keys become `prefixes`, which count against `limit`.
        match: a pattern; `*` is any bytes but "/", `**` is any bytes, and a backslash quotes.
        timeout: replaces the client's timeout, which covers all pages together.
        """
        query: Json = {
            "prefix": prefix,
            "start": start,
            "end": end,
            "keys_only": keys_only,
            "order": "desc" if reverse else None,
            "revision": revision,
            "at": when_text(at),
            "consistency": consistency,
            "min_revision": min_revision,
            "max_stale": duration(max_stale),
            "delimiter": delimiter,
            "match": match,
        }
        deadline = self._deadline(timeout)
        try:
            return await self._list(query, limit, deadline, skims=True)
        except BrokenPage:
            return await self._list(query, limit, deadline, skims=False)

    async def count(
        self,
        prefix: Data | None = None,
        *,
        start: Data | None = None,
        end: Data | None = None,
        at: When | None = None,
        delimiter: Data | None = None,
        match: Data | None = None,
    ) -> int:
        """The number of keys and prefixes that `list` would return."""
        query = {
            "prefix": prefix,
            "start": start,
            "end": end,
            "at": when_text(at),
            "delimiter": delimiter,
            "match": match,
            "count_only": True,
        }
        return int((await self._caller.call(Request("GET", "/kv", query)))["count"])

    async def history(
        self,
        key: Data | None = None,
        *,
        prefix: Data | None = None,
        limit: int | None = None,
        keys_only: bool = False,
        match: Data | None = None,
        timeout: Duration | None = None,
    ) -> Sequence[PastChange]:
        """The changes of a key or a prefix, newest first, from as many pages as it takes.

        match, timeout: as for `list`.
        """
        query: Json = {"key": key, "prefix": prefix, "match": match, "keys_only": keys_only}
        changes: list[PastChange] = []
        more, deadline = True, self._deadline(timeout)
        while more and len(changes) != limit:
            if limit is not None:
                query["limit"] = min(limit - len(changes), _PAGE_KEYS_MAX)
            page = await self._caller.call(Request("GET", "/history", query, timeout=deadline - now()))
            changes.extend(map(read_past_change, page["changes"]))
            more, query["cursor"] = page["more"], page.get("cursor")
        return changes

    async def revert(
        self,
        key: Data | None = None,
        *,
        prefix: Data | None = None,
        to: When | None = None,
        undo: int | None = None,
        all_keys: bool = False,
        dry_run: bool = False,
        if_unchanged_since: int | None = None,
        idempotency_key: str | None = None,
    ) -> Reverted:
        """Makes a key, a non-empty prefix or all keys what they were then, as one new revision.

        undo: in place of `to`, the one revision to undo. Keys that have changed since are skipped.
        """
        if (to is None) == (undo is None):
            raise ValueError("give one of to and undo")
        if (key is not None) + (prefix is not None) + bool(all_keys) != 1:
            raise ValueError("give one of key, prefix and all_keys=True")
        if key is None:
            prefix = "" if prefix is None else changed_prefix(prefix, "all_keys=True")
        body: Json = {"undo": undo} if to is None else {"to": when_text(to)}
        body["dry_run"] = dry_run
        for name, data in ("key", key), ("prefix", prefix):
            body.update({} if data is None else member(name, data))
        if if_unchanged_since is not None:
            body["if_unchanged_since"] = if_unchanged_since
        request = Request("POST", "/revert", {}, body, keyed=not dry_run, key=idempotency_key, all_keys=all_keys)
        return read_reverted(await self._caller.call(request))

    async def compact(self, to: When, *, dry_run: bool = False) -> int:
        """Forgets what was replaced or deleted up to then. Returns the oldest revision left."""
        body = {"to": when_text(to), "dry_run": dry_run}
        return int((await self._caller.call(Request("POST", "/compact", {}, body)))["to"])

    async def batch(
        self, operations: Iterable[Json], *, wait: Duration = 0.0, idempotency_key: str | None = None
    ) -> TxnResult:
        """Applies operations of `holdfast.op` in order, all or none.

        wait: seconds to wait until each pop finds a key. Then it is applied as it is.
        """
        body = {"operations": [*operations]}
        return await self._run("/batch", body, body["operations"], idempotency_key, wait)

    async def txn(
        self,
        when: Iterable[Json] = (),
        then: Iterable[Json] = (),
        otherwise: Iterable[Json] = (),
        *,
        wait: Duration = 0.0,
        idempotency_key: str | None = None,
    ) -> TxnResult:
        """Atomically applies `then` if all comparisons of `when` hold, else `otherwise`.

        wait: seconds to wait until the comparisons hold.
        """
        body = {"if": [*when], "then": [*then], "else": [*otherwise]}
        return await self._run("/txn", body, body["then"] + body["else"], idempotency_key, wait)

    async def defrag(self, *, wait: Duration = 3600.0) -> Any:
        """Shrinks the files of one node; returns its `name`, `bytes_before` and `bytes_after`.

        To choose the node, make it the only endpoint of a client.
        """
        return await self._caller.call(Request("POST", "/defrag", timeout=seconds(wait), no_retry=True))

    async def backup_verified(self) -> None:
        """Reports that a backup was verified and stored. The cluster records the time."""
        await self._caller.call(Request("POST", "/snapshot/verified"))

    async def request(self, /, method: str, path: str, body: Json | None = None, **query: Data | int) -> Any:
        """Any other request; returns its JSON. A write with an unknown outcome is not repeated."""
        return await self._caller.call(
            Request(method, path, query, body, no_retry=method != "GET", may_return_bytes=True)
        )

    def watch(
        self,
        prefix: Data | None = None,
        *,
        key: Data | None = None,
        start: Data | None = None,
        end: Data | None = None,
        from_revision: int | None = None,
        initial: bool = False,
        previous: bool = False,
        heartbeat: Duration = 3.0,
        match: Data | None = None,
    ) -> AsyncWatch:
        """The changes of a prefix, a key or a range. `initial`: first the keys that exist.

        match: as for `list`.
        """
        query = {"prefix": prefix, "key": key, "start": start, "end": end, "previous": previous, "match": match}
        return AsyncWatch(self._caller, query, from_revision, initial, seconds(heartbeat))

    async def mirror(self, prefix: Data, *, heartbeat: Duration = 1.0, timeout: Duration | None = None) -> AsyncMirror:
        """Loads the keys under a prefix into a copy that a watch keeps current.

        heartbeat: how often the mirror confirms that it is current.
        timeout: replaces the client's timeout, which covers the whole load.
        """
        return await self._mirror(AsyncMirror, prefix, heartbeat, timeout)

    def lease(self, ttl: Duration = 15.0) -> AsyncLease:
        """A lease for a with block. Pass its `id` to `put`."""
        return AsyncLease(self._caller, seconds(ttl))

    def lock(
        self, name: str, value: Data = "", *, ttl: Duration = 15.0, wait: Duration | None = None, limit: int = 1
    ) -> AsyncLock:
        """A lock for a with block, which raises Locked after `wait` seconds. None: no limit.

        Without a limit, it first raises Unavailable if the cluster does not answer within the
        client's timeout. Once it waits, it outlasts outages.

        limit: how many clients may hold the lock together. The smallest limit ahead in the queue counts too.
        """
        return AsyncLock(self._caller, name, value, seconds(ttl), None if wait is None else seconds(wait), limit)

    async def lock_state(self, name: str, *, limit: int | None = None) -> LockState:
        """The holders and the waiters of a lock.

        limit: that of its clients; needed only until an upgrade from 0.2.0 is finalized.
        """
        return read_lock_state(await self._caller.call(Request("GET", "/locks/" + name, {"limit": limit})))
