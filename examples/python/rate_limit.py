#!/usr/bin/env python3
"""A rate limiter that all processes share: LIMIT requests in SECONDS, counted from the first.

    rate_limit.py NAME LIMIT SECONDS && echo allowed
"""
import sys

import holdfast


def allows(db: holdfast.Client, name: str, limit: str, seconds: str) -> bool:
    try:
        db.add(f"rates/{name}", max=int(limit), ttl=float(seconds))
    except holdfast.OutOfRange:
        return False
    return True


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    sys.exit(0 if allows(holdfast.Client(), *sys.argv[1:]) else 1)
