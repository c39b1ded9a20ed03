#!/usr/bin/env python3
"""Only the table of situations advises moving a data directory, or joining a cluster again."""

import re

import sources

TABLE = "src/node/situation_table.c"
LITERALS = re.compile(r"""/\*.*?\*/|'(?:\\.|[^'\\\n])*'|((?:"(?:\\.|[^"\\\n])*"\s*)+)""", re.S)
ADVICE = re.compile(
    r"\baside\b|director(y|ies) away|instead of --peers|--join=|--replace=|--join (and )?--replace|mv -T"
)
# Text that only looks like such advice, by file.
ALLOWED = {
    "src/server/bootstrap/rejoin_advice.c": "--replace=%s",  # spells the table's commands
    "src/server/directory/directory_advice.c": "mv -T",  # the same
    "src/storage/datadir/directory_remove.c": "move the data aside in",  # names what has failed
    "src/storage/snapshot/snapshot_swap.c": "swap: ",  # a crash point
    "src/cli/admin/member_commands.c": "--id=NAME",  # the first start of a new member
    "src/tools/doctor/cluster/doctor_diagnose.c": "add a second node",  # the same
    "src/api/rest/admin/member_changes.c": "take its place",  # a new member, whose name or address is taken
    "src/node/membership/member_plan.c": "--replace=%016",  # the same
    "src/storage/lmdb_internals/lmdb_version.c": "with a new --data-dir",  # an upgrade, in a layer below the table
}


def check(top):
    """The complaints, and the number of files."""
    paths, complaints = sources.files(top, ["src"], (".c", ".h")), []
    for path in paths:
        code = "\n".join(sources.lines_of(top, path))
        for match in LITERALS.finditer(code):
            text = re.sub(r'"\s+"', "", match[1] or "")
            if path != TABLE and ADVICE.search(text) and not (path in ALLOWED and ALLOWED[path] in text):
                line = code.count("\n", 0, match.start()) + 1
                complaints.append(f"{path}:{line}: make this advice a row of {TABLE}")
    return complaints, len(paths)


if __name__ == "__main__":
    sources.finish("rejoin_advice", *check(sources.TOP))
