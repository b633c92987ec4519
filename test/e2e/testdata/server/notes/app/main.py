import os

import asyncpg
from fastapi import FastAPI

app = FastAPI()


async def query(sql, *args):
    db = await asyncpg.connect(os.environ["DATABASE_URL"])
    try:
        await db.execute("CREATE TABLE IF NOT EXISTS notes (name text)")
        return [dict(row) for row in await db.fetch(sql, *args)]
    finally:
        await db.close()


@app.get("/")
async def list_notes():
    return await query("SELECT name FROM notes")


@app.put("/{name}")
async def add_note(name: str):
    return await query("INSERT INTO notes VALUES ($1)", name)
