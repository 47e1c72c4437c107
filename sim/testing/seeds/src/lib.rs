//! Chooses the seeds of the randomised tests of this repository. Such a test makes one of four kinds of claim:
//!
//! | claim | function | in `cargo test` | in `.ci/run searches` |
//! |---|---|---|---|
//! | it can happen | [`find`], [`reach`] | the recorded seed | the same |
//! | it never happens | [`sample`], [`cases`] | a few fixed seeds | many fresh seeds |
//! | these outcomes happen, and no other | [`exactly`] | both of the above | both of the above |
//! | it happens at some rate | [`is_search`] | not checked | many fresh seeds |
//!
//! The last column is called a *search*. `DST_SEARCH=N` in the environment selects it, with seeds from `N` on.
//! `.ci/run record` records the seeds of the first row in `seeds/found.lock`.

mod found;

use std::ops::Range;

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngSeed, TestRunner};

pub use found::{Claims, find, reach};

/// The value of `DST_SEARCH`, if it is set.
fn first_search_seed() -> Option<u64> {
    let text = std::env::var("DST_SEARCH").ok().filter(|text| !text.is_empty())?;
    let first: u32 =
        text.parse().unwrap_or_else(|_| panic!("the variable DST_SEARCH is `{text}`, expected a seed below 2^32"));
    Some(first.into())
}

/// Whether this is a search. Only a search has enough runs for an assertion about a rate, which must then hold for any
/// seeds: leave five standard deviations between its limit and the mean.
pub fn is_search() -> bool {
    first_search_seed().is_some()
}

/// The seeds with which to check that something never happens: `few` fixed ones, or `all` fresh ones in a search.
pub fn sample(few: u64, all: u64) -> Range<u64> {
    match first_search_seed() {
        Some(first) => first..first + all,
        None => 0..few,
    }
}

/// Selects the rows that a test with a long table of cases checks. Normally that is one row in `stride`. In a search,
/// or if the environment variable `ROW` is set to any value, it is all rows. Some callers then filter them by that
/// value, so use `ROW=` to run them all.
///
/// # Panics
///
/// Panics unless the name of the test ends in `_in_each_row`, by which `.ci/run tables` finds it.
pub fn rows<T>(table: impl IntoIterator<Item = T>, stride: usize) -> impl Iterator<Item = T> {
    let thread = std::thread::current();
    assert!(thread.name().is_some_and(|test| test.ends_with("_in_each_row")), "CI would not run the other rows");

    let wants_all = is_search() || std::env::var_os("ROW").is_some();
    table.into_iter().step_by(if wants_all { 1 } else { stride })
}

/// The configuration of a property test with a [`sample`] of cases.
pub fn cases(few: u64, all: u64) -> Config {
    let Range { start, end } = sample(few, all);
    let cases = (end - start).try_into().expect("proptest counts the cases in 32 bits");
    Config { cases, rng_seed: RngSeed::Fixed(start), failure_persistence: None, ..Config::default() }
}

/// The value of a strategy that a seed stands for, so that the input of a property test can be recorded as a seed.
pub fn draw<S: Strategy>(strategy: &S, seed: u64) -> S::Value {
    let mut runner = TestRunner::new(Config { rng_seed: RngSeed::Fixed(seed), ..Config::default() });
    strategy.new_tree(&mut runner).expect("the strategy rejects few values").current()
}

/// Shows that each of `outcomes` can happen with a seed below `all`, and that a [`sample`] has no other outcome.
#[track_caller]
pub fn exactly<I: IntoIterator<Item: Into<String>>>(outcomes: &[&str], few: u64, all: u64, run: impl Fn(u64) -> I) {
    let run_and_check = |seed| {
        let reached: Vec<String> = run(seed).into_iter().map(Into::into).collect();
        for outcome in &reached {
            assert!(
                outcomes.contains(&outcome.as_str()),
                "seed {seed}: expected one of {outcomes:?}, found {outcome:?}"
            );
        }
        reached
    };

    for seed in sample(few, all) {
        run_and_check(seed);
    }
    reach(outcomes, all, run_and_check);
}
