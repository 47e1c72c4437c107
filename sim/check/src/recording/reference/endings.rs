//! Compares the checkers of replicas, of service after the faults, of restarts, of durability and of unrecognized
//! replies with their definitions, on small random recordings.

use proptest::prelude::*;

use super::super::replicas::{Dump, Round};
use super::super::restarts::{self, Restart};
use super::super::service::Recovery;
use super::*;
use crate::mutation::NotApplicable;

/// Three replicas with the same lines, in orders of their own.
pub(super) struct Replicas;

impl Checker for Replicas {
    type Event = Dump;

    const MUTATIONS: &'static [Mutation<Dump>] = &[
        ("drop a line", |dumps, draws| edit_lines(dumps, draws, 1, |lines| lines.truncate(lines.len() - 1))),
        ("repeat a line", |dumps, draws| edit_lines(dumps, draws, 1, |lines| lines.push(lines[0].clone()))),
        ("swap two lines", |dumps, draws| edit_lines(dumps, draws, 2, |lines| lines.swap(0, 1))),
        ("alter a line", |dumps, draws| edit_lines(dumps, draws, 1, |lines| lines[0].push('x'))),
        ("leave out a replica", |dumps, draws| replace_dump(dumps, draws, Dump::NotReplica)),
        ("fail a dump", |dumps, draws| replace_dump(dumps, draws, Dump::Failed("no reply".to_owned()))),
    ];

    fn name(&self) -> String {
        "replicas".to_owned()
    }

    fn generate(&self, draws: &mut Draws) -> Vec<Dump> {
        let lines = Vec::from_iter((0..3).map(|_| draws.below(3).to_string()));
        (0..3).map(|first| Dump::Lines([&lines[first..], &lines[..first]].concat())).collect()
    }

    /// Any two replicas have each line equally often.
    fn is_legal(&self, dumps: &[Dump]) -> bool {
        let all = Vec::from_iter(dumps.iter().filter_map(Dump::lines));
        all.iter().all(|lines| have_same_lines(lines, all[0]))
    }

    fn check(&self, dumps: &[Dump]) -> Validity {
        // Neither an earlier round nor a later comparison changes the verdict.
        let at = Moment::default();
        let different = round(at, &[Dump::Lines(vec![]), Dump::Lines(vec![String::new()])]);
        let equal = round(at, &[Dump::Lines(vec![]), Dump::Lines(vec![])]);
        let mut recording = Recording::new(Model::Register.into());
        recording.comparisons = vec![vec![different, round(at, dumps)], vec![equal]];
        let verdict = verdict(&[replicas::check(&recording)]);

        // A failed dump is not illegal, but it must not pass if there was something to compare.
        let replica_count = dumps.iter().filter(|dump| **dump != Dump::NotReplica).count();
        if replica_count > 1 && dumps.iter().any(Dump::has_failed) {
            assert_ne!(verdict, Validity::Pass, "{dumps:?}");
        }
        verdict
    }
}

/// Edits a random dump, provided that it has at least `min_lines` lines.
fn edit_lines(
    dumps: &mut [Dump],
    draws: &mut Draws,
    min_lines: usize,
    edit: fn(&mut Vec<String>),
) -> Result<(), NotApplicable> {
    let all = dumps.iter_mut().filter_map(|dump| if let Dump::Lines(lines) = dump { Some(lines) } else { None });
    let lines = draws.pick(all)?;
    if lines.len() < min_lines {
        return Err(NotApplicable);
    }
    edit(lines);
    Ok(())
}

fn replace_dump(dumps: &mut [Dump], draws: &mut Draws, replacement: Dump) -> Result<(), NotApplicable> {
    let dump = draws.pick(dumps)?;
    *dump = replacement;
    Ok(())
}

fn round(at: Moment, dumps: &[Dump]) -> Round {
    Round { at, dumps: dumps.iter().map(|dump| (String::new(), dump.clone())).collect() }
}

fn have_same_lines(one: &[String], other: &[String]) -> bool {
    let count = |lines: &[String], wanted: &String| lines.iter().filter(|line| *line == wanted).count();
    one.iter().chain(other).all(|line| count(one, line) == count(other, line))
}

#[test]
fn replicas_are_judged_as_their_reference_says() {
    mutation::compare(&Replicas, 100, 100_000);
}

#[test]
fn each_distinct_difference_between_replicas_is_reported_once() {
    let mut recording = Recording::new(Model::Register.into());
    for extra_line in ["a", "b", "a"] {
        let dumps = [Dump::Lines(vec![]), Dump::Lines(vec![extra_line.to_owned()])];
        recording.comparisons.push(vec![round(Moment::default(), &dumps)]);
    }

    let violations = replicas::check(&recording).violations;
    let lines = Vec::from_iter(violations.iter().map(|violation| violation.mentions.lines.concat()));
    assert_eq!(lines, ["a", "b"]);
}

/// One request and its answer.
#[derive(Clone, Debug)]
struct Exchange {
    server: usize,
    function: Function,
    key: usize,
    result: Result<(), Cause>,
    /// Whether a fault has ended just before the request.
    follows_fault: bool,
}

impl Exchange {
    fn is_same_request(&self, other: &Exchange) -> bool {
        self.server == other.server && self.function == other.function && self.key == other.key
    }
}

/// Random exchanges, most of which read key 0 on server 0.
fn exchanges() -> impl Strategy<Value = Vec<Exchange>> {
    let rarely = || prop::bool::weighted(0.1);
    let mostly_zero = || rarely().prop_map(usize::from);
    let function = rarely().prop_map(|is_write| if is_write { Function::Write } else { Function::Read });
    let result = prop_oneof![3 => Just(Ok(())), 2 => Just(Err(Cause::Unrecognized)), 1 => Just(Err(Cause::Silence))];
    let exchange = (mostly_zero(), function, mostly_zero(), result, rarely()).prop_map(
        |(server, function, key, result, follows_fault)| Exchange { server, function, key, result, follows_fault },
    );
    prop::collection::vec(exchange, 0..16)
}

/// When the exchange with an index begins. It ends one nanosecond later.
fn start_time(index: usize) -> u64 {
    10 * (index as u64 + 1)
}

/// A moment between the exchange with an index and the previous exchange.
fn moment_before(index: usize) -> Moment {
    moment(start_time(index) - 5)
}

fn record_exchanges(exchanges: &[Exchange]) -> Recording {
    let mut recording = Recording::new(Model::Register.into());
    let mut fault_free_since = Some(START_OF_RUN);
    for (index, exchange) in exchanges.iter().enumerate() {
        let start = start_time(index);
        if exchange.follows_fault {
            fault_free_since = Some(start - 1);
        }
        let result = match exchange.result {
            Ok(()) => Ok(Reply::default()),
            Err(cause) => Err(Failure { cause, may_take_effect: true, text: String::new() }),
        };

        let key = exchange.key.to_string();
        let mut request = Request::new("client", exchange.function, &key, Value::Nil, moment(start));
        request.server = Some(exchange.server.to_string());
        request.completion = Some(Completion { at: moment(start + 1), result, fault_free_since });
        recording.invoke(request);
    }
    recording
}

/// Whether server 0 serves after the heal, and performs each request again that it has performed before.
fn has_recovered(before: &[Exchange], after: &[Exchange]) -> bool {
    let is_served = |exchange: &Exchange| exchange.server == 0 && exchange.result.is_ok();
    let works_again = |old: &Exchange| {
        let mut attempts = after.iter().filter(|new| new.is_same_request(old));
        // For a read, only the last attempt counts.
        if old.function == Function::Read {
            attempts.next_back().is_some_and(is_served)
        } else {
            attempts.any(is_served)
        }
    };
    after.iter().any(is_served) && before.iter().filter(|old| is_served(old)).all(works_again)
}

/// Whether the exchange at `index` is a *relapse*: an unrecognized reply of a server that had recovered. `previous` is
/// the index of the previous relapse, or the start of the list if there is none.
fn is_relapse(all: &[Exchange], previous: usize, index: usize) -> bool {
    let exchange = &all[index];
    if exchange.result != Err(Cause::Unrecognized) {
        return false;
    }
    let Some(fault) = all[..=index].iter().rposition(|earlier| earlier.follows_fault) else {
        // Before the first fault, any success shows that the server has started.
        return all[..index].iter().any(|earlier| earlier.result.is_ok() && earlier.server == exchange.server);
    };
    // After a fault, the same request must have succeeded since both the fault and the previous relapse.
    all[fault.max(previous)..index].iter().any(|earlier| earlier.result.is_ok() && earlier.is_same_request(exchange))
}

/// The indexes of the relapses that can follow the relapse at `previous` before the next fault.
fn relapses_after(all: &[Exchange], previous: usize) -> Vec<usize> {
    let until_next_fault = (previous + 1..all.len()).take_while(|index| !all[*index].follows_fault);
    until_next_fault.filter(|index| is_relapse(all, previous, *index)).collect()
}

fn has_three_relapses_without_a_fault(all: &[Exchange]) -> bool {
    for first in (0..all.len()).filter(|index| is_relapse(all, 0, *index)) {
        for second in relapses_after(all, first) {
            if !relapses_after(all, second).is_empty() {
                return true;
            }
        }
    }
    false
}

fn dump_lines() -> impl Strategy<Value = Vec<String>> {
    prop::collection::vec((0..2_u8).prop_map(|line| line.to_string()), 0..3)
}

/// A committed transaction with one step.
#[derive(Debug)]
struct Transaction {
    key: usize,
    step: ListStep,
    invoked: u64,
    ended: u64,
}

#[derive(Debug)]
enum ListStep {
    Append(u64),
    Read(Vec<u64>),
}

impl Transaction {
    /// Whether this transaction reads a list without the value that `writer` had appended to it before.
    fn misses(&self, writer: &Transaction) -> bool {
        let ListStep::Read(found) = &self.step else { return false };
        let ListStep::Append(value) = &writer.step else { return false };
        writer.key == self.key && writer.ended < self.invoked && !found.contains(value)
    }

    fn to_request(&self) -> Request {
        let steps = match &self.step {
            ListStep::Read(found) => format!("[[:r :{} {found:?}]]", self.key),
            ListStep::Append(value) => format!("[[:append :{} {value}]]", self.key),
        };
        let value: Value = steps.parse().unwrap();
        let mut request = Request::new("client", Function::Transaction, "", value.clone(), moment(self.invoked));
        let reply = Reply { value, ..Reply::default() };
        request.completion = Some(Completion { at: moment(self.ended), result: Ok(reply), fault_free_since: None });
        request
    }
}

/// Overlapping transactions. The n-th one either appends n, or reads a random subset of the values.
fn transactions() -> impl Strategy<Value = Vec<Transaction>> {
    prop::collection::vec((0..2_usize, 0..8_u64, any::<Option<u8>>()), 1..5).prop_map(|draws| {
        let mut all = Vec::new();
        for (nth, (key, overlap, subset)) in (0_u64..).zip(draws) {
            let step = match subset {
                Some(bits) => ListStep::Read((0..5_u64).filter(|value| bits & (1_u8 << *value) != 0).collect()),
                None => ListStep::Append(nth),
            };
            // Invocations have even times and completions odd ones. A transaction overlaps the next `overlap` others.
            all.push(Transaction { key, step, invoked: 2 * nth, ended: 2 * (nth + overlap) + 1 });
        }
        all
    })
}

proptest! {
    #![proptest_config(seeds::cases(100, 100_000))]

    #[test]
    fn each_server_does_again_what_it_has_done(all in exchanges(), heal in 0..8_usize) {
        let (before, after) = all.split_at(heal.min(all.len()));
        let mut recording = record_exchanges(&all);
        let began = moment_before(before.len());
        recording.recovery = Some(Recovery { began, servers: vec!["0".to_owned()], ..Recovery::default() });

        prop_assert_eq!(service::check(&recording).undecided.is_none(), has_recovered(before, after));
    }

    #[test]
    fn only_a_write_explains_other_data_after_a_restart(
        all in exchanges(),
        mut indexes in [0..17_usize, 0..17, 0..17],
        old in dump_lines(),
        new in dump_lines(),
    ) {
        // The previous boot, the first dump and the second dump each come just before the exchange with that index.
        indexes.sort();
        let [booted, began, ended] = indexes;
        let is_same = have_same_lines(&old, &new);
        let mut recording = record_exchanges(&all);
        recording.restarts.push(Restart {
            began: moment_before(began),
            booted_ns: moment_before(booted).ns,
            commands: Vec::new(),
            before: round(moment_before(began), &[Dump::Lines(old)]),
            after: round(moment_before(ended), &[Dump::Lines(new)]),
        });

        // A write takes effect at once, or if its outcome is unknown, at any time until the servers have restarted.
        let may_have_written = all.iter().enumerate().any(|(index, exchange)| {
            let first = if exchange.result.is_ok() { began } else { booted };
            exchange.function == Function::Write && (first..ended).contains(&index)
        });
        prop_assert_eq!(restarts::check(&recording).is_empty(), is_same || may_have_written);
    }

    #[test]
    fn a_final_read_has_each_earlier_commit(all in transactions()) {
        let mut recording = Recording::new(Model::ListAppend.into());
        for transaction in &all {
            recording.invoke(transaction.to_request());
        }

        let is_lost = all.iter().any(|reader| all.iter().any(|writer| reader.misses(writer)));
        prop_assert_eq!(durability::check(&recording, |_| true).is_empty(), !is_lost);
    }

    #[test]
    fn three_relapses_without_a_fault_leave_the_verdict_unknown(all in exchanges()) {
        let conclusion = replies::check_understood(&record_exchanges(&all));
        prop_assert_eq!(conclusion.undecided.is_some(), has_three_relapses_without_a_fault(&all));
    }
}
