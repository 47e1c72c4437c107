// The controls of the page: tabs, filters, and the selection, which all views share.

/** Set once by `start`. A run that has passed has no diagram. */
let run, timeline, diagram, replicas;
const hidden = new Set(QUIET_KINDS);
let direction = null, frame = 0;

function redraw() {
  frame ||= requestAnimationFrame(() => {
    frame = 0;
    if (!showsNarrative()) timeline.draw();
    remember();
  });
}

// ---- what is shown ---------------------------------------------------------------------------------------------
const tabs = [...document.querySelectorAll("[role=tab]")];
const nameOfTab = (tab) => tab.getAttribute("aria-controls").slice("tab-".length);
const showsNarrative = () => document.body.dataset.tab === "narrative";

/** Shows the tab of that name, or else the first. */
function showTab(name) {
  const chosen = tabs.find((tab) => nameOfTab(tab) === name) ?? tabs[0];
  for (const tab of tabs) {
    tab.setAttribute("aria-selected", tab === chosen);
    $(tab.getAttribute("aria-controls")).hidden = tab !== chosen;
  }
  document.body.dataset.tab = nameOfTab(chosen);
  if (showsNarrative()) diagram.draw(); else timeline.reveal(run.node[timeline.selected]);
  describe();
  redraw();
}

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

const canBeSeen = (i) => timeline.shown[i] && (!timeline.inCone || timeline.inCone[i]);

// ---- what is selected ------------------------------------------------------------------------------------------
function select(event, { follow = true } = {}) {
  timeline.selected = event;
  const place = event >= 0 ? timeline.scale.of(run.at[event]) : 0, width = timeline.to - timeline.from;
  if (follow && event >= 0 && (place < timeline.from + width * 0.04 || place > timeline.to - width * 0.04)) timeline.view(place - width / 2, place + width / 2);
  describe();
  redraw();
}

function step(by, sameNode) {
  if (showsNarrative()) return stepInNarrative(by);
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

const stepInNarrative = (by) => { if (diagram) goTo(diagram.step(timeline.selected, by)); };

const zoom = (factor, x = GUTTER + timeline.width / 2) => { timeline.zoom(factor, x); redraw(); };

/** Shows the selection in the view that is open. */
function describe() {
  const { selected, matches } = timeline;
  if (selected < 0) {
    $("side").replaceChildren(element("h2", {}, "Nothing selected"), element("p", {}, "Click an event, or use the arrow keys. Press ? for the legend."));
  } else if (showsNarrative()) {
    diagram.select(selected);
    $("replicas").replaceChildren(replicas.render(selected));
  } else {
    $("side").replaceChildren(...describeEvent(run, selected, matches), replicas.render(selected));
  }
}

// ---- the address: what is shown can be sent to somebody else -------------------------------------------------------
function remember() {
  const parts = { t: `${Math.round(timeline.begin)}-${Math.round(timeline.end)}`, e: timeline.selected >= 0 ? timeline.selected : null,
    q: $("search").value || null, cone: direction, tab: document.body.dataset.tab };
  const text = Object.entries(parts).filter(([, value]) => value !== null).map(([key, value]) => `${key}=${encodeURIComponent(value)}`).join("&");
  if (location.hash.slice(1) !== text) history.replaceState(null, "", `#${text}`);
}

function recall() {
  const parts = new URLSearchParams(location.hash.slice(1)), event = Number(parts.get("e") ?? run.failure?.event ?? -1);
  const times = /^(-?\d+)-(\d+)$/.exec(parts.get("t") ?? "");
  $("search").value = parts.get("q") ?? "";
  direction = ["causes", "effects"].find((known) => known === parts.get("cone")) ?? null;
  if (event >= 0 && event < run.count) timeline.selected = event;
  refilter();
  if (times) timeline.show(Number(times[1]), Number(times[2]));
  else if (timeline.selected >= 0) goTo(timeline.selected);
  else $("all").click();
  showTab(parts.get("tab"));
}

// ---- wiring ----------------------------------------------------------------------------------------------------
function wireControls() {
  for (const kind of ["event", "send", "recv", "drop", "op", "disk", "log"].filter((kind) => run.kind.includes(run.kinds.indexOf(kind)))) {
    const button = element("button", {}, kind);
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
  $("in").onclick = () => zoom(0.5);
  $("out").onclick = () => zoom(2);
  $("all").onclick = () => { timeline.view(0, timeline.scale.end * 1.02); redraw(); };
  $("help").onclick = () => $("legend").showModal();
  $("replay").onclick = () => navigator.clipboard?.writeText($("replay").textContent);
  for (const tab of tabs) tab.onclick = () => showTab(nameOfTab(tab));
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
  const inTimeline = (action) => () => {
    if (showsNarrative()) showTab("timeline");
    action();
  };
  const keys = {
    ArrowLeft: (key) => step(-1, key.shiftKey), ArrowRight: (key) => step(1, key.shiftKey),
    ArrowUp: () => stepInNarrative(-1), ArrowDown: () => stepInNarrative(1),
    n: () => showTab("narrative"), t: () => showTab("timeline"), f: toFailure, "?": () => $("legend").showModal(),
    c: inTimeline(() => toggleCone("causes")), e: inTimeline(() => toggleCone("effects")),
    "+": inTimeline(() => zoom(0.5)), "=": inTimeline(() => zoom(0.5)), "-": inTimeline(() => zoom(2)),
    0: inTimeline(() => $("all").click()), "/": inTimeline(() => $("search").focus()),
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

function wireDiagram() {
  $("rows").querySelector("ol").ondblclick = () => showTab("timeline");
  new ResizeObserver(() => { if (showsNarrative()) diagram.draw(); }).observe($("tab-narrative"));
}

async function start() {
  const bytes = Uint8Array.from(atob(document.getElementById("run").textContent), (letter) => letter.charCodeAt(0));
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  run = unpack(await new Response(stream).json());
  timeline = new Timeline(run, $("lanes"), $("overview"));
  replicas = new ReplicaTables(run);
  if (run.diagram.rows.length) {
    diagram = new Diagram(run);
    wireDiagram();
  }
  wireControls();
  wireKeys();
  wireCanvas();
  recall();
  window.onhashchange = recall;
  window.page = { run, timeline, select, showTab, toFailure };
}

const ready = start().catch((error) => {
  document.getElementById("side").textContent = `This browser cannot show the run: ${error.message}. This page requires at least Chrome 104, Firefox 113 or Safari 16.4.`;
  throw error;
});
