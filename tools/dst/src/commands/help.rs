//! Prints the help of a command.

use anyhow::Result;

use crate::base::command_line::{ALIAS, DST};
use crate::base::lines::Lines;
use crate::commands::console::Console;
use crate::commands::wrap::wrap;

/// Prints the help that clap has rendered. It is wrapped even for a pipe, which usually leads to a pager.
///
/// # Errors
///
/// If the help cannot be written.
pub(super) fn print(help: &clap::Error, console: &Console) -> Result<()> {
    let mut lines = Lines::default();
    // A help text is a constant, which has no text of the user.
    for line in help.render().ansi().to_string().split_inclusive('\n') {
        match line.strip_prefix("  ").filter(|rest| rest.starts_with(ALIAS)) {
            // An example may have a description in a second column.
            Some(example) => {
                let (command, rest) = example.split_at(example.find("  ").unwrap_or(example.trim_end().len()));
                lines += Lines::from("  ") + Lines::command(command.replace(ALIAS, DST.as_str())) + rest;
            }
            None if line.contains("Usage:") => {
                let (title, usage) = line.split_once(' ').unwrap_or_default();
                lines +=
                    Lines::from(title) + " " + Lines::command(usage.trim_end().replace(ALIAS, DST.as_str())) + "\n";
            }
            None => lines += line.replace(ALIAS, DST.as_str()),
        }
    }
    console.print_unwrapped(&wrap(&lines, console.width()))
}
