//! The history as Markdown, for the page of a CI run.

use super::words;
use crate::report::markup::{Page, code};
use crate::runner::history::History;
use crate::runner::history::bugs::Bug;

/// The bugs by state, and what needs attention.
pub(crate) fn page(history: &History) -> String {
    let last = code(&words::commit(&history.last().id));
    let mut page = Page(format!("# Bugs at {last}: {}\n\n{}\n", words::tally(history), words::extent(history)));
    let attention = [history.warnings.clone(), words::attention(history), words::idle(history)].concat();
    page.section("Needs attention", "\n", attention.iter().map(|line| format!("- {}\n", code(line))));
    let head = ["state", "bug", "system", "first", "last", "rate", "remark", "replay, with its last commit"];
    page.table("Bugs", head, history.bugs.iter().map(row));
    page.0
}

fn row(bug: &Bug) -> [String; 8] {
    let [first, last] = [&bug.first_commit, &bug.last_commit].map(|id| code(&words::commit(id)));
    let back = bug.back_commit.as_ref().map(|id| format!("back at {}", code(&words::commit(id))));
    let remarks: Vec<String> = [back, words::evidence(bug)].into_iter().flatten().collect();
    let (state, replay) = (words::state(bug.state).to_owned(), code(&words::replay(bug).pop().unwrap_or_default()));
    [state, code(&bug.signature), code(&bug.system), first, last, words::rate(bug), remarks.join("; "), replay]
}
