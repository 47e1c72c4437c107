//! The workloads of a key/value store, one for each phase of a run.

use std::time::Duration;

use check::models::{KvOp, KvRet};
use schemars::JsonSchema;
use seedbed_core::api::{history, node, rand, time};
use seedbed_core::base::collections::Set;
use seedbed_core::base::{OpError, Time};
use serde::{Deserialize, Serialize};

use super::{KeyValueClient, Session};
use crate::document::NoArgs;
use crate::system::boot_count;
use crate::system::client::Client;

/// The timeout of an operation in the phases without faults.
const PATIENT_TIMEOUT: Duration = Duration::from_secs(10);

/// The arguments of the workload [`mixed`].
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Mixed {
    /// The number of keys. With fewer keys, more operations conflict.
    #[schemars(range(min = 1), extend("limits" = [1, 5]))]
    pub keys: u64,
    /// The share of gets among the operations, from 0 to 1.
    #[schemars(range(min = 0, max = 1), extend("limits" = [0.2, 0.8]))]
    pub reads: f64,
    /// The share of appends among the writes, from 0 to 1. The other writes are puts.
    #[schemars(range(min = 0, max = 1))]
    pub appends: f64,
    /// The longest pause of a client between two operations.
    #[schemars(extend("minDuration" = "1us", "limits" = ["10ms", "200ms"]))]
    pub think: Time,
    /// The time for which a client retries an operation.
    #[schemars(extend("minDuration" = "1ms"))]
    pub deadline: Time,
}

impl Default for Mixed {
    fn default() -> Mixed {
        Mixed { keys: 2, reads: 0.5, appends: 0.0, think: Time::from_millis(50), deadline: Time::from_secs(2) }
    }
}

/// Returns a value that no other write of the run has, so that each read shows which write it has seen.
fn unique_value() -> String {
    seedbed_core::node_local!(
        static WRITES: std::cell::Cell<u64> = 0.into();
    );
    let number = WRITES.with(|writes| writes.replace(writes.get() + 1));
    format!("{}.{}.{number};", node::this().index(), boot_count())
}

fn key(number: u64) -> String {
    format!("k{number}")
}

async fn record<C: KeyValueClient>(session: &mut Session<C>, op: KvOp, timeout: Duration) -> Result<KvRet, OpError> {
    let call = history::invoke(op.clone());
    let outcome = session.execute(op, timeout).await;
    call.end_with(outcome.clone());
    outcome
}

async fn write_once<C: KeyValueClient>(session: &mut Session<C>) {
    while record(session, KvOp::Put { key: key(0), value: unique_value() }, PATIENT_TIMEOUT).await.is_err() {
        time::sleep(Mixed::default().think.duration()).await;
    }
}

/// A workload for the setup phase, which ends when a write has succeeded. Without it, the first faults may strike
/// before the servers have stored anything.
pub async fn first_write<C: KeyValueClient>(cx: Client<C::Params>, _: NoArgs) {
    write_once(&mut Session::<C>::new(&cx.params)).await;
}

/// A workload for the main phase: random reads and writes of a few keys, one at a time.
pub async fn mixed<C: KeyValueClient>(cx: Client<C::Params>, args: Mixed) {
    let mut session = Session::<C>::new(&cx.params);
    while cx.running() {
        if !cx.await_arrival().await {
            time::sleep(rand::duration(Duration::ZERO, args.think.duration())).await;
        }
        let key = key(rand::below(args.keys));
        let op = if rand::chance(args.reads) {
            KvOp::Get { key }
        } else if rand::chance(args.appends) {
            KvOp::Append { key, value: unique_value() }
        } else {
            KvOp::Put { key, value: unique_value() }
        };
        _ = record(&mut session, op, args.deadline.duration()).await;
    }
}

/// A workload for the final phase, which reads every key that the run has used, and then writes once. It shows whether
/// the last writes have survived, and whether the store has become writable again.
pub async fn read_all<C: KeyValueClient>(cx: Client<C::Params>, _: NoArgs) {
    let keys: Set<String> =
        history::peek(|history| history.of::<KvOp>().iter().map(|operation| operation.op.key().to_owned()).collect());
    let mut session = Session::<C>::new(&cx.params);
    for key in keys {
        while record(&mut session, KvOp::Get { key: key.clone() }, PATIENT_TIMEOUT).await.is_err() {}
    }
    write_once(&mut session).await;
}
