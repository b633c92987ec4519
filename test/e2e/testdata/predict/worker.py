"""A queue worker. Like Celery, it finishes its job after SIGTERM, and a job takes longer than Swarm's grace period."""

import signal
import time
import urllib.request

JOB_SECONDS = 20
stopping = False


def stop(*_):
    global stopping
    stopping = True


def post(path):
    while True:
        try:
            with urllib.request.urlopen("http://queue:8000" + path, data=b"") as response:
                return response.read().decode()
        except OSError:  # the queue is still starting
            time.sleep(1)


signal.signal(signal.SIGTERM, stop)
while not stopping:
    job = post("/take")
    time.sleep(JOB_SECONDS)
    post("/finish?job=" + job)
