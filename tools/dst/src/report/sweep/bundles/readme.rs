//! The `README.md` of a bundle: the commands that replay its run, a table of its files, and the check's explanation.

use std::path::Path;

use crate::base::command_line::CommandLine;
use crate::catalog::inputs::{self, Inputs};
use crate::report::bundle::{DETAILS, FROZEN, MINIMAL, PAGE};
use crate::report::markup::{self, block, code};
use crate::sweep::failure::Failure;

/// The README of a bundle whose files are still in `directory`, and will be moved to `destination`.
pub(super) fn render(failure: &Failure, destination: &Path, directory: &Path, note: Option<&str>) -> String {
    let Failure { signature, system, scenario, seed, explanation, replay, .. } = failure;
    let mut text = format!("# {}\n\nSystem {system}, scenario {}, seed {seed}. ", code(signature), code(scenario));
    text += &format!("To replay it:\n\n{}\n", block("console", &replay.to_string()));
    let replay = CommandLine::new("replay", destination);
    let commands = format!("{replay}\n{}", replay.with_subcommand("retest"));
    text += &format!("To replay it on another machine, and to test a fix:\n\n{}\n", block("console", &commands));
    if let Some(note) = note {
        text += &format!("{note}\n\n");
    }
    text += &table_of_files(failure, directory);
    if let Ok(Inputs { omitted, places, git_errors, .. }) = Inputs::read(directory)
        && !omitted.is_empty()
    {
        text += "\nThese private files are left out, and a replay needs its own copies:\n\n";
        for path in &omitted {
            text += &format!("- {}\n", code(&path.strip_prefix(&places.project).unwrap_or(path).to_string_lossy()));
        }
        for error in &git_errors {
            text += "\nSome of them may be committed files, but Git could not tell:\n\n";
            text += &block("text", error);
        }
    }
    text + "\nThe check reported:\n\n" + &block("text", explanation)
}

/// Describes the files that exist in `directory`.
fn table_of_files(failure: &Failure, directory: &Path) -> String {
    let mut text = "| file | contents |\n|---|---|\n".to_owned();
    text += "| `scenario.toml` | the saved run: its scenario, seed and digest |\n";
    if let Some(minimal) = &failure.minimal {
        let replay = markup::cell(&markup::command(minimal));
        text += &format!("| `{MINIMAL}` | the smallest scenario with the same failure: {replay} |\n");
    }
    let files = [
        ("trace.txt", "every event, one line each: time, node, kind"),
        ("history.jsonl", "the invocations and responses of clients, one operation per line"),
        (PAGE, "an HTML page that explains the failure, and shows every event with its causes"),
        (FROZEN, "the run with all draws fixed"),
        ("report.json", "verdict, digests, faults and counters"),
    ];
    for (file, what) in files.iter().filter(|(file, _)| directory.join(file).exists()) {
        text += &format!("| `{file}` | {what} |\n");
    }
    if directory.join(inputs::MANIFEST).exists() {
        let what = "the host files that the run read, except for private ones";
        text += &format!("| `{}`, `{}/` | {what} |\n", inputs::MANIFEST, inputs::FILES);
    }
    if directory.join(DETAILS).exists() {
        text += &format!("| `{DETAILS}` | the linearizability violation, as JSON |\n");
    }
    text
}
