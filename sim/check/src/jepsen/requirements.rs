//! What a history must have done in order to pass.
//!
//! A system that fails every read, or never performs a compare-and-set, is trivially consistent. A simulated run is
//! inconclusive then, and so is a history that was recorded elsewhere.

use std::collections::BTreeMap;

use super::history::Call;
use super::judge::belongs_to;
use super::objects::micro_op;
use super::{History, Judgement, Model, Validity, Value, consumers};
use crate::meaning::Meaning;
use crate::text::count;

/// The number of attempts without any answer that is unlikely to be bad luck.
const MIN_FAILURES: usize = 5;

/// The same for refusals, which are common in a healthy system. A sweep requires as many attempts.
const MIN_REFUSALS: usize = 20;

/// The attempts at some operations.
#[derive(Default)]
struct Attempts {
    made: usize,
    succeeded: usize,
    /// Those that succeeded or were refused. Jepsen records the refusal of a conditional operation as `:fail`.
    answered: usize,
    effective: usize,
}

impl Attempts {
    fn add(&mut self, call: &Call<'_>, has_tuples: bool) {
        let is_ok = call.ok_at().is_some();
        let conditional = call.meaning().filter(|meaning| meaning.is_conditional());
        let result = without_key(call.output, has_tuples);

        self.made += 1;
        self.succeeded += usize::from(is_ok);
        self.answered += usize::from(is_ok || conditional.is_some() && call.has_failed());
        self.effective +=
            usize::from(is_ok && conditional.is_none_or(|meaning| meaning.took_effect(&result.to_json())));
    }

    /// Whether there were so many attempts that one should have taken effect.
    fn are_conclusive(&self) -> bool {
        // An attempt with an unknown outcome may have taken effect, so it does not add to the refusals.
        let unanswered = self.made - self.answered;
        if self.answered == 0 { unanswered >= MIN_FAILURES } else { self.answered.max(unanswered) >= MIN_REFUSALS }
    }
}

impl History {
    /// Makes a pass of [`History::check`] unknown if the history has tested too little, as `dst check-history` does.
    ///
    /// If reads were tried, one must have succeeded, and the same holds for writes. Each kind of operation must have
    /// taken effect after 20 refusals or 20 other failures, and after 5 attempts if none had an answer. With fewer
    /// attempts, there is only a note. If the nemesis has ended its faults, 20 later reads or writes must not all fail.
    pub fn require_progress(&self, judgement: &mut Judgement) {
        let Some(model) = judgement.model.and_then(Model::named) else { return };
        if judgement.verdict != Validity::Pass {
            return;
        }

        let mut reads = Attempts::default();
        let mut writes = Attempts::default();
        let mut late_reads = Attempts::default();
        let mut late_writes = Attempts::default();
        let mut kinds = BTreeMap::<&str, Attempts>::new();
        let is_management = |call: &Call<'_>| model == Model::Kafka && consumers::is_management(call);
        for call in self.calls().iter().filter(|call| belongs_to(call, model) && !is_management(call)) {
            let is_read = is_read(call, model, judgement.has_tuples);
            let (class, late) = if is_read { (&mut reads, &mut late_reads) } else { (&mut writes, &mut late_writes) };
            class.add(call, judgement.has_tuples);
            if self.healed.is_some_and(|healed| call.pair.invoked > healed) {
                late.add(call, judgement.has_tuples);
            }
            kinds.entry(call.f()).or_default().add(call, judgement.has_tuples);
        }

        for (noun, class) in [("read", reads), ("write", writes)] {
            if class.made > 0 && class.succeeded == 0 {
                return judgement
                    .conclude_vacuous(format!("no {noun} succeeded in {}", count(class.made as u64, "attempt")));
            }
        }
        for (noun, late) in [("read", late_reads), ("write", late_writes)] {
            if late.made >= MIN_REFUSALS && late.answered == 0 {
                let attempts = count(late.made as u64, "attempt");
                return judgement.conclude_vacuous(format!("no {noun} succeeded in {attempts} after the last fault"));
            }
        }
        for (f, kind) in kinds.into_iter().filter(|(_, kind)| kind.effective == 0) {
            let text = format!("`:{f}` never took effect in {}", count(kind.made as u64, "attempt"));
            if kind.are_conclusive() {
                return judgement.conclude_vacuous(text);
            }
            judgement.notes.push(text);
        }
    }
}

/// The second half of a value, if the values of the history are tuples `[key value]`.
fn without_key(value: &Value, has_tuples: bool) -> &Value {
    value.pair().filter(|_| has_tuples).map_or(value, |[_, value]| value)
}

/// Whether an operation only observes the data.
fn is_read(call: &Call<'_>, model: Model, has_tuples: bool) -> bool {
    if !model.is_transactional() && model != Model::MultiRegister {
        return call.meaning().is_some_and(Meaning::is_read);
    }
    let steps = without_key(call.argument(), has_tuples).items().unwrap_or_default();
    !steps.is_empty()
        && steps.iter().all(|step| micro_op(step).is_ok_and(|(meaning, ..)| meaning.is_some_and(Meaning::is_read)))
}
