"""An HTTP server whose requests spend some milliseconds in one of four ways, as in GET /hash/50."""

import hashlib
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

worker = threading.Lock()


def spend(seconds, step):
    end = time.thread_time() + seconds
    while time.thread_time() < end:
        step()


def one_at_a_time(seconds):
    with worker:
        time.sleep(seconds)


WAYS = {
    "python": lambda s: spend(s, lambda: sum(range(5000))),  # holds the interpreter's lock
    "hash": lambda s: spend(s, lambda: hashlib.pbkdf2_hmac("sha256", b"", b"", 4000)),  # releases it
    "dependency": time.sleep,
    "worker": one_at_a_time,
}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        _, way, millis = self.path.split("/")
        WAYS[way](int(millis) / 1000)
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *args):
        pass


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
