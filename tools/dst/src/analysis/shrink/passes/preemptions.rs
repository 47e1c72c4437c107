//! The passes that remove preemptions of the threads of programs.
//!
//! A preemption is named by its *site*, which is an instruction or a system call, and its *hit*, which counts how often
//! the node has reached that site. The seed draws hundreds of preemptions, and a race needs one or two.
//!
//! They are first written as a list, which gives the same run. Removing any of them shifts all that follows, so plain
//! delta debugging often loses the race. But the race stays at its site, and recurs there under other schedules. So the
//! passes look for the site before they look for the hit.
//!
//! A *case* is a scenario with a seed. A pass returns simpler *candidates* for a failing case, in the order in which
//! they are tried, and the first that still fails replaces the case.

use std::collections::BTreeSet;
use std::ops::Range;

use seedbed::seed::{Seed, Sequence};
use seedbed::{ListedPreemption, Time};
use toml::Value;

use super::faults::other_seeds;
use super::{Context, Pass, halvings};
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::{Case, Section};

/// The number of seeds with which a failure is sought again once it has breakpoints.
const SEEDS_WITH_BREAKPOINTS: u64 = 32;

/// A race needs at most this many preemptions, as a rule.
const MAX_PER_RACE: usize = 3;

/// The number of latest sites that are suspected of the race, and the trials of [`search_afresh`] for each of them.
const SUSPECTS: usize = 16;
const TRIALS_PER_SUSPECT: usize = 10;

/// How many hits before and after the original one such a trial may preempt.
const HITS_AROUND: u64 = 48;

/// The number of consecutive such trials that use the same seed.
const TRIALS_PER_SEED: usize = 8;

/// The lengths of the preemptions that the passes add.
const SHORT_PREEMPTION_NS: u64 = 20_000;
const LONG_PREEMPTION_NS: u64 = 1_000_000;

/// The number of sites that [`preempt_every_hit`] tries.
const MAX_SITES: usize = 48;

/// The number of hits that [`move_to_early_hit`] tries.
const EARLY_HITS: u64 = 6;

/// The number of other seeds with which the removal of a single preemption is tried.
const OTHER_SEEDS: u64 = 4;

/// The size of the largest chunk.
const MAX_CHUNK: usize = 1 << 15;

/// A list of at most this length is short enough for delta debugging to be cheap.
const SHORT_LIST: usize = 32;

/// The passes that look for the race itself. They take few runs, and either succeed or leave a long list.
pub(crate) fn quick() -> Vec<Pass> {
    let mut all: Vec<Pass> = vec![
        // Turn the drawn preemptions into a list, which all later passes edit.
        Box::new(set_breakpoints),
        Box::new(write_as_list),
        // Cut the list after the race, and try its last entries alone.
        Box::new(keep_prefix),
        Box::new(keep_single),
        // Look for the site of the race.
        Box::new(preempt_every_hit),
        Box::new(keep_one_site),
        Box::new(search_afresh),
        // `preempt_every_hit` and `search_afresh` list many hits. Drop those that never occur or follow the race.
        Box::new(write_as_list),
        Box::new(keep_prefix),
    ];
    all.extend(halvings(SHORT_LIST).map(|size| if_short(remove_sites(size))));
    all.extend(halvings(SHORT_LIST).map(|size| if_short(remove_chunks(size))));
    all.push(Box::new(move_to_early_hit));
    all
}

/// All passes in their order.
pub(crate) fn passes() -> Vec<Pass> {
    let mut all = quick();
    all.extend(halvings(MAX_CHUNK).map(remove_sites));
    all.extend(halvings(MAX_CHUNK).map(remove_chunks));
    all.push(other_seeds(remove_chunks(1), OTHER_SEEDS));
    all
}

/// Applies a pass only to a short list.
fn if_short(pass: Pass) -> Pass {
    Box::new(move |case, context| {
        let is_short = case.file.preemptions.as_ref().is_some_and(|listed| listed.len() <= SHORT_LIST);
        if is_short { pass(case, context) } else { Vec::new() }
    })
}

/// The listed preemptions of a case. There are none if its seed still draws them.
fn listed_preemptions(case: &Case) -> &[ListedPreemption] {
    case.file.preemptions.as_deref().unwrap_or_default()
}

/// The candidate that lists these preemptions.
fn with_preemptions(preemptions: impl IntoIterator<Item = ListedPreemption>) -> Candidate {
    let preemptions = Vec::from_iter(preemptions);
    edit_list(move |listed| listed.clone_from(&preemptions))
}

/// The candidate that edits the list of preemptions.
fn edit_list(edit: impl Fn(&mut Vec<ListedPreemption>) + 'static) -> Candidate {
    Candidate::of_file(move |file| edit(file.preemptions.get_or_insert_default()))
}

/// The sites of a list, beginning with the one that was hit last, since a failure soon follows its race.
fn latest_sites(listed: &[ListedPreemption]) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    let mut distinct = Vec::new();
    for preemption in listed.iter().rev() {
        let is_new = seen.insert(&*preemption.at);
        if is_new {
            distinct.push(&*preemption.at);
        }
    }
    distinct
}

/// Sets breakpoints in a failure that needs the schedule but no fault. Without them threads are preempted after a
/// number of steps, which cannot be listed.
fn set_breakpoints(case: &Case, context: &Context<'_>) -> Vec<Candidate> {
    let run = &case.file.run;
    let has_programs = context.report.has_programs();
    let needs_schedule = run.get("schedule").and_then(Value::as_str) != Some("fifo");
    let has_sites = run.contains_key("breakpoints") || case.file.preemptions.is_some();
    if !has_programs || !needs_schedule || has_sites || !case.file.faults.is_empty() {
        return Vec::new();
    }
    let mut run = run.clone();
    run.insert("breakpoints".to_owned(), Value::Float(1.0));
    Candidate::of_section(Section::Run, run).with_seed_offsets(0..SEEDS_WITH_BREAKPOINTS)
}

/// Replaces drawn preemptions by a list: first by an empty one, and then by all that the seed has drawn. From an
/// existing list, it removes the entries that have not occurred.
fn write_as_list(case: &Case, context: &Context<'_>) -> Vec<Candidate> {
    let drawn = &context.report.programs.preemptions;
    match &case.file.preemptions {
        None if !drawn.is_empty() => vec![with_preemptions([]), with_preemptions(drawn.clone())],
        // Removing entries that have not occurred has no effect on the run.
        Some(listed) if drawn.len() < listed.len() => vec![with_preemptions(drawn.clone())],
        _ => Vec::new(),
    }
}

/// Removes the last preemptions: half of them, or a quarter, and so on. The run before them stays as it is, so the list
/// ends up with the race at its end.
fn keep_prefix(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let listed = listed_preemptions(case);
    let mut candidates = Vec::new();
    let mut removed = listed.len() / 2;
    while removed > 0 {
        candidates.push(edit_list(move |listed| listed.truncate(listed.len() - removed)));
        removed /= 2;
    }
    candidates
}

/// Keeps only one of the last preemptions, which is all that most races need.
fn keep_single(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let listed = listed_preemptions(case);
    if listed.len() <= 1 {
        return Vec::new();
    }
    listed.iter().rev().take(2 * MAX_PER_RACE).map(|preemption| with_preemptions([preemption.clone()])).collect()
}

/// Keeps one of a few preemptions, and moves it to one of the first hits of its site. Another preemption may have
/// served only to let the threads reach that site in another order.
fn move_to_early_hit(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let listed = listed_preemptions(case);
    if !(2..=MAX_PER_RACE).contains(&listed.len()) {
        return Vec::new();
    }
    let mut candidates = Vec::new();
    for preemption in listed.iter().rev() {
        for hit in 1..=EARLY_HITS {
            candidates.push(with_preemptions([ListedPreemption { hit, ..preemption.clone() }]));
        }
    }
    candidates
}

/// Keeps one site, and preempts it for a long time at every hit near its last listed one.
///
/// If the race is at that site, such a run almost always fails. Without this pass, the search may settle on a site that
/// only shifts the timing, and that needs many preemptions to do so.
fn preempt_every_hit(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let listed = listed_preemptions(case);
    if listed.len() <= MAX_PER_RACE {
        return Vec::new();
    }
    let lasts = Time::from_nanos(LONG_PREEMPTION_NS);
    let mut candidates = Vec::new();
    for last in last_of_sites(listed, MAX_SITES) {
        let preemptions = hits_around(last).map(|hit| ListedPreemption { hit, lasts, ..last.clone() });
        candidates.push(with_preemptions(preemptions));
    }
    candidates
}

/// Keeps only one of the last sites.
fn keep_one_site(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let listed = listed_preemptions(case);
    let mut candidates = Vec::new();
    for last in last_of_sites(listed, SUSPECTS) {
        let at_site = listed.iter().filter(|entry| entry.at == last.at);
        candidates.push(with_preemptions(at_site.cloned()));
    }
    candidates
}

/// Gives up the run, and looks for the race afresh at some of the last sites: with other hits, lengths and seeds.
/// Each candidate, or *trial*, takes a random subset of these sites, and draws new preemptions for them.
fn search_afresh(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let listed = listed_preemptions(case);
    if listed.len() <= MAX_PER_RACE {
        return Vec::new();
    }
    let suspects = last_of_sites(listed, SUSPECTS);
    let mut draws = Sequence::of(Seed(case.seed));

    let mut candidates = Vec::new();
    for trial in 0..TRIALS_PER_SUSPECT * suspects.len() {
        let mut chosen = suspects.clone();
        while chosen.len() > site_count_of_trial(trial, suspects.len()) {
            let dropped = draws.draw().below(chosen.len() as u64) as usize;
            chosen.swap_remove(dropped);
        }
        let mut preemptions = Vec::new();
        for last in chosen {
            preemptions.extend(draw_around(last, &mut draws));
        }
        candidates.push(with_preemptions(preemptions).with_seed_offset((trial / TRIALS_PER_SEED) as u64));
    }
    candidates
}

/// The even trials keep half of the suspected sites, and the odd ones keep from 1 to [`MAX_PER_RACE`] sites in turn.
fn site_count_of_trial(trial: usize, suspects: usize) -> usize {
    let count = if trial.is_multiple_of(2) { suspects.div_ceil(2) } else { 1 + (trial / 2) % MAX_PER_RACE };
    // Each trial has fewer sites than the case, so that the search ends.
    count.min(suspects - 1)
}

/// The last preemption of each of the last `count` sites. There are none unless the list has several sites.
fn last_of_sites(listed: &[ListedPreemption], count: usize) -> Vec<&ListedPreemption> {
    let sites = latest_sites(listed);
    if sites.len() <= 1 {
        return Vec::new();
    }
    sites.into_iter().take(count).filter_map(|site| listed.iter().rfind(|entry| entry.at == site)).collect()
}

/// Draws preemptions at about half of the hits around that of `original`. Their lengths vary, since a preemption can
/// also be too long for a race.
fn draw_around(original: &ListedPreemption, draws: &mut Sequence) -> Vec<ListedPreemption> {
    let lengths_ns = [original.lasts.nanos(), original.lasts.nanos(), SHORT_PREEMPTION_NS, LONG_PREEMPTION_NS];
    let mut preemptions = Vec::new();
    for hit in hits_around(original) {
        // One draw decides both whether to preempt and for how long: half of its values are beyond the list.
        let drawn = draws.draw().below(2 * lengths_ns.len() as u64) as usize;
        if let Some(&ns) = lengths_ns.get(drawn) {
            preemptions.push(ListedPreemption { hit, lasts: Time::from_nanos(ns), ..original.clone() });
        }
    }
    preemptions
}

fn hits_around(original: &ListedPreemption) -> Range<u64> {
    original.hit.saturating_sub(HITS_AROUND).max(1)..original.hit + HITS_AROUND
}

/// Removes all preemptions of this many sites.
fn remove_sites(size: usize) -> Pass {
    Box::new(move |case, _| {
        let listed = listed_preemptions(case);
        let sites = latest_sites(listed);
        if size >= sites.len() {
            return Vec::new();
        }

        // The earliest sites, which are the least suspicious, are at the end of `sites` and are removed first.
        let mut candidates = Vec::new();
        for removed in sites.rchunks(size) {
            let removed: BTreeSet<String> = removed.iter().map(|site| (*site).to_owned()).collect();
            candidates.push(edit_list(move |listed| listed.retain(|entry| !removed.contains(&*entry.at))));
        }
        candidates
    })
}

/// Removes this many consecutive preemptions. Late ones go first, since that leaves the run before them as it is.
pub(super) fn remove_chunks(size: usize) -> Pass {
    Box::new(move |case, _| {
        /// A search has only a few hundred runs, which one pass must not use up.
        const MAX_CANDIDATES: usize = 128;
        let listed = listed_preemptions(case);
        if size > listed.len() {
            return Vec::new();
        }

        let mut candidates = Vec::new();
        for start in (0..listed.len()).step_by(size).rev().take(MAX_CANDIDATES) {
            let end = listed.len().min(start + size);
            candidates.push(edit_list(move |listed| {
                listed.drain(start..end);
            }));
        }
        candidates
    })
}
