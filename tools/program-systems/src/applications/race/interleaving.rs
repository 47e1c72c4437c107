//! The execution of a pair in which one request is held before a write, and the other runs meanwhile.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use seedbed::attempt::{self, Attempt, Contender, RaceStep, RunOver};
use seedbed::fault::{Fault, MessageFault};

use super::driver::Driver;
use super::pairs::RacePoint;
use super::serial::{Serial, Untried, Work};
use super::writes::{self, Write};
use crate::applications::SHORTEST_TIMEOUT;
use crate::applications::status::Status;
use crate::applications::traffic::{self, Traffic, Trigger};
use crate::applications::wait::{self, Pace, Wait};

/// The limits of a hold. A longer one would test what happens after a timeout or the end of a lease.
const SHORTEST_HOLD: Duration = Duration::from_millis(200);
const LONGEST_HOLD: Duration = Duration::from_secs(2);

/// A hold lasts this many times as long as the rival takes alone, so that the rival has ended or is blocked by then. A
/// job varies more than a request, since it may have to wait for the next poll of a worker.
const REQUEST_MARGIN: u32 = 2;
const JOB_MARGIN: u32 = 10;

/// Both requests of a pair have ended, though their jobs may not have.
pub(super) struct Interleaving {
    /// The statuses, in the order of the pair.
    pub statuses: Vec<Status>,
    /// The index of the first message of the held request.
    first_message: usize,
    /// The indices of the messages during the hold. The held message precedes them.
    pub during_hold: Range<usize>,
    /// Whether the rival has got its reply during the hold.
    has_rival_ended: bool,
}

impl Interleaving {
    /// Sends the held request of a point, and holds it before `write`.
    pub(super) fn execute(
        run: &Attempt<'_, '_>,
        driver: &Driver<'_>,
        serial: &Serial,
        point: &RacePoint,
        write: &Write,
    ) -> Result<Result<Interleaving, Untried>, RunOver> {
        let untried = |why: &str| Ok(Err(Untried::Because(why.to_owned())));
        let held = point.held;
        let rival = (0..serial.requests.len()).find(|request| *request != held);
        driver.take_over(run)?;
        let first_message = traffic::with(|traffic| traffic.messages.len());

        let of_rival = serial.work[rival.unwrap_or(held)].duration;
        let lasts = length_of_hold(driver, of_rival, rival.is_none() || point.write.is_background);
        let inject = run.prepare_fault(&Fault::Message(MessageFault::Delay), lasts);
        let trigger = Trigger::Armed { key: write.key.clone(), skipped: write.skipped, lasts, inject };
        traffic::with(|traffic| traffic.trigger = trigger);

        // A slow rival needs a head start to reach its own calls during the hold. It may even have to begin first.
        let mut pending = BTreeMap::new();
        let mut held_at = write.at;
        if let Some(rival) = rival
            && let Some(lead) = lead_over(write, &serial.work[rival])
        {
            pending.insert(rival, driver.send(run, rival));
            Wait::new(run, Pace::Steady).until(run, wait::now(run) + lead)?;
            held_at += lead;
        }
        pending.insert(held, driver.send(run, held));

        let head_start = of_rival.min(held_at.saturating_sub(wait::now(run))).saturating_sub(LONGEST_HOLD / 2);
        let limit = held_at + LONGEST_HOLD + driver.time_for_jobs();
        let await_hold = |end| Wait::new(run, Pace::Steady).until_or(run, end, &|traffic| traffic.firing().is_some());
        await_hold(if head_start.is_zero() { limit } else { held_at - head_start })?;
        if let Some(rival) = rival {
            pending.entry(rival).or_insert_with(|| driver.send(run, rival));
        }
        await_hold(limit)?;
        let Some(firing) = traffic::with(|traffic| traffic.firing()) else {
            return untried("the application has not repeated its calls");
        };

        // The last nanosecond is left out, so that the held call has not moved yet.
        let rest = firing.ends.saturating_sub(wait::now(run) + Duration::from_nanos(1));
        wait::run_until(run, rest, &|| false)?;
        let during_hold = firing.message + 1..traffic::with(|traffic| traffic.messages.len());
        let has_rival_ended = rival.is_none_or(|rival| pending[&rival].borrow().is_some());
        let (caller, callee) = traffic::with(|traffic| traffic.calls[traffic.messages[firing.message].call].ends());
        if !attempt::is_connected(caller, callee) {
            return untried("a call times out while it is held");
        }

        let mut statuses = Vec::new();
        for (&request, pending) in &pending {
            statuses.push(serial.replies.status(request, &driver.await_response(run, pending)?));
        }
        if driver.has_suite_gone_on() {
            return untried("its test times out meanwhile");
        }
        Ok(Ok(Interleaving { statuses, first_message, during_hold, has_rival_ended }))
    }

    /// The calls so far. Nothing in a call says which request has caused it, so that is inferred from its time, and
    /// from the last user of its connection if both requests are running.
    pub(super) fn steps(&self, traffic: &Traffic) -> Vec<RaceStep> {
        let mut users = BTreeMap::new();
        let mut steps = Vec::new();
        let mut held_step = None;
        for (index, message) in traffic.messages.iter().enumerate().skip(self.first_message) {
            // The held call reaches its server only now.
            if index >= self.during_hold.end {
                steps.extend(held_step.take());
            }
            if !writes::is_work(traffic, message, &traffic.known.polls) {
                continue;
            }

            let call = &traffic.calls[message.call];
            let contender = if self.during_hold.contains(&index) {
                Contender::Rival
            } else if self.has_rival_ended {
                Contender::Held
            } else {
                users.get(&call.ends()).copied().unwrap_or(Contender::Held)
            };
            users.insert(call.ends(), contender);

            let [request, reply] = call.decoded.texts();
            let is_held = index + 1 == self.during_hold.start;
            let step = RaceStep { contender, caller: message.key.caller.name(), request, reply, is_held };
            if is_held { held_step = Some(step) } else { steps.push(step) }
        }
        steps.extend(held_step);
        steps
    }
}

/// How long before the held request its rival must begin, so that its first write to the same server falls into the
/// hold. Returns `None` if it need not.
fn lead_over(held: &Write, rival: &Work) -> Option<Duration> {
    let first = rival.writes.iter().find(|write| write.key.callee == held.key.callee)?;
    first.at.checked_sub(held.at + LONGEST_HOLD / 2)
}

fn length_of_hold(driver: &Driver<'_>, of_rival: Duration, is_for_job: bool) -> Duration {
    let margin = if is_for_job { JOB_MARGIN } else { REQUEST_MARGIN };
    let longest = if driver.is_in_process() { SHORTEST_TIMEOUT / 2 } else { LONGEST_HOLD };
    (margin * of_rival).clamp(SHORTEST_HOLD, longest)
}
