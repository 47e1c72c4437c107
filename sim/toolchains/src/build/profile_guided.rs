//! Builds an executable with profile-guided optimisation: first with counters, and then with their values.
//!
//! As in [`super::cargo`], a wrapper of the compiler adds the flags, so that the project's own `rustflags` stay.
//!
//! Workers are killed, fork, and may give up the right to write files, so they cannot write their counters when they
//! exit. LLVM's *continuous mode* maps the counters to their file instead, which all processes share. That mode cannot
//! profile values, such as the targets of indirect calls.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

use super::cargo::{BUILD_DIRECTORY, metadata, tool, wrapper_script, write_once};
use super::cargo_json::Artifact;
use super::tool::output;

const COUNTING_FLAGS: &str =
    r#"-Cprofile-generate="${0%/*}/../counters" -Cllvm-args=-runtime-counter-relocation -Cllvm-args=-disable-vp"#;
const GUIDED_FLAGS: &str = r#"-Cprofile-use="${0%/*}/merged.profdata" -Cllvm-args=-disable-vp"#;

/// The variable that names LLVM's tool for merging profiles, as in cargo-llvm-cov.
const PROFDATA: &str = "LLVM_PROFDATA";

/// The two builds of one executable, in the subdirectory `optimized` of the target directory.
pub struct GuidedBuild {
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
    pub fn new(flags: Vec<String>) -> Result<GuidedBuild, String> {
        let here = Path::new(".");
        let directory = metadata(here, &flags)?.target_directory.join("optimized");
        let version = output(tool("rustc", here).arg("-vV"), "")?;
        let host = field(&version, "host:").ok_or("rustc names no host")?.to_owned();
        let llvm = llvm_version(&version).ok_or("rustc names no version of LLVM")?;
        let sysroot = output(tool("rustc", here).args(["--print", "sysroot"]), "")?;
        let profdata = find_profdata(&Path::new(&sysroot).join("lib/rustlib").join(&host).join("bin"), llvm)?;
        Ok(GuidedBuild { flags, directory, host, profdata })
    }

    /// Builds the executable with counters, and returns the command that runs it and collects them.
    ///
    /// # Errors
    ///
    /// Fails if the build does, or if it has no single executable.
    pub fn counting(&self) -> Result<Command, String> {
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
    pub fn guided(&self) -> Result<PathBuf, String> {
        // Cargo does not know that the build depends on the profile.
        let target = self.directory.join("guided");
        remove(&target)?;
        fs::create_dir_all(&target).map_err(|error| format!("{}: {error}", target.display()))?;
        let mut merge = Command::new(&self.profdata);
        merge.arg("merge").arg("--output").arg(target.join("merged.profdata")).arg(self.counters());
        output(merge.stderr(Stdio::piped()), "")?;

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
        write_once(&wrapper, wrapper_script(rustc_flags).as_bytes())
            .map_err(|error| format!("{}: {error}", wrapper.display()))?;

        let mut cargo = tool("cargo", Path::new("."));
        cargo.args(["build", "--release", "--message-format=json-render-diagnostics", "--target", &self.host]);
        cargo.arg("--target-dir").arg(&target).args(&self.flags);
        cargo.env("RUSTC_WRAPPER", wrapper).env(BUILD_DIRECTORY, &target).stderr(Stdio::inherit());
        let messages = output(&mut cargo, "")?;
        let built: Vec<Artifact> = messages.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        match &built[..] {
            [only] => Ok(only.executable.clone().into()),
            _ => Err(format!("expected one executable, found {}: select it with `-- --bin NAME`", built.len())),
        }
    }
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
        let text = output(Command::new(&path).arg("--version").stderr(Stdio::null()), "").unwrap_or_default();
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
