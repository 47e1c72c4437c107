//! What the README and the book show is real. The blocks of a page are taken in order, in one directory:
//!
//! | block | test |
//! |---|---|
//! | `console` | each `$` command is run as it is, and prints the shown lines in order; it fails if they say `FAIL` |
//! | a command in it that runs `gdb`, a large scenario or an example program | is run only by an ignored test |
//! | the same, on the pages of the course and of the shop | is run only by an ignored test, in a copy of their example |
//! | `console shop`, in the README | is run after the page of the shop |
//! | `toml`, `c` | is written to the file that its first line names, for later commands |
//! | `console installed`, and a file such as `go installed` | the same, but only by an ignored test, in an empty directory |
//! | `rust` | is an excerpt of the template of `dst new system`, of an example program, or of a cluster test |
//! | `yaml` | is an excerpt of its nightly workflow |
//! | `text` | is a diagram |
//! | `sh` | takes too long as it is: [`crate::examples`] runs it with fewer seeds |
//!
//! A line `...` stands for omitted lines, and `…` for a part of a line. The word `SEED` in a command stands for the
//! run that the last failure has offered for a replay, and `TIME` for the time of that failure. The README shows
//! the numbers of one such run, which another build of Redis would change, so any numbers match them. The references
//! are tested beside the code that they describe.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use regex_lite::Regex;
use tempfile::TempDir;

use crate::{FIXED_DATE, STORE, files, root, scratch};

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

#[test]
#[ignore = "needs Redis: .ci/run readme"]
fn the_blocks_of_the_readme_are_real() {
    assert_eq!(check_installed(&root().join("README.md"), without_numbers), 2);
}

/// The variable `DST_PAGE` selects the pages whose paths contain its value.
#[test]
#[ignore = "needs Redis and Go: .ci/run tutorials"]
fn tutorial_blocks_of_an_installed_dst_are_real() {
    let selected = std::env::var("DST_PAGE").unwrap_or_default();
    let mut pages = pages();
    pages.retain(|page| !page.ends_with("README.md") && !page.ends_with(NEW_CRATE));
    pages.retain(|page| page.to_string_lossy().contains(&selected));
    let commands: usize = pages.iter().map(|page| check_installed(page, str::to_owned)).sum();
    assert!(commands >= if selected.is_empty() { 20 } else { 1 }, "{commands}");
}

#[test]
#[ignore = "builds the simulator again: .ci/run installed"]
fn the_blocks_of_a_new_crate_are_real() {
    assert!(check_installed(&root().join(NEW_CRATE), str::to_owned) >= 8);
}

/// `cargo test` has built the template as an example. With the name of the template in place of the tutorial's, that
/// program stands for `cargo dst` in the new crate.
#[test]
#[ignore = "sweeps 600 seeds: .ci/run tutorials"]
fn tutorial_blocks_of_a_new_crate_are_those_of_the_template() {
    let text = fs::read_to_string(root().join(NEW_CRATE)).unwrap().replace("my_lock", "first_lock");
    let directory = tempfile::tempdir().unwrap();
    let mut shell = Shell::new(directory.path(), alias_for(&example("first_lock")));
    // The longer name moves the columns of tables.
    shell.normalize = |line| Vec::from_iter(line.split_whitespace()).join(" ");
    assert!(shell.check_installed_blocks(&text) >= 8);
}

/// Checks the `installed` blocks of a page in an empty directory, and returns the number of commands.
fn check_installed(page: &Path, normalize: fn(&str) -> String) -> usize {
    // What a page installs goes to a directory of the test, and the crates that it builds share their target directory.
    let own = Path::new(env!("CARGO_TARGET_TMPDIR")).join("installed");
    let prelude = format!(
        "export CARGO_INSTALL_ROOT='{}'; \
         export CARGO_TARGET_DIR=$CARGO_INSTALL_ROOT/target PATH=$PATH:$CARGO_INSTALL_ROOT/bin; ",
        own.display()
    );
    let directory = tempfile::tempdir().unwrap();
    let mut shell = Shell::new(directory.path(), prelude);
    shell.normalize = normalize;
    shell.check_installed_blocks(&fs::read_to_string(page).unwrap())
}

fn without_numbers(line: &str) -> String {
    Regex::new(r"\d+").unwrap().replace_all(line, "0").into_owned()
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
    // Someone may have followed the tutorial in the original.
    shell.check(&format!("cp -R '{}'/* . && rm -rf scenarios small.toml", example.display()), "");
    shell
}

#[test]
#[ignore = "needs Compose, Go, PostgreSQL and Redis: .ci/run shop"]
fn the_blocks_of_the_shop_are_real() {
    let copy = tempfile::tempdir().unwrap();
    let mut shell = shop_in(copy.path());
    let text = fs::read_to_string(root().join(SHOP)).unwrap();
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let of_readme = blocks(&readme).filter(|(kind, _)| *kind == "console shop");
    let consoles = blocks(&text).filter(|(kind, _)| *kind == "console").chain(of_readme);
    let commands: usize = consoles.map(|(_, body)| shell.check_block(body)).sum();
    assert!(commands >= 10, "{commands}");
}

/// One bug can fail all tests. So each of the bugs that the tutorial does not follow must also be found alone.
#[test]
#[ignore = "needs Compose, Go, PostgreSQL and Redis: .ci/run programs_shop"]
fn each_bug_of_the_shop_is_found_alone() {
    let copy = tempfile::tempdir().unwrap();
    let mut shell = shop_in(copy.path());
    shell.check("./build-images && echo IMAGES=./target/images >.env", "");
    let others = [
        ("stale-price", "wrong-result:POST /set-price"),
        ("lost-job", "wrong-effect:POST /checkout:shipments"),
        ("old-address", "no-recovery:api"),
    ];
    for (bug, signature) in others {
        shell.check(&format!("PLANTED={bug} dst new scenario compose.yaml {bug}"), "...\n");
        let expected = format!("...\n  program:{signature}  programs, …\n...\nFAIL, …\n");
        shell.check(&format!("dst sweep scenarios/programs/{bug}.toml --seeds 160 --fail-fast"), &expected);
    }
    shell.check("PLANTED=none dst new scenario compose.yaml none", "...\n");
    shell.check("dst sweep scenarios/programs/none.toml --seeds 200", "...\nPASS: 200 runs, 200 passed, …\n");
}

const SHOP: &str = "tools/book/tutorial/compose.md";
const COURSE: &str = "tools/book/guides/course.md";
const NEW_CRATE: &str = "tools/book/tutorial/protocol.md";
const APPS: &str = "scenarios/apps/";
const INSTALLED: &str = " installed";
const GDB: &str = "gdb ";
const LARGE: &str = "scenarios/large/";

/// How a block begins that shows a part of a file of the repository.
const EXCERPTED: [&str; 5] =
    ["# scenarios/apps/", "# scenarios/presets/", "# scenarios/servers/", "# systems/", "# tools/"];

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
                let file = match kind {
                    "rust" if body.contains("Program::") => "tools/dst/examples/ticking.rs",
                    "rust" if body.contains("#[cluster]") => "tools/book/tutorial/rust-service.md",
                    "rust" if body.contains("Trigger::") => "sim/cluster/tests/it/faults.rs",
                    "rust" if text.starts_with("# Writing cluster tests") => "sim/cluster/tests/it/nodes.rs",
                    "rust" => "tools/dst/template/main.rs",
                    _ => "tools/dst/template/nightly.yml",
                };
                assert_shows(file, &fs::read_to_string(root().join(file)).unwrap(), body, |line| {
                    line.trim().to_owned()
                });
            }
            ("sh" | "console shop" | "text", _) => {}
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
    /// The value of `SCENARIO`.
    scenario: String,
    /// The value of `SEED`.
    seed: String,
    /// The value of `TIME`.
    time: String,
    /// Removes from a line what may differ from the page.
    normalize: fn(&str) -> String,
    /// The first directory in `PATH`, which has a link to the installed `dst`.
    bin: TempDir,
}

/// The path of an example program of this package.
fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_BIN_EXE_dst")).with_file_name("examples").join(name)
}

/// A prelude with which `cargo dst` starts a program.
fn alias_for(program: &Path) -> String {
    let program = program.display();
    format!(r#"cargo() {{ if [ "$1" = dst ]; then shift; '{program}' "$@"; else command cargo "$@"; fi; }}; "#)
}

impl Shell {
    /// A shell in which `dst` is the command that users install. `DST_INSTALLED` names another build of it.
    fn new(directory: &Path, prelude: String) -> Shell {
        let bin = tempfile::tempdir().unwrap();
        let installed = std::env::var_os("DST_INSTALLED").map_or_else(|| example("installed"), PathBuf::from);
        symlink(installed, bin.path().join("dst")).unwrap();
        let directory = directory.to_owned();
        Shell {
            directory,
            prelude,
            scenario: String::new(),
            seed: String::new(),
            time: String::new(),
            normalize: str::to_owned,
            bin,
        }
    }

    /// A shell in which `cargo dst` and `target/debug/dst` start the program of this package.
    fn in_a_clone(directory: &Path) -> Shell {
        Shell::new(directory, alias_for(env!("CARGO_BIN_EXE_dst").as_ref()))
    }

    /// Returns the number of commands.
    fn check_installed_blocks(&mut self, text: &str) -> usize {
        let mut commands = 0;
        for (kind, body) in blocks(text) {
            match kind.strip_suffix(INSTALLED) {
                Some("console") => commands += self.check_block(body),
                Some(_) => write_file(&self.directory, body),
                None => {}
            }
        }
        commands
    }

    /// Gives the scenarios in the directory the [`FIXED_DATE`].
    fn fix_dates(&self) {
        let date = Regex::new(r#"(?m)^date = "[\d-]+""#).unwrap();
        for file in files(&self.directory.join("scenarios"), "toml") {
            let text = fs::read_to_string(&file).unwrap();
            fs::write(file, &*date.replace(&text, format!("date = {FIXED_DATE:?}"))).unwrap();
        }
    }

    /// Returns the number of commands.
    fn check_block(&mut self, body: &str) -> usize {
        let has_own_test =
            |command: &str| command.starts_with(GDB) || command.contains(LARGE) || command.contains(APPS);
        let commands = steps(body).filter(|(command, _)| !has_own_test(command));
        commands.map(|(command, shown)| self.check(command, shown)).count()
    }

    fn check(&mut self, command: &str, shown: &str) {
        // These build programs first: `.ci/adapters` and the tests of `tools` run them.
        if command.starts_with("cd systems/") || command.starts_with("cd tools/dst/tests/") {
            return;
        }
        if let Some(directory) = command.strip_prefix("cd ").filter(|rest| !rest.contains(' ')) {
            return self.directory.push(directory);
        }
        let line = command.replace("target/debug/dst", "\"$0\"").replace(" SEED", &format!(" {}", self.seed));
        let line = line.replace("--path ", &format!("--path {}/", root().display()));
        let line = line.replace(" SCENARIO ", &format!(" {} ", self.scenario));
        let line = line.replace(" TIME ", &format!(" {} ", self.time));
        let script = format!("PATH='{}':$PATH; {}{line} 2>&1", self.bin.path().display(), self.prelude);
        let mut shell = Command::new("sh");
        shell.env("DST_STORE", STORE);
        let output =
            shell.args(["-c", &script, env!("CARGO_BIN_EXE_dst")]).current_dir(&self.directory).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).replace(&format!("{}/", root().display()), "");
        // `dst explain` describes a failure without failing itself.
        let is_failure =
            |line: &str| line.trim_start_matches("test result: ").trim_start_matches("STILL ").starts_with("FAIL");
        let fails = shown.lines().any(is_failure) && !command.contains("dst explain ");
        let is_other_run = shown.contains("NOT THE SAME RUN");
        let code = match fails {
            true if command.starts_with("cargo test") => 101,
            true => 1,
            false if is_other_run => 4,
            false => 0,
        };
        assert_eq!(output.status.code(), Some(code), "the exit code of `{command}`\n{printed}");
        // Line numbers change with every edit of the system, and the alignment changes with them.
        let of_gdb = |line: &str| line.replace(|c: char| c.is_ascii_digit() || c == ' ', "");
        let normalize = if command.starts_with(GDB) { of_gdb } else { self.normalize };
        let matched = assert_shows(command, &printed, shown, normalize);
        if command.contains("dst new scenario ") {
            self.fix_dates();
        }
        let name = Regex::new(r"dst replay (\S+) (\d+@\w+)").unwrap();
        // A sweep may find several bugs, and the page goes on with the one that it shows.
        let mut shown_first = matched.into_iter().chain(printed.lines());
        if let Some(found) = shown_first.find_map(|line| name.captures(line)) {
            self.scenario = found[1].to_owned();
            self.seed = found[2].to_owned();
        }
        if let Some((_, rest)) = printed.lines().find_map(|line| line.strip_prefix("FAIL ")?.split_once(" at ")) {
            self.time = rest.split([':', ' ']).next().unwrap().to_owned();
        }
    }
}

/// Returns the real line for each shown one.
fn assert_shows<'a>(source: &str, real: &'a str, shown: &str, normalize: fn(&str) -> String) -> Vec<&'a str> {
    let mut lines = real.lines();
    let find = |line: &str| {
        let wanted = normalize(line);
        let found = lines.find(|real| matches(&normalize(real), &wanted));
        found.unwrap_or_else(|| panic!("`{source}` does not have the line\n{line}\nbut\n{real}"))
    };
    shown.lines().filter(|line| line.trim() != "...").map(find).collect()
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
    let book = root().join(BOOK);
    let mut links = 0;
    let mut broken = Vec::new();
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
