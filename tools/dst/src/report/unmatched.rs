//! Lists the replies of servers that matched none of a scenario's patterns. Such a reply leaves the outcome of its
//! operation unknown. Replies of the same *shape* are counted together.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use check::sort;

use crate::sweep::summary::Summary;

/// The number of shapes that are listed without `--verbose`.
const MAX_SHAPES: usize = 3;

/// Lists the most frequent shapes among `total` replies, or all shapes if `is_verbose`. The counts of a shape that
/// occurs several times in `shapes` are added. The text is empty if there are no replies.
pub(crate) fn text<'a>(total: u64, shapes: impl Iterator<Item = (&'a String, &'a u64)>, is_verbose: bool) -> String {
    if total == 0 {
        return String::new();
    }
    let mut sums = BTreeMap::<&str, u64>::new();
    for (shape, replies) in shapes {
        *sums.entry(shape).or_default() += replies;
    }
    let mut sums = Vec::from_iter(sums);
    sort::by_key(&mut sums, |(_, replies)| Reverse(*replies));
    sums.truncate(if is_verbose { usize::MAX } else { MAX_SHAPES });
    let others = total - sums.iter().map(|(_, replies)| replies).sum::<u64>();
    if others > 0 {
        sums.push(("(other shapes)", others));
    }

    let width = total.to_string().len();
    let lines: String = sums.iter().map(|(shape, replies)| format!("  {replies:>width$}  {shape}\n")).collect();
    format!("replies that matched no pattern, so that the outcome is unknown\n{lines}")
}

/// The list for all scenarios of a sweep.
pub(crate) fn of_sweep(summary: &Summary, is_verbose: bool) -> String {
    let all = || summary.scenarios.iter().map(|row| &row.unmatched_replies);
    text(all().map(|replies| replies.count).sum(), all().flat_map(|replies| &replies.shapes), is_verbose)
}
