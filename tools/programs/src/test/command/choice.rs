//! Decides whether `dst test` is to run Cargo's tests, Go's tests or a command.

use std::fs;
use std::path::Path;

use anyhow::Result;
use seedbed_tools::seam::{BadInput, DST};

/// The frameworks.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Cargo,
    Go,
    Command,
}

/// What the choice depends on.
#[derive(Clone, Copy, Default)]
pub(super) struct Given<'a> {
    /// One of the flags of `cargo test`, if any was given.
    pub cargo_flag: Option<&'a str>,
    /// One of the flags of `go test`, if any was given.
    pub go_flag: Option<&'a str>,
    /// The first argument that is not an option.
    pub selector: Option<&'a str>,
    /// The first word after `--`.
    pub trailing: Option<&'a str>,
}

/// Chooses by the arguments, and otherwise by the nearest directory that has a project.
///
/// The words after `--` are a command, except that in a Cargo workspace they belong to libtest unless the first one has
/// a slash. No name of a Rust test has one, so the choice does not depend on the commands that are installed.
///
/// # Errors
///
/// If the arguments contradict each other, or nothing decides.
pub(super) fn choose(given: Given<'_>, directory: &Path) -> Result<Kind> {
    let Given { cargo_flag, go_flag, selector, trailing } = given;
    let go_argument = go_flag.or(selector.filter(|it| it.starts_with('.') || it.contains('/')));
    let (has_cargo, has_go) = nearest_project(directory);

    let is_of_libtest = |word: &str| (has_cargo || cargo_flag.is_some()) && !word.contains('/');
    if let Some(command) = trailing.filter(|word| !is_of_libtest(word)) {
        return match cargo_flag.or(go_flag).or(selector) {
            None => Ok(Kind::Command),
            Some(other) => Err(BadInput::error(
                format!("`{other}` has no effect on the command `{command}` after `--`"),
                "remove one of them; arguments for Go tests follow `-args`",
            )),
        };
    }

    // Any remaining words after `--` are for libtest.
    match (cargo_flag.or(trailing), go_argument) {
        (Some(cargo), Some(go)) => Err(BadInput::error(
            format!("`{cargo}` is an argument of `cargo test`, but `{go}` is an argument of `go test`"),
            "test one language at a time",
        )),
        (Some(_), None) => Ok(Kind::Cargo),
        (None, Some(_)) => Ok(Kind::Go),
        (None, None) if has_cargo && has_go => Err(BadInput::error(
            "expected a Cargo workspace or a Go module, found both",
            format!("write `{DST} test --tests` for Rust, or `{DST} test ./...` for Go"),
        )),
        (None, None) if has_cargo => Ok(Kind::Cargo),
        (None, None) if has_go => Ok(Kind::Go),
        (None, None) => Err(BadInput::error(
            format!("expected a Cargo.toml or a go.mod in `{}` or above it, found neither", directory.display()),
            format!("change to the directory of a project, or specify a command: `{DST} test -- ./run-tests`"),
        )),
    }
}

/// Finds the nearest of `directory` and its ancestors that has a project. Returns whether it has a Cargo manifest, and
/// whether it has Go code.
fn nearest_project(directory: &Path) -> (bool, bool) {
    for ancestor in directory.ancestors() {
        let is_cargo = ancestor.join("Cargo.toml").is_file();
        let is_go = has_go(ancestor, ancestor == directory);
        if is_cargo || is_go {
            return (is_cargo, is_go);
        }
    }
    (false, false)
}

/// Whether a directory has a Go module. Code from before modules is recognized only in the working directory.
fn has_go(directory: &Path, is_current: bool) -> bool {
    let mut files = fs::read_dir(directory).into_iter().flatten().flatten();
    let has_module = ["go.mod", "go.work"].iter().any(|name| directory.join(name).is_file());
    has_module || (is_current && files.any(|file| file.file_name().to_string_lossy().ends_with("_test.go")))
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "the test makes files")]
mod tests {
    use super::*;

    #[test]
    fn arguments_decide_and_then_the_nearest_project() {
        let root = tempfile::tempdir().unwrap();
        for file in ["rust/Cargo.toml", "rust/go/go.mod", "both/Cargo.toml", "both/go.mod", "old/a_test.go", "none/a"] {
            fs::create_dir_all(root.path().join(file).parent().unwrap()).unwrap();
            fs::write(root.path().join(file), "").unwrap();
        }
        let none = Given::default();
        let after = |word| Given { trailing: Some(word), ..none };
        for (directory, given, expected) in [
            ("rust", none, Some(Kind::Cargo)),
            ("rust/go/raft", none, Some(Kind::Go)),
            ("old", none, Some(Kind::Go)),
            ("none", none, None),
            ("both", none, None),
            ("both", Given { selector: Some("./..."), ..none }, Some(Kind::Go)),
            ("both", Given { cargo_flag: Some("--lib"), ..none }, Some(Kind::Cargo)),
            ("both", Given { cargo_flag: Some("--lib"), go_flag: Some("-v"), ..none }, None),
            ("rust", after("sleep"), Some(Kind::Cargo)),
            ("rust", after("./sleep"), Some(Kind::Command)),
            ("rust/go", after("sleep"), Some(Kind::Command)),
            ("rust/go", Given { go_flag: Some("-run"), ..after("sleep") }, None),
        ] {
            assert_eq!(choose(given, &root.path().join(directory)).ok(), expected, "{directory}");
        }
    }
}
