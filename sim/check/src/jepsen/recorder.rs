//! A history that grows while its clients run.

use super::history::{INITIAL_PROCESS, Pairing};
use super::syntax::Place;
use super::{Error, Hidden, History, Options, Validity, Value};
use crate::{Details, Missed, Violation, Violations};

/// Collects events as clients report them. Its explanations refer to clients and times instead of lines in a file.
///
/// ```
/// use seedbed_check::jepsen::{Model, Recorder, Rejected};
///
/// let mut recorder = Recorder::default();
/// recorder.add("alice", 0, 100, "{:process 0, :type :invoke, :f :read}".parse()?)?;
/// recorder.add("alice", 0, 250, "{:process 0, :type :ok, :f :read, :value 7}".parse()?)?;
/// let Err(Rejected::Violated(found)) = recorder.check(&Model::Register.into(), &|_| 0) else { panic!() };
/// assert_eq!(found[0].at_ns, Some(250));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Default)]
pub struct Recorder {
    pairing: Pairing,
    events: usize,
    /// The position of the next event.
    offset: usize,
}

/// The reason why a recorded history does not pass.
#[derive(Clone, Debug)]
pub enum Rejected {
    /// The history violates the property.
    Violated(Violations),
    /// The history has nothing to check, such as a set that was never read.
    Vacuous(String),
    /// The search was incomplete, or the history does not decide the property.
    Unknown(String),
    /// An event or an option does not fit the model.
    Invalid(String),
}

impl Recorder {
    /// Adds an event that happened after all previous events, at a time in nanoseconds. The event's `:process` needs to
    /// be unique only within this `session` of the `client`.
    ///
    /// # Errors
    ///
    /// Returns a description of what was expected if the event is malformed or does not match the open operation of its
    /// process.
    pub fn add(&mut self, client: &str, session: i64, at_ns: u64, event: Value) -> Result<(), String> {
        let Value::Map(fields) = event else { return Err(event.is_not("an event: a map with `:type`")) };
        let mut fields = fields.into_vec();
        for (_, process) in fields.iter_mut().filter(|(key, _)| key.name() == Some("process")) {
            *process = Value::Seq([Value::Symbol(client.into()), Value::Int(session), std::mem::take(process)].into());
        }
        // Of two fields with one name, the later counts.
        fields.push((Value::Keyword("time".into()), Value::Int(at_ns as i64)));
        self.events += 1;
        self.pairing.history.is_recorded = true;
        let place = Place { offset: self.offset, line: self.events, column: 1 };
        // Positions leave a gap, for the time at which a process becomes idle and for the dequeues of a drain.
        let value = fields.iter().rfind(|(key, _)| key.name() == Some("value"));
        self.offset += 2 + 2 * value.and_then(|(_, value)| value.items()).map_or(0, <[Value]>::len);
        self.pairing.add(place, Value::Map(fields.into()))
    }

    /// Checks the history recorded so far. `process_of` returns the process number of the n-th invocation, for
    /// diagrams. The result of a pass says what the unknown outcomes could hide.
    ///
    /// # Errors
    ///
    /// Returns the reason if the history does not pass.
    pub fn check(&self, options: &Options, process_of: &dyn Fn(usize) -> u32) -> Result<Hidden, Rejected> {
        let history = &self.pairing.history;
        let judgement = history.check(options).map_err(|error| match error {
            Error::Event(error) => Rejected::Invalid(format!("{}: {}", history.event(error.line), error.message)),
            options => Rejected::Invalid(options.to_string()),
        })?;
        match judgement.verdict {
            Validity::Pass => Ok(judgement.hidden),
            Validity::Unknown if judgement.is_vacuous => Err(Rejected::Vacuous(judgement.explanation)),
            Validity::Unknown => Err(Rejected::Unknown(judgement.explanation)),
            Validity::Fail => {
                Err(Rejected::Violated(judgement.violations.into_iter().map(|it| self.timed(it, process_of)).collect()))
            }
        }
    }

    pub(crate) fn into_history(self) -> History {
        self.pairing.history
    }

    /// The violation with times in place of positions, and with the caller's processes.
    fn timed(&self, violation: Violation, process_of: &dyn Fn(usize) -> u32) -> Violation {
        let history = &self.pairing.history;
        let time = |position| history.mark(position).and_then(|mark| mark.time).unwrap_or(0);
        let convert = |process: &mut u32, invoked: &mut u64, ended: &mut Option<u64>| {
            *process = history.invocation_at(*invoked).map_or(INITIAL_PROCESS, process_of);
            *invoked = time(*invoked);
            *ended = ended.map(time);
        };
        let mut details = violation.details;
        let missed = match details.as_deref_mut() {
            Some(Details::Linearization(data)) => {
                data.at_ns = time(data.at_ns);
                for step in &mut data.operations {
                    convert(&mut step.process, &mut step.invoked_ns, &mut step.ended_ns);
                }
                data.missed.as_mut()
            }
            Some(Details::Cycle(cycle)) => {
                for one in &mut cycle.transactions {
                    convert(&mut one.process, &mut one.invoked_ns, &mut one.ended_ns);
                }
                cycle.missed.as_mut()
            }
            Some(Details::Lost(missed)) => Some(missed),
            None => None,
        };
        if let Some(Missed { writes, by }) = missed {
            writes.iter_mut().chain([by]).for_each(|one| convert(&mut one.process, &mut one.invoked_ns, &mut None));
        }
        Violation { at_ns: violation.at_ns.map(time), details, ..violation }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jepsen::Model;

    #[test]
    fn a_history_with_nothing_to_check_differs_from_an_undecided_one() {
        let check = |options: Options, operations: &[(&str, &str)]| {
            let mut recorder = Recorder::default();
            for (operation, end) in operations {
                for kind in ["invoke", end] {
                    let event = format!("{{:process 0, :type :{kind}, {operation}}}");
                    recorder.add("client", 0, 0, event.parse().unwrap()).unwrap();
                }
            }
            recorder.check(&options, &|_| 0)
        };
        let add = ":f :add, :value 1";
        let read = ":f :read, :value [1]";
        assert!(matches!(check(Model::Set.into(), &[(add, "fail")]), Err(Rejected::Vacuous(_))));
        assert!(matches!(check(Model::Set.into(), &[(add, "ok")]), Err(Rejected::Vacuous(_))));
        assert!(check(Model::Set.into(), &[(add, "ok"), (read, "ok")]).is_ok());
        let short = Options { budget: 1, ..Model::Register.into() };
        assert!(matches!(check(short, &[(":f :read, :value nil", "ok"); 2]), Err(Rejected::Unknown(_))));
    }
}
