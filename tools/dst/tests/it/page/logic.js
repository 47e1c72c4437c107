// Tests of the functions of the page that need no browser. Node.js runs this file after `run.js` and `timeline.js`.

const { deepEqual, equal, ok } = require("node:assert/strict");
const { test } = require("node:test");

// Node a sends to b, which reports what it got. One millisecond later, a sends a message that does not arrive.
const run = unpack({
  nodes: ["a", "b"],
  kinds: ["send", "recv", "event", "drop"],
  end: 1002000,
  failure: null,
  ops: [],
  spans: [],
  at: [0, 500, 10, 1000000, 500],
  node: [0, 1, 1, 0, 0],
  kind: [0, 1, 2, 0, 3],
  text: [-1, -1, 2, -1, 3],
  message: [1, 1, 0, 2, 2],
  name: [-1, -1, 4, -1, -1],
  causes: [0, 1, 1, 1, 1, 1, 3, 1, 1],
  messages: { number: [1, 2], from: [0, 0], to: [1, 1], port: [7, 7], name: [0, 0], content: [1, 1] },
  strings: ["Put", 'Put { key: "K" }', 'db.stored { key: "k" }', "node down", "db.stored"],
});
const allEvents = [0, 1, 2, 3, 4];

test("each kind of event has its text", () => {
  equal(textOf(run, 0), '#1 -> b:7 Put { key: "K" }');
  equal(textOf(run, 1), '#1 <- a Put { key: "K" }');
  equal(textOf(run, 2), 'db.stored { key: "k" }');
  equal(textOf(run, 4), '#2 -> b:7 node down: Put { key: "K" }');
});

test("a query finds the matching events", () => {
  const search = (query) => allEvents.filter(matcher(run, query));
  deepEqual(search(""), allEvents);
  deepEqual(search("key k"), allEvents);
  deepEqual(search("node:b"), [1, 2]);
  deepEqual(search("kind:event stored"), [2]);
  deepEqual(search("kind:event,drop"), [2, 4]);
  deepEqual(search("type:put"), [0, 1, 3, 4]);
  deepEqual(search("type:db."), [2]);
  deepEqual(search("#2"), [3, 4]);
  deepEqual(search("down"), [4]);
  deepEqual(search("nothing"), []);
});

test("a cone contains the causes or the effects of an event", () => {
  const members = (flags) => allEvents.filter((event) => flags[event]);
  deepEqual(members(cone(run, 2, "causes", false)), [0, 1, 2]);
  deepEqual(members(cone(run, 4, "causes", false)), [0, 3, 4]);
  deepEqual(members(cone(run, 0, "effects", false)), allEvents);
  deepEqual(members(cone(run, 3, "effects", true)), [3, 4]);
});

test("an arrow leads from a sending to its arrival or loss", () => {
  deepEqual([...run.arrows.from], [0, 3]);
  deepEqual([...run.arrows.to], [1, 4]);
});

test("a squeezed scale shortens idle time, and can be inverted", () => {
  equal(new Scale(run, false).end, run.end);
  const squeezed = new Scale(run, true);
  ok(squeezed.end < 5000);
  for (const ns of [0, 3, 500, 700000, 1001010]) {
    ok(Math.abs(squeezed.time(squeezed.of(ns)) - ns) < 1, `${ns} ns`);
  }
});

test("a time is printed in seconds with all its digits", () => {
  equal(stamp(8225684904), "8.225684904");
});

test("overlapping spans get different rows", () => {
  const spans = stacked([{ from: 0, to: 5 }, { from: 1, to: 2 }, { from: 3, to: 4 }]);
  deepEqual(spans.map((span) => span.row), [0, 1, 1]);
});
