import { Database } from "bun:sqlite";

const database = new Database("/store.db");
database.run("CREATE TABLE IF NOT EXISTS store (key PRIMARY KEY, value)");

const server = Bun.serve({
  port: 8080,
  routes: {
    "/:key": {
      GET: ({ params }) => new Response(database.query("SELECT value FROM store WHERE key = ?").get(params.key)?.value),
      PUT: async (request) => {
        database.run("REPLACE INTO store VALUES (?, ?)", [request.params.key, await request.text()]);
        return new Response();
      },
    },
  },
});

// A request to itself also tests the runtime's HTTP client.
if ((await fetch(`http://127.0.0.1:${server.port}/colour`)).ok) console.log("listening");
