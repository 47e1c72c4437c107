//! `dst replay`: repeats and explains the run of one seed.
//!
//! The output has the plan, the trace (with `--trace`), the faults, the verdict and the digests. A note tells if a
//! frozen run no longer has its world digest. For a corpus entry, the exit code tells whether the expectation holds.

mod breakpoint;
mod expectation;
mod frozen;
mod human;
pub(crate) mod preflight;
mod trace;

pub(crate) use human::header;
pub(crate) use trace::line as trace_line;

use anyhow::{Result, anyhow};
use owo_colors::OwoColorize;
use serde_json::json;
use sim::check::linearizable::Explanation;
use sim::scenario::{Plan, suggest};
use sim::{DynSystem, Outcome, Report, Reseed, RunError, RunOptions};

use crate::cli::ReplayArgs;
use crate::console::Console;
use crate::corpus::entry;
use crate::exit::{BadInput, BadScenarios, Exit};
use crate::metrics::Figures;
use crate::registry::Registry;
use crate::scenarios::{self, Loaded};
use crate::worker::Workers;
use crate::worker::task::Task;
use crate::{files, text};
use expectation::Expectation;

/// Runs the command.
///
/// # Errors
///
/// If the scenario is wrong, a flag does not fit it, the harness fails, or something cannot be written.
pub fn run(args: &ReplayArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    if args.scenario.is_dir() {
        let title = format!("`{}` is a folder", args.scenario.display());
        return Err(BadInput::error(title, "name one scenario; `cargo dst list` shows all there are"));
    }
    if entry::is_entry(&args.scenario) {
        expectation::run(args, registry, console, workers)
    } else {
        replay(args, None, registry, (console, workers))
    }
}

/// Replays one run. For a corpus entry, `expectation` has the expectation.
fn replay(
    args: &ReplayArgs,
    expectation: Option<&Expectation<'_>>,
    registry: &Registry<'_>,
    (console, workers): (&Console, Workers),
) -> Result<Exit> {
    registry.check_planted(&args.planted)?;
    let mut loaded = scenarios::load_one(&args.scenario, registry).map_err(BadScenarios::from)?;
    loaded.scenario.add_known(&args.known);
    let seed = seed(args, &loaded)?;
    check_planted(args, &loaded)?;
    if let Some(file) = &args.freeze {
        files::check_free(file, args.force)?;
    }
    let plan = loaded.scenario.plan(seed).map_err(BadScenarios::from)?;
    let nodes = nodes(loaded.entry.system, &plan)?;
    if let Some(unknown) = args.node.iter().find(|node| !nodes.contains(node)) {
        let help = suggest(unknown, "nodes", nodes.iter().map(String::as_str));
        return Err(BadInput::error(format!("there is no node `{unknown}` with this seed"), help));
    }

    let planted = loaded.frozen.as_ref().map_or(&args.planted, |frozen| &frozen.planted);
    let (scenario, system) = (loaded.scenario.clone(), loaded.entry.system);
    let reseed = args.reseed_at.map(|reseed| Reseed { only: args.only, ..reseed });
    let task = Task { reseed: reseed.map(|reseed| (seed, reseed)), ..Task::new(scenario, system, planted.clone()) };
    let header = human::header(&loaded, seed, planted, &plan.draws);
    // A debugger must see a hang or an abort in its own process.
    if args.break_at.is_none()
        && let Some(report) =
            preflight::death(task, reseed.map_or(seed, |reseed| reseed.number), (workers, &args.limits))?
    {
        return report_death(args, &report, expectation, (&header, planted), console);
    }
    if !args.json {
        console.print(&header)?;
    }
    let tracer = trace::Tracer::new(args, &nodes, console)?;
    let recorder = tracer.recorder();
    let freezes = args.freeze.is_some();
    let planted_here = args.planted.clone();
    let options = RunOptions { planted: planted_here, recorder, freeze: freezes, reseed, ..RunOptions::default() };
    let report = sim::run(loaded.entry.system, &loaded.scenario, seed, options).map_err(|error| match error {
        RunError::Scenario(error) => BadScenarios::from(*error).into(),
        error => anyhow::Error::new(error),
    })?;
    tracer.finish()?;
    report_end(args, &report, expectation, (&loaded, planted), console)
}

/// Reports a run that has finished, and writes the frozen file.
fn report_end(
    args: &ReplayArgs,
    report: &Report,
    expectation: Option<&Expectation<'_>>,
    (loaded, planted): (&Loaded<'_>, &[String]),
    console: &Console,
) -> Result<Exit> {
    if !args.json {
        let after_trace = if args.wants_trace() { "\n" } else { "" };
        console.print(&format!("{after_trace}{}", human::ending(report)))?;
    }
    let judgement = expectation.map(|expectation| expectation.judge(report));
    if let (Some(file), Some(text)) = (&args.freeze, &report.frozen) {
        files::create(file, text, args.force, "the frozen run")?;
        if !args.json {
            console.print(&format!("frozen: cargo dst replay {}\n", text::quoted(&file.display().to_string())))?;
        }
    }
    let drift = loaded.frozen.as_ref().and_then(|frozen| frozen::drift(frozen, report));
    if args.json {
        let mut line = object(report, planted);
        line["frozen"] = json!(args.freeze.as_ref().map(|file| file.display().to_string()));
        line["drift"] = json!(drift);
        if let Some(judgement) = &judgement {
            judgement.add_to(&mut line);
        }
        console.json(&line)?;
    } else if let Some(judgement) = &judgement {
        console.print(&judgement.text())?;
    }
    if let Some(drift) = drift {
        console.say(&format!("{} {drift}\n", "note:".bold()));
    }
    if let Some(judgement) = judgement {
        return Ok(judgement.exit());
    }
    Ok(if report.outcome == Outcome::Pass { Exit::Passed } else { Exit::BugFound })
}

/// Reports a run that ends its process: the cause, and the trace up to that point.
fn report_death(
    args: &ReplayArgs,
    report: &Report,
    expectation: Option<&Expectation<'_>>,
    (header, planted): (&str, &[String]),
    console: &Console,
) -> Result<Exit> {
    if args.freeze.is_some() {
        console.say("the run ends its process, so there is nothing to freeze\n");
    }
    if args.wants_trace() {
        preflight::show_trace(&args.limits, console)?;
    } else if !args.json {
        console.print(header)?;
    }
    let judgement = expectation.map(|expectation| expectation.judge(report));
    if args.json {
        let mut line = object(report, planted);
        if let Some(judgement) = &judgement {
            judgement.add_to(&mut line);
        }
        console.json(&line)?;
    } else {
        console.print(&human::death(report))?;
        judgement.as_ref().map_or(Ok(()), |judgement| console.print(&judgement.text()))?;
    }
    let by_verdict = if report.outcome == Outcome::Pass { Exit::Passed } else { Exit::BugFound };
    Ok(judgement.map_or(by_verdict, |judgement| judgement.exit()))
}

/// An ordinary scenario needs a seed, a frozen run must have none.
fn seed(args: &ReplayArgs, loaded: &Loaded<'_>) -> Result<u64> {
    let path = text::quoted(loaded.scenario.path());
    match (args.seed, &loaded.frozen) {
        (Some(seed), None) => Ok(seed),
        (None, Some(frozen)) => Ok(frozen.seed),
        (Some(seed), Some(frozen)) => Err(BadInput::error(
            format!("`{path}` is one frozen run of seed {}: it takes no seed", frozen.seed),
            format!(
                "leave the seed out: cargo dst replay {path}; or give it to the scenario: cargo dst replay {} {seed}",
                text::quoted(&frozen.scenario)
            ),
        )),
        (None, None) => Err(BadInput::error(
            format!("which seed? `{path}` is a scenario, and each seed of it is another run"),
            format!("cargo dst replay {path} 17; to look for seeds that fail: cargo dst sweep {path}"),
        )),
    }
}

fn check_planted(args: &ReplayArgs, loaded: &Loaded<'_>) -> Result<()> {
    if loaded.frozen.is_some() && !args.planted.is_empty() {
        let help = "its `planted` key says which known bugs are on; freeze another run for others";
        return Err(BadInput::error("a frozen run takes no --planted", help));
    }
    loaded.entry.check_planted(&args.planted)
}

/// The names of a plan's nodes.
pub(crate) fn nodes(system: &dyn DynSystem, plan: &Plan) -> Result<Vec<String>> {
    let cluster = system.instantiate(plan.system_params()).map_err(|error| anyhow!("{error}"))?;
    Ok(cluster.nodes().into_iter().map(|node| node.name).collect())
}

/// A run as JSON. The machine contract: fields are added, never renamed.
pub(crate) fn object(report: &Report, planted: &[String]) -> serde_json::Value {
    let failure = report.failure.as_ref();
    let mut object = json!({
        "type": "run",
        "scenario": report.scenario,
        "system": report.system,
        "seed": report.seed,
        "planted": planted,
        "digest": report.digest,
        "world": report.world,
        "verdict": report.outcome,
        "signature": failure.map(|failure| &failure.signature),
        "at_ns": failure.map(|failure| failure.at_ns),
        "explanation": failure.map(|failure| &failure.explanation),
        "also": report.later_failures,
        "declared": report.declared,
        "known": report.known,
        "virtual_ns": report.virtual_ns,
        "events": report.events,
        "draws": report.draws.iter().cloned().collect::<std::collections::BTreeMap<_, _>>(),
        "faults": report.faults,
        "dose": report.dose,
        "warnings": report.warnings,
        "metrics": Figures::from(&report.metrics),
        "sometimes": report.held_probes,
    });
    if let Some(details) = details(report) {
        object["linearization"] = json!(details);
    }
    if let Some(cycle) = report.violations().find_map(|failure| failure.cycle()) {
        object["cycle"] = json!(cycle);
    }
    object
}

/// Why the history is not linearizable, if that is a failure of the run.
pub(crate) fn details(report: &Report) -> Option<&Explanation> {
    report.violations().find_map(|failure| failure.linearization())
}
