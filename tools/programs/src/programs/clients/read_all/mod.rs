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
//! What the cluster as a whole must do is repeated until it succeeds, so the run fails with `liveness:final` if it does
//! not. The other stages end in time, and leave the verdict to the checks. The limit `quiet` applies only to waiting:
//! whatever has succeeded extends it by the time that it took, so that any number of keys fits.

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
use crate::programs::base::template::Node;
use crate::programs::base::{Backoff, PAUSE, record};
use crate::programs::config::params::Params;
use crate::programs::server;
use crate::programs::setup::dump_all;

/// The event that at least two replicas have had the same data.
pub(crate) const AGREED: &str = "replicas.agreed";

/// How long a write may take to become visible at a level that does not say.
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
    /// A client for each server that answers reads, if there are several servers.
    readers: Vec<(&'a Node, Invoker<'a>)>,
    /// The kinds of write that have gone through each server. Only the first of each kind is checked on all servers.
    examined: BTreeSet<(Option<NodeId>, Function)>,
}

impl Examination<'_> {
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

        // If several clients run this workload, the last one to finish its reads goes on alone. Before the heal,
        // nothing more than the reads is promised.
        if shared.final_readers.get() > 0 || !is_healed {
            return;
        }
        // A server that has not recovered needs the whole examination, which alone leads to a verdict on it.
        if is_brief && self.have_all_recovered() {
            self.write_once().await;
        } else {
            self.repeat_everything().await;
        }
    }

    /// Requires that the cluster accepts a write, and delivers it.
    async fn write_once(mut self) {
        // A deletion is of no use here, since it may leave the data as it was.
        let tried = self.tried_writes();
        if let Some(Access { key, function }) = tried.iter().find(|write| write.function != Function::Delete) {
            self.exercise_until_success(*function, key).await;
            // At a weak level, only the final reads would show a write that is lost.
            self.read_after_writes(std::slice::from_ref(key)).await;
            compare_replicas(self.client.params).await;
        }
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

    /// Requires that everything works again that has worked before.
    async fn repeat_everything(mut self) {
        let params = self.client.params;
        self.repeat_custom().await;

        // The writes that build on the recovered data must come before the writes that replace it.
        let tried = self.tried_writes();
        let distinct: BTreeSet<Function> = tried.iter().map(|write| write.function).collect();
        let mut functions = Vec::from_iter(distinct);
        sort::by_key(&mut functions, |function| matches!(function, Function::Delete | Function::Write));
        for function in functions {
            let keys = tried.iter().filter(|write| write.function == function).map(|write| write.key.as_str());
            self.repeat_write(function, keys).await;
            compare_replicas(params).await;
        }
        if let Some(write) = tried.first() {
            self.repeat_variants(&write.key).await;
        }

        self.await_duties(|duty| !matches!(duty, Duty::Watch(_))).await;
        let have_steps_finished = within_quiet(self.await_steps()).await.is_some();
        within_quiet(self.repeat_unrecognized()).await;

        // A server may allow only so many subscriptions, so the old ones end before new ones are required.
        self.end_watches().await;
        self.await_duties(|duty| matches!(duty, Duty::Watch(_))).await;

        if !tried.is_empty() {
            let keys = self.client.shared.keys.borrow().all();
            self.read_after_writes(&keys).await;
            self.await_duties(Duty::is_read).await;
            compare_replicas(params).await;
        }

        // An action may have had its first failure since the wait above, and must get the time to be retried. No wait
        // may follow this one. If the first wait has timed out, the steps have had their time already.
        if have_steps_finished {
            within_quiet(self.await_unfinished_steps()).await;
        }
        self.update_servers();
        record::with(|recording| recording.recovery = Some(self.recovery));
    }
}

/// Runs an attempt whose time does not count towards `quiet` if it succeeds.
async fn extend_quiet_on_success<T, E>(attempt: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    let began = time::now();
    let result = attempt.await;
    if result.is_ok() {
        extend_quiet(time::now() - began);
    }
    result
}

/// Runs a stage until it ends, or returns `None` shortly before the limit `quiet`. The limit is then extended by the
/// time that the stage has used, so that a problem in one stage does not hide a problem in a later one.
pub(super) async fn within_quiet<T>(stage: impl Future<Output = T>) -> Option<T> {
    let given = quiet_time_left().unwrap_or_default();
    let limit = async {
        // The stage may extend the limit during the sleep.
        while let Some(left) = quiet_time_left()
            && left > PAUSE
        {
            time::sleep(left - PAUSE).await;
        }
    };
    let result = select! {
        result = stage => Some(result),
        () = limit => None,
    };
    let left = quiet_time_left().unwrap_or_default();
    extend_quiet(given.saturating_sub(left));
    result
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
