#!/usr/bin/env python3
"""Only src/storage/lmdb_internals goes beyond LMDB's documented interface, and docs/contributing/libraries.md lists
each of its files.

So a port to another version of LMDB changes one folder, and begins with a complete list.  Only src/storage may include
lmdb.h (includes.py), but a function of the C library could be overridden anywhere, so all of src is searched for that.
"""

import ctypes
import os
import re

import sources

HOME = "src/storage/lmdb_internals/"
SECTION = "## Change to another LMDB"
SIGNS = {
    r"#\s*include.*page_format\.h": "includes the layout of LMDB's pages",
    r"(?i)0xBEEFC0DE": "reads a meta page",
    r"\bmdb_(cursor_open|get|put|stat)\([^,]+, [01],": "uses one of LMDB's own databases",
    r"\*\)(\w+(->|\.))*(txn|env)[;,)]": "casts a handle of LMDB",
    r"\bmdb_reader_list\(": "parses LMDB's reader table",
    r"\b(madvise|mincore)\(": "asks the kernel about LMDB's map",
    r"FALLOC_FL_PUNCH_HOLE": "punches holes into a data file",
    r'opendir\("/proc/self/fd': "searches for LMDB's descriptors",
    r"open(at)?\(.*lock\.mdb": "opens LMDB's lock file",
    r"RTLD_NEXT": "wraps a function of the C library",
}
# The first line of a function that is not static: it begins in the first column, and has no semicolon.
DEFINITION = re.compile(r"(?!static\b|typedef\b)\w.*?[ *](\w+)\([^(;][^;]*$")
LIBC = ctypes.CDLL("libc.so.6")


def findings(path, line):
    if path.startswith("src/storage/"):
        yield from (what for pattern, what in SIGNS.items() if re.search(pattern, line))
    definition = DEFINITION.match(line)
    if definition and hasattr(LIBC, definition[1]):
        yield f"overrides the C library's {definition[1]}"


def is_home(path):
    """The folder's headers are its interface to the rest, so all but the layout itself must be as clean as the rest."""
    return path.startswith(HOME) and path.endswith((".c", "/page_format.h"))


def unlisted_files(top, paths):
    section = (
        "\n".join(sources.lines_of(top, "docs/contributing/libraries.md")).partition(SECTION)[2].partition("\n## ")[0]
    )
    first_column = " ".join(line.split("|")[1] for line in section.split("\n") if line.startswith("|"))
    modules = re.findall(r"`(\w+)\.[ch]`", first_column)
    return [
        path for path in paths if path.startswith(HOME) and os.path.splitext(os.path.basename(path))[0] not in modules
    ]


def check(top):
    """The complaints, and the number of files."""
    paths = sources.files(top, ["src"], (".c", ".h"))
    complaints = [
        f"{path}:{number} {what}: move that code to a .c file in {HOME}"
        for path in paths
        if not is_home(path)
        for number, line in enumerate(sources.lines_of(top, path), 1)
        for what in findings(path, line)
    ]
    complaints += [
        f'{path}: add it to the first table under "{SECTION}" in docs/contributing/libraries.md'
        for path in unlisted_files(top, paths)
    ]
    return complaints, len(paths)


if __name__ == "__main__":
    sources.finish("lmdb_layout", *check(sources.TOP))
