//! The picture of a history that is not linearizable, as a part of the page.
//!
//! Each process has a lane, and each operation a bar. Numbered points show the longest legal order, and operations
//! outside that order are red. Time is not to scale, because only the order matters: each invocation and response has
//! its own column. A table below gives the state after each operation.

use std::collections::BTreeSet;

use seedbed::Stamp;
use seedbed::check::linearizable::{Explanation, Step};

/// Width of a column, and of the names to the left, in pixels.
const COLUMN: usize = 30;
const NAMES: usize = 90;
/// Height of a lane, and of the times above.
const LANE: usize = 44;
pub(super) const TIMES: usize = 24;
/// Height of a bar.
const BAR: usize = 22;
/// The approximate width of a letter.
const LETTER: usize = 7;
/// The number of columns between two time labels.
const LABELLED: usize = 4;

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
    html += &drawing(&explanation.operations, clock);
    html + &table(explanation, clock)
}

/// The lanes with their bars.
fn drawing(operations: &[Step], clock: Clock<'_>) -> String {
    let moments = sorted(operations.iter().flat_map(|step| [Some(step.invoked_ns), step.ended_ns]).flatten());
    let processes = sorted(operations.iter().map(|step| step.process));
    let column = |moment: u64| moments.partition_point(|other| *other < moment);
    let width = NAMES + (moments.len() + 2) * COLUMN;
    let height = TIMES + processes.len() * LANE;

    let mut svg = format!("<div class=\"scroll\">\n<svg width=\"{width}\" height=\"{height}\">\n");
    for (place, moment) in moments.iter().enumerate().step_by(LABELLED) {
        svg += &grid_line(NAMES + place * COLUMN, height, &clock(*moment));
    }
    for (lane, process) in processes.iter().enumerate() {
        let y = TIMES + lane * LANE + LANE / 2;
        let client = operations.iter().find(|step| step.process == *process).map_or("", |step| &step.client);
        let client = escaped(&fitting(client, NAMES / LETTER));
        svg += &format!("<text class=\"lane\" x=\"4\" y=\"{}\">{client}</text>\n", y + 4);
    }

    // Each operation takes effect as early as possible: after its invocation and after its predecessor.
    let mut earliest = 0;
    let mut points = String::new();
    for step in operations {
        let lane = processes.partition_point(|process| *process < step.process);
        let y = TIMES + lane * LANE + (LANE - BAR) / 2;
        let from = NAMES + column(step.invoked_ns) * COLUMN;
        let to =
            step.ended_ns.map_or(width - COLUMN / 2, |ended| NAMES + column(ended) * COLUMN).max(from + COLUMN / 3);
        let class = match (step.place, step.ended_ns) {
            (None, _) => "stuck",
            (Some(_), None) => "open",
            (Some(_), Some(_)) => "placed",
        };
        let wide = to - from;
        let text = escaped(&fitting(&words(step), wide.saturating_sub(10) / LETTER));
        svg += &format!(
            "<g><title>{}</title><rect class=\"{class}\" x=\"{from}\" y=\"{y}\" width=\"{wide}\" height=\"{BAR}\" rx=\"3\"/>\
             <text class=\"op\" x=\"{}\" y=\"{}\">{text}</text></g>\n",
            escaped(&hover(step, clock)),
            from + 5,
            y + 15,
        );
        if let Some(place) = step.place {
            earliest = (earliest + COLUMN / 3).max(from + 4).min(to);
            points += &format!(
                "<circle class=\"point\" cx=\"{earliest}\" cy=\"{0}\" r=\"8\"/>\
                 <text class=\"number\" x=\"{earliest}\" y=\"{1}\">{place}</text>\n",
                y + BAR,
                y + BAR + 3,
            );
        }
    }
    svg + &points + "</svg>\n</div>\n"
}

/// The distinct values, in ascending order.
pub(super) fn sorted<T: Ord>(values: impl Iterator<Item = T>) -> Vec<T> {
    Vec::from_iter(BTreeSet::from_iter(values))
}

/// A vertical line with its time above it.
pub(super) fn grid_line(x: usize, height: usize, time: &str) -> String {
    let line = format!("<line class=\"grid\" x1=\"{x}\" y1=\"{TIMES}\" x2=\"{x}\" y2=\"{height}\"/>");
    format!("{line}\n<text class=\"time\" x=\"{x}\" y=\"14\">{time}</text>\n")
}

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
        let words = escaped(&words(step));
        let client = escaped(&step.client);
        let when = when(step, clock);
        rows += &format!(
            "<tr class=\"{class}\"><td>{place}</td><td>{client}</td><td>{words}</td><td>{when}</td>\
             <td>{state}</td></tr>\n"
        );
    }
    rows + "</table>\n"
}

/// The input and the output of an operation.
fn words(step: &Step) -> String {
    let Step { input, output, .. } = step;
    output.as_ref().map_or(input.clone(), |output| format!("{input} -> {output}"))
}

fn when(step: &Step, clock: Clock<'_>) -> String {
    let ended = step.ended_ns.map_or("open".to_owned(), clock);
    format!("{} .. {ended}", clock(step.invoked_ns))
}

/// Why an operation has no place in the linearization.
fn why_not_placed(step: &Step) -> String {
    [step.why.as_deref(), step.needs.as_deref()].into_iter().flatten().collect::<Vec<_>>().join("; ")
}

fn hover(step: &Step, clock: Clock<'_>) -> String {
    let what = match &step.state {
        Some(state) => format!("state after it: {state}"),
        None => why_not_placed(step),
    };
    format!("{} {}\n{}\n{what}", step.client, words(step), when(step, clock))
}

/// Truncates a text to `letters` characters.
fn fitting(text: &str, letters: usize) -> String {
    if text.chars().count() <= letters {
        return text.to_owned();
    }
    let begin: String = text.chars().take(letters.saturating_sub(1)).collect();
    if begin.is_empty() { begin } else { begin + "…" }
}

/// Escapes text for HTML, including attributes.
pub(crate) fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\'' => escaped += "&#39;",
            // Control characters are not allowed in XML.
            c if c.is_control() && c != '\n' => escaped.push('\u{fffd}'),
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use seedbed::check::linearizable::{Linearizability, Operation, Outcome, check};
    use seedbed::models::{Kv, KvOp, KvRet};

    use super::*;

    fn explanation(value: &str) -> Explanation {
        let operation = |process, op, invoked, at, ret| {
            let outcome = if at == 0 { Outcome::Unknown } else { Outcome::Ok { at, ret } };
            Operation { process, op, invoked, outcome }
        };
        let put = |value: &str| KvOp::Put { key: "k".into(), value: value.into() };
        let get = || KvOp::Get { key: "k".into() };
        let history = [
            operation(1, put("a"), 1_000, 4_000, KvRet::Done),
            operation(2, put(value), 2_000, 0, KvRet::Done),
            operation(3, get(), 5_000, 6_000, KvRet::Value(value.into())),
            operation(4, get(), 7_000, 8_000, KvRet::Value("a".into())),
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
    fn what_values_contain_is_shown_and_does_nothing() {
        let page = html(&explanation("</svg><script>alert('x')</script>\u{7}&"), &virtual_time);
        assert!(!page.contains("<script>") && page.contains("&lt;script&gt;"), "{page}");
        assert_eq!(page.matches("</svg>").count(), 1);
        assert_eq!(escaped("a&b<c>\"d'\u{1}"), "a&amp;b&lt;c&gt;&quot;d&#39;\u{fffd}");
    }

    #[test]
    fn a_text_is_cut_where_its_bar_ends() {
        assert_eq!(
            (fitting("get(k)", 6), fitting("get(k)", 4), fitting("get(k)", 0)),
            ("get(k)".into(), "get…".into(), "".into())
        );
    }

    #[test]
    fn every_point_is_on_its_bar() {
        let page = html(&explanation("b"), &virtual_time);
        let numbers = |line: &str, key: &str| -> usize {
            let rest = line.split(&format!(" {key}=\"")).nth(1).unwrap();
            rest.split('"').next().unwrap().parse().unwrap()
        };
        let bars: Vec<_> = page
            .lines()
            .filter(|line| line.contains("<rect class=\"placed\"") || line.contains("<rect class=\"open\""))
            .collect();
        let points: Vec<_> = page.lines().filter(|line| line.starts_with("<circle")).collect();
        assert_eq!((bars.len(), points.len()), (3, 3));
        let mut last = 0;
        for (bar, point) in bars.into_iter().zip(points) {
            let from = numbers(bar, "x");
            let x = numbers(point, "cx");
            assert!((from..=from + numbers(bar, "width")).contains(&x) && x > last, "{page}");
            last = x;
        }
    }
}
