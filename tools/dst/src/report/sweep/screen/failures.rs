//! What went wrong in a sweep: bugs, unmet expectations, planted bugs, and failures of the harness.

use owo_colors::OwoColorize;
use seedbed::{FailureKind, Stamp};

use crate::base::text::{self, count};
use crate::report::file_systems;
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
/// Without `--verbose`, this many fixed bugs are named, and this many that lack evidence.
const MAX_ABSENT: usize = 2;
/// Without `--verbose`, this many unmet expectations, scenarios that tested nothing and drifted runs are shown.
const MAX_UNMET: usize = 4;
/// Without `--verbose`, this many failures of the harness are shown.
const MAX_HARNESS_FAILURES: usize = 2;

/// The number of lines shown for a run that has reached a limit: the cause, the place, and three lines of its profile.
const LIMIT_LINES: usize = 5;

/// The number of lines of an explanation that are shown for a release of a server, besides the last one.
const EVIDENCE_LINES: usize = 8;

/// The sections, of which some may be empty.
pub(super) fn sections(summary: &Summary, width: usize, is_verbose: bool) -> Vec<String> {
    let limit = |limit| if is_verbose { usize::MAX } else { limit };
    vec![
        bugs(summary, width, limit(FULL_BUGS), limit(MAX_BUGS)),
        absent(summary, limit(MAX_ABSENT)),
        findings(summary, width, limit(MAX_UNMET)),
        describe_searches("planted bugs", &summary.planted),
        describe_searches("canaries", &summary.canaries),
        harness(summary, limit(MAX_HARNESS_FAILURES)),
    ]
}

/// The first `full` bugs in full, and the others up to `most` with their replay lines alone.
fn bugs(summary: &Summary, width: usize, full: usize, most: usize) -> String {
    let failures = &summary.failures;
    if failures.is_empty() {
        return String::new();
    }
    let mut text = format!("{}\n", counted(failures, 0).red().bold());
    text.extend(failures.iter().take(full).map(|failure| describe_bug(failure, summary, width)));
    if failures.len() > full {
        text += "\n";
        for failure in failures.iter().take(most).skip(full) {
            text += &format!("{}    {}\n", title(failure, summary), failure.how_to_repeat().cyan());
        }
        let more = if failures.len() > most { format!("and {} more; ", failures.len() - most) } else { String::new() };
        text += &format!("  {more}--verbose shows all in full\n");
    }
    text
}

fn title(failure: &Failure, summary: &Summary) -> String {
    let how_often = match failure.scenarios.len() {
        1 => count(failure.count, "run"),
        n => format!("{} of {n} scenarios", count(failure.count, "run")),
    };
    let since = summary.trend_of(failure).map_or(String::new(), |bug| format!("; {}", words::since(bug).bold()));
    let name = text::signature(failure.name_among(&summary.failures));
    format!("  {}  {}, {how_often}{since}\n", name.red().bold(), failure.system)
}

fn describe_bug(failure: &Failure, summary: &Summary, width: usize) -> String {
    let Failure { kind, scenario, seed, .. } = failure;
    let at = failure.at_ns.map_or(String::new(), |at_ns| format!(" at {}", Stamp(at_ns)));
    let place = format!("{}{scenario} seed {seed}{at}", if failure.count > 1 { "shortest: " } else { "" });
    // The reason for an unmet expectation and the message of a panic are at the end, so these texts get more room.
    let tests_a_release = summary.scenarios.iter().any(|row| row.path == *scenario && row.tests_a_release());
    let explanation = match kind {
        _ if kind.counter().is_some() => paragraph(&failure.explanation, width),
        FailureKind::Limit(_) => {
            let lines = failure.explanation.lines().take(LIMIT_LINES);
            lines.map(|line| paragraph(&text::one_line(3 * width, line), width)).collect()
        }
        // The sentence of an attempt ends with the damage, and the next line says how to accept that.
        _ if failure.record.request.is_some() => failure
            .explanation
            .lines()
            .take(2)
            .map(|line| paragraph(&text::one_line(3 * width, line.trim()), width))
            .collect(),
        _ if tests_a_release => evidence(&failure.explanation, width),
        FailureKind::Panic { .. } => paragraph(&text::one_line(3 * width, &failure.explanation), width),
        _ => format!("    {}\n", text::one_line(width - 4, &failure.explanation)),
    };
    let mut text = format!("\n{}    {place}\n{explanation}", title(failure, summary));
    text += &format!("    {}\n", failure.how_to_repeat().cyan());
    for next in failure.next_steps() {
        text += &format!("    {}\n", next.cyan());
    }
    text.extend(failure.file_systems.iter().flat_map(file_systems::lines).map(|line| format!("    {line}\n")));
    if let Some(bundle) = &failure.bundle {
        text += &format!("    bundle: {bundle}\n");
    }
    text
}

/// The beginning of an explanation, and its last line, which may name a known bug. The lines between the first and the
/// last are data, so they are cut and not wrapped.
fn evidence(explanation: &str, width: usize) -> String {
    let sentence = |line: &str| paragraph(&text::one_line(5 * width, line), width);
    let mut lines = explanation.lines();
    let mut text = sentence(lines.next().unwrap_or_default());
    let last = lines.next_back();
    for line in lines.by_ref().take(EVIDENCE_LINES - 1) {
        text += &format!("    {}\n", text::one_line(width - 4, line));
    }
    if let omitted @ 1.. = lines.count() {
        text += &format!("    [{} omitted]\n", count(omitted as u64, "line"));
    }
    text.extend(last.map(sentence));
    text
}

/// The bugs of earlier commits that this sweep did not show. More than `most` of a kind are only counted.
fn absent(summary: &Summary, most: usize) -> String {
    let Some(trends) = &summary.trends else { return String::new() };
    let mut text = String::new();
    for (is_fixed, what) in [(true, "now fixed"), (false, "not seen, but not yet known to be fixed")] {
        let bugs: Vec<_> = words::absent(trends, is_fixed).collect();
        if bugs.len() > most {
            text += &format!("  {} {what}; `merge --trends` lists them\n", count(bugs.len() as u64, "bug"));
            continue;
        }
        for (bug, evidence) in bugs {
            text += &format!("  {} of {}: {evidence}\n", text::signature(&bug.signature), bug.system);
        }
    }
    if text.is_empty() { text } else { format!("{}\n{text}", "earlier bugs".bold()) }
}

/// Wraps a text to `width`, indented by four columns.
fn paragraph(text: &str, width: usize) -> String {
    text::list(width, "", 4, text.split(' ').map(str::to_owned), " ")
}

/// The findings under their headings, with at most `most` for each.
fn findings(summary: &Summary, width: usize, most: usize) -> String {
    let section = |all: &[Finding<'_>]| {
        let mut text = format!("{}\n", all[0].topic.heading(all.len()).red().bold());
        for Finding { scenario, explanation, command, .. } in all.iter().take(most) {
            text += &format!("\n  {scenario}\n{}    {}\n", paragraph(explanation, width), command.cyan());
        }
        text + &omitted(all.len(), most)
    };
    Vec::from_iter(summary.findings().chunk_by(|one, next| one.topic == next.topic).map(section)).join("\n")
}

/// The line that ends a list of `all` items, of which only `most` are shown.
fn omitted(all: usize, most: usize) -> String {
    if all > most { format!("  and {} more; --verbose shows all\n", all - most) } else { String::new() }
}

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
            (_, Some(hit)) => {
                let why = format!("only {} in {} seed {}", text::signature(&hit.signature), hit.scenario, hit.seed);
                format!("  {name}  {} by its own checks, {why}\n", "NOT FOUND".red().bold())
            }
            (_, None) => format!("  {name}  {}: no run showed it\n", "NOT FOUND".red().bold()),
        };
    }
    text
}

fn harness(summary: &Summary, most: usize) -> String {
    let mut text = String::new();
    if let Some(RunError { scenario, seed, replay, .. }) = &summary.bad_scenario {
        let title = format!("{scenario} is invalid with seed {seed}, and the sweep ended there");
        text += &format!("{}\n  {}\n", title.red().bold(), replay.cyan());
    }
    for (n, what) in
        [(summary.nondeterministic, "ran nondeterministically"), (summary.harness_failures, "could not be run")]
    {
        if n > 0 {
            let title = format!("the harness failed: {} {what}", count(n, "seed"));
            text += &format!("{}\n", title.red().bold());
        }
    }
    for Harness { error, .. } in summary.harness.iter().take(most) {
        let place = format!("{} seed {}", error.scenario, error.seed);
        let what = text::clipped(text::EXCERPT_BYTES, &error.what).replace('\n', "\n    ");
        text += &format!("\n  {place}\n    {what}\n    {}\n", error.replay.cyan());
    }
    if summary.harness.len() > most {
        text += "  --verbose shows more\n";
    }
    text
}
