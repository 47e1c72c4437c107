//! What the README and the guide show is real. The blocks of a page are taken in order, in one folder:
//!
//! | block | test |
//! |---|---|
//! | `console` | each `$` command is run as it is, and prints the shown lines in order; it fails if they say `FAIL` |
//! | the same, if it begins with `cargo install` | is run only by an ignored test, with the installed programs in `PATH` |
//! | a `gdb` command in it | is run only by an ignored test |
//! | the same, on the page of the course | is run only by an ignored test, in a copy of the example in Go |
//! | `toml`, `c` | is written to the file that its first line names, for later commands |
//! | `rust` | is an excerpt of the template of `dst new system`, or of the example programs |
//! | `yaml` | is an excerpt of its nightly workflow |
//! | `sh` | takes too long as it is: [`crate::examples`] runs it with fewer seeds |
//!
//! A line `...` stands for omitted lines, and `…` for a part of a line.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{files, root, scratch};

pub(crate) fn pages() -> Vec<PathBuf> {
    [vec![root().join("README.md")], files(&root().join("tools/guide"), "md")].concat()
}

#[test]
fn every_block_is_real() {
    let pages = pages().into_iter().filter(|page| !page.ends_with(COURSE));
    let commands: usize = pages.map(|page| check_page(&fs::read_to_string(page).unwrap())).sum();
    assert!(commands >= 20, "{commands}");
}

#[test]
#[ignore = "builds `dst` in the profile `release`: the step `installed` of .ci/run"]
fn the_blocks_of_an_installed_dst_are_real() {
    let prefix = Path::new(env!("CARGO_TARGET_TMPDIR")).join("installed");
    let setup = format!("export CARGO_INSTALL_ROOT='{}'; PATH=$CARGO_INSTALL_ROOT/bin:$PATH; ", prefix.display());
    let mut commands = 0;
    for text in pages().iter().map(|page| fs::read_to_string(page).unwrap()) {
        let folder = tempfile::tempdir().unwrap();
        for (command, shown) in text.split("```").filter(|block| block.starts_with(INSTALLED)).flat_map(steps) {
            let command = command.replace("--path ", &format!("--path {}/", root().display()));
            check_command(folder.path(), &(setup.clone() + &command), shown);
            commands += 1;
        }
    }
    assert!(commands >= 9, "{commands}");
}

#[test]
#[ignore = "needs gdb: .ci/run gdb"]
fn gdb_prints_what_the_guide_shows() {
    let mut sessions = 0;
    for text in pages().iter().map(|page| fs::read_to_string(page).unwrap()) {
        for (command, shown) in text.split("```").flat_map(steps).filter(|(command, _)| command.starts_with(GDB)) {
            check_command(scratch().path(), command, shown);
            sessions += 1;
        }
    }
    assert!(sessions > 0);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn the_blocks_of_the_course_are_real() {
    let (example, copy) = (root().join("systems/examples/apps/go-raft"), tempfile::tempdir().unwrap());
    for file in [files(&example, "go"), vec![example.join("go.mod")]].concat() {
        fs::copy(&file, copy.path().join(file.file_name().unwrap())).unwrap();
    }
    let text = fs::read_to_string(root().join(COURSE)).unwrap();
    let (mut seed, mut commands) = (String::new(), 0);
    for block in text.split("```").skip(1).step_by(2) {
        match block.split_once('\n').unwrap() {
            ("console", _) => {
                for (command, shown) in steps(block) {
                    let command = format!("PATH=$(dirname \"$0\"):$PATH; {}", command.replace("SEED", &seed));
                    let printed = check_command(copy.path(), &command, shown);
                    seed = seed_to_replay(&printed).map_or(seed, str::to_owned);
                    commands += 1;
                }
            }
            ("go", body) => {
                let planted = fs::read_to_string(example.join("start_planted.go")).unwrap();
                assert_shows("start_planted.go", &planted, body, str::to_owned);
            }
            (kind, _) => panic!("no test for a block of the kind `{kind}`"),
        }
    }
    assert!(commands >= 5, "{commands}");
}

/// The last word of the command with which `dst test` offers to repeat a failure.
fn seed_to_replay(printed: &str) -> Option<&str> {
    printed.lines().find(|line| line.contains("dst replay .dst-test/"))?.rsplit(' ').next()
}

const COURSE: &str = "tools/guide/course.md";
const INSTALLED: &str = "console\n$ cargo install ";
const GDB: &str = "gdb ";

/// Each command of a block, with the output that is shown.
fn steps(block: &str) -> impl Iterator<Item = (&str, &str)> {
    block.split("\n$ ").skip(1).map(|step| step.split_once('\n').unwrap_or((step, "")))
}

/// Returns the number of commands.
fn check_page(text: &str) -> usize {
    let folder = scratch();
    let mut commands = 0;
    for block in text.split("```").skip(1).step_by(2) {
        match block.split_once('\n').unwrap() {
            ("console", _) if block.starts_with(INSTALLED) => {}
            ("console", _) => {
                for (command, shown) in steps(block).filter(|(command, _)| !command.starts_with(GDB)) {
                    check_command(folder.path(), command, shown);
                    commands += 1;
                }
            }
            // A small scenario, which `examples` sweeps.
            ("toml", body) if body.starts_with("# cargo dst ") => {}
            // A part of a scenario for installed servers, which `.ci/programs` sweeps.
            ("toml", body) if body.starts_with("# systems/") || body.starts_with("# tools/") => {
                let (file, shown) = body["# ".len()..].split_once('\n').unwrap();
                let real = fs::read_to_string(root().join(file)).unwrap();
                assert_shows(file, &real, shown, str::to_owned);
            }
            ("toml", body) => {
                let file = body.lines().next().unwrap().strip_prefix("# ").expect("the name of the file");
                let is_used = |line: &str| line.starts_with("$ cargo dst sweep ") && line.contains(file);
                assert!(text.lines().any(is_used), "no sweep uses {file}");
                assert!(body.lines().filter(|line| !line.is_empty()).count() <= 15, "{file} is not short");
                fs::write(folder.path().join(file), body).unwrap();
            }
            ("c", body) => {
                let file = body.lines().next().unwrap().strip_prefix("// ").expect("the name of the file");
                assert!(
                    text.lines().any(|line| line.starts_with("$ cc ") && line.contains(file)),
                    "{file} is not built"
                );
                fs::write(folder.path().join(file), body).unwrap();
            }
            (kind @ ("rust" | "yaml"), body) => {
                let file = match kind {
                    "rust" if body.contains("Program::") => "tools/examples/ticking.rs",
                    "rust" if body.contains(r#"print("invoke""#) => {
                        "systems/examples/apps/axum/src/bin/history-client.rs"
                    }
                    "rust" => "tools/template/main.rs",
                    _ => "tools/template/nightly.yml",
                };
                assert_shows(file, &fs::read_to_string(root().join(file)).unwrap(), body, |line| {
                    line.trim().to_owned()
                });
            }
            ("sh", _) => {}
            (kind, _) => panic!("no test for a block of the kind `{kind}`"),
        }
    }
    commands
}

/// Returns what the command has printed.
fn check_command(folder: &Path, command: &str, shown: &str) -> String {
    // These build programs first: `.ci/adapters`, `.ci/programs` and the tests of `tools` run them.
    if command.starts_with("cd systems/") || command.starts_with("cd tools/tests/") {
        return String::new();
    }
    let script = command.replace("cargo dst", "\"$0\"").replace("target/debug/dst", "\"$0\"") + " 2>&1";
    let output =
        Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_dst")]).current_dir(folder).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout).replace(&format!("{}/", root().display()), "");
    // A story is no verdict.
    let is_failure = |line: &str| line.trim_start_matches("test result: ").starts_with("FAIL");
    let fails = shown.lines().any(is_failure) && !command.contains("dst explain ");
    assert_eq!(output.status.code(), Some(i32::from(fails)), "the exit code of `{command}`\n{printed}");
    if command.starts_with(GDB) {
        // Line numbers change with every edit of the system, and the alignment changes with them.
        assert_shows(command, &printed, shown, |line| line.replace(|c: char| c.is_ascii_digit() || c == ' ', ""));
    } else {
        assert_shows(command, &printed, shown, str::to_owned);
    }
    printed
}

fn assert_shows(source: &str, real: &str, shown: &str, normalize: fn(&str) -> String) {
    let mut lines = real.lines().map(normalize);
    for line in shown.lines().filter(|line| line.trim() != "...").map(normalize) {
        let found = lines.any(|real| matches(&real, &line));
        assert!(found, "`{source}` does not have the line\n{line}\nbut\n{real}");
    }
}

/// Whether a real line is the shown one, in which each `…` stands for any text.
fn matches(real: &str, shown: &str) -> bool {
    let Some((start, rest)) = shown.split_once('…') else { return real == shown };
    let Some(real) = real.strip_prefix(start) else { return false };
    (0..=real.len()).filter_map(|omitted| real.get(omitted..)).any(|real| matches(real, rest))
}

#[test]
fn an_ellipsis_stands_for_any_part_of_a_line() {
    assert!(matches("12 of 100 seeds", "… of 100 …") && matches("12 of 100 seeds", "12 of 100 seeds…"));
    assert!(!matches("12 of 100 seeds", "… of 100") && !matches("12 of 100 seeds", "of …"));
}

#[test]
#[should_panic(expected = "does not have the line\nfirst")]
fn lines_out_of_order_are_noticed() {
    check_page("```console\n$ printf 'first\\nsecond\\n'\nsec…\n...\nfirst\n```");
}

#[test]
fn the_readme_has_at_most_150_lines() {
    let lines = fs::read_to_string(root().join("README.md")).unwrap().lines().count();
    assert!(lines <= 150, "{lines}");
}

#[test]
fn relative_links_resolve() {
    let mut links = 0;
    for page in files(root(), "md") {
        let text = fs::read_to_string(&page).unwrap();
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for target in targets.filter(|target| !target.contains("://")) {
            let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
            let file = if path.is_empty() { page.clone() } else { page.parent().unwrap().join(path) };
            assert!(file.exists() && (anchor.is_empty() || has_heading(&file, anchor)), "{}: {target}", page.display());
            links += 1;
        }
    }
    assert!(links > 100, "{links}");
}

/// A heading's anchor is its words in lower case, with hyphens between them.
fn has_heading(file: &Path, anchor: &str) -> bool {
    fs::read_to_string(file).unwrap().lines().filter(|line| line.starts_with('#')).any(|heading| {
        let words = heading.replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
        words.trim().replace(' ', "-").to_lowercase() == anchor
    })
}
