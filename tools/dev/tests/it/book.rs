//! What the README and the book show is real. The blocks of a page are taken in order, in one directory:
//!
//! | block | test |
//! |---|---|
//! | `console` | each `$` command is run as it is, and prints the shown lines in order; it fails if they say `FAIL` |
//! | a command in it that runs `gdb` or a large scenario | is run only by an ignored test |
//! | the same, on the pages of the course and of the shop | is run only by an ignored test, in a copy of their example |
//! | `console shop`, in the README | is run after the page of the shop |
//! | `toml`, `c` | is written to the file that its first line names, for later commands |
//! | `console installed`, and a file such as `go installed` | the same, but only by an ignored test, in an empty directory |
//! | `rust` | is an excerpt of the template of `dst new system`, or of the example programs |
//! | `yaml` | is an excerpt of its nightly workflow |
//! | `sh` | takes too long as it is: [`crate::examples`] runs it with fewer seeds |
//!
//! A line `...` stands for omitted lines, and `…` for a part of a line. The word `SEED` in a command stands for the
//! seed that the last failure has offered for a replay, and `TIME` for the time of that failure. The references are
//! tested beside the code that they describe.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{files, root, scratch};

const BOOK: &str = "tools/book";

/// The README, and the pages of the book that are not references.
pub(crate) fn pages() -> Vec<PathBuf> {
    let references = references();
    let book = files(&root().join(BOOK), "md").into_iter().filter(|page| !references.contains(page));
    [root().join("README.md")].into_iter().chain(book).collect()
}

pub(crate) fn references() -> Vec<PathBuf> {
    files(&root().join(BOOK).join("reference"), "md")
}

#[test]
fn every_block_is_real() {
    let pages = pages().into_iter().filter(|page| !page.ends_with(COURSE) && !page.ends_with(SHOP));
    let commands: usize = pages.map(|page| check_page(&fs::read_to_string(page).unwrap())).sum();
    assert!(commands >= 20, "{commands}");
}

/// The variable `DST_PAGE` selects the pages whose paths contain its value.
#[test]
#[ignore = "needs servers, Go, and the `dst` of a release archive in PATH: .ci/run installed"]
fn the_blocks_of_an_installed_dst_are_real() {
    let selected = std::env::var("DST_PAGE").unwrap_or_default();
    // What a page installs goes to a directory of the test, and the crates that it builds share their target directory.
    let own = Path::new(env!("CARGO_TARGET_TMPDIR")).join("installed");
    let prelude = format!(
        "unset CARGO_MANIFEST_DIR; export CARGO_INSTALL_ROOT='{}'; \
         export CARGO_TARGET_DIR=$CARGO_INSTALL_ROOT/target PATH=$PATH:$CARGO_INSTALL_ROOT/bin; ",
        own.display()
    );
    let mut commands = 0;
    for page in pages().iter().filter(|page| page.to_string_lossy().contains(&selected)) {
        let directory = tempfile::tempdir().unwrap();
        let mut shell = Shell::new(directory.path(), prelude.clone());
        for (kind, body) in blocks(&fs::read_to_string(page).unwrap()) {
            match kind.strip_suffix(INSTALLED) {
                Some("console") => commands += shell.check_block(body),
                Some(_) => write_file(&shell.directory, body),
                None => {}
            }
        }
    }
    assert!(commands >= if selected.is_empty() { 20 } else { 1 }, "{commands}");
}

#[test]
#[ignore = "needs gdb: .ci/run gdb"]
fn gdb_prints_what_the_book_shows() {
    check_commands(|command| command.starts_with(GDB));
}

#[test]
#[ignore = "a run takes seconds: .ci/run scenarios"]
fn large_scenarios_print_what_the_book_shows() {
    check_commands(|command| command.contains(LARGE));
}

/// Checks the selected commands of all pages, each in a directory of its own.
fn check_commands(is_selected: fn(&str) -> bool) {
    let mut commands = 0;
    for text in pages().iter().map(|page| fs::read_to_string(page).unwrap()) {
        for (command, shown) in text.split("```").flat_map(steps).filter(|(command, _)| is_selected(command)) {
            Shell::in_a_clone(scratch().path()).check(command, shown);
            commands += 1;
        }
    }
    assert!(commands > 0);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn the_blocks_of_the_course_are_real() {
    let (example, copy) = (root().join("systems/apps/go-raft"), tempfile::tempdir().unwrap());
    for file in [files(&example, "go"), vec![example.join("go.mod")]].concat() {
        fs::copy(&file, copy.path().join(file.file_name().unwrap())).unwrap();
    }
    let text = fs::read_to_string(root().join(COURSE)).unwrap();
    let (mut shell, mut commands) = (Shell::in_a_clone(copy.path()), 0);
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

#[test]
#[ignore = "needs Compose, Go, PostgreSQL and Redis: .ci/run programs_shop"]
fn the_blocks_of_the_shop_are_real() {
    let (example, copy) = (root().join("systems/apps/shop"), tempfile::tempdir().unwrap());
    let mut shell = Shell::in_a_clone(copy.path());
    // Someone may have followed the tutorial in the original.
    shell.check(&format!("cp -R '{}'/* . && rm -rf scenarios small.toml", example.display()), "");
    let text = fs::read_to_string(root().join(SHOP)).unwrap();
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let of_readme = blocks(&readme).filter(|(kind, _)| *kind == "console shop");
    let consoles = blocks(&text).filter(|(kind, _)| *kind == "console").chain(of_readme);
    let commands: usize = consoles.map(|(_, body)| shell.check_block(body)).sum();
    assert!(commands >= 10, "{commands}");

    // One bug can fail all tests. So each of the bugs that the tutorial does not follow must also be found alone.
    let others = [("stale-price", "PricesAreCurrent"), ("lost-job", "OrdersAreShipped"), ("old-address", "Health")];
    for (bug, test) in others {
        shell.check(&format!("PLANTED={bug} dst new scenario compose.yaml {bug}"), "...\n");
        let expected = format!("...\n  program:test:shop.Test{test}  programs, …\n...\nFAIL, …\n");
        shell.check(&format!("dst sweep scenarios/programs/{bug}.toml --seeds 50 --fail-fast"), &expected);
    }
}

const SHOP: &str = "tools/book/tutorial/compose.md";
const COURSE: &str = "tools/book/guides/course.md";
const INSTALLED: &str = " installed";
const GDB: &str = "gdb ";
const LARGE: &str = "scenarios/large/";

/// The kind and the body of each code block of a page.
fn blocks(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap())
}

/// Each command of a block, with the output that is shown.
fn steps(block: &str) -> impl Iterator<Item = (&str, &str)> {
    let first = block.strip_prefix("$ ").or_else(|| Some(block.split_once("\n$ ")?.1));
    let steps = first.into_iter().flat_map(|rest| rest.split("\n$ "));
    steps.map(|step| step.split_once('\n').unwrap_or((step, "")))
}

/// Writes a block to the file that the comment in its first line names.
fn write_file(directory: &Path, body: &str) {
    fs::write(directory.join(file_name(body)), body).unwrap();
}

fn file_name(body: &str) -> &str {
    let first = body.lines().next().unwrap();
    first.strip_prefix("# ").or(first.strip_prefix("// ")).expect("a comment with the name of the file")
}

/// Returns the number of commands.
fn check_page(text: &str) -> usize {
    let directory = scratch();
    let (mut shell, mut commands) = (Shell::in_a_clone(directory.path()), 0);
    for block in blocks(text) {
        match block {
            (kind, _) if kind.ends_with(INSTALLED) => {}
            ("console", body) => commands += shell.check_block(body),
            // A small scenario, which `examples` sweeps.
            ("toml", body) if body.starts_with("# cargo dst ") => {}
            // A part of a scenario for installed servers, or of its client, which `.ci/run` sweeps.
            ("toml" | "python", body) if body.starts_with("# systems/") || body.starts_with("# tools/") => {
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
                let file = match kind {
                    "rust" if body.contains("Program::") => "tools/dst/examples/ticking.rs",
                    "rust" if body.contains("Forgetful") => "sim/seedbed/examples/register.rs",
                    "rust" => "tools/dst/template/main.rs",
                    _ => "tools/dst/template/nightly.yml",
                };
                assert_shows(file, &fs::read_to_string(root().join(file)).unwrap(), body, |line| {
                    line.trim().to_owned()
                });
            }
            ("sh" | "console shop", _) => {}
            (kind, _) => panic!("no test for a block of the kind `{kind}`"),
        }
    }
    commands
}

/// The state that the commands of one page share.
struct Shell {
    directory: PathBuf,
    /// Shell commands that precede each command of the page.
    prelude: String,
    /// The value of `SEED`.
    seed: String,
    /// The value of `TIME`.
    time: String,
}

impl Shell {
    fn new(directory: &Path, prelude: String) -> Shell {
        Shell { directory: directory.to_owned(), prelude, seed: String::new(), time: String::new() }
    }

    /// A shell in which `dst`, `cargo dst` and `target/debug/dst` all start the program of this package.
    fn in_a_clone(directory: &Path) -> Shell {
        let prelude = r#"cargo() { if [ "$1" = dst ]; then shift; "$0" "$@"; else command cargo "$@"; fi; }
            dst() { PATH=$(dirname "$0"):$PATH "$0" "$@"; }
        "#;
        Shell::new(directory, prelude.to_owned())
    }

    /// Returns the number of commands.
    fn check_block(&mut self, body: &str) -> usize {
        let commands = steps(body).filter(|(command, _)| !command.starts_with(GDB) && !command.contains(LARGE));
        commands.map(|(command, shown)| self.check(command, shown)).count()
    }

    fn check(&mut self, command: &str, shown: &str) {
        // These build programs first: `.ci/adapters`, the module `programs` and the tests of `tools` run them.
        if command.starts_with("cd systems/") || command.starts_with("cd tools/dst/tests/") {
            return;
        }
        if let Some(directory) = command.strip_prefix("cd ").filter(|rest| !rest.contains(' ')) {
            return self.directory.push(directory);
        }
        let line = command.replace("target/debug/dst", "\"$0\"").replace(" SEED", &format!(" {}", self.seed));
        let line = line.replace("--path ", &format!("--path {}/", root().display()));
        let line = line.replace(" TIME ", &format!(" {} ", self.time));
        let script = format!("{}{line} 2>&1", self.prelude);
        let mut shell = Command::new("sh");
        let output =
            shell.args(["-c", &script, env!("CARGO_BIN_EXE_dst")]).current_dir(&self.directory).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).replace(&format!("{}/", root().display()), "");
        // `dst explain` describes a failure without failing itself.
        let is_failure = |line: &str| line.trim_start_matches("test result: ").starts_with("FAIL");
        let fails = shown.lines().any(is_failure) && !command.contains("dst explain ");
        assert_eq!(output.status.code(), Some(i32::from(fails)), "the exit code of `{command}`\n{printed}");
        if command.starts_with(GDB) {
            // Line numbers change with every edit of the system, and the alignment changes with them.
            assert_shows(command, &printed, shown, |line| line.replace(|c: char| c.is_ascii_digit() || c == ' ', ""));
        } else {
            assert_shows(command, &printed, shown, str::to_owned);
        }
        let last_word = |line: &str| line.rsplit(' ').next()?.parse::<u64>().ok();
        if let Some(seed) = printed.lines().filter(|line| line.contains("dst replay ")).find_map(last_word) {
            self.seed = seed.to_string();
        }
        if let Some((_, rest)) = printed.lines().find_map(|line| line.strip_prefix("FAIL ")?.split_once(" at ")) {
            self.time = rest.split([':', ' ']).next().unwrap().to_owned();
        }
    }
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

/// The book is also read apart from the repository, so its links must stay inside it.
#[test]
fn relative_links_resolve() {
    let (book, mut links, mut broken) = (root().join(BOOK), 0, Vec::new());
    for page in files(root(), "md") {
        let text = fs::read_to_string(&page).unwrap();
        let inline = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        let defined =
            text.lines().filter(|line| line.starts_with('[')).filter_map(|line| Some(line.split_once("]: ")?.1));
        for target in inline.chain(defined).filter(|target| !target.contains("://")) {
            let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
            let file = if path.is_empty() { page.clone() } else { page.parent().unwrap().join(path) };
            let is_valid = file.canonicalize().is_ok_and(|file| {
                (anchor.is_empty() || has_heading(&file, anchor))
                    && (file.starts_with(&book) || !page.starts_with(&book))
            });
            broken.extend((!is_valid).then(|| format!("{}: {target}", page.display())));
            links += 1;
        }
    }
    assert!(broken.is_empty() && links > 100, "{links} links, of which these are broken: {broken:#?}");
}

#[test]
fn the_table_of_contents_has_every_page() {
    let book = root().join(BOOK);
    let contents = fs::read_to_string(book.join("SUMMARY.md")).unwrap();
    for page in files(&book, "md").iter().filter(|page| !page.ends_with("SUMMARY.md")) {
        let link = format!("]({})", page.strip_prefix(&book).unwrap().display());
        assert!(contents.contains(&link), "{}", page.display());
    }
}

/// A heading's anchor is its words in lower case, with hyphens between them.
fn has_heading(file: &Path, anchor: &str) -> bool {
    fs::read_to_string(file).unwrap().lines().filter(|line| line.starts_with('#')).any(|heading| {
        let words = heading.replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
        words.trim().replace(' ', "-").to_lowercase() == anchor
    })
}
