"""Connections to Postgres. PGHOST, PGUSER and PGDATABASE say where it is."""

from pathlib import Path

import asyncpg


def pool():
    """Returns a pool that connects when it is used, and again after a connection broke."""
    password = Path("/run/secrets/db_password").read_text().rstrip("\n")
    return asyncpg.create_pool(password=password, min_size=0, max_size=5)
