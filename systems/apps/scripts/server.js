// A key-value server. `PUT /KEY` replaces the file of that key durably, and `GET /KEY` returns it.
const fs = require("node:fs/promises");
const http = require("node:http");
const { text } = require("node:stream/consumers");

async function sync(path) {
  const file = await fs.open(path);
  await file.sync().finally(() => file.close());
}

async function handle(method, path, body) {
  if (method === "PUT") {
    await fs.writeFile(`${path}.new`, body);
    await sync(`${path}.new`);
    await fs.rename(`${path}.new`, path);
  }
  // A read syncs too, since a server that was killed may have left a rename that a power loss would undo.
  await sync("/data");
  return fs.readFile(path, "utf8").catch((error) => (error.code === "ENOENT" ? "" : Promise.reject(error)));
}

// The requests take turns, so that none sees the unsynced file of another.
let last = Promise.resolve();
const server = http.createServer(async (request, response) => {
  const body = await text(request).catch(() => null);
  if (body !== null) {
    last = last.then(() => handle(request.method, `/data${request.url}`, body)).then((value) => response.end(value));
  }
});
server.listen(8080, () => console.log("listening"));
