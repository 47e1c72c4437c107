//! The picture of a dependency cycle of transactions, as a part of the page.
//!
//! Each transaction has a lane with a bar from its beginning to its commit, and an arrow to the transaction that must
//! come after it. Time is not to scale. A table below the picture gives the reason for each arrow.

use seedbed::check::transactions::{Cycle, Involved};

use super::linearization::{Clock, TIMES, escaped, grid_line, sorted};

/// Width of a column, of the names to the left, and of the arrows to the right, in pixels.
const COLUMN: usize = 90;
const NAMES: usize = 130;
const ARROWS: usize = 200;
/// Height of a lane, of a bar, and of the times above.
const LANE: usize = 46;
const BAR: usize = 20;

/// Renders the picture. The same transactions give the same bytes.
pub(crate) fn html(cycle: &Cycle, clock: Clock<'_>) -> String {
    let mut html = format!("<p><b>{}.</b>", escaped(&cycle.title));
    if is_cycle(&cycle.transactions) {
        html += " Each transaction must come before the one that its arrow points to, so the dependencies form a \
                 cycle, and no serial order exists.";
    }
    html += "</p>\n";
    html += &drawing(&cycle.transactions, clock);
    html += "<table>\n<tr><th></th><th>client</th><th>transaction</th><th>why it comes before the next</th></tr>\n";
    for (n, Involved { client, accesses, why, .. }) in (1..).zip(&cycle.transactions) {
        let why = escaped(why.as_deref().unwrap_or_default());
        html += &format!(
            "<tr><td>T{n}</td><td>{}</td><td>{}</td><td>{why}</td></tr>\n",
            escaped(client),
            escaped(accesses)
        );
    }
    html + "</table>\n"
}

/// Whether the anomaly is a cycle of dependencies. Other anomalies have no arrows.
fn is_cycle(transactions: &[Involved]) -> bool {
    transactions.iter().any(|one| one.why.is_some())
}

fn drawing(transactions: &[Involved], clock: Clock<'_>) -> String {
    let moments = sorted(transactions.iter().flat_map(|one| [Some(one.invoked_ns), one.ended_ns]).flatten());
    let x = |moment: u64| NAMES + moments.partition_point(|other| *other < moment) * COLUMN;
    let end = NAMES + moments.len() * COLUMN;
    let width = end + ARROWS;
    let height = TIMES + transactions.len() * LANE;
    let mut svg = format!("<div class=\"scroll\">\n<svg width=\"{width}\" height=\"{height}\">\n");
    svg.extend(moments.iter().map(|moment| grid_line(x(*moment), height, &clock(*moment))));
    let middle = |lane: usize| TIMES + lane * LANE + LANE / 2;
    for (lane, one) in transactions.iter().enumerate() {
        let from = x(one.invoked_ns);
        let to = one.ended_ns.map_or(end, x);
        let y = middle(lane);
        let class = if one.ended_ns.is_some() { "placed" } else { "open" };
        let client = escaped(&one.client);
        let accesses = escaped(&one.accesses);
        svg += &format!(
            "<text class=\"lane\" x=\"4\" y=\"{}\">T{} {client}</text>\n<g><title>{accesses}</title><rect class=\"{class}\" \
             x=\"{from}\" y=\"{}\" width=\"{}\" height=\"{BAR}\" rx=\"3\"/></g>\n",
            y + 4,
            lane + 1,
            y - BAR / 2,
            (to - from).max(6),
        );
    }
    let arrows = if is_cycle(transactions) { transactions.len() } else { 0 };
    for lane in 0..arrows {
        let next = (lane + 1) % transactions.len();
        let from = middle(lane);
        let to = middle(next);
        // Arrows between distant lanes bend further out, so that they do not hide each other.
        let bend = end + 20 + ((ARROWS - 40) * lane.abs_diff(next) / transactions.len()).max(20);
        // Incoming and outgoing arrows meet a bar at different heights.
        let (from, to) = if next > lane { (from + 7, to - 2) } else { (from - 7, to + 2) };
        svg += &format!(
            "<path class=\"arrow\" d=\"M{end} {from} C{bend} {from} {bend} {to} {} {to}\"/>\
             <path class=\"head\" d=\"M{end} {to} l10 -5 v10 z\"/>\n",
            end + 10
        );
    }
    svg + "</svg>\n</div>\n"
}

#[cfg(test)]
mod tests {
    use seedbed::check::transactions::{Access, Status, Transaction, check};

    use super::super::linearization::virtual_time;
    use super::*;

    #[test]
    fn transactions_are_drawn_with_an_arrow_for_each_reason() {
        let transaction = |process, invoked, key, other| Transaction {
            process,
            invoked,
            accesses: vec![
                Access::List { key, found: Some(Vec::new()) },
                Access::Append { key: other, value: u64::from(process) },
            ],
            status: Status::Committed { at: invoked + 20 },
        };
        let last = Transaction {
            process: 9,
            invoked: 90,
            accesses: vec![
                Access::List { key: 1, found: Some(vec![2]) },
                Access::List { key: 2, found: Some(vec![1]) },
            ],
            status: Status::Committed { at: 95 },
        };
        let report = check(&[transaction(1, 0, 1, 2), transaction(2, 10, 2, 1), last], 1_000);
        let page = html(&report.anomalies[0].cycle, &virtual_time);
        let count = |text| page.matches(text).count();
        assert_eq!(["<rect ", r#"class="arrow""#, r#"class="head""#].map(count), [2, 2, 2], "{page}");
        for text in [
            "<b>write skew",
            "<td>T1 read key 1 without 2, which T2 appended</td>",
            "<td>T2 read key 2 without 1, which T1 appended</td>",
        ] {
            assert_eq!(count(text), 1, "{text}:\n{page}");
        }
    }
}
