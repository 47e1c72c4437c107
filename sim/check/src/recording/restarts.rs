//! Checks that a restart does not change a server's data.
//!
//! A server that is stopped while no request is open must come back with the same data. This needs no model of its
//! commands, so the clients can use all of them. The check finds, for example, a server that logs a nondeterministic
//! command instead of its effect, or one that forgets to save some of its state.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::difference::Difference;
use super::replicas::Round;
use super::{Completion, Function, Moment, Recording};
use crate::{Violation, Violations, sort};

/// The number of commands that a violation shows. A shrunk run rarely has more.
const COMMANDS_SHOWN: usize = 8;

/// The number of characters of each command that are shown.
const CHARS_SHOWN: usize = 300;

/// Two rounds of dumps, between which servers may have restarted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Restart {
    /// When the first of the dumps has begun.
    pub began: Moment,
    /// A time in nanoseconds such that every server has booted between this time and `began`. A request from before
    /// this time can therefore no longer take effect.
    pub booted_ns: u64,
    /// The client's descriptions of its commands since the previous restart. They serve only to explain a violation.
    pub commands: Vec<String>,
    /// The dumps before the restart.
    pub before: Round,
    /// The dumps after it.
    pub after: Round,
}

/// Checks that each server has the same lines before and after each [undisturbed](is_undisturbed) restart, in any
/// order. Each distinct difference is a violation about `differs`.
pub fn check(recording: &Recording) -> Violations {
    let mut violations = Violations::default();
    for restart in recording.restarts.iter().filter(|restart| is_undisturbed(recording, restart)) {
        for (server, dump) in &restart.before.dumps {
            if let Some(old) = dump.lines()
                && let Some(new) = restart.after.lines_of(server)
            {
                violations.extend(compare_dumps(restart, server, old, new));
            }
        }
    }
    violations
}

/// Returns a violation if the dumps of a server before and after a restart differ.
fn compare_dumps(restart: &Restart, server: &str, old: &[String], new: &[String]) -> Option<Violation> {
    let difference = Difference::between(old, new);
    if difference.is_empty() {
        return None;
    }

    let commands = show_commands(&restart.commands, &difference, old);
    let text = format!(
        "the data of {server} has changed between {} and {}, although no request was open{difference}{commands}",
        restart.before.at, restart.after.at
    );
    let mut violation = Violation::about("differs", text).at(restart.after.at.ns).on_node(server);
    difference.mention_in(&mut violation);
    Some(violation)
}

/// Whether no request or step can have changed the data between the two rounds.
pub fn is_undisturbed(recording: &Recording, restart: &Restart) -> bool {
    let mut writes = recording.requests.iter().filter(|request| request.function != Function::Read);
    // The steps of a server's start are a part of the restart.
    let mut steps = recording.steps.iter().filter(|step| step.server.is_none());
    writes.all(|write| is_outside(restart, write.invoked, write.completion.as_ref()))
        && steps.all(|step| is_outside(restart, step.began, step.completion.as_ref()))
}

/// Whether the effect of a request or a step, if any, lies before the first dump of a restart or after the last.
fn is_outside<T>(restart: &Restart, began: Moment, completion: Option<&Completion<T>>) -> bool {
    if began > restart.after.at {
        return true;
    }
    let Some(completion) = completion else { return false };

    // A request with an unknown outcome may still be pending in a server, unless all servers have booted since.
    let is_unknown = completion.failure().is_some_and(|failure| failure.may_take_effect);
    let may_still_arrive = is_unknown && completion.at.ns >= restart.booted_ns;
    completion.at < restart.began && !may_still_arrive
}

/// The words of a text that may name a key or a table.
fn names(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c));
    words.filter(|word| word.contains(char::is_alphabetic))
}

/// The positions of the commands that most likely concern a difference from `dump`, in ascending order.
///
/// The formats of commands and dumps are unknown. But the key of a line is one of its words, and unlike the names of
/// types and fields, it is rare in the dump. For example, if the line `set fruit 1` is missing, a command that contains
/// `fruit` ranks above one that contains only `set`.
fn related_commands(commands: &[String], difference: &Difference<'_>, dump: &[String]) -> Vec<usize> {
    // Count how often each word of the difference occurs in the dump.
    let mut frequencies = BTreeMap::new();
    for name in difference.lines().flat_map(names) {
        frequencies.insert(name, 0);
    }
    for name in dump.iter().flat_map(|line| names(line)) {
        frequencies.entry(name).and_modify(|frequency| *frequency += 1);
    }

    // Rank the commands by the rarest of these words that they contain. On a tie, prefer the later command.
    let mut ranked = Vec::new();
    for (position, command) in commands.iter().enumerate() {
        let rarest = names(command).filter_map(|name| frequencies.get(name).copied()).min();
        ranked.push((rarest.unwrap_or(usize::MAX), Reverse(position)));
    }
    sort::ascending(&mut ranked);

    let mut positions: Vec<usize> =
        ranked.iter().take(COMMANDS_SHOWN).map(|(_, Reverse(position))| *position).collect();
    sort::ascending(&mut positions);
    positions
}

/// Lists the [`related_commands`] under a title. Each line begins with a line break.
fn show_commands(commands: &[String], difference: &Difference<'_>, dump: &[String]) -> String {
    let mut text = match commands.len() {
        0 => return String::new(),
        1..=COMMANDS_SHOWN => "\nthe commands before that restart:".to_owned(),
        all => format!("\nthe {COMMANDS_SHOWN} most closely related of {all} commands before that restart:"),
    };
    for position in related_commands(commands, difference, dump) {
        text += &format!("\n  {:.CHARS_SHOWN$}", commands[position]);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_early_command_on_the_key_that_differs_is_shown() {
        let old = ["set fruit 1", "set tools 2"].map(str::to_owned);
        let mut commands = vec!["set fruit 1".to_owned()];
        commands.resize(30, "set tools 2".to_owned());

        // The restart loses the first line. Its command is far too old to be shown merely for being recent.
        let text = show_commands(&commands, &Difference::between(&old, &old[1..]), &old);
        assert!(text.contains("of 30 commands before that restart:\n  set fruit 1\n"), "{text}");
    }
}
