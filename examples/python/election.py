#!/usr/bin/env python3
"""Leader election: start several workers; one works, and the next takes over when it fails.

    election.py NAME [TTL]
"""
import sys

import holdfast
from holdfast import op


def lead(db: holdfast.Client, lock: holdfast.Lock, name: str) -> None:
    # The comparison fences off a worker that was paused and still believes that it leads.
    still_leading = op.compare(lock.key, create_revision=lock.token)
    work = [op.put("scheduler/by", name), op.add("scheduler/ticks")]
    while db.txn([still_leading], work) and not lock.wait_lost(0.5):
        pass


def campaign(db: holdfast.Client, name: str, ttl: str = "10") -> None:
    while True:
        try:
            with db.lock("scheduler", name, ttl=float(ttl)) as lock:
                print(f"{name} leads with token {lock.token}", flush=True)
                lead(db, lock, name)
        except (holdfast.LeaseLost, holdfast.Unavailable) as error:
            print(error, file=sys.stderr)
        print(f"{name} no longer leads", flush=True)


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    campaign(holdfast.Client(), *sys.argv[1:])
