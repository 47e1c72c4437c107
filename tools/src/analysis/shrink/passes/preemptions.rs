//! Fewer preemptions of the threads of programs.
//!
//! The seed draws hundreds of them, and a race needs one or two. They are first written as a list, which gives the same
//! run. Removing any of them shifts all that follows, so plain delta debugging often loses the race. But the race stays
//! at its site, and recurs there under other schedules. So the passes look for the site before they look for the hit.

use std::collections::BTreeSet;

use seedbed::{ListedPreemption, Time};
use toml::Value;

use super::faults::OtherSeeds;
use super::{Context, Pass};
use crate::analysis::shrink::case::Case;

/// The number of seeds with which a failure is sought again once it has breakpoints.
const SEEDS_WITH_BREAKPOINTS: u64 = 32;

/// The number of seeds with which each site is tried alone.
const SEEDS_OF_SITE: u64 = 3;

/// The least length that the preemptions of a site get when they are tried alone. A short one may have needed the others.
const LONG: Time = Time::from_nanos(1_000_000);

/// The size of the largest chunk.
const MAX_CHUNK: usize = 1 << 15;

/// The passes in their order.
pub(crate) fn passes() -> Vec<Box<dyn Pass>> {
    let sizes = || std::iter::successors(Some(MAX_CHUNK), |size| (*size > 1).then_some(size / 2));
    let mut all: Vec<Box<dyn Pass>> = vec![Box::new(Breakpoints), Box::new(List), Box::new(OneSite)];
    all.extend(sizes().map(|size| Box::new(Sites { size }) as Box<dyn Pass>));
    all.extend(sizes().map(|size| Box::new(Chunks { size }) as Box<dyn Pass>));
    all.push(Box::new(OtherSeeds { pass: Chunks { size: 1 }, seeds: 4 }));
    all
}

fn with(case: &Case, preemptions: impl IntoIterator<Item = ListedPreemption>) -> Case {
    Case { preemptions: Some(preemptions.into_iter().collect()), ..case.clone() }
}

/// The sites of a list, beginning with the one that was hit last, since a failure soon follows its race.
fn sites(listed: &[ListedPreemption]) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    listed.iter().rev().map(|preemption| &*preemption.at).filter(|site| seen.insert(*site)).collect()
}

/// Sets breakpoints in a failure that needs the schedule but no fault. Without them threads are preempted after a
/// number of steps, which cannot be listed.
struct Breakpoints;

impl Pass for Breakpoints {
    fn propose(&self, case: &Case, context: &Context<'_>) -> Vec<Case> {
        let run = case.section("run");
        let has_programs = !context.report.machine_files.is_empty();
        let needs_schedule = run.get("schedule").and_then(Value::as_str) != Some("fifo");
        let has_sites = run.contains_key("breakpoints") || case.preemptions.is_some();
        if !has_programs || !needs_schedule || has_sites || !case.faults.is_empty() {
            return Vec::new();
        }
        let mut case = case.clone();
        case.section_mut("run").insert("breakpoints".to_owned(), Value::Float(1.0));
        (0..SEEDS_WITH_BREAKPOINTS).map(|n| Case { seed: case.seed.wrapping_add(n), ..case.clone() }).collect()
    }
}

/// Lists no preemption, or else all that the seed has drawn.
struct List;

impl Pass for List {
    fn propose(&self, case: &Case, context: &Context<'_>) -> Vec<Case> {
        let drawn = &context.report.preemptions;
        match &case.preemptions {
            None if !drawn.is_empty() => vec![with(case, []), with(case, drawn.clone())],
            // Those that have not happened can go without any effect on the run.
            Some(listed) if drawn.len() < listed.len() => vec![with(case, drawn.clone())],
            _ => Vec::new(),
        }
    }
}

/// Keeps the preemptions of one site, lengthens the short ones, and tries them with several seeds.
struct OneSite;

impl Pass for OneSite {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        let listed = case.preemptions.as_deref().unwrap_or_default();
        let lengthened = |it: &ListedPreemption| ListedPreemption { lasts: it.lasts.max(LONG), ..it.clone() };
        let alone = |site: &str| with(case, listed.iter().filter(|it| it.at == site).map(lengthened));
        let cases = Vec::from_iter(sites(listed).into_iter().map(alone));
        let seeds = if cases.len() > 1 { SEEDS_OF_SITE } else { 0 };
        let with_seed = |n| cases.iter().map(move |case| Case { seed: case.seed.wrapping_add(n), ..case.clone() });
        (0..seeds).flat_map(with_seed).collect()
    }
}

/// Removes all preemptions of this many sites.
struct Sites {
    size: usize,
}

impl Pass for Sites {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        let listed = case.preemptions.as_deref().unwrap_or_default();
        let without = |sites: &[&str]| with(case, listed.iter().filter(|it| !sites.contains(&&*it.at)).cloned());
        let sites = sites(listed);
        if self.size < sites.len() { sites.rchunks(self.size).map(without).collect() } else { Vec::new() }
    }
}

/// Removes this many consecutive preemptions. Late ones go first, since that leaves the run before them as it is.
struct Chunks {
    size: usize,
}

impl Pass for Chunks {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        /// Each candidate is a copy of the list, and a search has only a few hundred runs.
        const MAX_CANDIDATES: usize = 128;
        let listed = case.preemptions.as_deref().filter(|listed| self.size <= listed.len()).unwrap_or_default();
        let without =
            |from: usize| with(case, listed[..from].iter().chain(listed.iter().skip(from + self.size)).cloned());
        (0..listed.len()).step_by(self.size).rev().take(MAX_CANDIDATES).map(without).collect()
    }
}
