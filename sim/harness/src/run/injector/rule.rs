//! One `[[fault]]` of the scenario in a run: its draws and its counters.
//!
//! The draws of a rule depend only on the seed, the rule's name, and the number of its occurrence. So a plan can
//! predict when an `every` fires.

use std::collections::BTreeMap;

use seedbed_core::base::seed::{Draw, Key, Purpose, Seed};

use crate::scenario::plan::{Action, Every, FaultRule, What};

/// The index of each draw of a rule. Targets and nemeses use the slots from `TARGETS` on.
pub(super) mod slot {
    pub(crate) const EVERY: u64 = 0;
    pub(crate) const LASTS: u64 = 1;
    pub(crate) const ACTION: u64 = 2;
    pub(crate) const TARGETS: u64 = 3;
}

pub(crate) struct Rule {
    pub name: String,
    pub rule: FaultRule,
    pub key: Key,
    /// The numbers of matched triggers, of due times, and of pending delayed firings.
    pub matched: u64,
    pub times_due: u64,
    pub scheduled: u64,
    /// The numbers of attempts, of firings, and of resulting faults.
    pub tried: u64,
    pub fired: u64,
    pub injected: u64,
    /// The number of times that the rule was due while its `while` fault was not active.
    pub outside: u64,
    /// The number of faults without a counted effect, and the explanation.
    pub idle: u64,
    pub idle_means: &'static str,
    /// Why the fault was skipped although its trigger fired, and how often.
    pub skipped: BTreeMap<String, u64>,
}

impl Rule {
    /// The rules of a plan. Planning has given each a name.
    pub(crate) fn all(rules: &[FaultRule], seed: Seed) -> Vec<Rule> {
        let one = |(i, rule): (usize, &FaultRule)| {
            let name = rule.name.as_ref().map_or_else(|| format!("fault-{}", i + 1), |name| name.get_ref().clone());
            Rule {
                key: seed.key(Purpose::Nemesis, &name),
                name,
                rule: rule.clone(),
                matched: 0,
                times_due: 0,
                scheduled: 0,
                tried: 0,
                fired: 0,
                injected: 0,
                outside: 0,
                idle: 0,
                idle_means: "",
                skipped: BTreeMap::new(),
            }
        };
        rules.iter().enumerate().map(one).collect()
    }

    pub(crate) fn draw(&self, slot: u64, i: u64) -> Draw {
        self.key.draw(slot, i)
    }

    fn span(&self, every: &Every, slot: u64, i: u64) -> u64 {
        match every {
            Every::Fixed(time) => time.nanos(),
            Every::Drawn { draw: (low, high) } => self.draw(slot, i).between(low.nanos(), high.nanos()),
        }
    }

    /// The first due time of a timed rule, from the beginning of the main phase.
    pub(crate) fn first(&self) -> Option<u64> {
        let delay = self.rule.delay.nanos();
        if let Some(at) = &self.rule.at {
            Some(at.get_ref().nanos().saturating_add(delay))
        } else {
            let every = self.rule.every.as_ref()?;
            Some(self.span(every.get_ref(), slot::EVERY, 0).saturating_add(delay))
        }
    }

    /// The interval of an `every` after its i-th occurrence.
    pub(crate) fn again(&self, i: u64) -> Option<u64> {
        self.rule.every.as_ref().map(|every| self.span(every.get_ref(), slot::EVERY, i).max(1))
    }

    /// The duration of the i-th fault; `None` lasts to the end of the main phase.
    pub(crate) fn lasts(&self, i: u64) -> Option<u64> {
        self.rule.lasts.as_ref().map(|lasts| self.span(lasts, slot::LASTS, i))
    }

    /// The action of the i-th occurrence.
    pub(crate) fn what(&self, i: u64) -> &What {
        match self.rule.what.get_ref() {
            Action::Always(what) => what,
            Action::OneOf(choices) => {
                let total = choices.iter().map(|choice| choice.weight).sum();
                let mut at = self.draw(slot::ACTION, i).below(total);
                for choice in choices {
                    if at < choice.weight {
                        return &choice.what;
                    }
                    at -= choice.weight;
                }
                unreachable!("the draw is below the sum of the weights")
            }
        }
    }

    /// How often the fault may happen. A fault that the budget refuses or that matches no node does not count.
    pub(crate) fn times(&self) -> u64 {
        self.rule.times.unwrap_or(if self.rule.every.is_some() { u64::MAX } else { 1 })
    }

    /// Notes why the fault is skipped.
    pub(crate) fn skip(&mut self, why: String) {
        *self.skipped.entry(why).or_default() += 1;
    }
}
