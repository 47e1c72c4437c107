// The controls of the page: selection, filters and the side panel.

const $ = (id) => document.getElementById(id);
/** Set once by `start`. */
let run, timeline, reported;
const quiet = ["poll", "timer", "preempt"];
const hidden = new Set(quiet);
let direction = null, frame = 0;

const redraw = () => { frame ||= requestAnimationFrame(() => { frame = 0; timeline.draw(); remember(); }); };

// ---- what is shown ---------------------------------------------------------------------------------------------
function refilter() {
  const matches = matcher(run, $("search").value), kinds = run.kinds.map((kind) => !hidden.has(kind));
  const base = direction && (timeline.selected >= 0 ? timeline.selected : run.failure?.event ?? -1);
  timeline.inCone = direction && base >= 0 ? cone(run, base, direction, $("order").checked) : null;
  timeline.filter((i) => kinds[run.kind[i]] && matches(i));
  const { length } = timeline.matches;
  let count = length;
  if (timeline.inCone) count = timeline.matches.reduce((sum, i) => sum + timeline.inCone[i], 0);
  $("matches").textContent = `${count.toLocaleString("en")} event${count === 1 ? "" : "s"}`;
  $("causes").setAttribute("aria-pressed", direction === "causes");
  $("effects").setAttribute("aria-pressed", direction === "effects");
  redraw();
}

function toggleCone(which) {
  direction = direction === which ? null : which;
  if (direction && timeline.selected < 0 && run.failure) select(run.failure.event);
  refilter();
}

const canBeSeen = (i) => timeline.shown[i] && !timeline.isFolded(run.node[i]) && (!timeline.inCone || timeline.inCone[i]);

// ---- what is selected ------------------------------------------------------------------------------------------
function select(event, { follow = true } = {}) {
  timeline.selected = event;
  if (timeline.isFolded(run.node[event])) fold(false);
  const place = event >= 0 ? timeline.scale.of(run.at[event]) : 0, width = timeline.to - timeline.from;
  if (follow && event >= 0 && (place < timeline.from + width * 0.04 || place > timeline.to - width * 0.04)) timeline.view(place - width / 2, place + width / 2);
  describe();
  redraw();
}

function step(by, sameNode) {
  const { selected } = timeline, begin = selected >= 0 ? selected : lowerBound(run.count, (i) => run.at[i], timeline.end) - (by < 0 ? 0 : 1);
  for (let i = begin + by; i >= 0 && i < run.count; i += by) {
    if (canBeSeen(i) && (!sameNode || selected < 0 || run.node[i] === run.node[selected])) return select(i);
  }
}

/** Selects an event and zooms to about a hundred events around it. */
function goTo(event) {
  const place = lowerBound(timeline.matches.length, (k) => timeline.matches[k], event);
  const before = timeline.scale.of(run.at[timeline.matches[Math.max(0, place - 90)] ?? 0]), at = timeline.scale.of(run.at[event]);
  const width = Math.max(at - before, 1000);
  timeline.view(at - width, at + width * 0.15);
  select(event, { follow: false });
}

const toFailure = () => { if (run.failure) goTo(run.failure.event); };

/** Shows the window that holds both the damage and the failure, and selects an event in it. */
function toOpening(event) {
  const [begin, end] = [run.opening.from, run.failure.at].map((ns) => timeline.scale.of(ns));
  if (begin === end) return goTo(event);
  const margin = Math.max(end - begin, timeline.scale.gap, 1000);
  timeline.view(begin - margin * 0.05, end + margin * 0.03);
  select(event, { follow: false });
}

const hasDamage = () => Number.isInteger(run.opening?.damage);
const toDamage = () => { if (hasDamage()) goTo(run.opening.damage); };

function fold(isFolded) {
  $("fold").checked = isFolded;
  timeline.fold(isFolded);
  redraw();
}

const zoom = (factor, x = GUTTER + timeline.width / 2) => { timeline.zoom(factor, x); redraw(); };

// ---- the side --------------------------------------------------------------------------------------------------
const element = (tag, text, of = {}) => Object.assign(document.createElement(tag), of, text === undefined ? {} : { textContent: text });

/** The indices of the protocol events, by node and name. */
function indexEvents() {
  const reported = run.nodes.map(() => new Map());
  for (let i = 0; i < run.count; i++) {
    if (run.kinds[run.kind[i]] !== "event" || run.node[i] < 0) continue;
    const name = run.strings[run.name[i]], of = reported[run.node[i]];
    if (!of.has(name)) of.set(name, []);
    of.get(name).push(i);
  }
  return reported;
}

function item(i, about) {
  const li = element("li", undefined, { title: `${stamp(run.at[i])}s ${run.nodes[run.node[i]] ?? ""} ${run.kinds[run.kind[i]]} ${textOf(run, i)}` });
  li.dataset.event = i;
  if (about) li.append(element("b", about), " ");
  li.append(element("span", `${run.kinds[run.kind[i]]} ${textOf(run, i)}`, { className: "mono" }));
  return li;
}

/** The nearest events in a direction that are shown: polls and the like are stepped over. */
function neighbours(event, which) {
  const { first, list } = run[which], seen = new Set([event]), queue = [event], found = [];
  while (queue.length && found.length < 8) {
    const i = queue.shift();
    for (let k = first[i]; k < first[i + 1]; k++) {
      if (seen.has(list[k])) continue;
      seen.add(list[k]);
      if (quiet.includes(run.kinds[run.kind[list[k]]])) queue.push(list[k]); else found.push(list[k]);
    }
  }
  return found.sort((a, b) => a - b);
}

function describe() {
  const side = $("side"), i = timeline.selected;
  if (i < 0) {
    side.replaceChildren(element("h2", "Nothing selected"), element("p", "Click an event, or press f for the failure and then the arrow keys. Press ? for the legend."));
    return;
  }
  const list = (title, events) => {
    if (!events.length) return [];
    const ol = element("ol");
    ol.append(...events.map((event) => item(event, run.nodes[run.node[event]])));
    return [element("h2", title), ol];
  };
  // Its place in the trace.
  const around = [], place = lowerBound(timeline.matches.length, (k) => timeline.matches[k], i);
  for (let k = Math.max(0, place - 4); k < Math.min(timeline.matches.length, place + 5); k++) around.push(timeline.matches[k]);
  const [, trace] = list("Trace", around);
  trace?.childNodes.forEach((li, k) => li.classList.toggle("selected", around[k] === i));
  side.replaceChildren(
    element("h2", `${run.nodes[run.node[i]] ?? "the run"} at ${stamp(run.at[i])}s`),
    element("p", `${run.kinds[run.kind[i]]} ${textOf(run, i)}`, { className: "line mono" }),
    ...list("Caused by", neighbours(i, "causes")), ...list("Led to", neighbours(i, "effects")),
    ...(trace ? [element("h2", "In the trace"), trace] : []),
    element("h2", "Last observed state of each node"), states(i),
  );
}

/** The last observed state of each node at an event. */
function states(event) {
  const ol = element("ol", undefined, { className: "state-list" }), at = run.at[event];
  const within = (spans) => spans.find((span) => span.from <= at && (at < span.to || span.to === run.end));
  run.nodes.forEach((name, node) => {
    const last = [...reported[node].values()].map((of) => of[lowerBound(of.length, (k) => of[k], event + 1) - 1]).filter((i) => i !== undefined);
    last.sort((a, b) => b - a);
    const down = within(timeline.down[node]), role = within(timeline.roles[node]), op = within(timeline.ops[node]);
    const li = element("li", undefined, { className: down ? "is-down" : "" });
    li.append(element("b", name), ` ${down ? down.text : role ? role.text : "up"}`, within(timeline.paused[node]) ? ", paused" : "");
    ol.append(li);
    if (down) return;
    if (op && op.event >= 0) { const of = item(op.event); of.replaceChildren(element("span", op.text, { className: "mono" })); of.style.paddingLeft = "14px"; ol.append(of); }
    for (const i of last.filter((i) => !run.strings[run.name[i]].startsWith("sim.")).slice(0, 3)) {
      const of = item(i);
      of.firstChild.textContent = textOf(run, i);
      of.style.paddingLeft = "14px";
      ol.append(of);
    }
  });
  return ol;
}

// ---- the address: what is shown can be sent to somebody else -------------------------------------------------------
function remember() {
  const parts = { t: `${Math.round(timeline.begin)}-${Math.round(timeline.end)}`, e: timeline.selected >= 0 ? timeline.selected : null,
    q: $("search").value || null, cone: direction };
  const text = Object.entries(parts).filter(([, value]) => value !== null).map(([key, value]) => `${key}=${encodeURIComponent(value)}`).join("&");
  if (location.hash.slice(1) !== text) history.replaceState(null, "", `#${text}`);
}

function recall() {
  const parts = new URLSearchParams(location.hash.slice(1)), event = Number(parts.get("e") ?? -1);
  const times = /^(-?\d+)-(\d+)$/.exec(parts.get("t") ?? "");
  $("search").value = parts.get("q") ?? "";
  direction = ["causes", "effects"].find((known) => known === parts.get("cone")) ?? null;
  if (event >= 0 && event < run.count) timeline.selected = event;
  fold($("fold").checked && !timeline.bystanders.has(run.node[event]));
  refilter();
  if (times) timeline.show(Number(times[1]), Number(times[2]));
  describe();
  return times !== null;
}

// ---- wiring ----------------------------------------------------------------------------------------------------
function wireControls() {
  for (const kind of ["event", "send", "recv", "drop", "op", "disk", "log"].filter((kind) => run.kind.includes(run.kinds.indexOf(kind)))) {
    const button = element("button", kind);
    button.setAttribute("aria-pressed", "true");
    button.onclick = () => {
      if (!hidden.delete(kind)) hidden.add(kind);
      button.setAttribute("aria-pressed", !hidden.has(kind));
      refilter();
    };
    $("kinds").append(button);
  }
  $("search").oninput = refilter;
  $("order").onchange = refilter;
  $("idle").onchange = () => { timeline.squeeze($("idle").checked); redraw(); };
  $("causes").onclick = () => toggleCone("causes");
  $("effects").onclick = () => toggleCone("effects");
  $("failure").onclick = toFailure;
  $("failure").disabled = !run.failure;
  $("damage").onclick = toDamage;
  $("damage").hidden = !hasDamage();
  $("fold").onchange = () => fold($("fold").checked);
  $("fold").parentElement.hidden = !timeline.bystanders.size;
  $("in").onclick = () => zoom(0.5);
  $("out").onclick = () => zoom(2);
  $("all").onclick = () => { timeline.view(0, timeline.scale.end * 1.02); redraw(); };
  $("help").onclick = () => $("legend").showModal();
  $("replay").onclick = () => navigator.clipboard?.writeText($("replay").textContent);
  document.querySelectorAll("[role=tab]").forEach((tab) => tab.onclick = () => {
    document.querySelectorAll("[role=tab]").forEach((other) => other.setAttribute("aria-selected", other === tab));
    document.querySelectorAll(".pane").forEach((pane) => pane.hidden = pane.id !== tab.getAttribute("aria-controls"));
    redraw();
  });
  document.addEventListener("click", (click) => {
    const of = click.target.closest?.("[data-event], [data-at], [data-query]");
    if (!of) return;
    if (of.dataset.query) {
      $("search").value = of.dataset.query;
      refilter();
      return;
    }
    const event = of.dataset.at ? lowerBound(run.count - 1, (i) => run.at[i], Number(of.dataset.at)) : Number(of.dataset.event);
    if (of.closest("#side")) select(event); else goTo(event);
  });
}

function wireKeys() {
  const keys = {
    ArrowLeft: (key) => step(-1, key.shiftKey), ArrowRight: (key) => step(1, key.shiftKey), f: toFailure,
    d: toDamage,
    c: () => toggleCone("causes"), e: () => toggleCone("effects"), "/": () => $("search").focus(), "+": () => zoom(0.5), "=": () => zoom(0.5),
    "-": () => zoom(2), 0: () => $("all").click(), "?": () => $("legend").showModal(),
    Escape: () => { direction = null; $("search").value = ""; refilter(); },
  };
  document.addEventListener("keydown", (key) => {
    if (key.ctrlKey || key.metaKey || key.altKey || $("legend").open) return;
    if (key.target === $("search")) {
      if (key.key === "Enter") step(key.shiftKey ? -1 : 1, false);
      else if (key.key === "Escape") { $("lanes").focus(); keys.Escape(); }
      return;
    }
    if (keys[key.key]) { key.preventDefault(); keys[key.key](key); }
  });
}

function wireCanvas() {
  const canvas = $("lanes");
  let drag = null;
  canvas.onpointerdown = (at) => { drag = { x: at.offsetX, from: timeline.from, to: timeline.to, moved: false }; canvas.setPointerCapture(at.pointerId); };
  canvas.onpointermove = (at) => {
    if (!drag) return;
    const by = (at.offsetX - drag.x) / timeline.width * (drag.to - drag.from);
    drag.moved ||= Math.abs(at.offsetX - drag.x) > 3;
    if (drag.moved) { timeline.view(drag.from - by, drag.to - by); redraw(); }
  };
  canvas.onpointerup = (at) => {
    if (drag && !drag.moved) {
      const event = timeline.at(at.offsetX, at.offsetY);
      if (event >= 0) select(event, { follow: false });
    }
    drag = null;
  };
  canvas.addEventListener("wheel", (wheel) => {
    // With shift, or where lanes do not fit, the wheel scrolls them.
    if (wheel.shiftKey) return;
    wheel.preventDefault();
    if (Math.abs(wheel.deltaX) > Math.abs(wheel.deltaY)) {
      timeline.move(wheel.deltaX / timeline.width);
      redraw();
    } else zoom(Math.exp(Math.max(-1, Math.min(1, wheel.deltaY / 300))), Math.max(wheel.offsetX, GUTTER));
  }, { passive: false });
  const move = (at) => {
    if (at.buttons) { timeline.centre(at.offsetX); redraw(); }
  };
  $("overview").onpointerdown = $("overview").onpointermove = move;
  new ResizeObserver(redraw).observe($("scroll"));
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => { timeline.recolour(); redraw(); });
}

async function start() {
  const bytes = Uint8Array.from(atob(document.getElementById("run").textContent), (letter) => letter.charCodeAt(0));
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  run = unpack(await new Response(stream).json());
  timeline = new Timeline(run, $("lanes"), $("overview"));
  reported = indexEvents();
  wireControls();
  wireKeys();
  wireCanvas();
  if (!recall()) {
    if (run.opening) toOpening(run.failure.event); else $("all").click();
  }
  window.onhashchange = recall;
  window.page = { run, timeline, select, toFailure };
}

const ready = start().catch((error) => {
  document.getElementById("side").textContent = `This browser cannot show the run: ${error.message}. This page requires at least Chrome 80, Firefox 113 or Safari 16.4.`;
  throw error;
});
