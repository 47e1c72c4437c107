//! A server: a replica, the task of its leader, and a monitor of both.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use sim::{always, sometimes, task, time};

use super::Params;
use super::state::{self, Command, Numbers};
use crate::raft::Term;
use crate::rsm::{Options, PORT, Replica, service};

/// The time between two looks of the monitor.
const PERIOD: Duration = Duration::from_millis(50);
/// A replica with a sound disk starts within this time.
const RESTART: Duration = Duration::from_secs(1);

pub async fn boot(params: Rc<Params>) {
    let options = Options { expansion_percent: params.expansion_percent, ..params.options("sequencer") };
    let starts = Rc::new(Cell::new(0));
    let started = |replica: &Replica<Numbers>| {
        state::count_copies_anew();
        starts.set(starts.get() + 1);
        let duty = Rc::new(Duty::default());
        task::spawn(lead(replica.clone(), duty.clone(), Duration::from_millis(params.heartbeat_ms)));
        task::spawn(monitor(replica.clone(), duty, starts.clone()));
    };
    service::run(options, Numbers::default(), PORT, started).await;
}

/// The state of the leader's task.
#[derive(Default)]
struct Duty {
    /// The last term in which the work began.
    term: Cell<Term>,
    /// The work has a reference until it ends or is dropped.
    work: Rc<()>,
    has_returned: Cell<bool>,
}

async fn lead(replica: Replica<Numbers>, duty: Rc<Duty>, pause: Duration) {
    let work = async || {
        let (term, _working) = (replica.raft().status().0, duty.work.clone());
        always!(duty.term.replace(term) < term, "sequencer.leader-works-once-a-term");
        loop {
            let is_executed = replica.execute(Command::Heartbeat).await.is_some();
            always!(is_executed || replica.raft().leads().is_none(), "sequencer.leader-executes");
            if pause.is_zero() {
                return;
            }
            time::sleep(pause).await;
        }
    };
    replica.while_leading(work).await;
    always!(replica.raft().stopped().is_some(), "sequencer.leader-task-stays");
    duty.has_returned.set(true);
}

async fn monitor(replica: Replica<Numbers>, duty: Rc<Duty>, starts: Rc<Cell<u32>>) {
    let (start, mut wrong) = (starts.get(), 0);
    while replica.raft().stopped().is_none() {
        let (term, leads) = replica.raft().status();
        let is_missing = leads && replica.applied_term() == term && duty.term.get() < term;
        let lingers = Rc::strong_count(&duty.work) > 1 && (!leads || duty.term.get() < term);
        // After a pause the monitor may run before the task.
        wrong = if is_missing || lingers { wrong + 1 } else { 0 };
        always!(wrong < 3, "sequencer.leader-works", "in term {term}; the work began in term {}", duty.term.get());
        time::sleep(PERIOD).await;
    }
    time::sleep(RESTART).await;
    sometimes!(starts.get() == start, "sequencer: a replica stays stopped");
    time::sleep(PERIOD).await;
    always!(duty.has_returned.get(), "sequencer.leader-task-ends");
}
