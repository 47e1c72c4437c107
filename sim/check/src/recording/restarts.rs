//! A restart changes nothing.
//!
//! A server that is stopped while no request is open must come back with the same data. This needs no model of its
//! commands, so the clients can use all of them. It finds the logs that hold a command in place of its effect, and
//! the states that a snapshot or a recovery leaves out.

use serde::{Deserialize, Serialize};

use super::replicas::{Round, surplus};
use super::{Completion, Function, Moment, Recording};
use crate::{Violation, Violations};

/// The number of lines of each dump that a violation shows.
const LINES_SHOWN: usize = 5;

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
            let difference = show('-', &surplus(old, new)) + &show('+', &surplus(new, old));
            if !difference.is_empty() {
                let text = format!(
                    "the data of {server} has changed between {} and {}, although no request was open{difference}{}",
                    before.at,
                    after.at,
                    show_last(commands)
                );
                violations.add(Violation::about("differs", text).at(after.at.ns).on_node(server));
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

/// The first lines of a difference, each after a line break and a sign.
fn show(sign: char, lines: &[&str]) -> String {
    let shown = lines.iter().take(LINES_SHOWN).map(|line| format!("\n  {sign} {line:.1000}"));
    let more = lines.len().checked_sub(LINES_SHOWN).filter(|more| *more > 0);
    shown.chain(more.map(|more| format!("\n  {sign} and {more} more lines"))).collect()
}

/// The last commands under a title, each after a line break.
fn show_last(commands: &[String]) -> String {
    let skipped = commands.len().saturating_sub(COMMANDS_SHOWN);
    let title = match skipped {
        _ if commands.is_empty() => return String::new(),
        0 => "\nthe commands before that restart:".to_owned(),
        _ => format!("\nthe last {COMMANDS_SHOWN} of {} commands before that restart:", commands.len()),
    };
    commands[skipped..].iter().fold(title, |text, command| format!("{text}\n  {command:.300}"))
}
