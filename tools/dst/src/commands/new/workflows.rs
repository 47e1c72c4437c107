//! `dst new workflows`: the workflows of GitHub Actions for a project whose scenarios run programs.
//!
//! They call the same reusable workflow as those of a new crate, but let it install `dst` instead of building a crate.

use std::path::Path;

use anyhow::Result;
use clap::Args;

use super::system::{self, Harness};
use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::output::{self, Destination, Kind};
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Scope};
use crate::commands::console::Console;

const DIRECTORY: &str = ".github/workflows";

/// The names have a prefix because an existing project may well have a `nightly.yml`.
const FILES: [(&str, &str); 3] = [
    ("seedbed-pull-request.yml", include_str!("../../../template/workflows/seedbed-pull-request.yml")),
    ("seedbed-nightly.yml", include_str!("../../../template/workflows/seedbed-nightly.yml")),
    ("seedbed-sweep.yml", include_str!("../../../template/sweep.yml")),
];

/// The line of a template that is to name the source of `dst`.
const INSTALL: &str = "install: $INSTALL";

/// `dst new workflows`
#[derive(Debug, Args)]
pub(crate) struct NewWorkflowsArgs {
    /// Let the workflows install Seedbed from this git repository [default: the registry, once Seedbed is published]
    #[arg(long, value_name = "URL")]
    pub git: Option<String>,
}

/// Writes the workflows below the current directory.
///
/// # Errors
///
/// If no scenario here runs programs, the runners would have no source of `dst`, or a file exists or cannot be written.
pub(super) fn run(args: &NewWorkflowsArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    check_scenarios(registry)?;
    let install = format!("install: {}", install_options(args)?);
    let directory = Path::new(DIRECTORY);
    if let Some((name, _)) = FILES.iter().find(|(name, _)| directory.join(name).symlink_metadata().is_ok()) {
        let help = "edit the existing workflows, or remove them to write new ones";
        return Err(BadInput::error(format!("`{DIRECTORY}/{name}` already exists"), help));
    }
    output::prepare_directory(directory)?;
    for (name, template) in FILES {
        Destination::check(&directory.join(name), Kind::Template)?.write(template.replace(INSTALL, &install))?;
        console.print(&format!("wrote {DIRECTORY}/{name}\n"))?;
    }
    console.print(
        "\nonce they are on GitHub, they test each pull request and run a sweep every night\n\
         they install the `packages` of the scenarios; to build a program of your own, set `setup` in the first two\n",
    )?;
    Ok(Exit::Passed)
}

/// Refuses a directory in which an installed `dst` would have nothing to run.
fn check_scenarios(registry: &Registry<'_>) -> Result<()> {
    for path in scenarios::find(&[], Scope::All)? {
        if registry.is_built_in(scenarios::read(&path).map_err(BadScenarios::from)?.system()) {
            return Ok(());
        }
    }
    let title = format!("expected a scenario of programs in `{}`, found only native systems", scenarios::DIRECTORY);
    Err(BadInput::error(title, "a crate that `cargo dst new system` has created has its own workflows"))
}

/// The options of `cargo install` that select the source of `dst`.
fn install_options(args: &NewWorkflowsArgs) -> Result<String> {
    match &args.git {
        Some(url) => system::check_git_url(url).map(|()| format!("--git {url}")),
        None if Harness::is_published() => Ok(format!("--version {}", env!("CARGO_PKG_VERSION"))),
        None => Err(BadInput::error(
            "GitHub's runners cannot install this version of dst, because it is not published",
            "specify a git repository of Seedbed with --git URL",
        )),
    }
}
