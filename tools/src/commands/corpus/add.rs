//! `dst corpus add`: entries are made from runs, never by hand.

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use clap::Args;
use owo_colors::OwoColorize;
use sim::Report;

use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::files::{Destination, Written};
use crate::base::stop::Stop;
use crate::base::text;
use crate::commands::console::Console;
use crate::commands::flags::Planted;
use crate::runner::corpus;
use crate::runner::corpus::check::{self, Status};
use crate::runner::registry::Registry;
use crate::runner::scenarios;
use crate::runner::target::Target;
use crate::runner::worker::limits::Limits;
use crate::runner::worker::runners::Runners;
use crate::runner::worker::{self, Run, Workers, death};

/// `dst corpus add`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct AddArgs {
    /// The scenario file
    #[arg(value_name = "SCENARIO", required_unless_present = "refresh")]
    pub scenario: Option<PathBuf>,
    /// The seed
    #[arg(value_name = "SEED", required_unless_present = "refresh")]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub planted: Planted,
    /// The reason for keeping the entry
    #[arg(long, value_name = "TEXT")]
    pub note: Option<String>,
    /// The name of the entry's file, without `.toml` [default: from system, scenario, seed and planted bugs]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// The folder of the corpus
    #[arg(long, value_name = "FOLDER", default_value = corpus::FOLDER)]
    pub into: PathBuf,
    /// Replace an entry of the same name
    #[arg(long)]
    pub force: bool,
    /// Update the digests of drifted entries; their expectations must still hold
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = ["scenario", "seed", "planted", "note", "name", "force"])]
    pub refresh: Vec<PathBuf>,
}

const EXAMPLES: &str = "\
Examples:
  # a run that once failed and must hold from now on
  cargo dst corpus add scenarios/kv/crash.toml 17 --note \"lost a write until the log was synced\"
  # a run that shows a planted bug
  cargo dst corpus add scenarios/kv/crash.toml 28 --planted rsm.executes-again
  # after an intended change of behaviour
  cargo dst corpus add --refresh seeds/primary-backup-new-backup-776.toml";

/// Makes the run, and records its outcome.
pub(crate) fn run(args: &AddArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let (Some(scenario), Some(seed)) = (&args.scenario, args.seed) else {
        return Err(BadInput::error("no run given", "name a scenario and a seed"));
    };
    registry.check_planted(&args.planted.names)?;
    let scenario = from_here(scenario);
    let loaded = scenarios::load_one(&scenario, registry).map_err(BadScenarios::from)?;
    if loaded.frozen.is_some() {
        let title = format!("`{}` is one frozen run, which has no seeds", scenario.display());
        return Err(BadInput::error(title, "add the scenario that it was frozen from"));
    }
    loaded.entry.check_planted(&args.planted.names)?;
    let mut planted = args.planted.names.clone();
    planted.sort_unstable();
    planted.dedup();
    let name = match &args.name {
        Some(name) => plain(name)?,
        None => default_name(&loaded.entry.description.name, &scenario, seed, &planted),
    };
    let file = args.into.join(format!("{name}.toml"));
    if file.exists() && !args.force {
        return Err(taken(&file));
    }
    if args.into == Path::new(corpus::FOLDER) {
        fs::create_dir_all(&args.into).with_context(|| format!("cannot make the folder `{}`", corpus::FOLDER))?;
    }
    let place = Destination::check(&file)?;
    let target = Target { loaded, planted };
    let (tasks, stop) = ([target.task()], Stop::default());
    let runners = Runners::new(workers, &tasks, Limits::default(), Arc::new(console.clone()))?;
    let mut runner = runners.runner(&stop);
    let path = file.display().to_string();
    let report = worker::report(&mut *runner, Run { scenario: 0, seed })?;
    let ending = check::ending(&report);
    if death::is_death(&report) {
        let title = format!("the run ends with {ending}, and has no digest");
        return Err(BadInput::error(title, "add it once it finishes normally"));
    }
    let text = write(args, &scenario, &target, &report);
    if place.write(&text, args.force)? == Written::Taken {
        return Err(taken(&file));
    }
    let replay = format!("cargo dst replay {}", text::quoted(&path));
    console.print(&format!("added {path}: {ending}\n{}\n", replay.cyan()))?;
    Ok(Exit::Passed)
}

/// Records the current digests of entries that have drifted.
pub(crate) fn refresh(files: &[PathBuf], registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let mut exit = Exit::Passed;
    for entry in corpus::load(&corpus::find(files)?)? {
        let target = entry.ready(registry).map_err(|unready| BadScenarios::from(unready.into_error()))?;
        let (tasks, stop) = ([target.task()], Stop::default());
        let runners = Runners::new(workers, &tasks, Limits::default(), Arc::new(console.clone()))?;
        let checked = check::run(&entry, 0, &mut *runners.runner(&stop))?;
        let word = match (checked.status, &checked.report, &entry.digests) {
            (Status::Drifted, Some(report), Some(digests)) => {
                // Only the digests are replaced, which preserves comments. The later span comes first, so the earlier
                // span stays valid.
                let mut text = entry.source().to_owned();
                let mut places = [(digests.digest.span(), &report.digest), (digests.world.span(), &report.world)];
                places.sort_by_key(|(span, _)| std::cmp::Reverse(span.start));
                for (span, value) in places {
                    text.replace_range(span, &quoted(value));
                }
                Destination::check(Path::new(&entry.path))?.write(&text, true)?;
                "refreshed".yellow().bold().to_string()
            }
            (Status::Broken, ..) => {
                exit = Exit::BugFound;
                "BROKEN".red().bold().to_string()
            }
            (Status::Unknown, ..) => {
                exit = Exit::BugFound;
                "UNKNOWN".yellow().bold().to_string()
            }
            _ => "unchanged".to_owned(),
        };
        console.print(&format!("{word}  {}  {}\n", entry.path, checked.what))?;
    }
    Ok(exit)
}

/// The path relative to the current folder, because other machines read the entry too.
fn from_here(path: &Path) -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    let path = path.strip_prefix(&here).unwrap_or(path);
    path.strip_prefix(".").ok().filter(|rest| !rest.as_os_str().is_empty()).unwrap_or(path).to_owned()
}

fn taken(file: &Path) -> anyhow::Error {
    BadInput::error(format!("`{}` already exists", file.display()), "choose another --name, or replace it with --force")
}

/// A name of a file in the folder, and not of one elsewhere.
fn plain(name: &str) -> Result<String> {
    let name = name.strip_suffix(".toml").unwrap_or(name);
    if name.is_empty() || name.starts_with('.') || name.contains(['/', '\\']) {
        return Err(BadInput::error(
            format!("`{name}` is not a valid name for an entry"),
            "give a name such as lost-write",
        ));
    }
    Ok(name.to_owned())
}

/// A name for the entry, in letters, digits and dashes.
fn default_name(system: &str, scenario: &Path, seed: u64, planted: &[String]) -> String {
    let stem = scenario.file_stem().unwrap_or_default().to_string_lossy();
    let mut name = format!("{system}-{stem}-{seed}");
    planted.iter().for_each(|bug| name += &format!("-{bug}"));
    name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-")
}

/// The text of an entry.
fn write(args: &AddArgs, scenario: &Path, target: &Target<'_>, report: &Report) -> String {
    let mut text = String::new();
    let mut row = |key: &str, value: &str| {
        let _ = writeln!(text, "{key} = {value}");
    };
    if let Some(note) = &args.note {
        row("note", &quoted(note));
    }
    row("scenario", &quoted(&scenario.display().to_string()));
    // By hand, because a serializer of TOML refuses seeds that do not fit into 63 bits.
    row("seed", &report.seed.to_string());
    let names: Vec<String> = target.planted.iter().map(|name| quoted(name)).collect();
    row("planted", &format!("[{}]", names.join(", ")));
    row("expect", &quoted(check::ending(report)));
    if target.loaded.entry.description.executables.is_empty() {
        row("digest", &quoted(&report.digest));
        row("world", &quoted(&report.world));
    }
    text
}

/// A string as TOML.
fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_says_what_the_entry_is_about() {
        let planted = ["kv.stale-read".to_owned()];
        let path = Path::new("scenarios/kv/crash.toml");
        assert_eq!(default_name("my_kv", path, 17, &[]), "my-kv-crash-17");
        assert_eq!(default_name("my_kv", path, 17, &planted), "my-kv-crash-17-kv-stale-read");
    }

    #[test]
    fn a_name_stays_in_its_folder() {
        assert_eq!(plain("lost-write").unwrap(), "lost-write");
        assert_eq!(plain("lost-write.toml").unwrap(), "lost-write");
        for name in ["", "../x", "a/b", ".hidden", "/etc/x"] {
            assert!(plain(name).is_err(), "{name}");
        }
    }
}
