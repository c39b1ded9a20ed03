"""Gives back the jobs that a request may have claimed, although the application never got them.

That happens if a pop is cancelled, or fails with an unknown outcome. A lease that lives on would
keep such a claim for ever.
"""

from __future__ import annotations

import dataclasses
from typing import Any

from . import op
from ._caller import Caller, Request
from ._errors import Error
from ._values import Json, read_txn


def makes_claim(operation: Json) -> bool:
    return operation.get("type") == "pop" and ("to" in operation or "to_b64" in operation)


async def _settle(caller: Caller, request: Request) -> Any:
    """The result of a request that was in doubt. None: it was not applied, and never will be."""
    again = Request(
        "POST",
        request.path,
        {},
        request.body,
        keyed=True,
        key=request.sent_key,
        token=request.sent_token,
        brief_key=True,
        all_keys=request.all_keys,
    )
    try:
        # An empty transaction uses up the idempotency key, so the request can no longer be applied.
        await caller.call(dataclasses.replace(again, path="/txn", query={}, body={}))
        return None
    except Error as error:
        if error.code != "idempotency_key_reused":
            raise
    # The request has been applied, so repeating it only fetches its results.
    return await caller.call(again)


async def give_back_claims(caller: Caller, request: Request) -> None:
    result = request.result or await _settle(caller, request)
    for job in read_txn(result).results if result else ():
        if job.claim:
            body = {"if": [op.compare(job.claim, revision=job.claim_revision)], "then": [op.delete(job.claim)]}
            await caller.call(Request("POST", "/txn", {}, body, keyed=True))
