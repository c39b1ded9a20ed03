#!/usr/bin/env python3
"""A semaphore: at most LIMIT processes hold a slot. A slot ends with its holder's lease.

semaphore.py NAME LIMIT SECONDS [TTL]       waits for a slot, and holds it for so long
"""

import sys
from urllib.parse import quote

import holdfast
from holdfast import op


def hold(db: holdfast.Client, name: str, limit: str, seconds: str, ttl: str = "10") -> None:
    slots = f"semaphores/{quote(name, safe='')}/"
    with db.lease(float(ttl)) as lease:
        has_free_slot = op.compare(slots, count={"lt": int(limit)})
        take_slot = op.append(slots, "", lease=lease.id)
        attempt = db.txn([has_free_slot], [take_slot])
        while not attempt:
            print("waiting", flush=True)
            attempt = db.txn([has_free_slot], [take_slot], wait=60)
        print("holding", attempt.results[0].key, flush=True)
        lease.wait_lost(float(seconds))


if __name__ == "__main__":
    if len(sys.argv) not in (4, 5):
        sys.exit(__doc__)
    hold(holdfast.Client(), *sys.argv[1:])
