#!/usr/bin/env python3
"""In the JSON log, a member has the same type in every line.

Log stores such as Elasticsearch fix a member's type at its first value, and drop the lines that differ.  The type
follows from the format of the call (src/base/log_json.c), so this check sees every line that the program can write."""

import collections
import re

import sources

CALL = re.compile(r"\blog_(error|warn|info|debug|write|recurring)\(")
TOKEN = re.compile(r"""/\*.*?\*/|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|\S""", re.S)
PAIR = re.compile(r'([a-z][a-z0-9_]*)=("[^"]*"|[^ "]*)(?: |$)')
NUMBER = re.compile(r"%[hlzj]*[ud]")
IN_EVERY_LINE = {"time", "level", "node", "message"}
LOGGER = "src/base/log.c"  # it defines the functions


def arguments(text, start):
    """The tokens of each argument of the call whose first argument begins at `start`."""
    found, depth = [[]], 0
    for match in TOKEN.finditer(text, start):
        token = match[0]
        depth += (token in "({[") - (token in ")}]")
        if depth < 0:
            break
        if token == "," and depth == 0:
            found.append([])
        elif not token.startswith("/*"):
            found[-1].append(token)
    return found


def literal(tokens):
    """The text of adjacent string literals, with a letter for PRIu64 and the like.  Another macro counts as text."""
    if not tokens[0].startswith('"'):
        return None
    return "".join(
        token[1:-1].replace('\\"', '"') if token[0] == '"' else token[3] if token.startswith("PRI") else "text"
        for token in tokens
    )


def members(pairs):
    """The name and type of each member; None if the format is not a list of name=value."""
    found, at = [], 0
    while at < len(pairs):
        pair = PAIR.match(pairs, at)
        if pair is None:
            return None
        found.append((pair[1], "a number" if NUMBER.fullmatch(pair[2]) else "a string"))
        at = pair.end()
    return found


def check(top):
    """The complaints, and the number of files."""
    paths, complaints, uses = sources.files(top, ["src"], (".c",)), [], collections.defaultdict(dict)
    for path in paths:
        text = "\n".join(sources.lines_of(top, path))
        for call in CALL.finditer(text):
            if path == LOGGER and text[: call.start()].endswith("void "):
                continue
            where = f"{path}:{text.count(chr(10), 0, call.start()) + 1}"
            pairs = literal(arguments(text, call.end())[2 if call[1] in ("write", "recurring") else 1])
            found = None if pairs is None else members(pairs)
            if found is None:
                complaints.append(
                    f'{where}: give the pairs as a literal with fixed names, such as "term=%u why=\\"%s\\""'
                )
                continue
            taken = set(IN_EVERY_LINE)
            for name, kind in found:
                if name in taken:
                    complaints.append(f"{where}: the line already has a member {name}; choose another name")
                taken.add(name)
                uses[name].setdefault(kind, []).append(where)
    for name, kinds in sorted(uses.items()):
        if len(kinds) > 1:
            complaints.append(
                f"{name} is "
                + ", but ".join(f"{kind} in {' '.join(places[:3])}" for kind, places in kinds.items())
                + "; rename one of them"
            )
    return complaints, len(paths)


if __name__ == "__main__":
    sources.finish("log_members", *check(sources.TOP))
