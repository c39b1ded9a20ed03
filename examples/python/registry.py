#!/usr/bin/env python3
"""A service registry: an instance is listed for as long as its process runs.

registry.py announce web 10.0.0.7:80 [TTL]
registry.py follow web
"""

import sys

import holdfast


def announce(db: holdfast.Client, service: str, address: str, ttl: str = "10") -> None:
    while True:
        try:
            with db.lease(float(ttl)) as lease:
                db.put(f"services/{service}/{address}", address, lease=lease.id)
                lease.wait_lost()
        except (holdfast.LeaseLost, holdfast.Unavailable) as error:
            print(f"registering again: {error}", file=sys.stderr)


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
    if len(sys.argv) in (4, 5) and sys.argv[1] == "announce":
        announce(holdfast.Client(), *sys.argv[2:])
    elif len(sys.argv) == 3 and sys.argv[1] == "follow":
        follow(holdfast.Client(), sys.argv[2])
    else:
        sys.exit(__doc__)
