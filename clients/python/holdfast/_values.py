"""What requests return, and how keys and values travel in JSON."""

from __future__ import annotations

import binascii
import math
import re
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Any, Iterable, Literal, Union

Json = dict[str, Any]
Data = Union[str, bytes]
Consistency = Literal["linearizable", "lease", "stale"]
When = Union[int, str, datetime, timedelta]  # a revision; "15m" or "now"; a time; an age
Duration = Union[float, str, timedelta]  # seconds, or text such as "30s" or "1h30m"
Ttl = Union[Duration, None]  # also "keep"

_UNIT_S = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86400}
_SEPARATOR = re.compile(rb"[^0-9A-Za-z\x80-\xff]")
_DURATION_PART = re.compile(r"([0-9]+\.?[0-9]*|\.[0-9]+) *(ns|us|µs|ms|s|m|h|d) *")


def to_bytes(data: Data) -> bytes:
    if isinstance(data, str):
        return data.encode("utf-8", "surrogateescape")
    if type(data) is bytes:
        return data
    try:
        return bytes(memoryview(data))  # bytes(5) would be five zeros
    except TypeError:
        raise TypeError(f"keys and values are str or bytes, not {type(data).__name__}") from None


def to_base64(data: Data) -> str:
    return binascii.b2a_base64(to_bytes(data), newline=False).decode()


def member(name: str, data: Data) -> Json:
    """A JSON member: as text if that needs no escapes for control characters, else base64."""
    if isinstance(data, str) and data.isprintable():
        return {name: data}
    return {name + "_b64": to_base64(data)}


def changed_prefix(prefix: Data, for_all_keys: str) -> Data:
    """Refuses an empty prefix for a write, which is usually a variable that was not set."""
    if not to_bytes(prefix):
        raise ValueError(f"the prefix is empty; to change all keys, use {for_all_keys}")
    return prefix


class DeleteAll(dict[str, Any]):
    """The operation of `op.delete_all()`. Its type sets it apart from a prefix that is empty by mistake."""


def check_prefix(operation: Json) -> None:
    """Refuses a prefix that covers more keys than was probably meant, also in an operation written by hand."""
    kind = operation.get("type")
    if kind not in ("delete_prefix", "append", "pop"):
        return
    prefix = _bytes(operation, "prefix")
    if kind == "delete_prefix" and prefix == b"" and not isinstance(operation, DeleteAll):
        changed_prefix(prefix, "op.delete_all()")
    if kind != "delete_prefix" and prefix is not None and not _SEPARATOR.fullmatch(prefix[-1:]):
        raise ValueError(f'the prefix of a queue must end in a separator, such as "/" or ":"; {prefix!r} does not')


def seconds(time: Duration) -> float:
    if isinstance(time, timedelta):
        return time.total_seconds()
    if not isinstance(time, str):
        return float(time)
    if not time or _DURATION_PART.sub("", time):
        raise ValueError(f'invalid duration {time!r}; give seconds, or text such as "30s" or "1h30m"')
    return sum(float(number) * _UNIT_S[unit] for number, unit in _DURATION_PART.findall(time))


def duration(time: Duration | None) -> str | None:
    """Rounds to nanoseconds first, so that 1.1 does not become 1101ms by the error of a float."""
    return None if time is None else f"{math.ceil(round(seconds(time) * 1000, 6))}ms"


def ttl_text(ttl: Ttl) -> str | None:
    return "keep" if ttl == "keep" else duration(ttl)


def when_text(when: When | None) -> str | None:
    if isinstance(when, datetime):  # without a zone, it is local time
        return when.astimezone(timezone.utc).isoformat()
    if isinstance(when, timedelta):
        return duration(when)
    return None if when is None else str(when)


def _bytes(json: Json, name: str) -> bytes | None:
    if (text := json.get(name + "_b64")) is not None:
        return binascii.a2b_base64(text)
    return None if (data := json.get(name)) is None else to_bytes(data)


def _value(json: Json) -> bytes | None:
    """Tries the usual forms first, because this runs for each key of a list."""
    data = json.get("value")
    if type(data) is str:
        return data.encode("utf-8", "surrogateescape")
    return data if type(data) is bytes else _bytes(json, "value")


def read_key(json: Json, name: str = "key") -> str:
    return json.get(name) or (_bytes(json, name) or _bytes(json, "prefix") or b"").decode("utf-8", "surrogateescape")


def unpack_values(answer: Json, tail: memoryview) -> None:
    """Gives the items of a packed response their values, which follow its JSON."""
    for item in answer.get("kvs", (answer,)):
        if "value_at" in item:
            start, end = item["value_at"], item["value_at"] + item["value_size"]
            if not 0 <= start <= end <= len(tail):
                raise ValueError("a value lies outside of the response")
            item["value"] = tail[start:end].tobytes()


@dataclass(frozen=True)
class Item:
    """A key and its value. `ttl` and `lease` are None if, and only if, the key does not expire.

    `ttl` is the time left from `get`, the whole time to live from `list` and a stale `get`, and
    NaN in a transaction and a mirror, which have only the lease.
    """

    key: str
    value: bytes
    revision: int
    create_revision: int
    version: int
    ttl: float | None = None
    lease: str | None = None

    @property
    def text(self) -> str:
        return self.value.decode()


class Listing(list[Item]):
    """Items in the order of their keys, all as of `revision`. `more`: a limit cut it short.

    `prefixes`: in a list with a delimiter, the beginnings of the deeper keys.
    """

    def __init__(self, items: Iterable[Item] = (), revision: int = 0, more: bool = False) -> None:
        self[:] = items
        self.revision, self.more = revision, more
        self.prefixes: list[str] = []

    def __repr__(self) -> str:
        return super().__repr__() + (f" and the prefixes {self.prefixes}" if self.prefixes else "")


@dataclass(frozen=True)
class Event:
    """A key was put or deleted. The value of a deleted key is empty."""

    type: Literal["put", "delete"]
    key: str
    value: bytes
    revision: int
    create_revision: int
    version: int
    previous: bytes | None
    lease: str | None = None  # of a key that expires
    expired: bool = False  # deleted because its ttl or its lease ran out

    @property
    def text(self) -> str:
        return self.value.decode()


@dataclass(frozen=True)
class PastChange:
    """A put or a delete in the history. The value of a deleted key is empty."""

    type: Literal["put", "delete"]
    key: str
    value: bytes
    revision: int
    time: datetime | None  # None if it predates an import from etcd
    lease: str | None = None  # of a key that expires
    expired: bool = False  # deleted because its ttl or its lease ran out
    by: str | None = None  # the identity that made the change, if it is known

    @property
    def text(self) -> str:
        return self.value.decode()


@dataclass(frozen=True)
class Reverted:
    """What a revert did, or would do. `keys` has the first keys for each of the three actions."""

    revision: int
    to: int
    put: int
    deleted: int
    skipped: int
    keys: list[tuple[Literal["put", "delete", "skip"], str]]


@dataclass(frozen=True)
class Change:
    """All watched events of one revision; or, if `initial`, all keys that existed then."""

    revision: int
    events: list[Event]
    initial: bool = False


@dataclass(frozen=True)
class Result:
    """Of one operation: `value` for add, get and pop (None: absent), `items` for list."""

    type: str
    key: str
    value: bytes | None
    revision: int
    version: int
    deleted: int
    items: Listing
    lease: str | None = None  # get, pop: of a key that expires
    claim: str = ""  # pop with `to`: the key that it created,
    claim_revision: int = 0  # and its revision
    ttl: float | None = None  # set, add, touch, get: seconds left, if the key has a ttl of its own

    @property
    def text(self) -> str:
        return (self.value or b"").decode()


@dataclass(frozen=True)
class TxnResult:
    """True if the comparisons held."""

    succeeded: bool
    revision: int
    results: list[Result]

    def __bool__(self) -> bool:
        return self.succeeded


@dataclass(frozen=True)
class LockEntry:
    """A client that holds a lock, or waits for it. A waiter will get this `token`."""

    value: bytes
    token: int
    limit: int
    lease: str | None  # of a holder

    @property
    def text(self) -> str:
        return self.value.decode()


@dataclass(frozen=True)
class LockState:
    """The first 1,000 entries of a lock's queue, oldest first. A free lock has no holders."""

    holders: list[LockEntry]
    waiters: list[LockEntry]


def read_lock_state(json: Json) -> LockState:
    def entry(each: Json, token: str) -> LockEntry:
        return LockEntry(_bytes(each, "value") or b"", each[token], each["limit"], each.get("lease"))

    holders = [json, *json.get("other_holders", ())] if json["held"] else []
    return LockState(
        [entry(each, "token") for each in holders], [entry(each, "since_revision") for each in json["waiters"]]
    )


# A response can have thousands of items, events or results. So these are filled in directly: the constructor of a
# frozen dataclass calls object.__setattr__ for each field, which takes longer than parsing the JSON.


def read_item(json: Json) -> Item:
    item = object.__new__(Item)
    fields = item.__dict__
    fields["key"] = json.get("key") or read_key(json)
    fields["value"] = _value(json) or b""
    fields["revision"] = json["revision"]
    fields["create_revision"] = json["create_revision"]
    fields["version"] = json["version"]
    lease = json.get("lease")
    fields["ttl"] = None if lease is None else json.get("ttl_ms", json.get("lease_ttl_ms", math.nan)) / 1000
    fields["lease"] = lease
    return item


def read_prefixes(page: Json) -> list[str]:
    others = (read_key({"prefix_b64": text}) for text in page.get("prefixes_b64", ()))
    return [*page.get("prefixes", ()), *others]


def read_event(json: Json, revision: int) -> Event:
    event = object.__new__(Event)
    fields = event.__dict__
    fields["type"] = json["type"]
    fields["key"] = json.get("key") or read_key(json)
    fields["value"] = _value(json) or b""
    fields["revision"] = json.get("revision", revision)
    fields["create_revision"] = json.get("create_revision", 0)
    fields["version"] = json.get("version", 0)
    fields["previous"] = _bytes(json, "previous") if "previous" in json or "previous_b64" in json else None
    fields["lease"] = json.get("lease")
    fields["expired"] = json.get("expired", False)
    return event


def read_past_change(json: Json) -> PastChange:
    time = datetime.fromisoformat(json["time"].replace("Z", "+00:00")) if "time" in json else None
    return PastChange(
        json["type"],
        read_key(json),
        _value(json) or b"",
        json["revision"],
        time,
        json.get("lease"),
        json.get("expired", False),
        json.get("by"),
    )


def read_reverted(json: Json) -> Reverted:
    return Reverted(
        json["revision"],
        json["to"],
        json["put"],
        json["deleted"],
        json["skipped"],
        [(key["action"], read_key(key)) for key in json["keys"]],
    )


def _read_result(json: Json, revision: int) -> Result:
    items = Listing((), revision, json.get("more", False))
    if "kvs" in json:
        items.extend(map(read_item, json["kvs"]))
        items.prefixes = sorted(read_prefixes(json), key=to_bytes)
    result = object.__new__(Result)
    fields = result.__dict__
    fields["type"] = json["type"]
    fields["key"] = json.get("key") or read_key(json)
    fields["value"] = _value(json) if "value" in json or "value_b64" in json else None
    fields["revision"] = json.get("revision", 0)
    fields["version"] = json.get("version", 0)
    fields["deleted"] = json.get("deleted", 0)
    fields["items"] = items
    fields["lease"] = json.get("lease")
    fields["claim"] = read_key(json, "claim") if "claim_revision" in json else ""
    fields["claim_revision"] = json.get("claim_revision", 0)
    fields["ttl"] = json["ttl_ms"] / 1000 if "ttl_ms" in json else None
    return result


def read_txn(json: Json) -> TxnResult:
    results = [_read_result(result, json["revision"]) for result in json["results"]]
    return TxnResult(json.get("succeeded", True), json["revision"], results)


def visible_ascii(name: str, text: str) -> str:
    if not text or not all("!" <= character <= "~" for character in text):
        raise ValueError(f"the {name} must consist of visible ASCII characters")
    return text
