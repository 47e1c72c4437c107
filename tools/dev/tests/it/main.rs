//! Tests of `dst` with the systems of this repository. They form one test program, because linking is slow.
//!
//! | module | what it tests |
//! |---|---|
//! | [`binary`], [`compare`], [`detection`], [`new`], [`seeds`] | the commands |
//! | [`ci`] | the steps that `.ci/run` chooses |
//! | [`clusters`] | sweeps on a real Slurm and a real Kubernetes, which `.ci/run` starts |
//! | [`compatibility`] | the files and the outputs of release 0.1 |
//! | [`delegation`] | `cargo dst` passes the commands that need further systems or programs to a larger executable |
//! | [`exports`] | the history of each system, exported and read back |
//! | [`github`] | the workflows of GitHub Actions, in an emulator |
//! | [`installed`] | the `dst` that Cargo installs: its example system, and where it came from |
//! | [`minimal`] | shrinking of the planted bugs |
//! | [`oddities`] | unusual scenarios that a correct system passes |
//! | [`one_build`] | the installation and a new crate reuse the build of the clone |
//! | [`packages`] | the published packages: their order, and a build without `--cfg madsim` |
//! | [`programs`] | the example programs, the presets and the published failures, with what `.ci/run` installs |
//! | [`reference`] | the pages of the book that are generated from the code |
//! | [`real`] | the real back end, on this host and as a program |
//! | [`regressions`] | the regression scenarios that `--keep` writes, and the commands that use them |
//! | [`repository`] | every unit test is run; the layout of the packages |
//! | [`schema`] | the schema of scenarios, over all scenario files |
//! | [`stamp`] | the commit that the build script puts into `dst` |
//! | [`stored`] | a specimen of each version of each stored format |
//! | [`template`] | the tests of the crate that `dst new system` writes |
//! | [`examples`] | the commands in help texts, READMEs and docs |
//! | [`book`] | the output, scenarios and code that the README and the book show; links |

#![allow(clippy::disallowed_methods, reason = "the tests start processes, and read and write the host's own files")]

mod binary;
mod book;
mod ci;
mod clusters;
mod compare;
mod compatibility;
mod delegation;
mod detection;
mod examples;
mod exports;
mod github;
mod installed;
mod known;
mod minimal;
mod new;
mod oddities;
mod one_build;
mod optimize;
mod packages;
mod programs;
mod real;
mod reference;
mod regressions;
mod repository;
mod schema;
mod seeds;
mod stamp;
mod stored;
#[path = "../../src/systems.rs"]
mod systems;
#[allow(dead_code, reason = "it has a `main`")]
#[path = "../../../dst/template/src/main.rs"]
mod template;

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// `dst new` writes the date of tomorrow into a scenario. Tests replace it, so that they make the same runs each day.
const FIXED_DATE: &str = "2026-01-01";

/// What `cargo dst` runs. It often asks Cargo for one of the next two, so most tests start those directly.
const CARGO_DST: &str = env!("CARGO_BIN_EXE_dst-examples");

/// The `dst` of a clone, with all example systems.
const DST: &str = env!("CARGO_BIN_EXE_dst-systems");

/// The same with programs.
const DST_PROGRAMS: &str = env!("CARGO_BIN_EXE_dst-programs");

/// The root of the repository.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// The repository as a project, for commands that write nothing into it.
fn in_repository() -> e2e::Project {
    e2e::Project::at(root(), DST)
}

/// The sorted paths of all files with this extension below a directory, except those of Cargo, git and the user.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let path = entry.path();
        let is_ours = ["target", ".git", "systems/mine"].iter().all(|other| !path.ends_with(other));
        if entry.file_type().unwrap().is_dir() && is_ours {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|own| own == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// A directory with copies of the native scenarios and the kept runs, for commands that write.
fn scratch() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (name, extension) in [("scenarios", "toml"), ("seeds", "toml"), ("seeds", "lock")] {
        for file in files(&root().join(name), extension) {
            if file.ancestors().any(|above| above.join(".dst-ignore").exists()) {
                continue;
            }
            let copy = directory.path().join(file.strip_prefix(root()).unwrap());
            fs::create_dir_all(copy.parent().unwrap()).unwrap();
            fs::copy(file, copy).unwrap();
        }
    }
    directory
}
