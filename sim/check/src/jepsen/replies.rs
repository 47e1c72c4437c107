//! Parses the histories of Maelstrom's workloads `echo` and `unique-ids`, and passes them to [`crate::replies`].

use std::fmt::{self, Debug, Display};

use super::Value;
use super::history::{BadEvent, Call, operations};
use super::objects::{Object, Verdict};
use crate::replies;

/// A value that explanations show as the file has it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Verbatim<'h>(&'h Value);

impl Debug for Verbatim<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self.0, f)
    }
}

impl<'h> Object<'_, 'h> {
    pub(super) fn echoes(&self) -> Result<Verdict, BadEvent> {
        if !self.legend.history.has_invocations {
            return Ok(Verdict::Vacuous("without invocations, there is nothing to compare an echo with".to_owned()));
        }
        let all = operations(self.calls, |call| parse_argument(call, "echo"), |_, call| Ok(parse_echo(call)))?;
        let mut violations = replies::check_echoes(&all, |sent| *sent).to_vec();
        for violation in &mut violations {
            let place = self.moment(violation.at_ns.unwrap_or_default());
            violation.explanation.insert_str(0, &format!("echo: at {place}: "));
        }
        Ok(Verdict::Pass.unless_violated(violations.into_iter().collect()))
    }

    pub(super) fn unique_ids(&self) -> Result<Verdict, BadEvent> {
        let all = operations(self.calls, |call| parse_argument(call, "generate"), |_, call| Ok(Verbatim(call.output)))?;
        let mut violations = replies::check_unique_ids_with(&all, &|at| self.moment(at)).to_vec();
        for violation in &mut violations {
            // The checker has cited the earlier reply by its position.
            let cited = &mut violation.mentions.times_ns;
            *cited = cited.iter().filter_map(|position| self.time_ns(*position)).collect();
        }
        Ok(Verdict::Pass.unless_violated(violations.into_iter().collect()))
    }
}

/// The argument of an operation, whose function must be `f`.
fn parse_argument<'h>(call: &Call<'h>, f: &str) -> Result<Verbatim<'h>, String> {
    if call.f() == f { Ok(Verbatim(call.input)) } else { Err(call.unexpected_function(&format!("`:{f}`"))) }
}

/// Maelstrom records the whole body of the reply, and an export only the echo.
fn parse_echo<'h>(call: &Call<'h>) -> Verbatim<'h> {
    Verbatim(call.output.field("echo").filter(|_| call.output != call.input).unwrap_or(call.output))
}
