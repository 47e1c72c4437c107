//! A proposed simplification of a case.
//!
//! A pass may propose thousands of candidates for a case with hundreds of faults, and only a few of them are run. A
//! candidate therefore holds just its edit, and the case is copied when its turn comes.

use std::rc::Rc;

use seedbed::scenario::ScenarioFile;
use toml::Table;

use super::case::{Case, Section};

/// An edit of a case, and the seed with which to try it.
#[derive(Clone)]
pub(crate) struct Candidate {
    edit: Rc<dyn Fn(&mut Case)>,
    /// The number that is added to the seed of the case.
    seed_offset: u64,
}

impl Candidate {
    /// A candidate that edits anything but the seed.
    pub(crate) fn new(edit: impl Fn(&mut Case) + 'static) -> Candidate {
        Candidate { edit: Rc::new(edit), seed_offset: 0 }
    }

    /// The case as it is.
    pub(crate) fn unchanged() -> Candidate {
        Candidate::new(|_| {})
    }

    /// A candidate that edits the scenario.
    pub(crate) fn of_file(edit: impl Fn(&mut ScenarioFile) + 'static) -> Candidate {
        Candidate::new(move |case| edit(&mut case.file))
    }

    /// A candidate with other settings in one table.
    pub(crate) fn of_section(section: Section, settings: Table) -> Candidate {
        Candidate::new(move |case| case.section_mut(section).clone_from(&settings))
    }

    /// The same edit, with the seed of the case plus `seed_offset`.
    pub(crate) fn with_seed_offset(&self, seed_offset: u64) -> Candidate {
        Candidate { seed_offset, ..self.clone() }
    }

    /// The same edit, once for each offset.
    pub(crate) fn with_seed_offsets(&self, offsets: impl Iterator<Item = u64>) -> Vec<Candidate> {
        offsets.map(|offset| self.with_seed_offset(offset)).collect()
    }

    /// Whether both are copies of one candidate, which differ at most in their seeds.
    pub(crate) fn shares_edit(&self, other: &Candidate) -> bool {
        Rc::ptr_eq(&self.edit, &other.edit)
    }

    /// The seed with which the edit of `base` is tried.
    pub(crate) fn seed(&self, base: &Case) -> u64 {
        base.seed.wrapping_add(self.seed_offset)
    }

    /// Applies the edit to a copy of `base`, which must be the case that it was proposed for.
    pub(crate) fn build(&self, base: &Case) -> Case {
        let mut case = base.with_seed(self.seed(base));
        (self.edit)(&mut case);
        case
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn an_edit_is_applied_only_when_its_candidate_is_built() {
        let base = Case { seed: u64::MAX, planted: Vec::new(), file: ScenarioFile::read("in.toml", "").unwrap() };
        let edits = Rc::new(Cell::new(0));
        let counter = edits.clone();
        let candidates = Candidate::new(move |_| counter.set(counter.get() + 1)).with_seed_offsets(0..3);
        assert!(candidates[0].shares_edit(&candidates[2]));
        assert!(!Candidate::unchanged().shares_edit(&Candidate::unchanged()));
        assert_eq!(edits.get(), 0);
        assert_eq!(candidates[2].build(&base).seed, 1);
        assert_eq!(edits.get(), 1);
    }
}
