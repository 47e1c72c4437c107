//! A restart changes nothing.
//!
//! A server that is stopped while no request is open must come back with the same data. This needs no model of its
//! commands, so the clients can use all of them. It finds the logs that hold a command in place of its effect, and
//! the states that a snapshot or a recovery leaves out.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::difference::Difference;
use super::replicas::Round;
use super::{Completion, Function, Moment, Recording};
use crate::{Violation, Violations, sort};

/// The number of commands that a violation shows. A shrunk run rarely has more.
const COMMANDS_SHOWN: usize = 8;

/// Two rounds of dumps, between which servers may have restarted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Restart {
    /// When the first of the dumps has begun.
    pub began: Moment,
    /// A time in nanoseconds, since which each server had started anew by then. No earlier request can still arrive.
    pub booted_ns: u64,
    /// The client's descriptions of its commands since the previous restart. They serve only to explain a violation.
    pub commands: Vec<String>,
    /// The dumps before the restart.
    pub before: Round,
    /// The dumps after it.
    pub after: Round,
}

/// Checks that each server has the same lines before and after each [undisturbed](is_undisturbed) restart, in any
/// order. The violation is `differs`.
pub fn check(recording: &Recording) -> Violations {
    let mut violations = Violations::default();
    for restart in recording.restarts.iter().filter(|restart| is_undisturbed(recording, restart)) {
        let Restart { commands, before, after, .. } = restart;
        for (server, dump) in &before.dumps {
            let (Ok(Some(old)), Some((_, Ok(Some(new))))) = (dump, after.dumps.iter().find(|it| it.0 == *server))
            else {
                continue;
            };
            let difference = Difference::between(old, new);
            if !difference.is_empty() {
                let text = format!(
                    "the data of {server} has changed between {} and {}, although no request was open{difference}{}",
                    before.at,
                    after.at,
                    show_commands(commands, &difference, old)
                );
                let mut violation = Violation::about("differs", text).at(after.at.ns).on_node(server);
                difference.mention_in(&mut violation);
                violations.add(violation);
            }
        }
    }
    violations
}

/// Whether no request or step can have changed the data between the two rounds.
pub fn is_undisturbed(recording: &Recording, restart: &Restart) -> bool {
    fn is_over<T>(completion: &Option<Completion<T>>, restart: &Restart) -> bool {
        completion.as_ref().is_some_and(|Completion { at, result, .. }| {
            let may_be_late = result.as_ref().is_err_and(|failure| failure.may_take_effect);
            *at < restart.began && (!may_be_late || at.ns < restart.booted_ns)
        })
    }
    let mut writes = recording.requests.iter().filter(|request| request.function != Function::Read);
    // The steps of a server's start are a part of the restart.
    let mut steps = recording.steps.iter().filter(|step| step.server.is_none());
    writes.all(|write| write.invoked > restart.after.at || is_over(&write.completion, restart))
        && steps.all(|step| step.began > restart.after.at || is_over(&step.completion, restart))
}

/// The words of a text that may name a key or a table.
fn names(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c));
    words.filter(|word| word.contains(char::is_alphabetic))
}

/// The commands that are likeliest to concern a difference from this dump, under a title, each after a line break.
///
/// The formats of commands and dumps are unknown. But the key of a line is one of its words, and unlike the names of
/// types and fields, it is rare in the dump.
fn show_commands(commands: &[String], difference: &Difference<'_>, dump: &[String]) -> String {
    let mut frequencies = BTreeMap::new();
    for name in difference.lines().flat_map(names) {
        frequencies.insert(name, 0);
    }
    for name in dump.iter().flat_map(|line| names(line)) {
        frequencies.entry(name).and_modify(|frequency| *frequency += 1);
    }
    let mut ranked = Vec::new();
    for (position, command) in commands.iter().enumerate() {
        let rarest = names(command).filter_map(|name| frequencies.get(name).copied()).min();
        ranked.push((rarest.unwrap_or(usize::MAX), Reverse(position)));
    }
    sort::ascending(&mut ranked);
    let mut shown = Vec::from_iter(ranked.iter().take(COMMANDS_SHOWN).map(|(_, position)| position.0));
    sort::ascending(&mut shown);

    let mut text = match commands.len() {
        0 => return String::new(),
        1..=COMMANDS_SHOWN => "\nthe commands before that restart:".to_owned(),
        all => format!("\nthe {COMMANDS_SHOWN} most closely related of {all} commands before that restart:"),
    };
    for position in shown {
        text += &format!("\n  {:.300}", commands[position]);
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
        let text = show_commands(&commands, &Difference::between(&old, &old[1..]), &old);
        assert!(text.contains("of 30 commands before that restart:\n  set fruit 1\n"), "{text}");
    }
}
