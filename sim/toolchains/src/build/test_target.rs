//! Builds the test executables of a Cargo workspace, and finds the environment in which `cargo test` would run each.
//!
//! Cargo does not report that environment. So `cargo test` is run twice: once to build the executables, and once with a
//! *runner*, which is a command that Cargo starts in place of each executable. Our runner only prints a *record* of the
//! executable's path and its variables.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

use super::ExecutableError;
use super::cargo::{BUILD_DIRECTORY, Workspace, metadata, override_flags, tool};
use super::cargo_json::{Artifact, MESSAGES, Metadata, Target};
use super::profile::{OutputDirectory, Profiles, resolved};
use super::tool::output;

/// The command that Cargo starts in place of each test executable. Cargo splits it at spaces, so the shell script
/// itself is in a variable. Cargo appends the executable, which thus becomes `$0`.
const RUNNER: &str = "sh -c eval$DST_RUNNER";

/// The name and the value of that variable. The script prints two NULs, and then the executable's path and its
/// environment, separated by single NULs. It begins with a space, which separates it from `eval` once the shell has
/// expanded the variable.
const SCRIPT: (&str, &str) = ("DST_RUNNER", r#" printf '\0\0%s\0' "$0"; cat /proc/$$/environ"#);

/// The targets whose executables this host could run, and which `build.target` may select for a plain build.
const RUNNABLE_TARGETS: [&str; 4] =
    ["x86_64-unknown-linux-gnu", "x86_64-unknown-linux-musl", "i686-unknown-linux-gnu", "i686-unknown-linux-musl"];

/// The options of `cargo test` that select targets. Those with a value end in `=`.
const SELECTIONS: [&str; 10] = [
    "--lib",
    "--bins",
    "--bin=",
    "--tests",
    "--test=",
    "--examples",
    "--example=",
    "--benches",
    "--bench=",
    "--all-targets",
];

/// The tests of one target of a Cargo package.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TestTarget {
    /// The name in the form `PACKAGE/KIND/NAME`, such as `store/test/server`.
    pub name: String,
    /// The path of the executable.
    pub path: PathBuf,
    /// Whether the executable accepts libtest's command line. This is false for a target with `harness = false`.
    pub has_harness: bool,
    /// The environment variables that Cargo sets for the executable. Its working directory is `CARGO_MANIFEST_DIR`.
    pub env: BTreeMap<String, String>,
    /// The root of the workspace.
    pub workspace: PathBuf,
    /// The target directory of the workspace.
    pub target_directory: PathBuf,
    /// The directory with the executable and the output of build scripts. It may be the target directory.
    pub build_directory: PathBuf,
}

impl TestTarget {
    /// Builds the targets that `cargo test` would run in the given directory with the given options, each of which must
    /// be a single word. Cargo writes its progress and errors to standard error. If the options select no targets,
    /// the examples are built too. Doctests are left out. `atomics` is the loader's object file with the counted atomic
    /// operations; without it, the build is the ordinary one.
    ///
    /// # Errors
    ///
    /// Fails if there is no workspace or the build fails.
    pub fn build(
        directory: &Path,
        flags: &[String],
        atomics: Option<&[u8]>,
    ) -> Result<Vec<TestTarget>, ExecutableError> {
        build_targets(directory, flags, atomics)
            .map_err(|why| ExecutableError(format!("cannot build the tests in {}: {why}", directory.display())))
    }

    /// Builds again the ordinary test executable that was at the path `earlier`, if nobody knows its profile. The
    /// options must select its target and its features.
    ///
    /// # Errors
    ///
    /// Fails if a build does, or if Cargo reports that path for none of the builds.
    pub fn build_as(directory: &Path, flags: &[String], earlier: &Path) -> Result<TestTarget, ExecutableError> {
        let failed = |why| ExecutableError(format!("cannot build `{}` again: {why}", earlier.display()));
        let metadata = metadata(directory, flags).map_err(failed)?;
        for candidate in Profiles::of(&metadata.workspace_root).candidates(earlier, &metadata.build_directory()) {
            let targets = TestTarget::build(directory, &[flags, &candidate].concat(), None)?;
            if let Some(target) = targets.into_iter().find(|target| resolved(&target.path) == resolved(earlier)) {
                return Ok(target);
            }
        }
        Err(failed(
            "its profile is unknown, and another build may lack the bug; repeat the failure under `cargo test`, or \
             remove `built_as` from the scenario and add `--profile=NAME` to its `flags`"
                .to_owned(),
        ))
    }

    /// Describes the test executable that has started this process, from which it has the variables of Cargo. `kind` is
    /// `lib`, `bin` or `test`.
    ///
    /// # Errors
    ///
    /// Fails if the workspace of the working directory lacks this package or target.
    pub fn of_parent(path: &Path, package: &str, kind: &str, crate_name: &str) -> Result<TestTarget, ExecutableError> {
        let Ok(metadata) = metadata(Path::new("."), &[]) else {
            let name = format!("{package}/{kind}/{crate_name}");
            return TestTarget::without_cargo(path, name).map_err(|error| ExecutableError(error.to_string()));
        };
        let missing = || ExecutableError(format!("the package `{package}` has no {kind} target `{crate_name}`"));
        let member = metadata.packages.iter().find(|member| member.name == package).ok_or_else(missing)?;
        // A test reports `lib` whenever it is neither a binary nor an integration test, so that matches any kind.
        let mut candidates = member.targets.iter().filter(|target| kind == "lib" || target.kind() == kind);
        let target = candidates.find(|target| target.name.replace('-', "_") == crate_name).ok_or_else(missing)?;

        // The test starts in the directory of its package. The variable is missing if Cargo has not started the test.
        let mut env = inherited_cargo_variables();
        let directory = member.manifest_path.parent().ok_or_else(missing)?;
        env.insert("CARGO_MANIFEST_DIR".to_owned(), directory.display().to_string());

        let mut test = TestTarget {
            name: format!("{package}/{kind}/{}", target.name),
            path: path.to_owned(),
            has_harness: true,
            env,
            workspace: metadata.workspace_root.clone(),
            target_directory: metadata.target_directory.clone(),
            build_directory: metadata.build_directory(),
        };
        // The metadata know nothing of a `--target-dir` on the command line.
        if !resolved(path).starts_with(resolved(&test.build_directory))
            && let Some(output) = test.output_directory(&test.target_directory)
        {
            test.build_directory = output.root;
        }
        Ok(test)
    }

    /// As [`TestTarget::of_parent`], on a host that only runs tests, for example from an archive of nextest.
    fn without_cargo(path: &Path, name: String) -> io::Result<TestTarget> {
        let package = env::current_dir()?;
        let workspace = package.ancestors().find(|directory| directory.join("Cargo.lock").exists()).unwrap_or(&package);
        let directory = path.parent().unwrap_or(&package);

        let mut env = inherited_cargo_variables();
        env.insert("CARGO_MANIFEST_DIR".to_owned(), package.display().to_string());
        let mut test = TestTarget {
            name,
            path: path.to_owned(),
            has_harness: true,
            env,
            workspace: workspace.to_owned(),
            target_directory: directory.to_owned(),
            build_directory: directory.to_owned(),
        };
        if let Some(output) = test.output_directory(&workspace.join("target")) {
            if path.starts_with(&output.root) {
                test.build_directory.clone_from(&output.root);
            }
            test.target_directory = output.root;
        }
        Ok(test)
    }

    /// The options of `cargo test` that select the profile and the target of this executable, if its variables tell
    /// them. Of the profiles that share an output directory, they name `test` and `release`.
    pub fn profile_flags(&self) -> Option<Vec<String>> {
        Some(self.output_directory(&self.target_directory)?.flags)
    }

    fn output_directory(&self, target_directory: &Path) -> Option<OutputDirectory> {
        // The variables of another package are inherited, and describe another build.
        let (package, _) = self.name.split_once('/')?;
        if self.env.get("CARGO_PKG_NAME")? != package {
            return None;
        }
        Profiles::of(&self.workspace).output_directory(self.env.get("LD_LIBRARY_PATH")?, &self.path, target_directory)
    }

    /// Describes an executable, given the record that the [`RUNNER`] has printed for it.
    fn from_record(record: &str, artifacts: &[Artifact], metadata: &Metadata) -> Option<TestTarget> {
        let mut words = record.split('\0').filter(|word| !word.is_empty());
        let path = words.next()?;
        let mut env = BTreeMap::new();
        for (name, value) in words.filter_map(|variable| variable.split_once('=')) {
            if is_set_by_cargo(name, value) {
                env.insert(name.to_owned(), value.to_owned());
            }
        }

        let package = env.get("CARGO_PKG_NAME")?;
        let Artifact { target, manifest_path, .. } = artifacts.iter().find(|artifact| artifact.executable == path)?;
        let manifest: toml::Table = fs::read_to_string(manifest_path).ok()?.parse().ok()?;
        Some(TestTarget {
            name: format!("{package}/{}/{}", target.kind(), target.name),
            path: path.into(),
            has_harness: read_harness_key(&manifest, target).unwrap_or(true),
            env,
            workspace: metadata.workspace_root.clone(),
            target_directory: metadata.target_directory.clone(),
            // An instrumented build lies within the target directory.
            build_directory: if Path::new(path).starts_with(&metadata.target_directory) {
                metadata.target_directory.clone()
            } else {
                metadata.build_directory()
            },
        })
    }
}

fn build_targets(directory: &Path, flags: &[String], atomics: Option<&[u8]>) -> Result<Vec<TestTarget>, String> {
    let instrumented = atomics.map(|atomics| Workspace::open(directory, flags, atomics)).transpose()?;
    let metadata = match &instrumented {
        Some(workspace) => workspace.metadata.clone(),
        None => metadata(directory, flags)?,
    };

    let mut build = cargo_test(directory, instrumented.as_ref(), flags);
    build.args(["--no-run", MESSAGES]).stderr(Stdio::inherit());
    let artifacts = Artifact::all_in(&output(&mut build, "")?);

    // The second command builds nothing. It shows which executables Cargo would start, and with which variables.
    let mut dry_run = cargo_test(directory, instrumented.as_ref(), flags);
    if !flags.iter().any(|flag| SELECTIONS.iter().any(|start| flag.starts_with(start))) {
        // These are the same executables, without the doctests, which Cargo would compile now.
        dry_run.arg("--tests");
    }
    dry_run.envs([SCRIPT]);
    for target in RUNNABLE_TARGETS {
        // Unlike `--config`, a variable also overrides a runner that the user's files give as an array.
        dry_run.env(format!("CARGO_TARGET_{}_RUNNER", target.to_uppercase().replace('-', "_")), RUNNER);
        override_flags(&mut dry_run, flags, &format!("target.{target}.runner"), RUNNER);
    }
    let records = output(&mut dry_run, "")?;

    let mut targets = Vec::new();
    for record in records.split("\0\0").skip(1) {
        let Some(target) = TestTarget::from_record(record, &artifacts, &metadata) else {
            return Err("Cargo ran an executable that it did not build".to_owned());
        };
        targets.push(target);
    }
    Ok(targets)
}

/// The command `cargo test`, which builds with counted atomics if an instrumented workspace is given.
fn cargo_test(directory: &Path, instrumented: Option<&Workspace>, flags: &[String]) -> Command {
    if let Some(workspace) = instrumented {
        return workspace.cargo("test", flags);
    }
    let mut cargo = tool("cargo", directory);
    cargo.arg("test").args(flags);
    cargo
}

/// Reads the key `harness` of a target from its manifest, because Cargo's messages do not include it.
fn read_harness_key(manifest: &toml::Table, target: &Target) -> Option<bool> {
    let has_name = |table: &&toml::Value| table.get("name").and_then(toml::Value::as_str) == Some(target.name.as_str());
    // `[lib]` is a single table, and the other kinds are arrays of tables.
    let table = match manifest.get(target.kind())? {
        toml::Value::Array(tables) => tables.iter().find(has_name)?,
        table => table,
    };
    table.get("harness")?.as_bool()
}

/// The variables of Cargo that this process has inherited from the test that started it.
fn inherited_cargo_variables() -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    for (name, value) in env::vars_os() {
        let Ok(name) = name.into_string() else { continue };
        let Ok(value) = value.into_string() else { continue };
        if is_set_by_cargo(&name, &value) || name.starts_with("CARGO_BIN_EXE_") {
            variables.insert(name, value);
        }
    }
    variables
}

/// Whether Cargo has set a variable of a test. The others are inherited from this process, and may be secret.
fn is_set_by_cargo(name: &str, value: &str) -> bool {
    let is_set_by_us = ["RUSTC_WRAPPER", BUILD_DIRECTORY, SCRIPT.0].contains(&name) || value == RUNNER;
    if is_set_by_us {
        return false;
    }

    // As a rule, a variable is Cargo's if this process lacks it or has another value. But Cargo may have started this
    // process too, with the same values, so its standard variables are recognized by their names.
    let is_standard = ["CARGO", "CARGO_HOME", "LD_LIBRARY_PATH"].contains(&name)
        || name.starts_with("CARGO_PKG_")
        || name.starts_with("CARGO_MANIFEST_");
    is_standard || env::var_os(name).is_none_or(|inherited| inherited != value)
}
