//! The latency plot of the page: a mark for each operation, at its invocation and its latency, with the faults behind.

use std::collections::BTreeSet;

use seedbed::Time;
use seedbed::history::{Ended, Line};

use super::spans::{self, SpanKind};
use crate::base::text::{clipped, short};
use crate::exec::recording::Recording;
use crate::report::markup::escaped;
use crate::report::windows;

/// The edges of the plot, in pixels.
const LEFT: f64 = 56.0;
const RIGHT: f64 = 1180.0;
const TOP: f64 = 20.0;
const BOTTOM: f64 = 240.0;

/// Marks of one kind and outcome are drawn once in a square of this many pixels, which bounds the size of the page.
const CELL: f64 = 2.0;

/// The approximate width of a character in a label, in pixels.
const CHARACTER: f64 = 6.5;

/// The marks for the kinds of operation, as paths from their centres, each with its symbol in the legend.
const SHAPES: [(&str, char); 5] = [
    ("m-2.5 0a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0-5 0", '●'),
    ("m0-3l3 5.5h-6z", '▲'),
    ("m-2.2-2.2h4.4v4.4h-4.4z", '■'),
    ("m0-3.2l3.2 3.2-3.2 3.2-3.2-3.2z", '◆'),
    ("m0 3l3-5.5h-6z", '▼'),
];

/// The outcomes in the order in which they are drawn, so that no success covers a failure. Each is a CSS class.
const OUTCOMES: [&str; 5] = ["ok", "refused", "pending", "unknown", "failed"];

/// Maps times linearly, and latencies logarithmically.
struct Axes {
    end_ns: u64,
    /// The powers of ten, in nanoseconds, at the bottom and at the top.
    lowest: u32,
    highest: u32,
}

impl Axes {
    fn new(history: &[Line], end_ns: u64) -> Axes {
        // Anything below 10 µs lies on the axis.
        let powers = history.iter().map(|line| latency(line, end_ns).max(10_000).ilog10());
        Axes { end_ns, lowest: powers.clone().min().unwrap_or(0), highest: powers.max().unwrap_or(0) + 1 }
    }

    fn x(&self, at_ns: u64) -> f64 {
        (LEFT + (RIGHT - LEFT) * at_ns as f64 / self.end_ns.max(1) as f64).round()
    }

    fn y(&self, latency_ns: u64) -> f64 {
        let decades = ((latency_ns as f64).log10() - f64::from(self.lowest)).max(0.0);
        (BOTTOM - (BOTTOM - TOP) * decades / f64::from(self.highest - self.lowest)).round()
    }

    fn grid(&self) -> String {
        let mut svg = String::new();
        for ns in (self.lowest..=self.highest).map(|power| 10_u64.pow(power)) {
            let y = self.y(ns);
            svg += &format!(r#"<path class="grid" d="M{LEFT} {y}H{RIGHT}"/>"#);
            svg += &format!(
                r#"<text x="{LEFT}" y="{y}" dx="-6" dy="4" text-anchor="end">{}</text>"#,
                Time::from_nanos(ns)
            );
        }

        // A step of 1, 2 or 5 times a power of ten gives at most twelve ticks.
        let power = 10_u64.pow((self.end_ns / 12).max(1).ilog10());
        let step = [1, 2, 5].map(|n| n * power).into_iter().find(|step| self.end_ns / step <= 12).unwrap_or(10 * power);
        for at_ns in (1..=self.end_ns / step).map(|n| n * step) {
            svg += &format!(
                r#"<text x="{}" y="{BOTTOM}" dy="16" text-anchor="middle">{}</text>"#,
                self.x(at_ns),
                short(at_ns)
            );
        }
        svg
    }
}

/// Renders the plot with its legend and the figures of the windows, or nothing if there is hardly an operation.
pub(super) fn html(run: &Recording) -> String {
    let report = &run.report;
    let Some(history @ [_, _, ..]) = report.history.as_deref() else { return String::new() };
    let axes = Axes::new(history, report.virtual_ns);
    let kinds = Vec::from_iter(BTreeSet::from_iter(history.iter().map(|line| line.kind.as_str())));

    let mut svg = faults(run, &axes) + &axes.grid() + &window_brackets(run, &axes) + &marks(history, &kinds, &axes);
    if let Some(failure) = run.failure() {
        svg += &format!(r#"<path class="failure" d="M{} {TOP}V{BOTTOM}"/>"#, axes.x(failure.at_ns));
    }

    let mut legend = String::new();
    for class in OUTCOMES.iter().filter(|class| history.iter().any(|line| outcome(line) == **class)) {
        legend += &format!(r#"<b class="{class}">{class}</b> "#);
    }
    for (kind, (_, symbol)) in kinds.iter().zip(SHAPES.iter().cycle()) {
        legend += &format!("<span>{symbol} {}</span> ", escaped(kind));
    }
    let table = if report.windows.is_empty() { String::new() } else { escaped(&windows::text(&report.windows)) };
    let view = format!("0 0 {} {}", RIGHT + 20.0, BOTTOM + 42.0);
    let plot = format!(r#"<svg viewBox="{view}" role="img" aria-label="Latency over time">{svg}</svg>"#);
    format!(r#"<div class="latency">{plot}<p>{legend}{CAPTION}</p><pre>{table}</pre></div>"#)
}

const CAPTION: &str = "Latency over virtual time. Shaded periods are faults. Click a mark to go to its operation.";

fn latency(line: &Line, end_ns: u64) -> u64 {
    line.ended_ns.unwrap_or(end_ns).saturating_sub(line.arrived_ns.unwrap_or(line.invoked_ns))
}

fn outcome(line: &Line) -> &'static str {
    match line.outcome {
        Some(Ended::Failed) if line.is_refused => "refused",
        Some(ended) => ended.name(),
        None => "pending",
    }
}

fn marks(history: &[Line], kinds: &[&str], axes: &Axes) -> String {
    let mut svg = String::new();
    for class in OUTCOMES {
        svg += &format!(r#"<g class="{class}">"#);
        let mut drawn = BTreeSet::new();
        for line in history.iter().filter(|line| outcome(line) == class) {
            let latency_ns = latency(line, axes.end_ns);
            let x = axes.x(line.invoked_ns);
            let y = axes.y(latency_ns);
            let kind = kinds.partition_point(|kind| *kind < line.kind.as_str());
            if drawn.insert((kind, (x / CELL) as u32, (y / CELL) as u32)) {
                let (shape, _) = SHAPES[kind % SHAPES.len()];
                let title = escaped(&format!("{} {}: {class} after {}", line.node, line.kind, short(latency_ns)));
                svg += &format!(
                    r#"<path data-at="{}" d="M{x} {y}{shape}"><title>{title}</title></path>"#,
                    line.invoked_ns
                );
            }
        }
        svg += "</g>";
    }
    svg
}

/// Shades the time of each fault, and labels those that have room above the plot.
fn faults(run: &Recording, axes: &Axes) -> String {
    let mut bands = String::new();
    let mut labels = Labels::at(TOP - 6.0);
    for span in spans::collect(run).iter().filter(|span| span.kind == SpanKind::Fault) {
        let left = axes.x(span.from);
        let right = axes.x(span.to).max(left + 1.0);
        let title = escaped(&span.text);
        bands += &format!(
            r#"<path data-event="{}" d="M{left} {TOP}H{right}V{BOTTOM}H{left}z"><title>{title}</title></path>"#,
            span.event
        );
        labels.add(left, &clipped(24, &span.text));
    }
    format!(r#"<g class="faults">{bands}</g>{}"#, labels.svg)
}

/// Marks the intervals of each window below the axis.
fn window_brackets(run: &Recording, axes: &Axes) -> String {
    let mut brackets = String::new();
    let mut labels = Labels::at(BOTTOM + 38.0);
    let windows = run.report.windows.iter();
    let spans = windows.flat_map(|window| window.spans_ns.iter().map(|span| (span.start, span.end, &window.name)));
    for (start, end, name) in BTreeSet::from_iter(spans) {
        let left = axes.x(start);
        brackets += &format!(r#"<path class="window" d="M{left} {}v4H{}v-4"/>"#, BOTTOM + 21.0, axes.x(end));
        labels.add(left, name);
    }
    brackets + &labels.svg
}

/// A row of labels, which leaves out those that would overlap an earlier one.
struct Labels {
    y: f64,
    free_from: f64,
    svg: String,
}

impl Labels {
    fn at(y: f64) -> Labels {
        Labels { y, free_from: 0.0, svg: String::new() }
    }

    fn add(&mut self, x: f64, text: &str) {
        if x >= self.free_from {
            self.free_from = x + CHARACTER * text.chars().count() as f64;
            self.svg += &format!(r#"<text x="{x}" y="{}">{}</text>"#, self.y, escaped(text));
        }
    }
}
