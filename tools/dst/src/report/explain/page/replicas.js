// Compares the last reported states of the nodes of each group. Nothing here knows the page or any protocol.
//
// The state of a node consists of the values that it exposes, and of its last event of each name and key. Each is called
// a report. Fields of different events are never merged, because the same field name may mean something else in each.

/** An event has rows for at most this many keys: those that were reported last. */
const MAX_KEYS = 12;

/** The nodes of a group are named `GROUP-0`, `GROUP-1` and so on. */
const homeGroup = (nodeName) => nodeName.replace(/-\d+$/, "");

/** The groups about which any node reports events, each with its nodes and its series from `series.rs`. */
function replicaGroups(run) {
  const byGroup = groupBy(run.series, (series) => series.group ?? homeGroup(run.nodes[series.node]));
  return [...byGroup].map(([name, series]) => {
    const isMember = (node) => homeGroup(run.nodes[node]) === name || series.some((of) => of.node === node);
    return { name, series, nodes: [...run.nodes.keys()].filter(isMember) };
  });
}

function groupBy(items, keyOf) {
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(item);
  }
  return groups;
}

/** The last span of a kind that began on a node up to an event. */
function lastSpan(run, kind, node, event) {
  return run.spans.findLast((span) => span.kind === kind && span.node === node && span.event <= event);
}

/** The span of a kind that a node is in at an event, if there is one. */
function currentSpan(run, kind, node, event) {
  const span = lastSpan(run, kind, node, event);
  return span && event < (span.end_event ?? Infinity) ? span : undefined;
}

/** A node's last report in some series up to an event. It is stale if the node has gone down since. */
function lastReport(run, allSeries, node, event) {
  let report;
  for (const { events, fields, columns } of allSeries.filter((series) => series.node === node)) {
    const last = lowerBound(events.length, (k) => events[k], event + 1) - 1;
    if (last < 0 || events[last] < report?.event) continue;
    report = {
      event: events[last],
      values: new Map(fields.map((field, k) => [field, columns[k][last]])),
      isStale: events[last] < lastSpan(run, "down", node, event)?.event,
    };
  }
  return report;
}

/** Says for each value whether it differs from the most common one. In a tie, all do. `undefined` does not count. */
function outliers(values) {
  const known = values.filter((value) => value !== undefined);
  const [first, second] = [...groupBy(known, (value) => value).values()].sort((a, b) => b.length - a.length);
  const isTie = first?.length === second?.length;
  return values.map((value) => value !== undefined && (isTie || value !== first[0]));
}

/**
 * Compares the reports of one name, and returns a row for each field.
 *
 * The first field usually says what an event is about, such as an index. Another field is a mere detail, unless it
 * differs between two nodes that agree on the first. An exposed value has no details, and a row that it lacks differs.
 */
function compareReports(reports, isState) {
  const fields = [...new Set(reports.flatMap((report) => [...report?.values.keys() ?? []]))];
  const current = (field) => reports.map((report) => report && !report.isStale ? report.values.get(field) ?? "" : undefined);
  const keys = current(fields[0]);
  return fields.map((field, position) => {
    const values = current(field);
    const hasConflict = keys.some((key, k) => values[k] !== values[keys.indexOf(key)]);
    return { field, differs: outliers(values), isDetail: !isState && position > 0 && !hasConflict };
  });
}

/** The state of a group at an event: the reports of each name and key. Frequent names come first, as they track progress. */
function groupState(run, group, event) {
  const state = [];
  for (const ofName of groupBy(group.series, (of) => `${of.is_state} ${of.name}`).values()) {
    const { name, is_state: isState } = ofName[0];
    const frequency = ofName.reduce((sum, of) => sum + of.events.length, 0);
    const byKey = [...groupBy(ofName, (of) => of.key ?? "")].map(([key, series]) => {
      const reports = group.nodes.map((node) => lastReport(run, series, node, event));
      const latest = Math.max(...reports.map((report) => report?.event ?? -1));
      return { name, key, isState, reports, latest, frequency, rows: compareReports(reports, isState) };
    });
    const recent = byKey.filter(({ latest }) => latest >= 0).sort((a, b) => b.latest - a.latest).slice(0, MAX_KEYS);
    state.push(...recent.sort((a, b) => a.key.localeCompare(b.key, "en", { numeric: true })));
  }
  return state.sort((a, b) => b.frequency - a.frequency);
}
