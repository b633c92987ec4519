import json
import os
import re

DIRECTORY = "/srv/notes"
MAX_BYTES = 4096


def save(name, text):
    with open(os.path.join(DIRECTORY, name), "wb") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def app(request, respond):
    route = f"{request['REQUEST_METHOD']} {request['PATH_INFO']}"
    if route == "GET /notes":
        respond("200 OK", [("Content-Type", "application/json")])
        return [json.dumps(os.listdir(DIRECTORY)).encode()]
    note = re.fullmatch(r"PUT /notes/(\w{1,64})", route)
    text = request["wsgi.input"].read(MAX_BYTES + 1)
    if not note:
        respond("404 Not Found", [])
    elif len(text) > MAX_BYTES:
        respond("413 Content Too Large", [])
    else:
        save(note[1], text)
        respond("204 No Content", [])
    return []
