//! Counters: linearizable, within bounds as in Jepsen's `counter`, or eventually consistent as in Maelstrom's
//! `pn-counter`.

use super::history::{BadEvent, Call, operations};
use super::objects::{Object, Verdict};
use super::set::NO_FINAL_READ;
use crate::eventual::{self, Addition, counter_additions, counter_reads};
use crate::history::completed;
use crate::linearizable::wording::OwnWording;
use crate::meaning::Meaning;
use crate::models::{Counter, CounterOp, CounterRet};
use crate::{Operation, Violation, Violations, sort};

type Operations = Vec<Operation<CounterOp, CounterRet>>;

impl<'h> Object<'_, 'h> {
    /// Parses the operations of a counter.
    pub(super) fn counter(&self) -> Result<Operations, BadEvent> {
        let op = |call: &Call<'h>| match call.meaning() {
            Some(Meaning::Read) => Ok(CounterOp::Read),
            Some(Meaning::Add) => Ok(CounterOp::Add { by: call.argument().integer()? }),
            Some(Meaning::FetchAdd) => Ok(CounterOp::FetchAdd { by: call.input.integer()? }),
            _ => Err(call.unexpected_function("`:read`, `:add` or `:fetch-add`")),
        };
        let mut all = operations(self.calls, op, |op, call| match op {
            CounterOp::Add { .. } => Self::check_echo(call, CounterRet::Done),
            // A counter that nobody has written may not exist yet.
            _ if call.output.is_nil() => Ok(CounterRet::Value(0)),
            _ => Ok(CounterRet::Value(call.output.integer()?)),
        })?;

        let initial = self.options.initial.as_ref().and_then(|initial| initial.integer().ok());
        Self::add_initial_operations(&mut all, initial.map(|by| (CounterOp::Add { by }, CounterRet::Done)));
        Ok(all)
    }

    /// An addition with an unknown outcome can make up for an acknowledged one that was lost. Counts how many losses
    /// could go unnoticed in this way, which a passing check reports.
    fn count_hidden_losses(&self, all: &Operations) {
        self.hidden.borrow_mut().losses += eventual::hidden_losses(all);
    }

    /// Checks linearizability. With many unknown additions the search cannot try all subsets, so the bounds are checked
    /// first, which finds most violations.
    pub(super) fn linearizable_counter(&self, all: &Operations) -> Verdict {
        self.count_hidden_losses(all);
        match self.search_after::<Counter>(all, &OwnWording, self.outside_bounds(all)) {
            Verdict::Unknown(why) => Verdict::Unknown(why + ", or check only the level `bounds`"),
            verdict => verdict,
        }
    }

    /// Checks that each read is a sum of additions, and lies between the least and the greatest count that was possible
    /// while it ran.
    pub(super) fn bounded_counter(&self) -> Result<Verdict, BadEvent> {
        let all = self.counter()?;
        if counter_reads(&all).next().is_none() {
            return Ok(Verdict::Vacuous("the counter was never read, so nothing was checked".to_owned()));
        }
        self.count_hidden_losses(&all);

        let mut violations = self.outside_bounds(&all);
        let no_final_reads = [];
        let impossible =
            eventual::check_counter(&all, &no_final_reads, self.options.budget, &|at| self.moment(at)).violations;
        for mut violation in impossible {
            // A read that is outside of its bounds is often no sum either. Violations of the bounds have no subject, so
            // removing this subject makes the two count as one kind, of which only the earliest is reported.
            violation.about.clear();
            violations.add(violation);
        }
        Ok(Verdict::Pass.unless_violated(violations))
    }

    /// Checks that each final read is the sum of the additions before it, and of some that are concurrent or unknown.
    pub(super) fn eventual_counter(&self) -> Result<Verdict, BadEvent> {
        let all = self.counter()?;
        let finals = self.final_reads();
        self.count_hidden_losses(&all);
        let mut conclusion = eventual::check_counter(&all, &finals, self.options.budget, &|at| self.moment(at));
        if finals.is_empty() {
            conclusion.undecided = Some(NO_FINAL_READ.to_owned());
        }
        Ok(conclusion.into())
    }

    /// The first read that is below or above all counts that were possible while it ran, as in Jepsen's `counter`.
    fn outside_bounds(&self, all: &Operations) -> Violations {
        let additions = Vec::from_iter(counter_additions(all));
        let by_invocation = RunningTotals::new(&additions, |addition| addition.invoked);
        let by_completion = RunningTotals::new(&additions, |addition| addition.completed);

        for (operation, at, ret) in completed(all) {
            let CounterRet::Value(found) = *ret else { continue };
            // A fetch-add returns the count without its own amount, which must therefore not widen the bounds.
            let own = if let CounterOp::FetchAdd { by } = operation.op { i128::from(by) } else { 0 };
            let found = i128::from(found);

            // The count is least if the decrements take effect as early as possible and the increments as late as
            // possible, and greatest in the opposite case. For example, if +3 has completed, and +1 and -2 are still
            // running, the count is between 1 and 4.
            let certain = by_completion.before(operation.invoked);
            let possible = by_invocation.before(at);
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
struct Totals {
    negative: i128,
    positive: i128,
}

/// The totals of the additions before any given time.
struct RunningTotals {
    /// The time of each addition, in ascending order.
    times: Vec<u64>,
    /// The entry at index n has the totals of the first n additions.
    prefixes: Vec<Totals>,
}

impl RunningTotals {
    fn new(additions: &[Addition], time_of: fn(&Addition) -> u64) -> RunningTotals {
        let mut additions = additions.to_vec();
        sort::by_key(&mut additions, time_of);

        let mut totals = Totals::default();
        let mut prefixes = vec![totals];
        for addition in &additions {
            totals.negative += addition.amount.min(0);
            totals.positive += addition.amount.max(0);
            prefixes.push(totals);
        }
        RunningTotals { times: additions.iter().map(time_of).collect(), prefixes }
    }

    fn before(&self, limit: u64) -> Totals {
        self.prefixes[self.times.partition_point(|time| *time < limit)]
    }
}
