//! Executables: where they come from, and the table of those that runs can start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use super::GoCommand;

/// An executable that the nodes of a system run: see `Manifest::executable`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executable {
    name: String,
    source: Source,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Source {
    /// The folder of a Cargo package or workspace, and a binary target.
    Cargo(PathBuf, String),
    /// The folder in which `cargo test` is run, and its flags. The name says which target is meant.
    Tests(PathBuf, Vec<String>),
    /// The `go` command, and the import path of a package.
    GoTests(GoCommand, String),
    /// A name to search for, or a path.
    Installed(PathBuf),
}

/// An executable cannot be built, found or loaded. The text says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ExecutableError(pub(super) String);

/// The executables that the runs of this process can start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executables {
    /// The absolute path of each, by name.
    pub paths: BTreeMap<String, PathBuf>,
    /// The directory at which the relative paths of [mounts](super::Program::mount) begin: the working directory of
    /// the process that has prepared the executables.
    pub directory: PathBuf,
    /// A folder that stands for `/`: executables, libraries and mounted folders are all looked up below it. With copies
    /// of `Report::machine_files` there, a run repeats on another machine.
    pub root: Option<PathBuf>,
    /// The `Report::unread_files` of that run. They have no copies, but programs find
    /// them with these lengths. A run that reads one ends with an error.
    pub unread: Arc<BTreeMap<PathBuf, u64>>,
    /// The `Report::file_times` of that run, which programs see in place of the times of the copies.
    pub modified: Arc<BTreeMap<PathBuf, i64>>,
    /// The files of that run whose paths have symbolic links, each with the file that it leads to.
    pub links: Arc<BTreeMap<PathBuf, PathBuf>>,
    /// The files of that run whose modes let their owner execute them.
    pub runnable: Arc<BTreeSet<PathBuf>>,
}

static PROVIDED: LazyLock<Mutex<Executables>> = LazyLock::new(Mutex::default);

impl Executables {
    /// Those that were provided or prepared so far.
    pub fn provided() -> Executables {
        PROVIDED.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the executables of this process. A run prepares only those that are missing here.
    pub fn provide(self) {
        *PROVIDED.lock().unwrap_or_else(PoisonError::into_inner) = self;
    }
}

impl Executable {
    /// A binary target of the Cargo package or workspace in a folder. It is built in the profile `dev`, with counted
    /// atomics and its own `rustflags`, below the folder `programs` of its target directory.
    pub fn cargo(folder: impl Into<PathBuf>, bin: &str) -> Executable {
        Executable { name: bin.to_owned(), source: Source::Cargo(folder.into(), bin.to_owned()) }
    }

    /// The executable of the [`TestTarget`](super::TestTarget) with this name, as `cargo test` builds it in a folder
    /// with these flags.
    pub fn cargo_test(folder: impl Into<PathBuf>, flags: &[String], name: &str) -> Executable {
        Executable { name: name.to_owned(), source: Source::Tests(folder.into(), flags.to_vec()) }
    }

    /// The tests of a Go package, as `go test` builds them. Its name is the import path.
    pub fn go_test(go: GoCommand, import_path: &str) -> Executable {
        Executable { name: import_path.to_owned(), source: Source::GoTests(go, import_path.to_owned()) }
    }

    /// An executable that exists already: a name in `PATH`, or a path. Its name is that of the file.
    pub fn installed(path: impl Into<PathBuf>) -> Executable {
        let path = path.into();
        Executable { name: file_name(&path), source: Source::Installed(path) }
    }

    /// Gives it another name, such as `v2/server`, to tell it from another release. Signatures have only the last part.
    #[must_use]
    pub fn named(self, name: &str) -> Executable {
        Executable { name: name.to_owned(), ..self }
    }

    /// The name by which [`Program::new`](super::Program::new) starts it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether [`prepare`](Executable::prepare) builds it, which may take minutes.
    pub fn is_built(&self) -> bool {
        !matches!(self.source, Source::Installed(_))
    }

    /// Builds or finds the executable, once in a process, and returns its path without symbolic links. From then on
    /// runs can start it by its name. Call it outside of a run.
    ///
    /// # Errors
    ///
    /// If it does not build, is not installed, or cannot be loaded on this machine.
    pub fn prepare(&self) -> Result<PathBuf, ExecutableError> {
        // Runs on other threads go on meanwhile, and a second thread that wants to build waits.
        static PREPARING: Mutex<()> = Mutex::new(());
        let known = || Executables::provided().paths.remove(&self.name);
        if let Some(path) = known() {
            return Ok(path);
        }
        let _preparing = PREPARING.lock().unwrap_or_else(PoisonError::into_inner);
        let path = known().map_or_else(|| self.locate(), Ok)?;
        let mut provided = PROVIDED.lock().unwrap_or_else(PoisonError::into_inner);
        provided.paths.insert(self.name.clone(), path.clone());
        provided.directory = std::env::current_dir().unwrap_or_default();
        Ok(path)
    }

    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    fn locate(&self) -> Result<PathBuf, ExecutableError> {
        platform::loader::check_platform().map_err(|error| ExecutableError(error.to_string()))?;
        let path = match &self.source {
            Source::Cargo(folder, bin) => super::cargo::build(folder, bin)?,
            Source::Tests(folder, flags) => {
                let found = super::TestTarget::build(folder, flags)?.into_iter().find(|it| it.name == self.name);
                found.ok_or_else(|| ExecutableError(format!("`cargo test` has no target `{}`", self.name)))?.path
            }
            Source::GoTests(go, import_path) => go.build(import_path)?,
            Source::Installed(path) if path.components().count() > 1 => path.clone(),
            Source::Installed(name) => {
                let folders = std::env::var_os("PATH").unwrap_or_default();
                let found = std::env::split_paths(&folders).map(|folder| folder.join(name)).find(|path| path.is_file());
                found.ok_or_else(|| ExecutableError(format!("`{}` is not in PATH: install it", self.name)))?
            }
        };
        // Libraries are searched beside the file itself, not beside a link to it.
        let path = path.canonicalize().unwrap_or(path);
        let program = crate::process::Spawn { path: path.clone(), ..Default::default() };
        crate::binfmt::Invocation::of_program(&program)
            .and_then(|invocation| invocation.linker(&program.root))
            .map_err(|error| ExecutableError(error.to_string()))?;
        Ok(path)
    }

    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    fn locate(&self) -> Result<PathBuf, ExecutableError> {
        let help = "use such a machine, or a container on one";
        Err(ExecutableError(format!("the program `{}` needs Linux with glibc on x86-64: {help}", self.name)))
    }
}

pub(super) fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
