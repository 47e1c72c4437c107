//! One run, as text and as JSON: its header, its trace and its result.

use owo_colors::OwoColorize;
use seedbed::check::linearizable::Explanation;
use seedbed::trace::{Kind, Record};
use seedbed::{Failure, Outcome, Report, Stamp};
use serde_json::json;

use crate::analysis::crash_states::CrashStates;
use crate::analysis::failpoints::knobs_and_failpoints;
use crate::analysis::metrics::Figures;
use crate::base::text::{indented, large_count, short};
use crate::catalog::scenarios::Loaded;
use crate::report::{metrics, unmatched, windows};

/// The scenario and the seed.
pub(crate) fn header(loaded: &Loaded<'_>, seed: u64, planted: &[String]) -> String {
    let mut text = row("scenario", loaded.scenario.path());
    if !loaded.scenario.description().is_empty() {
        text += &row("", loaded.scenario.description());
    }
    text += &row("system", loaded.scenario.system());
    text += &row("seed", &if loaded.frozen().is_some() { format!("{seed}, frozen") } else { seed.to_string() });
    if !planted.is_empty() {
        text += &row("planted", &planted.join(", "));
    }
    text
}

/// The values that a seed has drawn, one on each line.
pub(crate) fn draws(draws: &[(String, String)]) -> String {
    let titles = std::iter::once("drawn").chain(std::iter::repeat(""));
    titles.zip(draws).map(|(title, (path, value))| row(title, &format!("{path} = {value}"))).collect()
}

fn row(title: &str, value: &str) -> String {
    format!("{}  {value}\n", format!("{title:<8}").bold())
}

/// The number of faults that are listed without `--verbose`. A swarm can inject hundreds, which would push the verdict
/// off the screen.
const MAX_FAULTS: usize = 25;

/// The faults, the verdict, the metrics and the digest. Unless it is `verbose`, it lists only the first faults,
/// and has no metrics for a run that a bug has cut short.
pub(crate) fn ending(report: &Report, verbose: bool) -> String {
    let mut text = String::new();
    if report.faults.is_empty() {
        text += &format!("{}\n", "no faults injected".bold());
    } else {
        text += &format!("{}\n", "faults".bold());
    }
    let limit = if verbose { usize::MAX } else { MAX_FAULTS };
    let (listed, omitted) = report.faults.split_at(report.faults.len().min(limit));
    for fault in listed {
        text += &format!("  {fault}\n");
    }
    if !omitted.is_empty() {
        text += &format!("  and {} more, which --verbose lists\n", omitted.len());
    }
    let unusual = knobs_and_failpoints(&report.programs);
    if !unusual.is_empty() {
        text += &format!("\n{}\n{}", "knobs and failpoints".bold(), indented(&unusual.join("\n")));
    }
    if !report.skipped_faults.is_empty() {
        text += &format!("\n{}\n", "skipped faults".bold());
    }
    for skipped in &report.skipped_faults {
        text += &format!("  {skipped}\n");
    }

    for warning in &report.warnings {
        text += &format!("\n{} {warning}\n", "warning:".yellow().bold());
    }
    if let Some(states) = CrashStates::of([(&report.counters, 1)]) {
        text += &format!("\n{states}\n");
    }
    let unmatched_total: u64 = report.programs.unmatched_replies.values().sum();
    if unmatched_total > 0 {
        let lists_all_shapes = false;
        text += &format!(
            "\n{}",
            unmatched::text(unmatched_total, report.programs.unmatched_replies.iter(), lists_all_shapes)
        );
    }

    for known in &report.known {
        text += &format!("\n{} {} at {}\n", "known".yellow().bold(), known.signature, Stamp(known.at_ns));
        text += &indented(&known.explanation);
    }
    for bug in &report.known_bugs {
        text += &indented(&format!("known bug: {bug}"));
    }
    text += &format!("\n{}\n", verdict(report));
    if let Some(failure) = report.failure.as_ref().or(report.declared.as_ref()) {
        text += &indented(&failure.explanation);
    }
    for also in &report.later_failures {
        text += &format!("\n{} {} at {}\n", "also".yellow().bold(), also.signature, Stamp(also.at_ns));
        text += &indented(&also.explanation);
    }
    if report.outcome != Outcome::Pass && !report.programs.declined.is_empty() {
        text += &format!("\n{}\n", "programs requested features that are not simulated".bold());
        for what in &report.programs.declined {
            text += &format!("  {what}\n");
        }
    }
    if report.outcome != Outcome::Pass {
        for hint in &report.programs.hints {
            text += &format!("\n{} {hint}\n", "hint:".bold());
        }
    }

    if let Some((titles, rows)) = windows::text(&report.windows).split_once('\n')
        && !rows.is_empty()
    {
        text += &format!("\n{}\n{rows}", titles.bold());
    }
    let measured = metrics::table([("", Figures::from(&report.metrics).lines())]);
    if !measured.is_empty() && (verbose || !is_cut_short(report)) {
        text += &format!("\n{}\n{measured}", metrics::head("metrics").bold());
    }
    let Report { events, virtual_ns, digest, .. } = report;
    text + &format!("\n{} in {} of virtual time\ndigest {digest}\n", large_count(*events, "event"), short(*virtual_ns))
}

/// Whether a failure that has nothing to do with the metrics has ended the run, so that they are incomplete.
fn is_cut_short(report: &Report) -> bool {
    let Some(Failure { kind, at_ns, .. }) = &report.failure else { return false };
    let is_about_metrics = kind.is_broken_bound() || kind.counter().is_some();
    *at_ns == report.virtual_ns && !is_about_metrics
}

/// The world digest, as a line that follows the [`ending`].
pub(crate) fn world(report: &Report) -> String {
    format!("world  {} (a digest of only what the system could observe)\n", report.world)
}

/// The verdict of a run that ended its process.
pub(crate) fn death(report: &Report) -> String {
    let failure = report.violations().chain(&report.known).next();
    let (signature, explanation) = failure.map_or(("", ""), |failure| (&failure.signature, &failure.explanation));
    let verdict = match report.outcome {
        Outcome::Pass => format!("PASS: as expected, it failed with {signature}").green().bold().to_string(),
        Outcome::Fail => format!("FAIL {signature}").red().bold().to_string(),
        Outcome::Unknown | Outcome::Skipped => format!("UNKNOWN {signature}").yellow().bold().to_string(),
    };
    format!("{verdict}\n{}", indented(explanation))
}

fn verdict(report: &Report) -> String {
    let what = |word: &str| match (&report.failure, &report.declared) {
        (Some(failure), _) => format!("{word} {} at {}", failure.signature, Stamp(failure.at_ns)),
        (None, Some(declared)) => {
            format!("{word}: as expected, it failed with {} at {}", declared.signature, Stamp(declared.at_ns))
        }
        (None, None) => word.to_owned(),
    };
    match report.outcome {
        Outcome::Pass => what("PASS").green().bold().to_string(),
        Outcome::Fail => what("FAIL").red().bold().to_string(),
        Outcome::Skipped => "SKIPPED".yellow().bold().to_string(),
        Outcome::Unknown => what("UNKNOWN").yellow().bold().to_string(),
    }
}

/// `   1.000000000s  server-0  send     -> ...`: time, node, kind, text.
pub(crate) fn trace_line(record: &Record, width: usize) -> String {
    let Record { at_ns, node, kind, text, .. } = record;
    let time = format!("{:>15}", Stamp(*at_ns));
    let node = format!("{:<width$}", node.as_deref().unwrap_or("-"));
    let kind_text = format!("{:<7}", kind.name());
    // One event is one line, whatever the system logs.
    let text = text.replace('\n', "\\n");
    let shown = format!("{kind_text}  {text}");
    let shown = match kind {
        Kind::Phase => shown.bold().to_string(),
        Kind::Fault | Kind::Node => shown.yellow().to_string(),
        Kind::Panic | Kind::Failure => shown.red().bold().to_string(),
        Kind::Event => shown.cyan().to_string(),
        Kind::Op => shown.green().to_string(),
        _ => shown,
    };
    format!("{}  {node}  {shown}\n", time.dimmed())
}

/// A run as JSON. This is a stable interface: fields may be added, but are never renamed.
pub(crate) fn object(report: &Report, planted: &[String]) -> serde_json::Value {
    let failure = report.failure.as_ref();
    let mut object = json!({
        "type": "run",
        "scenario": report.scenario,
        "system": report.system,
        "seed": report.seed,
        "planted": planted,
        "digest": report.digest,
        "world_digest": report.world,
        "verdict": report.outcome,
        "signature": failure.map(|failure| &failure.signature),
        "identity": failure.map(|failure| &failure.identity),
        "at_ns": failure.map(|failure| failure.at_ns),
        "explanation": failure.map(|failure| &failure.explanation),
        "mentions": failure.map(|failure| &failure.mentions),
    "later_failures": Vec::from_iter(report.later_failures.iter().map(failure_object)),
        "declared": report.declared.as_ref().map(failure_object),
        "known": Vec::from_iter(report.known.iter().map(failure_object)),
        "vacuous": report.vacuous.as_ref().map(failure_object),
        "virtual_ns": report.virtual_ns,
        "events": report.events,
        "draws": report.draws.iter().cloned().collect::<std::collections::BTreeMap<_, _>>(),
        "faults": report.faults,
        "counters": report.counters,
        "obligations": report.obligations,
        "excuses": report.excuses,
        "warnings": report.warnings,
        "metrics": Figures::from(&report.metrics),
        "sometimes": report.held_probes,
    });
    if !report.windows.is_empty() {
        object["windows"] = json!(report.windows);
    }
    if report.has_programs() {
        object["host_files"] = json!(report.programs.files.read);
    }
    if !report.programs.unmatched_replies.is_empty() {
        object["unmatched_replies"] = json!(report.programs.unmatched_replies);
    }
    if !report.programs.knobs.is_empty() {
        object["knobs"] = json!(report.programs.knobs);
    }
    if !report.programs.failpoints.is_empty() {
        object["failpoints"] = json!(report.programs.failpoints);
    }
    if !report.programs.declined.is_empty() {
        object["declined"] = json!(report.programs.declined);
    }
    if !report.programs.hints.is_empty() {
        object["hints"] = json!(report.programs.hints);
    }
    if let Some(states) = CrashStates::of([(&report.counters, 1)]) {
        object["crash_states"] = json!(states);
    }
    if let Some(details) = details(report) {
        object["linearization"] = json!(details);
    }
    if let Some(cycle) = report.violations().find_map(|failure| failure.cycle()) {
        object["cycle"] = json!(cycle);
    }
    object
}

/// A failure as JSON. It has the signature instead of the kind, because the fields of a kind are not a stable
/// interface.
pub fn failure_object(
    Failure { signature, identity, at_ns, explanation, mentions, .. }: &Failure,
) -> serde_json::Value {
    json!({ "signature": signature, "identity": identity, "at_ns": at_ns, "explanation": explanation, "mentions": mentions })
}

/// Why the history is not linearizable, if that is a failure of the run.
pub(crate) fn details(report: &Report) -> Option<&Explanation> {
    report.violations().find_map(|failure| failure.linearization())
}
