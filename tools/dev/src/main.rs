//! The `dst` command, with the systems of this repository.
//!
//! These systems are native, so the first sweep does not wait for the loader and the model of Linux to compile. A
//! command that needs them is passed to `dst-programs`.

mod systems;

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

const WITH_PROGRAMS: &str = "dst-programs";
const TRIPLE: &str = env!("DST_TRIPLE");

fn main() -> ExitCode {
    seedbed_tools::set_commit(env!("DST_COMMIT"));
    seedbed_tools::delegate_programs(build_with_programs);
    seedbed_tools::main(systems::all())
}

/// Brings `dst-programs` up to date, in the profile and the target directory of this build, and returns its path.
fn build_with_programs() -> io::Result<PathBuf> {
    // `OUT_DIR` is `TARGET/PROFILE/build/PACKAGE/out`, or `TARGET/TRIPLE/PROFILE/...` in a build with `--target`.
    let profile_directory = Path::new(env!("OUT_DIR")).ancestors().nth(3).expect("Cargo has chosen the path");
    let target = profile_directory.parent().expect("Cargo has chosen the path");

    // The directory has the name of the profile, except that `dev` builds into `debug`.
    let profile = match profile_directory.file_name() {
        Some(name) if name != "debug" => name,
        _ => "dev".as_ref(),
    };

    let executable = profile_directory.join(WITH_PROGRAMS);
    if !executable.exists() {
        eprintln!("note: this command needs the loader and the model of Linux; building them once takes a few minutes");
    }

    let mut cargo = Command::new(env!("CARGO"));
    // Cargo finds the workspace and its flags from its working directory. The standard input belongs to the command.
    cargo.current_dir(env!("CARGO_MANIFEST_DIR")).stdin(Stdio::null());
    cargo.args(["build", "--bin", WITH_PROGRAMS]).arg("--profile").arg(profile);

    // If this build has used `--target`, the real target directory is one level further up.
    match target.parent() {
        Some(parent) if target.ends_with(TRIPLE) => cargo.args(["--target", TRIPLE, "--target-dir"]).arg(parent),
        _ => cargo.arg("--target-dir").arg(target),
    };

    let problem = match cargo.status() {
        Ok(status) if status.success() => return Ok(executable),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    let help =
        format!("Cargo has failed ({problem}); in a clone, run `cargo build --bin {WITH_PROGRAMS}` and use that");
    Err(io::Error::other(help))
}
