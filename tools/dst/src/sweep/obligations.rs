//! The obligations of a scenario, summed over its runs.

use seedbed::Obligation;
use serde::{Deserialize, Serialize};

/// The obligations of some runs of one scenario, sorted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Obligations(pub Vec<Obligation>);

impl Obligations {
    /// Adds the obligations of other runs. The result does not depend on their order.
    pub(super) fn add(&mut self, others: &[Obligation]) {
        for other in others {
            let key = (other.kind, &other.name, other.line, &other.base);
            match self.0.binary_search_by_key(&key, |it| (it.kind, &it.name, it.line, &it.base)) {
                Err(at) => self.0.insert(at, other.clone()),
                Ok(at) => {
                    let sum = &mut self.0[at];
                    sum.is_optional &= other.is_optional;
                    sum.runs += other.runs;
                    sum.attempts += other.attempts;
                    sum.effects += other.effects;
                    let reasons = sum.reason.iter().chain(&other.reason);
                    sum.reason = reasons.max().filter(|_| sum.effects == 0).cloned();
                }
            }
        }
    }
}
