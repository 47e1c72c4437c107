//! Builds an executable with profile-guided optimisation: first with counters, and then with their values.
//!
//! A wrapper of the compiler adds the flags, so that the project's own `rustflags` stay.
//!
//! Workers are killed, fork, and may give up the right to write files, so they cannot write their counters when they
//! exit. LLVM's *continuous mode* maps the counters to their file instead, which all processes share. That mode cannot
//! profile values, such as the targets of indirect calls.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

use serde_json::Value;

// In these flags, `${0%/*}` is the directory of the wrapper.
const COUNTING_FLAGS: &str =
    r#"-Cprofile-generate="${0%/*}/../counters" -Cllvm-args=-runtime-counter-relocation -Cllvm-args=-disable-vp"#;
const GUIDED_FLAGS: &str = r#"-Cprofile-use="${0%/*}/merged.profdata" -Cllvm-args=-disable-vp"#;

/// The variable that names LLVM's tool for merging profiles, as in cargo-llvm-cov.
const PROFDATA: &str = "LLVM_PROFDATA";

/// The two builds of one executable, in the subdirectory `optimized` of the target directory.
pub(super) struct GuidedBuild {
    /// The arguments of `cargo build` that select the executable.
    flags: Vec<String>,
    directory: PathBuf,
    host: String,
    profdata: PathBuf,
}

impl GuidedBuild {
    /// Prepares the builds in the workspace of the working directory, and compiles nothing.
    ///
    /// # Errors
    ///
    /// Fails if there is no workspace, or no `llvm-profdata` that matches the compiler.
    pub(super) fn new(flags: Vec<String>) -> Result<GuidedBuild, String> {
        let mut cargo = tool("cargo");
        cargo.args(["metadata", "--no-deps", "--format-version=1"]);
        cargo.args(flags.iter().filter(|flag| flag.starts_with("--manifest-path=")));
        let target =
            paths_in(&output(&mut cargo)?, "target_directory").pop().ok_or("Cargo names no target directory")?;
        let directory = target.join("optimized");
        let version = output(tool("rustc").arg("-vV"))?;
        let host = field(&version, "host:").ok_or("rustc names no host")?.to_owned();
        let llvm = llvm_version(&version).ok_or("rustc names no version of LLVM")?;
        let sysroot = output(tool("rustc").args(["--print", "sysroot"]))?;
        let profdata = find_profdata(&Path::new(&sysroot).join("lib/rustlib").join(&host).join("bin"), llvm)?;
        Ok(GuidedBuild { flags, directory, host, profdata })
    }

    /// Builds the executable with counters, and returns the command that runs it and collects them.
    ///
    /// # Errors
    ///
    /// Fails if the build does, or if it has no single executable.
    pub(super) fn counting(&self) -> Result<Command, String> {
        let mut command = Command::new(self.build("counting", COUNTING_FLAGS)?);
        remove(&self.counters())?;
        // `%c` selects the continuous mode, and `%m` lets processes share the file.
        command.env("LLVM_PROFILE_FILE", self.counters().join("%m%c.profraw"));
        Ok(command)
    }

    /// Builds the executable with the counters that its runs have left, and returns its path.
    ///
    /// # Errors
    ///
    /// Fails if there are no counters, or the build fails.
    pub(super) fn guided(&self) -> Result<PathBuf, String> {
        // Cargo does not know that the build depends on the profile.
        let target = self.directory.join("guided");
        remove(&target)?;
        fs::create_dir_all(&target).map_err(|error| format!("{}: {error}", target.display()))?;
        let mut merge = Command::new(&self.profdata);
        merge.arg("merge").arg("--output").arg(target.join("merged.profdata")).arg(self.counters());
        output(&mut merge)?;

        let built = self.build("guided", GUIDED_FLAGS)?;
        let path = self.directory.join("dst");
        fs::rename(built, &path).map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(path)
    }

    fn counters(&self) -> PathBuf {
        self.directory.join("counters")
    }

    /// Builds in a subdirectory with further flags of rustc, and returns the path of the executable.
    fn build(&self, name: &str, rustc_flags: &str) -> Result<PathBuf, String> {
        let target = self.directory.join(name);
        let wrapper = target.join("wrapper");
        // With `--target`, Cargo passes that flag for all crates but build scripts and macros.
        let script =
            format!("#!/bin/sh\ncase \" $* \" in *' --target '*) exec \"$@\" {rustc_flags};; esac\nexec \"$@\"\n");
        fs::create_dir_all(&target)
            .and_then(|()| fs::write(&wrapper, script))
            .and_then(|()| fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)))
            .map_err(|error| format!("{}: {error}", wrapper.display()))?;

        let mut cargo = tool("cargo");
        cargo.args(["build", "--release", "--message-format=json-render-diagnostics", "--target", &self.host]);
        cargo.arg("--target-dir").arg(&target).args(&self.flags);
        cargo.env("RUSTC_WRAPPER", wrapper).env("CARGO_BUILD_BUILD_DIR", &target).stderr(Stdio::inherit());
        let built = paths_in(&output(&mut cargo)?, "executable");
        match &built[..] {
            [only] => Ok(only.clone()),
            _ => Err(format!("expected one executable, found {}: select it with `-- --bin NAME`", built.len())),
        }
    }
}

/// A command for `cargo` or `rustc`. The variables `CARGO` and `RUSTC` override these executables.
fn tool(name: &str) -> Command {
    Command::new(env::var_os(name.to_uppercase()).unwrap_or(name.into()))
}

/// The standard output of a command that succeeds.
fn output(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let ended = command.output().map_err(|error| format!("cannot run {program}: {error}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    match text(&ended.stderr) {
        _ if ended.status.success() => Ok(text(&ended.stdout)),
        error if error.is_empty() => Err(format!("{program} failed with {}; see any error above", ended.status)),
        error => Err(format!("\n{error}")),
    }
}

/// The paths that Cargo's lines of JSON have under a key.
fn paths_in(lines: &str, key: &str) -> Vec<PathBuf> {
    let objects = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    objects.filter_map(|object| object[key].as_str().map(PathBuf::from)).collect()
}

fn remove(directory: &Path) -> Result<(), String> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(format!("{}: {error}", directory.display())),
        _ => Ok(()),
    }
}

/// The word after `name` in the version text of a tool.
fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.split_once(name)?.1.split_whitespace().next()
}

/// The major version of LLVM in such a text. It decides the format of profiles.
fn llvm_version(text: &str) -> Option<&str> {
    field(text, "LLVM version:").or_else(|| field(text, "LLVM version"))?.split('.').next()
}

/// Finds the `llvm-profdata` of a major version: in the variable, or else among rustup's tools and in `PATH`.
fn find_profdata(rustup_tools: &Path, llvm: &str) -> Result<PathBuf, String> {
    let candidates = match env::var_os(PROFDATA) {
        Some(path) => vec![path.into()],
        None => {
            vec![rustup_tools.join("llvm-profdata"), format!("llvm-profdata-{llvm}").into(), "llvm-profdata".into()]
        }
    };
    let mut found = "none".to_owned();
    for path in candidates {
        let text = output(Command::new(&path).arg("--version").stderr(Stdio::null())).unwrap_or_default();
        match llvm_version(&text) {
            Some(version) if version == llvm => return Ok(path),
            Some(version) => found = format!("that of LLVM {version} in `{}`", path.display()),
            None => {}
        }
    }
    Err(format!(
        "expected the `llvm-profdata` of LLVM {llvm}, which the compiler uses, found {found}: run `rustup component \
         add llvm-tools`, or set {PROFDATA} to its path"
    ))
}
