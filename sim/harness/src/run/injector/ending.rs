//! `until`: faults that end at a trigger, or at the end of another fault.
//!
//! Such a fault is undone through the agenda, one nanosecond after the match. It then has an ordinary duration, which
//! is all that a frozen file needs to repeat it.

use seedbed_core::world;

use super::Injector;
use super::agenda::{Due, State};
use super::miss::Condition;
use super::targets::Involved;
use super::triggers::Candidate;
use crate::scenario::when::{Edge, Until};

/// One firing of a rule that waits for its `until`.
pub(super) struct Ending {
    subject: Subject,
    pub involved: Involved,
    /// The matches since it began.
    matches: u64,
}

/// What `until` ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    Fault(u32),
    Nemesis(u32),
}

impl Injector {
    /// Handles something that the `until` of a rule waits for. Each active fault of the rule counts its own matches.
    pub(super) fn match_until(&self, index: usize, candidate: &Candidate) {
        let mut position = 0;
        loop {
            let (unmet, nth) = {
                let state = self.state.borrow();
                let mut later = state.endings.iter().enumerate().skip(position);
                // What a nemesis itself causes does not end it.
                let waits =
                    |it: &Ending| it.involved.rule == index && state.stepping.map(Subject::Nemesis) != Some(it.subject);
                let Some((found, ending)) = later.find(|(_, it)| waits(it)) else { return };
                position = found;
                let when = state.rules[index].trigger(Edge::Until);
                (self.unmet_filter(when, &ending.involved, candidate), when.nth.unwrap_or(1))
            };
            let mut state = self.state.borrow_mut();
            let matches = &mut state.endings[position].matches;
            *matches += u64::from(unmet.is_none());
            match unmet.or((*matches < nth).then_some(Condition::Nth(*matches))) {
                Some(unmet) => {
                    state.rules[index].note_miss(Edge::Until, unmet, candidate);
                    position += 1;
                }
                None => state.end_early(position),
            }
        }
    }
}

impl State {
    /// Lets a fault or a nemesis that has just begun wait for the `until` of its rule, if there is one.
    pub(super) fn await_until(&mut self, rule: usize, subject: Subject) {
        let rule = &self.rules[rule];
        if rule.rule.until.is_some() {
            self.endings.push(Ending { subject, involved: rule.involved.clone(), matches: 0 });
        }
    }

    /// Forgets the endings of faults and nemeses that are over.
    pub(super) fn prune_endings(&mut self) {
        self.endings.retain(|ending| match ending.subject {
            Subject::Fault(id) => self.active.contains_key(&id),
            Subject::Nemesis(firing) => self.firings.contains_key(&firing),
        });
    }

    /// Ends the faults that last until the end of the rule with this name.
    pub(super) fn end_with(&mut self, name: &str) {
        let waits = |state: &State, ending: &Ending| {
            let until = state.rules[ending.involved.rule].rule.until.as_ref();
            matches!(until.map(|until| until.get_ref()), Some(Until::Fault(other)) if other == name)
        };
        while let Some(position) = self.endings.iter().position(|ending| waits(self, ending)) {
            self.end_early(position);
        }
    }

    fn end_early(&mut self, position: usize) {
        let Ending { subject, involved, .. } = self.endings.remove(position);
        let at = world::now() + 1;
        self.rules[involved.rule].ended_early += 1;
        if at >= self.main_ends {
            return;
        }
        match subject {
            Subject::Fault(id) => self.shorten(id, at),
            Subject::Nemesis(firing) => {
                let steps = self.active.iter().filter(|(_, active)| active.firing == Some(firing));
                for id in Vec::from_iter(steps.map(|(id, _)| *id)) {
                    self.shorten(id, at);
                }
                self.firings.get_mut(&firing).expect("its ending has not been pruned").is_cut_short = true;
                self.push(at, Due::Over { firing });
            }
        }
    }

    /// Makes a fault end earlier. Its former entry on the agenda will find nothing to undo.
    fn shorten(&mut self, id: u32, at: u64) {
        let active = self.active.get_mut(&id).expect("its ending has not been pruned");
        if active.ends.is_none_or(|ends| at < ends) {
            active.ends = Some(at);
            let injected = &mut self.injected[active.injected];
            injected.lasts = Some(at - injected.at_ns);
            self.push(at, Due::Undo { id });
        }
    }
}
