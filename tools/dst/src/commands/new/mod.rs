//! `dst new`: creates a scenario, a copy of a preset, a crate with a native system, or workflows for GitHub Actions.

mod origin;
mod scenario;
mod system;
mod workflows;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use seedbed::scenario::suggest;

use self::system::{Harness, Workspace};
use crate::base::command_line::{CommandLine, DST};
use crate::base::exit::{BadInput, Exit};
use crate::base::lines::Lines;
use crate::base::output::{self, Destination, Kind};
use crate::base::{files, text};
use crate::catalog::presets::{self, presets};
use crate::catalog::programs::{self, MAELSTROM, PROGRAMS};
use crate::catalog::registry::{Entry, Registry};
use crate::catalog::{omitted, scenarios};
use crate::commands::console::Console;
use crate::commands::import::{Import, ServerArgs, SuiteArgs};
use crate::commands::kind;
use crate::exec::worker::Workers;

/// `dst new`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct NewArgs {
    /// What to create
    #[command(subcommand)]
    pub what: NewWhat,
}

/// The kinds of files that `dst new` writes.
#[derive(Debug, Subcommand)]
pub(crate) enum NewWhat {
    /// Create a ready-to-run scenario in scenarios/SYSTEM/NAME.toml
    #[command(after_help = EXAMPLES)]
    Scenario(NewScenarioArgs),
    /// Copy a preset and its client programs to presets/PRESET, where you can read or edit them
    #[command(after_help = EXAMPLES)]
    Preset {
        /// The preset name, as for `new scenario`
        #[arg(value_name = "PRESET")]
        name: String,
    },
    /// Create a Rust crate with a small native system, scenarios, a planted bug and GitHub workflows
    #[command(after_help = EXAMPLES)]
    System(NewSystemArgs),
    /// Create or update GitHub Actions workflows that run scenarios or tests on pull requests and every night
    #[command(after_help = EXAMPLES)]
    Workflows(workflows::NewWorkflowsArgs),
}

/// `dst new system`
#[derive(Debug, Args)]
pub(crate) struct NewSystemArgs {
    /// The name for both crate and system
    #[arg(value_name = "NAME")]
    pub name: String,
    /// Create the crate in DIR [default: ./NAME; in a clone of Seedbed, systems/mine/NAME, where it reuses the clone's
    /// build]
    #[arg(long = "into", value_name = "DIR")]
    pub directory: Option<PathBuf>,
    /// Depend on the Seedbed clone in DIR [default: the clone that contains the working directory, or else the clone,
    /// git commit or packages that this program was installed from]
    #[arg(long, value_name = "DIR")]
    pub source: Option<PathBuf>,
    /// Depend on Seedbed in this git repository instead of a local directory, so that other machines can build the
    /// crate
    #[arg(long, value_name = "URL", conflicts_with = "source")]
    pub git: Option<String>,
}

/// `dst new scenario`
#[derive(Debug, Args)]
pub(crate) struct NewScenarioArgs {
    #[arg(value_name = "SYSTEM", help = system_help())]
    pub system: String,
    /// The scenario file name, without `.toml`
    #[arg(value_name = "NAME")]
    pub name: String,
    /// For a native system, write a scenario with one fault and commented examples of others. By default you get a
    /// swarm, where each seed picks settings and faults that the system tolerates
    #[arg(long, conflicts_with = "command")]
    pub no_swarm: bool,
    /// The server, if the scenario is to name its programs.
    #[command(flatten)]
    pub server: ServerArgs,
    /// The service of the tests, if the scenario is imported.
    #[command(flatten)]
    pub suite: SuiteArgs,
}

fn system_help() -> String {
    let presets = presets().names().collect::<Vec<_>>().join(", ");
    format!(
        "A preset for an installed server ({presets}), `programs` for any other server, a Compose file, or a native \
         system that `cargo dst list` shows"
    )
}

const EXAMPLES: &str = "\
Examples:
  # write scenarios/etcd/cluster.toml, which tests an installed etcd as a cluster, with clients and faults
  cargo dst new scenario etcd cluster

  # copy the preset to presets/etcd, so scenarios can extend your copy
  cargo dst new preset etcd

  # write scenarios/programs/cache.toml, which tests any unmodified server under crashes and partitions
  cargo dst new scenario programs cache --port 6379 --client redis -- redis-server --protected-mode no

  # write scenarios/programs/shop.toml, which runs `npm test` on this host against the Compose services
  cargo dst new scenario compose.yaml shop -- npm test

  # run these scenarios on GitHub Actions; use the URL you got Seedbed from
  cargo dst new workflows --git https://example.com/seedbed.git

  # start your own Rust protocol in the crate my_store; in a clone, it builds in seconds
  cargo dst new system my_store

  # create a crate that GitHub Actions can build; use the URL you cloned Seedbed from
  cargo dst new system my_store --into ../my_store --git https://example.com/seedbed.git

  # write, check and run a swarm for the example system kv
  cargo dst new scenario kv slow-leader
  cargo dst check scenarios/kv/slow-leader.toml
  cargo dst replay scenarios/kv/slow-leader.toml 1";

/// Writes a new scenario, copy of a preset, system or set of workflows.
///
/// # Errors
///
/// If the files cannot be generated or written, or exist already.
pub(crate) fn run(args: &NewArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    match &args.what {
        NewWhat::Scenario(args) => write_scenario(args, registry, console, workers),
        NewWhat::Preset { name } => write_preset(name, console),
        NewWhat::System(args) => write_system(args, console),
        NewWhat::Workflows(args) => workflows::run(args, registry, console),
    }
}

/// What the argument SYSTEM of `dst new scenario` names.
#[derive(Clone, Copy)]
enum Template<'a> {
    Native(&'a Entry<'a>),
    Preset,
    ComposeFile,
    /// The system `programs`, with a server that the command line describes.
    Command,
}

/// Interprets the argument SYSTEM. A native system takes precedence over a preset of the same name.
fn find_template<'a>(system: &str, registry: &'a Registry<'_>) -> Result<Template<'a>> {
    omitted::prefer(system)?;
    if let Some(entry) = registry.get(system) {
        Ok(Template::Native(entry))
    } else if presets().names().any(|name| name == system) {
        Ok(Template::Preset)
    } else if ["yaml", "yml", "json"].iter().any(|extension| files::has_extension(system.as_ref(), extension)) {
        Ok(Template::ComposeFile)
    } else if system == PROGRAMS {
        Ok(Template::Command)
    } else if system == MAELSTROM {
        let help = format!("`{DST} maelstrom --output FILE` generates a scenario from Maelstrom's options");
        Err(BadInput::error("the system `maelstrom` has no scenario template", help))
    } else {
        let known = registry.names_on_demand().chain([PROGRAMS]).chain(presets().names().map(|name| name as &str));
        let help = omitted::help_for(system).unwrap_or_else(|| suggest(system, "systems and presets", known));
        Err(BadInput::error(format!("unknown system `{system}`"), help))
    }
}

/// Rejects the flags that do not apply to a template.
fn check_flags(args: &NewScenarioArgs, template: Template<'_>) -> Result<()> {
    if args.no_swarm && matches!(template, Template::Preset | Template::ComposeFile) {
        return Err(BadInput::error("a preset or an import already defines its faults", "remove --no-swarm"));
    }

    let has_service = args.suite.service().is_some();
    if has_service && !matches!(template, Template::ComposeFile) {
        let help = "name a Compose file, or remove --service and --exec";
        return Err(BadInput::error(format!("`{}` has no services", args.system), help));
    }

    let takes_command = matches!(template, Template::ComposeFile | Template::Command);
    if !takes_command && !args.server.command.is_empty() {
        let help = "to test your own server, use the system `programs`";
        return Err(BadInput::error(format!("`{}` does not take a command", args.system), help));
    }

    match (template, args.server.port) {
        (Template::ComposeFile, Some(_)) => Err(BadInput::error("a Compose file has its own ports", "remove --port")),
        (Template::Command, None) if !args.server.command.is_empty() => {
            Err(BadInput::error("expected the port of the server, found none", "add --port before the command"))
        }
        _ => Ok(()),
    }
}

/// Validates the name of the new scenario, and returns the path of its file.
fn scenario_path(args: &NewScenarioArgs, template: Template<'_>) -> Result<PathBuf> {
    let name = args.name.strip_suffix(".toml").unwrap_or(&args.name);
    let is_plain = |c: char| c.is_alphanumeric() || "-_.+".contains(c);
    if name.is_empty() || name.starts_with(['.', '-']) || !name.chars().all(is_plain) {
        let help = "use letters, digits, `-` and `_`, as in slow-leader; the file is scenarios/SYSTEM/NAME.toml";
        return Err(BadInput::error(format!("{:?} is not a valid scenario name", args.name), help));
    }
    let system = if matches!(template, Template::ComposeFile) { PROGRAMS } else { args.system.as_str() };
    Ok(scenarios::path_of(system, name))
}

fn write_scenario(
    args: &NewScenarioArgs,
    registry: &Registry<'_>,
    console: &Console,
    workers: Workers,
) -> Result<Exit> {
    let template = find_template(&args.system, registry)?;
    check_flags(args, template)?;
    let file = scenario_path(args, template)?;

    let import = |source: Import<'_>| {
        programs::require("this scenario")?;
        let context = kind::Context { registry, console, workers };
        kind::all().find_map(|kind| kind.import(source, context)).expect("each source has a kind")
    };
    let text = match template {
        Template::Native(entry) if args.no_swarm => scenario::crashes(entry)?.to_string(),
        Template::Native(entry) => scenario::swarm(entry)?.to_string(),
        Template::Preset => import(Import::Preset(&args.system))?,
        Template::ComposeFile => {
            import(Import::Compose { file: args.system.as_ref(), suite: &args.suite, command: &args.server.command })?
        }
        Template::Command => import(Import::Server(&args.server))?,
    };
    output::prepare_directory(files::directory(&file))?;
    Destination::check(&file, Kind::Template)?.write(text)?;

    let path = text::quoted(&file.display().to_string());
    // The sweep of an application ends by itself.
    let extent = (!matches!(template, Template::ComposeFile)).then_some("2m");
    let check = CommandLine::new("check", &file);
    let replay = check.with_subcommand("replay").word(1);
    let sweep = check.with_subcommand("sweep").flags("--for", extent);
    let mut text = Lines::from(format!("wrote {path}\n\nedit it, then:\n"));
    text.extend([check, replay, sweep].map(|command| Lines::from("  ") + command + "\n"));
    console.print(text)?;
    Ok(Exit::Passed)
}

fn write_preset(name: &str, console: &Console) -> Result<Exit> {
    if presets().names().all(|known| known != name) {
        let help = suggest(name, "presets", presets().names().map(|name| name as &str));
        return Err(BadInput::error(format!("unknown preset `{name}`"), help));
    }
    write_directory(&Path::new("presets").join(name), presets::files(name)?)?;
    let file = format!("presets/{name}/{name}.toml");
    let sweep = CommandLine::new("sweep", &file).flag("--for", "2m");
    let text = Lines::from(format!("wrote presets/{name}\n\nedit it, then:\n  ")) + sweep;
    console.print(
        text + format!("\na scenario in scenarios/{name} can build on it with:\n  extends = \"../../{file}\"\n"),
    )?;
    Ok(Exit::Passed)
}

fn write_system(args: &NewSystemArgs, console: &Console) -> Result<Exit> {
    let NewSystemArgs { name, directory, .. } = args;
    if !system::is_name(name) {
        let help = "the name is also used for the crate, so use lower-case letters, digits and `_`, as in my_store, \
                    and avoid reserved words";
        return Err(BadInput::error(format!("{name:?} is not a valid system name"), help));
    }
    let harness = find_harness(args)?;
    let place = directory.clone().unwrap_or_else(|| harness.default_place(name));
    let workspace = Workspace::of(&place);
    let shown = place.display().to_string();
    let mut contents = Vec::new();
    for (file, text) in system::crate_files(name, &harness, workspace).chain(workflows::of_new_crate(name)) {
        contents.push((PathBuf::from(file), text.into_bytes()));
    }
    if let Some(lock) = harness.lock_file() {
        contents.push((PathBuf::from("Cargo.lock"), lock));
    }
    write_directory(&place, contents)?;

    let directory = text::quoted(&shown);
    let remarks = match (workspace, harness) {
        (Workspace::Clone, _) => {
            "the crate shares the build of this clone; to make it a project of its own, move its directory".to_owned()
        }
        (Workspace::Own, Harness::Directory(source)) => format!(
            "the first build takes minutes; a crate that you create from within {} reuses the build there\n\
             the files in .github/workflows cannot use a local copy of Seedbed; README.md explains the alternatives",
            text::quoted(&source)
        ),
        (Workspace::Own, Harness::Git { .. } | Harness::Registry) => {
            "the files in .github/workflows run for each pull request and every night, once the crate is on GitHub"
                .to_owned()
        }
    };
    // Inside the new crate the command is always Cargo's alias, because only that build has the new system.
    console.print_unwrapped(&format!(
        "wrote {directory}\n\n\
         the crate is ready to run, and has a planted bug to find:\n  \
         cd {directory}\n  \
         cargo dst sweep --seeds 200\n  \
         cargo dst sweep --seeds 20 --planted {name}.no-write-back\n\n\
         then replace the store in src with your own system\n\
         {remarks}\n"
    ))?;
    Ok(Exit::Passed)
}

/// Writes a new directory under a temporary name and then renames it, so that it appears completely or not at all.
fn write_directory(place: &Path, contents: impl IntoIterator<Item = (PathBuf, Vec<u8>)>) -> Result<()> {
    let cannot = || format!("cannot write `{}`", place.display());
    if place.symlink_metadata().is_ok() {
        let help = "move or remove it first";
        return Err(BadInput::error(format!("`{}` already exists", place.display()), help));
    }
    output::prepare_directory(files::directory(place))?;
    let new = tempfile::Builder::new().prefix(".dst-").tempdir_in(files::directory(place)).with_context(cannot)?;
    let directory = new.path().join("new");
    for (file, text) in contents {
        let file = directory.join(file);
        fs::create_dir_all(files::directory(&file)).and_then(|()| fs::write(&file, text)).with_context(cannot)?;
    }
    fs::rename(&directory, place).with_context(cannot)
}

/// Decides from where a new crate gets Seedbed.
fn find_harness(args: &NewSystemArgs) -> Result<Harness> {
    if let Some(url) = &args.git {
        system::check_git_url(url)?;
        return Ok(Harness::Git { url: url.clone(), commit: None });
    }
    let Some(directory) = &args.source else {
        let help = "specify a clone of Seedbed with --source DIR, or its repository with --git URL";
        return Harness::of_this_program().ok_or_else(|| BadInput::error("cannot find the source of Seedbed", help));
    };
    Harness::in_directory(directory).ok_or_else(|| {
        let help = "set --source to the root of a clone of Seedbed";
        let found = directory.display();
        BadInput::error(
            format!("expected the source of Seedbed in `{found}`, but it has no sim/seedbed/Cargo.toml"),
            help,
        )
    })
}
