#!/usr/bin/env python3
"""No message can say "1 keys".  Limits are constants, which are printed with %d."""

import re

import sources

NOUNS = "addresses|backups|clients|entries|keys|leases|members|requests|revisions|roles|rows|tokens|users"
FAULT = re.compile(rf'(PRIu\d\d\s*"|%[zl]*u)("\s*")? ("\s*")?({NOUNS})\b(?!=)|1 \? "s?" : "s?"')


def check(top):
    """The complaints, and the number of files."""
    paths, complaints = sources.files(top, ["src"], (".c",)), []
    for path in paths:
        text = "\n".join(sources.lines_of(top, path))
        for match in FAULT.finditer(text):
            line = text.count("\n", 0, match.start()) + 1
            complaints.append(f'{path}:{line}: print a count with %s and COUNTED(n, "key") of text.h')
    return complaints, len(paths)


if __name__ == "__main__":
    sources.finish("plurals", *check(sources.TOP))
