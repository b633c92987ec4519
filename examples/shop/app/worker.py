"""The worker: it ships the orders. If the database is away, it ends, and the cluster starts it again."""

import asyncio
import pathlib

import database


async def main():
    carrier = pathlib.Path("/carrier").read_text().strip()
    # The pool is never closed: that can wait forever for a connection that broke while Postgres was stopping.
    db = await database.pool()
    while True:
        for order in await db.fetch("update orders set shipped = true where not shipped returning id"):
            print("shipped order", order["id"], "by", carrier)
        await asyncio.sleep(1)


asyncio.run(main())
