//! Counters: linearizable, within bounds as in Jepsen's `counter`, or eventually consistent as in Maelstrom's
//! `pn-counter`.

use super::history::{BadEvent, Call, operations};
use super::objects::{Finding, Object};
use super::set::NO_FINAL_READ;
use crate::eventual::{self, counter_additions as additions, counter_reads as reads};
use crate::history::completed;
use crate::models::{Counter, CounterOp, CounterRet};
use crate::{Operation, Violation, Violations, sort};

type Operations = Vec<Operation<CounterOp, CounterRet>>;

impl<'h> Object<'_, 'h> {
    pub(super) fn counter(&self) -> Result<Operations, BadEvent> {
        let op = |call: &Call<'h>| match call.f() {
            "read" => Ok(CounterOp::Read),
            "add" => Ok(CounterOp::Add { by: call.argument().integer()? }),
            "fetch-add" | "fetch_add" => Ok(CounterOp::FetchAdd { by: call.input.integer()? }),
            _ => Err(call.is_not("`:read`, `:add` or `:fetch-add`")),
        };
        let mut all = operations(self.calls, op, |op, call| match op {
            CounterOp::Add { .. } => Self::confirmed(call, CounterRet::Done),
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
        self.hidden.borrow_mut().losses += eventual::hidden_losses(all);
        match self.search_after::<Counter>(all, self.outside_bounds(all)) {
            Finding::Unknown(why) => Finding::Unknown(why + ", or check only the level `bounds`"),
            finding => finding,
        }
    }

    /// Each read is between the least and the greatest count that was possible while it ran, and is a sum of
    /// additions.
    pub(super) fn bounded_counter(&self) -> Result<Finding, BadEvent> {
        let all = self.counter()?;
        if reads(&all).next().is_none() {
            return Ok(Finding::Vacuous("the counter was never read, so nothing was checked".to_owned()));
        }
        self.hidden.borrow_mut().losses += eventual::hidden_losses(&all);
        let mut violations = self.outside_bounds(&all);
        // A read that is outside of its bounds is often no sum either, which is the same kind of violation.
        let impossible = eventual::check_counter(&all, &[], self.options.budget, &|at| self.moment(at)).violations;
        violations.extend(impossible.into_iter().map(|it| Violation { about: String::new(), ..it }));
        Ok(Finding::Pass.unless(violations))
    }

    /// Each final read is the sum of the additions before it, and of some that are concurrent or unknown.
    pub(super) fn eventual_counter(&self) -> Result<Finding, BadEvent> {
        let all = self.counter()?;
        let finals = self.final_reads();
        self.hidden.borrow_mut().losses += eventual::hidden_losses(&all);
        let mut findings = eventual::check_counter(&all, &finals, self.options.budget, &|at| self.moment(at));
        if finals.is_empty() {
            findings.undecided = Some(NO_FINAL_READ.to_owned());
        }
        Ok(findings.into())
    }

    /// The first read that is below or above all counts that were possible while it ran, as in Jepsen's `counter`.
    fn outside_bounds(&self, all: &Operations) -> Violations {
        let invoked_before = running_sums(additions(all).map(|(invoked, _, by)| (invoked, by)).collect());
        let completed_before = running_sums(additions(all).map(|(_, completed, by)| (completed, by)).collect());
        for (one, at, ret) in completed(all) {
            let CounterRet::Value(found) = *ret else { continue };
            // A fetch-add returns the count without its own amount.
            let own = if let CounterOp::FetchAdd { by } = one.op { i128::from(by) } else { 0 };
            let found = i128::from(found);
            let certain = completed_before(one.invoked);
            let possible = invoked_before(at);
            let least = certain.positive + possible.negative - own.min(0);
            let most = certain.negative + possible.positive - own.max(0);
            if found < least || found > most {
                let read = self.moment(at);
                let text = format!(
                    "counter: the read at {read} returned {found}, but the count was between {least} and {most}"
                );
                return Violation::new(text).at(at).into();
            }
        }
        Violations::default()
    }
}

/// The sums of the negative and of the positive amounts of some additions.
#[derive(Clone, Copy, Default)]
struct Sums {
    negative: i128,
    positive: i128,
}

/// Takes the times and amounts of additions. Returns a function that sums those before a time.
fn running_sums(mut additions: Vec<(u64, i128)>) -> impl Fn(u64) -> Sums {
    sort::ascending(&mut additions);
    let mut sums = vec![Sums::default()];
    for (nth, &(_, by)) in additions.iter().enumerate() {
        sums.push(Sums { negative: sums[nth].negative + by.min(0), positive: sums[nth].positive + by.max(0) });
    }
    move |until| sums[additions.partition_point(|(time, _)| *time < until)]
}
