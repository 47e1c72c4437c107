//! Lists the packages that `go test` would run, and builds their test executables.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fs, io};

use seedbed_core::trace::digest::hash_bytes;
use serde::{Deserialize, Serialize};

use super::tool::output;
use super::{ExecutableError, go_helpers};

/// The variables that decide what the `go` command builds. `PATH` decides which release that is.
const VARIABLES: [&str; 8] =
    ["PATH", "CGO_ENABLED", "GO111MODULE", "GOEXPERIMENT", "GOFLAGS", "GOPATH", "GOTOOLCHAIN", "GOWORK"];

/// The `go` command, together with all settings that affect what it builds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoCommand {
    directory: PathBuf,
    flags: Vec<String>,
    env: BTreeMap<String, String>,
}

/// A package, as `go list` describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
#[non_exhaustive]
pub struct GoPackage {
    /// The import path. For a package outside any module and outside `GOPATH`, it is `_` followed by the directory.
    pub import_path: String,
    /// The package's directory, which is the working directory of its tests.
    pub dir: PathBuf,
    /// The root of the package's module, or the `GOPATH` entry that contains the package.
    pub root: Option<PathBuf>,
    /// The names of the package's tests, fuzz tests and examples, in the order in which they run, or `None` if it has
    /// no test files.
    #[serde(skip)]
    pub tests: Option<Vec<String>>,
    /// The paths at which its tests expect commands or plugins that are built from single Go files of the module, as
    /// in the labs of MIT 6.5840. See [`GoCommand::build_helper`].
    #[serde(skip)]
    pub helpers: Vec<PathBuf>,
    #[serde(rename = "Match")]
    patterns: Vec<String>,
    for_test: Option<String>,
    go_files: Vec<PathBuf>,
    deps: Vec<String>,
}

impl GoPackage {
    /// The helpers that are named in its sources, or in those of the packages of its module that its tests import.
    /// `main` is the package that Go generates for these tests.
    fn find_helpers(&self, main: &GoPackage) -> Option<Vec<PathBuf>> {
        let root = self.root.as_ref()?;
        let dir_in_module = self.dir.strip_prefix(root).ok()?.to_str()?;
        let module = self.import_path.strip_suffix(dir_in_module)?.trim_end_matches('/');
        let directory_of = |dep: &String| {
            // A package that is compiled again for a test has the name of that test after a space.
            let import_path = dep.split(' ').next()?;
            let relative = import_path.strip_prefix(module)?.strip_prefix('/')?;
            Some(root.join(relative))
        };
        let packages = main.deps.iter().filter_map(directory_of).chain([self.dir.clone()]);
        Some(go_helpers::find(root, &Vec::from_iter(packages)))
    }
}

impl GoCommand {
    /// Creates a command that runs in the given directory. Each build flag must be a single word. Only the variables in
    /// `env` that affect a build, such as `PATH` and `GO111MODULE`, are kept. They take precedence over the environment
    /// of this process.
    pub fn new(
        directory: impl Into<PathBuf>,
        flags: &[String],
        env: impl IntoIterator<Item = (String, String)>,
    ) -> GoCommand {
        let env = env.into_iter().filter(|(name, _)| VARIABLES.contains(&name.as_str())).collect();
        GoCommand { directory: directory.into(), flags: flags.to_vec(), env }
    }

    /// Returns the environment variables that were kept.
    pub fn env(&self) -> &BTreeMap<String, String> {
        &self.env
    }

    /// Returns the directory in which this release of Go is installed.
    ///
    /// # Errors
    ///
    /// Fails if `go` cannot be run.
    pub fn root(&self) -> Result<PathBuf, ExecutableError> {
        output(self.command().args(["env", "GOROOT"]), "").map(PathBuf::from).map_err(ExecutableError)
    }

    /// Returns the packages that match the patterns. None of their code is run, not even `TestMain`.
    ///
    /// # Errors
    ///
    /// Fails if a pattern is invalid or a package cannot be loaded.
    pub fn packages(&self, patterns: &[String]) -> Result<Vec<GoPackage>, ExecutableError> {
        let failed = |why: String| ExecutableError(format!("cannot list the Go packages: {why}"));
        let flags = self.build_flags();
        let listed = output(self.command().args(["list", "-test", "-json"]).args(flags).args(patterns), "");
        let listed = listed.map_err(failed)?;
        let all: Result<Vec<GoPackage>, _> = serde_json::Deserializer::from_str(&listed).into_iter().collect();
        let all = all.map_err(|error| failed(error.to_string()))?;

        // With `-test`, the list also has the generated main package `PATH.test`, whose source lists the tests.
        let with_tests = |package: &GoPackage| {
            let main = all.iter().find(|main| main.import_path.strip_suffix(".test") == Some(&package.import_path));
            let source = main.and_then(|main| main.go_files.first()).map(fs::read_to_string).transpose();
            let source = source.map_err(|error| failed(error.to_string()))?;
            let helpers = main.and_then(|main| package.find_helpers(main)).unwrap_or_default();
            Ok(GoPackage { tests: source.as_deref().map(tests_of_main), helpers, ..package.clone() })
        };
        let is_requested = |package: &&GoPackage| !package.patterns.is_empty() && package.for_test.is_none();
        all.iter().filter(is_requested).map(with_tests).collect()
    }

    /// Builds the tests of a package below the [`scratch_directory`], and returns the path of their executable.
    pub fn build(&self, import_path: &str) -> Result<PathBuf, ExecutableError> {
        let failed = |why: String| ExecutableError(format!("cannot build the tests of `{import_path}`: {why}"));
        let path = self.output_path(&format!("{import_path}.test")).map_err(|error| failed(error.to_string()))?;
        let mut go = self.command();
        go.args(["test", "-c", "-o"]).arg(&path).args(&self.flags);
        // A package outside any module cannot be named by its import path, so it is built in its own directory.
        match import_path.strip_prefix("_/") {
            Some(directory) => go.current_dir(Path::new("/").join(directory)),
            None => go.arg(import_path),
        };
        output(&mut go, "").map_err(failed)?;
        Ok(path)
    }

    /// Builds a [helper](GoPackage::helpers) below the [`scratch_directory`], and returns the path of the result.
    pub fn build_helper(&self, helper: &Path) -> Result<PathBuf, ExecutableError> {
        let source = helper.with_extension("go");
        let failed = |why: String| ExecutableError(format!("cannot build `{}`: {why}", source.display()));
        let name = format!("helpers/{}", helper.file_name().unwrap_or_default().display());
        let path = self.output_path(&name).map_err(|error| failed(error.to_string()))?;
        let mut go = self.command();
        go.args(["build", "-o"]).arg(&path).args(self.build_flags());
        let is_plugin = helper.extension().is_some();
        if is_plugin {
            go.arg("-buildmode=plugin");
        }
        go.arg(&source);
        output(&mut go, "").map_err(failed)?;
        Ok(path)
    }

    /// The path at which a file with this name is built. It contains a hash of the flags and the environment, because
    /// builds with other flags or another release of Go may be in use at the same time.
    fn output_path(&self, name: &str) -> io::Result<PathBuf> {
        let version = hash_bytes(format!("{:?}", (&self.flags, &self.env)).as_bytes()) as u32;
        Ok(scratch_directory(&self.directory)?.join(format!("build-{version:08x}/{name}")))
    }

    /// The flags without `-vet`, which only `go test` accepts.
    fn build_flags(&self) -> impl Iterator<Item = &String> {
        self.flags.iter().filter(|flag| !flag.starts_with("-vet="))
    }

    fn command(&self) -> Command {
        let mut go = Command::new("go");
        go.current_dir(&self.directory).envs(&self.env).stderr(Stdio::piped());
        go
    }
}

/// Creates a scratch directory for tests that have no Cargo target directory. Git and Go ignore it.
///
/// # Errors
///
/// Fails if the directory cannot be created.
pub fn scratch_directory(parent: &Path) -> io::Result<PathBuf> {
    let directory = parent.join(".dst-test");
    if !directory.join(".gitignore").exists() {
        fs::create_dir_all(&directory)
            .and_then(|()| fs::write(directory.join(".gitignore"), "*\n"))
            .map_err(|error| io::Error::new(error.kind(), format!("cannot create {}: {error}", directory.display())))?;
    }
    Ok(directory)
}

/// The names in the tables of the main package that Go generates, whose rows look like `{"TestA", _test.TestA},`.
fn tests_of_main(source: &str) -> Vec<String> {
    let names = source.lines().filter_map(|line| Some(line.strip_prefix("\t{\"")?.split_once('"')?.0));
    names.filter(|name| !name.starts_with("Benchmark")).map(str::to_owned).collect()
}
