import { once } from "node:events";
import { createServer } from "node:http";
import { DatabaseSync } from "node:sqlite";
import { text } from "node:stream/consumers";
import { Worker, isMainThread, parentPort, workerData } from "node:worker_threads";

function perform({ method, key, body }) {
  using database = new DatabaseSync("/store.db");
  database.exec("CREATE TABLE IF NOT EXISTS store (key PRIMARY KEY, value)");
  if (method === "GET") return database.prepare("SELECT value FROM store WHERE key = ?").get(key)?.value;
  database.prepare("REPLACE INTO store VALUES (?, ?)").run(key, body);
}

async function handle(request, response) {
  const workerData = { method: request.method, key: request.url, body: await text(request) };
  const [value] = await once(new Worker(import.meta.filename, { workerData }), "message");
  response.end(value);
}

if (isMainThread) {
  await once(createServer(handle).listen(8080), "listening");
  // A request to itself also tests the runtime's HTTP client.
  if ((await fetch("http://127.0.0.1:8080/colour")).ok) console.log("listening");
} else {
  parentPort.postMessage(perform(workerData));
}
