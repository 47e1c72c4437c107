//! `dst optimize`: builds a faster `dst` for a project, with profile-guided optimisation.

mod build;

use std::env;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use clap::Args;

use self::build::GuidedBuild;
use crate::base::command_line::DST;
use crate::base::exit::{BadInput, Exit};
use crate::base::text;
use crate::catalog::omitted;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Scope};
use crate::commands::console::Console;

/// `dst optimize`
#[derive(Clone, Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct OptimizeArgs {
    /// The scenario files to train on, or directories to search for them [default: scenarios]
    #[arg(value_name = "SCENARIO|DIR")]
    pub scenarios: Vec<PathBuf>,
    /// The arguments of `cargo build` that select the executable [default: the one that `cargo dst` runs]
    #[arg(last = true, value_name = "CARGO_ARGS")]
    pub cargo_args: Vec<String>,
}

const EXAMPLES: &str = "\
This command builds your crate in the release profile with counters, sweeps the scenarios for one minute, and builds \
it again with that profile. It writes target/optimized/dst, whose runs have the same digests. Run the command again \
after you change the code. It needs Linux, and `rustup component add llvm-tools` or the path of `llvm-profdata` in \
LLVM_PROFDATA.

Examples:
  # build, and then sweep for the night
  cargo dst optimize
  target/optimized/dst sweep --for 8h";

/// Runs the command.
///
/// # Errors
///
/// If a scenario is wrong, a tool is missing, or a build or the training fails.
pub(crate) fn run(args: &OptimizeArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    // The builds take minutes, so mistakes are found first. Another executable may have other systems than this one.
    let paths = scenarios::find(&args.scenarios, Scope::Ordinary)?;
    let mut selection = args.cargo_args.clone();
    if selection.is_empty()
        && let Ok(package) = env::var("CARGO_PKG_NAME")
    {
        scenarios::load(&paths, registry)?;
        omitted::prefer_all("the optimized build")?;
        selection = this_executable(&package)?;
    }

    let failed = |why: String| BadInput::error(format!("cannot optimize `dst`: {why}"), HELP);
    let build = GuidedBuild::new(selection).map_err(failed)?;
    console.say("step 1 of 3: building with counters\n");
    let counting = build.counting().map_err(failed)?;
    console.say(format!("step 2 of 3: training on {}\n", text::count(paths.len() as u64, "scenario")));
    train(counting, &args.scenarios)?;
    console.say("step 3 of 3: building with the profile\n");
    let path = build.guided().map_err(failed)?;
    console.data(&format!("{}\n", path.display()))?;
    Ok(Exit::Passed)
}

const HELP: &str = "without a profile, `cargo dst-release` is the fastest build";

/// The arguments of Cargo for the executable that `cargo run` has started.
fn this_executable(package: &str) -> Result<Vec<String>> {
    let path = env::current_exe().context("cannot find this executable")?;
    let name = path.file_name().unwrap_or_default().display();
    let mut selection = vec![format!("--package={package}"), format!("--bin={name}")];
    if let Some(features) = crate::base::build::features() {
        selection.extend(["--no-default-features".to_owned(), format!("--features={features}")]);
    }
    Ok(selection)
}

/// Sweeps the scenarios. The verdict does not matter, and the failures must not displace the user's saved runs.
fn train(mut dst: Command, scenarios: &[PathBuf]) -> Result<()> {
    let store = tempfile::tempdir().context("cannot create a temporary directory")?;
    dst.args(["sweep", "--for", "1m"]).args(scenarios).env("DST_STORE", store.path());
    let status = dst.stdin(Stdio::null()).stdout(Stdio::null()).status().context("cannot start the training")?;
    let verdicts = [Exit::Passed, Exit::BugFound, Exit::Inconclusive];
    if verdicts.iter().any(|verdict| status.code() == Some(*verdict as i32)) {
        return Ok(());
    }
    Err(BadInput::error(format!("the training has ended with {status}"), format!("`{DST} sweep` shows the cause")))
}
