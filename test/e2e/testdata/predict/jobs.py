"""A queue that always has a job. Its report has the jobs that were taken, and those that were finished."""

import itertools

from fastapi import FastAPI

app = FastAPI()
numbers, report = itertools.count(1), {"Taken": [], "Finished": []}


@app.get("/")
async def read_report():
    return report


@app.post("/take")
async def take():
    report["Taken"].append(next(numbers))
    return report["Taken"][-1]


@app.post("/finish")
async def finish(job: int):
    report["Finished"].append(job)
