//! Builds the test executables of a Cargo workspace, and finds the environment in which `cargo test` would run each.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::{env, fs};

use serde_json::Value;

use super::ExecutableError;
use super::cargo::{Workspace, metadata, tool};
use super::tool::output;

/// The variables that make Cargo start a shell script in place of each test executable. The script prints two NULs, and
/// then the executable's path and its environment, separated by single NULs.
///
/// The runner is set by a variable, because only that overrides any runner of the user's. Cargo splits its value at
/// spaces, so the script itself is in a second variable.
const RUNNER: [(&str, &str); 2] = [
    ("CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER", "sh -c eval$DST_RUNNER"),
    ("DST_RUNNER", r#" printf '\0\0%s\0' "$0"; cat /proc/$$/environ"#),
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
}

impl TestTarget {
    /// Builds the targets that `cargo test` would run in the given directory with the given options, each of which must
    /// be a single word. Cargo writes its progress and errors to standard error. Doctests are not targets, so the
    /// options must exclude them. `atomics` is the loader's object file with the counted atomic operations; without
    /// it, the build is the ordinary one.
    ///
    /// # Errors
    ///
    /// Fails if there is no workspace or the build fails.
    pub fn build(
        directory: &Path,
        flags: &[String],
        atomics: Option<&[u8]>,
    ) -> Result<Vec<TestTarget>, ExecutableError> {
        let failed = |why: String| ExecutableError(format!("cannot build the tests in {}: {why}", directory.display()));
        let counted = atomics.map(|atomics| Workspace::open(directory, flags, atomics)).transpose().map_err(failed)?;
        let metadata = match &counted {
            Some(workspace) => workspace.metadata.clone(),
            None => metadata(directory, flags).map_err(failed)?,
        };
        let cargo_test = || match &counted {
            Some(workspace) => workspace.cargo("test"),
            None => {
                let mut cargo = tool("cargo", directory);
                cargo.arg("test");
                cargo
            }
        };
        let mut build = cargo_test();
        build.args(flags).args(["--no-run", "--message-format=json-render-diagnostics"]);
        let messages = output(build.stderr(Stdio::inherit()), "").map_err(failed)?;
        let messages: Vec<Value> = messages.lines().flat_map(serde_json::from_str).collect();

        // The second command builds nothing. It shows which executables Cargo would start, and with which variables.
        let started = output(cargo_test().args(flags).envs(RUNNER), "").map_err(failed)?;
        let target = |record: &str| {
            let mut words = record.split('\0').filter(|word| !word.is_empty());
            let path = words.next()?;
            let artifact = messages.iter().find(|message| message["executable"] == path)?;
            TestTarget::new(&metadata, artifact, words)
        };
        let unknown = || failed("Cargo ran an executable that it did not build".to_owned());
        started.split("\0\0").skip(1).map(|record| target(record).ok_or_else(unknown)).collect()
    }

    /// Describes the test executable that has started this process, from which it has the variables of Cargo. `kind` is
    /// `lib`, `bin` or `test`.
    ///
    /// # Errors
    ///
    /// Fails if the working directory is not in a workspace that has this package and target.
    pub fn of_parent(path: &Path, package: &str, kind: &str, crate_name: &str) -> Result<TestTarget, ExecutableError> {
        let metadata = metadata(Path::new("."), &[]).map_err(ExecutableError)?;
        let of_cargo = env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let of_cargo =
            of_cargo.filter(|(name, value)| is_set_by_cargo(name, value) || name.starts_with("CARGO_BIN_EXE_"));
        let describe = || {
            let member = metadata["packages"].as_array()?.iter().find(|member| member["name"] == package)?;
            let targets = member["targets"].as_array()?.iter().filter(|it| kind == "lib" || it["kind"][0] == kind);
            let name =
                targets.filter_map(|it| it["name"].as_str()).find(|name| name.replace('-', "_") == crate_name)?;
            // The test starts in that directory, and the variable is missing if Cargo has not started it.
            let directory = Path::new(member["manifest_path"].as_str()?).parent()?.display().to_string();
            Some(TestTarget {
                name: format!("{package}/{kind}/{name}"),
                path: path.to_owned(),
                has_harness: true,
                env: of_cargo.chain([("CARGO_MANIFEST_DIR".to_owned(), directory)]).collect(),
                workspace: metadata["workspace_root"].as_str()?.into(),
                target_directory: metadata["target_directory"].as_str()?.into(),
            })
        };
        describe()
            .ok_or_else(|| ExecutableError(format!("the package `{package}` has no {kind} target `{crate_name}`")))
    }

    fn new<'a>(metadata: &Value, artifact: &Value, variables: impl Iterator<Item = &'a str>) -> Option<TestTarget> {
        let variables = variables.filter_map(|variable| variable.split_once('='));
        let of_cargo = variables.filter(|(name, value)| is_set_by_cargo(name, value));
        let env: BTreeMap<String, String> = of_cargo.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();

        let name = artifact["target"]["name"].as_str()?;
        let kind = artifact["target"]["kind"][0].as_str()?;
        let kind = if ["bin", "test", "example", "bench"].contains(&kind) { kind } else { "lib" };

        // Cargo's messages do not include the key `harness`, so it is read from the manifest. There, `[lib]` is a
        // single table, and the other kinds are arrays of tables.
        let manifest: toml::Table = fs::read_to_string(artifact["manifest_path"].as_str()?).ok()?.parse().ok()?;
        let table = manifest.get(kind).and_then(|tables| match tables.as_array() {
            Some(tables) => tables.iter().find(|table| table.get("name").and_then(toml::Value::as_str) == Some(name)),
            None => Some(tables),
        });
        Some(TestTarget {
            name: format!("{}/{kind}/{name}", env.get("CARGO_PKG_NAME")?),
            path: artifact["executable"].as_str()?.into(),
            has_harness: table.and_then(|table| table.get("harness")?.as_bool()).unwrap_or(true),
            env,
            workspace: metadata["workspace_root"].as_str()?.into(),
            target_directory: metadata["target_directory"].as_str()?.into(),
        })
    }
}

/// Whether Cargo has set a variable of a test. The others are inherited from this process, and may be secret.
fn is_set_by_cargo(name: &str, value: &str) -> bool {
    let is_set_by_us = name == "RUSTC_WRAPPER" || RUNNER.iter().any(|(own, _)| *own == name);
    if is_set_by_us {
        return false;
    }
    // If Cargo has started this process too, these may have the same values here, and would seem to be inherited.
    let is_known = ["CARGO", "CARGO_HOME", "LD_LIBRARY_PATH"].contains(&name)
        || name.starts_with("CARGO_PKG_")
        || name.starts_with("CARGO_MANIFEST_");
    is_known || env::var_os(name).is_none_or(|inherited| inherited != value)
}
