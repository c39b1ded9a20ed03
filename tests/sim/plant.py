#!/usr/bin/env python3
"""plant.py: puts the planted bugs of mutants.txt into a copy of one source.

plant.py mutants.txt SOURCE      SOURCE with its bugs, each behind its switch
plant.py mutants.txt             the table of all bugs, for mutants.c
"""

import re
import sys

HEAD = re.compile(r"([\w-]+), tier (\d), (\d+) seeds(?: from (\d+))?: (.+)")


def read_bugs(path):
    """Yields (name, tier, seeds, first seed, what, [(source, old text, new text)])."""
    with open(path, encoding="utf-8") as file:
        paragraphs = file.read().rstrip("\n").split("\n\n")[2:]
    for paragraph in paragraphs:
        head, *lines = paragraph.split("\n")
        match = HEAD.fullmatch(head)
        if not match:
            sys.exit(f'{path}: not "NAME, tier N, N seeds: WHAT": {head}')
        edits = []
        for line in lines:
            if line[:2] not in ("- ", "+ "):
                edits.append((line, [], []))
            elif edits:
                edits[-1][1 if line[0] == "-" else 2].append(line[2:])
        yield *match.groups(), [(source, "\n".join(old), "\n".join(new)) for source, old, new in edits]


def plant(bugs, path, source):
    """The text of `source` with all bugs that are for it."""
    with open(source, encoding="utf-8") as file:
        text = file.read()
    for name, *_, edits in bugs:
        for wanted, old, new in edits:
            if not source.endswith(wanted):
                continue
            wrapped_anywhere = re.compile(r"\s+".join(map(re.escape, re.split(r"\s+", old))))
            count = len(wrapped_anywhere.findall(text)) if old else 0
            if count != 1 or f'mutant("{name}")' not in new:
                why = f"occurs {count} times in {wanted}, not once" if count != 1 else "gets no switch"
                sys.exit(
                    f'{path}: the text that the planted bug "{name}" replaces {why}:\n{old}\n'
                    f'Adapt the lines below "{name}" there to the source as it is now.'
                )
            text = new.join(wrapped_anywhere.split(text))
    return (
        '#include "tests/sim/mutants.h"\n'
        '#pragma GCC diagnostic ignored "-Wmisleading-indentation"\n'  # a replacement may join two lines
        f'#line 1 "{source}"\n{text}'
    )


def main():
    bugs = list(read_bugs(sys.argv[1]))
    if len(sys.argv) > 2:
        print(plant(bugs, *sys.argv[1:]), end="")
        return
    print('#include "tests/sim/mutants.h"\nconst struct planted planted[] = {')
    for name, tier, seeds, first, what, _ in bugs:
        print(f'    {{ "{name}", (enum sim_tier){tier}, {seeds}, {first or 1}, "{what}" }},')
    print("};\nconst uint32_t n_planted = sizeof planted / sizeof planted[0];")


main()
