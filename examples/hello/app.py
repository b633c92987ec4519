"""The site of the guide: /visit counts its visitors in Redis."""

import socket
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def count_visit():
    with socket.create_connection(("db", 6379), timeout=30) as db:
        db.sendall(b"INCR visits\r\n")
        return int(db.makefile().readline().removeprefix(":"))


class Site(BaseHTTPRequestHandler):
    def do_GET(self):
        # The health check leaves the database alone: restarting the site would not bring that back.
        text = f"Hello, visitor {count_visit()}" if self.path == "/visit" else "OK"
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{text}\n".encode())


ThreadingHTTPServer(("", 8000), Site).serve_forever()
