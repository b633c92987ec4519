"""The prime service as a Python server with a model in its memory.

Like FastAPI with an "async def" handler, it serves one request at a time from an endless queue, and health checks wait
in that queue too. Replicas on the host network share port 8000, so each also listens on 9000 plus its slot.
"""

import bisect
import json
import os
import socket
import time
import urllib.parse

import uvicorn

MODEL_MIB = 150
# The CPU time of a request, which makes the capacity the same on every machine.
COST_SECONDS = 0.02
LARGEST = 50_000


def primes_up_to(n):
    prime = bytearray([0, 0]) + bytearray([1]) * (n - 1)
    for i in range(2, int(n**0.5) + 1):
        prime[i * i :: i] = bytes(len(prime[i * i :: i]))
    return [i for i in range(n + 1) if prime[i]]


def load_model():
    model = []
    for _ in range(MODEL_MIB):
        model.append(bytearray([1]) * (1 << 20))
        time.sleep(0.02)  # as from a disk
    return model


async def app(scope, receive, send):
    body = "ok"
    if scope["path"] == "/primes":
        done = time.thread_time() + COST_SECONDS
        query = dict(urllib.parse.parse_qsl(scope["query_string"].decode()))
        body = PRIMES[bisect.bisect_left(PRIMES, int(query["start"])) : bisect.bisect(PRIMES, int(query["end"]))]
        while time.thread_time() < done:
            pass
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"application/json")]})
    await send({"type": "http.response.body", "body": json.dumps(body).encode()})


PRIMES = primes_up_to(LARGEST)
MODEL = load_model()
ports = [8000, 9000 + int(os.environ.get("SLOT", 0))]
# uvloop would accept only one connection in each turn, so that most users never reach the queue.
config = uvicorn.Config(app, loop="asyncio", lifespan="off", ws="none", access_log=False, timeout_keep_alive=75)
uvicorn.Server(config).run([socket.create_server(("", port), reuse_port=True) for port in ports])
