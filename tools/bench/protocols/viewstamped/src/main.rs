//! A key/value store on Viewstamped Replication, after Liskov and Cowling, "Viewstamped Replication Revisited" (2012).
//!
//! The protocol is in `replica`. This file connects it to the simulator, and contains the clients.

mod bugs;
mod events;
mod messages;
mod replica;
mod store;

use std::io;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::check::Linearizable;
use seedbed::models::{Kv, KvOp};
use seedbed::system::Swarm;
use seedbed::{Client, Manifest, NoArgs, System, Time, Topology, fs, node, rand, rpc, time};
use serde::{Deserialize, Serialize};

use crate::events::{Agreement, Executed, Primary, QuorumSurvives};
use crate::messages::{Message, PORT, Protocol, Request, send};
use crate::replica::{Replica, TIMEOUT};

/// The time between heartbeats, and between retransmissions by a replica.
const TICK: Duration = Duration::from_millis(50);
/// The time after which a client repeats its request.
const RETRY: Duration = Duration::from_millis(80);
const VIEW_FILE: &str = "view";

/// Runs a replica. Unlike in the paper, its view-number is on disk before it sends any message in that view. Otherwise
/// it could recover into an old view while its `DoViewChange` for a newer one is still in the network.
async fn server(_: Rc<Params>) {
    let mut inbox = rpc::Server::<Protocol>::bind(PORT).expect("nothing else has the port");
    let mut replica = Replica::new();
    if node::disk_state() == node::DiskState::New {
        replica.found_group();
    } else {
        replica.start_recovery(load_view().await.expect("no scenario damages the disk"));
    }
    // A view that was read back after a kill may not be durable yet, so it is saved again.
    let mut saved_view = 0;
    let mut next_tick = time::now();
    loop {
        if time::now() >= next_tick {
            next_tick = time::now() + TICK;
            replica.on_tick();
        } else if let Ok(incoming) = time::timeout_at(next_tick, inbox.recv()).await {
            replica.on_message(incoming.request);
        }
        if replica.view > saved_view {
            saved_view = replica.view;
            save_view(saved_view).await.expect("no scenario fails the disk");
        }
        for (to, message) in replica.outbox.drain(..) {
            send(to, &message);
        }
    }
}

async fn load_view() -> io::Result<u64> {
    match fs::read(VIEW_FILE).await {
        Ok(bytes) => Ok(u64::from_le_bytes(bytes.try_into().expect("the file is replaced atomically"))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(error),
    }
}

async fn save_view(view: u64) -> io::Result<()> {
    let file = fs::File::create("view.new").await?;
    file.write_all_at(&view.to_le_bytes(), 0).await?;
    file.sync_all().await?;
    fs::rename("view.new", VIEW_FILE).await?;
    fs::sync_dir("").await
}

/// Runs a client. As in the paper, it has one request outstanding, and repeats that request until it is answered.
async fn client(cx: Client<Params>, _: NoArgs) {
    let mut inbox = rpc::Server::<Protocol>::bind(PORT).expect("nothing else has the port");
    let servers = node::of_role("server");
    let mut known_view = 0;
    let mut number = 0;
    while cx.running() {
        number += 1;
        let key = format!("k{}", rand::below(cx.params.keys));
        // Values are unique, so that a read shows which writes were executed, and how often.
        let value = format!("{}.{number} ", cx.index);
        let op = match rand::below(10) {
            0..4 => KvOp::Get { key },
            4..9 => KvOp::Append { key, value },
            _ => KvOp::Put { key, value },
        };
        let call = cx.invoke(op.clone());
        let request = Message::Request(Request { client: cx.index, number, op });
        send(servers[known_view as usize % servers.len()], &request);
        let mut retry_at = time::now() + RETRY;
        let result = loop {
            match time::timeout_at(retry_at, inbox.recv()).await.map(|incoming| incoming.request) {
                Ok(Message::Reply { view, number: answered, result }) if answered == number => {
                    known_view = known_view.max(view);
                    break result;
                }
                Ok(_) => {}
                // The view may have changed, so the request goes to every replica.
                Err(_) => {
                    servers.iter().for_each(|&server| send(server, &request));
                    retry_at = time::now() + RETRY;
                }
            }
        };
        call.ok(result);
        time::sleep(rand::duration(Duration::ZERO, Duration::from_millis(cx.params.think_ms))).await;
    }
}

/// The keys of the `[system]` table in a scenario.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Params {
    /// The number of failures that the group tolerates. It has 2f + 1 replicas.
    #[schemars(range(min = 1, max = 3), extend("limits" = [1, 2]))]
    f: usize,
    /// The number of clients.
    #[schemars(range(min = 1, max = 100), extend("limits" = [1, 5]))]
    clients: usize,
    /// The number of keys that the clients use.
    #[schemars(range(min = 1, max = 100), extend("limits" = [1, 3]))]
    keys: u64,
    /// The longest pause of a client between two requests, in milliseconds.
    #[schemars(range(min = 1, max = 10_000), extend("limits" = [40, 600]))]
    think_ms: u64,
}

impl Default for Params {
    fn default() -> Self {
        Params { f: 1, clients: 3, keys: 2, think_ms: 150 }
    }
}

struct Viewstamped;

impl System for Viewstamped {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("viewstamped", "A key/value store on Viewstamped Replication");
        m.role("server", server).client_role("client").messages::<Message>().events_in_module_of::<Executed>();
        m.selector::<Primary>().protected::<QuorumSurvives>();
        m.ops::<KvOp>().workload("mixed", client).check::<Linearizable<Kv>>().invariant::<Agreement>();
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 2 * params.f + 1).nodes("client", params.clients);
    }

    /// A failover takes up to about twice `TIMEOUT`. Replicas do not handle disk errors.
    fn swarm(&self, _: &Params) -> Swarm {
        Swarm { timeout: Time::new(2 * TIMEOUT), disk_errors: false.into(), ..Swarm::default() }
    }
}

fn main() -> ExitCode {
    seedbed_tools::main(vec![Box::new(Viewstamped)])
}
