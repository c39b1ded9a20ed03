#!/usr/bin/env python3
"""Prints the instances of a service, now and after each change.  `holdfast announce` lists them.

registry.py follow web
"""

import sys

import holdfast


def follow(db: holdfast.Client, service: str) -> None:
    while True:
        instances: dict[str, str] = {}
        try:
            for change in db.watch(f"services/{service}/", initial=True):
                for event in change.events:
                    if event.type == "put":
                        instances[event.key] = event.text
                    else:
                        del instances[event.key]
                print(f"{service}:", *sorted(instances.values()), flush=True)
        except holdfast.Compacted as error:  # after a restore, or a long time without contact
            print(f"listing again: {error}", file=sys.stderr)


if __name__ == "__main__":
    if len(sys.argv) == 3 and sys.argv[1] == "follow":
        follow(holdfast.Client(), sys.argv[2])
    else:
        sys.exit(__doc__)
