//! Every command line that help texts, READMEs and docs show is one that works: it is run, over copies of this
//! repository's scenarios and kept runs, with a seed or a few in place of thousands.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use e2e::{Exit, Project, example, run};

use crate::{CARGO_DST, DST_PROGRAMS, book, files, root, scratch};

/// What stands for something of the reader's, and an example of that.
const PLACEHOLDERS: [(&str, &str); 7] = [
    ("SCENARIO", "scenarios/primary_backup/crash-primary.toml"),
    ("SEED", "18"),
    ("FILE", "scenarios/kv/crash.toml"),
    ("SYSTEM", "kv"),
    ("NAME", "my-own"),
    ("slice:I/N", "slice:1/2"),
    ("N", "2"),
];

/// The shortest sweep that is one.
const SCENARIO: &str = "scenarios/kv/crash.toml";

/// The commands that take no required argument.
const WITHOUT_ARGUMENTS: [&str; 4] = ["check", "list", "schema", "sweep"];

/// The commands for users that the help does not list.
const HIDDEN: [&str; 4] = ["completions", "man", "resume", "schema"];

static HELP: LazyLock<BTreeMap<Vec<String>, String>> = LazyLock::new(|| help_texts(None));

/// The help of the program and of each command, by the words that name the command. `path` replaces `PATH`.
pub(crate) fn help_texts(path: Option<&Path>) -> BTreeMap<Vec<String>, String> {
    let mut all = BTreeMap::new();
    let mut open = vec![Vec::new()];
    open.extend(HIDDEN.map(|name| vec![name.to_owned()]));
    while let Some(words) = open.pop() {
        let mut dst = Command::new(DST_PROGRAMS);
        dst.envs(path.map(|path| ("PATH", path))).args(&words).arg("--help");
        let help = run(&mut dst).expect(Exit::Passed).out;
        // The commands are between the usage, which may be wrapped, and the options.
        let sections = help.split("\n\n").skip(2).take_while(|section| !section.starts_with("Options:"));
        let rows = sections.flat_map(str::lines).filter_map(|line| line.strip_prefix("  "));
        let names = rows.filter(|row| row.starts_with(char::is_lowercase)).filter_map(|row| row.split(' ').next());
        // A long usage has a line of its own.
        open.extend(
            names
                .filter(|name| !["help", "cargo", "dst"].contains(name))
                .map(|name| [&words[..], &[name.to_owned()]].concat()),
        );
        all.insert(words, help);
    }
    all
}

#[test]
fn the_examples_of_help_texts_work_in_each_row() {
    // A command shares its examples with its subcommands.
    let texts: BTreeSet<&str> = HELP.values().filter_map(|help| Some(help.split_once("\nExamples:")?.1)).collect();
    assert!(texts.len() >= 10, "{}", texts.len());
    let commands: usize = texts.iter().map(|text| text.lines().filter_map(command_line).count()).sum();
    assert!(commands > 40, "{commands}");
    for text in seeds::rows(texts, 5) {
        run_all(text, text.lines().filter_map(command_line));
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_examples_of_the_references_work() {
    let readmes = [".github/CONTRIBUTING.md", "scenarios/README.md", "seeds/README.md"].map(|file| root().join(file));
    let mut commands = 0;
    // The page of the commands repeats the help texts.
    for page in book::references().into_iter().chain(readmes).filter(|page| !page.ends_with("commands.md")) {
        let text = fs::read_to_string(page).unwrap();
        commands += run_all(&text, text.lines().flat_map(in_markdown));
    }
    assert!(commands >= 12, "{commands}");
}

/// The commands in prose and in `sh` blocks. [`book`] runs the `console` blocks, exactly as they are.
#[test]
#[ignore = "slow: .ci/run slow"]
fn the_examples_of_the_book_work() {
    let mut commands = 0;
    for page in book::pages() {
        let text = fs::read_to_string(page).unwrap();
        let parts = text.split("```").filter(|part| !part.starts_with("console"));
        commands += run_all(&text, parts.flat_map(str::lines).flat_map(in_markdown));
    }
    assert!(commands >= 10, "{commands}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_examples_of_doc_comments_work() {
    let directories = ["sim", "systems", "tools/dst/src"];
    let mut commands = 0;
    for file in directories.iter().flat_map(|directory| files(&root().join(directory), "rs")) {
        let text = fs::read_to_string(file).unwrap();
        let docs = text.lines().filter_map(|line| {
            let line = line.trim_start();
            line.strip_prefix("///").or_else(|| line.strip_prefix("//!"))
        });
        commands += run_all(&text, docs.flat_map(in_markdown));
    }
    assert!(commands >= 3, "{commands}");
}

/// The command that a line of a help text or of a console consists of. What comes two spaces after it explains it. A
/// `cd` stays before it.
fn command_line(line: &str) -> Option<String> {
    let (before, words) = line.trim_start().trim_start_matches("$ ").split_once("cargo dst")?;
    let words = words.strip_prefix("-release").unwrap_or(words);
    let is_command = before.is_empty() || (before.starts_with("cd ") && before.ends_with(" && "));
    is_command.then(|| before.to_owned() + words.split("  ").next().unwrap_or_default().trim())
}

/// The commands in a line of Markdown: the line itself, or what is between backticks.
fn in_markdown(line: &str) -> Vec<String> {
    match command_line(line) {
        Some(command) => vec![command],
        None => line.split('`').skip(1).step_by(2).filter_map(command_line).collect(),
    }
}

/// Runs the commands of a text one after the other, in a directory of their own. Returns how many there were.
fn run_all(text: &str, commands: impl Iterator<Item = String>) -> usize {
    // Each adapter is a program of its own, and `.ci/run adapters` runs their examples. A node for Maelstrom has to be
    // built, which `.ci/run programs_maelstrom` does. `.ci/run programs_go` has the compiler of Go, and `.ci/run shop`
    // has Docker Compose. `crate::regressions` has a repository to bisect.
    let elsewhere =
        ["cd systems/adapters/", "maelstrom -", "test ./", "new scenario compose.yaml", "sweep ../bug.toml"];
    let is_elsewhere = |command: &str| elsewhere.iter().any(|it| command.starts_with(it));
    // The example systems are native, so they have no shell. The tests of `tools` run one.
    let is_ours =
        |command: &String| !command.contains(['{', '<']) && !is_elsewhere(command) && !command.ends_with("-- sh");
    // Only a sweep can name a run, so `book` has the examples with a digest.
    let commands: Vec<String> = commands.filter(is_ours).filter(|command| !command.contains("@DIGEST")).collect();
    if commands.is_empty() {
        return 0;
    }
    let directory = scratch();
    // Of another program.
    let written = "{:process 0, :type :invoke, :f :write, :value 3}\n{:process 0, :type :ok, :f :write, :value 3}\n";
    fs::write(directory.path().join("etcd.edn"), written).unwrap();
    let mut done = BTreeSet::new();
    let mut replayed = None;
    for command in &commands {
        let example = Example::parse(command);
        let Example { args, .. } = &example;
        // The text says elsewhere how the file is made.
        if let [replay, file] = &args[..]
            && replay == "replay"
            && !directory.path().join(file).exists()
            && text.contains(&format!("--keep {file}"))
        {
            let last: &Vec<String> = replayed.as_ref().expect("a run to keep");
            run_shown(directory.path(), &[&last[..], &["--keep".to_owned(), file.clone()]].concat(), command);
        }
        // Once is enough for what leaves nothing behind.
        if done.insert(args.clone()) {
            example.run(directory.path(), command);
        }
        if args.first().is_some_and(|first| first == "replay") {
            replayed = Some(args.clone());
        }
    }
    commands.len()
}

/// A command as it is shown, as far as it is `dst`'s.
struct Example {
    args: Vec<String>,
    /// Where its output goes.
    into: Option<String>,
}

impl Example {
    fn parse(command: &str) -> Example {
        let (mut args, into) = words(command);
        assert!(args.first().is_none_or(|first| first != "cd"), "which program is that? {command}");
        for arg in &mut args {
            let place = PLACEHOLDERS.iter().find(|(name, _)| arg.trim_end_matches("...") == *name);
            *arg = place.map_or(arg.clone(), |(_, example)| (*example).to_owned());
        }
        if args.starts_with(&["new", "system"].map(str::to_owned)) {
            // The name of a crate has no hyphen here, and what is beside this workspace is inside of the directory.
            args.iter_mut().for_each(|arg| *arg = arg.replace('-', "_").replace("__", "--").replace("../", "beside/"));
        }
        // What a new system can do is shown by the example that it is made from.
        if args.iter().any(|arg| arg.starts_with("my_store.")) {
            args.iter_mut().for_each(|arg| *arg = arg.replace("my_store", "first_store"));
            args.push("scenarios/first_store".to_owned());
            return Example { args, into };
        }
        // In prose a command is often named without what it takes.
        if HELP.contains_key(&args) && !WITHOUT_ARGUMENTS.contains(&args.join(" ").as_str()) {
            args.push("--help".to_owned());
        }
        Example { args: cheaper(args), into }
    }

    fn run(&self, directory: &Path, shown: &str) {
        let out =
            run_shown(directory, &self.args.iter().map(|arg| expanded(directory, arg)).collect::<Vec<_>>(), shown);
        if let Some(into) = &self.into {
            fs::write(directory.join(into), out).unwrap();
        }
        // The other machines.
        if let Some(at) = self.args.iter().position(|arg| arg.starts_with("slice:")) {
            let parts: usize = self.args[at].rsplit('/').next().unwrap().parse().unwrap();
            for part in 1..=parts {
                let mut args = self.args.clone();
                args[at] = format!("slice:{part}/{parts}");
                run_shown(directory, &args, shown);
            }
        }
    }
}

/// `DIRECTORY/*` as a shell expands it, if the directory has one entry.
fn expanded(directory: &Path, word: &str) -> String {
    let Some(parent) = word.strip_suffix("/*") else { return word.to_owned() };
    let entries: Vec<_> = fs::read_dir(directory.join(parent)).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(entries.len(), 1, "{word}");
    entries[0].display().to_string()
}

/// The same command about less: few seeds, one scenario or entry if none is named.
fn cheaper(mut args: Vec<String>) -> Vec<String> {
    // There is no cluster here, so the job is only printed. `crate::clusters` submits such jobs.
    if args.iter().any(|arg| arg == "--on") {
        let end = args.iter().position(|arg| arg == "--").unwrap_or(args.len());
        let has_path = !args[1].starts_with("--");
        args.splice(end..end, (!args.contains(&"--print".to_owned())).then(|| "--print".to_owned()));
        args.splice(1..1, (!has_path).then(|| SCENARIO.to_owned()));
        return args;
    }
    let shown = args.clone();
    let has = |flag: &str| shown.iter().any(|arg| arg == flag);
    let words: Vec<&str> = shown.iter().map(String::as_str).collect();
    let mut remove = |flag: &str| {
        if let Some(at) = args.iter().position(|arg| arg == flag) {
            args.drain(at..at + 2);
        }
    };
    let more: &[&str] = match &words[..] {
        _ if has("--help") => &[],
        ["sweep", "seeds", ..] => {
            args[1] = "seeds/primary-backup-new-backup-776.toml".to_owned();
            &[]
        }
        ["sweep", rest @ ..] => {
            remove("--seeds");
            remove("--for");
            let paths: Vec<&str> = rest.iter().copied().take_while(|arg| !arg.starts_with("--")).collect();
            if paths.is_empty() || paths.iter().any(|path| !path.ends_with(".toml")) {
                args.splice(1..=paths.len(), [SCENARIO.to_owned()]);
            }
            // One for each shard.
            if has("--shard") { &["--seeds", "4"] } else { &["--seeds", "1"] }
        }
        ["test", "--", command] if command.contains('/') => &[],
        ["test", ..] => {
            remove("--seeds");
            args.splice(1..1, ["--seeds", "1", "good"].map(str::to_owned));
            &[]
        }
        // `crate::new` checks all scenarios.
        ["check", flags @ ..] if flags.iter().all(|flag| flag.starts_with("--")) => &[SCENARIO],
        ["compare", ..] if !has("--seeds") => &["--seeds", "1"],
        ["replay", ..] if has("--keep") && !has("--freeze") && !has("--max-runs") => &["--max-runs", "20"],
        ["shrink", ..] => &["--max-runs", "2"],
        ["explain", ..] if has("--likelihood") => &["--tries", "1"],
        _ => &[],
    };
    args.extend(more.iter().map(|word| (*word).to_owned()));
    args
}

/// Runs it, and returns what it printed. It may find a bug where that is what it is for, and nothing else may be wrong.
fn run_shown(directory: &Path, args: &[String], shown: &str) -> String {
    let project = match args.iter().any(|arg| arg == "scenarios/first_store") {
        true => Project::at(root().join("tools/dst/template"), example("first_store")),
        false if args[0] == "test" => Project::at(root().join("tools/dst/tests/suite"), CARGO_DST),
        false => Project::at(directory, CARGO_DST),
    };
    // An argument may have spaces.
    let ended = run(project.command("").args(args));
    let may_fail = ["sweep", "replay", "merge", "resume"].contains(&args.first().map_or("", String::as_str));
    let has = |flag: &str| args.iter().any(|arg| arg == flag);
    // A seed that is shown with a planted bug has it.
    let must_fail = args[0] == "replay" && has("--planted") && !has("--reseed-at") && args[1].starts_with("scenarios/");
    let is_right = match ended.exit() {
        Exit::Passed => !must_fail,
        Exit::BugFound => may_fail,
        _ => false,
    };
    assert!(is_right, "cargo dst {shown}\nrun as: {ended}");
    ended.out
}

/// The words of a command as a shell reads them, up to a pipe or a comment; and the file that its output goes to.
fn words(command: &str) -> (Vec<String>, Option<String>) {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None::<char>;
    for c in command.chars().chain([' ']) {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (None, '"' | '\'') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, '|') => break,
            (None, '#') if word.is_none() => break,
            (None, c) if c.is_whitespace() => words.extend(word.take()),
            (_, c) => word.get_or_insert_default().push(c),
        }
    }
    let into = words.iter().position(|word| word == ">").map(|at| words.drain(at..).nth(1).expect("a file"));
    (words, into)
}

#[test]
fn a_command_line_is_read_as_a_shell_does() {
    let (words, into) = words("x 'a b' \"c|d\" > out.json # why");
    assert_eq!((words, into), (vec!["x".to_owned(), "a b".to_owned(), "c|d".to_owned()], Some("out.json".to_owned())));
    assert_eq!(command_line("$ cargo dst list --json | jq").as_deref(), Some("list --json | jq"));
    assert_eq!(command_line("  cargo dst list      what there is").as_deref(), Some("list"));
    assert_eq!(command_line("$ cd ../x && cargo dst list").as_deref(), Some("cd ../x && list"));
    assert_eq!(command_line("so cargo dst list"), None);
    assert_eq!(in_markdown("so `cargo dst check` and `x`"), ["check"]);
}

/// The test above can fail: a command about what does not exist does.
#[test]
#[should_panic(expected = "unknown planted bug")]
fn an_example_about_a_bug_that_does_not_exist_is_noticed() {
    run_all("", ["sweep --planted kv.stale-read --fail-fast".to_owned()].into_iter());
}
