//! A server: a replica, the task of its leader, and a monitor of both.

use std::cell::Cell;
use std::rc::{Rc, Weak};
use std::time::Duration;

use raft::{Config, Term};
use rsm::{Limits, Options, PORT, Reads, Replica, service};
use seedbed::task::JoinHandle;
use seedbed::{Time, always, sometimes, task, time};

use crate::state::Numbers;
use crate::{Params, callers, state};

/// The least time between two checks by the monitor.
const PERIOD: Duration = Duration::from_millis(50);
/// A replica with a healthy disk starts within this time.
const RESTART: Duration = Duration::from_secs(1);

pub(crate) async fn boot(params: Rc<Params>) {
    let options = Options { expansion_percent: params.expansion_percent, ..params.options("sequencer") };
    let starts = Rc::new(Cell::new(0));
    let started = |replica: &Replica<Numbers>| {
        check_options(replica, &params);
        task::spawn(expect_freed(state::count_copies_anew()));
        starts.set(starts.get() + 1);
        let duty = Rc::new(Duty::default());
        let mut tasks = vec![task::spawn(lead(replica.clone(), duty.clone(), params.heartbeat_interval.duration()))];
        if params.caller_pause > Time::ZERO {
            let pause = params.caller_pause.duration();
            tasks.push(task::spawn(callers::call(replica.clone(), pause)));
            tasks.push(task::spawn(callers::watch(replica.clone(), pause)));
        }
        task::spawn(monitor(replica.clone(), duty, tasks, starts.clone()));
    };
    service::run(options, Numbers::default(), PORT, started).await;
}

/// A changed option may break its promise only in a rare schedule, such as a lease under the greatest drift.
fn check_options(replica: &Replica<Numbers>, params: &Params) {
    let config = Config { lease_reads: params.reads == Reads::Lease, ..params.raft.clone() };
    let limits = Limits { idle: params.session_timeout.duration(), sessions: params.max_sessions };
    let found = (replica.raft().config(), replica.reads(), replica.limits());
    let expected = (&config, params.reads, limits);
    always!(found == expected, "sequencer.options-arrive", "runs with {found:?} instead of {expected:?}");
}

async fn expect_freed(state: Weak<()>) {
    // After a pause the first sleep may end before the last users of the state have run.
    time::sleep(RESTART).await;
    time::sleep(RESTART).await;
    always!(
        state.strong_count() == 0,
        "sequencer.closed-replica-is-freed",
        "the state of a closed replica is still in memory"
    );
}

/// The state of the leader's task.
#[derive(Default)]
struct Duty {
    /// The last term in which the work began.
    term: Cell<Term>,
    /// The work has a reference until it ends or is dropped.
    work: Rc<()>,
}

async fn lead(replica: Replica<Numbers>, duty: Rc<Duty>, pause: Duration) {
    let work = async || {
        let term = replica.raft().status().0;
        let _working = duty.work.clone();
        always!(
            duty.term.replace(term) < term,
            "sequencer.leader-works-once-a-term",
            term,
            "begins its work again in term {term}"
        );
        loop {
            callers::execute(&replica).await;
            if pause.is_zero() {
                return;
            }
            time::sleep(pause).await;
        }
    };
    replica.while_leading(work).await;
    always!(
        replica.raft().stopped().is_some(),
        "sequencer.leader-task-stays",
        "the leader's task ends, although Raft still runs"
    );
}

async fn monitor(replica: Replica<Numbers>, duty: Rc<Duty>, tasks: Vec<JoinHandle<()>>, starts: Rc<Cell<u32>>) {
    let start = starts.get();
    let mut wrong = 0;
    while replica.raft().stopped().is_none() {
        let (term, leads) = replica.raft().status();
        let is_missing = leads && replica.applied_term() == term && duty.term.get() < term;
        let lingers = Rc::strong_count(&duty.work) > 1 && (!leads || duty.term.get() < term);
        // After a pause the monitor may run before the task.
        wrong = if is_missing || lingers { wrong + 1 } else { 0 };
        always!(
            wrong < 3,
            "sequencer.leader-works",
            term,
            "{} in term {term}; the work last began in term {}",
            if is_missing { "leads without working" } else { "still works" },
            duty.term.get()
        );
        let _ = time::timeout(PERIOD.max(2 * replica.raft().config().tick()), replica.raft().failed()).await;
    }
    drop(replica);
    time::sleep(RESTART).await;
    sometimes!(starts.get() == start, "sequencer: a replica stays stopped");
    time::sleep(PERIOD).await;
    always!(
        tasks.iter().all(JoinHandle::is_finished),
        "sequencer.leader-task-ends",
        "a task still runs after its replica has stopped"
    );
}
