//! The three phases of each workload: the wait for `init_ok`, the requests, and the final reads and write.

use std::rc::Rc;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::check::transactions::{Access, Txn};
use seedbed::models::{CounterOp, SetOp, SetRet, StoreOp, StoreRet};
use seedbed::system::{fault_free_since, has_failed_permanently};
use seedbed::{Client, NoArgs, event, node, rand, time};
use serde::{Deserialize, Serialize};

use super::checks::{CONVERGENCE, Spread};
use super::client::{Connection, RETRY};
use super::consumer::{self, Consumer};
use super::params::{Params, Workload};
use super::requests::{Echo, Generate, Request};
use super::wire::NODE;
use crate::violations::report_violation;

/// How long a node may take to initialize itself. It is less than the default of `setup_timeout` in `[run]`.
const INITIALIZATION: Duration = Duration::from_secs(9);

/// Waits until each node has answered `init`, and `topology` if it gets one. The first client does it for all.
pub(super) async fn init(cx: Client<Params>, _: NoArgs) {
    if cx.index != 0 {
        return;
    }
    let deadline = time::now() + INITIALIZATION;
    for node in node::of_role(NODE) {
        let unanswered = || cx.params.shared.borrow().unanswered.get(&node).copied().unwrap_or(Some("init"));
        while let Some(step) = unanswered()
            && !has_failed_permanently(node)
        {
            if time::now() >= deadline {
                let help = "a node must end each message with a newline and flush its output";
                let text = format!("{} did not answer `{step}` within {INITIALIZATION:?}; {help}", node.name());
                return report_violation("no-init", text);
            }
            time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// The arguments of the workload `requests`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Requests {
    /// The mean number of requests per second, over all clients. A client sends no requests while it waits for a reply.
    #[schemars(range(min = 0.001, max = 1_000_000))]
    rate: f64,
    /// The maximum number of operations per client, or 0 for no limit.
    ops: u64,
}

impl Default for Requests {
    fn default() -> Requests {
        Requests { rate: 5.0, ops: 0 }
    }
}

/// Makes requests at random times. Each client keeps its own pace, so that a fault of one does not move the others.
pub(super) async fn requests(cx: Client<Params>, Requests { rate, ops }: Requests) {
    let mut client = Generator::new(&cx.params);
    // The gaps are uniform from zero to twice their mean.
    let longest_gap = Duration::from_secs_f64(2.0 * cx.count as f64 / rate);
    let mut next = time::now();
    let mut made = 0;
    while ops == 0 || made < ops {
        made += 1;
        next = time::now().max(next + rand::duration(Duration::ZERO, longest_gap));
        // A gap may outlast the phase, so the client checks for its end every second.
        while cx.running() && time::now() < next {
            time::sleep_until(next.min(time::now() + Duration::from_secs(1))).await;
        }
        if !cx.running() {
            return;
        }

        let has_succeeded = client.any().await;
        let mut shared = cx.params.shared.borrow_mut();
        shared.ended += 1;
        shared.succeeded += u64::from(has_succeeded);
        if !has_succeeded && cx.params.availability == Some(1.0) {
            report_violation(
                "availability",
                format!("expected each operation to succeed, but {}", client.connection.last_error),
            );
        }
    }
}

/// Checks the availability, and then reads the final state until that succeeds. After faults, a write must succeed too.
/// The first client does it for all.
pub(super) async fn finish(cx: Client<Params>, _: NoArgs) {
    if cx.index > 0 {
        return;
    }
    let params = cx.params.clone();
    let ended = params.shared.borrow().ended;
    let succeeded = params.shared.borrow().succeeded;
    if let Some(least) = params.availability.filter(|least| (succeeded as f64 / ended as f64) < *least) {
        report_violation(
            "availability",
            format!("expected {least} of the operations to succeed, found {succeeded} of {ended}"),
        );
    }

    // A node that has restarted at the heal must be initialized again.
    init(cx, NoArgs {}).await;
    let mut client = Generator::new(&params);
    // A node that refuses all but reads must not pass.
    while !params.shared.borrow().has_changed {
        client.any().await;
        client.connection.turn_to_the_next_node().await;
    }

    match params.workload {
        Workload::Echo => client.perform_until_ok(Echo("final".to_owned())).await,
        Workload::UniqueIds => client.perform_until_ok(Generate).await,
        Workload::Broadcast | Workload::GSet | Workload::GCounter | Workload::PnCounter => {
            time::sleep(CONVERGENCE).await;
            let nodes = node::of_role(NODE);
            for node in (0..params.nodes).filter(|node| !has_failed_permanently(nodes[*node])) {
                client.connection.node = node;
                while !client.read_replica().await {
                    time::sleep(RETRY).await;
                }
            }
            event::note(Spread::Ended);
        }
        Workload::Kafka => consumer::read_all(&mut client.connection).await,
        Workload::LinKv => {
            for key in 0..params.key_count() {
                client.perform_until_ok(StoreOp::Get { key: key.to_string() }).await;
            }
        }
        Workload::TxnListAppend | Workload::TxnRwRegister => {
            for keys in written_keys(&params).chunks(params.max_txn_length() as usize) {
                let accesses = keys.iter().map(|&key| access(&params, key, None)).collect();
                client.perform_until_ok(Txn { level: params.level(), accesses }).await;
            }
        }
    }

    // The write comes last, since it could overwrite a wrong value, or make a node gossip what it has failed to send.
    if fault_free_since() != Some(0) {
        while !client.write().await {
            client.connection.turn_to_the_next_node().await;
        }
        if params.workload == Workload::Kafka {
            consumer::read_all(&mut client.connection).await;
        }
    }
}

/// A client that draws its operations.
struct Generator {
    connection: Connection,
    /// For lin-kv: the key and the value that it has seen last. A compare-and-set uses them, so that it can succeed.
    last_key: String,
    last_value: String,
    consumer: Consumer,
}

impl Generator {
    fn new(params: &Rc<Params>) -> Generator {
        Generator {
            connection: Connection::open(params.clone()),
            last_key: "0".to_owned(),
            last_value: "0".to_owned(),
            consumer: Consumer::default(),
        }
    }

    /// Performs an operation of the workload. Returns whether it has succeeded.
    async fn any(&mut self) -> bool {
        let params = self.connection.params.clone();
        let connection = &mut self.connection;
        match params.workload {
            Workload::Echo => connection.perform(Echo(format!("echo {}", fresh(&params)))).await.is_some(),
            Workload::UniqueIds => connection.perform(Generate).await.is_some(),
            Workload::Broadcast | Workload::GSet | Workload::GCounter | Workload::PnCounter if rand::chance(0.5) => {
                self.read_replica().await
            }
            Workload::Broadcast | Workload::GSet => {
                let value = fresh(&params) as i64;
                event::note(Spread::Began(value));
                connection.perform(SetOp::Add { value }).await.is_some()
            }
            Workload::GCounter => connection.perform(CounterOp::Add { by: rand::below(5) as i64 }).await.is_some(),
            Workload::PnCounter => {
                connection.perform(CounterOp::Add { by: rand::below(10) as i64 - 5 }).await.is_some()
            }
            Workload::Kafka => self.consumer.any(connection).await,
            Workload::LinKv => self.on_a_register(&params).await,
            Workload::TxnListAppend | Workload::TxnRwRegister => connection.perform(txn(&params)).await.is_some(),
        }
    }

    /// Performs a write of the workload, if it has any. Returns whether that has succeeded.
    async fn write(&mut self) -> bool {
        let params = self.connection.params.clone();
        let connection = &mut self.connection;
        match params.workload {
            Workload::Echo | Workload::UniqueIds => true,
            Workload::Broadcast | Workload::GSet => {
                connection.perform(SetOp::Add { value: fresh(&params) as i64 }).await.is_some()
            }
            Workload::GCounter | Workload::PnCounter => connection.perform(CounterOp::Add { by: 1 }).await.is_some(),
            Workload::Kafka => consumer::send(connection).await,
            Workload::LinKv => {
                let put = StoreOp::Put { key: "0".to_owned(), value: fresh(&params).to_string() };
                connection.perform(put).await.is_some()
            }
            Workload::TxnListAppend | Workload::TxnRwRegister => {
                let accesses = vec![write_to_slot(&params, 0)];
                connection.perform(Txn { level: params.level(), accesses }).await.is_some()
            }
        }
    }

    async fn read_replica(&mut self) -> bool {
        if matches!(self.connection.params.workload, Workload::GCounter | Workload::PnCounter) {
            return self.connection.perform(CounterOp::Read).await.is_some();
        }
        let began = time::now();
        let Some(SetRet::Values(values)) = self.connection.perform(SetOp::Read).await else { return false };
        event::note(Spread::Read(began.elapsed(), values));
        true
    }

    /// Performs an operation of lin-kv. No value is written twice, so the result of a read identifies the write.
    async fn on_a_register(&mut self, params: &Params) -> bool {
        let key = rand::below(params.key_count()).to_string();
        let value = fresh(params).to_string();
        let op = match rand::below(4) {
            0 => StoreOp::Put { key, value: value.clone() },
            1 => {
                StoreOp::Cas { key: self.last_key.clone(), expected: Some(self.last_value.clone()), new: value.clone() }
            }
            _ => StoreOp::Get { key },
        };
        let key = op.key().unwrap_or_default().to_owned();
        self.last_value = match self.connection.perform(op).await {
            Some(StoreRet::Value(Some(found))) => found,
            Some(StoreRet::Done | StoreRet::Swapped(true)) => value,
            Some(_) => return true,
            None => return false,
        };
        self.last_key = key;
        true
    }

    /// Sends an operation to one node after the other until it succeeds, since only a leader may accept it.
    async fn perform_until_ok(&mut self, op: impl Request) {
        while self.connection.perform(op.clone()).await.is_none() {
            self.connection.turn_to_the_next_node().await;
        }
    }
}

/// Returns a value that no client has used yet: 0, 1, 2 and so on.
pub(super) fn fresh(params: &Params) -> u64 {
    let mut shared = params.shared.borrow_mut();
    shared.values += 1;
    shared.values - 1
}

/// Draws a transaction. Each access is a write with a probability of one half.
fn txn(params: &Params) -> Txn {
    let mut accesses = Vec::new();
    for _ in 0..rand::between(1, params.max_txn_length()) {
        // The minimum of two draws makes the first slots the most contended.
        let slot = rand::below(params.key_count()).min(rand::below(params.key_count()));
        accesses.push(if rand::chance(0.5) { write_to_slot(params, slot) } else { read_of_slot(params, slot) });
    }
    Txn { level: params.level(), accesses }
}

/// Returns a read of the key that occupies a slot.
fn read_of_slot(params: &Params, slot: u64) -> Access {
    let writes = params.shared.borrow().writes.get(&slot).copied().unwrap_or(0);
    access(params, key_at(params, slot, writes), None)
}

/// Returns the next write to the key that occupies a slot. The values of each key are 1, 2, 3 and so on.
fn write_to_slot(params: &Params, slot: u64) -> Access {
    let mut shared = params.shared.borrow_mut();
    let writes = shared.writes.entry(slot).or_default();
    let write = access(params, key_at(params, slot, *writes), Some(*writes % params.max_writes_per_key() + 1));
    *writes += 1;
    write
}

/// All keys that transactions have tried to write, including those that have been replaced since.
fn written_keys(params: &Params) -> Vec<u64> {
    let mut keys = Vec::new();
    for (&slot, &writes) in &params.shared.borrow().writes {
        for first_write in (0..writes).step_by(params.max_writes_per_key() as usize) {
            keys.push(key_at(params, slot, first_write));
        }
    }
    keys
}

/// Returns the key that occupies a slot after the given number of writes to that slot. There are `key_count` slots, and
/// each gets a new key after `max_writes_per_key` writes.
pub(super) fn key_at(params: &Params, slot: u64, writes: u64) -> u64 {
    writes / params.max_writes_per_key() * params.key_count() + slot
}

/// Returns a write of `value` to a key, or a read of the key if there is no value.
fn access(params: &Params, key: u64, value: Option<u64>) -> Access {
    let is_list = params.workload == Workload::TxnListAppend;
    match value {
        Some(value) if is_list => Access::Append { key, value },
        Some(value) => Access::Write { key, value },
        None if is_list => Access::List { key, found: None },
        None => Access::Read { key, found: None },
    }
}
