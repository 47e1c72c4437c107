// Answers each HTTP request with the number of requests so far, which it keeps in a file.
const fs = require("node:fs/promises");
const http = require("node:http");

const server = http.createServer(async (request, response) => {
  await fs.appendFile("requests", ".");
  response.end(`node has served ${(await fs.stat("requests")).size} requests\n`);
});
server.listen(8080, () => console.log("listening"));
