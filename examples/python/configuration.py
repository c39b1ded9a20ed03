#!/usr/bin/env python3
"""Configuration that reloads on change, with asyncio. Settings of one batch change together.

configuration.py config/shop/
holdfast put config/shop/currency EUR
"""

import asyncio
import json
import sys
from typing import AsyncIterator

import holdfast


async def versions(db: holdfast.AsyncClient, prefix: str) -> AsyncIterator[dict[str, str]]:
    """All settings: now, and after each change."""
    while True:
        settings: dict[str, str] = {}
        try:
            async with db.watch(prefix, initial=True) as watch:
                async for change in watch:
                    for event in change.events:
                        if event.type == "put":
                            settings[event.key.removeprefix(prefix)] = event.text
                        else:
                            del settings[event.key.removeprefix(prefix)]
                    yield dict(settings)
            return
        except holdfast.Compacted:
            continue  # disconnected for longer than the history reaches: read everything again


async def main(prefix: str) -> None:
    async with holdfast.AsyncClient() as db:
        async for settings in versions(db, prefix):
            print(json.dumps(settings, sort_keys=True), flush=True)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    asyncio.run(main(sys.argv[1]))
