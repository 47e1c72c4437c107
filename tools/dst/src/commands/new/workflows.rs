//! `dst new workflows`: the workflows of GitHub Actions for scenarios of programs, or for existing tests.
//!
//! They call the same reusable workflow as those of a new crate, but let it install `dst` instead of building a crate.

use std::fs;
use std::path::Path;

use anyhow::Result;
use clap::Args;

use super::system::{self, Harness};
use crate::base::command_line::DST;
use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::output::{self, Destination, Kind};
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Scope};
use crate::commands::console::Console;

const DIRECTORY: &str = ".github/workflows";

/// The name and the text of a file. The names have a prefix because an existing project may well have a `nightly.yml`.
type Template = (&'static str, &'static str);

const FOR_SCENARIOS: [Template; 2] = [
    ("seedbed-pull-request.yml", include_str!("../../../template/workflows/seedbed-pull-request.yml")),
    ("seedbed-nightly.yml", include_str!("../../../template/workflows/seedbed-nightly.yml")),
];
const FOR_TESTS: [Template; 2] = [
    ("seedbed-tests-pull-request.yml", include_str!("../../../template/workflows/seedbed-tests-pull-request.yml")),
    ("seedbed-tests-nightly.yml", include_str!("../../../template/workflows/seedbed-tests-nightly.yml")),
];
/// The workflow that all others call.
const REUSABLE: Template = ("seedbed-sweep.yml", include_str!("../../../template/sweep.yml"));

/// The line of a template that is to name the source of `dst`.
const INSTALL: &str = "install: $INSTALL";
/// The place in a template for the arguments of `dst test` that select the tests.
const TESTS: &str = "$TESTS";

/// `dst new workflows`
#[derive(Debug, Args)]
pub(crate) struct NewWorkflowsArgs {
    /// The git repository to install Seedbed from [default: the git commit or packages that this program was installed
    /// from]
    #[arg(long, value_name = "URL")]
    pub git: Option<String>,
    /// Run the Rust or Go tests with `dst test`, including cluster tests [default: on if there is no `scenarios`
    /// directory]
    #[arg(long)]
    pub tests: bool,
}

/// Writes the workflows below the current directory.
///
/// # Errors
///
/// If there is nothing to run here, the runners would have no source of `dst`, or a file exists or cannot be written.
pub(super) fn run(args: &NewWorkflowsArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    let tests = select_tests(args)?;
    let (callers, about_setup) = match tests {
        Some(_) => (FOR_TESTS, "they run `dst test`; to install what the tests need"),
        None => {
            check_scenarios(registry)?;
            (FOR_SCENARIOS, "they install the `packages` of the scenarios; to build a program of your own")
        }
    };
    let install = format!("install: {}", install_options(args)?);

    // The workflows for scenarios and those for tests share one file.
    let directory = Path::new(DIRECTORY);
    let is_missing = |(name, text): &Template| !fs::read_to_string(directory.join(name)).is_ok_and(|it| it == *text);
    let files = Vec::from_iter(callers.into_iter().chain(Some(REUSABLE).filter(is_missing)));
    if let Some((name, _)) = files.iter().find(|(name, _)| directory.join(name).symlink_metadata().is_ok()) {
        let help = "edit the existing workflows, or remove them to write new ones";
        return Err(BadInput::error(format!("`{DIRECTORY}/{name}` already exists"), help));
    }

    output::prepare_directory(directory)?;
    for (name, template) in files {
        let text = template.replace(INSTALL, &install).replace(TESTS, tests.unwrap_or_default());
        Destination::check(&directory.join(name), Kind::Template)?.write(text)?;
        console.print(format!("wrote {DIRECTORY}/{name}\n"))?;
    }
    console.print(format!(
        "\nonce they are on GitHub, they test each pull request and run a sweep every night\n\
         {about_setup}, set `setup` in the first two\n\
         a bundle has your executables and their output, so they upload none until you set `program-bundles`\n",
    ))?;
    Ok(Exit::Passed)
}

/// Returns the argument of `dst test` that selects all tests, or `None` if the workflows are to run scenarios.
fn select_tests(args: &NewWorkflowsArgs) -> Result<Option<&'static str>> {
    let projects = [("Cargo.toml", "--workspace"), ("go.mod", "./...")];
    match projects.into_iter().find(|(manifest, _)| Path::new(manifest).is_file()) {
        Some((_, all)) if args.tests || !Path::new(scenarios::DIRECTORY).is_dir() => Ok(Some(all)),
        None if args.tests => Err(BadInput::error(
            "expected a Cargo.toml or a go.mod in the current directory, found neither",
            "change to the root of the project",
        )),
        _ => Ok(None),
    }
}

/// Refuses a directory in which an installed `dst` would have nothing to run.
fn check_scenarios(registry: &Registry<'_>) -> Result<()> {
    for path in scenarios::find(&[], Scope::All)? {
        if registry.is_built_in(scenarios::read(&path).map_err(BadScenarios::from)?.system()) {
            return Ok(());
        }
    }
    let title = format!("expected a scenario of programs in `{}`, found only native systems", scenarios::DIRECTORY);
    Err(BadInput::error(title, format!("a crate created by `{DST} new system` has its own workflows")))
}

/// The options of `cargo install` that select the source of `dst`.
fn install_options(args: &NewWorkflowsArgs) -> Result<String> {
    if let Some(url) = &args.git {
        return system::check_git_url(url).map(|()| format!("--git {url}"));
    }
    // The runners do not have the directories of this host.
    let remote = Harness::of_installation().filter(|source| !matches!(source, Harness::Directory(_)));
    match remote.or_else(Harness::published) {
        Some(Harness::Git { url, commit: Some(commit) }) => Ok(format!("--git {url} --rev {commit}")),
        Some(Harness::Registry) => Ok(format!("--version {}", env!("CARGO_PKG_VERSION"))),
        _ => Err(BadInput::error(
            "GitHub's runners cannot install this version of dst, because it is not published",
            "specify a git repository of Seedbed with --git URL",
        )),
    }
}
