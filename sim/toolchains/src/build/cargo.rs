//! Builds Rust programs and tests with counted atomics, so that a thread can be preempted before each atomic operation.
//!
//! LLVM's pass `tsan` replaces each atomic operation by a call, and touches nothing else in functions that are not
//! marked for the sanitizer. The object file `atomics.o`, which is linked into each executable, defines the called
//! functions. Stable rustc takes the flag, but does not promise the pass, so each build checks for it.
//!
//! A wrapper of the compiler adds the flags. As `rustflags` they would replace the user's, since Cargo takes those from
//! only one of four places.

use std::io::{self, IsTerminal};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use seedbed_core::trace::digest::hash_bytes;
use serde::{Deserialize, Serialize};

use super::ExecutableError;
use super::cargo_json::{Artifact, MESSAGES, Metadata};
use super::tool::output;

/// The flags that run the pass, without its calls at the entry and the exit of each function.
const PASS_FLAGS: [&str; 2] = ["-Cpasses=function(tsan)", "-Cllvm-args=-tsan-instrument-func-entry-exit=0"];

/// The simulator names the site of an atomic operation after a caller, for which it needs frame pointers and symbols.
const BACKTRACE_FLAGS: &str = "-Cforce-frame-pointers=yes -Cstrip=none";

/// If a build has an explicit target, Cargo passes `--target` to rustc for everything except build scripts and
/// procedural macros. The wrapper relies on that to leave those two uninstrumented.
pub(super) const TARGET: &str = "x86_64-unknown-linux-gnu";

/// The variable for Cargo's `build.build-dir`.
pub(super) const BUILD_DIRECTORY: &str = "CARGO_BUILD_BUILD_DIR";

/// The options of Cargo for the build of a binary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildOptions {
    /// The features to enable.
    pub features: Vec<String>,
    /// Whether the default features are disabled.
    pub no_default_features: bool,
    /// The profile. The default is `dev`.
    pub profile: Option<String>,
}

impl BuildOptions {
    /// Returns whether no option is set.
    pub fn is_default(&self) -> bool {
        *self == BuildOptions::default()
    }

    /// A name for a directory, which differs between builds with different options. The default build has none.
    pub fn variant(&self) -> Option<String> {
        if self.is_default() {
            return None;
        }
        let hash = hash_bytes(self.flags().join(" ").as_bytes()) as u32;
        Some(format!("build-{hash:08x}"))
    }

    fn flags(&self) -> Vec<String> {
        let mut flags = Vec::from_iter(self.features.iter().map(|feature| format!("--features={feature}")));
        if self.no_default_features {
            flags.push("--no-default-features".to_owned());
        }
        if let Some(profile) = &self.profile {
            flags.push(format!("--profile={profile}"));
        }
        flags
    }
}

/// A workspace that is ready to be built.
pub(super) struct Workspace {
    directory: PathBuf,
    /// What `cargo metadata` says about its members.
    pub metadata: Metadata,
    /// The target directory of the instrumented builds. It also holds the wrapper script and `atomics.o`.
    target: PathBuf,
}

impl Workspace {
    /// Opens the workspace that Cargo finds in a directory, or by a flag `--manifest-path=PATH` among `flags`. Writes
    /// the wrapper and the object file `atomics` to its target directory, and checks the compiler.
    pub(super) fn open(directory: &Path, flags: &[String], atomics: &[u8]) -> Result<Workspace, String> {
        let metadata = metadata(directory, flags)?;

        let pass = PASS_FLAGS.join("' '");
        let wrapper = wrapper_script(&format!("'{pass}' {BACKTRACE_FLAGS} -Clink-arg=\"${{0%/*}}/atomics.o\""));
        // Cargo does not rebuild when the wrapper or the object file changes, so each version has its own directory.
        let version = hash_bytes(&[wrapper.as_bytes(), atomics].concat()) as u32;
        let target = metadata.target_directory.join(format!("programs/{version:08x}"));
        for (name, bytes) in [("atomics.o", atomics), ("wrapper", wrapper.as_bytes())] {
            write_once(&target.join(name), bytes).map_err(|error| format!("{}: {error}", target.display()))?;
        }

        check_pass(tool("rustc", directory).arg("--out-dir").arg(&target))?;
        Ok(Workspace { directory: directory.to_owned(), metadata, target })
    }

    /// A command of Cargo that builds with counted atomics, with the user's flags.
    pub(super) fn cargo(&self, command: &str, flags: &[String]) -> Command {
        self.cargo_into(command, flags, &self.target)
    }

    /// As [`Workspace::cargo`], with another target directory.
    fn cargo_into(&self, command: &str, flags: &[String], target: &Path) -> Command {
        let mut cargo = tool("cargo", &self.directory);
        cargo.args([command, "--target", TARGET, "--target-dir"]).arg(target).args(flags);
        cargo.env("RUSTC_WRAPPER", self.target.join("wrapper"));

        // `--target-dir` does not move a separate build directory, in which Cargo would take our builds for the user's.
        // Braces are placeholders in this setting, so the path avoids those in the name of the workspace.
        let directory = match target.strip_prefix(&self.metadata.workspace_root) {
            Ok(within) => Path::new("{workspace-root}").join(within),
            Err(_) => target.to_owned(),
        };
        cargo.env(BUILD_DIRECTORY, &directory);
        override_flags(&mut cargo, flags, "build.build-dir", &directory.to_string_lossy());
        cargo
    }
}

/// Repeats a setting of the environment after the user's flags, if they have a `--config`, which would override it.
pub(super) fn override_flags(cargo: &mut Command, flags: &[String], key: &str, value: &str) {
    if flags.iter().any(|flag| flag.starts_with("--config")) {
        cargo.arg(format!("--config={key}={}", toml::Value::from(value)));
    }
}

/// The shell script that Cargo runs in place of rustc. It adds the flags to each call that has `--target`. In them,
/// `${0%/*}` is the directory of the script itself.
fn wrapper_script(flags: &str) -> String {
    format!(
        r#"#!/bin/sh
case " $* " in *' --target '*) exec "$@" {flags};; esac
exec "$@"
"#
    )
}

/// What `cargo metadata` says about the members of a workspace.
pub(super) fn metadata(directory: &Path, flags: &[String]) -> Result<Metadata, String> {
    if !directory.is_dir() {
        return Err("no such directory, expected a directory with a Cargo.toml".to_owned());
    }
    let mut cargo = tool("cargo", directory);
    cargo.args(["metadata", "--no-deps", "--format-version=1"]);
    cargo.args(flags.iter().filter(|flag| flag.starts_with("--manifest-path=")));
    let json = output(&mut cargo, "")?;
    serde_json::from_str(&json).map_err(|error| error.to_string())
}

/// A command for `cargo` or `rustc`. The variables `CARGO` and `RUSTC` override these executables.
pub(super) fn tool(name: &str, directory: &Path) -> Command {
    let mut command = Command::new(env::var_os(name.to_uppercase()).unwrap_or(name.into()));
    command.current_dir(directory).stderr(Stdio::piped());
    command
}

/// Builds a binary, and returns its path. A terminal shows Cargo's progress. `atomics` is the loader's object file with
/// the counted atomic operations.
///
/// # Errors
///
/// Fails if the workspace has no such binary, or the build fails.
pub fn build_binary(
    directory: &Path,
    bin: &str,
    options: &BuildOptions,
    atomics: &[u8],
) -> Result<PathBuf, ExecutableError> {
    let failed = |why: String| ExecutableError(format!("cannot build `{bin}` in {}: {why}", directory.display()));
    let workspace = Workspace::open(directory, &[], atomics).map_err(failed)?;
    let package = package_of(&workspace.metadata, bin).map_err(failed)?;

    // In a shared directory, builds of one binary with different features would overwrite each other.
    let mut target = workspace.target.clone();
    if let Some(variant) = options.variant() {
        target.push(variant);
    }

    let mut cargo = workspace.cargo_into("build", &options.flags(), &target);
    cargo.args(["--package", package, "--bin", bin, MESSAGES]);
    if options.profile.is_none() {
        // `build.profile` can make another one Cargo's default.
        cargo.arg("--profile=dev");
    }
    if io::stderr().is_terminal() {
        cargo.stderr(Stdio::inherit());
    }
    let artifacts = Artifact::all_in(&output(&mut cargo, "").map_err(failed)?);
    let artifact = artifacts.into_iter().find(|artifact| artifact.target.name == bin);
    Ok(artifact.ok_or_else(|| failed("Cargo has reported no executable".to_owned()))?.executable.into())
}

/// The package that has a binary. Naming it keeps the features of the other packages out of the build.
fn package_of<'a>(metadata: &'a Metadata, bin: &str) -> Result<&'a str, String> {
    let mut found = Vec::new();
    for package in &metadata.packages {
        for target in package.targets.iter().filter(|target| target.kind() == "bin") {
            if target.name == bin {
                return Ok(&package.name);
            }
            found.push(target.name.as_str());
        }
    }
    Err(format!("there is no such binary, expected one of: {}", found.join(", ")))
}

/// Checks that the compiler turns an atomic load into a call.
fn check_pass(rustc: &mut Command) -> Result<(), String> {
    let probe = "#![no_std] use core::sync::atomic::*; \
                 #[no_mangle] pub fn f(a: &AtomicU32) -> u32 { a.load(Ordering::SeqCst) }";
    // The compiler names a temporary file after the crate, and other processes may make this check at the same time.
    let name = format!("--crate-name=probe_{}", std::process::id());
    rustc.args(PASS_FLAGS).args(["-", &name, "--crate-type=lib", "-O", "--emit=asm=-", "--target", TARGET]);

    let assembly = output(rustc, probe);
    if assembly.as_ref().is_ok_and(|assembly| assembly.contains("__tsan_atomic32_load")) {
        return Ok(());
    }
    Err(format!(
        "the compiler does not instrument atomics with `{}`, so races would go undetected: use a Rust release \
         that does, such as 1.95{}",
        PASS_FLAGS[0],
        assembly.err().unwrap_or_default()
    ))
}

/// Writes an executable file, unless it exists. Other processes may do so at the same time.
fn write_once(path: &Path, bytes: &[u8]) -> io::Result<()> {
    if !path.exists() {
        let partial = path.with_extension(std::process::id().to_string());
        fs::create_dir_all(path.with_file_name(""))?;
        fs::write(&partial, bytes)?;
        fs::set_permissions(&partial, fs::Permissions::from_mode(0o755))?;
        fs::rename(partial, path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compiler_without_the_pass_is_noticed() {
        assert_eq!(check_pass(&mut Command::new("rustc")), Ok(()));
        // It drops the first flag, as a compiler would that ignores the pass.
        let mut ignoring = Command::new("sh");
        let error = check_pass(ignoring.args(["-c", "shift; exec rustc \"$@\"", "sh"])).unwrap_err();
        assert!(error.ends_with("use a Rust release that does, such as 1.95"), "{error}");
    }
}
