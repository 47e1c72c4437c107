//! Queues whose dequeues remove their elements: linearizable, or without any order as in Jepsen's `total-queue`.

use std::collections::BTreeMap;

use super::Value;
use super::history::{BadEvent, Call, operations};
use super::objects::{Object, Verdict};
use crate::history::completed;
use crate::meaning::Meaning;
use crate::models::{Queue, QueueOp, QueueRet};
use crate::{Details, Invocation, Missed, Operation, Outcome, Violation, Violations, sort};

type Operations = Vec<Operation<QueueOp, QueueRet>>;

impl<'h> Object<'_, 'h> {
    /// Whether no other operation that may have an effect begins or ends during a call. Only then can the dequeues of a
    /// drain be put in order without a claim about the others.
    fn is_undisturbed(&self, call: &Call<'_>) -> bool {
        let during = call.pair.invoked + 1..call.ok_at().unwrap_or(u64::MAX);
        let mut others = self.calls.iter().filter(|other| !matches!(other.outcome(), Outcome::Failed { .. }));
        self.legend.history.has_invocations
            && others.all(|other| {
                !during.contains(&other.pair.invoked) && other.ok_at().is_none_or(|at| !during.contains(&at))
            })
    }

    pub(super) fn linearizable_queue(&self, all: &Operations) -> Verdict {
        let missing =
            balances(all).values().map(|balance| (balance.confirmed - balance.dequeued).max(0) as usize).sum();
        self.hidden.borrow_mut().losses += unknown_dequeues(all).min(missing);

        let has_order =
            |call: &&Call<'_>| call.is(Meaning::Drain) && call.output.items().is_some_and(|all| all.len() > 1);
        let unchecked = self.calls.iter().filter(has_order).find(|drain| !self.is_undisturbed(drain));
        match (self.search::<Queue>(all, &self.values(), self.options.budget), unchecked) {
            (Verdict::Pass, Some(drain)) => Verdict::Unknown(format!(
                "no violation found, but the drain at {} overlaps other operations, so its order was not checked",
                self.moment(drain.pair.invoked)
            )),
            (verdict, _) => verdict,
        }
    }

    /// A drain is a dequeue for each of its elements, and one that finds the queue empty.
    pub(super) fn queue(&self) -> Result<Operations, BadEvent> {
        let (drains, calls): (Vec<_>, Vec<_>) = self.calls.iter().partition(|call| call.is(Meaning::Drain));
        let op = |call: &Call<'h>| match call.meaning() {
            Some(Meaning::Enqueue) if call.argument().is_nil() => Err(call.argument().expected("a value to enqueue")),
            Some(Meaning::Enqueue) => Ok(QueueOp::Enqueue { value: self.code(call.argument()) }),
            Some(Meaning::Dequeue) => Ok(QueueOp::Dequeue),
            Some(Meaning::Ack) => Err("an `:ack` needs the level `eventual`, `ordered` or `strict`".to_owned()),
            _ => Err(call.unexpected_function("`:enqueue`, `:dequeue` or `:drain`")),
        };
        let mut all = operations(&calls, op, |op, call| match op {
            QueueOp::Enqueue { .. } => Self::check_echo(call, QueueRet::Done),
            QueueOp::Dequeue => Ok(QueueRet::Value(self.optional(call.output))),
        })?;
        Self::add_initial_operations(
            &mut all,
            self.initial_items().map(|value| (QueueOp::Enqueue { value }, QueueRet::Done)),
        );
        for drain in &drains {
            let Some(at) = drain.ok_at() else { continue };
            let elements = drain.output.elements().map_err(|why| drain.bad_output(why))?;
            let is_unordered = matches!(drain.output, Value::Set(_)) || !self.is_undisturbed(drain);
            for (n, found) in (0..).zip(elements.iter().map(|one| Some(self.code(one))).chain([None])) {
                // An element has two bytes or more, so these positions lie within the completion's text.
                let during = if is_unordered { drain.pair.invoked..at } else { at + 2 * n..at + 2 * n + 1 };
                all.push(Operation::ok(drain.pair.process, during, QueueOp::Dequeue, QueueRet::Value(found)));
            }
        }
        // The first drain with an unknown outcome may have taken all that nobody else got.
        if let Some(drain) = drains.iter().find(|drain| drain.outcome() == Outcome::Unknown) {
            let missing: i64 =
                balances(&all).values().map(|balance| (balance.attempted - balance.dequeued).max(0)).sum();
            all.extend(
                (0..missing).map(|_| Operation::unknown(drain.pair.process, drain.pair.invoked, QueueOp::Dequeue)),
            );
        }
        Ok(all)
    }

    /// All that is dequeued was enqueued, and all that was enqueued is dequeued in the end, perhaps more than once.
    pub(super) fn eventual_queue(&self) -> Result<Verdict, BadEvent> {
        let all = self.queue()?;
        let balances = balances(&all);
        let mut violations = Violations::default();
        for (_, at, ret) in completed(&all) {
            if let QueueRet::Value(Some(value)) = ret
                && balances[value].first.is_none_or(|invoked| invoked > at)
            {
                let value = self.values().one(*value);
                let text = format!("queue: {value} is dequeued at {}, but was not enqueued", self.moment(at));
                violations.add(Violation::about("made-up", text).at(at));
            }
        }
        // What is missing after the last drain is lost, unless a dequeue with an unknown outcome has taken it.
        let drained = self.calls.iter().rfind(|call| call.is(Meaning::Drain) && call.ok_at().is_some());
        let until = drained.map_or(u64::MAX, |drain| drain.pair.invoked);
        let mut left: BTreeMap<i64, i64> = balances.iter().map(|(value, balance)| (*value, balance.dequeued)).collect();
        let mut missing = Vec::new();
        let mut later = 0;
        // Of equal values, the dequeues account for those that were acknowledged first.
        let mut acknowledged = Vec::from_iter(completed(&all));
        sort::by_key(&mut acknowledged, |(_, at, _)| *at);
        for (one, at, _) in acknowledged {
            if let QueueOp::Enqueue { value } = one.op {
                let left = left.entry(value).or_default();
                *left -= 1;
                if *left < 0 && at > until {
                    later += 1;
                } else if *left < 0 {
                    missing.push((value, at, Invocation::from_operation(one)));
                }
            }
        }
        let unknown = unknown_dequeues(&all);
        let count = missing.len();
        self.hidden.borrow_mut().losses += count;
        let verdict = match (missing.first(), drained.zip(drained.and_then(Call::ok_at))) {
            (Some((value, since, _)), Some((drain, at))) if count > unknown => {
                let by = Invocation { process: drain.pair.process, invoked_ns: drain.pair.invoked };
                let writes = missing.iter().map(|(.., enqueue)| *enqueue).collect();
                let details = Some(Box::new(Details::Lost(Missed { writes, by })));
                let value = self.values().one(*value);
                let since = self.moment(*since);
                let drain = self.moment(at);
                let text = format!(
                    "queue: {value}, enqueued at {since}, is missing after the drain at {drain}; {count} missing in \
                     all, with {unknown} unknown dequeues"
                );
                violations.add(Violation { details, ..Violation::about("lost", text).at(at) });
                Verdict::Pass
            }
            (Some(_), None) => {
                Verdict::Unknown(format!("the queue was never drained, and may still have {count} elements"))
            }
            _ if later > 0 => {
                Verdict::Unknown(format!("no drain follows {later} enqueues, whose elements may be lost"))
            }
            _ => Verdict::Pass,
        };
        Ok(verdict.unless_violated(violations))
    }
}

fn unknown_dequeues(all: &Operations) -> usize {
    all.iter().filter(|one| one.op == QueueOp::Dequeue && one.outcome == Outcome::Unknown).count()
}

/// What happened to one value.
#[derive(Default)]
struct Balance {
    /// The number of enqueues that did not fail, and the first of their invocations.
    attempted: i64,
    first: Option<u64>,
    /// The number of enqueues that succeeded.
    confirmed: i64,
    dequeued: i64,
}

fn balances(all: &Operations) -> BTreeMap<i64, Balance> {
    let mut balances: BTreeMap<i64, Balance> = BTreeMap::new();
    for one in all {
        match (&one.op, &one.outcome) {
            (QueueOp::Enqueue { value }, Outcome::Ok { .. } | Outcome::Unknown) => {
                let balance = balances.entry(*value).or_default();
                balance.attempted += 1;
                balance.confirmed += i64::from(one.outcome != Outcome::Unknown);
                balance.first = Some(balance.first.map_or(one.invoked, |first| first.min(one.invoked)));
            }
            (_, Outcome::Ok { ret: QueueRet::Value(Some(value)), .. }) => {
                balances.entry(*value).or_default().dequeued += 1
            }
            _ => {}
        }
    }
    balances
}
