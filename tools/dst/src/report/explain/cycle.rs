//! The picture of a dependency cycle of transactions, as a part of the page.
//!
//! Each transaction has a lane with a bar from its beginning to its commit, and an arrow to the transaction that must
//! come after it. Time is not to scale. A table below the picture gives the reason for each arrow.

use seedbed::check::transactions::{Cycle, Involved};

use super::linearization::{AXIS_HEIGHT, BASELINE, Clock, grid_line, sorted};
use crate::report::markup::escaped;

// All lengths are in pixels.
const COLUMN_WIDTH: usize = 90;
const LANE_HEIGHT: usize = 46;
const BAR_HEIGHT: usize = 20;
const MIN_BAR_WIDTH: usize = 6;
/// The space for the names of the lanes, to the left of the bars.
const NAMES_WIDTH: usize = 130;
/// The space for the arrows, to the right of the bars.
const ARROWS_WIDTH: usize = 200;
/// The distance that the bend of an arrow keeps from both sides of that space.
const ARROW_MARGIN: usize = 20;
const ARROW_HEAD_LENGTH: usize = 10;
/// How far from the middle of a lane an arrow starts and ends. The two differ so that the arrows do not touch.
const ARROW_START_OFFSET: usize = 7;
const ARROW_END_OFFSET: usize = 2;

/// Renders the picture. The same transactions give the same bytes.
pub(crate) fn html(cycle: &Cycle, clock: Clock<'_>) -> String {
    let mut html = format!("<p><b>{}.</b>", escaped(&cycle.title));
    if is_cycle(&cycle.transactions) {
        html += " Each transaction must come before the one that its arrow points to, so the dependencies form a \
                 cycle, and no serial order exists.";
    }
    html += "</p>\n";
    html += &draw(&cycle.transactions, clock);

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
    transactions.iter().any(|transaction| transaction.why.is_some())
}

/// Draws the grid, the lanes and the arrows, as SVG.
fn draw(transactions: &[Involved], clock: Clock<'_>) -> String {
    // Each beginning and each end of a transaction has a column.
    let beginnings = transactions.iter().map(|transaction| transaction.invoked_ns);
    let ends = transactions.iter().filter_map(|transaction| transaction.ended_ns);
    let moments = sorted(beginnings.chain(ends));
    let column_x = |moment: u64| NAMES_WIDTH + moments.partition_point(|other| *other < moment) * COLUMN_WIDTH;
    let arrows_x = NAMES_WIDTH + moments.len() * COLUMN_WIDTH;

    let width = arrows_x + ARROWS_WIDTH;
    let height = AXIS_HEIGHT + transactions.len() * LANE_HEIGHT;
    let mut svg = format!("<div class=\"scroll\">\n<svg width=\"{width}\" height=\"{height}\">\n");
    for &moment in &moments {
        svg += &grid_line(column_x(moment), height, &clock(moment));
    }
    for (lane, transaction) in transactions.iter().enumerate() {
        let left = column_x(transaction.invoked_ns);
        let right = transaction.ended_ns.map_or(arrows_x, column_x);
        svg += &draw_lane(lane, transaction, left, right);
    }
    if is_cycle(transactions) {
        for lane in 0..transactions.len() {
            svg += &draw_arrow(lane, transactions.len(), arrows_x);
        }
    }
    svg + "</svg>\n</div>\n"
}

/// Draws the name of a transaction, and its bar from `left` to `right`.
fn draw_lane(lane: usize, transaction: &Involved, left: usize, right: usize) -> String {
    let name = format!("T{} {}", lane + 1, escaped(&transaction.client));
    let name_y = lane_middle(lane) + BASELINE;
    let tooltip = escaped(&transaction.accesses);
    // The style sheet draws an `open` bar with dashes.
    let class = if transaction.ended_ns.is_some() { "placed" } else { "open" };
    let top = lane_middle(lane) - BAR_HEIGHT / 2;
    let width = (right - left).max(MIN_BAR_WIDTH);
    format!(
        "<text class=\"lane\" x=\"4\" y=\"{name_y}\">{name}</text>\n<g><title>{tooltip}</title>\
         <rect class=\"{class}\" x=\"{left}\" y=\"{top}\" width=\"{width}\" height=\"{BAR_HEIGHT}\" rx=\"3\"/></g>\n"
    )
}

/// Draws a curved arrow from a lane to the next, or from the last lane to the first. It starts and ends at `x`.
fn draw_arrow(lane: usize, lane_count: usize, x: usize) -> String {
    let next = (lane + 1) % lane_count;
    let points_down = next > lane;
    let from_y =
        if points_down { lane_middle(lane) + ARROW_START_OFFSET } else { lane_middle(lane) - ARROW_START_OFFSET };
    let to_y = if points_down { lane_middle(next) - ARROW_END_OFFSET } else { lane_middle(next) + ARROW_END_OFFSET };

    // Arrows between distant lanes bend further out, so that they do not hide each other.
    let bend = (ARROWS_WIDTH - 2 * ARROW_MARGIN) * lane.abs_diff(next) / lane_count;
    let bend_x = x + ARROW_MARGIN + bend.max(ARROW_MARGIN);
    let head_x = x + ARROW_HEAD_LENGTH;
    format!(
        "<path class=\"arrow\" d=\"M{x} {from_y} C{bend_x} {from_y} {bend_x} {to_y} {head_x} {to_y}\"/>\
         <path class=\"head\" d=\"M{x} {to_y} l{ARROW_HEAD_LENGTH} -5 v10 z\"/>\n"
    )
}

fn lane_middle(lane: usize) -> usize {
    AXIS_HEIGHT + lane * LANE_HEIGHT + LANE_HEIGHT / 2
}

#[cfg(test)]
mod tests {
    use seedbed::check::transactions::{Access, Status, Transaction, check};

    use super::super::linearization::virtual_time;
    use super::*;

    #[test]
    fn transactions_are_drawn_with_an_arrow_for_each_reason() {
        // Write skew: two concurrent transactions each find one list empty, and append to the other.
        // Each reads the list `key`, and appends the number of its process to the list `other`.
        let transaction = |process, invoked, key, other| {
            Transaction::new(
                process,
                invoked,
                vec![
                    Access::List { key, found: Some(Vec::new()) },
                    Access::Append { key: other, value: u64::from(process) },
                ],
                Status::Committed { at: invoked + 20 },
            )
        };
        // A later transaction reads both lists, which shows the checker that both appends took effect.
        let last = Transaction::new(
            9,
            90,
            vec![Access::List { key: 1, found: Some(vec![2]) }, Access::List { key: 2, found: Some(vec![1]) }],
            Status::Committed { at: 95 },
        );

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
