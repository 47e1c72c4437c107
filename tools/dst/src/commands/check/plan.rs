//! `dst check --plan`: the draws and the scheduled faults of a seed.
//!
//! Times count from the start of the run, as in traces and reports. Only the run shows when its main phase begins, so
//! the setup phase is run.

use anyhow::Result;
use owo_colors::OwoColorize;
use seedbed::scenario::{FOREVER_NS, Plan, WorkloadTable};
use seedbed::{Phase, Planned, RunError, Stamp, Time, main_begins, timeline};
use serde_json::json;

use super::CheckArgs;
use crate::base::command_line::DST;
use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Loaded, Scope};
use crate::commands::console::Console;
use crate::report::run;

/// Prints the plan of a seed.
///
/// # Errors
///
/// If the arguments do not name exactly one valid scenario, or the output cannot be written.
pub(crate) fn run(args: &CheckArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    let seed = args.seed.unwrap_or(0);
    let [path] = &scenarios::find(&args.scenarios, Scope::All)?[..] else {
        let help = format!("specify one scenario file: `{DST} check --plan SCENARIO --seed 17`");
        return Err(BadInput::error("--plan requires exactly one scenario", help));
    };
    let loaded = scenarios::load_one(path, registry).map_err(BadScenarios::from)?;
    // A plan also lists the faults that can never happen, which only the warnings reveal.
    let warnings = scenarios::examine(path, registry).findings;
    if !warnings.diagnostics().is_empty() {
        console.say(format!("{}\n\n", warnings.render_within(true, console.columns())));
    }

    let plan = loaded.plan(seed).map_err(BadScenarios::from)?;
    let instance = loaded.entry.system.instantiate(plan.system_params());
    let instance = instance.map_err(|error| BadScenarios::from(loaded.scenario.system_error(&plan, &error)))?;
    let plan = plan.with_defaults(instance.as_ref());

    let begins = main_begins(loaded.entry.system, &loaded.scenario, seed).map_err(|error| match error {
        RunError::Scenario(error) => BadScenarios::from(*error).into(),
        error => anyhow::Error::new(error),
    })?;
    let planned = timeline(&plan, seed, begins.unwrap_or(0));

    let preview = Preview { loaded: &loaded, plan: &plan, seed, begins, planned: &planned };
    if args.json {
        console.json(&line(&preview))?;
    } else {
        console.print(human(&preview))?;
    }
    if begins.is_none() {
        console.say(
            "the setup phase fails with this seed, so the times shown are relative to the start of the main phase\n",
        );
    }
    Ok(Exit::Passed)
}

/// What is known about a run before its main phase.
#[derive(Clone, Copy)]
struct Preview<'a> {
    loaded: &'a Loaded<'a>,
    plan: &'a Plan,
    seed: u64,
    /// The time at which the main phase begins; `None` if the setup phase fails.
    begins: Option<u64>,
    planned: &'a [Planned],
}

/// The plan as JSON. This is a stable interface: fields may be added, but are never renamed.
fn line(preview: &Preview<'_>) -> serde_json::Value {
    let Preview { loaded, plan, seed, begins, planned } = *preview;
    let each = |planned: &Planned| {
        json!({
            "rule": planned.rule,
            "at_ns": planned.at_ns,
            "for_ns": planned.lasts_ns,
            "until": planned.until,
            "waits_for": planned.waits_for,
            "what": planned.what,
        })
    };
    let draws: serde_json::Map<String, serde_json::Value> =
        plan.draws.iter().map(|(path, value)| (path.clone(), value.as_str().into())).collect();
    json!({
        "type": "plan",
        "scenario": loaded.scenario.path(),
        "seed": seed,
        "setup_timeout_ns": plan.run.setup_timeout.nanos(),
        "main_begins_ns": begins,
        "main_ns": plan.run.main.nanos(),
        "quiet_ns": plan.run.quiet.nanos(),
        "system": plan.system.get_ref(),
        "run": plan.run,
        "network": plan.network.get_ref(),
        "disk": plan.disk,
        "crash_states": plan.crash_states,
        "workloads": plan.workloads,
        "draws": draws,
        "timeline": planned.iter().map(each).collect::<Vec<_>>(),
    })
}

fn human(preview: &Preview<'_>) -> String {
    let Preview { loaded, plan, seed, begins, planned } = *preview;
    let row = |title: &str, length: String, phase: Phase| {
        let workloads: Vec<String> = plan.workloads.iter().filter(|table| table.phase == phase).map(workload).collect();
        let row = format!("{}  {length}  {}", format!("{title:<8}").bold(), workloads.join(", "));
        row.trim_end().to_owned() + "\n"
    };
    let main_length = match begins {
        Some(begins @ 1..) => format!("from {} for {}", Stamp(begins), plan.run.main),
        _ => format!("for {}", plan.run.main),
    };
    let mut text = run::header(loaded, seed, &[]) + &run::draws(&plan.draws) + "\n";
    text += &row("setup", format!("at most {}", plan.run.setup_timeout), Phase::Setup);
    text += &row("main", main_length, Phase::Main);
    text += &rules(planned);
    text += &row("quiet", format!("at most {}", plan.run.quiet), Phase::Final);
    text
}

/// `mixed on client-0`
fn workload(table: &WorkloadTable) -> String {
    match &table.on {
        Some(on) => format!("{} on {}", table.name.get_ref(), on.get_ref()),
        None => table.name.get_ref().clone(),
    }
}

/// Lists the timed rules, then the rules with other triggers.
fn rules(planned: &[Planned]) -> String {
    let width = planned.iter().map(|planned| planned.rule.chars().count()).max().unwrap_or(0);
    let mut text = String::new();
    for Planned { rule, at_ns, lasts_ns, until, waits_for, what } in planned {
        let lasts = lasts_ns.as_ref().map_or(String::new(), |ns| match *ns {
            FOREVER_NS => " forever".to_owned(),
            ns => format!(" for {:#}", Time::from_nanos(ns)),
        });
        let until = until.as_ref().map_or(String::new(), |until| match lasts_ns {
            Some(_) => format!(" or until {until}"),
            None => format!(" until {until}"),
        });
        let did = format!("{rule:<width$}  {what}{lasts}{until}");
        text += &match (at_ns, waits_for) {
            (Some(at), None) => format!("  {:>14}  {did}\n", Stamp(*at)),
            (Some(at), Some(waits)) => format!("  {:>14}  {did}, {}\n", Stamp(*at), waits.dimmed()),
            (None, waits) => {
                let waits = waits.as_deref().unwrap_or("something else");
                format!("  {:>14}  {did}, {}\n", "on event", format!("first at {waits}").dimmed())
            }
        };
    }
    if planned.is_empty() { "  no fault\n".to_owned() } else { text }
}
