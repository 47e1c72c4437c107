//! The trends as Markdown, for the page of a CI run.

use super::words;
use crate::report::markup::{Page, code};
use crate::sweep::trends::Trends;
use crate::sweep::trends::bugs::Bug;

/// The bugs by state, and what needs attention.
pub(crate) fn page(trends: &Trends) -> String {
    let last = code(&words::commit(&trends.last().id));
    let mut page = Page(format!("# Bugs at {last}: {}\n\n{}\n", words::tally(trends), words::extent(trends)));
    let attention = [trends.warnings.clone(), words::attention(trends), words::idle(trends)].concat();
    page.section("Needs attention", "\n", attention.iter().map(|line| format!("- {}\n", code(line))));
    let head = ["state", "bug", "system", "first", "last", "rate", "remark", "replay, with its last commit"];
    page.table("Bugs", head, trends.bugs.iter().map(row));
    page.0
}

fn row(bug: &Bug) -> [String; 8] {
    let [first, last] = [&bug.first_commit, &bug.last_commit].map(|id| code(&words::commit(id)));
    let back = bug.back_commit.as_ref().map(|id| format!("back at {}", code(&words::commit(id))));
    let remarks: Vec<String> = [back, words::evidence(bug)].into_iter().flatten().collect();
    let state = words::state(bug.state).to_owned();
    let replay = code(&words::replay(bug).pop().unwrap_or_default());
    [state, code(&bug.signature), code(&bug.system), first, last, words::rate(bug), remarks.join("; "), replay]
}
