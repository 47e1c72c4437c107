//! The move that turns the luck of an unreliable link into a rule.
//!
//! Of the many messages that such a link has lost or delayed, the failure needed one or two. A fault that waits for
//! exactly that type of message hits it with every seed.

use seedbed::Time;
use seedbed::scenario::{Every, FaultEntry, When};
use toml::Value;

use super::triggers::{self, MAX_NTH};
use super::{Edit, faults, unused_name};
use crate::analysis::generalize::course::Journey;
use crate::analysis::generalize::timers::rounded;
use crate::analysis::shrink::passes::kinds::kind_of;

/// A message is late if it takes the system's timeout divided by this number.
const LATE_DIVISOR: u64 = 50;

/// Adds a fault that does to one message what a link has done to it, and sometimes drops the fault of that link.
pub(super) fn pinpoint(edit: &mut Edit<'_>) -> Option<()> {
    let context = edit.context;
    let course = context.course;
    let links =
        edit.case.file.faults.iter().enumerate().filter(|(_, it)| kind_of(it).is_some_and(|kind| kind == "link"));
    let (link_index, link) = edit.dice.pick(links)?;
    let strike = course.strike(link)?;
    let call = link.call;

    let late_ns = context.rules.timeout_ns / LATE_DIVISOR;
    let mut options = Vec::new();
    for journey in course.messages.values() {
        let mark = &course.marks[journey.mark];
        let Some(to) = course.senders.get(&journey.to) else { continue };
        let is_in_time = (strike.at_ns.max(context.decisive_ns.start)..course.failed_ns).contains(&mark.at_ns);
        let is_on_link = strike.sides[0].contains(&mark.node) && strike.sides[1].contains(to);
        if is_in_time
            && is_on_link
            && let Some(fate) = fate(journey, late_ns)
        {
            let relevance = if context.decisive_ns.contains(&mark.at_ns) { 10.0 } else { 1.0 };
            options.push(((mark, to, fate), relevance / course.triggers[mark.trigger].1 as f64));
        }
    }
    let (mark, to, (effect, lasts_ns)) = edit.dice.weighted(options)?;

    let mut earlier = course.fired(&edit.case.file.faults, call);
    earlier.retain(|(_, other)| other.at_ns <= mark.at_ns);
    let arming = triggers::arming_before(mark.at_ns, strike.zero_ns, &earlier, &mut edit.dice, context)?;

    // The link may have spared the nodes that are singled out.
    let must_name = !context.rules.singled_out.is_empty();
    let names_sender = must_name || edit.dice.chance(0.3);
    let names_receiver = must_name || edit.dice.chance(0.5);
    let is_earlier_match = |other: &&Journey| {
        let sent = &course.marks[other.mark];
        let is_alike =
            (!names_sender || sent.node == mark.node) && (!names_receiver || course.senders.get(&other.to) == Some(to));
        sent.trigger == mark.trigger && is_alike && (arming.from_ns..mark.at_ns).contains(&sent.at_ns)
    };
    let nth = course.messages.values().filter(is_earlier_match).count() as u64 + 1;

    let mut when: When = course.triggers[mark.trigger].0.clone().try_into().ok()?;
    when.node = Value::from(mark.node.as_str()).try_into().ok().filter(|_| names_sender);
    when.peer = Value::from(to.as_str()).try_into().ok().filter(|_| names_receiver);
    let mut fault = FaultEntry::new(toml::toml! { message = effect });
    if nth <= MAX_NTH && edit.dice.chance(0.5) {
        when.nth = (nth > 1).then_some(nth);
    } else {
        fault.times = Some(faults::ALWAYS);
    }
    fault.lasts = lasts_ns.map(|ns| Every::Fixed(Time::from_nanos(rounded(ns as f64).max(1))));
    fault = FaultEntry { name: unused_name(edit, "message"), call, when: Some(when), ..fault };
    triggers::arm(&mut fault, arming, strike.zero_ns);

    // `after` arms a trigger for a single match.
    if fault.times.is_some()
        && let Some(after) = fault.after.take()
    {
        fault.at = Some(Time::from_nanos(
            course.strikes.all.iter().find(|it| it.rule == after.rule())?.at_ns - strike.zero_ns,
        ));
    }
    edit.case.file.faults.push(fault);
    if context.decisive_ns.start == 0 && edit.dice.chance(0.4) {
        faults::remove(&mut edit.case.file.faults, link_index, course)?;
    }
    Some(())
}

/// The value of `message` that repeats what has happened to a message, with its duration. `None` if nothing has.
fn fate(journey: &Journey, late_ns: u64) -> Option<(&'static str, Option<u64>)> {
    match journey.latencies_ns[..] {
        [] => Some(("drop", None)),
        [latency_ns] => (latency_ns >= late_ns).then_some(("delay", Some(latency_ns))),
        [.., last_ns] => Some(("duplicate", Some(last_ns))),
    }
}
