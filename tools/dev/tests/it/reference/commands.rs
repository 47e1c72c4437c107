//! `commands.md`: the help of every command, as an installed `dst` prints it.

use std::os::unix::fs::symlink;

use super::{link, sentence, table};
use crate::DST;
use crate::examples::help_texts;

pub(super) fn generate() -> String {
    // A `dst` that finds itself in PATH does not call itself `cargo dst`. Help in a pipe has a fixed width.
    let bin = tempfile::tempdir().unwrap();
    symlink(DST, bin.path().join("dst")).unwrap();
    let texts = help_texts(Some(bin.path()));
    let mut overview = Vec::new();
    let mut sections = String::new();
    for (words, help) in &texts {
        let name = format!("`{}`", format!("dst {}", words.join(" ")).trim_end());
        let level = if words.len() > 1 { "###" } else { "##" };
        sections += &format!("{level} {name}\n\n```text\n{}\n```\n\n", help.trim_end());
        if !words.is_empty() {
            overview.push([link(&name, &name), sentence(help)]);
        }
    }
    table(["Command", "Purpose"], overview) + &sections
}
