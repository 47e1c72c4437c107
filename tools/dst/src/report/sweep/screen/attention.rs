//! The section "needs attention" of a sweep's summary, with the findings that do not fail the sweep.

use owo_colors::OwoColorize;
use seedbed::tally::Consequence;

use crate::base::lines::Lines;
use crate::base::text::{clipped, count};
use crate::sweep::bugs::Secondary;
use crate::sweep::drift::FurtherSeeds;
use crate::sweep::summary::Summary;
use crate::sweep::totals::MAX_HANGS;

/// Without `--verbose`, a longer list is only counted.
const MAX_ITEMS: usize = 2;

/// The most bytes of an item.
const ITEM_BYTES: usize = 1000;

/// Seeds that share a setup phase are less varied, so sharing is suggested only if a sweep has spent this long on the
/// setups of one scenario.
const SLOW_SETUPS_SECONDS: f64 = 20.0;

/// Findings of one kind.
struct Topic {
    /// What the number of items counts, in the singular.
    noun: &'static str,
    /// What follows the number and the noun.
    what: &'static str,
    /// One line for each finding, complete without the title.
    items: Vec<Lines>,
    /// The most items that are listed without `--verbose`.
    most: usize,
    urgency: Urgency,
}

/// Decides which sweeps show a kind of finding without `--verbose`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// None, because the user need not do anything about it.
    Detail,
    /// A sweep of one system. The finding is normal in a sweep of many, where each scenario has only a few runs.
    Routine,
    /// All.
    Unusual,
}

/// At most [`MAX_ITEMS`] lines for each kind of finding that is urgent enough, or with `is_verbose` all findings.
pub(super) fn text(summary: &Summary, is_verbose: bool) -> Lines {
    let mut text = Lines::default();
    let mut is_shortened = false;
    let least_urgency = match summary.systems.len() {
        _ if is_verbose => Urgency::Detail,
        0 | 1 => Urgency::Routine,
        _ => Urgency::Unusual,
    };
    let is_shown = |topic: &Topic| !topic.items.is_empty() && topic.urgency >= least_urgency;
    for Topic { noun, what, items, most, .. } in topics(summary).into_iter().filter(is_shown) {
        if items.len() <= most {
            text.extend(items.into_iter().map(|item| Lines::from("  ") + item + "\n"));
            continue;
        }
        text += &format!("  {} {what}\n", count(items.len() as u64, noun));
        if is_verbose {
            text.extend(items.into_iter().map(|item| Lines::from("    ") + item + "\n"));
        } else {
            is_shortened = true;
        }
    }
    let hint = if is_shortened { " (--verbose shows the lists)" } else { "" };
    if text.as_str().is_empty() {
        text
    } else {
        Lines::from(format!("{}{hint}\n", "needs attention".yellow().bold())) + text
    }
}

fn item(text: String) -> Lines {
    clipped(ITEM_BYTES, &text).replace('\n', " ").into()
}

fn topics(summary: &Summary) -> [Topic; 11] {
    let topic = |noun, what, items: Vec<String>| {
        let items = items.into_iter().map(item).collect();
        Topic { noun, what, items, most: MAX_ITEMS, urgency: Urgency::Unusual }
    };
    let routine = |noun, what, items| Topic { urgency: Urgency::Routine, ..topic(noun, what, items) };
    let detail = |noun, what, items| Topic { urgency: Urgency::Detail, ..topic(noun, what, items) };
    let rows = || summary.scenarios.iter();
    let abandoned = rows().filter(|row| row.abandoned);
    let abandoned =
        abandoned.map(|row| format!("{}: abandoned after {MAX_HANGS} runs that hung or ran out of time", row.path));
    let vacuous = rows().filter(|row| !row.is_mostly_vacuous).filter_map(|row| {
        let vacuous = row.vacuous.as_ref()?;
        Some(
            item(format!("{}: {} ({}): ", row.path, vacuous.share_of(row.counts.runs), vacuous.signature))
                + &vacuous.replay,
        )
    });
    let warnings = summary.warnings.iter().map(|warning| format!("warning: {}: {}", warning.system, warning.text));
    let later = summary.secondary_failures.iter().map(|Secondary { system, signature, count: runs }| {
        format!("{system}: {signature} in {}, each time after another violation", count(*runs, "run"))
    });
    let declared = rows()
        .filter(|row| !row.is_mostly_vacuous)
        .filter_map(|row| Some(format!("{}: {} (not counted as a failure)", row.path, row.declared()?)));
    let explained = |consequence| {
        let all = summary.unenforced.iter().filter(|unmet| unmet.shortfall.consequence == consequence);
        all.map(|unmet| format!("{}: {}", unmet.scenario, unmet.shortfall.explanation)).collect()
    };
    let changed = summary.drifted.iter().filter(|drift| drift.further_seeds == FurtherSeeds::Passed);
    let changed = changed.map(|drift| {
        let help = if drift.has_other_bugs { "" } else { "; --refresh records the new run" };
        format!("{}: {}{help}", drift.scenario, drift.explanation())
    });
    let slow_setups = rows().filter(|row| row.setup_seconds > (row.run_seconds / 2.0).max(SLOW_SETUPS_SECONDS));
    let slow_setups = slow_setups.map(|row| {
        let percent = (100.0 * row.setup_seconds / row.run_seconds).min(100.0);
        format!(
            "{}: the setup takes {percent:.0}% of the time; to share it, set `seeds_per_setup = 20` in [run]",
            row.path
        )
    });
    let never = summary.missed_probes.iter().map(|never| format!("{}! {}  {}", never.kind, never.name, never.at));

    [
        Topic { most: usize::MAX, ..topic("check", "never evaluated", explained(Consequence::UnevaluatedCheck)) },
        topic("corpus entry", "whose runs have changed, and pass with further seeds; see --refresh", changed.collect()),
        topic("scenario", "abandoned, because runs did not end", abandoned.collect()),
        Topic {
            items: vacuous.collect(),
            ..detail("scenario", "with some runs that tested nothing, which do not count", Vec::new())
        },
        topic("warning", "about the systems", warnings.collect()),
        topic("violation", "seen only after another one in the same run", later.collect()),
        routine("scenario", "with expected or known failures, which do not fail a run", declared.collect()),
        routine("expectation", "not enforced: the sweep is too short", explained(Consequence::TooFewRuns)),
        topic("expectation", "of [expect.sweep] not met so far, and not enforced", explained(Consequence::NotEnforced)),
        topic("scenario", "whose setup takes most of the time, and could be shared", slow_setups.collect()),
        Topic { most: 0, ..detail("probe", "not hit in any run", never.collect()) },
    ]
}
