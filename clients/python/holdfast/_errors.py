"""The exceptions, and how the error objects of holdfast-api(7) map to them."""

from ._values import Json

REFUSALS = "unauthenticated", "forbidden"  # the codes after which another token may succeed


class Error(Exception):
    """A request failed.

    `code` is stable. `outcome` is the fate of a write: "applied", "not_applied" or "unknown".
    `status` is 0 without an HTTP status. `details` is the node's whole error object.
    """

    def __init__(self, details: Json, status: int = 0) -> None:
        super().__init__(details, status)
        self.details, self.status = details, status
        self.code: str = details["code"]
        self.message: str = details.get("message", "")
        self.hint: str = details.get("hint", "")
        self.outcome: str = details.get("outcome", "not_applied")

    def __str__(self) -> str:
        hint = f" ({self.hint})" if self.hint else ""
        warning = "; the write may have been applied" if self.outcome == "unknown" else ""
        return f"{self.code}: {self.message}{hint}{warning}"


class Unavailable(Error):
    """No node could serve the request within the timeout."""


class ConditionFailed(Error):
    """The key is not at `if_revision`; it is at `details["revision"]`."""


class OutOfRange(Error):
    """A sum is beyond its bounds or beyond 64 bits, or a revision does not exist yet."""

    @property
    def ttl(self) -> float | None:
        """The seconds until the counter expires, or None if it has no ttl of its own."""
        return self.details["ttl_ms"] / 1000 if "ttl_ms" in self.details else None


class Compacted(Error):
    """The revision is older than the history, which begins at `details["oldest_revision"]`."""


class Locked(Error):
    """Another client holds the lock; `details.get("holder")` is its value."""


class LeaseLost(Error):
    """The lease or lock has ended, or could not be renewed in time."""


_CLASSES: dict[str, type[Error]] = {
    "condition_failed": ConditionFailed,
    "compacted": Compacted,
    "locked": Locked,
    "no_such_lease": LeaseLost,
    "out_of_range": OutOfRange,
    **dict.fromkeys(
        (
            "importing",
            "no_leader",
            "overloaded",
            "request_timeout",
            "shutting_down",
            "state_differs",
            "timeout",
            "too_many_idempotency_keys",
            "too_stale",
            "witness",
        ),
        Unavailable,
    ),
}


def error_from(details: Json, status: int = 0) -> Error:
    return _CLASSES.get(details["code"], Error)(details, status)
