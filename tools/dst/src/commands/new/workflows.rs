//! `dst new workflows`: the workflows of GitHub Actions for a native crate, for scenarios of programs, or for tests.
//!
//! Two *callers* hold the user's settings, so they are written only once. They call a reusable workflow, which holds
//! our code, and which the command therefore updates.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use clap::Args;

use super::system::{self, Harness};
use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::files;
use crate::base::output::{self, Destination, Kind};
use crate::catalog::own_crate;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Scope};
use crate::commands::console::Console;

const DIRECTORY: &str = ".github/workflows";

/// The name and the text of a file.
type Template = (&'static str, &'static str);

const FOR_CRATE: [Template; 2] = [
    ("pull-request.yml", include_str!("../../../template/pull-request.yml")),
    ("nightly.yml", include_str!("../../../template/nightly.yml")),
];
// The other names have a prefix because an existing project may well have a `nightly.yml`.
const FOR_SCENARIOS: [Template; 2] = [
    ("seedbed-pull-request.yml", include_str!("../../../template/workflows/seedbed-pull-request.yml")),
    ("seedbed-nightly.yml", include_str!("../../../template/workflows/seedbed-nightly.yml")),
];
const FOR_TESTS: [Template; 2] = [
    ("seedbed-tests-pull-request.yml", include_str!("../../../template/workflows/seedbed-tests-pull-request.yml")),
    ("seedbed-tests-nightly.yml", include_str!("../../../template/workflows/seedbed-tests-nightly.yml")),
];
/// The workflow that all others call.
const REUSABLE: &str = include_str!("../../../template/sweep.yml");
/// Texts that every version of that workflow has, and that tell it from another file of the same name.
const SIGNS_OF_REUSABLE: [&str; 2] = ["workflow_call:", "dst merge"];

/// The line of a template that is to name the source of `dst`.
const INSTALL: &str = "install: $INSTALL";
/// The place in a template for the arguments of `dst test` that select the tests.
const TESTS: &str = "$TESTS";
/// The option in a template that names the planted bug of the example system.
const CANARY: &str = " --canary first_store.no-write-back";

/// `dst new workflows`
#[derive(Debug, Args)]
pub(crate) struct NewWorkflowsArgs {
    /// The git repository to install Seedbed from [default: the git commit or packages that this program was installed
    /// from; a crate with a native system builds its own dst]
    #[arg(long, value_name = "URL")]
    pub git: Option<String>,
    /// Run the Rust or Go tests with `dst test`, including cluster tests [default: on if there is neither a native
    /// system nor a `scenarios` directory]
    #[arg(long)]
    pub tests: bool,
}

/// What the workflows run.
#[derive(Clone, Copy)]
enum Subject {
    /// The scenarios, with the `dst` of the user's crate.
    Crate,
    /// The scenarios, with an installed `dst`.
    Programs,
    /// The tests that this argument of `dst test` selects.
    Tests(&'static str),
}

impl Subject {
    /// Chooses by the flags, and by the files in the current directory.
    fn of(args: &NewWorkflowsArgs) -> Result<Subject> {
        // Both flags ask for an installed `dst`.
        if !args.tests && args.git.is_none() && is_native_crate() {
            return Ok(Subject::Crate);
        }
        let projects = [("Cargo.toml", "--workspace"), ("go.mod", "./...")];
        match projects.into_iter().find(|(manifest, _)| Path::new(manifest).is_file()) {
            Some((_, all)) if args.tests || !Path::new(scenarios::DIRECTORY).is_dir() => Ok(Subject::Tests(all)),
            None if args.tests => Err(BadInput::error(
                "expected a Cargo.toml or a go.mod in the current directory, found neither",
                "change to the root of the project",
            )),
            _ => Ok(Subject::Programs),
        }
    }

    /// The path of the reusable workflow. The callers for programs and those for tests share one.
    fn reusable(self) -> String {
        match self {
            Subject::Crate => format!("{DIRECTORY}/sweep.yml"),
            Subject::Programs | Subject::Tests(_) => format!("{DIRECTORY}/seedbed-sweep.yml"),
        }
    }

    /// Whether the project has a caller for this subject. The user may have renamed one, and removed the other.
    fn has_caller(self) -> bool {
        let call = format!("./{}", self.reusable());
        let is_caller = |text: String| {
            let sets = |key: &str, value: &str| {
                text.lines().any(|line| line.trim_start().strip_prefix(key).is_some_and(|rest| rest.contains(value)))
            };
            sets("uses:", &call) && sets("command:", "test") == matches!(self, Subject::Tests(_))
        };
        let paths = fs::read_dir(DIRECTORY).into_iter().flatten().flatten().map(|entry| entry.path());
        let workflows = paths.filter(|path| files::has_extension(path, "yml") || files::has_extension(path, "yaml"));
        workflows.filter_map(|path| fs::read_to_string(path).ok()).any(is_caller)
    }

    /// The path and the text of each new caller. Fails if they would have nothing to run, or no source of `dst`.
    fn callers(self, args: &NewWorkflowsArgs, registry: &Registry<'_>) -> Result<[(String, String); 2]> {
        let install = || install_options(args).map(|options| format!("install: {options}"));
        Ok(match self {
            Subject::Crate => {
                scenarios::find(&[], Scope::All)?;
                // The system may have replaced the example, and an installed `dst` cannot ask it for its planted bugs.
                fill(FOR_CRATE, &[(CANARY, "")])
            }
            Subject::Programs => {
                check_scenarios(registry)?;
                fill(FOR_SCENARIOS, &[(INSTALL, &install()?)])
            }
            Subject::Tests(all) => fill(FOR_TESTS, &[(INSTALL, &install()?), (TESTS, all)]),
        })
    }

    /// What the user must know about new callers.
    fn advice(self) -> String {
        let about_setup = match self {
            Subject::Crate => return advice_for_crate(),
            Subject::Programs => "they install the `packages` of the scenarios; to build a program of your own",
            Subject::Tests(_) => "they run `dst test`; to install what the tests need",
        };
        format!(
            "{about_setup}, set `setup` in the first two\n\
             a bundle has your executables and their output, so they upload none until you set `program-bundles`\n"
        )
    }
}

/// The path and the text of each workflow of the crate that `dst new system` writes for this system.
pub(super) fn of_new_crate(system: &str) -> impl Iterator<Item = (String, String)> {
    let callers = fill(FOR_CRATE, &[(CANARY, &format!(" --canary {system}.no-write-back"))]);
    callers.into_iter().chain([(Subject::Crate.reusable(), REUSABLE.to_owned())])
}

/// The path and the text of each template, with its placeholders replaced by their values.
fn fill(templates: [Template; 2], values: &[(&str, &str)]) -> [(String, String); 2] {
    templates.map(|(name, template)| {
        let text = values.iter().fold(template.to_owned(), |text, (place, value)| text.replace(place, value));
        (format!("{DIRECTORY}/{name}"), text)
    })
}

/// Writes the callers below the current directory unless it has one, and brings the reusable workflow up to date.
///
/// # Errors
///
/// If there is nothing to run here, the runners would have no source of `dst`, another file has the name of a workflow,
/// or a file cannot be written.
pub(super) fn run(args: &NewWorkflowsArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    let subject = Subject::of(args)?;
    let callers = if subject.has_caller() { Vec::new() } else { subject.callers(args, registry)?.to_vec() };
    let reusable = subject.reusable();
    let previous = fs::read_to_string(&reusable).unwrap_or_default();
    let is_ours = SIGNS_OF_REUSABLE.iter().all(|sign| previous.contains(sign));
    let mut new_paths = callers.iter().map(|(path, _)| path).chain((!is_ours).then_some(&reusable));
    if let Some(path) = new_paths.find(|path| exists(path)) {
        let title = format!("`{path}` already exists, and is not a workflow of Seedbed");
        return Err(BadInput::error(title, "rename it, and run this command again"));
    }

    output::prepare_directory(Path::new(DIRECTORY))?;
    for (path, text) in &callers {
        write(path, text, console)?;
    }
    if previous == REUSABLE {
        console.print(format!("{reusable} is up to date\n"))?;
    } else {
        if is_ours {
            set_aside(&reusable, console)?;
        }
        write(&reusable, REUSABLE, console)?;
    }

    if callers.is_empty() {
        console.print("the workflows that call it have your settings, and are unchanged\n")?;
    } else {
        let advice = subject.advice();
        console.print(format!(
            "\nonce they are on GitHub, they test each pull request and run a sweep every night\n{advice}"
        ))?;
    }
    Ok(Exit::Passed)
}

fn exists(path: &str) -> bool {
    Path::new(path).symlink_metadata().is_ok()
}

fn write(path: &str, text: &str, console: &Console) -> Result<()> {
    Destination::check(Path::new(path), Kind::Template)?.write(text)?;
    console.print(format!("wrote {path}\n"))
}

/// Gives a workflow an unused name that GitHub ignores. Nothing tells the user's edits in it from an earlier version.
fn set_aside(path: &str, console: &Console) -> Result<()> {
    let mut backup = format!("{path}.old");
    while exists(&backup) {
        backup += ".old";
    }
    fs::rename(path, &backup).with_context(|| format!("cannot move `{path}` to `{backup}`"))?;
    let advice = "repeat any edits of yours in the new one, and then remove it";
    console.print(format!("kept the previous file as {backup}; {advice}\n"))
}

/// Whether the current directory is the root of a crate or a workspace that builds a `dst` of its own.
fn is_native_crate() -> bool {
    Path::new("Cargo.toml").is_file() && (own_crate::name().is_some() || has_alias("dst"))
}

/// Whether Cargo's configuration in the current directory defines an alias.
fn has_alias(name: &str) -> bool {
    let config = fs::read_to_string(".cargo/config.toml").ok().and_then(|text| text.parse::<toml::Table>().ok());
    config.is_some_and(|config| config.get("alias").and_then(|aliases| aliases.get(name)).is_some())
}

fn advice_for_crate() -> String {
    let mut advice = "commit Cargo.lock; the runners cannot use a copy of Seedbed outside the repository\n".to_owned();
    if !has_alias("dst-release") {
        advice += "they build the crate with an alias, so add it to .cargo/config.toml, with `--bin NAME` if needed:\n  \
                   [alias]\n  \
                   dst-release = \"run --release --\"\n";
    }
    advice
}

/// Refuses a directory in which an installed `dst` would have nothing to run.
fn check_scenarios(registry: &Registry<'_>) -> Result<()> {
    for path in scenarios::find(&[], Scope::All)? {
        if registry.is_built_in(scenarios::read(&path).map_err(BadScenarios::from)?.system()) {
            return Ok(());
        }
    }
    let title = format!("expected a scenario of programs in `{}`, found only native systems", scenarios::DIRECTORY);
    Err(BadInput::error(title, "for a native system, run this command in the root of its crate, without --git"))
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
