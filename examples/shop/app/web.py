"""The site: it takes orders."""

import os
import socket
from contextlib import asynccontextmanager

from fastapi import FastAPI

import database


@asynccontextmanager
async def lifespan(app):
    async with database.pool() as app.state.db:
        yield


app = FastAPI(lifespan=lifespan)


@app.get("/")
async def about():
    """Also the health check. It leaves the database alone: restarting the site would not bring that back."""
    return {"version": os.environ["SHOP_VERSION"], "replica": socket.gethostname()}


@app.post("/orders", status_code=201)
async def place_order(item: str):
    """Answers only when the order is committed."""
    return {"id": await app.state.db.fetchval("insert into orders (item) values ($1) returning id", item)}


@app.get("/orders")
async def list_orders():
    return [dict(row) for row in await app.state.db.fetch("select id, item, shipped from orders order by id")]
