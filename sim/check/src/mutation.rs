//! Compares a checker with its reference, on correct histories that are mutated mechanically.

use std::fmt::{Debug, Write};
use std::sync::Mutex;
use std::{env, fs};

use crate::jepsen::Validity;

/// A generator that is the same in every process.
pub(crate) struct Draws(pub u64);

impl Draws {
    pub(crate) fn below(&mut self, n: usize) -> usize {
        self.0 += 1;
        (crate::hash::mix(self.0.wrapping_mul(0x9e37_79b9_7f4a_7c15)) % n as u64) as usize
    }

    /// One of the items, unless there is none.
    pub(crate) fn pick<T>(&mut self, items: impl IntoIterator<Item = T>) -> Option<T> {
        let mut items = Vec::from_iter(items);
        (!items.is_empty()).then(|| items.swap_remove(self.below(items.len())))
    }
}

/// A named change of a history. It returns `None` if the history has nothing to which it applies.
pub(crate) type Mutation<E> = (&'static str, fn(&mut Vec<E>, &mut Draws) -> Option<()>);

/// A checker at one level, with its reference.
pub(crate) trait Subject {
    type Event: Clone + Debug + PartialEq + 'static;

    const MUTATIONS: &'static [Mutation<Self::Event>];

    fn name(&self) -> String;

    /// A correct history, small enough for the reference.
    fn generate(&self, draws: &mut Draws) -> Vec<Self::Event>;

    /// The reference: whether the guarantee holds, by brute force.
    fn is_legal(&self, history: &[Self::Event]) -> bool;

    /// The verdict of the checker.
    fn check(&self, history: &[Self::Event]) -> Validity;

    /// Whether the history meets the preconditions of the checker, such as unique values.
    fn is_well_formed(&self, _: &[Self::Event]) -> bool {
        true
    }

    /// Whether the checker is documented to leave this history undecided even if it is illegal.
    fn is_beyond_checker(&self, _: &[Self::Event]) -> bool {
        false
    }
}

/// Applies the mutations in turn to a correct history. Returns `None` unless that gives another well-formed history.
fn mutated<S: Subject>(subject: &S, mutations: &[&Mutation<S::Event>], draws: &mut Draws) -> Option<Vec<S::Event>> {
    let correct = subject.generate(draws);
    let mut history = correct.clone();
    mutations.iter().try_for_each(|(_, mutate)| mutate(&mut history, draws))?;
    (history != correct && subject.is_well_formed(&history)).then_some(history)
}

/// Requires the same verdicts on `few` histories with up to three mutations each, or on `all` in a search.
pub(crate) fn compare<S: Subject>(subject: &S, few: u64, all: u64) {
    let name = subject.name();
    let [mut passed, mut failed, mut undecided] = [0; 3];
    // The levels of one model get different histories.
    let salt = name.bytes().fold(0, |salt, byte| crate::hash::mix(salt ^ u64::from(byte)));
    for seed in seeds::sample(few, all) {
        let draws = &mut Draws(seed.rotate_left(32) ^ (salt >> 1));
        if seed % 8 == 0 {
            let correct = subject.generate(draws);
            assert!(subject.is_legal(&correct), "{name}: the reference rejects {correct:#?}");
            assert!(!matches!(subject.check(&correct), Validity::Fail), "{name}: the checker rejects {correct:#?}");
        }
        let history = loop {
            let mutations = Vec::from_iter((0..=seed % 3).filter_map(|_| draws.pick(S::MUTATIONS)));
            if let Some(history) = mutated(subject, &mutations, draws) {
                break history;
            }
        };
        match (subject.check(&history), subject.is_legal(&history)) {
            (Validity::Pass, true) => passed += 1,
            (Validity::Fail, false) => failed += 1,
            (Validity::Unknown, is_legal) if is_legal || subject.is_beyond_checker(&history) => undecided += 1,
            (verdict, _) => panic!("{name}, seed {seed}: the reference disagrees with {verdict:?} on {history:#?}"),
        }
    }
    let counts = format!("{name}: {passed} passed, {failed} failed, {undecided} undecided");
    println!("{counts}");
    // A checker that never decides would agree with any reference.
    assert!(passed > 0 && failed > 0 && 2 * undecided < passed + failed, "{counts}");
}

/// A table that says for each subject and mutation whether the reference never, sometimes or always rejects it.
pub(crate) fn table<S: Subject>(subjects: &[S]) -> String {
    let names = Vec::from_iter(S::MUTATIONS.iter().map(|(name, _)| *name));
    let mut table = format!("| | {} |\n|---|{}\n", names.join(" | "), ":-:|".repeat(names.len()));
    for subject in subjects {
        let cell = |mutation| {
            let histories = (0..500).filter_map(|seed| mutated(subject, &[mutation], &mut Draws(seed << 32)));
            let mut verdicts = histories.map(|history| subject.is_legal(&history));
            match verdicts.next() {
                None => "",
                Some(first) if verdicts.any(|other| other != first) => "S",
                Some(true) => "N",
                Some(false) => "A",
            }
        };
        let _ =
            writeln!(table, "| {} | {} |", subject.name(), Vec::from_iter(S::MUTATIONS.iter().map(cell)).join(" | "));
    }
    table
}

/// Compares a generated part of the book's page of checkers with the table, or rewrites it if `DST_RECORD` is set.
/// Tables need many histories, so only a search compares them.
pub(crate) fn assert_in_book(part: &str, table: impl FnOnce() -> String) {
    let is_recording = env::var_os("DST_RECORD").is_some();
    if !is_recording && !seeds::is_search() {
        return;
    }
    // These tests are compiled as a part of `seedbed`, whose directory the path starts from.
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools/book/reference/checkers.md");
    // Tests of several parts rewrite the same page.
    static PAGE: Mutex<()> = Mutex::new(());
    let _alone = PAGE.lock();
    let page = fs::read_to_string(path).unwrap();
    let begin = format!("<!-- Generated by sim/check: {part}. Do not edit from here on. -->\n");
    let (before, rest) = page.split_once(&begin).expect("the comment before the generated part");
    let after = &rest[rest.find("<!-- End of the generated part. -->").expect("the comment after it")..];
    let current = format!("{before}{begin}\n{}\n{after}", table());
    if is_recording {
        fs::write(path, current).unwrap();
    } else {
        assert!(page == current, "checkers.md is out of date: run `.ci/run record`");
    }
}
