// The shapes of the narrative's diagram and of its key. Each function appends to an SVG element.

/** The mark of an event: a dot, a diamond for a fault, a cross for a loss, or a badge for the failure. */
function drawMark(svg, tone, x, y) {
  if (tone === "fault") return addShape(svg, "path", { class: "dot", d: `M${x} ${y - 6} l6 6 -6 6 -6 -6z` });
  if (tone === "loss") return addShape(svg, "path", { class: "cross", d: `M${x - 3.5} ${y - 3.5} l7 7 m0 -7 l-7 7` });
  if (tone === "plain") return addShape(svg, "circle", { class: "dot", cx: x, cy: y, r: 4.5 });
  addShape(svg, "circle", { class: "dot", cx: x, cy: y, r: 8 });
  return addShape(svg, "path", { class: "exclamation", d: `M${x} ${y - 3.5} v3.5 m0 3.5 v0.1` });
}

/** The mark of a similar event, which a sentence only counts. */
function drawRepetition(svg, x, y) {
  addShape(svg, "circle", { class: "dot hollow likewise", cx: x, cy: y, r: 2.5 });
}

/** A message. One that was sent in an earlier row runs down beside its sender. A dropped one ends in a cross. */
function drawArrow(svg, from, to, isDropped) {
  const direction = Math.sign(to.x - from.x) || -1;
  const tip = to.x - direction * (isDropped ? 7 : 2);
  let route = `M${from.x} ${from.y}`;
  if (from.x === to.x) route += ` C${from.x + 18} ${from.y - 10} ${to.x + 18} ${to.y} ${to.x + 8} ${to.y}`;
  else if (from.y < to.y) route += ` q${direction * 6} 0 ${direction * 6} 6 V${to.y - 5} q0 5 ${direction * 5} 5`;
  addShape(svg, "path", { class: isDropped ? "arrow dropped" : "arrow", d: `${route} H${tip - direction * 3}` });
  addShape(svg, "circle", { class: "tip", cx: from.x, cy: from.y, r: 2.2 });
  if (isDropped) drawMark(svg, "loss", tip, to.y);
  else addShape(svg, "path", { class: "tip", d: `M${tip} ${to.y} l${-direction * 7} -3.5 v7z` });
}

/** A period on a lifeline. */
function drawPeriod(svg, kind, x, top, bottom) {
  const width = { role: 3, affected: 14 }[kind] ?? 8;
  return addShape(svg, "rect", { class: `period ${kind}`, x: x - width / 2, y: top, width, height: bottom - top, rx: 2 });
}

/** The entries of the key: a text, the selector of the shapes that it explains, their tone, and a sample. */
const KEY_ENTRIES = [
  ["fault", ".fault .dot", "fault", (svg) => drawMark(svg, "fault", 7, 7)],
  ["its other side", ".far-side", "fault", (svg) => drawMark(svg, "fault", 7, 7).classList.add("hollow")],
  ["its duration", ".affected", "fault", (svg) => drawPeriod(svg, "affected", 7, 0, 14)],
  ["lost", ".cross", "loss", (svg) => drawMark(svg, "loss", 7, 7)],
  ["likewise", ".likewise", "plain", (svg) => drawRepetition(svg, 7, 7)],
  ...["operation", "role", "paused", "down"].map((kind) => {
    return [kind, `.${kind}`, "plain", (svg) => drawPeriod(svg, kind, 7, 1, 13)];
  }),
];

/** The entries of the key for the shapes that a diagram has. */
function keyOf(figures) {
  return KEY_ENTRIES.filter(([, selector]) => figures.querySelector(selector)).map(([text, , tone, drawSample]) => {
    const sample = document.createElementNS(figures.namespaceURI, "svg");
    sample.classList.add(tone);
    drawSample(sample);
    return element("span", {}, sample, text);
  });
}
