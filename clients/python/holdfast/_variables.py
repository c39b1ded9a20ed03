"""The client's environment variables. src/base/config/variables.h has the rule for a misspelt one."""

from __future__ import annotations

import os

_PREFIX = "HOLDFAST_"
_NAMES = "ENDPOINTS", "TOKEN", "TOKEN_FILE", "CACERT", "CERT", "KEY"
_LONG_NAME_MIN = 5


def variable(name: str) -> str | None:
    return os.environ.get(_PREFIX + name, "").rstrip(" \t\r\n") or None


def _letters(name: str) -> str:
    letters = name.upper().replace("_", "").replace("-", "")
    return letters[:-4] + "FILE" if letters.endswith("PATH") else letters


def _is_near(given: str, known: str) -> bool:
    if given in (known + "FILE", known + "ENABLED"):
        return True
    if len(known) < _LONG_NAME_MIN and sorted(given) != sorted(known):
        return False
    while given and given[0] == known[:1]:
        given, known = given[1:], known[1:]
    one_less, swapped = given[1:], given[1::-1] + given[2:]
    return known in (one_less, swapped) or known[1:] in (one_less, given)


def check_variable_names() -> None:
    names = {_letters(name): _PREFIX + name for name in _NAMES}
    for given in [*os.environ]:
        if given.upper().startswith(_PREFIX):
            letters = _letters(given[len(_PREFIX) :])
            meant = names.get(letters) or next((names[each] for each in names if _is_near(letters, each)), None)
            if meant and meant != given and not os.environ.get(meant):
                raise ValueError(f"the variable {given} has no effect: name it {meant}")
