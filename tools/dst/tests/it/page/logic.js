// Tests of the functions of the page that need no browser. Node.js runs this file after the scripts that it tests.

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

// Three replicas apply entry 1, and db-2 gets another hash. Then db-2 crashes and restarts, and db-0 applies entry 2.
const applied = (node, events, columns, group = null) => {
  return { node, group, name: "db.applied", fields: ["index", "hash"], events, columns };
};
const cluster = {
  nodes: ["db-0", "db-1", "db-2", "db-3", "shard-1-0", "client-0"],
  spans: [{ kind: "down", node: 2, event: 3, end_event: 4 }],
  series: [
    applied(0, [0, 4], [["1", "2"], ["a", "c"]]),
    applied(1, [1], [["1"], ["a"]]),
    applied(2, [2], [["1"], ["b"]]),
    applied(4, [5], [["9"], ["z"]]),
    applied(0, [6], [["9"], ["z"]], "shard-1"),
  ],
};
const appliedAt = (event) => groupState(cluster, replicaGroups(cluster)[0], event)[0];

test("a group has its own nodes, even silent ones, and those that report about it", () => {
  deepEqual(replicaGroups(cluster).map(({ name, nodes }) => [name, nodes]), [["db", [0, 1, 2, 3]], ["shard-1", [0, 4]]]);
});

test("a state includes neither later events nor those about other groups", () => {
  const indices = (event) => appliedAt(event).reports.map((report) => report?.values.get("index"));
  deepEqual(indices(0), ["1", undefined, undefined, undefined]);
  deepEqual(indices(6), ["2", "1", "1", undefined]);
});

test("a later field is shown only if it differs where the first agrees", () => {
  deepEqual(appliedAt(2).rows[1], { field: "hash", differs: [false, false, true, false], isDetail: false });
  ok(appliedAt(4).rows[1].isDetail);
});

test("each key of an event has its own rows, and an exposed value shows all of its own", () => {
  const led = (node, key, event, epoch) => ({ node, name: "db.led", key, fields: ["epoch"], events: [event], columns: [[epoch]] });
  const entries = (node, fields) => ({ node, name: "entries", is_state: true, fields, events: [0], columns: fields.map(() => ["1"]) });
  const series = [led(0, "shard 10", 0, "7"), led(0, "shard 2", 1, "3"), led(1, "shard 2", 2, "4")];
  const run = { ...cluster, spans: [], series: [...series, entries(0, ["a", "b"]), entries(1, ["a"]), entries(2, ["a"])] };
  const [second, tenth, exposed] = groupState(run, replicaGroups(run)[0], 2);
  deepEqual([second.key, tenth.key], ["shard 2", "shard 10"]);
  deepEqual(second.reports.map((report) => report?.values.get("epoch")), ["3", "4", undefined, undefined]);
  deepEqual(exposed.rows[1], { field: "b", differs: [true, false, false, false], isDetail: false });
});

test("a report from before a crash is stale even after the restart, and is not compared", () => {
  deepEqual([2, 3, 4].map((event) => Boolean(currentSpan(cluster, "down", 2, event))), [false, true, false]);
  deepEqual([2, 3, 4].map((event) => appliedAt(event).reports[2].isStale), [false, true, true]);
  deepEqual(appliedAt(4).rows[0].differs, [true, true, false, false]);
});
