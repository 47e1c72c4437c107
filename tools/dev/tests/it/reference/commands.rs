//! `commands.md`: the help of every command, as an installed `dst` prints it, but without what the commands share.

use std::os::unix::fs::symlink;

use super::link;
use crate::DST_PROGRAMS;
use crate::examples::help_texts;

pub(super) fn generate() -> String {
    // A `dst` that finds itself in PATH does not call itself `cargo dst`. Help in a pipe has a fixed width.
    let bin = tempfile::tempdir().unwrap();
    symlink(DST_PROGRAMS, bin.path().join("dst")).unwrap();
    let texts = help_texts(Some(bin.path()));
    let sweep = &texts[&vec!["sweep".to_owned()]];
    let mut links = Vec::new();
    let mut sections = String::new();
    for (words, help) in &texts {
        let name = format!("`{}`", format!("dst {}", words.join(" ")).trim_end());
        let level = if words.len() > 1 { "###" } else { "##" };
        let shown = match &words[..] {
            [command] if command == "sweep" => help.clone(),
            // A subcommand has the examples of its command.
            [_, _] => help.split("\nExamples:").next().unwrap().to_owned(),
            _ => refer_to_sweep(help, sweep),
        };
        sections += &format!("{level} {name}\n\n```text\n{}\n```\n\n", shown.trim_end());
        if !words.is_empty() {
            links.push(link(&name, &name));
        }
    }
    format!("{}\n\n{sections}", links.join(",\n"))
}

/// Replaces the description of each option that the help of `dst sweep` describes in the same words.
fn refer_to_sweep(help: &str, sweep: &str) -> String {
    let shared = entries(sweep);
    let mut shown = String::new();
    for entry in entries(help) {
        let is_shared = shared.iter().any(|other| other.split_whitespace().eq(entry.split_whitespace()));
        match entry.trim_start().split_once("  ") {
            Some((option, description)) if is_shared && option.starts_with("--") => {
                shown += entry.strip_suffix(description.trim_start()).unwrap();
                shown += "See `dst sweep`";
            }
            _ => shown += &entry,
        }
        shown.push('\n');
    }
    shown
}

/// The lines of a help text, except that an option keeps the further lines of its description.
fn entries(help: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for line in help.lines() {
        match entries.last_mut() {
            // An option itself is indented by at most six spaces.
            Some(entry) if line.starts_with("       ") => *entry += &format!("\n{line}"),
            _ => entries.push(line.to_owned()),
        }
    }
    entries
}
