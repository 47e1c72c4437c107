// The panel beside the timeline, which describes the selected event.

/** The kinds of event that the page hides. */
const QUIET_KINDS = ["poll", "timer", "preempt", "state"];

function eventItem(run, i) {
  const node = run.nodes[run.node[i]] ?? "";
  const text = `${run.kinds[run.kind[i]]} ${textOf(run, i)}`;
  const parts = [element("b", {}, node), " ", element("span", { className: "mono" }, text)];
  return linked(element("li", { title: `${stamp(run.at[i])}s ${node} ${text}` }, ...parts), i);
}

/** The nearest causes or effects of an event that are shown: polls and the like are stepped over. */
function neighbours(run, event, which) {
  const { first, list } = run[which], seen = new Set([event]), queue = [event], found = [];
  while (queue.length && found.length < 8) {
    const i = queue.shift();
    for (let k = first[i]; k < first[i + 1]; k++) {
      if (seen.has(list[k])) continue;
      seen.add(list[k]);
      if (QUIET_KINDS.includes(run.kinds[run.kind[list[k]]])) queue.push(list[k]); else found.push(list[k]);
    }
  }
  return found.sort((a, b) => a - b);
}

/** The elements that describe an event, and its place among `matches`, the events that pass the filter. */
function describeEvent(run, event, matches) {
  const list = (title, events) => {
    const items = events.map((i) => eventItem(run, i));
    items[events.indexOf(event)]?.classList.add("selected");
    return items.length ? [element("h2", {}, title), element("ol", {}, ...items)] : [];
  };
  const place = lowerBound(matches.length, (k) => matches[k], event);
  return [
    element("h2", {}, `${run.nodes[run.node[event]] ?? "the run"} at ${stamp(run.at[event])}s`),
    element("p", { className: "line mono" }, `${run.kinds[run.kind[event]]} ${textOf(run, event)}`),
    ...list("Caused by", neighbours(run, event, "causes")),
    ...list("Led to", neighbours(run, event, "effects")),
    ...list("In the trace", [...matches.slice(Math.max(0, place - 4), place + 5)]),
  ];
}
