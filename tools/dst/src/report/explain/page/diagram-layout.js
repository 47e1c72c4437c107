// Where the rows and the lifelines of the narrative's diagram lie. Lengths are in pixels.

/** The layouts that are tried until all rows fit: a font size, and the lifelines' share of the diagram's width. */
const DENSITIES = [
  [14, 0.36], [13, 0.36], [12, 0.36], [12, 0.25], [11.5, 0.36], [11.5, 0.22], [11, 0.22], [11, 0.15], [10.5, 0.12],
];
/** The limits of the space above and below each sentence. */
const ROW_PADDING = { min: 1, max: 7 };
/** The limits of the distance between lifelines whose names are slanted. */
const SLANTED_PITCH = { min: 18, max: 44 };
/** The distance between lifelines where there is plenty of room. */
const WIDE_PITCH = 96;
/** The angle of a slanted name, in degrees. */
const SLANT = 38;

const clamp = (value, { min, max }) => Math.min(Math.max(value, min), max);

class DiagramLayout {
  /** Sizes `items`, the elements of the sentences, so that all fit the window if possible, and measures them. */
  constructor(run, items, nameWidth) {
    this.run = run;
    // Clients stand on the left, as is usual in a sequence diagram.
    const clients = new Set(run.ops.map((op) => op.node));
    this.nodes = [...run.diagram.nodes].sort((a, b) => clients.has(b) - clients.has(a));

    this.set("time-width", items.at(-1).firstChild.textContent.length, "ch");
    this.set("row-padding", ROW_PADDING.min);
    $("tab-narrative").classList.remove("crowded");
    let spare = this.fit(nameWidth);
    if (spare < 0) {
      // The side panel gives up some of its width.
      $("tab-narrative").classList.add("crowded");
      spare = this.fit(nameWidth);
    }
    this.set("row-padding", clamp(ROW_PADDING.min + spare / items.length / 2, ROW_PADDING));

    const origin = $("rows").getBoundingClientRect();
    const boxes = items.map((item) => item.getBoundingClientRect());
    const times = items.map((item) => item.firstChild.getBoundingClientRect());
    this.left = times[0].right - origin.left + 8;
    this.right = this.left + this.nodes.length * this.pitch;
    /** The top of each row, and the bottom of the last. */
    this.edges = [...boxes.map((box) => box.top), boxes.at(-1).bottom].map((y) => y - origin.top);
    /** The middle of the first line of each row. */
    this.middles = times.map((box) => Math.round(box.top + box.height / 2 - origin.top));
  }

  set(name, value, unit = "px") { $("rows").style.setProperty(`--${name}`, value + unit); }

  /** Chooses the largest font with which all rows fit. Returns the height that is left, which may be negative. */
  fit(nameWidth) {
    let spare;
    const [smallest] = DENSITIES.at(-1);
    for (const [size, share] of DENSITIES) {
      this.set("font-size", size);
      this.spaceLifelines(share * $("sheet").clientWidth, nameWidth);
      spare = $("sheet").clientHeight - $("rows").offsetHeight - 1;
      // A smaller font with some space between the rows is easier to read than a larger one without.
      if (spare >= (size - smallest) * 1.5 * this.run.diagram.rows.length) break;
    }
    return spare;
  }

  spaceLifelines(width, nameWidth) {
    const available = width / this.nodes.length;
    const level = nameWidth + 10;
    this.isSlanted = available < level;
    this.pitch = Math.round(this.isSlanted ? clamp(available, SLANTED_PITCH) : Math.max(level, Math.min(available, WIDE_PITCH)));
    this.headHeight = Math.round(this.isSlanted ? nameWidth * Math.sin(SLANT * Math.PI / 180) + 20 : 32);
    this.set("lifelines-width", this.nodes.length * this.pitch);
    this.set("head-height", this.headHeight);
  }

  has(node) { return this.nodes.includes(node); }

  x(node) { return Math.round(this.left + (this.nodes.indexOf(node) + 0.5) * this.pitch); }

  /** The height of an event: its row, or else the edge between the rows before and after it. */
  y(event) {
    const { rows } = this.run.diagram;
    const row = lowerBound(rows.length, (k) => rows[k].event, event);
    return rows[row]?.event === event ? this.middles[row] : this.edges[row];
  }
}
