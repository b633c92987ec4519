"""Applies the files of migrations/ that the database has not seen, in the order of their names: all or none."""

import asyncio
from pathlib import Path

import database


async def main():
    async with database.pool() as pool, pool.acquire() as db, db.transaction():
        await db.execute("create table if not exists migrations (name text primary key)")
        for file in sorted(Path("migrations").glob("*.sql")):
            if await db.fetchval("insert into migrations values ($1) on conflict do nothing returning true", file.name):
                print("applying", file.name)
                await db.execute(file.read_text())


asyncio.run(main())
