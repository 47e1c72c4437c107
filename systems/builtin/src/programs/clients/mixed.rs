//! The main workload of the built-in client.

use std::collections::BTreeMap;
use std::time::Duration;

use check::jepsen::{Model, Value};
use schemars::JsonSchema;
use seedbed::{Client, Time, rand, time};
use serde::{Deserialize, Serialize};

use super::operations::Kind;
use super::performer::{Performer, key};
use crate::programs::params::Params;

/// The arguments of the workload `mixed`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(in crate::programs) struct Mixed {
    /// The fraction of operations that are reads or dequeues, from 0 to 1.
    #[schemars(range(min = 0, max = 1), extend("limits" = [0.0, 0.9]))]
    reads: f64,
    /// The fraction of writes that are compare-and-sets, from 0 to 1. It applies to a register that has `cas`.
    #[schemars(range(min = 0, max = 1), extend("limits" = [0.0, 0.9]))]
    cas: f64,
    /// The fraction of writes that are appends, from 0 to 1. It applies to a store that has both `put` and `append`.
    #[schemars(range(min = 0, max = 1), extend("limits" = [0.0, 1.0]))]
    appends: f64,
    /// The maximum number of steps in a transaction.
    #[schemars(range(min = 1, max = 100), extend("limits" = [1, 8]))]
    steps: u64,
    /// The maximum pause between two operations, and the maximum time for which a lock is held.
    #[schemars(extend("limits" = ["10ms", "300ms"]))]
    think: Time,
    /// The maximum number of operations per client, or 0 for no limit.
    ops: u64,
}

impl Default for Mixed {
    fn default() -> Mixed {
        // Most writes are appends, so that a read shows many earlier ones.
        Mixed { reads: 0.4, cas: 0.5, appends: 0.8, steps: 4, think: Time::new(Duration::from_millis(100)), ops: 0 }
    }
}

impl Mixed {
    async fn think(&self) {
        time::sleep(rand::duration(Duration::ZERO, self.think.duration())).await;
    }
}

/// Draws operations, keys and pauses. No two values are the same.
pub(in crate::programs) async fn run(cx: Client<Params>, args: Mixed) {
    if !cx.params.is_set_up() {
        return;
    }
    let mut client = Performer { draws_lengths: true, ..Performer::new(&cx.params) };
    let draw_key = || key(rand::below(cx.params.keys()));
    // The value that it has last seen in each register, for a compare-and-set that can succeed.
    let mut seen = BTreeMap::new();
    for _ in (0..).take_while(|number| cx.running() && (args.ops == 0 || *number < args.ops)) {
        match client.repertoire.model {
            Model::Lock => {
                if let (Some(hold), _) = client.acquire(&draw_key()).await {
                    args.think().await;
                    _ = client.release(hold).await;
                }
            }
            Model::ListAppend if client.operations.has(Kind::Begin) => {
                let step = |_| (draw_key(), (!rand::chance(args.reads)).then(|| client.new_value()));
                let steps: Vec<_> = (0..=rand::below(args.steps)).map(step).collect();
                _ = client.transaction(&steps).await;
            }
            _ => {
                let key = draw_key();
                if let Some(Value::String(value)) = access(&mut client, &key, seen.get(&key), &args).await {
                    seen.insert(key, value.into());
                }
            }
        }
        args.think().await;
    }
}

/// One read or write of a key. Returns the value that it has read or written.
async fn access(client: &mut Performer<'_>, key: &str, seen: Option<&String>, args: &Mixed) -> Option<Value> {
    if rand::chance(args.reads) {
        return client.read(key).await.ok().map(|found| found.value);
    } else if let Some(old) = seen.filter(|_| client.operations.has(Kind::Cas) && rand::chance(args.cas)) {
        return client.cas(key, old).await.ok().map(|found| found.value);
    }
    let writes: Vec<_> = client.repertoire.writes.iter().filter(|kind| client.operations.has(**kind)).collect();
    // The second kind is an append.
    let kind = *writes[usize::from(writes.len() > 1 && rand::chance(args.appends))];
    client.write(kind, key).await.ok()
}
