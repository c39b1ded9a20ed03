"""Parses the body of a response.

Each page of a list ends with the cursor for the next. So a client that only skims the page can ask for the next
one at once, and parse the items while the node is at work.
"""

from __future__ import annotations

import json
from typing import Any

from ._values import Json, unpack_values

PACKED = "application/vnd.holdfast.packed"
_ITEMS_END = b'],"count":'  # no JSON string can contain this


def read_answer(body: bytearray, content_type: str) -> Any:
    if content_type.partition(";")[0].strip() != PACKED:
        return json.loads(body) if body and "json" in content_type else bytes(body)
    end = body.index(b"\n")
    answer = json.loads(body[:end])
    try:
        unpack_values(answer, memoryview(body)[end + 1 :])
    except (AttributeError, LookupError, TypeError):
        raise ValueError("the response's items are malformed") from None
    return answer


class BrokenPage(Exception):
    """A skimmed page has turned out to be malformed, when it is too late for its request to be retried."""


class SkimmedPage(dict[str, Any]):
    """The members that follow the items of a page."""

    def __init__(self, members: Json, body: bytearray, content_type: str) -> None:
        super().__init__(members)
        self._body, self._content_type = body, content_type

    def read_whole(self) -> Json:
        try:
            page = read_answer(self._body, self._content_type)
        except (ValueError, RecursionError):
            page = None
        if not isinstance(page, dict):
            raise BrokenPage
        return page


def skim_page(body: bytearray, content_type: str) -> Any:
    """Like `read_answer`, but returns a SkimmedPage if the end of the JSON suffices to ask for a next page."""
    end = body.find(b"\n")
    start = body.rfind(_ITEMS_END, 0, end)
    try:
        members = json.loads(b"{" + body[start + len("],") : end]) if start >= 0 else {}
    except ValueError:
        members = {}
    if members.keys() >= {"more", "cursor", "revision"}:
        return SkimmedPage(members, body, content_type)
    return read_answer(body, content_type)
