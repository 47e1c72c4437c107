//! `dst check`: reports errors in scenarios, and warns of settings that can have no effect.
//!
//! The command makes no runs, except that `--plan` runs the setup phase. `sweep` and `replay` reject the same errors;
//! only `check` shows warnings, and errors in the declarations of planted bugs.

mod declared;
mod plan;

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use seedbed::scenario::{Level, ScenarioError};
use serde::Serialize;
use serde_json::json;

use crate::base::exit::Exit;
use crate::base::text;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Scope};
use crate::commands::console::Console;

/// `dst check`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CheckArgs {
    /// Scenario files, or directories to search for them [default: scenarios]
    #[arg(value_name = "SCENARIO|DIR")]
    pub scenarios: Vec<PathBuf>,
    /// Treat warnings as errors
    #[arg(long, conflicts_with = "plan")]
    pub deny_warnings: bool,
    /// Print the plan for one seed: the drawn values, and the faults with predetermined times
    #[arg(long)]
    pub plan: bool,
    /// The seed for --plan [default: 0]
    #[arg(long, value_name = "SEED", requires = "plan")]
    pub seed: Option<u64>,
    /// Print one JSON object per error or warning, followed by a summary; with --plan, print a single object
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
Errors stop a scenario from running. Once a file has none, warnings point out settings that have no effect with any \
seed. If you name no scenario, this also checks that planted bugs refer only to oracles and scenarios that exist.

Examples:
  # check all scenarios
  cargo dst check

  # check one scenario
  cargo dst check SCENARIO

  # show the plan for seed 17, without injecting its faults
  cargo dst check --plan SCENARIO --seed 17

  # in CI, fail on warnings too
  cargo dst check --deny-warnings

  # print diagnostics as file:line:column: title, for an editor
  cargo dst check --json | jq -r 'select(.type == \"diagnostic\") | \"\\(.path):\\(.line):\\(.column): \\(.title)\"'";

/// Checks scenarios.
///
/// # Errors
///
/// If a named scenario or directory does not exist, or the output cannot be written.
pub(crate) fn run(args: &CheckArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    if args.plan {
        return plan::run(args, registry, console);
    }
    let paths = scenarios::find(&args.scenarios, Scope::All)?;
    let mut totals = Totals { scenarios: paths.len(), ..Totals::default() };
    // Declarations belong to no scenario, so only a check of all scenarios includes them.
    let declared = if args.scenarios.is_empty() { declared::errors(registry) } else { Vec::new() };
    // Any file may pass the command to another `dst`, so nothing is printed until all have been read.
    let examined: Vec<_> = paths.iter().map(|path| scenarios::examine(path, registry).findings).collect();
    for findings in examined.into_iter().chain(declared) {
        totals.add(&findings);
        if args.json {
            for line in lines(&findings) {
                console.json(&line)?;
            }
        } else if !findings.diagnostics().is_empty() {
            console.print(format!("{}\n\n", findings.render_within(true, console.columns())))?;
        }
    }

    let denied = args.deny_warnings && totals.warnings > 0;
    let exit = if totals.errors > 0 || denied { Exit::BadInput } else { Exit::Passed };
    if args.json {
        let mut line = json!(totals);
        line["exit_code"] = json!(exit as u8);
        console.json(&line)?;
    } else {
        console.print(format!("{}\n", totals.text()))?;
        if denied && totals.errors == 0 {
            console.say("warnings are treated as errors because of --deny-warnings\n");
        }
    }
    Ok(exit)
}

/// The counts over all files.
/// Its JSON is a stable interface: fields may be added, but are never renamed.
#[derive(Default, Serialize)]
#[serde(tag = "type", rename = "check")]
struct Totals {
    scenarios: usize,
    errors: usize,
    with_errors: usize,
    warnings: usize,
    with_warnings: usize,
}

impl Totals {
    fn add(&mut self, findings: &ScenarioError) {
        let errors = findings.count(Level::Error);
        let warnings = findings.count(Level::Warning);
        self.errors += errors;
        self.warnings += warnings;
        self.with_errors += usize::from(errors > 0);
        self.with_warnings += usize::from(warnings > 0);
    }

    /// `11 scenarios: 2 errors in 1 file, 3 warnings in 2 files`
    fn text(&self) -> String {
        let part = |n: usize, one: &str, files: usize| {
            (n > 0).then(|| format!("{} in {}", text::count(n as u64, one), text::count(files as u64, "file")))
        };
        let parts = [part(self.errors, "error", self.with_errors), part(self.warnings, "warning", self.with_warnings)];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        let said = if parts.is_empty() { "all right".to_owned() } else { parts.join(", ") };
        format!("{}: {said}", text::count(self.scenarios as u64, "scenario"))
    }
}

/// Each error and warning as a line of JSON. Fields are added, never renamed.
fn lines(findings: &ScenarioError) -> Vec<serde_json::Value> {
    let line = |diagnostic| {
        let place = findings.place(diagnostic);
        json!({
            "type": "diagnostic",
            "scenario": findings.path(),
            "path": place.path,
            "line": place.line,
            "column": place.column,
            "level": match diagnostic.level {
                Level::Error => "error",
                Level::Warning => "warning",
            },
            "title": diagnostic.title,
            "label": diagnostic.label,
            "help": diagnostic.help,
        })
    };
    findings.diagnostics().iter().map(line).collect()
}
