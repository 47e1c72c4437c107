//! The trends for a terminal, in one screen.

use owo_colors::OwoColorize;

use super::words;
use crate::base::text::signature;
use crate::sweep::trends::Trends;
use crate::sweep::trends::bugs::{Bug, State};

/// The maximum number of bugs that are shown.
const MAX_BUGS: usize = 5;

/// The maximum number of warnings that are shown.
const MAX_WARNINGS: usize = 5;

/// The most urgent bugs, and what needs attention.
pub(crate) fn text(trends: &Trends) -> String {
    let mut text = format!("{}\n", words::extent(trends));
    text.extend(trends.bugs.iter().take(MAX_BUGS).map(describe_bug));
    if trends.bugs.len() > MAX_BUGS {
        let more = trends.bugs.len() - MAX_BUGS;
        text += &format!("\nand {more} more in the HTML report\n");
    }
    let attention = [words::attention(trends), words::idle(trends)].concat();
    if !attention.is_empty() {
        text += &format!("\n{}\n", "needs attention".yellow().bold());
        text.extend(attention.iter().map(|line| format!("  {line}\n")));
    }
    let tally = format!("bugs at {}: {}", words::commit(&trends.last().id), words::tally(trends));
    text + &format!("\n{}", tally.bold())
}

fn describe_bug(bug: &Bug) -> String {
    let state = format!("{:<7}", words::state(bug.state));
    let state = match bug.state {
        State::New | State::Back => state.red().bold().to_string(),
        State::Ongoing => state.yellow().bold().to_string(),
        State::Fixed => state.green().bold().to_string(),
    };
    let name = signature(&bug.signature);
    let system = signature(&bug.system);
    let back = bug.back_commit.as_ref().map_or(String::new(), |back| format!(", back at {}", words::commit(back)));
    let [first, last] = [&bug.first_commit, &bug.last_commit].map(words::commit);
    let mut lines = vec![format!("first at {first}{back}, last at {last}; {}", words::rate(bug))];
    lines.extend(words::evidence(bug));
    if bug.state != State::Fixed
        && let Some(command) = words::replay(bug).pop()
    {
        lines.push(command.cyan().to_string());
    }
    let lines: String = lines.iter().map(|line| format!("{:9}{line}\n", "")).collect();
    format!("\n{state}  {}  {system}\n{lines}", name.bold())
}

/// The first few warnings, for stderr.
pub(crate) fn warnings(all: &[String]) -> String {
    let more = (all.len() > MAX_WARNINGS).then(|| format!("and {} more; --json lists all", all.len() - MAX_WARNINGS));
    all.iter().take(MAX_WARNINGS).chain(&more).map(|line| format!("{} {line}\n", "warning:".yellow().bold())).collect()
}
