//! The checkers of replicas, of restarts, of durability, of service after the faults, and of unrecognized replies,
//! against their references.

use proptest::prelude::*;

use super::super::replicas::{Dump, Round};
use super::super::restarts::{self, Restart};
use super::super::service::Recovery;
use super::*;

/// Three replicas with the same lines, in orders of their own.
pub(super) struct Replicas;

impl Subject for Replicas {
    type Event = Dump;

    const MUTATIONS: &'static [Mutation<Dump>] = &[
        ("drop a line", |dumps, draws| lines(dumps, draws)?.pop().map(drop)),
        ("repeat a line", |dumps, draws| {
            lines(dumps, draws).filter(|lines| !lines.is_empty()).map(|lines| lines.push(lines[0].clone()))
        }),
        ("swap two lines", |dumps, draws| lines(dumps, draws).filter(|it| it.len() > 1).map(|lines| lines.swap(0, 1))),
        ("alter a line", |dumps, draws| lines(dumps, draws)?.first_mut().map(|line| line.push('x'))),
        ("leave out a replica", |dumps, draws| draws.pick(dumps).map(|dump| *dump = Ok(None))),
        ("fail a dump", |dumps, draws| draws.pick(dumps).map(|dump| *dump = Err("no reply".to_owned()))),
    ];

    fn name(&self) -> String {
        "replicas".to_owned()
    }

    fn generate(&self, draws: &mut Draws) -> Vec<Dump> {
        let lines = Vec::from_iter((0..3).map(|_| draws.below(3).to_string()));
        (0..3).map(|first| Ok(Some([&lines[first..], &lines[..first]].concat()))).collect()
    }

    /// Any two replicas have each line equally often.
    fn is_legal(&self, dumps: &[Dump]) -> bool {
        let all = || dumps.iter().flatten().flatten();
        let count = |lines: &[String], line| lines.iter().filter(|it| *it == line).count();
        all().all(|one| all().all(|other| one.iter().all(|line| count(one, line) == count(other, line))))
    }

    fn check(&self, dumps: &[Dump]) -> Validity {
        let mut recording = Recording::new(Model::Register.into());
        let round = |dumps: &[Dump]| Round {
            at: Moment::default(),
            dumps: dumps.iter().map(|it| (String::new(), it.clone())).collect(),
        };
        // Neither an earlier round nor a later comparison changes the verdict.
        let different = [Ok(Some(vec![])), Ok(Some(vec![String::new()]))];
        let equal = [Ok(Some(vec![])), Ok(Some(vec![]))];
        recording.comparisons = vec![vec![round(&different), round(dumps)], vec![round(&equal)]];
        let verdict = verdict(&[replicas::check(&recording)]);
        let is_incomplete = dumps.iter().any(Result::is_err) && dumps.iter().filter(|it| **it != Ok(None)).count() > 1;
        assert!(!(is_incomplete && verdict == Validity::Pass), "{dumps:?}");
        verdict
    }
}

fn lines<'d>(dumps: &'d mut [Dump], draws: &mut Draws) -> Option<&'d mut Vec<String>> {
    draws.pick(dumps.iter_mut().flatten().flatten())
}

#[test]
fn replicas_are_judged_as_their_reference_says() {
    mutation::compare(&Replicas, 100, 100_000);
}

/// A server, whether it is asked to write, a key, and what it answers. A fault precedes the request if the last is set.
type Exchange = (usize, bool, usize, Result<(), Cause>, bool);

fn exchanges() -> impl Strategy<Value = Vec<Exchange>> {
    let result = prop_oneof![3 => Just(Ok(())), 2 => Just(Err(Cause::Unrecognized)), 1 => Just(Err(Cause::Silence))];
    let rarely = || prop::bool::weighted(0.1);
    let exchange = (rarely().prop_map(usize::from), rarely(), rarely().prop_map(usize::from), result, rarely());
    prop::collection::vec(exchange, 0..16)
}

/// The recording of requests that follow each other, ten nanoseconds apart.
fn sequential(exchanges: &[Exchange]) -> Recording {
    let mut recording = Recording::new(Model::Register.into());
    let mut fault_free_since = Some(0);
    for (ns, (server, is_write, key, result, has_fault)) in (10..).step_by(10).zip(exchanges) {
        fault_free_since = if *has_fault { Some(ns - 1) } else { fault_free_since };
        let function = if *is_write { Function::Write } else { Function::Read };
        let request = Request::new("client", function, &key.to_string(), Value::Nil, recording.moment(ns));
        let result = result.map(|()| Reply::default()).map_err(|cause| Failure {
            cause,
            may_take_effect: true,
            text: String::new(),
        });
        let completion = Some(Completion { fault_free_since, ..recording.completion(ns + 1, result) });
        recording.invoke(Request { server: Some(server.to_string()), completion, ..request });
    }
    recording
}

proptest! {
    #![proptest_config(seeds::cases(100, 100_000))]

    #[test]
    fn each_server_does_again_what_it_has_done(all in exchanges(), heal in 0..8_usize) {
        let (before, after) = all.split_at(heal.min(all.len()));
        let mut recording = sequential(&all);
        let began = Moment { position: 2 * before.len() as u64, ns: u64::MAX };
        recording.recovery = Some(Recovery { began, servers: vec!["0".to_owned()], ..Recovery::default() });

        let successes = |part: &[Exchange]| BTreeSet::from_iter(part.iter().filter(|it| it.0 == 0 && it.3.is_ok()).map(|it| (it.1, it.2)));
        let last = |access| after.iter().rfind(|it| it.0 == 0 && (it.1, it.2) == access);
        let works = |access: (bool, usize)| successes(after).contains(&access) && (access.0 || last(access).unwrap().3.is_ok());
        let has_recovered = !successes(after).is_empty() && successes(before).into_iter().all(works);
        prop_assert_eq!(service::check(&recording).undecided.is_none(), has_recovered);
    }

    #[test]
    fn only_a_write_explains_other_data_after_a_restart(
        all in exchanges(),
        [booted, began, ended] in [0..17_usize, 0..17, 0..17].prop_map(|mut at| { at.sort(); at }),
        dumps in [prop::collection::vec(0..2_u8, 0..3), prop::collection::vec(0..2_u8, 0..3)],
    ) {
        // Each of these moments lies just before the request with its index.
        let mut recording = sequential(&all);
        for request in &mut recording.requests {
            request.invoked.position *= 2;
            request.completion.as_mut().unwrap().at.position *= 2;
        }
        let at = |index: usize| Moment { position: 4 * index as u64 + 1, ns: 10 * index as u64 + 5 };
        let round = |index, lines: &[u8]| {
            Round { at: at(index), dumps: vec![(String::new(), Ok(Some(lines.iter().map(u8::to_string).collect())))] }
        };
        let (before, after) = (round(began, &dumps[0]), round(ended, &dumps[1]));
        let restart = Restart { began: at(began), booted_ns: at(booted).ns, commands: Vec::new(), before, after };
        recording.restarts.push(restart);

        // A write takes effect at once, or if its outcome is unknown, at any time until the servers have restarted.
        let may_fall_between = |index: usize| {
            let is_late = all[index].3.is_err() && index >= booted;
            all[index].1 && index < ended && (index >= began || is_late)
        };
        let count = |lines: &[u8], line| lines.iter().filter(|it| **it == line).count();
        let is_same = (0..2).all(|line| count(&dumps[0], line) == count(&dumps[1], line));
        prop_assert_eq!(restarts::check(&recording).is_empty(), is_same || (0..all.len()).any(may_fall_between));
    }

    #[test]
    fn a_final_read_has_each_earlier_commit(all in prop::collection::vec((0..2_usize, 0..8_u64, any::<Option<u8>>()), 1..5)) {
        // The n-th transaction begins at 2n and lasts for some time. It appends n, or reads the appends in a bit set.
        let ends = |nth: usize| 2 * (nth as u64 + all[nth].1) + 1;
        let mut recording = Recording::new(Model::ListAppend.into());
        for (nth, (key, _, read)) in all.iter().enumerate() {
            let step = match read {
                Some(bits) => format!("[[:r :{key} {:?}]]", Vec::from_iter((0..5).filter(|bit| bits >> bit & 1 == 1))),
                None => format!("[[:append :{key} {nth}]]"),
            };
            let (value, at) = (step.parse::<Value>().unwrap(), |position| Moment { position, ns: position });
            let request = Request::new("client", Function::Transaction, "", value.clone(), at(2 * nth as u64));
            let result = Ok(Reply { value, ..Reply::default() });
            let completion = Some(Completion { at: at(ends(nth)), result, fault_free_since: None });
            recording.invoke(Request { completion, ..request });
        }
        let misses = |reader: usize, writer: usize| {
            let is_earlier = all[writer].2.is_none() && all[writer].0 == all[reader].0 && ends(writer) < 2 * reader as u64;
            is_earlier && all[reader].2.is_some_and(|bits| bits >> writer & 1 == 0)
        };
        let is_lost = (0..all.len()).any(|reader| (0..all.len()).any(|writer| misses(reader, writer)));
        prop_assert_eq!(durability::lost(&recording, |_| true).is_empty(), !is_lost);
    }

    #[test]
    fn three_relapses_without_a_fault_leave_the_verdict_unknown(all in exchanges()) {
        // An unrecognized reply is a relapse if the server has recovered since the last fault or relapse.
        let is_relapse = |after: usize, at: usize| {
            let shows_recovery = |it: &Exchange| it.3.is_ok() && it.0 == all[at].0;
            all[at].3 == Err(Cause::Unrecognized) && match all[..=at].iter().rposition(|it| it.4) {
                None => all[..at].iter().any(shows_recovery),
                Some(fault) => all[fault.max(after)..at].iter().any(|it| shows_recovery(it) && (it.1, it.2) == (all[at].1, all[at].2)),
            }
        };
        let mut triples = (0..all.len()).flat_map(|c| (0..c).flat_map(move |b| (0..b).map(move |a| (a, b, c))));
        let keeps_coming = triples.any(|(a, b, c)| {
            !all[a + 1..=c].iter().any(|it| it.4) && is_relapse(0, a) && is_relapse(a, b) && is_relapse(b, c)
        });
        prop_assert_eq!(replies::understood(&sequential(&all)).undecided.is_some(), keeps_coming);
    }
}
