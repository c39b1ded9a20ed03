#!/usr/bin/env python3
"""Pins each planted bug that took long to find to the seed that found it, so that the next search is short.

    tests/sim/pin_seeds.py build/tests/sim/test_planted_bugs.log

The argument is any output of `holdfast-sim --mutants`.  The script rewrites mutants.txt."""

import pathlib
import re
import sys

FEW_SEEDS = 3  # a bug that is found within so many seeds needs no new pin
FOUND = re.compile(r"(?m)^([\w-]+) +tier \d +found after +(\d+) seeds .*\n +seed (\d+):")


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    path = pathlib.Path(__file__).with_name("mutants.txt")
    text = path.read_text("utf-8")
    for name, n_seeds, seed in FOUND.findall(pathlib.Path(sys.argv[1]).read_text("utf-8", "replace")):
        if int(n_seeds) > FEW_SEEDS:
            print(f"{name}: found after {n_seeds} seeds, now pinned to {seed}")
            text = re.sub(rf"(?m)^({name}, tier \d, \d+ seeds)( from \d+)?", rf"\1 from {seed}", text)
    path.write_text(text, "utf-8")


main()
