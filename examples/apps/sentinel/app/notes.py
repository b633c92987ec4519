import json
import os

from redis import RedisError, Sentinel

MAX_BYTES = 4096

sentinels = Sentinel([(name, 26379) for name in os.environ["SENTINELS"].split()], socket_timeout=2)
master = sentinels.master_for("notes")


def handle(method, path, body):
    if path == "/notes":
        return "200 OK", json.dumps([name.decode() for name in master.hkeys("notes")]).encode()
    directory, _, name = path.rpartition("/")
    if directory != "/notes":
        return "404 Not Found", b""
    if len(body) > MAX_BYTES:
        return "413 Content Too Large", b""
    if method == "PUT":
        master.hset("notes", name, body)
        return "204 No Content", b""
    text = master.hget("notes", name)
    return ("404 Not Found", b"") if text is None else ("200 OK", text)


def app(request, respond):
    try:
        status, body = handle(request["REQUEST_METHOD"], request["PATH_INFO"], request["wsgi.input"].read(MAX_BYTES + 1))
    except RedisError as error:
        status, body = "503 Service Unavailable", str(error).encode()
    respond(status, [("Content-Type", "text/plain")])
    return [body]
