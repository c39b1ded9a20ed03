"""Leases and locks that renew themselves.

The cluster keeps a lease for its time to live after the last answered request was *sent*. The
client counts from that moment, so it gives a lease up before the cluster ends it.

The client never knows that a lease has expired, because leases stand still while the cluster has
no leader. So a release is repeated until a node answers it, however long ago the last renewal was.
"""

from __future__ import annotations

import contextlib
import math
from typing import TypeVar

from ._caller import POLL_S, Caller, Request, Response
from ._errors import REFUSALS, Error, LeaseLost, Locked, Unavailable
from ._io import now
from ._values import Data, Duration, duration, member, read_key, seconds

_RENEWALS = 3  # in each time to live
_LEASE_RENEW_MAX_S = 15.0  # keeps the connection in use, so that a renewal needs no name server
_LOCK_RENEW_MAX_S = 1.0
Self = TypeVar("Self", bound="AsyncLease")


class AsyncLease:
    """A lease that is renewed from `acquire` to `release`, or inside a with block. Single use."""

    def __init__(self, caller: Caller, ttl: float) -> None:
        self.id, self.ttl = "", ttl
        self._caller, self._renewed, self._ended = caller, 0.0, caller.io.flag()
        self._released, self._interval = False, min(ttl / _RENEWALS, _LEASE_RENEW_MAX_S)
        self._revoked = False  # the cluster has confirmed the release
        self._request: Request | None = None  # the latest one that asked for the lease

    async def __aenter__(self: Self) -> Self:
        await self.acquire()
        return self

    async def __aexit__(self, kind: object, *_: object) -> None:
        try:
            if kind is None and not self._released:
                self.check()
            await self.release()
        except LeaseLost:
            await self.release()
            raise
        except BaseException:
            self._abandon()
            raise

    @property
    def held(self) -> bool:
        """Whether the promised time is still running. Once lost, it stays lost."""
        if self._caller.inherited:
            return False
        if self.id and now() >= self._renewed + self.ttl:
            self._ended.set()
        return bool(self.id) and not self._ended.is_set()

    def check(self) -> None:
        """Raises LeaseLost unless it is held."""
        if not self.held:
            raise LeaseLost(
                {
                    "code": "no_such_lease",
                    "message": "the lease has ended, was not renewed in time, "
                    "has lost the key of its lock, or belongs to the parent process",
                }
            )

    async def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Waits until it is no longer held. False: it still is after `timeout` seconds."""
        deadline = math.inf if timeout is None else now() + seconds(timeout)
        while self.held and now() < deadline:
            await self._ended.wait_until(min(deadline, self._renewed + self.ttl))
        return not self.held

    async def acquire(self) -> None:
        """Obtains it, and starts to renew it."""
        if self.id:
            raise RuntimeError("a lease or lock can be acquired only once; make a new one")
        try:
            begun = now()
            while not self.id:
                with contextlib.suppress(LeaseLost):  # it ended before the response arrived
                    response = await self._obtain(begun)
                    lease, self._renewed = str(response.json["lease"]), response.sent
                    if now() > self._renewed + self.ttl / _RENEWALS:
                        await self._renew(lease, self._caller.timeout)
                    self.id = lease
            self._caller.io.spawn(self._keep, self._ended)
        except Locked:
            raise  # the cluster has nothing to clean up
        except BaseException:
            self._abandon()
            raise

    async def release(self) -> bool:
        """Ends it and deletes its keys.

        False: no node has answered, and the client keeps trying in the background. Call again to learn more.
        """
        try:
            if not self.id or self._caller.inherited:
                return True
            self._released = True
            self._ended.set()
            await self._end(self._caller)
        except Unavailable:
            self._caller.chores.add_once(self._end)
        except BaseException:
            self._abandon()
            raise
        return self._revoked

    async def _end(self, caller: Caller) -> None:
        if not self._revoked:
            with contextlib.suppress(LeaseLost):
                await self._revoke(caller, self.id)
            self._revoked = True

    def _abandon(self) -> None:
        """Undoes in the background whatever `acquire` has achieved."""
        if self._request is None or self._revoked or self._caller.inherited:
            return
        request = self._request
        if self.id:
            self._ended.set()
            self._caller.chores.add_once(self._end)
        elif request.result:
            self._caller.chores.add(lambda caller: self._revoke(caller, request.result["lease"]))
        elif request.sent_key and (request.in_doubt or "resume" in request.query):
            self._caller.chores.add(lambda caller: self._withdraw(caller, request))

    async def _withdraw(self, caller: Caller, waiting: Request) -> None:
        """Undoes a request without a result. A lease that nobody knows has no keys, so it can just expire."""

    async def _revoke(self, caller: Caller, lease: str) -> None:
        timeout = min(self.ttl, caller.timeout)
        await caller.call(Request("DELETE", f"/leases/{lease}", keyed=True, urgent=True, timeout=timeout))

    async def _obtain(self, begun: float) -> Response:
        """Each attempt that is answered has granted the lease, or has renewed it."""
        self._request = Request("POST", "/leases", body={"ttl": duration(self.ttl)}, keyed=True)
        return await self._caller.send(self._request)

    async def _renew(self, lease: str, timeout: float) -> None:
        request = Request("POST", f"/leases/{lease}/keepalive", urgent=True, timeout=timeout)
        deadline = now() + timeout
        response = await self._caller.send(request)
        await self._check_key(lease, response, deadline - now())
        self._renewed = response.sent

    async def _check_key(self, lease: str, renewed: Response, timeout: float) -> None:
        """Raises LeaseLost if a lock's key is gone, which can happen while its lease lives."""

    async def _keep(self) -> None:
        try:
            while not await self.wait_lost(self._renewed + self._interval - now()):
                with contextlib.suppress(Unavailable):
                    await self._renew(self.id, self._renewed + self.ttl - now())
        except Error:
            pass  # revoked, forbidden or closed: the holder learns it from `held`
        finally:
            self._ended.set()


class AsyncLock(AsyncLease):
    """A lock, and the lease that holds it. `key` and the fencing `token` come with `acquire`."""

    def __init__(self, caller: Caller, name: str, value: Data, ttl: float, wait: float | None, limit: int) -> None:
        super().__init__(caller, ttl)
        self.key, self.token, self._name, self._has_waited = "", 0, name, False
        self._interval = min(self._interval, _LOCK_RENEW_MAX_S)
        self._body, self._wait = member("value", value), math.inf if wait is None else wait
        self._query = {"ttl": duration(self.ttl), "limit": None if limit == 1 else limit}

    async def _obtain(self, begun: float) -> Response:
        while True:
            # Each poll renews the lease, so a process that hangs keeps its place for only one ttl.
            self._request = Request(
                "POST",
                "/locks/" + self._name,
                dict(self._query),
                self._body,
                keyed=True,
                wait=max(begun + self._wait - now(), 0),
                poll=min(POLL_S, self.ttl / _RENEWALS),
            )
            try:
                response = await self._caller.send(self._request)
            except (Locked, Unavailable) as error:
                self._has_waited |= isinstance(error, Locked)  # and has lost its place
                if now() >= begun + self._wait or not self._has_waited:
                    raise
                if isinstance(error, Unavailable):
                    self._abandon()  # or the next request would wait behind this one
            except Error as error:
                # A request in doubt cannot change to a new token, but a new request can.
                if error.code not in REFUSALS or not self._request.in_doubt:
                    raise
            else:
                self.key, self.token = read_key(response.json), response.json["token"]
                return response

    async def _check_key(self, lease: str, renewed: Response, timeout: float) -> None:
        if renewed.json.get("token") == self.token:
            return
        query = {"prefix": self.key, "limit": 1, "keys_only": True}
        page = await self._caller.call(Request("GET", "/kv", query, urgent=True, timeout=timeout))
        if [(kv["create_revision"], kv.get("lease")) for kv in page["kvs"]] != [(self.token, lease)]:
            raise LeaseLost({"code": "no_such_lease", "message": "the key of the lock is gone"})

    async def _withdraw(self, caller: Caller, waiting: Request) -> None:
        """A copy of the request that does not wait leaves the queue, or gets the lock."""
        request = Request(
            "POST",
            waiting.path,
            self._query | {"resume": waiting.query.get("resume")},
            self._body,
            keyed=True,
            key=waiting.sent_key,
            token=waiting.sent_token,
            brief_key=True,
        )
        await self._revoke(caller, (await caller.call(request))["lease"])
