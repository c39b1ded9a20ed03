#!/usr/bin/env python3
"""circles: the files of a folder depend on each other in one direction.

A file depends on another one if it uses a function or variable that the other defines.  The graph is
read from the archives, so it is what the linker sees, not what the headers promise.
"""

import os
import subprocess
import sys

# The transitions between the roles of Raft call each other (become_follower, become_leader ...): taking
# them apart makes them harder to read.
MAY_HAVE_CYCLES = {"libraft.a"}


def uses(archive):
    """For each object of the archive, the other objects of it that it uses, and by which name."""
    nm = os.environ.get("NM", "nm").split()[0]
    listing = subprocess.run([nm, "-A", "-g", archive], check=True, capture_output=True, text=True)
    home, wanted = {}, {}
    for line in listing.stdout.splitlines():
        where, _, rest = line.rpartition(":")
        words = rest.split()
        member = os.path.basename(where.split(":")[-1]).split("-")[-1].removesuffix(".o")
        if words[-2] in "Uw":
            wanted.setdefault(member, []).append(words[-1])
        else:
            home[words[-1]] = member
    return {
        member: {home[name]: name for name in reversed(names) if home.get(name, member) != member}
        for member, names in wanted.items()
    }


def find_cycle(graph):
    """The shortest cycle, as a list that ends where it began, or None."""
    best = None
    for start in graph:
        before, queue = {start: None}, [start]
        while queue:
            at = queue.pop(0)
            for other in graph.get(at, ()):
                if other == start:
                    path = [at]
                    while before[path[-1]] is not None:
                        path.append(before[path[-1]])
                    path = path[::-1] + [start]
                    if best is None or len(path) < len(best):
                        best = path
                    queue = []
                    break
                if other not in before:
                    before[other] = at
                    queue.append(other)
    return best


def check(archives):
    complaints = []
    for archive in archives:
        if os.path.basename(archive) in MAY_HAVE_CYCLES:
            continue
        graph = uses(archive)
        cycle = find_cycle(graph)
        if cycle:
            steps = ", ".join(f"{a}.c uses {graph[a][b]} of {b}.c" for a, b in zip(cycle, cycle[1:]))
            complaints.append(
                f"{os.path.basename(archive)}: a cycle: {steps}.  Return a result, pass a "
                "callback, or put what both need into a third file"
            )
    return complaints


if __name__ == "__main__":
    top = os.environ.get("top_builddir", ".")
    found = sys.argv[1:] or [os.path.join(top, archive) for archive in os.environ.get("PROGRAM_ARCHIVES", "").split()]
    found = [archive for archive in found if archive.endswith(".a")]
    result = check(found)
    for complaint in result:
        print(complaint)
    print(f"circles: {len(found)} archives, " + (f"{len(result)} complaint(s)" if result else "all well"))
    sys.exit(1 if result or not found else 0)
