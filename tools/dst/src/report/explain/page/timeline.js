// The timeline. What a frame draws depends on the size of the window, not on the length of the run.

/** Left of the lanes stand the names. */
const GUTTER = 104, AXIS = 22, FAULT_ROW = 15, FAULT_ROWS = 5;
/** With more arrows in view than this, lanes show counts. */
const MOST_ARROWS = 700;
/** With more arrows in view, only those of the narrative, of blamed operations and of missed writes have labels. */
const MOST_NAMED = 120;
/** A count stands for as many pixels. */
const COLUMN = 3;

/** Virtual time, with or without the time in which nothing happens: a gap is drawn no longer than a few messages take. */
class Scale {
  constructor(run, squeezed) {
    const latencies = Array.from(run.arrows.to, (to, k) => run.at[to] - run.at[run.arrows.from[k]]).filter((ns) => ns > 0).sort((a, b) => a - b);
    const most = squeezed ? 4 * (latencies[latencies.length >> 1] ?? 1e6) : Infinity;
    this.gap = squeezed ? most : 0;
    this.at = new Float64Array(run.count + 2);
    this.at.set(run.at, 1);
    this.at[run.count + 1] = Math.max(run.end, run.at[run.count - 1] ?? 0, 1);
    this.place = new Float64Array(run.count + 2);
    this.gaps = [];
    for (let i = 1; i < this.at.length; i++) {
      const gap = this.at[i] - this.at[i - 1];
      this.place[i] = this.place[i - 1] + Math.min(gap, most);
      if (gap > most) this.gaps.push(i);
    }
    this.end = this.place[run.count + 1];
  }

  /** Where a time is drawn. */
  of(ns) { return between(this.at, this.place, ns); }
  /** The time that is drawn at a place. */
  time(place) { return between(this.place, this.at, place); }
}

/** Interpolates between two sorted lists; beyond their ends both go on alike. */
function between(from, to, value) {
  const last = from.length - 1, i = lowerBound(from.length, (k) => from[k], value);
  if (i === 0) return to[0] + value - from[0];
  if (i > last) return to[last] + value - from[last];
  const part = (value - from[i - 1]) / (from[i] - from[i - 1]);
  return to[i - 1] + part * (to[i] - to[i - 1]);
}

class Timeline {
  constructor(run, canvas, overview) {
    Object.assign(this, { run, canvas, overview, selected: -1, shown: null, inCone: null });
    this.drawn = 0;
    this.ops = run.nodes.map((_, node) => run.ops.filter((op) => op.node === node));
    this.marked = run.ops.filter((op) => op.fate || op.blamed);
    this.onNode = (kind) => run.nodes.map((_, node) => run.spans.filter((span) => span.kind === kind && span.node === node));
    this.down = this.onNode("down");
    this.paused = this.onNode("paused");
    this.roles = this.onNode("role");
    this.faults = stacked(run.spans.filter((span) => span.kind === "fault"));
    this.mostFaults = this.faults.reduce((most, fault) => Math.max(most, fault.row + 1), 0);
    this.faultRows = 0;
    const told = new Set(run.diagram.rows.map((row) => row.event)), { from, to } = run.arrows;
    this.toldArrows = [...to.keys()].filter((k) => told.has(from[k]) || told.has(to[k]));
    this.toldTimes = new Set([...told].map((event) => run.at[event]));
    this.recolour();
    this.squeeze(true);
    this.show(0, run.end);
  }

  /** Whether time in which nothing happens is drawn shorter. What is in view stays there. */
  squeeze(squeezed) {
    this.scale = new Scale(this.run, squeezed);
    this.squeezed = squeezed;
    if (this.begin !== undefined) this.show(this.begin, this.end);
  }

  /** Takes the colours of the page, which depend on the scheme. */
  recolour() {
    const style = getComputedStyle(document.documentElement);
    this.colour = new Proxy({}, { get: (known, name) => known[name] ??= style.getPropertyValue(`--${name}`).trim() });
  }

  /** The events to show: all that pass `test`, by lane. */
  filter(test) {
    const { run } = this, lanes = run.nodes.map(() => []), all = [];
    this.shown = new Uint8Array(run.count);
    for (let i = 0; i < run.count; i++) {
      if (!test(i)) continue;
      this.shown[i] = 1;
      all.push(i);
      if (run.node[i] >= 0) lanes[run.node[i]].push(i);
    }
    this.lanes = lanes.map((lane) => Uint32Array.from(lane));
    this.coneLanes = this.inCone && this.lanes.map((lane) => lane.filter((i) => this.inCone[i]));
    this.matches = Uint32Array.from(all);
  }

  /** Shows a span of time. */
  show(begin, end) { this.view(this.scale.of(begin), this.scale.of(end)); }

  /** Shows what is drawn between two places of the scale, within the run. */
  view(from, to) {
    const all = this.scale.end, width = Math.min(Math.max(to - from, 200), all * 1.06 + 200), least = -width * 0.03;
    this.from = Math.min(Math.max(from, least), Math.max(all + width * 0.03 - width, least));
    this.to = this.from + width;
    [this.begin, this.end] = [this.scale.time(this.from), this.scale.time(this.to)];
  }

  /** Moves what is in view by a part of the window. */
  move(part) { const by = part * (this.to - this.from); this.view(this.from + by, this.to + by); }

  /** Shows more or less around a point of the window. */
  zoom(factor, x) {
    const at = this.from + (x - GUTTER) / this.width * (this.to - this.from);
    this.view(at - (at - this.from) * factor, at + (this.to - at) * factor);
  }

  get width() { return this.canvas.clientWidth - GUTTER; }
  x(ns) { return GUTTER + (this.scale.of(ns) - this.from) / (this.to - this.from) * this.width; }
  time(x) { return this.scale.time(this.from + (x - GUTTER) / this.width * (this.to - this.from)); }
  get top() { return AXIS + this.faultRows * FAULT_ROW + 6; }
  laneY(node) { return this.top + (node + 0.5) * this.laneHeight; }

  fit(canvas, height) {
    const ratio = window.devicePixelRatio || 1, width = canvas.clientWidth;
    if (canvas.width !== Math.round(width * ratio) || canvas.height !== Math.round(height * ratio)) {
      canvas.width = Math.round(width * ratio);
      canvas.height = Math.round(height * ratio);
      canvas.style.height = `${height}px`;
    }
    const context = canvas.getContext("2d");
    context.setTransform(ratio, 0, 0, ratio, 0, 0);
    context.clearRect(0, 0, width, height);
    context.font = "11px system-ui, sans-serif";
    context.textBaseline = "middle";
    return context;
  }

  draw() {
    const room = this.canvas.parentElement.clientHeight, lanes = this.run.nodes.length;
    this.faultRows = Math.min(this.mostFaults, room < 420 ? 2 : FAULT_ROWS);
    this.laneHeight = Math.min(96, Math.max(34, (room - this.top - 2) / lanes));
    this.height = Math.max(room, this.top + lanes * this.laneHeight);
    const g = this.fit(this.canvas, this.height);
    this.drawn = 0;
    this.hits = [];
    this.labels = [];
    this.arrowsInView = [];
    this.markedInView = this.marked.filter((op) => op.to >= this.begin && op.from <= this.end);
    this.ground(g);
    g.save();
    g.beginPath();
    g.rect(GUTTER, 0, this.width, this.height);
    g.clip();
    this.axis(g);
    this.faultBars(g);
    this.run.nodes.forEach((_, node) => { this.state(g, node); this.operations(g, node); });
    const captions = this.damage(g);
    const dense = !this.messages(g);
    this.run.nodes.forEach((_, node) => this.marks(g, node, dense));
    this.cursor(g);
    captions.forEach((draw) => draw());
    g.restore();
    this.names(g);
    this.drawOverview();
  }

  /** Scrolls to the lane of a node, if not all lanes fit. */
  reveal(node) {
    const scroller = this.canvas.parentElement;
    this.draw();
    if (node >= 0) scroller.scrollTop = this.laneY(node) - scroller.clientHeight / 2;
  }

  ground(g) {
    g.fillStyle = this.colour.rule;
    for (let row = 0; row < this.run.nodes.length; row++) g.fillRect(0, Math.round(this.top + row * this.laneHeight), this.canvas.clientWidth, 1);
  }

  names(g) {
    g.font = "600 12px system-ui, sans-serif";
    g.fillStyle = this.colour.ink;
    for (const node of this.run.nodes.keys()) g.fillText(this.run.nodes[node], 14, this.laneY(node), GUTTER - 20);
    g.font = "11px system-ui, sans-serif";
    g.fillStyle = this.colour.soft;
    if (this.faultRows) g.fillText("faults", 14, AXIS + FAULT_ROW / 2);
  }

  /** Times, where there is room for one, at round values; and the gaps that are drawn shorter than they are. */
  axis(g) {
    const { at, gaps } = this.scale;
    g.fillStyle = this.colour.raised;
    for (let k = lowerBound(gaps.length, (i) => at[gaps[i]], this.begin), drawn = 0; k < gaps.length && at[gaps[k] - 1] < this.end; k++) {
      const from = this.x(at[gaps[k] - 1]), to = this.x(at[gaps[k]]);
      // If one is too narrow to be seen, all are about as narrow.
      if (to - from < 6 || ++drawn > this.width) break;
      g.fillRect(from + 1, AXIS - 4, to - from - 2, this.height);
    }
    let after = GUTTER;
    for (let x = GUTTER + 8; x < GUTTER + this.width - 40; x += 40) {
      const around = this.time(x + 45) - this.time(x - 45), step = niceStep(Math.max(around / 3, 1));
      const tick = Math.ceil(Math.max(this.time(Math.max(x, after)), 0) / step) * step, place = Math.round(this.x(tick));
      if (place < after || place > x + 80 || tick > this.run.end) continue;
      g.fillStyle = this.colour.rule;
      g.fillRect(place, AXIS - 5, 1, this.height);
      g.fillStyle = this.colour.soft;
      const text = `${(tick / 1e9).toFixed(Math.min(9, Math.max(0, Math.ceil(9 - Math.log10(step) - 1e-9))))}s`;
      if (place + 4 + g.measureText(text).width < GUTTER + this.width) g.fillText(text, place + 4, 10);
      after = place + Math.max(96, g.measureText(text).width + 24);
      this.drawn++;
    }
  }

  /** A bar from one time to another, with as much of its text as fits. */
  bar(g, span, y, height, fill, edge, text, dashed) {
    const from = Math.max(this.x(span.from), GUTTER - 2), to = Math.max(Math.min(this.x(span.to), GUTTER + this.width + 2), from + 1.5);
    g.fillStyle = edge && to - from <= 3 ? edge : fill;
    g.fillRect(from, y, to - from, height);
    if (edge && to - from > 3) {
      g.strokeStyle = edge;
      g.setLineDash(dashed ? [4, 3] : []);
      g.strokeRect(from + 0.5, y + 0.5, to - from - 1, height - 1);
      g.setLineDash([]);
    }
    if (text && to - from > 26) {
      g.fillStyle = this.colour.ink;
      this.caption(g, clipped(g, text, to - from - 8), from + 4, y + height / 2 + 0.5);
    }
    this.drawn++;
    if (span.event >= 0) this.hits.push({ x: from, y, width: to - from, height, event: span.event, text });
  }

  /** Draws a text that the labels of messages must not cover. */
  caption(g, text, x, y) {
    g.fillText(text, x, y);
    this.labels.push({ x, y, width: g.measureText(text).width });
  }

  faultBars(g) {
    let edge = new Array(FAULT_ROWS).fill(-Infinity);
    for (const fault of this.faults) {
      if (fault.from > this.end) break;
      // What is narrower than a pixel is drawn once a pixel.
      if (fault.to < this.begin || fault.row >= this.faultRows || this.x(fault.to) < edge[fault.row]) continue;
      this.bar(g, fault, AXIS + fault.row * FAULT_ROW, FAULT_ROW - 2, this.colour.fault, this.colour["fault-edge"], fault.text);
      edge[fault.row] = this.x(fault.to) + 1;
      // A fault without a duration, such as an action, has no bar for its text.
      const beside = { x: edge[fault.row] + 4, y: AXIS + (fault.row + 0.5) * FAULT_ROW - 0.5, width: g.measureText(fault.text).width };
      const next = fault.from === fault.to && this.faults.find((of) => of.row === fault.row && of.from > fault.from);
      if (fault.from === fault.to && !(next && this.x(next.from) < beside.x + beside.width)) {
        g.fillStyle = this.colour.ink;
        this.caption(g, fault.text, beside.x, beside.y);
      }
    }
  }

  /** The pauses, roles and crashes of a node. */
  state(g, node) {
    const y = this.top + node * this.laneHeight, middle = Math.round(this.laneY(node));
    g.fillStyle = this.colour.faint;
    g.fillRect(GUTTER, middle, this.width, 1);
    for (const span of this.visible(this.paused[node])) this.bar(g, span, y + 1, this.laneHeight - 1, this.colour.paused, null, span.text);
    for (const span of this.visible(this.roles[node])) {
      const from = Math.max(this.x(span.from), GUTTER), to = this.x(span.to);
      g.fillStyle = this.colour.role;
      g.fillRect(from, y + 2, Math.max(to - from, 1), 3);
      if (to - from > 40) this.caption(g, clipped(g, span.text, to - from - 6), from + 3, y + 12);
      this.drawn++;
    }
    for (const span of this.visible(this.down[node])) this.bar(g, span, y + 1, this.laneHeight - 1, this.colour.down, null, span.text);
  }

  /** The spans in view, at most one per pixel. `spans` must be sorted and disjoint. */
  *visible(spans) {
    let i = Math.max(0, lowerBound(spans.length, (k) => spans[k].from, this.begin) - 1);
    while (i < spans.length && spans[i].from <= this.end) {
      if (spans[i].to >= this.begin) yield spans[i];
      const after = Math.max(this.time(this.x(spans[i].from) + 1), this.begin);
      i = Math.max(i + 1, lowerBound(spans.length, (k) => spans[k].to, after));
    }
  }

  operations(g, node) {
    const height = Math.min(17, this.laneHeight / 2 - 3), y = this.laneY(node) + 3;
    // A bar of less than a pixel may be skipped, but not that of an operation which the failure is about.
    const marked = this.markedInView.filter((op) => op.node === node);
    for (const op of new Set([...this.visible(this.ops[node]), ...marked.slice(0, this.width)])) {
      const kind = op.blamed ? "blamed" : op.outcome ?? "unknown";
      g.globalAlpha = this.inCone && !this.inCone[op.event] ? 0.25 : 1;
      if (op.fate) this.bar(g, op, y, height, this.colour.lost, this.colour.lost);
      else this.bar(g, op, y, height, this.colour[kind], this.colour[`${kind}-edge`], op.blamed ? "" : op.text, kind === "unknown");
      if (op.place) {
        const x = this.x(op.point);
        g.fillStyle = this.colour.focus;
        g.beginPath();
        g.arc(x, y + height, 7, 0, 7);
        g.fill();
        g.fillStyle = this.colour.ground;
        g.textAlign = "center";
        g.font = "bold 9px system-ui, sans-serif";
        g.fillText(op.place, x, y + height + 0.5);
        g.font = "11px system-ui, sans-serif";
        g.textAlign = "left";
        this.drawn++;
      }
    }
    g.globalAlpha = 1;
  }

  /**
   * The captions of the blamed operations, of missed writes and of the losses of crashes, whose bars are mostly too short
   * for a text. Takes their room before the labels of messages can, and returns functions that draw them on top.
   */
  damage(g) {
    const { run } = this;
    const rank = (op) => op.fate && this.toldTimes.has(op.to) ? 0 : op.blamed ? 1 : 2;
    const ops = [...this.markedInView].sort((a, b) => rank(a) - rank(b)).slice(0, 50);
    const losses = (run.losses ?? []).filter(({ event }) => run.at[event] >= this.begin && run.at[event] <= this.end).slice(0, 50);
    const wanted = [
      ...losses.map(({ event, text }) => ({ text, at: run.at[event], rows: [13, -9].map((by) => this.laneY(run.node[event]) + by) })),
      ...ops.map((op) => ({ text: op.fate ? `${op.fate}: ${op.text}` : op.text, at: op.from, rows: [-9, 28].map((by) => this.laneY(op.node) + by) })),
    ];
    return wanted.flatMap(({ text, at, rows }) => {
      const shown = clipped(g, text, this.width * 0.6), width = g.measureText(shown).width;
      const x = Math.max(GUTTER + 2, Math.min(this.x(at) + 3, GUTTER + this.width - width - 6));
      const y = rows.find((y) => !this.labels.some((of) => of.isFirm && overlap(of, { x, y, width })));
      if (y === undefined) return [];
      this.labels.push({ x, y, width, isFirm: true, text });
      return [() => {
        g.fillStyle = this.colour.ground;
        g.fillRect(x - 2, y - 7, width + 4, 14);
        g.fillStyle = this.colour.lost;
        g.fillText(shown, x, y);
      }];
    });
  }

  /** The arrows in view, or `null` if there are too many. */
  visibleArrows() {
    const { run } = this, { from, to, earliest } = run.arrows, visible = [];
    let steps = 0;
    for (let k = lowerBound(to.length, (i) => run.at[to[i]], this.begin); k < to.length && earliest[k] <= this.end; k++) {
      if (run.at[from[k]] > this.end || !(this.shown[from[k]] || this.shown[to[k]])) {
        if (++steps > 20 * MOST_ARROWS) break;
        continue;
      }
      visible.push(k);
      if (visible.length > MOST_ARROWS) return null;
    }
    return visible;
  }

  /** Draws the messages in view, or only the narrative's if there are too many. Returns whether it has drawn all. */
  messages(g) {
    const { run } = this, { from, to } = run.arrows, all = this.visibleArrows();
    const told = this.toldArrows.filter((k) => run.at[to[k]] >= this.begin && run.at[from[k]] <= this.end && (this.shown[from[k]] || this.shown[to[k]]));
    const visible = all ?? told, drop = run.kinds.indexOf("drop"), labels = [];
    // The data of programs takes more room than the name of a message.
    const named = visible.length <= (run.hasPrograms ? MOST_NAMED / 2 : MOST_NAMED), label = (i) => run.strings[run.messages.label[run.message[i] - 1]];
    // The messages of the narrative and of the operations that the failure is about get the first choice of room.
    const marked = this.markedInView.slice(0, 50);
    const isWithin = (i) => marked.some((op) => op.node === run.node[i] && op.from <= run.at[i] && run.at[i] <= op.to);
    const first = new Set([...visible.filter((k) => isWithin(from[k]) || isWithin(to[k])), ...told]);
    for (const k of new Set([...first, ...visible])) {
      const i = from[k], j = to[k], lost = run.kind[j] === drop;
      const target = run.messages.to[run.message[i] - 1];
      const x1 = this.x(run.at[i]), y1 = this.laneY(run.node[i]), x2 = this.x(run.at[j]), y2 = this.laneY(target);
      const isSelected = i === this.selected || j === this.selected;
      g.globalAlpha = this.inCone && !(this.inCone[i] && this.inCone[j]) ? 0.15 : label(i) === undefined && !isSelected ? 0.35 : 1;
      g.strokeStyle = g.fillStyle = isSelected ? this.colour.focus : lost ? this.colour.lost : this.colour.message;
      g.lineWidth = isSelected ? 2 : 1;
      // The arrow of a message that is lost at once ends halfway.
      const part = lost && x2 - x1 < 4 ? 0.45 : 1, ex = lost ? Math.max(x2, x1 + 4) : x2, ey = y1 + (y2 - y1) * part;
      g.setLineDash(lost ? [4, 3] : []);
      g.beginPath();
      g.moveTo(x1, y1);
      g.lineTo(ex, ey);
      g.stroke();
      g.setLineDash([]);
      const angle = Math.atan2(ey - y1, ex - x1);
      g.beginPath();
      if (lost) {
        for (const side of [-1, 1]) { g.moveTo(ex - 3.5, ey - 3.5 * side); g.lineTo(ex + 3.5, ey + 3.5 * side); }
        g.stroke();
      } else {
        g.moveTo(ex, ey);
        for (const side of [-0.4, 0.4]) g.lineTo(ex - 7 * Math.cos(angle + side), ey - 7 * Math.sin(angle + side));
        g.fill();
      }
      if ((named || first.has(k)) && Math.abs(ey - y1) > 30) labels.push([label(i), x1, y1, ex, ey, g.globalAlpha, first.has(k)]);
      this.drawn++;
    }
    for (const of of labels) this.label(g, ...of);
    g.globalAlpha = g.lineWidth = 1;
    this.arrowsInView = visible;
    return all !== null;
  }

  /** The name or the data of a message beside its arrow: a third of the way, or else where there is room. */
  label(g, name, x1, y1, x2, y2, alpha, isFirst) {
    if (!name) return;
    const width = g.measureText(name).width, along = (part) => ({ x: x1 + (x2 - x1) * part, y: y1 + (y2 - y1) * part, width, text: name });
    const fits = (at) => at.x >= GUTTER && at.x + width + 8 <= GUTTER + this.width && !this.labels.some((of) => overlap(of, at));
    const place = [0.34, 0.2, 0.48].map(along).find(fits);
    if (!place) return;
    const { x, y } = place;
    this.labels.push(place);
    g.fillStyle = this.colour.ground;
    g.globalAlpha = alpha * 0.8;
    g.fillRect(x + 4, y - 7, width + 4, 13);
    g.globalAlpha = alpha;
    g.fillStyle = isFirst ? this.colour.ink : this.colour.soft;
    g.fillText(name, x + 6, y);
  }

  /** The events of a lane, or their counts. */
  marks(g, node, dense) {
    const { run } = this, lane = this.lanes[node], y = this.laneY(node);
    const at = (k) => run.at[lane[k]];
    const first = lowerBound(lane.length, at, this.begin), last = lowerBound(lane.length, at, this.end);
    if (dense || last - first > this.width / 2) {
      this.counts(g, node, lane, this.inCone ? 0.2 : 1);
      if (this.inCone) this.counts(g, node, this.coneLanes[node], 1);
      return;
    }
    const colours = { event: "event", disk: "disk", log: "log", fault: "fault-edge", panic: "lost", failure: "lost", drop: "lost", node: "ink" };
    for (let k = first; k < last; k++) {
      const i = lane[k], kind = run.kinds[run.kind[i]], x = this.x(run.at[i]);
      if (!colours[kind]) continue;
      g.globalAlpha = this.inCone && !this.inCone[i] ? 0.15 : 1;
      g.fillStyle = this.colour[colours[kind]];
      if (kind === "disk") g.fillRect(x, y - 4, 1.5, 9);
      else { g.beginPath(); g.arc(x, y, 3.5, 0, 7); g.fill(); }
      this.drawn++;
    }
    g.globalAlpha = 1;
  }

  /** A histogram of events, for a lane that is too dense for marks. */
  counts(g, node, events, alpha) {
    const at = (k) => this.run.at[events[k]], most = this.laneHeight / 2 - (this.roles[node].length ? 17 : 6);
    g.fillStyle = this.colour.message;
    g.globalAlpha = alpha;
    for (let x = GUTTER, begin = lowerBound(events.length, at, this.begin); x < GUTTER + this.width; x += COLUMN) {
      const end = lowerBound(events.length, at, this.time(x + COLUMN));
      if (end > begin) {
        const height = Math.max(2, Math.min(most, 2 + 3 * Math.log2(end - begin)));
        g.fillRect(x, this.laneY(node) - height, COLUMN - 1, height);
        this.drawn++;
      }
      begin = end;
    }
    g.globalAlpha = 1;
  }

  cursor(g) {
    const line = (ns, colour, width) => {
      g.fillStyle = colour;
      g.fillRect(this.x(ns) - width / 2, 0, width, this.height);
    };
    if (this.run.failure) line(this.run.failure.at, this.colour.fail, 1.5);
    if (this.selected < 0) return;
    line(this.run.at[this.selected], this.colour.focus, 1);
    if (this.run.node[this.selected] >= 0) {
      g.strokeStyle = this.colour.focus;
      g.lineWidth = 2;
      g.beginPath();
      g.arc(this.x(this.run.at[this.selected]), this.laneY(this.run.node[this.selected]), 6.5, 0, 7);
      g.stroke();
      g.lineWidth = 1;
    }
  }

  /** The whole run in one row: how much happens when, the failure, and what the lanes show. */
  drawOverview() {
    const g = this.fit(this.overview, 30), width = Math.max(1, this.overview.clientWidth - GUTTER - 8), { run, scale } = this;
    const x = (place) => GUTTER + place / scale.end * width, step = scale.end / (width / 2);
    g.fillStyle = this.colour.soft;
    g.fillText("whole run", 14, 15);
    g.fillStyle = this.colour.message;
    for (let place = 0, begin = 0; place < scale.end; place += step) {
      const until = scale.time(place + step), next = lowerBound(this.matches.length, (k) => run.at[this.matches[k]], until);
      const height = Math.min(20, 1 + 2.4 * Math.log2(next - begin + 1));
      if (next > begin) g.fillRect(x(place), 26 - height, 1.5, height);
      begin = next;
    }
    g.fillStyle = this.colour.lost;
    for (const op of this.marked) if (op.fate) g.fillRect(x(scale.of(op.from)) - 1, 0, 2, 6);
    if (run.failure) { g.fillStyle = this.colour.fail; g.fillRect(x(scale.of(run.failure.at)) - 1, 0, 2, 30); }
    g.strokeStyle = this.colour.focus;
    const from = x(Math.max(this.from, 0)), to = x(Math.min(this.to, scale.end));
    g.strokeRect(from - 0.5, 1.5, Math.max(to - from, 3) + 1, 27);
  }

  /** Shows what the overview has at a point, in the middle. */
  centre(x) {
    const middle = (x - GUTTER) / (this.overview.clientWidth - GUTTER - 8) * this.scale.end, half = (this.to - this.from) / 2;
    this.view(middle - half, middle + half);
  }

  /** The event nearest to a point, if one is near. */
  at(x, y) {
    const { run } = this, node = Math.floor((y - this.top) / this.laneHeight);
    let best = -1, least = 12;
    const consider = (i, distance) => { if (distance < least) { least = distance; best = i; } };
    const lane = this.lanes[node];
    if (lane) {
      const near = lowerBound(lane.length, (k) => run.at[lane[k]], this.time(x));
      for (let k = Math.max(0, near - 3); k < Math.min(lane.length, near + 3); k++) {
        consider(lane[k], Math.hypot(this.x(run.at[lane[k]]) - x, (this.laneY(node) - y) / 2));
      }
    }
    for (const k of this.arrowsInView ?? []) {
      const i = run.arrows.from[k], j = run.arrows.to[k];
      const x1 = this.x(run.at[i]), y1 = this.laneY(run.node[i]), dx = this.x(run.at[j]) - x1;
      const dy = this.laneY(run.messages.to[run.message[i] - 1]) - y1;
      const part = Math.min(1, Math.max(0, ((x - x1) * dx + (y - y1) * dy) / (dx * dx + dy * dy || 1)));
      consider(part > 0.5 ? j : i, 3 + Math.hypot(x1 + part * dx - x, y1 + part * dy - y) * 1.5);
    }
    if (best < 0) {
      const hit = this.hits.findLast((box) => x >= box.x && x <= box.x + box.width && y >= box.y && y <= box.y + box.height);
      if (hit) best = hit.event;
    }
    return best;
  }
}

/** Whether two texts would cover each other. */
const overlap = (a, b) => Math.abs(a.y - b.y) < 13 && a.x < b.x + b.width + 8 && b.x < a.x + a.width + 8;

/** Rows for what overlaps, in order of time. */
function stacked(spans) {
  const ends = [];
  return spans.map((span) => {
    let row = ends.findIndex((end) => end <= span.from);
    if (row < 0) row = ends.length;
    ends[row] = span.to;
    return { ...span, row };
  });
}

function niceStep(least) {
  const ten = 10 ** Math.floor(Math.log10(least));
  return [1, 2, 5, 10].map((of) => of * ten).find((step) => step >= least);
}

function clipped(g, text, width) {
  if (g.measureText(text).width <= width) return text;
  const fits = Math.floor(text.length * width / g.measureText(text).width) - 2;
  return fits > 1 ? `${text.slice(0, fits)}…` : "";
}
