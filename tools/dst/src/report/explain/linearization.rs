//! The picture of a history that is not linearizable, as a part of the page.
//!
//! Each process has a lane, and each operation a bar. Numbered points show the longest legal order, and operations
//! outside that order are red. Time is not to scale, because only the order matters: each invocation and response has
//! its own column. A table below gives the state after each operation.
//!
//! The checker describes each operation as a [`Step`]. Its `place` is its number in the legal order, or `None` if it
//! does not fit. The steps that have a place come in that order.

use std::collections::BTreeSet;

use seedbed::Stamp;
use seedbed::check::linearizable::{Explanation, Step};

use crate::report::markup::escaped;

/// Width of a column, and of the names to the left, in pixels.
const COLUMN_WIDTH: usize = 30;
const NAMES_WIDTH: usize = 90;
/// Height of a lane, and of the times above.
const LANE_HEIGHT: usize = 44;
pub(super) const AXIS_HEIGHT: usize = 24;
/// Height of a bar.
const BAR_HEIGHT: usize = 22;
/// The approximate width of a letter.
const LETTER_WIDTH: usize = 7;
/// The width of the shortest bar, and the preferred distance between two points.
const MIN_WIDTH: usize = COLUMN_WIDTH / 3;
/// The space between the ends of a bar and its label.
const PADDING: usize = 5;
/// The least distance of a point from the beginning of its bar.
const POINT_INSET: usize = 4;
/// How far the baseline of a text lies below the line on which the text is centred.
pub(super) const BASELINE: usize = 4;
/// The same for the smaller number within a point.
const NUMBER_BASELINE: usize = 3;
/// The number of columns between two time labels.
const COLUMNS_PER_LABEL: usize = 4;

/// Formats a time: as virtual time for a run, or as a line number for a history file.
pub(crate) type Clock<'a> = &'a dyn Fn(u64) -> String;

/// The [`Clock`] of a run.
pub(crate) fn virtual_time(ns: u64) -> String {
    Stamp(ns).to_string()
}

/// Renders the picture. The same explanation gives the same bytes.
pub(crate) fn html(explanation: &Explanation, clock: Clock<'_>) -> String {
    let Explanation { model, part, placed, unplaced, hidden, .. } = explanation;
    let from = if explanation.at_is_exact { "from" } else { "from no later than" };
    let mut html = format!(
        "<p><b>{}.</b> No linearization explains the history {from} {}. The longest linearizable prefix contains \
         {placed} of the {} operations completed by then. Operations that cannot be linearized are red.",
        escaped(&format!("{model}: the operations on {part} are not linearizable")),
        clock(explanation.at_ns),
        placed + unplaced,
    );
    if *hidden > 0 {
        let before = escaped(&explanation.before);
        html += &format!(
            " The first {hidden} operations of the prefix are omitted; they result in the state <code>{before}</code>."
        );
    }
    html += "</p>\n<p>Each lane is a process, and each bar is an operation from invocation to completion. Dashed \
             operations had not completed, and are assumed to have taken effect. Numbered points are linearization \
             points. Time is not to scale: each invocation and response has its own column.</p>\n";
    html += &draw(&explanation.operations, clock);
    html + &table(explanation, clock)
}

/// The columns and lanes of the picture.
struct Layout {
    /// The time of each column, ascending.
    moments: Vec<u64>,
    /// The process of each lane, ascending.
    processes: Vec<u32>,
}

/// The position of an operation's bar, in pixels.
struct Bar {
    left: usize,
    right: usize,
    top: usize,
}

impl Layout {
    fn new(operations: &[Step]) -> Layout {
        let invocations = operations.iter().map(|step| step.invoked_ns);
        let completions = operations.iter().filter_map(|step| step.ended_ns);
        Layout {
            moments: sorted(invocations.chain(completions)),
            processes: sorted(operations.iter().map(|step| step.process)),
        }
    }

    /// The width of the picture, with two spare columns for the operations that have not completed.
    fn width(&self) -> usize {
        NAMES_WIDTH + (self.moments.len() + 2) * COLUMN_WIDTH
    }

    fn height(&self) -> usize {
        AXIS_HEIGHT + self.processes.len() * LANE_HEIGHT
    }

    fn column_x(&self, moment: u64) -> usize {
        let column = self.moments.partition_point(|other| *other < moment);
        NAMES_WIDTH + column * COLUMN_WIDTH
    }

    fn lane_middle(&self, process: u32) -> usize {
        let lane = self.processes.partition_point(|other| *other < process);
        AXIS_HEIGHT + lane * LANE_HEIGHT + LANE_HEIGHT / 2
    }

    fn bar(&self, step: &Step) -> Bar {
        let left = self.column_x(step.invoked_ns);
        let right = match step.ended_ns {
            Some(ended_ns) => self.column_x(ended_ns),
            None => self.width() - COLUMN_WIDTH / 2,
        };
        Bar { left, right: right.max(left + MIN_WIDTH), top: self.lane_middle(step.process) - BAR_HEIGHT / 2 }
    }
}

/// Draws the grid, the names of the lanes, the bars and the points, as SVG.
fn draw(operations: &[Step], clock: Clock<'_>) -> String {
    let layout = Layout::new(operations);
    let width = layout.width();
    let height = layout.height();
    let mut svg = format!("<div class=\"scroll\">\n<svg width=\"{width}\" height=\"{height}\">\n");

    for &moment in layout.moments.iter().step_by(COLUMNS_PER_LABEL) {
        svg += &grid_line(layout.column_x(moment), height, &clock(moment));
    }
    for &process in &layout.processes {
        let client = operations.iter().find(|step| step.process == process).map_or("", |step| &step.client);
        let client = escaped(&truncate(client, NAMES_WIDTH / LETTER_WIDTH));
        let y = layout.lane_middle(process) + BASELINE;
        svg += &format!("<text class=\"lane\" x=\"4\" y=\"{y}\">{client}</text>\n");
    }
    for step in operations {
        svg += &draw_bar(step, layout.bar(step), clock);
    }
    svg += &draw_points(operations, &layout);
    svg + "</svg>\n</div>\n"
}

fn draw_bar(step: &Step, Bar { left, right, top }: Bar, clock: Clock<'_>) -> String {
    // In the style sheet, `stuck` is red and `open` is dashed.
    let class = match (step.place, step.ended_ns) {
        (None, _) => "stuck",
        (Some(_), None) => "open",
        (Some(_), Some(_)) => "placed",
    };
    let width = right - left;
    let tooltip = escaped(&tooltip(step, clock));
    let letters = width.saturating_sub(2 * PADDING) / LETTER_WIDTH;
    let text = escaped(&truncate(&label(step), letters));
    let text_x = left + PADDING;
    let text_y = top + BAR_HEIGHT / 2 + BASELINE;
    format!(
        "<g><title>{tooltip}</title>\
         <rect class=\"{class}\" x=\"{left}\" y=\"{top}\" width=\"{width}\" height=\"{BAR_HEIGHT}\" rx=\"3\"/>\
         <text class=\"op\" x=\"{text_x}\" y=\"{text_y}\">{text}</text></g>\n"
    )
}

/// Draws a numbered linearization point on the lower edge of each bar that is part of the legal order.
fn draw_points(operations: &[Step], layout: &Layout) -> String {
    let mut svg = String::new();
    let mut previous_x = 0;
    for step in operations {
        let Some(place) = step.place else { continue };
        let bar = layout.bar(step);
        // Each operation takes effect as early as possible: after its invocation and after its predecessor.
        let x = usize::max(bar.left + POINT_INSET, previous_x + MIN_WIDTH).min(bar.right);
        let y = bar.top + BAR_HEIGHT;
        svg += &format!("<circle class=\"point\" cx=\"{x}\" cy=\"{y}\" r=\"8\"/>");
        svg += &format!("<text class=\"number\" x=\"{x}\" y=\"{}\">{place}</text>\n", y + NUMBER_BASELINE);
        previous_x = x;
    }
    svg
}

/// The distinct values, in ascending order.
pub(super) fn sorted<T: Ord>(values: impl Iterator<Item = T>) -> Vec<T> {
    Vec::from_iter(BTreeSet::from_iter(values))
}

/// A vertical line with its time above it.
pub(super) fn grid_line(x: usize, height: usize, time: &str) -> String {
    let line = format!("<line class=\"grid\" x1=\"{x}\" y1=\"{AXIS_HEIGHT}\" x2=\"{x}\" y2=\"{height}\"/>");
    format!("{line}\n<text class=\"time\" x=\"{x}\" y=\"14\">{time}</text>\n")
}

/// Renders a row for each operation, with the state after it or the reason why it has no place.
fn table(explanation: &Explanation, clock: Clock<'_>) -> String {
    let mut rows =
        "<table>\n<tr><th></th><th>client</th><th>operation</th><th>time</th><th>state after it</th></tr>\n".to_owned();
    for step in &explanation.operations {
        let class = if step.place.is_some() { "placed" } else { "stuck" };
        let place = step.place.map_or("no place".to_owned(), |place| place.to_string());
        let state = match &step.state {
            Some(state) => escaped(state),
            None => escaped(&why_not_placed(step)),
        };
        let label = escaped(&label(step));
        let client = escaped(&step.client);
        let interval = interval(step, clock);
        rows += &format!(
            "<tr class=\"{class}\"><td>{place}</td><td>{client}</td><td>{label}</td><td>{interval}</td>\
             <td>{state}</td></tr>\n"
        );
    }
    rows + "</table>\n"
}

/// The input and the output of an operation.
fn label(step: &Step) -> String {
    let Step { input, output, .. } = step;
    output.as_ref().map_or(input.clone(), |output| format!("{input} -> {output}"))
}

fn interval(step: &Step, clock: Clock<'_>) -> String {
    let ended = step.ended_ns.map_or("open".to_owned(), clock);
    format!("{} .. {ended}", clock(step.invoked_ns))
}

/// Why an operation has no place in the linearization.
fn why_not_placed(step: &Step) -> String {
    [step.why.as_deref(), step.needs.as_deref()].into_iter().flatten().collect::<Vec<_>>().join("; ")
}

fn tooltip(step: &Step, clock: Clock<'_>) -> String {
    let what = match &step.state {
        Some(state) => format!("state after it: {state}"),
        None => why_not_placed(step),
    };
    format!("{} {}\n{}\n{what}", step.client, label(step), interval(step, clock))
}

/// Truncates a text to `letters` characters.
fn truncate(text: &str, letters: usize) -> String {
    if text.chars().count() <= letters {
        return text.to_owned();
    }
    let begin: String = text.chars().take(letters.saturating_sub(1)).collect();
    if begin.is_empty() { begin } else { begin + "…" }
}

#[cfg(test)]
mod tests {
    use seedbed::check::linearizable::{Linearizability, Operation, Outcome, check};
    use seedbed::models::{Kv, KvOp, KvRet};

    use super::*;

    /// Explains a stale read of "a", which follows a read of `value`.
    fn explanation(value: &str) -> Explanation {
        let completed = |process, op, invoked, at, ret| Operation::new(process, invoked, op, Outcome::Ok { at, ret });
        let put = |value: &str| KvOp::Put { key: "k".into(), value: value.into() };
        let get = || KvOp::Get { key: "k".into() };
        let history = [
            completed(1, put("a"), 1_000, 4_000, KvRet::Done),
            // This write never completes, but the next read shows that it has replaced "a".
            Operation::new(2, 2_000, put(value), Outcome::Unknown),
            completed(3, get(), 5_000, 6_000, KvRet::Value(value.into())),
            // So this read is stale.
            completed(4, get(), 7_000, 8_000, KvRet::Value("a".into())),
        ];
        match check::<Kv>(&history, 1_000) {
            Linearizability::Violation(violation) => violation.data,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_operation_has_a_bar_and_a_row() {
        let page = html(&explanation("b"), &virtual_time);
        let after = |tag| Vec::from_iter(page.split(tag).skip(1).filter_map(|rest| rest.split('"').next()));
        assert_eq!(after(r#"<rect class=""#), ["placed", "open", "placed", "stuck"]);
        assert_eq!(after(r#"<tr class=""#), ["placed", "placed", "placed", "stuck"]);
        assert!(page.contains("<td>not possible in this state; k would have to be &quot;a&quot;</td>"), "{page}");
    }

    #[test]
    fn markup_in_values_is_escaped() {
        let page = html(&explanation("</svg><script>alert('x')</script>\u{7}&"), &virtual_time);
        assert!(!page.contains("<script>") && page.contains("&lt;script&gt;"), "{page}");
        assert_eq!(page.matches("</svg>").count(), 1);
    }

    #[test]
    fn a_text_is_cut_where_its_bar_ends() {
        assert_eq!(truncate("get(k)", 6), "get(k)");
        assert_eq!(truncate("get(k)", 4), "get…");
        assert_eq!(truncate("get(k)", 0), "");
    }

    #[test]
    fn every_point_is_on_its_bar() {
        let page = html(&explanation("b"), &virtual_time);
        let attribute = |line: &str, key: &str| -> usize {
            let rest = line.split(&format!(" {key}=\"")).nth(1).unwrap();
            rest.split('"').next().unwrap().parse().unwrap()
        };
        let bars: Vec<_> = page
            .lines()
            .filter(|line| line.contains("<rect class=\"placed\"") || line.contains("<rect class=\"open\""))
            .collect();
        let points: Vec<_> = page.lines().filter(|line| line.starts_with("<circle")).collect();
        assert_eq!((bars.len(), points.len()), (3, 3));

        let mut previous_x = 0;
        for (bar, point) in bars.into_iter().zip(points) {
            let left = attribute(bar, "x");
            let right = left + attribute(bar, "width");
            let x = attribute(point, "cx");
            assert!((left..=right).contains(&x), "{page}");
            assert!(x > previous_x, "{page}");
            previous_x = x;
        }
    }
}
