"use strict";
// The run as data: what `pack.rs` wrote, its causes and effects, and filters. Nothing here knows the page.

/** Events are columns: the i-th element of each belongs to the i-th event, in the order in which they happened. */
function unpack(packed) {
  const count = packed.at.length;
  const at = new Float64Array(count);
  for (let i = 0, now = 0; i < count; i++) at[i] = now += packed.at[i];
  const run = {
    count, at, nodes: packed.nodes, kinds: packed.kinds, strings: packed.strings, failure: packed.failure,
    end: packed.end, hasPrograms: packed.has_programs, losses: packed.losses, ops: packed.ops, spans: packed.spans,
    diagram: packed.diagram, series: packed.series,
    node: Int16Array.from(packed.node), kind: Uint8Array.from(packed.kind), text: Int32Array.from(packed.text),
    name: Int32Array.from(packed.name), message: Uint32Array.from(packed.message), messages: packed.messages,
  };
  // Causes are stored as distances: how many there are, then each.
  const first = new Uint32Array(count + 1), flat = packed.causes, cause = new Uint32Array(flat.length - count);
  for (let i = 0, from = 0, to = 0; i < count; i++) {
    const of = flat[from++];
    for (let k = 0; k < of; k++) cause[to++] = i - flat[from++];
    first[i + 1] = to;
  }
  run.causes = { first, list: cause };
  run.effects = reversed(run.causes, count);
  run.arrows = arrows(run);
  return run;
}

function reversed({ first, list }, count) {
  const start = new Uint32Array(count + 1);
  for (const cause of list) start[cause + 1]++;
  for (let i = 0; i < count; i++) start[i + 1] += start[i];
  const next = start.slice(), back = new Uint32Array(list.length);
  for (let i = 0; i < count; i++) for (let k = first[i]; k < first[i + 1]; k++) back[next[list[k]]++] = i;
  return { first: start, list: back };
}

/** Each arrival and each loss of a message, in order, with its sending. `earliest[i]` is the first sending of the i-th and later. */
function arrows(run) {
  const send = run.kinds.indexOf("send"), recv = run.kinds.indexOf("recv"), drop = run.kinds.indexOf("drop");
  const sent = new Int32Array(run.messages.to.length + 1).fill(-1), from = [], to = [];
  for (let i = 0; i < run.count; i++) {
    if (run.kind[i] === send) sent[run.message[i]] = i;
    else if ((run.kind[i] === recv || run.kind[i] === drop) && sent[run.message[i]] >= 0) {
      from.push(sent[run.message[i]]);
      to.push(i);
    }
  }
  const earliest = new Float64Array(from.length);
  for (let i = from.length - 1, least = Infinity; i >= 0; i--) earliest[i] = least = Math.min(least, run.at[from[i]]);
  return { from: Uint32Array.from(from), to: Uint32Array.from(to), earliest };
}

/** The first place in a sorted list whose value is not below `value`. */
function lowerBound(length, valueAt, value) {
  let from = 0, to = length;
  while (from < to) {
    const middle = (from + to) >> 1;
    if (valueAt(middle) < value) from = middle + 1; else to = middle;
  }
  return from;
}

/** What led to an event, or what followed from it: 1 for each event of the cone. `order` adds what its node did before or after. */
function cone(run, event, direction, order) {
  const { first, list } = run[direction], inside = new Uint8Array(run.count), stack = [event];
  const neighbour = order ? onNode(run, direction) : null;
  inside[event] = 1;
  const visit = (i) => { if (!inside[i]) { inside[i] = 1; stack.push(i); } };
  while (stack.length) {
    const i = stack.pop();
    for (let k = first[i]; k < first[i + 1]; k++) visit(list[k]);
    if (neighbour && neighbour[i] >= 0) visit(neighbour[i]);
  }
  return inside;
}

/** For each event the one before it on its node, or the one after it. */
function onNode(run, direction) {
  const last = new Int32Array(run.nodes.length).fill(-1), found = new Int32Array(run.count).fill(-1);
  const step = direction === "causes" ? 1 : -1;
  for (let i = step > 0 ? 0 : run.count - 1; i >= 0 && i < run.count; i += step) {
    const node = run.node[i];
    if (node >= 0) { found[i] = last[node]; last[node] = i; }
  }
  return found;
}

/** Both ends of a message, or else the node of an event. */
function nodesOf(run, i) {
  const at = run.message[i] - 1;
  return at < 0 ? [run.node[i]] : [run.messages.from[at], run.messages.to[at]];
}

/** The text of an event, without time and node. */
function textOf(run, i) {
  const at = run.message[i] - 1;
  if (at < 0) return run.strings[run.text[i]] ?? "";
  const { number, from, to, port, content } = run.messages;
  const arrives = run.kinds[run.kind[i]] === "recv";
  const peer = arrives ? run.nodes[from[at]] : `${run.nodes[to[at]]}:${port[at]}`;
  const why = run.text[i] >= 0 ? `${run.strings[run.text[i]]}: ` : "";
  return `#${number[at]} ${arrives ? "<-" : "->"} ${peer} ${why}${run.strings[content[at]]}`;
}

/** A test for events: all words of the query must be in them. `node:`, `kind:` and `type:` say where; commas separate alternatives. */
function matcher(run, query) {
  const words = query.toLowerCase().split(/\s+/).filter(Boolean);
  const has = run.strings.map(() => null);
  const holds = (text, word) => {
    if (text < 0) return false;
    has[text] ??= run.strings[text].toLowerCase();
    return has[text].includes(word);
  };
  const alternatives = (key, values) => {
    const any = values.split(",").filter(Boolean).map((value) => test(key, value));
    return (i) => any.length === 0 || any.some((of) => of(i));
  };
  const test = (key, value) => {
    if (key === "node") {
      const nodes = run.nodes.map((name) => name.toLowerCase().includes(value));
      return (i) => run.node[i] >= 0 && nodes[run.node[i]];
    }
    if (key === "kind") return (i) => run.kinds[run.kind[i]].startsWith(value);
    if (key === "type") {
      return (i) => run.message[i] ? holds(run.messages.name[run.message[i] - 1], value)
        : run.name[i] >= 0 && holds(run.name[i], value);
    }
    const number = /^#\d+$/.test(value) ? Number(value.slice(1)) : 0;
    const nodes = run.nodes.map((name) => name.toLowerCase() === value);
    return (i) => number ? run.messages.number[run.message[i] - 1] === number
      : holds(run.text[i], value) || (run.message[i] > 0 && holds(run.messages.content[run.message[i] - 1], value))
        || (run.node[i] >= 0 && nodes[run.node[i]]);
  };
  const tests = words.map((word) => {
    const [, key, values] = /^(node|kind|type):(.*)$/.exec(word) ?? [];
    return key ? alternatives(key, values) : test(null, word);
  });
  return (i) => tests.every((test) => test(i));
}

/** Virtual time as traces have it. */
function stamp(ns) {
  const seconds = Math.floor(ns / 1e9);
  return `${seconds}.${String(Math.round(ns - seconds * 1e9)).padStart(9, "0")}`;
}

if (typeof module !== "undefined") module.exports = { unpack, cone, matcher, textOf, lowerBound, stamp };
