//! Writes with `O_DSYNC` among truncations, holes and concurrent syncs: after a power loss each byte has a value that
//! it had since it was last synced.

use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use seedbed::fs::{self, Loss};
use seedbed::{node, task};

use super::crash::durable;
use super::extremes::on_ext4;
use super::program;

/// Offsets and lengths count these bytes, three eighths of a sector.
const UNIT: usize = 192;
const UNITS: usize = 80;
const PAGE: usize = 4096;

#[derive(Clone, Copy, Debug)]
enum Step {
    Write {
        at: usize,
        n: usize,
        is_synced: bool,
    },
    SetLen(usize),
    Punch(usize, usize),
    /// Nobody waits for it, so it promises nothing.
    Sync,
}

fn step() -> impl Strategy<Value = Step> {
    let range = || (0..UNITS - 30, 1..30usize);
    prop_oneof![
        8 => (range(), 0..3).prop_map(|((at, n), kind)| Step::Write { at, n, is_synced: kind == 0 }),
        5 => (0..UNITS).prop_map(Step::SetLen),
        1 => range().prop_map(|(at, n)| Step::Punch(at, n)),
        1 => Just(Step::Sync),
    ]
}

/// The byte that stands for a value from 1 on. A hole has the value 0.
fn letter(value: u8) -> u8 {
    b'@' + value
}

async fn perform(step: Step, value: u8, file: &fs::File) {
    let file = file.clone();
    match step {
        Step::Write { at, n, is_synced } => {
            let verb = if is_synced { "write_dsync" } else { "write" };
            let byte = char::from(letter(value));
            program::calls(&format!("{verb} f {} {} {byte}", at * UNIT, n * UNIT)).await;
        }
        Step::SetLen(len) => file.set_len((len * UNIT) as u64).await.unwrap(),
        Step::Punch(at, n) => program::calls(&format!("punch f {} {}", at * UNIT, n * UNIT)).await,
        Step::Sync => drop(task::spawn(async move { file.sync_all().await.unwrap() })),
    }
}

async fn live(steps: Vec<Step>) {
    let file = durable("f", &[letter(1); UNITS * UNIT]).await;
    // Sets of values, as bits: those that a unit may have, and those that it may have once all truncations are durable.
    let mut allowed = [0b10u64; UNITS];
    let mut uncut = [0b10u64; UNITS];
    let mut least = UNITS;
    // The lengths from which a write has skipped to a later page. On ext4, a synced write into the rest of the page of
    // such a length does not extend the durable file, so it promises nothing for its bytes beyond that length.
    let mut gaps = Vec::new();
    for (value, &step) in (2..).zip(&steps) {
        let len = file.metadata().await.unwrap().len() as usize;
        perform(step, value, &file).await;
        if matches!(step, Step::Write { at, .. } if at * UNIT > len && at * UNIT >= len.next_multiple_of(PAGE)) {
            gaps.push(len);
        }
        match step {
            Step::Write { at, n, is_synced: true } => {
                let last_page = ((at + n) * UNIT - 1) / PAGE;
                let gaps = gaps.iter().filter(|&gap| gap / PAGE == last_page && gap % PAGE > 0);
                let end = gaps.map(|gap| gap / UNIT).fold(at + n, usize::min);
                uncut[at..end.max(at)].fill(1 << value);
                (end.max(at)..at + n).for_each(|unit| uncut[unit] |= 1 << value);
                allowed = uncut;
                least = least.max(end);
            }
            Step::Write { at, n, .. } => (at..at + n).for_each(|unit| uncut[unit] |= 1 << value),
            Step::SetLen(len) => {
                uncut[len..].fill(1);
                least = least.min(len);
                gaps.clear();
            }
            Step::Punch(at, n) => (at..at + n).for_each(|unit| uncut[unit] |= 1),
            Step::Sync => {}
        }
        allowed.iter_mut().zip(uncut).for_each(|(allowed, uncut)| *allowed |= uncut);
    }
    let drawn = (0..8).map(|i| fs::crash_state(node::this(), Loss::Drawn(i)));
    for state in drawn.chain(fs::crash_states(node::this(), 20).into_iter().flatten()) {
        let bytes = state.read("f").unwrap();
        assert!(bytes.len() >= least * UNIT, "{} bytes", bytes.len());
        for (at, byte) in bytes.iter().enumerate().step_by(UNIT / 3) {
            assert!(allowed[at / UNIT] & 1 << byte.saturating_sub(letter(0)) != 0, "{byte} at {at}");
        }
    }
}

#[test]
fn a_synced_range_and_the_truncations_before_it_survive() {
    let mut runner = TestRunner::new(seeds::cases(10, 200));
    let result = runner.run(&prop::collection::vec(step(), 1..14), |steps| {
        on_ext4(move || live(steps.clone()));
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn a_truncation_is_remembered_behind_many_changes_of_the_length() {
    let growth = (1..30).map(Step::SetLen);
    let synced = Step::Write { at: 70, n: 1, is_synced: true };
    let steps: Vec<_> = [Step::SetLen(0)].into_iter().chain(growth).chain([synced]).collect();
    on_ext4(move || live(steps.clone()));
}
