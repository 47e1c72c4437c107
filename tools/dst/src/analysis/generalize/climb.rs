//! The search for a higher score, which has three phases:
//!
//! 1. If hardly a seed fails, no edit can be told from another. The search then keeps the seed of a failing run up to
//!    a late moment, where many continuations fail, and improves the faults after it. It moves that moment earlier,
//!    until fresh seeds fail too.
//! 2. It climbs on fresh seeds, with the fixed timers of the shrunk run.
//! 3. It climbs with [varied timers](super::timers). When that stalls, it takes *detours*: it drops a fault even if the
//!    rate collapses, and climbs again.
//!
//! Each *generation* derives candidates from the best one by random [moves](super::moves), and races them by successive
//! halving (Karnin, Koren and Somekh, "Almost Optimal Exploration in Multi-Armed Bandits", ICML 2013).

use std::collections::BTreeSet;
use std::ops::Range;

use anyhow::Result;

use super::candidate::{Candidate, GOOD_RATE, Prior};
use super::course::Course;
use super::dice::Dice;
use super::lab::{Lab, Seeds};
use super::moves::{self, Context, Step};
use super::timers;
use crate::analysis::shrink::case::Case;
use crate::analysis::shrink::passes::FEW_FAULTS;
use crate::base::text::count;

/// Below this rate, fresh seeds give no gradient.
const LOW_RATE: f64 = 0.03;
/// From this rate on, the timers vary.
const RATE_FOR_TIMERS: f64 = 0.3;
/// At this rate, the continuations of a moment have no more to teach.
const RATE_FOR_EARLIER_MOMENT: f64 = 0.45;
/// At this rate, only fewer faults are worth further runs.
const HIGH_RATE: f64 = 0.85;

// The shares of the budget after which the search turns to continuations, returns to fresh seeds, and varies the timers.
const END_OF_STRIDES: f64 = 0.2;
const END_OF_GRADIENT: f64 = 0.55;
const END_OF_FIXED_TIMERS: f64 = 0.7;

/// The number of runs after which the rate of the best candidate is known well enough.
const ENOUGH_RUNS: u64 = 150;

/// A lead in the score that needs no further runs.
const CLEAR_LEAD: f64 = 0.5;

/// The number of failing seeds with which a new best candidate must pass without its planted bugs.
const CONTROL_SEEDS: usize = 8;

/// The number of times that the search halves a window of continuations, and of generations that it then tries.
const BISECTIONS: usize = 5;
const GENERATIONS_PER_MOMENT: usize = 3;

/// A candidate without a failure gets no second run if its first had this many times the usual work.
const MAX_WORK_FACTOR: f64 = 5.0;

pub(super) struct Climb<'a> {
    lab: Lab<'a>,
    dice: Dice,
    seeds: Seeds,
    /// See [`Context::decisive_ns`].
    decisive_ns: Range<u64>,
    best: Candidate,
    course: Course,
    /// The scenarios that have been derived from `best`.
    tried: BTreeSet<String>,
    /// The number of candidates in a generation.
    width: usize,
    /// The rate of the input.
    floor: f64,
    /// The number of warnings about the input, which no candidate may exceed.
    findings: usize,
}

impl<'a> Climb<'a> {
    /// Returns the best candidates with varied and with fixed timers, then the input, and the number of runs. There are
    /// none if the input has lost its failure.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(super) fn from(case: Case, mut lab: Lab<'a>) -> Result<(Vec<Candidate>, u64)> {
        let seed = case.seed;
        let width = (lab.limit / 100).clamp(8, 24) as usize;
        let Some(mut input) = lab.candidate(moves::with_names(case)) else { return Ok((Vec::new(), 0)) };
        lab.measure(&mut input, Seeds::Fresh, 2 * width as u64)?;

        let seed = input.failing.first().copied().unwrap_or(seed);
        let Some(course) = lab.course(&input, seed, Seeds::Fresh)? else { return Ok((vec![input], lab.runs)) };
        let mut climb = Climb {
            findings: lab.findings(&input),
            lab,
            dice: Dice::new(0),
            seeds: Seeds::Fresh,
            decisive_ns: 0..0,
            best: input.clone(),
            course,
            tried: BTreeSet::new(),
            width,
            floor: input.share().max(LOW_RATE / 10.0),
        };

        climb.find_gradient(seed)?;
        climb.until(RATE_FOR_TIMERS, END_OF_FIXED_TIMERS)?;
        // With varied timers, such a low rate would be lost altogether.
        climb.until(RATE_FOR_TIMERS / 3.0, 1.0)?;
        let fixed = climb.best.clone();
        let varied = climb.with_varied_timers()?;
        Ok((varied.into_iter().chain([fixed, input]).collect(), climb.lab.runs))
    }

    /// The first phase. `seed` has the failure.
    fn find_gradient(&mut self, seed: u64) -> Result<()> {
        // Often it suffices to name the right nodes, or to give the clients their work back.
        self.until(LOW_RATE, END_OF_STRIDES)?;
        if self.best.share() >= LOW_RATE {
            return Ok(());
        }

        // The course is that of the best candidate so far, which may have lost the failure of the first seed.
        let seed = self.best.failing.first().copied().unwrap_or(seed);
        let before = self.best.clone();
        let Some(course) = self.lab.course(&before, seed, Seeds::Fresh)? else { return Ok(()) };
        self.course = course;
        let begin_ns = self.course.strikes.all.first().map_or(self.course.failed_ns, |strike| strike.zero_ns);
        let mut window_ns = begin_ns..self.course.failed_ns;
        let mut rate = 1.0;
        while !window_ns.is_empty() && rate >= 2.0 * LOW_RATE && self.lab.share_used() < END_OF_GRADIENT {
            self.decisive_ns = self.narrow(seed, window_ns, rate)?;
            let from_ns = self.decisive_ns.start;
            self.restart(self.best.case.clone(), Seeds::Continued { seed, from_ns }, self.width as u64)?;
            for _ in 0..GENERATIONS_PER_MOMENT {
                if self.best.share() < RATE_FOR_EARLIER_MOMENT && self.lab.share_used() < END_OF_GRADIENT {
                    self.generation()?;
                }
            }
            rate = self.best.share();
            window_ns = begin_ns..from_ns;
        }

        self.decisive_ns = 0..0;
        self.restart(self.best.case.clone(), Seeds::Fresh, 4 * self.width as u64)?;
        if self.best.share() < before.share() {
            self.best = before;
        }
        self.follow_best()
    }

    /// Finds by bisection the part of a window in which luck has decided the failure of a seed. The continuations from
    /// the end of the window fail at this `rate`, and those from the start of the result at a much lower one.
    fn narrow(&mut self, seed: u64, mut window_ns: Range<u64>, rate: f64) -> Result<Range<u64>> {
        for _ in 0..BISECTIONS {
            let from_ns = window_ns.start.midpoint(window_ns.end);
            self.restart(self.best.case.clone(), Seeds::Continued { seed, from_ns }, self.width as u64 / 2)?;
            if self.best.share() >= (0.4 * rate).min(0.25) {
                window_ns.end = from_ns;
            } else {
                window_ns.start = from_ns;
            }
        }
        Ok(window_ns)
    }

    /// Makes a case the best candidate, and measures it under new conditions.
    fn restart(&mut self, case: Case, seeds: Seeds, runs: u64) -> Result<()> {
        self.seeds = seeds;
        self.tried.clear();
        if let Some(candidate) = self.lab.candidate(case) {
            self.best = candidate;
        }
        self.lab.measure(&mut self.best, seeds, runs)
    }

    /// Climbs until the best candidate has a rate, or a share of the budget is used.
    fn until(&mut self, rate: f64, share: f64) -> Result<()> {
        while self.best.share() < rate && self.lab.share_used() < share && self.generation()?.is_some() {}
        Ok(())
    }

    /// The last phase. Returns its best candidate, if the budget has allowed it to begin.
    fn with_varied_timers(&mut self) -> Result<Option<Candidate>> {
        if self.lab.share_used() >= 1.0 {
            return Ok(None);
        }
        self.lab.varies_timing = true;
        let mut case = self.best.case.clone();
        timers::restore_jitter(&mut case.file, &self.lab.rules.whole);
        self.restart(case, Seeds::Fresh, 2 * self.width as u64)?;
        self.follow_best()?;

        let mut champion = self.best.clone();
        let mut idle = 0;
        let mut detours = 0;
        while self.lab.share_used() < 1.0 {
            let faults = champion.case.file.faults.len();
            let rate = self.best.share();
            let patience = if rate >= HIGH_RATE {
                2
            } else if rate >= GOOD_RATE {
                4
            } else {
                8
            };
            let has_detours_left = detours < if faults > FEW_FAULTS { 6 } else { faults.saturating_sub(2) };
            if idle < patience {
                let Some(has_improved) = self.generation()? else { break };
                idle = if has_improved { 0 } else { idle + 1 };
            } else if has_detours_left && champion.share() >= RATE_FOR_TIMERS {
                self.detour(champion.clone())?;
                detours += 1;
                idle = 0;
            } else if champion.share() >= GOOD_RATE {
                break;
            } else {
                idle = 0;
            }

            let prior = self.prior(0.5);
            if self.best.case == champion.case || self.best.score(prior) > champion.score(prior) {
                detours = if self.best.case.file.faults.len() < faults { 0 } else { detours };
                champion = self.best.clone();
            }
        }
        Ok(Some(champion))
    }

    /// What is assumed of a candidate: that it is a little worse than the best one, as most are.
    fn prior(&self, runs: f64) -> Prior {
        let floor = if matches!(self.seeds, Seeds::Fresh) { self.floor } else { LOW_RATE / 10.0 };
        let of_best = self.best.estimate(Prior { rate: LOW_RATE / 3.0, runs: 2.0, floor });
        Prior { rate: 0.85 * of_best, runs, floor }
    }

    /// Tries one generation, and returns whether the best candidate has improved. Returns `None` if no move is left.
    fn generation(&mut self) -> Result<Option<bool>> {
        let prior = self.prior(2.0);
        if prior.rate < RATE_FOR_TIMERS {
            // At such a rate, a good candidate often has no luck with its first seeds.
            self.tried.clear();
        }
        // Without a gradient, only a large gain can be seen. That takes long strides, and a few seeds for each.
        let share_of_strides = if prior.rate < LOW_RATE / 2.0 {
            0.9
        } else if prior.rate < 3.0 * LOW_RATE {
            0.4
        } else {
            0.0
        };
        let is_low = share_of_strides > 0.0;
        let width = if is_low { 2 * self.width } else { self.width };
        let first = if is_low { 4 } else { (1.0 / prior.rate).clamp(4.0, 8.0) as u64 };
        let mut pool = self.propose(width, |dice| {
            let is_stride = dice.chance(share_of_strides);
            moves::steps(dice, is_stride)
        });
        if pool.is_empty() {
            return Ok(None);
        }

        // A change of a setting can make a run many times as long, which the first one shows.
        self.run_pool(&mut pool, 1)?;
        let usual_work = self.best.work_per_run().max(self.lab.work_per_run as f64);
        pool.retain(|(it, _)| !it.failing.is_empty() || it.work_per_run() <= MAX_WORK_FACTOR * usual_work);

        // Each round has about as many runs as the one before, among fewer candidates.
        self.race(&mut pool, first - 1, self.width / 4)?;
        self.race(&mut pool, if is_low { 4 * first } else { 2 * first }, 2)?;
        if let [(_, one), (_, other)] = &pool[..] {
            // The two may help for different reasons.
            let both = [&one[..], other].concat();
            pool.extend(self.derive(&both).map(|candidate| (candidate, both)));
        }
        let last = self.width as u64 * if prior.rate < 0.15 { 2 } else { 1 };
        for keep in [2, 1] {
            if self.best.runs < ENOUGH_RUNS && !pool.is_empty() {
                self.lab.measure(&mut self.best, self.seeds, last)?;
            }
            self.race(&mut pool, last, keep)?;
            // A narrow lead is often luck, and many such steps would lead downhill. So it must hold for another round.
            let prior = self.prior(2.0);
            if pool
                .first()
                .is_none_or(|(it, _)| !(0.0..CLEAR_LEAD).contains(&(it.score(prior) - self.best.score(prior))))
            {
                break;
            }
            pool.truncate(1);
        }

        // The survivors have been lucky too, so they must win against a stronger prior.
        let prior = self.prior(6.0);
        let to_beat = self.best.score(Prior { rate: prior.rate / 0.85, ..prior });
        pool.retain(|(it, _)| it.failing.len() >= 2 && it.runs >= last && it.score(prior) > to_beat);
        sort_by_score(&mut pool, prior);
        for (winner, _) in pool {
            if self.is_acceptable(&winner)? {
                let has_improved = winner.score(prior) > to_beat + 0.1;
                self.take(winner)?;
                return Ok(Some(has_improved));
            }
        }
        self.follow_best()?;
        Ok(Some(false))
    }

    /// Continues from the most promising candidate with fewer faults than the champion.
    fn detour(&mut self, champion: Candidate) -> Result<()> {
        self.take(champion)?;
        let mut pool = self.propose(3 * self.width / 2, moves::steps_of_detour);
        let prior = Prior { rate: 0.1, runs: 2.0, floor: LOW_RATE };
        for (runs, keep) in [(4, self.width / 4), (16, 1)] {
            self.run_pool(&mut pool, runs)?;
            pool.retain(|(candidate, _)| !candidate.failing.is_empty());
            sort_by_score(&mut pool, prior);
            pool.truncate(keep);
        }
        match pool.pop() {
            Some((next, _)) if self.is_acceptable(&next)? => self.take(next),
            _ => Ok(()),
        }
    }

    /// Derives up to `count` new candidates from the best one, each with the steps that lead to it.
    fn propose(&mut self, count: usize, steps: impl Fn(&mut Dice) -> Vec<Step>) -> Pool {
        let mut pool = Vec::new();
        // Most moves do not apply to a given scenario.
        for _ in 0..20 * count {
            let steps = steps(&mut self.dice);
            pool.extend(self.derive(&steps).map(|candidate| (candidate, steps)));
            if pool.len() == count {
                break;
            }
        }
        pool
    }

    fn derive(&mut self, steps: &[Step]) -> Option<Candidate> {
        let decisive_ns = self.decisive_ns.clone();
        let context = Context { entry: self.lab.entry, rules: self.lab.rules, course: &self.course, decisive_ns };
        let case = moves::apply(&self.best.case, steps, &context);
        let is_new = case != self.best.case && self.tried.insert(case.file.to_string());
        is_new.then(|| self.lab.candidate(case))?
    }

    /// Gives the pool more runs, and keeps its best candidates, as far as they may yet beat the best one.
    fn race(&mut self, pool: &mut Pool, runs: u64, keep: usize) -> Result<()> {
        self.run_pool(pool, runs)?;
        let prior = self.prior(2.0);
        let to_approach = self.best.score(prior) - 0.25;
        pool.retain(|(it, _)| !it.failing.is_empty() && it.score(prior) > to_approach);
        sort_by_score(pool, prior);
        pool.truncate(keep);
        Ok(())
    }

    /// Gives the pool more runs, and keeps the sound candidates. One vacuous run says little.
    fn run_pool(&mut self, pool: &mut Pool, runs: u64) -> Result<()> {
        let (mut candidates, steps): (Vec<_>, Vec<_>) = pool.drain(..).unzip();
        self.lab.race(&mut candidates, self.seeds, runs)?;
        pool.extend(
            candidates.into_iter().zip(steps).filter(|(it, _)| it.is_sound() || (it.runs == 1 && !it.is_broken)),
        );
        Ok(())
    }

    fn is_acceptable(&mut self, candidate: &Candidate) -> Result<bool> {
        let failing = &candidate.failing[..candidate.failing.len().min(CONTROL_SEEDS)];
        let passes_control = self.lab.pass_without_bug(candidate, failing, self.seeds)?;
        // The control is incomplete if the budget has ended.
        Ok(passes_control && self.lab.share_used() < 1.0 && self.lab.findings(candidate) <= self.findings)
    }

    fn take(&mut self, candidate: Candidate) -> Result<()> {
        self.best = candidate;
        self.tried.clear();
        self.follow_best()
    }

    /// Shows the best candidate, and takes the next ideas from another of its failing runs.
    fn follow_best(&mut self) -> Result<()> {
        let faults = count(self.best.case.file.faults.len() as u64, "fault");
        let seeds = match self.seeds {
            Seeds::Continued { from_ns, .. } => format!("the continuations from {}", crate::base::text::short(from_ns)),
            _ if self.best.is_varied => "the seeds, with varied timers".to_owned(),
            _ => "the seeds".to_owned(),
        };
        self.lab.progress.now(format!("{faults}, failing {:.0}% of {seeds}", 100.0 * self.best.share()));

        if let Some(seed) = self.dice.pick(self.best.failing.iter().copied())
            && let Some(course) = self.lab.course(&self.best, seed, self.seeds)?
        {
            self.course = course;
        }
        Ok(())
    }
}

/// Candidates, each with the steps that have led to it.
type Pool = Vec<(Candidate, Vec<Step>)>;

fn sort_by_score(pool: &mut Pool, prior: Prior) {
    check::sort::by(pool, |(one, _), (other, _)| other.score(prior).total_cmp(&one.score(prior)));
}
