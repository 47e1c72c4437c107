//! The executables that a system declares. Each is built with Cargo or Go, or is found on the host, before any run.
//!
//! An executable also gives the harness its access to this crate, through the traits [`DynExecutable`] and [`Runtime`].

use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};

use seedbed_core::programs::{CodeMap, DynExecutable, ExecutableError, Executables, Runtime, UserStreams};
use serde::{Deserialize, Serialize};
use toolchains::build::{BuildOptions, GoCommand, TestTarget, build_binary};

use crate::binfmt::watched_functions;
use crate::paths::installation;
use crate::process::Spawn;

/// An executable that the nodes of a system run. Declare it with `Manifest::executable`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executable {
    name: String,
    source: Source,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Source {
    /// The directory of a Cargo package or workspace, a binary target, and how it is built.
    Cargo(PathBuf, String, #[serde(default, skip_serializing_if = "BuildOptions::is_default")] BuildOptions),
    /// The directory in which `cargo test` is run, and its flags. The name says which target is meant.
    Tests(PathBuf, Vec<String>),
    /// The same without counted atomics.
    PlainTests(PathBuf, Vec<String>),
    /// The same, with the profile that has made the executable at the last path.
    TestsBuiltAs(PathBuf, Vec<String>, PathBuf),
    /// The `go` command, and the import path of a package.
    GoTests(GoCommand, String),
    /// The `go` command. The name is the path of a helper of tests.
    GoHelper(GoCommand),
    /// A name to search for, or a path.
    Installed(PathBuf),
    /// Names to search for and patterns of paths, in the order of preference.
    FirstInstalled(Vec<String>),
}

impl Executable {
    /// A binary target of the Cargo package or workspace in the given directory. It is built with the `dev` profile,
    /// counted atomics and the package's own `rustflags`, in the subdirectory `programs` of its target directory.
    pub fn cargo(directory: impl Into<PathBuf>, bin: &str) -> Executable {
        Executable::cargo_with(directory, bin, BuildOptions::default())
    }

    /// Like [`Executable::cargo`], with other features or another profile. Several builds of one binary need different
    /// [names](Executable::named).
    pub fn cargo_with(directory: impl Into<PathBuf>, bin: &str, options: BuildOptions) -> Executable {
        Executable { name: bin.to_owned(), source: Source::Cargo(directory.into(), bin.to_owned(), options) }
    }

    /// The executable of the [`TestTarget`](super::TestTarget) with this name, built as `cargo test` would build it in
    /// the given directory with the given options.
    pub fn cargo_test(directory: impl Into<PathBuf>, flags: &[String], name: &str) -> Executable {
        Executable { name: name.to_owned(), source: Source::Tests(directory.into(), flags.to_vec()) }
    }

    /// As [`Executable::cargo_test`], but it is the very build of `cargo test`, whose atomics are not counted.
    pub fn plain_cargo_test(directory: impl Into<PathBuf>, flags: &[String], name: &str) -> Executable {
        Executable { name: name.to_owned(), source: Source::PlainTests(directory.into(), flags.to_vec()) }
    }

    /// As [`Executable::plain_cargo_test`], with the unknown profile that has made the executable at `earlier`.
    #[doc(hidden)]
    pub fn cargo_test_built_as(directory: &str, flags: &[String], name: &str, earlier: &str) -> Executable {
        let source = Source::TestsBuiltAs(directory.into(), flags.to_vec(), earlier.into());
        Executable { name: name.to_owned(), source }
    }

    /// The tests of a Go package, built as `go test` would build them. The executable is named after the import path.
    pub fn go_test(go: GoCommand, import_path: &str) -> Executable {
        Executable { name: import_path.to_owned(), source: Source::GoTests(go, import_path.to_owned()) }
    }

    /// A [helper](super::GoPackage::helpers) of Go tests, which is named after its absolute path. It is built from the
    /// Go file with the same stem, as a plugin if the path ends in `.so`. The result goes to a scratch directory, so a
    /// test must [mount](super::Program::mount) it at that path.
    pub fn go_helper(go: GoCommand, path: &str) -> Executable {
        Executable { name: path.to_owned(), source: Source::GoHelper(go) }
    }

    /// An existing executable, given as a path or as a name to look up in `PATH` and then in `/usr/sbin`. The
    /// executable is named after its file.
    pub fn installed(path: impl Into<PathBuf>) -> Executable {
        let path = path.into();
        Executable { name: file_name(&path), source: Source::Installed(path) }
    }

    /// The first of several executables that exists. Each is a name as for [`Executable::installed`], or a path that
    /// may contain `*`. Of several matches, the one with the highest number is used. The executable is named after the
    /// whole list.
    pub fn first_installed(candidates: &[String]) -> Executable {
        Executable { name: candidates.join(" or "), source: Source::FirstInstalled(candidates.to_vec()) }
    }

    /// Renames the executable, for example to `v2/server` to distinguish it from another release. Signatures contain
    /// only the last component of the name.
    #[must_use]
    pub fn named(self, name: &str) -> Executable {
        Executable { name: name.to_owned(), ..self }
    }

    /// Returns the name by which [`Program::new`](super::Program::new) refers to the executable.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Builds or locates the executable, and returns its path with symbolic links resolved, except for an installed
    /// link to a script, and a link in a virtual environment of Python. The work is done only once per process, and
    /// runs can then start the executable by name. Call this method outside a run.
    ///
    /// # Errors
    ///
    /// Fails if the executable does not build, is not installed, or cannot be loaded on this host.
    pub fn prepare(&self) -> Result<PathBuf, ExecutableError> {
        // Builds have their own lock, because holding the lock of `Executables` would block the runs on other threads.
        static PREPARING: Mutex<()> = Mutex::new(());
        // `provided` returns a copy of the table, so `remove` only takes the path out of that copy.
        let known = || Executables::provided().paths.remove(&self.name);
        if let Some(path) = known() {
            return Ok(path);
        }
        let _preparing = PREPARING.lock().unwrap_or_else(PoisonError::into_inner);
        // Another thread may have prepared it while this one waited for the lock.
        let path = match known() {
            Some(path) => path,
            None => self.locate()?,
        };
        Executables::add(&self.name, &path);
        Ok(path)
    }

    /// Does the work of [`Executable::prepare`], without its cache.
    fn locate(&self) -> Result<PathBuf, ExecutableError> {
        Linux.check_host()?;
        let path = self.build_or_find()?;
        // A helper may be a plugin, which cannot be loaded as a program.
        if matches!(self.source, Source::GoHelper(_)) {
            return Ok(path);
        }

        // A script, or Python in a virtual environment, depends on the link by which it is started, so that is kept.
        if let Some(link) = in_canonical_directory(&path)
            && installation::needs_own_path(&Executables::default(), &link)
        {
            check_loadable(link.clone())?;
            return Ok(link);
        }
        // Libraries are searched beside the file itself, not beside a link to it.
        check_loadable(path.canonicalize().unwrap_or(path))
    }

    fn build_or_find(&self) -> Result<PathBuf, ExecutableError> {
        let name = &self.name;
        match &self.source {
            Source::Cargo(directory, bin, options) => build_binary(directory, bin, options, loader::ATOMICS_OBJECT),
            Source::Tests(directory, flags) => build_test(directory, flags, name, Some(loader::ATOMICS_OBJECT)),
            Source::PlainTests(directory, flags) => build_test(directory, flags, name, None),
            Source::TestsBuiltAs(directory, flags, earlier) => {
                Ok(TestTarget::build_as(directory, flags, earlier)?.path)
            }
            Source::GoTests(go, import_path) => go.build(import_path),
            Source::GoHelper(go) => go.build_helper(Path::new(name)),
            Source::Installed(path) if path.components().count() > 1 => Ok(path.clone()),
            Source::Installed(command) => {
                search(command).ok_or_else(|| ExecutableError(format!("`{name}` is not in PATH: install it")))
            }
            Source::FirstInstalled(candidates) => {
                let found = candidates.iter().find_map(|candidate| find_candidate(candidate));
                found.ok_or_else(|| ExecutableError(format!("cannot find {name}: install it, or add it to PATH")))
            }
        }
    }
}

/// Builds the targets of `cargo test`, and returns the one with this name. `atomics` is the object file that is linked
/// for counted atomics.
fn build_test(
    directory: &Path,
    flags: &[String],
    name: &str,
    atomics: Option<&[u8]>,
) -> Result<PathBuf, ExecutableError> {
    let targets = TestTarget::build(directory, flags, atomics)?;
    match targets.into_iter().find(|target| target.name == name) {
        Some(target) => Ok(target.path),
        None => Err(ExecutableError(format!("`cargo test` has no target `{name}`"))),
    }
}

/// Resolves the links in all but the last component of a path.
fn in_canonical_directory(path: &Path) -> Option<PathBuf> {
    let directory = path.parent()?.canonicalize().ok()?;
    Some(directory.join(file_name(path)))
}

/// Finds a candidate of [`Executable::first_installed`], which is either the pattern of a path or a name.
fn find_candidate(candidate: &str) -> Option<PathBuf> {
    if candidate.contains('/') { newest_match(candidate) } else { search(Path::new(candidate)) }
}

/// Looks a name up in `PATH`, and then where distributions put servers, since only root has that in its `PATH`.
fn search(name: &Path) -> Option<PathBuf> {
    let variable = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&variable).chain(["/usr/sbin".into()]);
    directories.map(|directory| directory.join(name)).find(|path| path.is_file())
}

/// Of the files that match a pattern, the one whose path has the highest numbers: `postgresql/16` wins over
/// `postgresql/9.6`.
fn newest_match(pattern: &str) -> Option<PathBuf> {
    let numbers = |path: &PathBuf| -> Vec<u64> {
        path.to_string_lossy().split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok()).collect()
    };
    glob::glob(pattern).ok()?.flatten().filter(|path| path.is_file()).max_by_key(numbers)
}

impl DynExecutable for Executable {
    fn name(&self) -> &str {
        &self.name
    }

    fn to_json(&self) -> serde_json::Value {
        // JSON cannot hold a path that is not UTF-8.
        serde_json::to_value(self).unwrap_or_else(|_| format!("{self:?}").into())
    }

    fn is_built(&self) -> bool {
        !matches!(self.source, Source::Installed(_) | Source::FirstInstalled(_))
    }

    fn prepare(&self) -> Result<PathBuf, ExecutableError> {
        Executable::prepare(self)
    }

    fn runtime(&self) -> &'static dyn Runtime {
        &Linux
    }
}

/// The interface through which the harness calls this crate, on which it does not depend.
struct Linux;

impl Runtime for Linux {
    fn check_host(&self) -> Result<(), ExecutableError> {
        loader::check_platform().map_err(|error| ExecutableError(error.to_string()))
    }

    fn system_calls(&self) -> Vec<&'static str> {
        crate::syscalls::names().collect()
    }

    fn has_function(&self, name: &str, is_prefix: bool) -> bool {
        let Some(functions) = watched_functions() else { return true };
        if is_prefix { functions.is_prefix_found(name) } else { functions.is_found(name) }
    }

    fn functions(&self) -> Vec<String> {
        watched_functions().iter().flat_map(|functions| functions.known_names()).collect()
    }

    fn run_command(
        &self,
        command: Vec<String>,
        user: Rc<dyn UserStreams>,
    ) -> Pin<Box<dyn Future<Output = Result<i32, String>>>> {
        Box::pin(crate::exec::attach::run(command, user))
    }
}

/// Reads the symbols and the line tables of an executable. Call this function outside a run.
///
/// # Errors
///
/// Fails if the file cannot be read.
pub fn code_map(executable: &Path) -> io::Result<CodeMap> {
    Ok(loader::MappedFile::open(executable)?.code_map())
}

/// Returns the existing files and directories of the host that belong to the executable at an absolute path: its
/// [installation](super#the-node), or else the directory in which it lies. Call this function outside a run.
pub fn files_of(executable: &Path) -> Vec<PathBuf> {
    let mut paths = installation::paths_of(&Executables::default(), executable);
    if paths.is_empty() {
        paths.push(installation::own_directory(executable).unwrap_or(executable).to_owned());
    }
    paths.retain(|path| path.exists());
    paths
}

/// Returns the words of the `#!` line with which a script begins: its interpreter, and perhaps an argument. The list is
/// empty for any other file. Call this function outside a run.
pub fn interpreter_of(script: &Path) -> Vec<String> {
    let words = loader::MappedFile::open(script).ok().and_then(|file| crate::binfmt::interpreter(file.bytes()));
    words.iter().flatten().map(|word| String::from_utf8_lossy(word).into_owned()).collect()
}

/// Reads a file of the host as a program would: the run then depends on it, and its bundle has a copy.
///
/// # Errors
///
/// Fails if the file cannot be read.
pub fn read_host_file(path: &Path) -> io::Result<Vec<u8>> {
    let file = crate::host::files::open(&Executables::provided(), path)?.ok_or(io::ErrorKind::IsADirectory)?;
    Ok(file.read()?.bytes().to_vec())
}

/// Checks that a program can be loaded, and returns the path of its executable on the host.
fn check_loadable(path: PathBuf) -> Result<PathBuf, ExecutableError> {
    let program = Spawn { path, ..Spawn::default() };
    let checked = crate::binfmt::set_up(program).and_then(|tree| {
        crate::binfmt::Invocation::of_program(&tree)?.linker(&tree)?;
        Ok(tree.program.path.clone())
    });
    checked.map_err(|error| ExecutableError(error.to_string()))
}

pub(super) fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
