//! Prints the error that ended a command, and derives the exit code.

use owo_colors::OwoColorize;

use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::lines::Lines;
use crate::commands::console::Console;

/// Prints an error to stderr and returns its exit code.
pub(crate) fn print(error: &anyhow::Error, console: &Console) -> Exit {
    let (text, exit) = describe(error, console.error_columns());
    console.say(text);
    exit
}

/// The text of an error, with colours, and its exit code.
pub fn describe(error: &anyhow::Error, columns: Option<usize>) -> (Lines, Exit) {
    if let Some(usage) = error.downcast_ref::<clap::Error>() {
        (usage.render().ansi().to_string().into(), Exit::BadInput)
    } else if let Some(BadScenarios(errors)) = error.downcast_ref() {
        let each: Vec<String> = errors.iter().map(|error| error.render_within(true, columns) + "\n").collect();
        (each.join("\n").into(), Exit::BadInput)
    } else if let Some(BadInput { title, help }) = error.downcast_ref() {
        let start = format!("{} {title}\n  {} ", "error:".red().bold(), "help:".cyan().bold());
        (Lines::from(start) + help.clone() + "\n", Exit::BadInput)
    } else {
        (format!("{} {error:#}\n", "harness error:".red().bold()).into(), Exit::HarnessFailed)
    }
}
