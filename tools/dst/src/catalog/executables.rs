//! Builds or finds the executables that systems declare. A command does this once, and passes the paths to its workers.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use seedbed::DynSystem;
use seedbed::host::{DynExecutable, Executables};
use seedbed::system::Description;
use serde::{Deserialize, Serialize};

use crate::base::exit::BadInput;
use crate::base::observer::Observer;
use crate::catalog::hash::hash_of;
use crate::catalog::inputs::pinned;

/// What to do if this host cannot run programs.
pub(crate) const SUPPORTED_HOSTS: &str = "see \"Supported hosts\" in the book";

/// One build of an executable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Built {
    pub path: PathBuf,
    /// As [`hash_of`].
    pub hash: String,
}

/// Builds or finds those executables of these systems that this process does not have yet. Returns the paths of all.
///
/// # Errors
///
/// If one cannot be built, found or loaded, two have the same name, or a mount does not exist.
pub(crate) fn prepare<'a>(
    systems: impl IntoIterator<Item = &'a dyn DynSystem>,
    observer: &dyn Observer,
) -> Result<BTreeMap<String, PathBuf>> {
    let mut systems: Vec<_> = systems.into_iter().collect();
    systems.dedup_by(|one, other| std::ptr::eq(*one, *other));
    let systems: Vec<Description> = systems.iter().map(|system| system.description()).collect();
    let mut declared: BTreeMap<String, (&dyn DynExecutable, &Description)> = BTreeMap::new();
    for system in &systems {
        check_host(system)?;
        for executable in &system.executables {
            let name = executable.name().to_owned();
            let (first, first_system) = declared.entry(name.clone()).or_insert((&**executable, system));
            if *first != &**executable {
                let title = format!(
                    "`{}` and `{}` declare different executables named `{name}`",
                    first_system.name, system.name
                );
                return Err(BadInput::error(title, "rename one of them"));
            }
        }
    }

    let known = Executables::provided().paths;
    let to_build =
        declared.iter().filter(|(name, (executable, _))| executable.is_built() && !known.contains_key(*name));
    let to_build: Vec<&str> = to_build.map(|(name, _)| name.as_str()).collect();
    if !to_build.is_empty() {
        observer.say(&format!("building {}\n", to_build.join(", ")));
    }

    let mut paths = BTreeMap::new();
    for (name, (executable, system)) in declared {
        let path = executable.prepare().map_err(|error| {
            let help = help_to_install(system).unwrap_or(format!("`{}` declares this executable", system.name));
            BadInput::error(error.to_string(), help)
        })?;
        paths.insert(name, path);
    }

    match systems.iter().find_map(missing_mount) {
        Some(MissingMount { title, help, .. }) => Err(BadInput::error(title, help)),
        None => Ok(paths),
    }
}

/// Fails if a system has programs, and this host cannot run any.
fn check_host(system: &Description) -> Result<()> {
    let Some(executable) = system.executables.first() else { return Ok(()) };
    executable.runtime().check_host().map_err(|error| BadInput::error(error.to_string(), SUPPORTED_HOSTS))
}

/// A mount that this host does not have, and the texts of the error.
pub(crate) struct MissingMount<'a> {
    pub path: &'a Path,
    pub title: String,
    pub help: String,
}

/// The first mount of a system that the runs of this process would not find.
pub(crate) fn missing_mount(system: &Description) -> Option<MissingMount<'_>> {
    // A saved run and a shard have their own copies.
    if Executables::provided().copies.is_some() {
        return None;
    }
    let mut unpinned = system.mounts.iter().filter(|path| !pinned::exists(path));
    let (path, error) = unpinned.find_map(|path| Some((path, fs::metadata(path).err()?)))?;
    let help = "specify a file or directory on the host; relative paths start at the working directory";
    let help = help_to_install(system).unwrap_or(help.to_owned());
    Some(MissingMount { path, title: format!("cannot mount `{}`: {error}", path.display()), help })
}

/// What to do about a missing executable or mount, if the system names its packages.
pub(crate) fn help_to_install(system: &Description) -> Option<String> {
    (!system.packages.is_empty())
        .then(|| format!("install the packages of the scenario: {}", system.packages.join(" ")))
}

/// Hashes each executable, so that it can be distinguished from other builds.
///
/// # Errors
///
/// If one cannot be read.
pub fn identify(paths: BTreeMap<String, PathBuf>) -> Result<BTreeMap<String, Built>> {
    let identify = |(name, path): (String, PathBuf)| {
        let hash = hash_of(&path).with_context(|| format!("cannot read `{}`", path.display()))?;
        Ok((name, Built { path, hash }))
    };
    paths.into_iter().map(identify).collect()
}

/// Reuses the executables that another process has built, so that they need not be built again. An executable that is
/// missing on this host, or has a different hash, is left out.
pub(crate) fn adopt(built: &BTreeMap<String, Built>) {
    for (name, built) in built {
        if hash_of(&built.path).is_ok_and(|hash| hash == built.hash) {
            Executables::add(name, &built.path);
        }
    }
}
