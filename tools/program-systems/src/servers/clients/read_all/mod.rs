//! The workload `read-all` of the built-in client, which examines the servers after the heal.
//!
//! Any write may repair or replace the evidence of a bug, and with some servers even a read. So the workload compares
//! the dumps of the replicas first, and writes nothing until the servers have answered its reads. It then repeats one
//! kind of write at a time, and looks at all replicas before the next kind.
//!
//! | file | contents |
//! |---|---|
//! | `reads` | the reads of all keys, before and after the writes |
//! | `rounds` | the choice of the operations to repeat |
//! | `duties` | the operations and steps that each single server still owes |
//! | `exercise` | one operation, with the read of its effect |
//!
//! The scenario's key `quiet` sets a deadline for the workload. There are two ways to wait for the servers:
//!
//! - Work that any server may do is retried until it succeeds. At the deadline, the run fails with `liveness:final`.
//! - All other waits use [`within_quiet`], which gives up just before the deadline. The checks then find in the
//!   recording what is missing, and can name the server that is to blame.
//!
//! A successful operation postpones the deadline by its own duration, so that any number of keys can be examined.

mod duties;
mod exercise;
mod reads;
mod rounds;

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use check::recording::Function;
use check::recording::replicas::Agreement;
use check::recording::service::{Duty, Recovery};
use check::sort;
use schemars::JsonSchema;
use seedbed::system::{Excuse, extend_quiet, note_excuse, quiet_time_left};
use seedbed::{Client, NodeId, Time, event, select, time};
use serde::{Deserialize, Serialize};

use super::invoker::Invoker;
use super::watch;
use crate::servers::base::template::Node;
use crate::servers::base::{Backoff, PAUSE, record};
use crate::servers::config::params::Params;
use crate::servers::server;
use crate::servers::setup::dump_all;

/// The event that at least two replicas have had the same data.
pub(crate) const AGREED: &str = "replicas.agreed";

/// How long a write may take to become visible if the consistency level sets no bound.
const SETTLE: Duration = Duration::from_secs(5);

/// The arguments of the workload `read-all`.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ReadAll {
    /// How long to wait before reading, so that the replicas can converge. The default is 5s at the level `eventual`,
    /// and zero otherwise.
    settle: Option<Time>,
    /// Whether to stop after the reads, one write, and the check that the replicas and the watches have received it.
    /// Otherwise each server must also repeat each kind of operation, which can cost as much as the rest of the run.
    brief: bool,
}

/// Reads each key until that succeeds, and then requires that everything works again that has worked before.
pub(crate) async fn run(cx: Client<Params>, ReadAll { settle, brief }: ReadAll) {
    let client = Invoker::new(&cx.params);
    let default = if client.is_eventual() { SETTLE } else { Duration::ZERO };
    let examination = Examination {
        client,
        settle: settle.map_or(default, Time::duration),
        recovery: Recovery { began: record::now(), ..Recovery::default() },
        readers: Vec::new(),
        examined: BTreeSet::new(),
    };
    select! {
        () = examination.run(brief) => {}
        () = server::too_many_refuse(&cx.params) => note_excuse(Excuse::NoMajority),
    }
}

/// One kind of operation on one key.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Access {
    key: String,
    function: Function,
}

impl Access {
    fn new(function: Function, key: &str) -> Access {
        Access { key: key.to_owned(), function }
    }
}

/// The state of the workload on one client.
struct Examination<'a> {
    client: Invoker<'a>,
    /// How long the replicas get to converge before they are read.
    settle: Duration,
    /// The requirements on the servers. They are added to the recording at the end, for the check `servers`.
    recovery: Recovery,
    /// A client for each server that answers reads, if there are several servers. The first reads fill this list, and
    /// later writes are read back through it.
    readers: Vec<(&'a Node, Invoker<'a>)>,
    /// The kinds of write that have gone through each server. Only the first of each kind is checked on all servers.
    examined: BTreeSet<(Option<NodeId>, Function)>,
}

impl Examination<'_> {
    /// Reads all keys, and then goes on to the writes. If several clients run the workload, all of them read. The first
    /// to begin also compares the replicas, and only the last to finish its reads performs the writes.
    async fn run(mut self, is_brief: bool) {
        let shared = self.client.shared.clone();
        let params = self.client.params;
        let is_healed = quiet_time_left().is_some();
        let is_first = shared.final_readers.get() == 0;

        shared.final_readers.update(|readers| readers + 1);
        time::sleep(self.settle).await;
        if is_first && is_healed {
            compare_replicas(params).await;
        }
        self.read_before_writes(is_healed).await;
        shared.final_readers.update(|readers| readers - 1);

        // A scenario may also run the workload before the heal, when the servers need not accept writes.
        let are_others_reading = shared.final_readers.get() > 0;
        if are_others_reading || !is_healed {
            return;
        }
        // A brief examination repeats one write. A deletion is of no use for that, since it may change nothing.
        let repeatable = self.tried_writes().into_iter().find(|write| write.function != Function::Delete);
        // Only the full examination records the evidence against a server that has not recovered.
        if is_brief
            && self.have_all_recovered()
            && let Some(write) = repeatable
        {
            self.write_once(write).await;
        } else {
            self.repeat_everything().await;
        }
    }

    /// Requires that the cluster accepts a write, and delivers it.
    async fn write_once(mut self, Access { key, function }: Access) {
        self.exercise_until_success(function, &key).await;
        // At a weak level, only the final reads would show a write that is lost.
        self.read_after_writes(&[key]).await;
        compare_replicas(self.client.params).await;
        self.end_watches().await;
    }

    /// Waits until the subscriptions have delivered all changes so far, and ends them.
    async fn end_watches(&self) {
        let shared = &self.client.shared;
        let due = record::now();
        within_quiet(watch::await_delivery(shared, due)).await;
        watch::record_due(shared, Some(due));
        shared.ends_watches.notify_waiters();
    }

    /// Requires that everything works again that has worked before the heal.
    async fn repeat_everything(mut self) {
        // First, the cluster repeats each kind of operation.
        self.repeat_custom().await;
        let writes = self.tried_writes();
        self.repeat_writes(&writes).await;

        // Second, each server catches up with its own operations, and with steps such as its `after_start`.
        self.await_duties(|duty| !matches!(duty, Duty::Watch(_))).await;
        let have_steps_finished = self.give_steps_time().await;

        // Third, the client looks for damage that these operations may have left or revealed.
        within_quiet(self.repeat_unrecognized()).await;
        self.examine_watches().await;
        if !writes.is_empty() {
            self.examine_final_state().await;
        }

        // A step may have begun to fail during the third stage, and must get time for its retries too. This has to be
        // the last wait, because yet another step could begin to fail during a later one.
        if have_steps_finished {
            within_quiet(self.await_unfinished_steps()).await;
        }
        self.update_servers();
        record::with(|recording| recording.recovery = Some(self.recovery));
    }

    /// Repeats the writes one kind at a time, and compares the replicas after each kind.
    async fn repeat_writes(&mut self, writes: &BTreeSet<Access>) {
        let distinct: BTreeSet<Function> = writes.iter().map(|write| write.function).collect();
        let mut functions = Vec::from_iter(distinct);
        // Deletions and overwrites come last, since they destroy the recovered data on which the other writes build.
        sort::by_key(&mut functions, |function| matches!(function, Function::Delete | Function::Write));

        for function in functions {
            let keys = writes.iter().filter(|write| write.function == function).map(|write| write.key.as_str());
            self.repeat_on_keys(function, keys).await;
            compare_replicas(self.client.params).await;
        }
        if let Some(write) = writes.first() {
            self.repeat_variants(&write.key).await;
        }
    }

    /// Lets the scenario's steps be retried until all have finished. Returns `false` if the deadline came first.
    async fn give_steps_time(&mut self) -> bool {
        let wait = async {
            self.sleep_through_current_retries().await;
            self.await_unfinished_steps().await;
        };
        within_quiet(wait).await.is_some()
    }

    /// Requires that the old subscriptions catch up, and that the servers accept new ones.
    async fn examine_watches(&mut self) {
        // A server may limit the number of subscriptions, so the old ones end first.
        self.end_watches().await;
        self.await_duties(|duty| matches!(duty, Duty::Watch(_))).await;
    }

    /// Reads all keys and compares the replicas once more, after the last write.
    async fn examine_final_state(&mut self) {
        let keys = self.client.shared.keys.borrow().all();
        let purpose = self.read_after_writes(&keys).await;
        self.await_read_duties(purpose).await;
        compare_replicas(self.client.params).await;
    }
}

/// Runs an attempt. If it succeeds, the deadline is postponed by the time that it has taken.
async fn extend_quiet_on_success<T, E>(attempt: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    let began = time::now();
    let result = attempt.await;
    if result.is_ok() {
        extend_quiet(time::now() - began);
    }
    result
}

/// Runs `work` to its end, or gives up and returns `None` shortly before the deadline.
///
/// In both cases the time is refunded: if 30 seconds were left before the call, at least 30 are left after it. A server
/// that uses up one wait therefore cannot hide a problem that a later wait would find.
pub(crate) async fn within_quiet<T>(work: impl Future<Output = T>) -> Option<T> {
    let left_before = quiet_time_left().unwrap_or_default();
    let result = select! {
        result = work => Some(result),
        () = sleep_until_near_deadline() => None,
    };

    let left_after = quiet_time_left().unwrap_or_default();
    let used = left_before.saturating_sub(left_after);
    extend_quiet(used);
    result
}

/// Sleeps until only [`PAUSE`] is left before the deadline. Before the heal, it returns at once.
async fn sleep_until_near_deadline() {
    // The deadline may be postponed during a sleep, so it is read again afterwards.
    while let Some(left) = quiet_time_left()
        && left > PAUSE
    {
        time::sleep(left - PAUSE).await;
    }
}

/// Repeats the dumps until they agree or the time is up, and records them.
async fn compare_replicas(params: &Rc<Params>) {
    if params.replicas().count() < 2 {
        return;
    }
    let mut rounds = Vec::new();
    let backoff = Backoff::begin();
    let until_agreement = async {
        loop {
            let round = dump_all(params, server::is_lost).await;
            let agreement = round.agreement();
            rounds.push(round);
            match agreement {
                Agreement::Equal => {
                    event::observe_named(AGREED, toml::Table::new());
                    return;
                }
                Agreement::Alone => return,
                Agreement::Different | Agreement::Incomplete(_) => backoff.wait().await,
            }
        }
    };
    within_quiet(until_agreement).await;
    record::with(|recording| recording.comparisons.push(rounds));
}
