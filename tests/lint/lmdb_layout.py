#!/usr/bin/env python3
"""Only src/storage/pages knows LMDB's pages and private fields, so a port to another version changes one folder."""
import re

import sources

HOME = "src/storage/pages/"
SIGNS = {
    r"#\s*include.*page_format\.h": "includes the layout of LMDB's pages",
    r"(?i)0xBEEFC0DE": "reads a meta page",
    r"mdb_(cursor_open|get)\([^,]+, 0,": "reads LMDB's list of free pages",
    r"\*\)(\w+(->|\.))*(txn|env)[;,)]": "casts a handle of LMDB",
}


def check(top):
    """The complaints, and the number of files."""
    paths = sources.files(top, ["src/storage"], (".c", ".h"))
    return [f"{path}:{number} {what}: move that code to a .c file in {HOME}"
            for path in paths if not (path.startswith(HOME) and path.endswith((".c", "/page_format.h")))
            for number, line in enumerate(sources.lines_of(top, path), 1)
            for pattern, what in SIGNS.items() if re.search(pattern, line)], len(paths)


if __name__ == "__main__":
    sources.finish("lmdb_layout", *check(sources.TOP))
