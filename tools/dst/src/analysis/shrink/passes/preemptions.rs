//! The passes that remove preemptions of the threads of programs.
//!
//! A preemption is named by its *site*, which is an instruction or a system call, and its *hit*, which counts how often
//! the node has reached that site. The seed draws hundreds of preemptions, and a race needs one or two.
//!
//! They are first written as a list, which gives the same run. Removing any of them shifts all that follows, so plain
//! delta debugging often loses the race. But the race stays at its site, and recurs there under other schedules. So the
//! passes look for the site before they look for the hit.

use std::collections::BTreeSet;
use std::ops::Range;

use seedbed::seed::{Seed, Sequence};
use seedbed::{ListedPreemption, Time};
use toml::Value;

use super::faults::other_seeds;
use super::{Context, Pass, halvings};
use crate::analysis::shrink::case::Case;

/// The number of seeds with which a failure is sought again once it has breakpoints.
const SEEDS: u64 = 32;

/// A race needs at most this many preemptions, as a rule.
const FEW: usize = 3;

/// The number of sites among which the race is sought afresh, and the number of such trials for each of them.
const SUSPECTS: usize = 16;
const TRIALS_OF_SUSPECT: usize = 10;

/// How many hits before and after the original one such a trial may preempt.
const HITS_AROUND: u64 = 48;

/// The size of the largest chunk.
const MAX_CHUNK: usize = 1 << 15;

/// A list of at most this length is short enough for delta debugging to be cheap.
const SHORT: usize = 32;

/// The passes that look for the race itself. They take few runs, and either succeed or leave a long list.
pub(crate) fn quick() -> Vec<Pass> {
    let mut all: Vec<Pass> = vec![
        Box::new(breakpoints),
        Box::new(list),
        Box::new(prefix),
        Box::new(single),
        Box::new(every_hit),
        Box::new(one_site),
        Box::new(afresh),
        // `every_hit` and `afresh` list many hits, of which some never occur or come after the race.
        Box::new(list),
        Box::new(prefix),
    ];
    all.extend(halvings(SHORT).map(|size| if_short(whole_sites(size))));
    all.extend(halvings(SHORT).map(|size| if_short(chunks(size))));
    all.push(Box::new(other_hit));
    all
}

/// All passes in their order.
pub(crate) fn passes() -> Vec<Pass> {
    let mut all = quick();
    all.extend(halvings(MAX_CHUNK).map(whole_sites));
    all.extend(halvings(MAX_CHUNK).map(chunks));
    all.push(other_seeds(chunks(1), 4));
    all
}

/// Applies a pass only to a short list.
fn if_short(pass: Pass) -> Pass {
    Box::new(move |case, context| {
        let is_short = case.file.preemptions.as_ref().is_some_and(|listed| listed.len() <= SHORT);
        if is_short { pass(case, context) } else { Vec::new() }
    })
}

/// The listed preemptions of a case. There are none if its seed still draws them.
fn list_of(case: &Case) -> &[ListedPreemption] {
    case.file.preemptions.as_deref().unwrap_or_default()
}

/// A copy of the case that lists these preemptions.
fn with(case: &Case, preemptions: impl IntoIterator<Item = ListedPreemption>) -> Case {
    case.with(|file| file.preemptions = Some(preemptions.into_iter().collect()))
}

/// The sites of a list, beginning with the one that was hit last, since a failure soon follows its race.
fn sites(listed: &[ListedPreemption]) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    listed.iter().rev().map(|preemption| &*preemption.at).filter(|site| seen.insert(*site)).collect()
}

/// Sets breakpoints in a failure that needs the schedule but no fault. Without them threads are preempted after a
/// number of steps, which cannot be listed.
fn breakpoints(case: &Case, context: &Context<'_>) -> Vec<Case> {
    let run = &case.file.run;
    let has_programs = context.report.has_programs();
    let needs_schedule = run.get("schedule").and_then(Value::as_str) != Some("fifo");
    let has_sites = run.contains_key("breakpoints") || case.file.preemptions.is_some();
    if !has_programs || !needs_schedule || has_sites || !case.file.faults.is_empty() {
        return Vec::new();
    }
    let mut case = case.clone();
    case.file.run.insert("breakpoints".to_owned(), Value::Float(1.0));
    (0..SEEDS).map(|n| case.with_seed(case.seed.wrapping_add(n))).collect()
}

/// Replaces drawn preemptions by a list: first by an empty one, and then by all that the seed has drawn. From an
/// existing list, it removes the entries that have not occurred.
fn list(case: &Case, context: &Context<'_>) -> Vec<Case> {
    let drawn = &context.report.programs.preemptions;
    match &case.file.preemptions {
        None if !drawn.is_empty() => vec![with(case, []), with(case, drawn.clone())],
        // Removing entries that have not occurred has no effect on the run.
        Some(listed) if drawn.len() < listed.len() => vec![with(case, drawn.clone())],
        _ => Vec::new(),
    }
}

/// Removes the last preemptions: half of them, or a quarter, and so on. The run before them stays as it is, so the list
/// ends up with the race at its end.
fn prefix(case: &Case, _: &Context<'_>) -> Vec<Case> {
    let listed = list_of(case);
    let removed = (1..usize::BITS).map(|halvings| listed.len() >> halvings).take_while(|count| *count > 0);
    removed.map(|count| with(case, listed[..listed.len() - count].to_vec())).collect()
}

/// Keeps only one of the last preemptions, which is all that most races need.
fn single(case: &Case, _: &Context<'_>) -> Vec<Case> {
    let listed = list_of(case);
    if listed.len() <= 1 {
        return Vec::new();
    }
    listed.iter().rev().take(2 * FEW).map(|preemption| with(case, [preemption.clone()])).collect()
}

/// Keeps one of a few preemptions, and moves it to one of the first hits of its site. Another preemption may have
/// served only to let the threads reach that site in another order.
fn other_hit(case: &Case, _: &Context<'_>) -> Vec<Case> {
    const HITS: u64 = 6;
    let listed = list_of(case);
    if !(2..=FEW).contains(&listed.len()) {
        return Vec::new();
    }
    let moved = |model: &ListedPreemption| {
        Vec::from_iter((1..=HITS).map(|hit| with(case, [ListedPreemption { hit, ..model.clone() }])))
    };
    listed.iter().rev().flat_map(moved).collect()
}

/// Preempts one site for a long time at every hit near its last one, and drops the other sites. The site of the race
/// itself then almost always fails. It is thus preferred to a site that causes the race only indirectly, where many
/// preemptions are needed and none of them can be removed.
fn every_hit(case: &Case, _: &Context<'_>) -> Vec<Case> {
    const MAX_SITES: usize = 48;
    const LENGTH_NS: u64 = 1_000_000;
    let listed = list_of(case);
    if listed.len() <= FEW {
        return Vec::new();
    }
    let held_open = |last: &ListedPreemption| {
        let preempt = |hit| ListedPreemption { hit, lasts: Time::from_nanos(LENGTH_NS), ..last.clone() };
        with(case, hits_around(last).map(preempt))
    };
    last_of_sites(listed, MAX_SITES).into_iter().map(held_open).collect()
}

/// Keeps only one of the last sites.
fn one_site(case: &Case, _: &Context<'_>) -> Vec<Case> {
    let listed = list_of(case);
    let alone = |last: &ListedPreemption| with(case, listed.iter().filter(|it| it.at == last.at).cloned());
    last_of_sites(listed, SUSPECTS).into_iter().map(alone).collect()
}

/// Gives up the run, and looks for the race afresh at some of the last sites: with other hits, lengths and seeds.
fn afresh(case: &Case, _: &Context<'_>) -> Vec<Case> {
    let listed = list_of(case);
    if listed.len() <= FEW {
        return Vec::new();
    }
    let suspects = last_of_sites(listed, SUSPECTS);
    let mut draws = Sequence::of(Seed(case.seed));
    let trial = |n: usize| {
        // The even trials keep half of the sites, and the odd ones keep from 1 to `FEW` sites in turn.
        let size = if n.is_multiple_of(2) { suspects.len().div_ceil(2) } else { 1 + (n / 2) % FEW };
        // Each trial has fewer sites than the case, so the search ends.
        let size = size.min(suspects.len() - 1);
        let mut chosen = suspects.clone();
        while chosen.len() > size {
            let dropped = draws.draw().below(chosen.len() as u64) as usize;
            chosen.swap_remove(dropped);
        }
        let preemptions = Vec::from_iter(chosen.into_iter().flat_map(|last| around(last, &mut draws)));
        Case { seed: case.seed.wrapping_add(n as u64 / 8), ..with(case, preemptions) }
    };
    (0..TRIALS_OF_SUSPECT * suspects.len()).map(trial).collect()
}

/// The last preemption of each of the last `count` sites. There are none unless the list has several sites.
fn last_of_sites(listed: &[ListedPreemption], count: usize) -> Vec<&ListedPreemption> {
    let sites = sites(listed);
    if sites.len() <= 1 {
        return Vec::new();
    }
    sites.into_iter().take(count).filter_map(|site| listed.iter().rfind(|it| it.at == site)).collect()
}

/// Draws preemptions at about half of the hits around that of `model`. Their lengths vary, since a preemption can also
/// be too long for a race.
fn around(model: &ListedPreemption, draws: &mut Sequence) -> Vec<ListedPreemption> {
    let lengths_ns = [model.lasts.nanos(), model.lasts.nanos(), 20_000, 1_000_000];
    let mut preemptions = Vec::new();
    for hit in hits_around(model) {
        // One draw decides both whether to preempt and for how long: half of its values are beyond the list.
        let drawn = draws.draw().below(2 * lengths_ns.len() as u64) as usize;
        if let Some(&ns) = lengths_ns.get(drawn) {
            preemptions.push(ListedPreemption { hit, lasts: Time::from_nanos(ns), ..model.clone() });
        }
    }
    preemptions
}

fn hits_around(model: &ListedPreemption) -> Range<u64> {
    model.hit.saturating_sub(HITS_AROUND).max(1)..model.hit + HITS_AROUND
}

/// Removes all preemptions of this many sites.
fn whole_sites(size: usize) -> Pass {
    Box::new(move |case, _| {
        let listed = list_of(case);
        let without = |sites: &[&str]| with(case, listed.iter().filter(|it| !sites.contains(&&*it.at)).cloned());
        let sites = sites(listed);
        if size < sites.len() { sites.rchunks(size).map(without).collect() } else { Vec::new() }
    })
}

/// Removes this many consecutive preemptions. Late ones go first, since that leaves the run before them as it is.
pub(super) fn chunks(size: usize) -> Pass {
    Box::new(move |case, _| {
        /// Each candidate is a copy of the list, and a search has only a few hundred runs.
        const MAX_CANDIDATES: usize = 128;
        let listed = list_of(case);
        if size > listed.len() {
            return Vec::new();
        }
        let without = |from: usize| with(case, listed[..from].iter().chain(listed.iter().skip(from + size)).cloned());
        (0..listed.len()).step_by(size).rev().take(MAX_CANDIDATES).map(without).collect()
    })
}
