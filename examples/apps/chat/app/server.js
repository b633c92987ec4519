const fs = require("node:fs");
const http = require("node:http");
const { createClient } = require("redis");
const { WebSocketServer } = require("ws");

const page = fs.readFileSync("index.html");
const report = (error) => console.error(String(error));
const store = createClient({ url: process.env.REDIS_URL }).on("error", report);
const subscriber = store.duplicate().on("error", report);

const server = http.createServer(async (request, response) => {
  if (request.url !== "/messages") return response.setHeader("Content-Type", "text/html").end(page);
  try {
    response.setHeader("Content-Type", "application/json").end(JSON.stringify(await store.lRange("messages", 0, -1)));
  } catch (error) {
    report(error);
    response.writeHead(503).end();
  }
});

const room = new WebSocketServer({ server, maxPayload: 4096 }).on("connection", (socket) => {
  socket.on("error", report).on("message", async (text) => {
    try {
      await store.rPush("messages", text);
      await store.publish("room", text);
    } catch (error) {
      report(error);
      socket.close(1011, "Redis has not taken the message");
    }
  });
});

Promise.all([store.connect(), subscriber.connect()]).then(async () => {
  await subscriber.subscribe("room", (text) => room.clients.forEach((socket) => socket.send(text)));
  server.listen(3000, () => console.log("listening on port 3000"));
});
