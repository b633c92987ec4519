"""A model server. Its front page works whatever the model is, so only real predictions show a bad one."""

import asyncio
import json

from fastapi import FastAPI, Request
from fastapi.responses import StreamingResponse

with open("/models/model.json") as file:
    MODEL = json.load(file)

app = FastAPI()


@app.get("/")
async def front_page():
    return {"Version": MODEL["version"]}


@app.post("/predict")
async def predict(request: Request):
    features = await request.json()
    score = sum(w * x for w, x in zip(MODEL["weights"], features, strict=True))
    return {"Version": MODEL["version"], "Score": score}


@app.post("/batch")
async def batch(seconds: int):
    await asyncio.sleep(seconds)
    return "done"


@app.post("/generate")
async def generate(seconds: int):
    async def tokens():
        for i in range(seconds):
            yield f"data: {i}\n\n"
            await asyncio.sleep(1)
        yield "data: done\n\n"

    return StreamingResponse(tokens(), media_type="text/event-stream")
