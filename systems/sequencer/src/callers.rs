//! Tasks that use a replica directly, at random times and whether it leads or not. The work of a leader is dropped with
//! its term, and so never sees how a call ends afterwards.

use std::time::Duration;

use raft::Term;
use rsm::{Outcome, Replica, Request, StateMachine, SubmitError};
use seedbed::{always, rand, select, time};

use crate::state::{Command, Numbers};

/// A task that was woken runs within this time.
const SOON: Duration = Duration::from_millis(20);

/// Executes the same command as each time before.
pub(crate) async fn execute(replica: &Replica<Numbers>) {
    let leads = replica.raft().leads();
    let began = time::now();
    let applied = replica.applied();
    let reply = replica.execute(Command::Echo(String::new())).await;
    always!(
        reply.is_some() || replica.raft().leads().is_none(),
        "sequencer.leader-executes",
        "gives up a command, although it still leads"
    );
    always!(
        leads.is_some() || began.elapsed().is_zero(),
        "sequencer.only-leaders-execute",
        "waits {:?} for a command, although it did not lead",
        began.elapsed()
    );
    let is_new = reply.is_none_or(|reply| (applied + 1..=replica.applied()).contains(&(reply.number as u64)));
    always!(
        is_new,
        "sequencer.executed-each-time",
        index = applied + 1,
        "the reply to a command is not from an entry that was applied after entry {applied}"
    );
}

/// Sends commands and queries until the replica stops.
pub(crate) async fn call(replica: Replica<Numbers>, pause: Duration) {
    while rest(&replica, pause).await {
        if replica.raft().leads().is_some() && rand::chance(0.01) {
            let oversized = replica.execute(Command::Echo("x".repeat(1 << 20)));
            always!(
                promptly(oversized, || true).await.is_none(),
                "sequencer.oversized-command-ends",
                "executes a command that is too large"
            );
        }
        let applied = replica.applied();
        let known = replica.peek(|sessions| sessions.state().query(&()));
        match rand::below(3) {
            0 => execute(&replica).await,
            1 => {
                let next = replica.query(()).await.unwrap_or(known);
                always!(next >= known, "sequencer.answers-ascend", "answers {next} after it had reached {known}");
            }
            _ => {
                if let Ok(outcome) = replica.submit(Request::Query(())).await {
                    always!(
                        matches!(outcome, Outcome::Answered(next) if next >= known),
                        "sequencer.answers-ascend",
                        "replies {outcome:?} after it had reached {known}"
                    );
                    always!(
                        replica.applied() > applied,
                        "sequencer.executed-each-time",
                        index = applied + 1,
                        "replies to a submitted query without having applied an entry after {applied}"
                    );
                }
            }
        }
    }
    execute(&replica).await;
    let result = replica.submit(Request::Open).await;
    always!(
        matches!(result, Err(SubmitError::NotLeader { .. })),
        "sequencer.only-leaders-execute",
        "does not redirect a request, although it has stopped"
    );
}

/// Watches the leadership, and often polls it late.
pub(crate) async fn watch(replica: Replica<Numbers>, pause: Duration) {
    rest(&replica, pause).await;
    let mut leadership = replica.leadership();
    let raft = replica.raft();
    let mut last = 0;
    let is_ready = |term: Term| raft.leads() == Some(term) && replica.applied_term() == term;
    while let Ok(term) =
        promptly(leadership.gained(), || raft.leads().is_some_and(|term| term > last && is_ready(term))).await
    {
        always!(term > last && is_ready(term), "sequencer.watch-is-right", term, "gains term {term} after {last}");
        last = term;
        rest(&replica, pause).await;
        let is_lost = || raft.leads() != Some(term);
        let work = async {
            always!(!is_lost(), "sequencer.watch-is-right", term, "works after term {term}");
            rest(&replica, pause).await;
        };
        let reports_loss = match rand::chance(0.5) {
            true => promptly(leadership.hold(term, work), is_lost).await.is_none(),
            false => {
                promptly(leadership.lost(term), is_lost).await;
                true
            }
        };
        always!(
            reports_loss == is_lost(),
            "sequencer.watch-is-right",
            term,
            expected = is_lost(),
            actual = reports_loss,
            "misreports whether it has lost the leadership of term {term}"
        );
    }
    always!(
        raft.stopped().is_some(),
        "sequencer.leader-task-stays",
        "the watch ends after term {last}, although Raft still runs"
    );
}

/// Awaits a future that must end once `is_due` holds.
async fn promptly<T>(future: impl Future<Output = T>, is_due: impl Fn() -> bool) -> T {
    let mut future = std::pin::pin!(future);
    let mut overdue = 0;
    loop {
        select! {
            value = &mut future => return value,
            () = time::sleep(if overdue > 0 { SOON } else { 10 * SOON }) => overdue = if is_due() { overdue + 1 } else { 0 },
        }
        always!(overdue < 5, "sequencer.calls-end-when-due", "a call still waits, although its condition holds");
    }
}

/// Sleeps for a random time. Returns `false` at once when the replica stops.
async fn rest(replica: &Replica<Numbers>, most: Duration) -> bool {
    time::timeout(rand::duration(Duration::ZERO, most), replica.raft().failed()).await.is_err()
}
