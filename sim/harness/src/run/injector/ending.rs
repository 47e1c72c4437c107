//! `until`: faults that end at a trigger, or at the end of another fault.
//!
//! Such a fault is undone through the agenda, one nanosecond after the match. It then has an ordinary duration, which
//! is all that a frozen file needs to repeat it.
//!
//! For example, a partition with `until = { event = "elected" }` adds an [`Ending`] to the state when it begins. Each
//! `elected` is then a *candidate*, which ends the partition if it meets the other conditions of the trigger.

use seedbed_core::world;

use super::Injector;
use super::agenda::{Due, State};
use super::miss::Condition;
use super::targets::Involved;
use super::triggers::Candidate;
use crate::scenario::when::{Edge, Until};

/// One firing of a rule that waits for its `until`.
pub(super) struct Ending {
    endable: Endable,
    pub involved: Involved,
    /// The number of matches of `until` since the rule fired.
    matches: u64,
}

/// A fault or a nemesis that `until` can end, with its id.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Endable {
    Fault(u32),
    Nemesis(u32),
}

impl Injector {
    /// Handles a candidate for the `until` of a rule. Each active fault of the rule counts its own matches.
    pub(super) fn match_until(&self, rule: usize, candidate: &Candidate) {
        let mut from = 0;
        while let Some(position) = self.next_ending(rule, from) {
            let result = self.count_until_match(position, candidate);
            let mut state = self.state.borrow_mut();
            match result {
                Ok(()) => {
                    // This removes the ending, so the next one moves to its position.
                    state.end_early(position);
                    from = position;
                }
                Err(unmet) => {
                    state.rules[rule].note_miss(Edge::Until, unmet, candidate);
                    from = position + 1;
                }
            }
        }
    }

    /// Returns the first position in `endings`, from `from` on, that belongs to the rule.
    fn next_ending(&self, rule: usize, from: usize) -> Option<usize> {
        let state = self.state.borrow();
        // An event that a nemesis itself causes does not end that nemesis.
        let stepping = state.stepping_nemesis.map(Endable::Nemesis);
        (from..state.endings.len()).find(|&position| {
            let ending = &state.endings[position];
            ending.involved.rule == rule && Some(ending.endable) != stepping
        })
    }

    /// Counts a candidate if it matches the `until` of an ending. Fails with the first unmet condition, unless this is
    /// the match that ends the fault.
    fn count_until_match(&self, position: usize, candidate: &Candidate) -> Result<(), Condition> {
        let state = self.state.borrow();
        let involved = &state.endings[position].involved;
        let until = state.rules[involved.rule].trigger(Edge::Until);
        self.check_filters(until, involved.viewpoint(), candidate)?;
        let nth = until.nth.unwrap_or(1);
        drop(state);

        let mut state = self.state.borrow_mut();
        let ending = &mut state.endings[position];
        ending.matches += 1;
        if ending.matches < nth { Err(Condition::Nth(ending.matches)) } else { Ok(()) }
    }
}

impl State {
    /// Lets a fault or a nemesis that has just begun wait for the `until` of its rule, if there is one.
    pub(super) fn await_until(&mut self, rule: usize, endable: Endable) {
        let rule = &self.rules[rule];
        if rule.entry.until.is_some() {
            self.endings.push(Ending { endable, involved: rule.involved.clone(), matches: 0 });
        }
    }

    /// Forgets the endings of faults and nemeses that are over.
    pub(super) fn prune_endings(&mut self) {
        self.endings.retain(|ending| match ending.endable {
            Endable::Fault(id) => self.active.contains_key(&id),
            Endable::Nemesis(nemesis) => self.nemeses.contains_key(&nemesis),
        });
    }

    /// Ends the faults that last until the end of the rule with this name.
    pub(super) fn end_with(&mut self, name: &str) {
        while let Some(position) = self.endings.iter().position(|ending| self.waits_for_rule(ending, name)) {
            self.end_early(position);
        }
    }

    fn waits_for_rule(&self, ending: &Ending, name: &str) -> bool {
        let until = self.rules[ending.involved.rule].entry.until.as_ref().expect("a rule with an ending has `until`");
        matches!(until.get_ref(), Until::Fault(other) if other == name)
    }

    /// Removes an entry of `endings`, and schedules the end of its fault or nemesis for the next nanosecond.
    fn end_early(&mut self, position: usize) {
        let Ending { endable, involved, .. } = self.endings.remove(position);
        let at = world::now() + 1;
        self.rules[involved.rule].ended_early += 1;
        if at >= self.main_ends {
            // The heal ends the fault anyway.
            return;
        }

        match endable {
            Endable::Fault(id) => self.shorten(id, at),
            Endable::Nemesis(nemesis) => {
                for id in self.active_ids(|active| active.nemesis == Some(nemesis)) {
                    self.shorten(id, at);
                }
                self.nemeses.get_mut(&nemesis).expect("its ending has not been pruned").is_cut_short = true;
                self.push(at, Due::EndNemesis { nemesis });
            }
        }
    }

    /// Makes a fault end earlier. Its former entry on the agenda will find nothing to undo.
    fn shorten(&mut self, id: u32, at: u64) {
        let active = self.active.get(&id).expect("its ending has not been pruned");
        if active.ends.is_none_or(|ends| at < ends) {
            self.plan_end(id, at);
            self.push(at, Due::Undo { id });
        }
    }
}
