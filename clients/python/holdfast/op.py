"""Comparisons and operations for `Client.txn` and `Client.batch`."""
from __future__ import annotations

from typing import Literal, Mapping, Union

from ._values import Data, Json, duration, member, to_base64

Relation = Literal["eq", "ne", "lt", "lte", "gt", "gte"]
Number = Union[int, Mapping[Relation, int], None]


def _given(**members: object) -> Json:
    return {name: value for name, value in members.items() if value is not None}


def compare(key: Data, *, prefix: bool = False, exists: bool | None = None,
            value: Data | Mapping[Relation, Data] | None = None, revision: Number = None,
            create_revision: Number = None, version: Number = None) -> Json:
    """What must hold for the key, or with `prefix` for each key under it.

    A bare value means equal; other relations are written as `revision={"lte": 60}`.
    """
    json = member("prefix" if prefix else "key", key)
    if isinstance(value, Mapping):
        json["value_b64"] = {relation: to_base64(data) for relation, data in value.items()}
    elif value is not None:
        json |= member("value", value)
    return json | _given(exists=exists, revision=revision, create_revision=create_revision,
                         version=version)


def put(key: Data, value: Data, *, if_revision: int | None = None, ttl: float | None = None,
        lease: str | None = None) -> Json:
    """Sets a key, as `Client.put` does. Conditions are for batches only."""
    return (_given(type="set", if_revision=if_revision, ttl=duration(ttl), lease=lease)
            | member("key", key) | member("value", value))


def get(key: Data) -> Json:
    """Reads a key, with the effects of the operations before it."""
    return {"type": "get"} | member("key", key)


def delete(key: Data, *, if_revision: int | None = None) -> Json:
    """Deletes a key. Conditions are for batches only."""
    return _given(type="delete", if_revision=if_revision) | member("key", key)


def delete_prefix(prefix: Data) -> Json:
    """Deletes all keys under a prefix."""
    return {"type": "delete_prefix"} | member("prefix", prefix)


def add(key: Data, by: int = 1) -> Json:
    """Adds to a decimal 64-bit integer. An absent key counts as 0."""
    return {"type": "add", "by": str(by)} | member("key", key)


def list(prefix: Data, *, limit: int | None = None) -> Json:
    """Reads up to 1,000 keys under a prefix."""
    return _given(type="list", limit=limit) | member("prefix", prefix)
