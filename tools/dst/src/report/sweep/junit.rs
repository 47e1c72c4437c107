//! The summary as a JUnit report for CI. A system is a test suite, and a scenario is a test case. Existing tests keep
//! their own names, and their targets are the suites.
//!
//! JUnit's *failure* is used for bugs, and its *error* for inconclusive results and problems of the harness, so that a
//! slow host does not look like a bug. The report has either of the two if and only if the exit code is not 0.
//!
//! The suite `dst` has the cases that belong to no scenario. The case `sweep` is there if the sweep is incomplete or
//! broken. Each planted bug that must be found has a case if the sweep is conclusive and has found no other problem
//! than a drift.

use std::time::Duration;

use anyhow::{Context, Result};
use check::sort;
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

use super::{at, attachments};
use crate::base::exit::Exit;
use crate::base::text::{self, count};
use crate::report::trends::words;
use crate::sweep::failure::Failure;
use crate::sweep::planted::Search;
use crate::sweep::summary::{ScenarioRow, Summary};
use crate::sweep::totals::RunError;
use crate::sweep::verdict::{SweepVerdict, counted};
use seedbed::trace::escape;

/// The suite of the cases that are not scenarios.
const OWN_SUITE: &str = "dst";

/// The most failures of one scenario that are described.
const MAX_FAILURES: usize = 10;

/// The most bytes of one text, before it is escaped.
const MAX_BYTES: usize = 64 << 10;

/// Jenkins and GitLab turn a line of output with this prefix into a link to a file.
const ATTACHMENT: &str = "[[ATTACHMENT|";

/// The report as XML.
///
/// # Errors
///
/// If the report cannot be serialized.
pub(super) fn report(summary: &Summary) -> Result<String> {
    let mut cases: Vec<(&str, TestCase)> =
        summary.scenarios.iter().map(|row| (suite_of(row), scenario_case(row, summary))).collect();
    sort::by_key(&mut cases, |(system, _)| *system);
    let verdict = summary.verdict();
    // Any other verdict takes precedence over `NotFound`. A planted bug that is missing then does not count.
    if matches!(verdict, SweepVerdict::Pass | SweepVerdict::NotFound | SweepVerdict::Drifted) {
        cases.extend(summary.sought().iter().map(|search| (OWN_SUITE, planted_case(search))));
    }

    // The case `sweep` reports a problem that no other case shows, so that the report agrees with the exit code.
    let has_failed_case = cases.iter().any(|(_, case)| matches!(case.status, TestCaseStatus::NonSuccess { .. }));
    let is_cut_or_broken = summary.is_cut() || !summary.errors.is_empty();
    let has_unreported_problem = !has_failed_case || is_cut_or_broken;
    if verdict.exit() != Exit::Passed && has_unreported_problem {
        let harness = summary.harness_examples.iter().map(|harness| run_error(&harness.error));
        let unfinished = summary.unfinished.iter().map(ToString::to_string);
        let lines = [summary.conclusion()].into_iter().chain(unfinished).chain(summary.errors.clone());
        // A bug has a case of its own, so this case only adds that the sweep was cut.
        let verdict = if verdict.exit() == Exit::BugFound { SweepVerdict::Incomplete } else { verdict };
        cases.push((OWN_SUITE, sweep_case(verdict, &lines.chain(harness).collect::<Vec<_>>().join("\n"))));
    }
    xml("dst sweep", cases, Duration::try_from_secs_f64(summary.wall_seconds).unwrap_or_default())
}

/// A report with one error.
///
/// # Errors
///
/// If the report cannot be serialized.
pub(super) fn notice(verdict: SweepVerdict, why: &str) -> Result<String> {
    xml("dst sweep", vec![(OWN_SUITE, sweep_case(verdict, why))], Duration::ZERO)
}

/// Serializes a report. Each case comes with the name of its suite, and the cases of one suite must be adjacent.
fn xml(title: &str, cases: Vec<(&str, TestCase)>, time: Duration) -> Result<String> {
    let mut report = Report::new(title);
    report.set_time(time);
    for cases in cases.chunk_by(|(suite, _), (next, _)| suite == next) {
        let (name, _) = cases[0];
        let name = clean(name);
        let mut suite = TestSuite::new(&name);
        for (_, original) in cases {
            let mut case = original.clone();
            // Some readers take the time for granted, and would show NaN.
            case.set_classname(&name).set_time(original.time.unwrap_or_default());
            suite.add_test_case(case);
        }
        suite.set_time(cases.iter().filter_map(|(_, case)| case.time).sum());
        report.add_test_suite(suite);
    }
    let xml = report.to_string().context("cannot write the JUnit report")?;
    // The schema of Jenkins' xUnit plugin, junit-10.xsd, rejects this attribute at the root.
    Ok(xml.replacen(&format!(r#" skipped="{}""#, report.skipped), "", 1))
}

fn suite_of(row: &ScenarioRow) -> &str {
    row.test.as_ref().map_or(&row.system, |test| &test.target)
}

fn sweep_case(verdict: SweepVerdict, why: &str) -> TestCase {
    let type_name = match verdict {
        SweepVerdict::BadInput => "bad-input",
        SweepVerdict::HarnessFailed => "harness",
        _ => "incomplete",
    };
    TestCase::new("sweep", non_success(NonSuccessKind::Error, type_name, verdict.title(), why))
}

fn planted_case(search: &Search) -> TestCase {
    let hit = search.first.as_ref().map(|hit| format!("{}\n  {}", text::signature(&hit.signature), hit.replay));
    let hit = hit.unwrap_or_else(|| "no run showed it".to_owned());
    let status = if search.found {
        TestCaseStatus::success()
    } else {
        non_success(NonSuccessKind::Failure, "not-found", "none of the checks that it should break detected it", &hit)
    };
    let mut case = TestCase::new(clean(&format!("planted {}", search.name)), status);
    case.set_system_out(clean(&hit));
    case
}

/// The test case of a scenario. Its output has the counts of its runs, and links to the files of its failures.
fn scenario_case(row: &ScenarioRow, summary: &Summary) -> TestCase {
    let failures: Vec<&Failure> =
        summary.failures.iter().filter(|failure| failure.scenarios.contains_key(&row.path)).collect();
    let mut out = row.counts.line();
    if let Some(declared) = row.declared() {
        out += &format!("; {declared}");
    }
    if let Some(vacuous) = &row.vacuous {
        out += &format!("\n{}: {}", vacuous.share_of(row.counts.runs), vacuous.replay);
    }
    for unmet in summary.unenforced.iter().filter(|unmet| unmet.scenario == row.path) {
        out += &format!("\n{}", unmet.shortfall.explanation);
    }
    let files = failures.iter().take(MAX_FAILURES).flat_map(|failure| attachments(failure));
    let links: String = files.map(|file| format!("\n{ATTACHMENT}{}]]", clean(&file))).collect();
    let name = row.test.as_ref().map_or(&row.path, |test| &test.name);
    let mut case = TestCase::new(clean(name), scenario_status(row, &failures, summary));
    case.set_time(Duration::from_secs_f64(row.run_seconds));
    let warnings = summary.warnings.iter().filter(|warning| warning.system == row.path);
    let warnings = String::from_iter(warnings.map(|warning| format!("{}\n", warning.text)));
    if !warnings.is_empty() {
        case.set_system_err(clean(&warnings));
    }
    case.set_system_out(clean(&out) + &links);
    case
}

/// The status of a scenario's test case. The most serious problem determines it, and the description lists all errors,
/// findings and failures.
fn scenario_status(row: &ScenarioRow, failures: &[&Failure], summary: &Summary) -> TestCaseStatus {
    let mut findings = summary.findings();
    findings.retain(|finding| finding.scenario == row.path);
    let invalid = summary.bad_scenario.as_ref().filter(|invalid| invalid.scenario == row.path);
    let shown = &failures[..failures.len().min(MAX_FAILURES)];

    let errors =
        summary.harness_examples.iter().map(|harness| &harness.error).filter(|error| error.scenario == row.path);
    let mut texts: Vec<String> = invalid.into_iter().chain(errors).map(run_error).collect();
    texts.extend(findings.iter().map(|finding| format!("{}\n  {}\n", finding.explanation, finding.command)));
    texts.extend(shown.iter().map(|failure| describe_bug(failure, row, summary)));
    if failures.len() > shown.len() {
        texts.push(format!("and {} more\n", failures.len() - shown.len()));
    }
    let texts = texts.join("\n");

    let signatures = shown.iter().map(|failure| text::signature(failure.name_among(&summary.failures)));
    let signatures: Vec<String> = signatures.chain(findings.iter().map(|finding| finding.name.clone())).collect();

    if let Some(invalid) = invalid {
        let message = format!("the scenario is invalid with seed {}, and the sweep ended there", invalid.seed);
        non_success(NonSuccessKind::Error, "bad-scenario", &message, &texts)
    } else if row.harness_failures > 0 {
        let what = count(row.harness_failures, "run");
        non_success(NonSuccessKind::Error, "harness", &format!("the harness failed in {what}"), &texts)
    } else if let Some(first) = signatures.first() {
        let message = match signatures.len() {
            1 => first.clone(),
            _ => format!("{}: {}", counted(failures.iter().copied(), findings.len()), signatures.join(", ")),
        };
        let is_inconclusive = failures.iter().all(|failure| failure.kind.is_inconclusive())
            && findings.iter().all(|finding| finding.verdict.exit() == Exit::Inconclusive);
        non_success(
            if is_inconclusive { NonSuccessKind::Error } else { NonSuccessKind::Failure },
            first,
            &message,
            &texts,
        )
    } else if row.counts.runs == row.counts.skipped {
        let mut status = TestCaseStatus::skipped();
        status.set_message(row.skipped.as_ref().map_or("it was not run", |skipped| &skipped.explanation));
        status
    } else {
        TestCaseStatus::success()
    }
}

/// The status of a failure or an error. `type_name` and `message` become the attributes `type` and `message` of its
/// element, and `description` becomes the text.
fn non_success(kind: NonSuccessKind, type_name: &str, message: &str, description: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(kind);
    status.set_type(clean(type_name)).set_message(clean(message)).set_description(clean(description));
    status
}

/// Makes a text safe for the report: truncates it, escapes the characters that XML forbids, and defuses attachment
/// links. quick-junit's own filter is not enough, because it lets U+FFFE and U+FFFF through.
fn clean(text: &str) -> String {
    escape::for_file(&text::clipped(MAX_BYTES, text)).replace(ATTACHMENT, r"[[ATTACHMENT\u007c")
}

fn run_error(RunError { seed, what, replay, .. }: &RunError) -> String {
    format!("seed {seed}:\n{}  {replay}\n", text::indented(&text::clipped(text::EXCERPT_BYTES, what)))
}

fn describe_bug(failure: &Failure, row: &ScenarioRow, summary: &Summary) -> String {
    let here = failure.scenarios.get(&row.path).copied().unwrap_or_default();
    let elsewhere = match failure.count - here {
        0 => String::new(),
        more => format!(" and {more} of other scenarios"),
    };
    let failure = failure.in_scenario(&row.path);
    let Failure { scenario, seed, .. } = failure;
    let place = format!("in {}{elsewhere}; the shortest is {scenario} seed {seed}{}", count(here, "run"), at(failure));
    let place = place + &summary.trend_of(failure).map_or(String::new(), |bug| format!("; {}", words::since(bug)));
    let explanation = text::indented(&text::clipped(text::EXCERPT_BYTES, &failure.explanation)) + &failure.note_lines();
    let next: String = failure.next_steps().iter().map(|next| format!("  {next}\n")).collect();
    format!("{}: {place}\n{explanation}  {}\n{next}", text::signature(&failure.signature), failure.how_to_repeat())
}
