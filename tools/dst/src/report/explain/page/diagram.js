// The narrative as a sequence diagram: a lifeline for each of its nodes, and a row for each sentence. The sentences are
// in the page already, and `narrative/diagram.rs` says what to draw beside each.

class Diagram {
  constructor(run) {
    this.run = run;
    this.rows = run.diagram.rows;
    this.items = [...$("rows").querySelectorAll("li")];
    this.items.forEach((item, k) => item.classList.add(this.rows[k].tone));
  }

  /** Highlights the row of an event. For an event without a row, a line shows where it lies. */
  select(event) {
    const next = this.rows.findIndex((row) => row.event >= event);
    this.items.forEach((item, k) => {
      item.setAttribute("aria-current", this.rows[k].event === event);
      item.classList.toggle("follows-selection", k === next && this.rows[k].event !== event);
    });
    this.items[next]?.scrollIntoView({ block: "nearest" });
  }

  /** The event of the row before (-1) or after (1) an event. */
  step(event, by) {
    const row = by > 0 ? this.rows.find((of) => of.event > event) : this.rows.findLast((of) => of.event < event);
    return row?.event ?? event;
  }

  draw() {
    const { run } = this;
    $("heads").replaceChildren();
    $("figures").replaceChildren();
    const names = new Map(run.diagram.nodes.map((node) => [node, addShape($("heads"), "text", {}, run.nodes[node])]));
    const nameWidth = Math.max(0, ...[...names.values()].map((name) => name.getComputedTextLength()));
    this.layout = new DiagramLayout(run, this.items, nameWidth);

    this.faultDurations();
    names.forEach((name, node) => this.lifeline(node, name));
    this.periods();
    this.operations();
    this.rows.forEach((row, k) => this.figure(row, k));
    const hint = element("span", { className: "hint" }, "In order, not to scale. Double-click a row for its timeline.");
    $("diagram").querySelector("figcaption").replaceChildren(...keyOf($("figures")), hint);
  }

  lifeline(node, name) {
    const { isSlanted, headHeight, edges } = this.layout;
    const x = this.layout.x(node);
    name.setAttribute("transform", `translate(${x} ${headHeight - 7}) rotate(${isSlanted ? -SLANT : 0})`);
    name.classList.toggle("slanted", isSlanted);
    addShape($("figures"), "path", { class: "lifeline", d: `M${x} ${edges[0]} V${edges.at(-1)}` });
  }

  /** Shades the lifelines of a fault's first side while it lasts. */
  faultDurations() {
    for (const { event, figure } of this.rows) {
      const span = this.run.spans.find((span) => span.kind === "fault" && span.event === event);
      if (!span || span.from === span.to) continue;
      for (const node of figure.sides?.[0] ?? []) this.period("affected", node, span);
    }
  }

  /** Draws when each node has a role, is paused, or is down. */
  periods() {
    for (const span of this.run.spans) this.period(span.kind, span.node, span);
  }

  period(kind, node, span) {
    const { layout } = this;
    if (!layout.has(node)) return;
    const top = layout.y(span.event);
    const bottom = layout.y(span.end_event ?? Infinity);
    if (top < bottom) addShape(drawPeriod($("figures"), kind, layout.x(node), top, bottom), "title", {}, span.text);
  }

  /** Draws the operations whose invocations have a row. */
  operations() {
    const { run, layout, rows } = this;
    const boundaries = rows.map((row) => row.event).filter((event) => run.kinds[run.kind[event]] === "op");
    for (const op of run.ops.filter((op) => boundaries.includes(op.event) && layout.has(op.node))) {
      const end = boundaries.find((event) => event > op.event && run.node[event] === op.node && run.at[event] === op.to);
      const bottom = layout.y(end ?? lowerBound(run.count, (i) => run.at[i], op.to + 1) - 1);
      drawPeriod($("figures"), "operation", layout.x(op.node), layout.y(op.event), bottom);
    }
  }

  figure({ tone, figure, likewise }, row) {
    const { layout } = this;
    const svg = addShape($("figures"), "g", { class: figure.is_dropped ? "loss" : tone });
    const y = layout.middles[row];
    const sides = figure.sides ?? [figure.kind === "arrow" ? [figure.from, figure.to] : [figure.node]];
    const nodes = sides.flat().filter((node) => layout.has(node));
    const places = nodes.map((node) => layout.x(node));
    if (!nodes.length) {
      // The event concerns the whole run, or only nodes without a lifeline.
      addShape(svg, "path", { class: "across", d: `M${layout.left + 4} ${y} H${layout.right}` });
      return;
    }

    addShape(svg, "path", { class: "leader", d: `M${Math.max(...places) + 8} ${y + 0.5} H${layout.right + 4}` });
    for (const node of likewise) if (layout.has(node) && !nodes.includes(node)) drawRepetition(svg, layout.x(node), y);
    if (figure.kind === "arrow") {
      const wasSentEarlier = figure.sent <= this.rows[row - 1]?.event;
      const from = { x: places[0], y: wasSentEarlier ? layout.y(figure.sent) : y };
      drawArrow(svg, from, { x: places[1], y }, figure.is_dropped);
      return;
    }

    addShape(svg, "path", { class: "across", d: `M${Math.min(...places)} ${y} H${Math.max(...places)}` });
    for (const node of nodes) {
      const mark = drawMark(svg, tone, layout.x(node), y);
      if (!sides[0].includes(node)) mark.classList.add("hollow", "far-side");
    }
  }
}
