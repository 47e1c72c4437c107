//! Rules of the scheduler, without a cluster.

use super::*;

struct Log(Scheduler, u64);

impl Log {
    fn submit(&mut self, output: &str, finished: u64) -> Reply {
        let split = Split { file: "in".to_owned(), len: 9, nth: 0, hosts: Vec::new() };
        let job = "word-count".to_owned();
        let argument = String::new();
        let output = output.to_owned();
        self.apply(Command::Submit(Spec { job, argument, splits: vec![split], reduces: 1, output, finished }))
    }

    /// A worker that has no task reports, and is given a map task.
    fn assigned(&mut self) -> (Attempt, Set<u64>) {
        let report = Command::Report { worker: NodeId::new(7), number: self.1, attempt: None };
        match self.apply(report) {
            Reply::Instruction(Instruction::Map(attempt, _, _, skipped)) => (attempt, skipped),
            other => panic!("{other:?}"),
        }
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.1 += 1;
        self.0.apply(&At { index: self.1, now: Duration::from_millis(self.1) }, command)
    }
}

/// Runs a test on a node, since events are observed there.
fn with(test: impl FnOnce(Log) + Send + 'static) {
    let second = Duration::from_secs(1);
    let policy = Policy { silence: second, straggler_percent: 0, straggler_least: second };
    let run = seedbed::simulate(1, move |sim| {
        sim.wait(sim.client("scheduler", async move { test(Log(Scheduler::new(policy), 0)) }), second)
    });
    let run = run.expect("the world runs");
    assert_eq!((run.failures, run.value), (vec![], Ok(())));
}

#[test]
fn a_record_is_skipped_after_two_attempts_not_two_messages() {
    with(|mut log| {
        log.submit("out", 0);
        let (first, _) = log.assigned();
        log.apply(Command::Fail(first, Some(5)));
        log.apply(Command::Fail(first, Some(5)));
        let (second, skipped) = log.assigned();
        assert_eq!(skipped, Set::new());
        log.apply(Command::Fail(second, Some(5)));
        assert_eq!(log.assigned().1, Set::from([5]));
    });
}

#[test]
fn a_job_that_always_fails_does_not_keep_others_waiting() {
    with(|mut log| {
        assert_eq!(log.submit("hopeless", 0), Reply::Submitted(1));
        assert_eq!(log.submit("out", 0), Reply::Submitted(2));
        for _ in 0..DEMOTE_AFTER {
            let (attempt, _) = log.assigned();
            assert_eq!(attempt.task.job, 1);
            log.apply(Command::Fail(attempt, None));
        }
        assert_eq!(log.assigned().0.task.job, 2);
    });
}

#[test]
fn two_jobs_never_write_to_one_place_at_the_same_time() {
    let second = Duration::from_secs(1);
    let policy = Policy { silence: second, straggler_percent: 0, straggler_least: second };
    let mut log = Log(Scheduler::new(policy), 0);
    assert_eq!(log.submit("out", 0), Reply::Submitted(1));
    assert_eq!(log.submit("out", 0), Reply::Taken);
    assert_eq!(log.submit("other", 0), Reply::Submitted(3));
    log.apply(Command::Renamed(TaskId { job: 1, is_map: false, nth: 0 }));
    assert_eq!(log.submit("out", 0), Reply::Taken, "the first job ended after the directory was found free");
    assert_eq!(log.submit("out", 1), Reply::Submitted(6), "its output was removed");
}

#[test]
fn a_map_task_is_not_repeated_after_the_last_reduce_task() {
    with(|mut log| {
        log.submit("out", 0);
        let (map, _) = log.assigned();
        let words = Counters::from([("words".to_owned(), 3)]);
        log.apply(Command::Complete(NodeId::new(7), map, words));
        let Reply::Instruction(Instruction::Reduce(reduce, _)) =
            log.apply(Command::Report { worker: NodeId::new(7), number: log.1, attempt: None })
        else {
            panic!("the map task is done");
        };
        log.apply(Command::Complete(NodeId::new(7), reduce, Counters::new()));
        let before = log.0.query(&Query::Status(1));
        log.apply(Command::Lost(map));
        assert_eq!(log.0.query(&Query::Status(1)), before);
    });
}

#[test]
fn the_blacklist_never_keeps_a_job_from_ending() {
    with(|mut log| {
        let [slow, other] = [7, 8].map(NodeId::new);
        let report = |log: &mut Log, worker| log.apply(Command::Report { worker, number: log.1, attempt: None });
        log.submit("out", 0);
        let (map, _) = log.assigned();
        log.apply(Command::Complete(slow, map, Counters::new()));
        assert_eq!(log.apply(Command::Slow(1, slow)), Reply::Done, "there is no other worker");
        let Reply::Instruction(Instruction::Map(again, ..)) = report(&mut log, other) else {
            panic!("the only output is on the slow worker");
        };
        assert_eq!(log.apply(Command::Slow(1, slow)), Reply::Blacklisted);
        assert_eq!(log.apply(Command::Slow(1, other)), Reply::Done, "the blacklist is full");
        assert_eq!(report(&mut log, slow), Reply::Instruction(Instruction::Continue));
        log.apply(Command::Fail(again, None));
        assert!(matches!(report(&mut log, slow), Reply::Instruction(Instruction::Reduce(..))));
    });
}
