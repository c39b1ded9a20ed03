"""Gives back the jobs that a request may have claimed, although the application never got them.

That happens if a pop is cancelled, or fails with an unknown outcome. A lease that lives on would
keep such a claim for ever.
"""

from __future__ import annotations

from typing import Any

from . import op
from ._caller import Caller, Request
from ._errors import Error
from ._values import Json, read_txn


def makes_claim(operation: Json) -> bool:
    return operation.get("type") == "pop" and ("to" in operation or "to_b64" in operation)


async def give_back_claims(caller: Caller, request: Request) -> None:
    async def post(path: str, body: Json | bytes | None, key: str | None = None) -> Any:
        return await caller.call(Request("POST", path, {}, body, keyed=True, key=key, brief_key=True))

    try:
        # An empty transaction uses up the idempotency key, so the request can no longer be applied.
        await post("/txn", {}, request.sent_key)
        return
    except Error as error:
        if error.code != "idempotency_key_reused":
            raise
    # The request has been applied, so repeating it only fetches its results.
    for job in read_txn(await post(request.path, request.body, request.sent_key)).results:
        if job.claim:
            await post(
                "/txn", {"if": [op.compare(job.claim, revision=job.claim_revision)], "then": [op.delete(job.claim)]}
            )
