//! Injects the fault of an attempt, and checks four rules.
//!
//! 1. The disturbed request has an allowed [effect](super::effects).
//! 2. If it gets its usual reply, no test fails.
//! 3. The application works again afterwards.
//! 4. If it fails, the [reads](super::reads) that follow it in the baseline get no lasting server error.
//!
//! The first violation ends the run. *Usual* means as in the baseline, which has no fault.
//!
//! | file | contents |
//! |---|---|
//! | `effect`, `later`, `damage` | the first rule; its wait for a late effect; its report |
//! | `results` | the second rule |
//! | `recovery` | the third and the fourth |
//!
//! The first rule needs a suite that is held after the request, and the second needs one that goes on undisturbed. If
//! the second rule applies, the hold therefore happens in a fork. Otherwise the run itself holds the suite, and later
//! releases it only to see the application work again.

mod damage;
mod effect;
mod later;
mod recovery;
mod results;

use std::rc::Rc;

use seedbed::attempt::{Attempt, RunOver};

use self::effect::Doubts;
use super::control::Control;
use super::experiment::{Experiment, Likeness, Reply, on_client};
use super::points::FaultPoint;
use super::suite;
use super::wait::Pace;
use crate::servers::config::params::Params;

/// An attempt whose suite has just begun the request that is to be disturbed.
pub(super) struct Judge<'a> {
    pub params: &'a Rc<Params>,
    pub point: &'a FaultPoint,
    pub control: &'a Control,
    pub experiment: Experiment<'a>,
}

/// Where the suite is held while the effect settles.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hold {
    InRun,
    InFork,
}

impl Judge<'_> {
    pub(super) fn try_point(&self, run: &mut Attempt<'_, '_>) -> Result<(), RunOver> {
        self.experiment.arm(run, self.point);
        let reply = self.experiment.await_reply(run, self.control.content.as_ref())?;

        let must_tests_pass = !self.excuses_tests(&reply) || suite(self.params).tolerant.is_some();
        let doubts = if must_tests_pass || reply.is_unfinished || self.experiment.usual().is_concurrent {
            self.judge_undisturbed_suite(run, &reply)?
        } else {
            self.judge_held_suite(run, &reply)?
        };
        self.report_doubts(run, &reply, &doubts);
        Ok(())
    }

    /// Lets the suite go on, and looks at the data in forks.
    fn judge_undisturbed_suite(&self, run: &mut Attempt<'_, '_>, reply: &Reply) -> Result<Doubts, RunOver> {
        let doubts = self.check_effect(run, reply, Hold::InFork)?;
        let unreadable = self.find_unreadable(run, reply, Hold::InFork)?;
        let failures = self.check_tests(run, reply)?;
        self.check_recovery(run, failures, Hold::InFork)?;
        unreadable.map_or(Ok(()), |read| self.report_unreadable(run, reply, read))?;
        Ok(doubts)
    }

    /// Holds the suite in the run itself, so that the consequences of the fault are simulated only once.
    fn judge_held_suite(&self, run: &mut Attempt<'_, '_>, reply: &Reply) -> Result<Doubts, RunOver> {
        self.settle(run, reply)?;
        let doubts = self.check_effect(run, reply, Hold::InRun)?;
        let unreadable = self.find_unreadable(run, reply, Hold::InRun)?;
        self.experiment.release_suite(run);
        let failures = self.run_tests_until_recovery(run)?;
        // An application that is broken altogether fails the reads too, and that is the better description.
        self.check_recovery(run, failures, Hold::InRun)?;
        unreadable.map_or(Ok(()), |read| self.report_unreadable(run, reply, read))?;
        Ok(doubts)
    }

    fn request_name(&self) -> &str {
        &self.experiment.usual().identity.name
    }

    /// A pause would slow a restart down, and would let a timeout and a late reply coincide.
    fn pace(&self) -> Pace {
        if self.point.fault.is_lasting() { Pace::Steady } else { self.control.pace }
    }

    /// Holds the suite, and lets the consequences of the fault settle.
    fn settle(&self, run: &Attempt<'_, '_>, reply: &Reply) -> Result<(), RunOver> {
        self.experiment.hold_suite(run, reply.tries);
        self.experiment.settle(run, self.pace())
    }

    /// The request, its status and the fault, as the beginning of a sentence.
    fn describe(&self, reply: &Reply) -> String {
        let usual = match reply.likeness {
            Likeness::Usual => " as usual".to_owned(),
            Likeness::OtherSuccess => format!(" in place of {}", self.experiment.usual().status),
            Likeness::OtherContent => " with an unusual reply".to_owned(),
            Likeness::OtherStatus => String::new(),
        };
        let tries = if reply.tries > 1 { format!(" after {} tries of the suite", reply.tries) } else { String::new() };
        format!("`{}` gets {}{usual}{tries} when {}", self.request_name(), reply.status, self.point.describe())
    }

    /// Calls `report` on the client, and ends the attempt.
    fn report<T>(&self, run: &Attempt<'_, '_>, report: impl FnOnce() + 'static) -> Result<T, RunOver> {
        on_client(run, self.params, async move { report() })?;
        // The failure may be a known one, but nothing can be judged after it either.
        Err(RunOver)
    }
}
