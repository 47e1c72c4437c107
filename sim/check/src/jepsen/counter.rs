//! Counters: linearizable, within bounds as in Jepsen's `counter`, or eventually consistent as in Maelstrom's
//! `pn-counter`.

use super::history::{BadEvent, Call, operations};
use super::objects::{Finding, Object};
use super::set::NO_FINAL_READ;
use crate::eventual::{self, counter_additions as additions, counter_reads as reads};
use crate::models::{Counter, CounterOp, CounterRet};
use crate::violation::Stamp;
use crate::{Operation, sort};

type Operations = Vec<Operation<CounterOp, CounterRet>>;

const UNREAD: &str = "the counter was never read, so nothing was checked";

impl<'h> Object<'_, 'h> {
    pub(super) fn counter(&self) -> Result<Operations, BadEvent> {
        let op = |call: &Call<'h>| match call.f() {
            "read" => Ok(CounterOp::Read),
            "add" => Ok(CounterOp::Add { by: call.argument().integer()? }),
            "fetch-add" | "fetch_add" => Ok(CounterOp::FetchAdd { by: call.input.integer()? }),
            _ => Err(call.is_not("`:read`, `:add` or `:fetch-add`")),
        };
        let mut all = operations(self.calls, op, |op, call| match op {
            CounterOp::Add { .. } => Self::repeated(call).map(|()| CounterRet::Done),
            // A counter that nobody has written may not exist yet.
            _ if call.output.is_nil() => Ok(CounterRet::Value(0)),
            _ => Ok(CounterRet::Value(call.output.integer()?)),
        })?;
        let initial = self.options.initial.as_ref().and_then(|initial| initial.integer().ok());
        Self::begin_with(&mut all, initial.map(|by| (CounterOp::Add { by }, CounterRet::Done)));
        Ok(all)
    }

    /// With many unknown additions a search cannot try all subsets, but most violations are outside the bounds.
    pub(super) fn linearizable_counter(&self, all: &Operations) -> Finding {
        match self.search_after::<Counter>(all, outside_bounds(all)) {
            Finding::Unknown(why) => Finding::Unknown(why + ", or check only the level `bounds`"),
            finding => finding,
        }
    }

    /// Each read is between the least and the greatest count that was possible while it ran.
    pub(super) fn bounded_counter(&self) -> Result<Finding, BadEvent> {
        let all = self.counter()?;
        let is_unread = reads(&all).next().is_none();
        Ok(if is_unread { Finding::Vacuous(UNREAD.to_owned()) } else { outside_bounds(&all).unwrap_or(Finding::Pass) })
    }

    /// Each final read is the sum of the additions before it, and of some that are concurrent or unknown.
    pub(super) fn eventual_counter(&self) -> Result<Finding, BadEvent> {
        let (all, finals) = (self.counter()?, self.final_reads());
        if finals.is_empty() {
            return Ok(Finding::Unknown(NO_FINAL_READ.to_owned()));
        }
        let budget = self.options.budget;
        Ok(match eventual::counter(&all, &finals, budget) {
            Some(found) => found.map_or_else(Finding::Fail, |()| Finding::Pass),
            None => Finding::Unknown(format!("{budget} steps were not enough to decide: raise the budget")),
        })
    }
}

/// The first read that is below or above all counts that were possible while it ran, as in Jepsen's `counter`.
fn outside_bounds(all: &Operations) -> Option<Finding> {
    // The sums of the negative and of the positive additions, up to each time.
    let sums = |time: fn((u64, u64, i128)) -> u64| {
        let mut sums: Vec<_> = additions(all).map(|one| (time(one), one.2.min(0), one.2.max(0))).collect();
        sort::ascending(&mut sums);
        for next in 1..sums.len() {
            sums[next] = (sums[next].0, sums[next].1 + sums[next - 1].1, sums[next].2 + sums[next - 1].2);
        }
        move |until: u64| sums[..sums.partition_point(|sum| sum.0 < until)].last().map_or((0, 0), |sum| (sum.1, sum.2))
    };
    let (invoked, done) = (sums(|one| one.0), sums(|one| one.1));
    reads(all).find_map(|(from, at, found)| {
        let (least, most) = (done(from).1 + invoked(at).0, done(from).0 + invoked(at).1);
        let text = || {
            format!("counter: the read at {} returned {found}, but the count was between {least} and {most}", Stamp(at))
        };
        (found < least || found > most).then(|| Finding::fail(at, text()))
    })
}
