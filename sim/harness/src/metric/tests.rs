//! Outages, recovery times and windows of histories that are written by hand, and of random ones against brute force.

use std::ops::Range;
use std::rc::Rc;

use check::models::KvOp;
use proptest::prelude::*;
use seedbed_core::api::history::{Ended, Entry, History, Op};
use seedbed_core::base::NodeId;

use super::outage::{self, Lane};
use super::samples::{self, Sample, Status};
use super::{FaultSpan, Figure, Metrics, Window, recovery};

const MS: u64 = 1_000_000;

/// The end of each run, in milliseconds.
const END: u64 = 10_000;

/// An operation. Times are milliseconds.
#[derive(Clone, Copy, Debug)]
struct Step {
    at: u64,
    takes: u64,
    client: u16,
    key: u64,
    kind: &'static str,
    status: Status,
}

impl Step {
    fn entry(self) -> Entry {
        let key = self.key.to_string();
        let op = match self.kind {
            "get" => KvOp::Get { key },
            "put" => KvOp::Put { key, value: String::new() },
            _ => KvOp::Append { key, value: String::new() },
        };
        let mut history = History::default();
        history.begin(NodeId::new(self.client), op.kind(), self.at * MS, Rc::new(op));
        let mut entry = history.entries()[0].clone();
        let how = if self.status == Status::Succeeded { Ended::Ok } else { Ended::Failed };
        entry.ended = (self.status != Status::Pending).then_some(((self.at + self.takes) * MS, how));
        entry.is_refused = self.status == Status::Refused;
        entry
    }
}

/// One success of 2 ms in each 10 ms, by 2 clients, of 3 kinds and on 5 keys in turn, which `change` may spoil.
fn history(change: impl Fn(&mut Step)) -> Vec<Entry> {
    let step = |n: u64| {
        let kind = KvOp::KINDS[n as usize % 3];
        let mut step = Step { at: 10 * n, takes: 2, client: n as u16 % 2, key: n % 5, kind, status: Status::Succeeded };
        change(&mut step);
        step.entry()
    };
    (0..END / 10).map(step).collect()
}

fn ending_as(status: Status, is_hit: impl Fn(&Step) -> bool) -> Vec<Entry> {
    history(|step| step.status = if is_hit(step) { status } else { Status::Succeeded })
}

fn measure(entries: &[Entry], faults: &[(&'static str, Range<u64>)]) -> Metrics {
    let faults = Vec::from_iter(faults.iter().map(|(kind, ms)| FaultSpan { kind, active: ms.start * MS..ms.end * MS }));
    let samples = samples::collect(entries.iter(), &[], &faults, END * MS);
    let mut metrics = Metrics::default();
    recovery::measure(&faults, &samples, &mut metrics);
    metrics
}

const CRASH: Range<u64> = 3000..6000;

/// The recovery time from [`CRASH`] in milliseconds.
fn recovery_ms(entries: &[Entry]) -> u64 {
    measure(entries, &[("crash", CRASH)]).outage.time_ns.max().unwrap() / MS
}

#[test]
fn an_outage_is_seen_if_only_one_key_or_client_or_kind_suffers() {
    let of =
        |is_hit: fn(&Step) -> bool| recovery_ms(&ending_as(Status::Failed, |it| CRASH.contains(&it.at) && is_hit(it)));
    // From the beginning of the first such operation to the end of the last.
    assert_eq!(of(|_| true), 5992 - 3000);
    assert_eq!(of(|step| step.kind == "put"), 5982 - 3010);
    // The writes of a client or a key are two thirds of its operations, and so span more time than its reads.
    assert_eq!(of(|step| step.client == 0), 5982 - 3020);
    assert_eq!(of(|step| step.key == 0), 5952 - 3050);
}

#[test]
fn refusals_and_idle_time_are_no_outage() {
    assert_eq!(recovery_ms(&ending_as(Status::Refused, |step| CRASH.contains(&step.at))), 0);

    let mut idle = ending_as(Status::Failed, |step| (3000..=6000).contains(&step.at));
    idle.retain(|entry| !(3001 * MS..6000 * MS).contains(&entry.invoked));
    assert_eq!(recovery_ms(&idle), 2);
}

#[test]
fn exponential_backoff_hides_no_outage_but_a_second_fault_begins_another() {
    let mut entries = ending_as(Status::Failed, |step| CRASH.contains(&step.at));
    entries.retain(|entry| entry.is_ok() || [3000, 3100, 3300, 3700, 4500].contains(&(entry.invoked / MS)));
    assert_eq!(recovery_ms(&entries), 1502);
    let twice = measure(&entries, &[("crash", 3000..3800), ("crash", 4400..4600)]);
    assert_eq!(twice.outage.time_ns.max(), Some(702 * MS));
}

#[test]
fn slowness_is_an_outage_even_if_it_lasts_for_most_of_the_run() {
    let taking = |ms| history(|step| step.takes = if (3000..9000).contains(&step.at) { ms } else { 2 });
    assert_eq!(recovery_ms(&taking(20)), 0);
    assert_eq!(recovery_ms(&taking(21)), 8990 + 21 - 3000);
}

#[test]
fn an_outage_that_never_ends_is_open() {
    let metrics = measure(&ending_as(Status::Pending, |step| step.at >= 3000), &[("crash", CRASH)]);
    assert_eq!((metrics.outage.open, metrics.outage.oldest_open_ns), (1, 7000 * MS));
}

#[test]
fn an_outage_counts_for_the_faults_that_were_active_when_it_began() {
    let entries = ending_as(Status::Failed, |step| step.at < 500 || CRASH.contains(&step.at));
    let by_kind = |faults: &[(&'static str, Range<u64>)]| {
        let kinds = measure(&entries, faults).recovery.into_iter();
        Vec::from_iter(kinds.map(|(kind, it)| format!("{kind} {}", it.time_ns.max().unwrap() / MS)))
    };
    let amid_harmless = [("clock", 1000..2000), ("crash", CRASH), ("pause", 4000..5000)];
    assert_eq!(by_kind(&amid_harmless), ["clock 0", "crash 2992", "pause 0"]);
    // No fault is active when the damage shows, and no operation follows the last fault.
    let dormant = [("clock", 1000..2000), ("bit_rot", 2500..2500), ("pause", 9999..END)];
    assert_eq!(by_kind(&dormant), ["bit_rot 2992", "clock 0"]);
    assert_eq!(measure(&entries, &[]), Metrics::default());
}

fn random_history() -> impl Strategy<Value = Vec<Entry>> {
    let takes = prop_oneof![4 => 1..4_u64, 1 => 20..90_u64];
    let status = prop::sample::select(&[Status::Succeeded, Status::Succeeded, Status::Refused, Status::Failed]);
    let step = (0..300_u64, takes, 0..2_u16, 0..2_u64, prop::sample::select(KvOp::KINDS), status);
    let step = step.prop_map(|(at, takes, client, key, kind, status)| Step { at, takes, client, key, kind, status });
    prop::collection::vec(step, 1..40).prop_map(|mut steps| {
        steps.sort_by_key(|step| step.at);
        steps.into_iter().map(Step::entry).collect()
    })
}

/// Tries each run of consecutive bad operations in each lane, and measures its pauses millisecond by millisecond.
fn longest_outage_by_brute_force(samples: &[Sample<'_>]) -> u64 {
    let mut longest = 0;
    for lane in std::collections::BTreeSet::<Lane>::from_iter(samples.iter().flat_map(outage::lanes_of)) {
        let members = Vec::from_iter(samples.iter().filter(|sample| outage::lanes_of(sample).any(|it| it == lane)));
        let parts = (1..=members.len()).flat_map(|length| members.windows(length));
        for part in parts.filter(|part| part.iter().all(|sample| sample.is_bad())) {
            let span = part[0].began / MS..part.iter().map(|sample| sample.ended / MS).max().unwrap();
            let mut busy = Vec::from_iter(part.iter().map(|sample| sample.began..sample.ended));
            let failures = part.windows(4).filter(|four| four.iter().all(|sample| sample.status == Status::Failed));
            busy.extend(failures.map(|four| four[0].began..four[3].began));
            let is_busy = Vec::from_iter(span.map(|ms| busy.iter().any(|time| time.contains(&(ms * MS)))));
            if is_busy.split(|is_busy| *is_busy).all(|pause| 3 * pause.len() <= is_busy.len()) {
                longest = longest.max(is_busy.len() as u64 * MS);
            }
        }
    }
    longest
}

proptest! {
    #![proptest_config(seeds::cases(64, 5000))]

    #[test]
    fn the_figures_of_a_window_are_those_of_brute_force(entries in random_history(), end in 1..300_u64) {
        let samples = samples::collect(entries.iter(), &[], &[], END * MS);
        let window = |span| Window { spans: vec![span], fault_starts: Vec::new(), samples: samples.clone() };
        prop_assert_eq!(window(0..END * MS).value(Figure::Outage, 0) as u64, longest_outage_by_brute_force(&samples));

        // A percentile is the least latency within which that many operations were answered.
        let within = Vec::from_iter(samples.iter().filter(|sample| sample.began < end * MS));
        let answered_in = |ns: u64| within.iter().filter(|it| it.is_answered() && it.latency() <= ns).count();
        for percent in [50, 90, 99, 100].into_iter().filter(|_| !within.is_empty()) {
            let least = (0..100).map(|ms| ms * MS).find(|ns| 100 * answered_in(*ns) >= percent * within.len());
            let found = window(0..end * MS).value(Figure::Percentile(percent), 0);
            prop_assert_eq!(found, least.map_or(f64::INFINITY, |ns| ns as f64));
        }
    }
}
