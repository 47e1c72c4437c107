// The tables that show the nodes of each group side by side, as `replicas.js` compares them.

/** The layer of an event is the first part of its name, with the dot. */
const layerOf = (name) => name.slice(0, name.indexOf(".") + 1);

/** Keeps the last digits of a long number, such as a hash, and the fields of a struct. The tooltip of a cell has all. */
const abbreviated = (value) => value.replace(/\d{6,}(\d{4})/g, "…$1").replace(/^\w+ \{ (.*) \}$/, "$1");

class ReplicaTables {
  constructor(run) {
    this.run = run;
    this.groups = replicaGroups(run);
    this.clients = new Set(run.ops.map((op) => op.node));
    this.showsDetails = false;
  }

  /** Renders the state of all nodes just after an event. */
  render(event) {
    const view = element("div", { className: "replicas" });
    const toggle = element("input", { type: "checkbox", checked: this.showsDetails });
    const applyToggle = () => { this.showsDetails = view.classList.toggle("detailed", toggle.checked); };
    toggle.onchange = applyToggle;
    applyToggle();

    const title = element("h2", {}, `Last reported state at ${stamp(this.run.at[event])}s`);
    view.append(title);
    if (this.groups.length) {
      const differs = element("span", { className: "differs" }, "differs");
      const stale = element("span", { className: "stale" }, "from before a crash");
      view.append(element("p", { className: "key" }, differs, stale, element("label", {}, toggle, "all fields")));
    }
    view.append(...this.sortedGroups(event).map((group) => this.table(group, event)), this.otherNodes(event));
    return view;
  }

  /** Servers precede clients. The group of the event comes first, then those that the narrative has named last. */
  sortedGroups(event) {
    const { run } = this;
    const recent = [...run.diagram.rows.map((row) => row.event).filter((told) => told < event), event];
    const recency = (group) => recent.findLastIndex((i) => nodesOf(run, i).some((node) => group.nodes.includes(node)));
    const isOfClients = (group) => group.nodes.every((node) => this.clients.has(node));
    return [...this.groups].sort((a, b) => isOfClients(a) - isOfClients(b) || recency(b) - recency(a));
  }

  table(group, event) {
    const { run } = this;
    const row = (title, cells) => element("tr", {}, element("th", {}, title), ...cells);
    // The corner has the name of the group, so the columns need not repeat it.
    const shortName = (name) => name.startsWith(`${group.name}-`) ? `#${name.slice(group.name.length + 1)}` : name;
    const names = group.nodes.map((node) => element("th", { title: run.nodes[node] }, shortName(run.nodes[node])));
    const body = element("tbody", {}, row("status", group.nodes.map((node) => this.status(node, event))));

    // A node may have a role for each key.
    const isCurrent = (span) => span.kind === "role" && span.event <= event && event < (span.end_event ?? Infinity);
    const roles = group.nodes.map((node) => run.spans.filter((span) => span.node === node && isCurrent(span)));
    const roleCell = (own) => own.length === 0 ? emptyCell()
      : linked(element("td", { className: "role" }, own.map((role) => role.text).join("; ")), own.at(-1).event);
    if (roles.some((own) => own.length)) body.append(row("role", roles.map(roleCell)));

    // A library reports more events than the system on top of it, which should come first.
    const state = groupState(run, group, event);
    const exposed = state.filter(({ isState }) => isState).map((value) => [`${value.name} state`, [value]]);
    const layers = groupBy(state.filter(({ isState }) => !isState), ({ name }) => layerOf(name).slice(0, -1));
    const sections = [...exposed, ...[...layers].reverse()].map(([title, states]) => {
      const heading = element("tr", { className: "layer" }, element("th", {}, title));
      return element("tbody", {}, heading, ...states.flatMap((state) => this.rows(state, event)));
    });
    const table = element("table", {}, element("thead", {}, row(group.name, names)), body, ...sections);
    table.style.setProperty("--columns", group.nodes.length);
    return element("div", { className: "scroll" }, table);
  }

  status(node, event) {
    const span = currentSpan(this.run, "down", node, event) ?? currentSpan(this.run, "paused", node, event);
    if (!span) return element("td", { className: "up" }, "up");
    return linked(element("td", { className: "stopped", title: span.text }, span.kind), span.event);
  }

  /** The rows for the reports of one name and key. An event without fields shows its time. */
  rows({ name, key, isState, reports, rows }, event) {
    const isSelected = reports.some((report) => report?.event === event);
    const shown = rows.length ? rows : [{ differs: [] }];
    return shown.map(({ field, differs, isDetail }, position) => {
      const label = position === 0 && !isState ? `${name.slice(layerOf(name).length)} ${key} ` : "";
      const title = element("th", { title: `${name} ${key} ${field ?? ""}` }, label, element("i", {}, field ?? "at"));
      const row = element("tr", {}, title, ...reports.map((report, k) => this.cell(report, field, isState, differs[k])));
      row.classList.toggle("continued", position > 0 && !isState);
      row.classList.toggle("detail", Boolean(isDetail) && !isSelected);
      return row;
    });
  }

  cell(report, field, isState, differs = false) {
    if (!report) return emptyCell();
    const time = stamp(this.run.at[report.event]);
    const value = field === undefined ? `${time.slice(0, -6)}s` : report.values.get(field) ?? "";
    const title = isState ? value : `${time}s ${textOf(this.run, report.event)}`;
    const cell = element("td", { title }, abbreviated(value));
    cell.classList.toggle("differs", differs);
    cell.classList.toggle("stale", report.isStale);
    return isState ? cell : linked(cell, report.event);
  }

  /** Lists the nodes that report no events, each with its open operation or else its last printed line. */
  otherNodes(event) {
    const { run } = this;
    const log = run.kinds.indexOf("log");
    const lastLines = new Map();
    for (let i = 0; i <= event; i++) if (run.kind[i] === log) lastLines.set(run.node[i], i);

    const activity = (node) => {
      const op = run.ops.findLast((op) => op.node === node && op.event >= 0 && op.event <= event);
      const i = op && run.at[event] <= op.to ? op.event : lastLines.get(node);
      return i === undefined ? element("td") : linked(element("td", { title: textOf(run, i) }, textOf(run, i)), i);
    };
    const others = [...run.nodes.keys()].filter((node) => !this.groups.some((group) => group.nodes.includes(node)));
    const row = (node) => element("tr", {}, element("th", {}, run.nodes[node]), this.status(node, event), activity(node));
    return element("table", { className: "others" }, ...others.map(row));
  }
}

const emptyCell = () => element("td", { className: "empty" }, "–");
