#!/usr/bin/env python3
"""No two .c files in src have the same name, unless they are layers of one concept."""

import collections
import os

import sources

# Concepts that have a file in each of these folders.
LAYERED = {
    "configuration.c": {"statemachine", "wire"},
    "idempotency.c": {"api", "client", "statemachine"},
    "leases.c": {"api/rest", "client", "node/requests/leases"},
    "members.c": {"raft", "statemachine"},
    "quotas.c": {"api/rest/admin", "statemachine"},
    "revert.c": {"api/rest", "statemachine/txn"},
    "txn.c": {"api/rest", "statemachine"},
    "watch.c": {"api/rest", "client"},
}


def check(top):
    """The complaints, and the number of files."""
    paths = sources.files(top, ["src"], (".c",))
    folders = collections.defaultdict(set)
    for path in paths:
        folder, name = os.path.split(os.path.relpath(path, "src"))
        folders[name].add(folder)
    return [
        f"{name} is in {' and '.join(sorted(found))}: rename one, or, if they are layers of one "
        "concept, list them in LAYERED in tests/lint/file_names.py"
        for name, found in sorted(folders.items())
        if len(found) > 1 and not found <= LAYERED.get(name, set())
    ], len(paths)


if __name__ == "__main__":
    sources.finish("file_names", *check(sources.TOP))
