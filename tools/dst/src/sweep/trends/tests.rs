//! The states of bugs, from records of one system with the scenario `a` and the bug `stale`.

use std::ops::Range;

use super::bugs::{Absence, Obstacle, State};
use super::idle::Reason;
use super::record::{FORMAT, Scenario, Sighting, System, short_hash};
use super::*;
use crate::base::build::Revision;

fn sweep(commit: u64, seeds: Range<u64>, failed: u64) -> Record {
    let scenario = Scenario { runs: seeds.end - seeds.start, failed, ..Scenario::default() };
    let sighting = Sighting { scenarios: [("a".to_owned(), failed)].into(), ..Sighting::default() };
    let bugs = (failed > 0).then(|| ("stale".to_owned(), sighting)).into_iter().collect();
    let system = System { scenarios: [("a".to_owned(), scenario)].into(), bugs, ..System::default() };
    Record {
        format: FORMAT,
        sweep: format!("{commit}-{seeds:?}"),
        revision: Revision { commit: format!("c{commit}"), committed: Some(commit) },
        executable: String::new(),
        began_ms: seeds.start,
        label: None,
        first_seed: seeds.start,
        seed_ranges: None,
        partial: false,
        stopped: false,
        harness_failures: 0,
        planted: Vec::new(),
        canaries: BTreeMap::new(),
        systems: [("kv".to_owned(), system)].into(),
        missed_probes: BTreeMap::new(),
        held_probes: [].into(),
    }
}

fn with(mut record: Record, change: impl FnOnce(&mut Record)) -> Record {
    change(&mut record);
    record
}

fn system(record: &mut Record) -> &mut System {
    record.systems.get_mut("kv").unwrap()
}

fn scenario(record: &mut Record) -> &mut Scenario {
    system(record).scenarios.get_mut("a").unwrap()
}

fn trends(records: &[Record]) -> Trends {
    Trends::new(records.to_vec(), Vec::new()).unwrap()
}

fn bug(records: &[Record]) -> Bug {
    trends(records).bugs.remove(0)
}

/// After one sighting in a hundred seeds, which takes 1,900 seeds to refute.
fn after(later: &[Record]) -> Absence {
    bug(&[&[sweep(1, 0..100, 1)], later].concat()).absence.unwrap()
}

#[test]
fn a_clean_sweep_of_the_same_commit_only_lowers_the_rate() {
    let bug = bug(&[sweep(1, 0..100, 10), sweep(1, 100..10_000, 0)]);
    assert_eq!((bug.state, bug.rate), (State::New, 0.001));
}

#[test]
fn a_discarded_experiment_fixes_nothing() {
    let dirty = with(sweep(1, 100..2000, 0), |it| it.revision.commit += "-dirty");
    assert_eq!(bug(&[sweep(1, 0..100, 10), dirty.clone()]).state, State::Fixed);
    assert_eq!(bug(&[sweep(1, 0..100, 10), dirty, sweep(1, 2000..2100, 10)]).state, State::New);
}

#[test]
fn a_bug_is_back_only_after_it_was_fixed() {
    let of = |end| bug(&[sweep(1, 0..100, 1), sweep(2, 100..end, 0), sweep(3, 5000..5100, 2)]);
    let ongoing = of(1999);
    let back = of(2000);
    assert_eq!((ongoing.state, ongoing.failed_seeds, ongoing.seeds), (State::Ongoing, 3, 2099));
    assert_eq!((back.state, back.failed_seeds, back.seeds), (State::Back, 2, 100));
    let later = bug(&[sweep(1, 0..100, 1), sweep(2, 100..2000, 0), sweep(3, 0..9, 1), sweep(4, 0..9, 1)]);
    assert_eq!((later.state, later.back_commit.unwrap().hash.as_str()), (State::Ongoing, "c3"));
}

#[test]
fn a_known_bug_in_a_further_scenario_is_noticed_once() {
    let in_both = |commit| {
        with(sweep(commit, 0..100, 10), |it| {
            let copy = scenario(it).clone();
            system(it).scenarios.insert("b".to_owned(), copy);
            system(it).bugs.get_mut("stale").unwrap().scenarios.insert("b".to_owned(), 10);
        })
    };
    assert_eq!(bug(&[sweep(1, 0..100, 10), in_both(2)]).new_scenarios, ["b"]);
    assert_eq!(bug(&[sweep(1, 0..100, 10), in_both(2), in_both(3)]).new_scenarios, [""; 0]);
    assert_eq!(bug(&[in_both(1)]).new_scenarios, [""; 0]);
}

#[test]
fn repeated_seeds_count_once() {
    let absence = after(&Vec::from_iter((2..40).map(|commit| sweep(commit, 0..100, 0))));
    assert_eq!((absence.commits, absence.seeds, absence.missing_seeds), (38, 100, 1800));
    assert_eq!(absence.obstacle, Some(Obstacle::SameSeeds));
    // Nor do thirty sightings of one seed make a bug frequent.
    let nights = Vec::from_iter((1..=31).map(|commit| sweep(commit, 0..100, u64::from(commit < 31))));
    assert_eq!(bug(&nights).absence.unwrap().missing_seeds, 1800);
}

#[test]
fn runs_that_could_not_show_the_bug_are_no_evidence() {
    let of = |change: fn(&mut Record)| {
        let Absence { missing_seeds, obstacle, .. } = after(&[with(sweep(2, 100..2100, 0), change)]);
        (missing_seeds, obstacle)
    };
    let hidden = (1900, Some(Obstacle::Hidden));
    assert_eq!(of(|it| scenario(it).accepted.push("other".to_owned())), (0, None));
    assert_eq!(of(|it| scenario(it).accepted.push("st*".to_owned())), hidden);
    assert_eq!(of(|it| scenario(it).accepted.push("stale".to_owned())), hidden);
    assert_eq!(of(|it| system(it).secondary_violations.push("stale".to_owned())), hidden);
    assert_eq!(of(|it| it.canaries.extend([("planted".to_owned(), false)])), hidden);
    assert_eq!(of(|it| scenario(it).failed = 2000), hidden);
    assert_eq!(of(|it| scenario(it).failed = 500), (400, None));
    let renamed = |it: &mut Record| system(it).scenarios = [("b".to_owned(), scenario(it).clone())].into();
    assert_eq!(of(renamed), (1900, Some(Obstacle::NotSwept)));
}

#[test]
fn an_edit_is_named_unless_it_came_after_the_evidence() {
    let edited = |commit, seeds| with(sweep(commit, seeds, 0), |it| scenario(it).hash = 7);
    assert_eq!(after(&[edited(2, 100..2100)]).edited, ["a"]);
    let absence = after(&[sweep(2, 100..1100, 0), sweep(3, 1100..2100, 0), edited(4, 3000..3100)]);
    assert_eq!((absence.edited.len(), absence.fixed_commit.unwrap().hash.as_str()), (0, "c3"));
}

#[test]
fn commits_are_ordered_by_their_time_and_not_by_that_of_their_sweeps() {
    let old = sweep(1, 9000..9100, 20);
    let new = sweep(2, 0..100, 0);
    assert_eq!(bug(&[new.clone(), old.clone()]).state, State::Fixed);
    // The summary of the old commit's sweep tells the state at that commit.
    let context = Context::new(&old, vec![new, old.clone()], Vec::new());
    assert_eq!(context.bug("kv", "stale").unwrap().state, State::New);
}

#[test]
fn without_a_commit_each_build_counts_as_one() {
    let of = |executable: &str, seeds, failed| {
        let revision = Revision { commit: "unknown".to_owned(), committed: None };
        Record { revision, executable: executable.to_owned(), ..sweep(0, seeds, failed) }
    };
    assert_eq!(bug(&[of("z", 0..100, 20), of("z", 100..200, 0)]).state, State::New);
    assert_eq!(bug(&[of("z", 0..100, 20), of("a", 100..200, 0)]).state, State::Fixed);
}

#[test]
fn a_summary_names_a_fix_only_at_its_commit() {
    let records = [sweep(1, 0..100, 20), sweep(2, 100..200, 0), sweep(3, 200..300, 0)];
    assert_eq!([1, 2].map(|at| Context::new(&records[at], records.to_vec(), Vec::new()).bugs.len()), [1, 0]);
}

#[test]
fn a_scenario_is_idle_only_if_it_was_in_every_sweep() {
    let of = |first: fn(&mut Record), second: fn(&mut Record)| {
        let trends = trends(&[with(sweep(1, 0..9, 0), first), with(sweep(2, 0..9, 0), second)]);
        trends.idle_scenarios.first().map(|idle| idle.reason)
    };
    let calm = |it: &mut Record| scenario(it).no_faults = true;
    assert_eq!(of(calm, calm), Some(Reason::NoFaults));
    assert_eq!(of(|_| {}, calm), None);
    let failing = |it: &mut Record| {
        scenario(it).no_faults = true;
        scenario(it).failed = 1;
    };
    assert_eq!(of(failing, calm), None);
    assert_eq!(of(calm, |it| system(it).scenarios = [("b".to_owned(), scenario(it).clone())].into()), None);
}

#[test]
fn a_probe_is_idle_only_if_it_held_in_no_sweep() {
    let first = with(sweep(1, 0..9, 0), |it| it.held_probes = [short_hash("rare")].into());
    let second =
        with(sweep(2, 0..9, 0), |it| it.missed_probes = ["rare", "dead"].map(|it| (it.into(), String::new())).into());
    assert_eq!(Vec::from_iter(trends(&[first, second]).idle_probes.into_keys()), ["dead"]);
}

#[test]
fn a_record_may_have_more_fields_but_no_impossible_numbers() {
    let json = serde_json::to_string(&sweep(1, 0..9, 2)).unwrap();
    assert_eq!(Record::parse(&json.replace("\"runs\"", "\"added\":[1],\"runs\"")), Ok(sweep(1, 0..9, 2)));
    for (from, to) in
        [("\"runs\":9", "\"runs\":1"), ("\"runs\":9", "\"runs\":18446744073709551615"), ("\"a\":2}", "\"a\":3}")]
    {
        assert!(Record::parse(&json.replace(from, to)).unwrap_err().contains("do not add up"), "{to}");
    }
    assert_eq!(Record::parse("{\"format\":2}").unwrap_err(), "expected format 1, found format 2");
}
