//! Checks that the code blocks of the README and of the book show real commands, output and code.
//!
//! The *kind* of a block is the text after its opening fence. The blocks of a page are taken in order, in one
//! directory:
//!
//! | kind | check |
//! |---|---|
//! | `console` | Each `$` command is run. It must print the shown lines in order, and fail if they say `FAIL`. |
//! | `toml`, `c` | The block is written to the file that its first line names, for later commands. |
//! | `console installed`, `go installed` and so on | The same, with the installed `dst` in an empty directory. |
//! | `console real` | Like `console`, in a copy of the clone in which Cargo builds the real back end. |
//! | `console timed` | The sweep lasts a fixed time, so it runs with one seed instead, and its figures may differ. |
//! | `rust`, `yaml` | The block must be an excerpt of a file: see [`source_of_excerpt`]. |
//! | `sh` | The command is too slow as shown, so [`crate::examples`] runs it with fewer seeds. |
//! | `text` | The block is a diagram, and is not checked. |
//!
//! Whatever is slow or needs other software is left to the ignored tests. The reference pages are not checked here, but
//! beside the code that they describe.
//!
//! In the shown output, a line `...` stands for omitted lines, and `…` for a part of a line. In a command, `SCENARIO`,
//! `SEED` and `TIME` stand for those of the last failure that the page has shown.

mod links;
mod shell;

use std::fs;
use std::path::{Path, PathBuf};

use e2e::{Exit, Project};

use self::shell::{Shell, assert_shows};
use crate::one_build::{built_clone, target_directory};
use crate::{CARGO_DST, files, root, scratch};

const BOOK: &str = "tools/book";

// The pages that have tests of their own.
const README: &str = "README.md";
const SHOP: &str = "tools/book/tutorial/compose.md";
const COURSE: &str = "tools/book/guides/course.md";
const NEW_CRATE: &str = "tools/book/tutorial/protocol.md";
const REAL: &str = "tools/book/guides/real.md";

// The texts that mark a command which only an ignored test runs.
const APPS: &str = "scenarios/apps/";
const GDB: &str = "gdb ";
const LARGE: &str = "scenarios/large/";

/// The suffix of the kind of a block that uses the installed `dst`, as in `console installed`.
const INSTALLED: &str = " installed";

/// The first line of a block that is an excerpt of a file of the repository begins with one of these.
const EXCERPTED: [&str; 5] =
    ["# scenarios/apps/", "# scenarios/presets/", "# scenarios/servers/", "# systems/", "# tools/"];

/// The README, and the pages of the book that are not references.
pub(crate) fn pages() -> Vec<PathBuf> {
    let references = references();
    let book = files(&root().join(BOOK), "md").into_iter().filter(|page| !references.contains(page));
    [root().join(README)].into_iter().chain(book).collect()
}

pub(crate) fn references() -> Vec<PathBuf> {
    files(&root().join(BOOK).join("reference"), "md")
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn every_code_block_matches_the_real_output_or_source() {
    let pages = pages().into_iter().filter(|page| ![README, COURSE, SHOP].iter().any(|own| *page == root().join(own)));
    let commands = check_each(pages, |page| check_page(&fs::read_to_string(page).unwrap()));
    assert!(commands >= 20, "{commands}");
}

/// Returns the number of commands in all pages. One change often affects many, so a mismatch does not end the check.
fn check_each(pages: impl IntoIterator<Item = PathBuf>, check: fn(&Path) -> usize) -> usize {
    let mut commands = 0;
    let mut outdated = Vec::new();
    for page in pages {
        match std::panic::catch_unwind(|| check(&page)) {
            Ok(count) => commands += count,
            Err(_) => outdated.push(page),
        }
    }
    assert!(outdated.is_empty(), "these pages are outdated: {outdated:#?}");
    commands
}

/// Unlike the other pages, the README is checked by `cargo test`.
#[test]
fn the_blocks_of_the_readme_are_real() {
    assert_eq!(check_page(&fs::read_to_string(root().join(README)).unwrap()), 2);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_table_of_the_readme_has_the_real_rows_and_columns() {
    let text = fs::read_to_string(root().join(README)).unwrap();
    let (_, body) = blocks(&text).find(|(kind, _)| *kind == "console timed").unwrap();
    let (command, shown) = steps(body).next().unwrap();
    let line = command.strip_prefix("cargo dst ").unwrap();
    let swept = Project::at(root(), CARGO_DST).dst(&format!("{line} --seeds 1")).expect(Exit::Passed);
    assert_shows(command, &swept.out, shown, |line| {
        let words = line.split_whitespace().map(|word| if word.contains(char::is_numeric) { "0" } else { word });
        Vec::from_iter(words).join(" ")
    });
}

/// The variable `DST_PAGE` selects the pages whose paths contain its value.
#[test]
#[ignore = "needs Redis and Go: .ci/run tutorials"]
fn tutorial_blocks_of_an_installed_dst_are_real() {
    let selected = std::env::var("DST_PAGE").unwrap_or_default();
    let mut pages = pages();
    pages.retain(|page| !page.ends_with(NEW_CRATE));
    pages.retain(|page| page.to_string_lossy().contains(&selected));
    let commands = check_each(pages, check_installed);
    let minimum = if selected.is_empty() { 20 } else { 1 };
    assert!(commands >= minimum, "{commands}");
}

/// This tutorial adds a crate to the clone, so it gets a copy.
#[test]
#[ignore = "sweeps 600 seeds: .ci/run tutorials"]
fn tutorial_blocks_of_a_new_crate_are_real() {
    let clone = built_clone();
    let mut shell = shell_in_built(clone.directory());
    let text = fs::read_to_string(root().join(NEW_CRATE)).unwrap();
    assert!(shell.check_installed_blocks(&text.replace("~/seedbed", clone.directory().to_str().unwrap())) >= 8);
}

#[test]
#[ignore = "builds twelve executables: .ci/run real_systems"]
fn real_processes_print_what_the_book_shows() {
    let clone = built_clone();
    let mut shell = shell_in_built(clone.directory());
    let text = fs::read_to_string(root().join(REAL)).unwrap();
    let consoles = blocks(&text).filter(|(kind, _)| *kind == "console real");
    assert!(consoles.map(|(_, body)| shell.check_block(body)).sum::<usize>() >= 10);
}

/// A shell in a copy of the clone, in which Cargo reuses the build of this one.
fn shell_in_built(clone: &Path) -> Shell {
    Shell::new(clone, format!("export CARGO_TARGET_DIR='{}'; ", target_directory().display()))
}

/// Checks the `installed` blocks of a page in an empty directory, and returns the number of commands.
fn check_installed(page: &Path) -> usize {
    // What a page installs goes to a directory of the test, and the crates that it builds share their target directory.
    let install_root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("installed");
    let prelude = format!(
        "export CARGO_INSTALL_ROOT='{}'; \
         export CARGO_TARGET_DIR=$CARGO_INSTALL_ROOT/target PATH=$PATH:$CARGO_INSTALL_ROOT/bin; ",
        install_root.display()
    );
    let directory = tempfile::tempdir().unwrap();
    let mut shell = Shell::new(directory.path(), prelude);
    shell.check_installed_blocks(&fs::read_to_string(page).unwrap())
}

#[test]
#[ignore = "builds the example programs: .ci/run tutorials"]
fn tutorial_commands_with_example_programs_print_what_the_book_shows() {
    check_commands(root(), |command| command.contains(APPS));
}

#[test]
#[ignore = "needs gdb: .ci/run gdb"]
fn gdb_prints_what_the_book_shows() {
    check_commands(scratch().path(), |command| command.starts_with(GDB));
}

#[test]
#[ignore = "a run takes seconds: .ci/run scenarios"]
fn large_scenarios_print_what_the_book_shows() {
    check_commands(scratch().path(), |command| command.contains(LARGE));
}

/// Checks the selected commands of all pages in a directory.
fn check_commands(directory: &Path, is_selected: fn(&str) -> bool) {
    let mut commands = 0;
    for text in pages().iter().map(|page| fs::read_to_string(page).unwrap()) {
        for (command, shown) in text.split("```").flat_map(steps).filter(|(command, _)| is_selected(command)) {
            Shell::in_a_clone(directory).check(command, shown);
            commands += 1;
        }
    }
    assert!(commands > 0);
}

#[test]
#[ignore = "needs Go: .ci/run tutorials"]
fn tutorial_blocks_of_the_course_are_real() {
    let example = root().join("systems/apps/go-raft");
    let copy = tempfile::tempdir().unwrap();
    for file in [files(&example, "go"), vec![example.join("go.mod")]].concat() {
        fs::copy(&file, copy.path().join(file.file_name().unwrap())).unwrap();
    }
    let text = fs::read_to_string(root().join(COURSE)).unwrap();
    let mut shell = Shell::in_a_clone(copy.path());
    let mut commands = 0;
    for block in blocks(&text) {
        match block {
            ("console", body) => commands += shell.check_block(body),
            ("go", body) => {
                let planted = fs::read_to_string(example.join("start_planted.go")).unwrap();
                assert_shows("start_planted.go", &planted, body, str::to_owned);
            }
            (kind, _) => panic!("no test for a block of the kind `{kind}`"),
        }
    }
    assert!(commands >= 5, "{commands}");
}

/// Copies the shop to a directory, and returns a shell there.
fn shop_in(directory: &Path) -> Shell {
    let mut shell = Shell::in_a_clone(directory);
    let example = root().join("systems/apps/shop");
    // Remove the files that the tutorial writes, in case someone has followed it in the original directory.
    shell.check(&format!("cp -R '{}'/* . && rm -rf scenarios small.toml", example.display()), "");
    shell
}

#[test]
#[ignore = "needs Compose, Go, PostgreSQL and Redis: .ci/run shop"]
fn the_blocks_of_the_shop_are_real() {
    let copy = tempfile::tempdir().unwrap();
    let mut shell = shop_in(copy.path());
    let text = fs::read_to_string(root().join(SHOP)).unwrap();
    let consoles = blocks(&text).filter(|(kind, _)| *kind == "console");
    let commands: usize = consoles.map(|(_, body)| shell.check_block(body)).sum();
    assert!(commands >= 10, "{commands}");
}

/// The shop has several planted bugs, and one of them can hide the others. This enables, one at a time, the bugs that
/// the tutorial does not follow. Without any bug, the shop must pass.
#[test]
#[ignore = "needs Compose, Go, PostgreSQL and Redis: .ci/run programs_shop"]
fn each_bug_of_the_shop_is_found_alone() {
    let copy = tempfile::tempdir().unwrap();
    let mut shell = shop_in(copy.path());
    shell.check("./build-images && echo IMAGES=./target/images >.env", "");
    let import_with = |shell: &mut Shell, bug: &str| {
        shell.check(&format!("dst new scenario compose.yaml {bug}"), "...\n");
        shell.check(&format!("sed -i s/:-all/:-{bug}/ scenarios/programs/{bug}.toml"), "");
    };
    let others = [
        ("stale-price", "wrong-result:POST /set-price"),
        ("lost-job", "wrong-effect:POST /checkout:shipments"),
        ("old-address", "no-recovery:api"),
    ];
    for (bug, signature) in others {
        import_with(&mut shell, bug);
        let expected = format!("...\n  program:{signature}  programs, …\n...\nFAIL, …\n");
        shell.check(&format!("dst sweep scenarios/programs/{bug}.toml --seeds 160 --fail-fast"), &expected);
    }
    import_with(&mut shell, "none");
    shell.check("dst sweep scenarios/programs/none.toml --seeds 256", "...\nPASS: 256 runs, … 0 failed, 0 unknown…\n");
}

/// The kind and the body of each code block of a page.
fn blocks(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap())
}

/// Each command of a block, with the output that is shown.
fn steps(block: &str) -> impl Iterator<Item = (&str, &str)> {
    // The first part of the split precedes the first prompt, unless the block begins with one.
    let mut parts = block.split("\n$ ");
    let first = parts.next().and_then(|part| part.strip_prefix("$ "));
    first.into_iter().chain(parts).map(|step| step.split_once('\n').unwrap_or((step, "")))
}

/// Writes a block to the file that the comment in its first line names.
fn write_file(directory: &Path, body: &str) {
    fs::write(directory.join(file_name(body)), body).unwrap();
}

fn file_name(body: &str) -> &str {
    let first = body.lines().next().unwrap();
    first.strip_prefix("# ").or(first.strip_prefix("// ")).expect("a comment with the name of the file")
}

/// Checks the blocks of a page that need nothing but a clone, and returns the number of commands.
fn check_page(text: &str) -> usize {
    let directory = scratch();
    let mut shell = Shell::in_a_clone(directory.path());
    let mut commands = 0;
    for block in blocks(text) {
        match block {
            (kind, _) if kind.ends_with(INSTALLED) => {}
            ("console", body) => commands += shell.check_block(body),
            // A small scenario, which `examples` sweeps.
            ("toml", body) if body.starts_with("# cargo dst ") => {}
            // A part of a scenario for installed servers, or of its client, which `.ci/run` sweeps.
            ("toml" | "python", body) if EXCERPTED.iter().any(|start| body.starts_with(start)) => {
                let (file, shown) = body["# ".len()..].split_once('\n').unwrap();
                let real = fs::read_to_string(root().join(file)).unwrap();
                assert_shows(file, &real, shown, str::to_owned);
            }
            ("toml" | "c", body) => {
                let file = file_name(body);
                assert!(text.lines().any(|line| line.starts_with("$ ") && line.contains(file)), "{file} is not used");
                write_file(&shell.directory, body);
            }
            (kind @ ("rust" | "yaml"), body) => {
                let file = source_of_excerpt(text, kind, body);
                let real = fs::read_to_string(root().join(file)).unwrap();
                assert_shows(file, &real, body, |line| line.trim().to_owned());
            }
            ("sh" | "console real" | "console timed" | "text", _) => {}
            (kind, _) => panic!("no test for a block of the kind `{kind}`"),
        }
    }
    commands
}

/// The file from which a block of Rust or YAML on this page is taken.
fn source_of_excerpt(page: &str, kind: &str, body: &str) -> &'static str {
    let has_any = |texts: &[&str]| texts.iter().any(|text| body.contains(text));
    match kind {
        // `tutorial_blocks_of_an_installed_dst_are_real` runs the README's test there.
        "rust" if body.starts_with("// tests/points.rs") => "tools/book/tutorial/rust-service.md",
        "rust" if body.contains("Program::") => "tools/dst/examples/ticking.rs",
        "rust" if body.contains("fault_points(") => "sim/cluster/tests/it/fault_points/mod.rs",
        "rust" if body.contains("knob!(") => "sim/cluster/tests/it/failpoints/ledger.rs",
        "rust" if body.contains("Model::custom(") => "sim/cluster/tests/it/custom/log.rs",
        "rust" if body.starts_with("sometimes!(reply") => "sim/cluster/tests/it/probes.rs",
        "rust" if body.contains("node::expose(") => "tools/dst/template/src/server.rs",
        "rust" if body.contains("expose(") => "sim/cluster/tests/it/calls.rs",
        "rust" if body.contains(".watch(") => "sim/cluster/tests/it/watches.rs",
        "rust" if body.contains("Trigger::") => "sim/cluster/tests/it/faults.rs",
        "rust" if body.contains("Times(") => "sim/cluster/tests/it/windows.rs",
        "rust" if body.contains("has_failed_permanently(") => "sim/cluster/tests/it/permanent.rs",
        "rust" if page.starts_with("# Writing cluster tests") => "sim/cluster/tests/it/nodes.rs",
        "rust" if has_any(&["impl System", "struct Params", "fn main"]) => "tools/dst/template/src/main.rs",
        "rust" if body.contains("impl KeyValueClient") => "tools/dst/template/src/client.rs",
        "rust" if has_any(&["rpc::", "fs::", "event!"]) => "tools/dst/template/src/server.rs",
        "rust" => "tools/dst/template/src/testing.rs",
        _ => "tools/dst/template/nightly.yml",
    }
}

#[test]
#[should_panic(expected = "does not have the line\nfirst")]
fn lines_out_of_order_are_noticed() {
    check_page("```console\n$ printf 'first\\nsecond\\n'\nsec…\n...\nfirst\n```");
}

#[test]
fn the_readme_has_at_most_150_lines() {
    let lines = fs::read_to_string(root().join(README)).unwrap().lines().count();
    assert!(lines <= 150, "{lines}");
}
