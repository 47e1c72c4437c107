const store = await Deno.openKv("/store.db");

Deno.serve({ port: 8080, onListen() {} }, async (request) => {
  const key = [new URL(request.url).pathname];
  if (request.method === "GET") return new Response((await store.get(key)).value);
  await store.set(key, await request.text());
  return new Response();
});

// A request to itself also tests the runtime's HTTP client.
if ((await fetch("http://127.0.0.1:8080/colour")).ok) console.log("listening");
