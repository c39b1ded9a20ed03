#!/usr/bin/env python3
"""size: a function has at most 70 lines of code, and a line of the product or the tests at most 100 columns.

Comments and blank lines do not count, so the limit is never a reason to explain less.

A function in our style begins with `{` and ends with `}`, each alone in the first column.  A
function whose brace stands elsewhere could not be measured, so that is a complaint too.
"""

import re
import sys

import sources

FUNCTION_LINES_MAX = 70
COLUMNS_MAX = 100
FOLDERS = ("src", "include", "tests", "scripts", "clients")


def check_functions(path, lines):
    complaints = []
    code = sources.without_comments("\n".join(lines)).split("\n")
    begin = None
    for number, line in enumerate(code, 1):
        if re.match(r"(?!(?:static |const |extern )*(?:struct|enum|union)\s*\w*\s*\{)[A-Za-z_].*\)\s*\{\s*$", line):
            complaints.append(
                f"{path}:{number}: put a function's opening brace alone on the next "
                "line, so that its length can be measured"
            )
        if line.startswith("{") and begin is None:
            begin = number
        elif line.startswith("}") and begin is not None:
            length = sum(bool(body_line.strip()) for body_line in code[begin : number - 1])
            if length > FUNCTION_LINES_MAX:
                name = re.search(r"(\w+)\s*\(", " ".join(code[max(0, begin - 4) : begin - 1]) or "")
                complaints.append(
                    f"{path}:{begin}: function {name.group(1) if name else '?'} has {length} lines, "
                    f"{FUNCTION_LINES_MAX} are allowed: split it by purpose, keep the switch in "
                    "the parent and move the straight-line work into helpers"
                )
            begin = None
    return complaints


def check(top):
    complaints = []
    paths = sources.files(top, FOLDERS, (".c", ".h"))
    for path in paths:
        lines = sources.lines_of(top, path)
        complaints += check_functions(path, lines)
        if path.startswith(("src/", "include/", "tests/")):
            complaints += [
                f"{path}:{n}: more than {COLUMNS_MAX} columns: run tests/lint/format.sh --fix, or wrap it by hand"
                for n, line in enumerate(lines, 1)
                if len(line) > COLUMNS_MAX
            ]
    return complaints, len(paths)


if __name__ == "__main__":
    sources.finish("size", *check(sys.argv[1] if len(sys.argv) > 1 else sources.TOP))
