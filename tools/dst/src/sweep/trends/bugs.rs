//! Derives the state of each bug (new, ongoing, fixed or back) from the records of all commits.
//!
//! A bug is identified by its system and its signature, since only these stay the same in later commits. Its current
//! *outbreak* reaches from its first sighting, or from its last return after a fix, to its last sighting. The seeds of
//! that outbreak give the rate of the bug, and those of later commits are the evidence that it is fixed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use check::sort;
use serde::Serialize;

use super::commits::{Commit, CommitId};
use super::evidence::{self, Comparison, Distinct, Sample};
use super::record::Sighting;
use crate::base::seeds::SeedSet;

/// The state of a bug at the last commit, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// No earlier commit showed it.
    New,
    /// It was fixed, and the last commit shows it again.
    Back,
    /// An earlier commit showed it, and it is not known to be fixed.
    Ongoing,
    /// Enough seeds of later commits have not shown it.
    Fixed,
}

/// A bug over all commits. This is a stable interface: fields may be added, but are never renamed.
#[derive(Clone, Debug, Serialize)]
pub struct Bug {
    pub system: String,
    pub signature: String,
    pub state: State,
    /// The first commit that showed it.
    pub first_commit: CommitId,
    /// The last commit that showed it. `replay` applies to this commit.
    pub last_commit: CommitId,
    /// The commit at which it last came back.
    pub back_commit: Option<CommitId>,
    /// The number of distinct seeds that showed it in its current outbreak.
    pub failed_seeds: u64,
    /// The number of distinct seeds of `scenarios` that could have shown it in that outbreak.
    pub seeds: u64,
    /// `failed_seeds` divided by `seeds`.
    pub rate: f64,
    /// The scenarios that showed it in that outbreak.
    pub scenarios: Vec<String>,
    /// Those of them that show it for the first time at the last commit, although an earlier commit had it. It may have
    /// a new cause there.
    pub new_scenarios: Vec<String>,
    /// As in the last [`Sighting`].
    pub replay: Option<String>,
    pub explanation: String,
    /// The evidence of a fix, unless the last commit shows the bug.
    pub absence: Option<Absence>,
    /// One for each commit.
    #[serde(skip)]
    pub marks: Vec<Mark>,
}

/// What the sweeps of one commit say of a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// No run could have shown it.
    Untested,
    NotSeen,
    Seen,
}

/// The commits after the last one that showed a bug.
#[derive(Clone, Debug, Serialize)]
pub struct Absence {
    /// How many of them had runs that could have shown it.
    pub commits: u64,
    /// The distinct seeds of these runs.
    pub seeds: u64,
    /// The probability that they all miss the bug if its rate is unchanged.
    pub p: f64,
    /// How many more seeds each of its scenarios needs; 0 if it is fixed.
    pub missing_seeds: u64,
    /// The commit at which the evidence was enough.
    pub fixed_commit: Option<CommitId>,
    /// The bug's scenarios that were edited after its last sighting, up to `fixed_commit`. An edit may hide the bug.
    pub edited: Vec<String>,
    /// Why the last commit has added no evidence, although some is missing.
    pub obstacle: Option<Obstacle>,
}

/// Why sweeps add no evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Obstacle {
    /// Its scenarios were removed, or are not swept.
    NotSwept,
    /// It counts as known or declared, other failures come first, or the sweep missed a canary.
    Hidden,
    /// All seeds were counted before.
    SameSeeds,
}

/// All bugs that a commit has shown, the most urgent first, and then the latest.
pub(crate) fn all(commits: &[Commit]) -> Vec<Bug> {
    let mut sightings: BTreeMap<(&str, &str), Vec<(usize, &Sighting)>> = BTreeMap::new();
    for (at, commit) in commits.iter().enumerate() {
        for (name, system) in commit.sweeps.iter().flat_map(|sweep| &sweep.systems) {
            for (signature, sighting) in &system.bugs {
                sightings.entry((name, signature)).or_default().push((at, sighting));
            }
        }
    }
    let mut bugs: Vec<Bug> =
        sightings.into_iter().map(|(name, sightings)| derive_bug(commits, name, &sightings)).collect();
    sort::by_key(&mut bugs, |bug| (bug.state, std::cmp::Reverse(bug.last_commit.index)));
    bugs
}

/// Derives the state of one bug. Its `sightings` each have the index of their commit, and are sorted by it.
fn derive_bug(commits: &[Commit], (system, signature): (&str, &str), sightings: &[(usize, &Sighting)]) -> Bug {
    let paths = sightings.iter().flat_map(|(_, sighting)| sighting.scenarios.keys().map(String::as_str));
    let paths: BTreeSet<&str> = paths.collect();
    let all: Vec<Track<'_>> = paths.into_iter().map(|path| Track::new(commits, system, signature, path)).collect();
    let (first, _) = sightings[0];
    let (last, sighting) = sightings[sightings.len() - 1];

    let since = last_return(&all, sightings);
    let outbreak = Outbreak::new(&all, since..last + 1);
    let absence = (last + 1 < commits.len()).then(|| outbreak.absence(commits));
    let state = match &absence {
        Some(absence) if absence.fixed_commit.is_some() => State::Fixed,
        None if first == last => State::New,
        None if since == last => State::Back,
        _ => State::Ongoing,
    };

    let comparisons = outbreak.comparisons(last + 1);
    let failed_seeds = comparisons.iter().map(|comparison| comparison.before.failed).sum();
    let seeds = comparisons.iter().map(|comparison| comparison.before.tried).sum();
    let mut marks = vec![Mark::Untested; commits.len()];
    for swept in all.iter().flat_map(|track| &track.swept) {
        marks[swept.at] = marks[swept.at].max(swept.mark());
    }

    let is_still_seen = absence.is_none() && first < last;
    let is_new = |track: &&Track<'_>| is_still_seen && track.within(0..last).all(|swept| swept.mark() != Mark::Seen);

    Bug {
        system: system.to_owned(),
        signature: signature.to_owned(),
        state,
        first_commit: commits[first].id.clone(),
        last_commit: commits[last].id.clone(),
        back_commit: (since > first).then(|| commits[since].id.clone()),
        failed_seeds,
        seeds,
        rate: failed_seeds as f64 / seeds as f64,
        scenarios: outbreak.tracks.iter().map(|track| track.path.to_owned()).collect(),
        new_scenarios: all.iter().filter(is_new).map(|track| track.path.to_owned()).collect(),
        replay: sighting.replay.clone(),
        explanation: sighting.explanation.clone(),
        absence,
        marks,
    }
}

/// The commit at which the last outbreak of a bug began. A new one begins wherever the commits between two sightings
/// were enough to call the bug fixed.
fn last_return(tracks: &[Track<'_>], sightings: &[(usize, &Sighting)]) -> usize {
    let (mut since, _) = sightings[0];
    // The seeds of each track in the commits `since..counted`. Counting them anew for each gap would be quadratic.
    let mut counted = since;
    let mut before = vec![Distinct::default(); tracks.len()];
    for pair in sightings.windows(2) {
        let (seen, _) = pair[0];
        let (again, _) = pair[1];
        if again <= seen + 1 {
            continue;
        }
        let mut comparisons = Vec::new();
        for (track, before) in tracks.iter().zip(&mut before) {
            track.tested(counted..seen + 1).for_each(|swept| before.add(&swept.sample));
            if before.sum.failed > 0 {
                let after = track.seeds(seen + 1..again).tried;
                comparisons.push(Comparison { before: before.sum, after, is_frozen: track.is_frozen });
            }
        }
        counted = seen + 1;
        if evidence::is_fixed(&comparisons) {
            since = again;
            counted = again;
            before.fill(Distinct::default());
        }
    }
    since
}

/// All sweeps of one scenario, as far as they concern one bug.
struct Track<'a> {
    path: &'a str,
    /// Whether the scenario had only a single, fixed run in every sweep.
    is_frozen: bool,
    /// In the order of their commits.
    swept: Vec<Swept>,
}

/// One sweep of one scenario.
struct Swept {
    /// The index of the commit.
    at: usize,
    sample: Sample,
    /// The hash of the scenario's text in this sweep.
    hash: u32,
}

impl Swept {
    fn mark(&self) -> Mark {
        match &self.sample {
            Sample { failed: 1.., .. } => Mark::Seen,
            Sample { seeds, blind, .. } if *blind < seeds.len() => Mark::NotSeen,
            _ => Mark::Untested,
        }
    }
}

impl<'a> Track<'a> {
    fn new(commits: &'a [Commit], system: &'a str, signature: &str, path: &'a str) -> Track<'a> {
        let mut track = Track { path, is_frozen: true, swept: Vec::new() };
        for (at, commit) in commits.iter().enumerate() {
            for (sweep, system) in commit.of(system) {
                let Some(scenario) = system.scenarios.get(path) else { continue };
                let failed = system.bugs.get(signature).and_then(|bug| bug.scenarios.get(path)).copied().unwrap_or(0);
                // The absence of the bug proves nothing if the sweep has also missed a canary, if the scenario accepts
                // this failure, or if it has occurred only after other failures.
                let is_hidden = sweep.missed_canaries().next().is_some()
                    || scenario.accepted.iter().any(|name| seedbed::Failure::signature_matches(signature, name))
                    || system.secondary_violations.iter().any(|later| later == signature);
                let blind = if is_hidden && failed == 0 { scenario.runs } else { scenario.failed - failed };
                let first = scenario.frozen_seed.unwrap_or(sweep.first_seed).min(u64::MAX - scenario.runs);
                let listed = sweep.seed_ranges.as_ref().filter(|_| scenario.frozen_seed.is_none());
                let sample = Sample { seeds: SeedSet::first(scenario.runs, first, listed), failed, blind };
                track.is_frozen &= scenario.frozen_seed.is_some();
                track.swept.push(Swept { at, sample, hash: scenario.hash });
            }
        }
        track
    }

    fn within(&self, commits: Range<usize>) -> impl Iterator<Item = &Swept> {
        let first = self.swept.partition_point(|swept| swept.at < commits.start);
        self.swept[first..].iter().take_while(move |swept| swept.at < commits.end)
    }

    /// The sweeps of these commits in which some run could have shown the bug.
    fn tested(&self, commits: Range<usize>) -> impl Iterator<Item = &Swept> {
        self.within(commits).filter(|swept| swept.mark() != Mark::Untested)
    }

    fn seeds(&self, commits: Range<usize>) -> evidence::Seeds {
        evidence::distinct(self.tested(commits).map(|swept| &swept.sample))
    }
}

/// The commits from a bug's first sighting, or its return, to a later sighting.
struct Outbreak<'a> {
    commits: Range<usize>,
    /// The scenarios that showed the bug in these commits.
    tracks: Vec<&'a Track<'a>>,
}

impl<'a> Outbreak<'a> {
    fn new(all: &'a [Track<'a>], commits: Range<usize>) -> Outbreak<'a> {
        let showed = |track: &&Track<'_>| track.within(commits.clone()).any(|swept| swept.mark() == Mark::Seen);
        Outbreak { tracks: all.iter().filter(showed).collect(), commits }
    }

    /// For each scenario, compares the seeds of the outbreak with those of the commits from its end to before `end`.
    fn comparisons(&self, end: usize) -> Vec<Comparison> {
        let comparison = |track: &&Track<'_>| Comparison {
            before: track.seeds(self.commits.clone()),
            after: track.seeds(self.commits.end..end).tried,
            is_frozen: track.is_frozen,
        };
        self.tracks.iter().map(comparison).collect()
    }

    /// Evaluates the commits after the outbreak. There must be at least one.
    fn absence(&self, commits: &[Commit]) -> Absence {
        let later = self.commits.end;
        let end = commits.len();
        // The number of later commits after which the evidence was not yet enough. It is found by binary search.
        let too_early = Vec::from_iter(later..end).partition_point(|at| !evidence::is_fixed(&self.comparisons(at + 1)));
        let fixed = commits.get(later + too_early);

        // The range `end - 1..end` is the last commit.
        let seeds = |end| self.comparisons(end).iter().map(|comparison| comparison.after).sum::<u64>();
        let is_tested = |track: &&Track<'_>| track.tested(end - 1..end).next().is_some();
        let obstacle = if fixed.is_some() || seeds(end) > seeds(end - 1) {
            None
        } else if self.tracks.iter().any(is_tested) {
            Some(Obstacle::SameSeeds)
        } else if self.tracks.iter().any(|track| track.within(end - 1..end).next().is_some()) {
            Some(Obstacle::Hidden)
        } else {
            Some(Obstacle::NotSwept)
        };

        // The missing seeds are expected from the scenarios that are still swept, or from all if there are none.
        let mut gets_seeds: Vec<bool> = self.tracks.iter().map(|track| !track.is_frozen && is_tested(track)).collect();
        if !gets_seeds.contains(&true) {
            gets_seeds.fill(true);
        }

        let is_edited = |track: &&&Track<'_>| {
            let seen = track.within(self.commits.clone()).filter(|swept| swept.mark() == Mark::Seen);
            let Some(seen) = seen.max_by_key(|swept| swept.at) else { return false };
            track.tested(later..later + too_early + 1).any(|swept| swept.hash != seen.hash)
        };
        let tested = self.tracks.iter().flat_map(|track| track.tested(later..end)).map(|swept| swept.at);
        let comparisons = self.comparisons(end);
        Absence {
            commits: tested.collect::<BTreeSet<_>>().len() as u64,
            seeds: seeds(end),
            p: evidence::p_value(&comparisons),
            missing_seeds: if fixed.is_some() { 0 } else { evidence::missing_seeds(&comparisons, &gets_seeds) },
            fixed_commit: fixed.map(|commit| commit.id.clone()),
            edited: self.tracks.iter().filter(is_edited).map(|track| track.path.to_owned()).collect(),
            obstacle,
        }
    }
}
