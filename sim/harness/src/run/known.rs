//! Separates the failures that the scenario lists under `known` from those that fail the run.
//!
//! An entry *excuses* a failure if the signature matches and the run meets the entry's conditions, unless the entry has
//! `avoid`. The failure is *harmless* if the entry has `continue_after`. Otherwise it may have damaged the system, and
//! later failures are taken to be its consequences.

use std::collections::BTreeSet;

use check::sort;
use seedbed_core::base::{Failure, FailureKind};
use seedbed_core::world;

use super::ended::Ended;
use crate::scenario::{AvoidKnown, Circumstances, Known, KnownBug};
use crate::system::{Release, releases};

/// The entries of `known`, with the facts about one run on which their conditions depend.
struct KnownFailures<'a> {
    entries: &'a [Known],
    run: Circumstances<'a>,
}

impl Ended<'_> {
    /// Sorts the failures, and removes the known ones. Returns these, and the bugs that their entries describe.
    pub(super) fn take_known(&self, failures: &mut Vec<Failure>) -> (Vec<Failure>, BTreeSet<KnownBug>) {
        let list = self.known_failures();
        let mut known = list.review_tolerated(failures);

        // The earliest violation gives the run its signature. An inconclusive check is no violation, so it sorts last.
        // A missed bound causes no other failure, and matters less than a wrong result.
        let is_bound = |failure: &Failure| failure.kind.is_broken_bound() || failure.kind.counter().is_some();
        sort::by_key(failures, |failure| (failure.kind.is_inconclusive(), is_bound(failure), failure.at_ns));
        if let Some(first) = failures.first()
            && list.excusing_entry(first).is_some()
            && !list.is_harmless(first)
            && !is_bound(first)
        {
            self.drop_consequences(failures);
        }
        known.extend(failures.extract_if(.., |failure| list.excusing_entry(failure).is_some()));

        // The remaining failures count, but the user should learn if one resembles a known bug.
        keep_first_differences(failures);
        for failure in failures {
            if let Some(remark) = list.describe_resemblance(failure) {
                failure.explanation += &format!("\n{remark}");
            }
        }

        let entries = known.iter().filter_map(|failure| list.excusing_entry(failure));
        let bugs = entries.filter_map(|entry| entry.bug_in(&list.run.releases)).collect();
        keep_first_differences(&mut known);
        (known, bugs)
    }

    /// Warns if `avoid_known` names a release whose known bugs are not those of the servers.
    pub(super) fn avoids_other_release(&self) -> Option<String> {
        let expect = &self.prepared.run.plan.expect;
        let Some(named @ AvoidKnown::Of(other)) = &expect.avoid_known else { return None };
        let has_other_bugs = |release: &&Release| {
            let actual = AvoidKnown::Of(Release::clone(release));
            let mut avoidable = expect.known.iter().filter(|known| known.avoid.is_some());
            avoidable.any(|known| named.covers(known) != actual.covers(known))
        };
        let releases = releases();
        let release = releases.iter().find(has_other_bugs)?;
        // An upgrade has several releases.
        let wanted = if releases.len() > 1 { "all".to_owned() } else { release.to_string() };
        Some(format!("`avoid_known` names {other}, but {release} has other known bugs: write \"{wanted}\""))
    }

    fn known_failures(&self) -> KnownFailures<'_> {
        let plan = &self.prepared.run.plan;
        let entries = &plan.expect.known;
        let needs_settings = entries.iter().any(|entry| !entry.with.is_empty());
        let settings = if needs_settings { plan.settings(self.prepared.instance.as_ref()) } else { toml::Table::new() };
        KnownFailures { entries, run: Circumstances { counters: &self.counters, settings, releases: releases() } }
    }

    /// Drops the failures after the first, which may be its consequences. Further violations of the same check stay,
    /// because a check tells its own violations apart. So do the bounds that were broken earlier.
    fn drop_consequences(&self, failures: &mut Vec<Failure>) {
        let mut later = failures.split_off(1);
        let first_ns = failures[0].at_ns;
        failures.extend(later.extract_if(.., |failure| failure.kind.is_broken_bound() && failure.at_ns < first_ns));
        if let Some(check) = self.check_that_found(&failures[0]) {
            failures.extend(later.into_iter().filter(|failure| self.check_that_found(failure) == Some(check)));
        }
    }

    pub(super) fn check_that_found(&self, failure: &Failure) -> Option<&'static str> {
        let FailureKind::Violation { oracle, .. } = &failure.kind else { return None };
        self.prepared.instance.checks().into_iter().map(|check| check.name).find(|name| name == oracle)
    }
}

/// A check that compares dumps of the servers' data reports each difference as a failure with `lines`, since only some
/// of them may be known. This keeps the first such failure of each signature, and all other failures.
fn keep_first_differences(failures: &mut Vec<Failure>) {
    let mut signatures = BTreeSet::new();
    failures.retain(|failure| failure.mentions.lines.is_empty() || signatures.insert(failure.signature.clone()));
}

impl KnownFailures<'_> {
    /// Returns the harmless ones of the violations that the run has tolerated, and adds the others to `failures`.
    ///
    /// A run continues past any violation whose signature is in a `continue_after`, because conditions such as
    /// `needs = { crash = 1 }` can be tested only at its end. The world keeps the first violation of each signature in
    /// `tolerated`, and the later ones in `repetitions`.
    fn review_tolerated(&self, failures: &mut Vec<Failure>) -> Vec<Failure> {
        let mut harmless = world::with(|world| std::mem::take(&mut world.failures.tolerated));
        failures.extend(harmless.extract_if(.., |failure| !self.is_harmless(failure)));

        // A harmless violation must not hide a later one that has the same signature, but concerns other keys or nodes.
        let mut repetitions = world::with(|world| std::mem::take(&mut world.failures.repetitions));
        for first in &harmless {
            let later = repetitions.remove(&first.signature).unwrap_or_default();
            failures.extend(later.into_iter().find(|failure| !self.is_harmless(failure)));
        }
        harmless
    }

    fn excuses(&self, entry: &Known, failure: &Failure) -> bool {
        entry.avoid.is_none() && entry.matches(failure, &self.run)
    }

    fn excusing_entry(&self, failure: &Failure) -> Option<&Known> {
        self.entries.iter().find(|entry| self.excuses(entry, failure))
    }

    fn is_harmless(&self, failure: &Failure) -> bool {
        self.entries.iter().any(|entry| !entry.ends_run && self.excuses(entry, failure))
    }

    /// For a failure that is not excused, names each known bug that it may be, or says how it differs from the known
    /// bug with the same signature.
    fn describe_resemblance(&self, failure: &Failure) -> Option<String> {
        let mut remarks = Vec::new();
        for entry in self.entries.iter().filter(|entry| entry.matches(failure, &self.run)) {
            let Some(avoidance) = entry.avoid.as_ref().filter(|it| it.is_avoided != Some(true)) else { continue };
            let bug = entry.bug_in(&self.run.releases).expect("an entry with `avoid` has a description");
            let remark = format!("this may be a known bug, which cannot be told from a new one: {bug}");
            remarks.push(format!("{remark}; to leave out its cause, set {avoidance}"));
        }
        if !remarks.is_empty() {
            return Some(remarks.join("\n"));
        }

        let similar = self.entries.iter().find(|entry| entry.avoid.is_none() && entry.names(failure))?;
        let condition = similar.unmet_condition(failure, &self.run)?;
        Some(format!("this may be a new bug: the known one needs {condition}"))
    }
}
