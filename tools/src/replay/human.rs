//! A replay's header and ending, for a reader.

use owo_colors::OwoColorize;
use sim::{Outcome, Report, Stamp};

use crate::metrics::{self, Figures};
use crate::scenarios::Loaded;
use crate::text::indented;

/// The scenario, the seed and the draws.
pub fn header(loaded: &Loaded<'_>, seed: u64, planted: &[String], draws: &[(String, String)]) -> String {
    let mut text = String::new();
    let mut row = |title: &str, value: &str| text += &format!("{}  {value}\n", format!("{title:<8}").bold());
    row("scenario", loaded.scenario.path());
    if !loaded.scenario.description().is_empty() {
        row("", loaded.scenario.description());
    }
    row("system", loaded.scenario.system());
    row("seed", &seed.to_string());
    if let Some(frozen) = &loaded.frozen {
        row("frozen", &format!("from {}", frozen.scenario));
    }
    if !planted.is_empty() {
        row("planted", &planted.join(", "));
    }
    for (i, (path, value)) in draws.iter().enumerate() {
        row(if i == 0 { "drawn" } else { "" }, &format!("{path} = {value}"));
    }
    text + "\n"
}

/// The faults, the metrics, the verdict and the digests.
pub fn ending(report: &Report) -> String {
    let mut text = String::new();
    if report.faults.is_empty() {
        text += &format!("{}\n", "no fault happened".bold());
    } else {
        text += &format!("{}\n", "faults".bold());
    }
    for fault in &report.faults {
        text += &format!("  {fault}\n");
    }
    if !report.skipped_faults.is_empty() {
        text += &format!("\n{}\n", "faults that did not happen".bold());
    }
    for skipped in &report.skipped_faults {
        text += &format!("  {skipped}\n");
    }
    for warning in &report.warnings {
        text += &format!("\n{} {warning}\n", "warning:".yellow().bold());
    }
    let measured = metrics::table([("", Figures::from(&report.metrics).lines())]);
    if !measured.is_empty() {
        text += &format!("\n{}\n{measured}", metrics::head("metrics").bold());
    }
    for known in &report.known {
        text += &format!("\n{} {} at {}\n", "known".yellow().bold(), known.signature, Stamp(known.at_ns));
        text += &indented(&known.explanation);
    }
    text += &format!("\n{}\n", verdict(report));
    if let Some(failure) = report.failure.as_ref().or(report.declared.as_ref()) {
        text += &indented(&failure.explanation);
    }
    for also in &report.later_failures {
        text += &format!("\n{} {} at {}\n", "also".yellow().bold(), also.signature, Stamp(also.at_ns));
        text += &indented(&also.explanation);
    }
    let Report { events, virtual_ns, digest, world, .. } = report;
    text + &format!("\n{events} events in {} of virtual time\ndigest {digest}\nworld  {world}\n", Stamp(*virtual_ns))
}

/// The verdict of a run that ended its process.
pub fn death(report: &Report) -> String {
    let failure = report.violations().chain(&report.known).next();
    let (signature, explanation) = failure.map_or(("", ""), |failure| (&failure.signature, &failure.explanation));
    let verdict = match report.outcome {
        Outcome::Pass => format!("PASS: as declared, it failed with {signature}").green().bold().to_string(),
        _ => format!("FAIL {signature}").red().bold().to_string(),
    };
    format!("{verdict}\n{}", indented(explanation))
}

fn verdict(report: &Report) -> String {
    let what = |word: &str| match (&report.failure, &report.declared) {
        (Some(failure), _) => format!("{word} {} at {}", failure.signature, Stamp(failure.at_ns)),
        (None, Some(declared)) => {
            format!("{word}: as declared, it failed with {} at {}", declared.signature, Stamp(declared.at_ns))
        }
        (None, None) => word.to_owned(),
    };
    match report.outcome {
        Outcome::Pass => what("PASS").green().bold().to_string(),
        Outcome::Fail => what("FAIL").red().bold().to_string(),
        Outcome::Unknown => what("UNKNOWN").yellow().bold().to_string(),
    }
}
