//! Builds a larger executable of this package, in the same way as the running one, so that Cargo reuses its libraries.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, io};

use serde_json::Value;

/// An executable that is built when a command first needs it.
pub(crate) struct Executable {
    pub(crate) name: &'static str,
    /// The feature of this package that brings its dependencies.
    pub(crate) feature: &'static str,
    /// What it adds, in words.
    pub(crate) contents: &'static str,
}

/// With the default features, it is also the executable that `cargo build` and `cargo test` link.
pub(crate) const WITH_PROGRAMS: Executable =
    Executable { name: "dst-programs", feature: "default", contents: "the loader and the model of Linux" };

impl Executable {
    /// Brings the executable up to date, and returns its path.
    pub(crate) fn build(&self) -> io::Result<PathBuf> {
        let Executable { name, contents, .. } = self;
        if !env::current_exe().is_ok_and(|this| this.with_file_name(name).exists()) {
            eprintln!("note: this command needs {contents}; building them once takes a few minutes");
        }
        self.run_cargo().map_err(|problem| {
            let help = format!("in a clone, run `cargo build --bin {name}` and use that");
            io::Error::other(format!("Cargo has failed ({problem}); {help}"))
        })
    }

    fn run_cargo(&self) -> io::Result<PathBuf> {
        let mut cargo = Command::new(env!("CARGO"));
        // Cargo finds the workspace and its configuration from here. The standard input belongs to the command.
        cargo.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).stdin(Stdio::null());
        cargo.args(["build", "--package", env!("CARGO_PKG_NAME"), "--bin", self.name]);
        cargo.args(["--profile", env!("DST_BUILD_PROFILE")]);
        cargo.args(option_env!("DST_BUILD_TARGET").map(|target| format!("--target={target}")));
        // With fewer features than the running one, Cargo would replace an executable that `cargo test` is using.
        cargo.args(["--no-default-features", "--features", env!("DST_BUILD_FEATURES"), "--features", self.feature]);

        let ended = cargo.arg("--message-format=json-render-diagnostics").stderr(Stdio::inherit()).output()?;
        if !ended.status.success() {
            return Err(io::Error::other(ended.status.to_string()));
        }
        // The libraries come first, and their messages are not worth parsing.
        let lines = ended.stdout.rsplit(|byte| *byte == b'\n');
        let mut messages = lines.filter_map(|line| serde_json::from_slice::<Value>(line).ok());
        let path = messages.find_map(|message| message["executable"].as_str().map(PathBuf::from));
        path.ok_or_else(|| io::Error::other("it has named no executable"))
    }
}
