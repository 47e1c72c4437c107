//! What went wrong in a sweep: bugs, unmet expectations, planted bugs, and failures of the harness.
//!
//! A *line* is a line of a failure's explanation, and a *row* is a row of the screen; a long line wraps over several
//! rows. An *attempt* is a run of an application's test suite with a single fault.

use owo_colors::OwoColorize;
use seedbed::{FailureKind, Stamp};

use crate::base::lines::Lines;
use crate::base::text::{self, count};
use crate::report::file_systems;
use crate::report::highlighted;
use crate::report::trends::words;
use crate::sweep::failure::Failure;
use crate::sweep::planted::Search;
use crate::sweep::summary::{Harness, Summary};
use crate::sweep::totals::RunError;
use crate::sweep::verdict::counted;
use crate::sweep::verdict::findings::Finding;

/// Without `--verbose`, this many bugs are shown in full.
const FULL_BUGS: usize = 2;
/// Without `--verbose`, this many bugs are shown at all.
const MAX_BUGS: usize = 6;
/// Without `--verbose`, a bug has a run of this many further scenarios.
const MAX_ELSEWHERE: usize = 4;
/// Without `--verbose`, this many fixed bugs are named, and this many that lack evidence.
pub(super) const MAX_ABSENT: usize = 2;
/// Without `--verbose`, this many unmet expectations, scenarios that tested nothing and drifted runs are shown.
const MAX_UNMET: usize = 4;
/// Without `--verbose`, this many failures of the harness are shown.
const MAX_HARNESS_FAILURES: usize = 2;

/// The number of lines shown for a run that has reached a limit: the cause, the place, and three lines of its profile.
const LIMIT_LINES: usize = 5;

/// The number of lines of an explanation that are shown for a release of a server, besides the last one.
const EVIDENCE_LINES: usize = 8;

/// The number of lines shown for the failure of an attempt: one that ends with the damage, and one on how to accept it.
const ATTEMPT_LINES: usize = 2;

/// The number of rows of the screen over which one long line of an explanation may wrap.
const WRAPPED_ROWS: usize = 3;
/// The same limit for the first and the last line of an explanation for a release of a server.
const EVIDENCE_ROWS: usize = 5;

/// The indent of the details of a bug, in columns.
const INDENT: usize = 4;

/// The sections, of which some may be empty.
pub(super) fn sections(summary: &Summary, width: usize, is_verbose: bool) -> Vec<Lines> {
    let limit = |usual| if is_verbose { usize::MAX } else { usual };
    vec![
        bugs(summary, width, limit(FULL_BUGS), limit(MAX_BUGS), limit(MAX_ELSEWHERE)),
        absent_bugs(summary, limit(MAX_ABSENT)).into(),
        findings(summary, width, limit(MAX_UNMET)),
        describe_searches("planted bugs", &summary.planted).into(),
        describe_searches("canaries", &summary.canaries).into(),
        harness_failures(summary, limit(MAX_HARNESS_FAILURES)),
    ]
}

/// The first `full` bugs in full, and the others up to `max_shown` with their replay lines alone.
fn bugs(summary: &Summary, width: usize, full: usize, max_shown: usize, max_elsewhere: usize) -> Lines {
    let failures = &summary.failures;
    if failures.is_empty() {
        return Lines::default();
    }
    let mut text = Lines::from(format!("{}\n", counted(failures, 0).red().bold()));
    for failure in failures.iter().take(full) {
        text += describe_bug(failure, summary, width);
        text += in_other_scenarios(failure, max_elsewhere);
    }
    if failures.len() > full {
        text += "\n";
        for failure in failures.iter().take(max_shown).skip(full) {
            text += Lines::from(title(failure, summary)) + command_row(failure.how_to_repeat());
        }
        let more = if failures.len() > max_shown {
            format!("and {} more; ", failures.len() - max_shown)
        } else {
            String::new()
        };
        text += &format!("  {more}--verbose shows all in full\n");
    }
    text
}

/// The line that names a bug, and says how often it has occurred.
fn title(failure: &Failure, summary: &Summary) -> String {
    let how_often = match failure.scenarios.len() {
        1 => count(failure.count, "run"),
        n => format!("{} of {n} scenarios", count(failure.count, "run")),
    };
    let since = summary.trend_of(failure).map_or(String::new(), |bug| format!("; {}", words::since(bug).bold()));
    let name = text::signature(failure.name_among(&summary.failures));
    format!("  {}  {}, {how_often}{since}\n", name.red().bold(), failure.system)
}

/// Describes a bug in full: its shortest run, its explanation, and the commands with which to investigate it.
fn describe_bug(failure: &Failure, summary: &Summary, width: usize) -> Lines {
    let Failure { scenario, seed, .. } = failure;
    let at = failure.at_ns.map_or(String::new(), |at_ns| format!(" at {}", Stamp(at_ns)));
    let place = format!("{}{scenario} seed {seed}{at}", if failure.count > 1 { "shortest: " } else { "" });
    let explanation = abridge_explanation(failure, summary, width);

    let mut text = Lines::from(format!("\n{}    {place}\n{explanation}", title(failure, summary)));
    text += command_row(failure.how_to_repeat());
    text.extend(failure.next_steps().iter().map(command_row));
    text.extend(
        failure.file_systems.iter().flat_map(file_systems::lines).map(|line| Lines::from("    ") + line + "\n"),
    );
    if let Some(bundle) = &failure.bundle {
        text += &format!("    bundle: {bundle}\n");
    }
    text
}

fn command_row(command: impl Into<Lines>) -> Lines {
    Lines::from("    ") + highlighted(command) + "\n"
}

/// One run of each other scenario with the same failure. A good check catches many causes, so a fix needs them all.
fn in_other_scenarios(failure: &Failure, max_shown: usize) -> Lines {
    if failure.elsewhere.is_empty() {
        return Lines::default();
    }
    let mut text = Lines::from("    in the other scenarios, it may have other causes:\n");
    for other in failure.elsewhere.iter().take(max_shown) {
        text += command_row(other.how_to_repeat());
        text.extend(other.bundle.iter().map(|bundle| format!("      bundle: {bundle}\n")));
    }
    text + &text::indented(&omission_note(failure.elsewhere.len(), max_shown))
}

/// Shortens the explanation of a failure, as a rule to one row. The reason for an unmet expectation and the message of
/// a panic are at the end, so these and a few other kinds get more room.
fn abridge_explanation(failure: &Failure, summary: &Summary, width: usize) -> String {
    let explanation = &failure.explanation;
    let is_unmet_expectation = failure.kind.counter().is_some() || failure.kind.is_broken_bound();
    let is_from_attempt = failure.record.request.is_some();
    let tests_a_release = summary.scenarios.iter().any(|row| row.path == failure.scenario && row.tests_a_release());

    if is_unmet_expectation {
        explanation.lines().map(|line| paragraph(line, width)).collect()
    } else if matches!(failure.kind, FailureKind::Limit(_)) {
        explanation.lines().take(LIMIT_LINES).map(|line| wrap(line, WRAPPED_ROWS, width)).collect()
    } else if is_from_attempt {
        explanation.lines().take(ATTEMPT_LINES).map(|line| wrap(line.trim(), WRAPPED_ROWS, width)).collect()
    } else if tests_a_release {
        evidence(explanation, width)
    } else if matches!(failure.kind, FailureKind::Panic { .. }) {
        wrap(explanation, WRAPPED_ROWS, width)
    } else {
        single_row(explanation, width)
    }
}

/// The beginning of an explanation, and its last line, which may name a known bug. The lines between the first and the
/// last are data, so they are cut and not wrapped.
fn evidence(explanation: &str, width: usize) -> String {
    let mut lines = explanation.lines();
    let first = lines.next().unwrap_or_default();
    let last = lines.next_back();

    let mut text = wrap(first, EVIDENCE_ROWS, width);
    for line in lines.by_ref().take(EVIDENCE_LINES - 1) {
        text += &single_row(line, width);
    }
    let omitted = lines.count();
    if omitted > 0 {
        text += &format!("    [{} omitted]\n", count(omitted as u64, "line"));
    }
    if let Some(last) = last {
        text += &wrap(last, EVIDENCE_ROWS, width);
    }
    text
}

/// The bugs of earlier commits that this sweep did not show. More than `max_shown` of a kind are only counted.
pub(super) fn absent_bugs(summary: &Summary, max_shown: usize) -> String {
    let Some(trends) = &summary.trends else { return String::new() };
    let mut text = String::new();
    for (is_fixed, what) in [(true, "now fixed"), (false, "not seen, but not yet known to be fixed")] {
        let bugs: Vec<_> = words::absent(trends, is_fixed).collect();
        if bugs.len() > max_shown {
            text += &format!("  {} {what}; `merge --trends` lists them\n", count(bugs.len() as u64, "bug"));
            continue;
        }
        for (bug, evidence) in bugs {
            text += &format!("  {} of {}: {evidence}\n", text::signature(&bug.signature), bug.system);
        }
    }
    if text.is_empty() { text } else { format!("{}\n{text}", "earlier bugs".bold()) }
}

/// Indents a text, and cuts it to one row.
fn single_row(text: &str, width: usize) -> String {
    format!("    {}\n", text::one_line(width - INDENT, text))
}

/// Indents a text, cuts it to about this many rows, and wraps it.
fn wrap(text: &str, rows: usize, width: usize) -> String {
    paragraph(&text::one_line(rows * width, text), width)
}

/// Indents a whole text, and wraps it to `width`.
fn paragraph(text: &str, width: usize) -> String {
    text::list(width, "", INDENT, text.split(' ').map(str::to_owned), " ")
}

/// The findings under their headings, with at most `max_shown` for each.
fn findings(summary: &Summary, width: usize, max_shown: usize) -> Lines {
    let mut sections = Vec::new();
    for all in summary.findings().chunk_by(|one, next| one.topic == next.topic) {
        let mut text = Lines::from(format!("{}\n", all[0].topic.heading(all.len()).red().bold()));
        for Finding { scenario, explanation, command, .. } in all.iter().take(max_shown) {
            text += format!("\n  {scenario}\n{}", paragraph(explanation, width));
            text += command_row(command);
        }
        text += &omission_note(all.len(), max_shown);
        sections.push(text);
    }
    Lines::sections(sections)
}

/// The line that ends a list of `all` items, of which only `max_shown` are shown.
fn omission_note(all: usize, max_shown: usize) -> String {
    if all > max_shown { format!("  and {} more; --verbose shows all\n", all - max_shown) } else { String::new() }
}

/// Says for each planted bug whether the sweep has found it.
fn describe_searches(title: &str, searches: &[Search]) -> String {
    if searches.is_empty() {
        return String::new();
    }
    let width = searches.iter().map(|search| search.name.chars().count()).max().unwrap_or(0);
    let mut text = format!("{}\n", title.bold());
    for search in searches {
        let name = format!("{:<width$}", search.name);
        text += &match (search.after_seeds, &search.first) {
            (Some(seeds), Some(hit)) => {
                let after = count(seeds, "seed");
                let by = format!("by {} in {} seed {}", text::signature(&hit.signature), hit.scenario, hit.seed);
                format!("  {name}  {} after {after}, {by}\n", "FOUND".green().bold())
            }
            (None, Some(hit)) if !hit.rivals.is_empty() => {
                let signature = text::signature(&hit.signature);
                let rivals = hit.rivals.join(" or ");
                let label = "UNCLEAR".yellow().bold().to_string();
                format!("  {name}  {label}: {signature} may also come from {rivals}; --canary tries each alone\n")
            }
            (None, Some(hit)) if hit.has_other_cause => {
                let failure = format!("{} in {} seed {}", text::signature(&hit.signature), hit.scenario, hit.seed);
                format!("  {name}  {}: {failure} came without reaching its code\n", "NOT FOUND".red().bold())
            }
            // A run has failed, but not in a check that this bug should break.
            (None, Some(hit)) => {
                let why = format!("only {} in {} seed {}", text::signature(&hit.signature), hit.scenario, hit.seed);
                format!("  {name}  {} by its own checks, {why}\n", "NOT FOUND".red().bold())
            }
            (_, None) => format!("  {name}  {}: no run showed it\n", "NOT FOUND".red().bold()),
        };
    }
    text
}

/// Describes the runs that were invalid, nondeterministic or impossible to make.
fn harness_failures(summary: &Summary, max_shown: usize) -> Lines {
    let mut text = Lines::default();
    if let Some(RunError { scenario, seed, replay, .. }) = &summary.bad_scenario {
        let title = format!("{scenario} is invalid with seed {seed}, and the sweep ended there");
        text += Lines::from(format!("{}\n  ", title.red().bold())) + highlighted(replay) + "\n";
    }
    for (n, what) in
        [(summary.nondeterministic, "ran nondeterministically"), (summary.harness_failures, "could not be run")]
    {
        if n > 0 {
            let title = format!("the harness failed: {} {what}", count(n, "seed"));
            text += &format!("{}\n", title.red().bold());
        }
    }
    for Harness { error, .. } in summary.harness_examples.iter().take(max_shown) {
        let place = format!("{} seed {}", error.scenario, error.seed);
        let what = text::clipped(text::EXCERPT_BYTES, &error.what).replace('\n', "\n    ");
        text += format!("\n  {place}\n    {what}\n");
        text += command_row(&error.replay);
    }
    if summary.harness_examples.len() > max_shown {
        text += "  --verbose shows more\n";
    }
    text
}
