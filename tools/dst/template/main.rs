//! A lock service to use as a starting point. One server grants a lock for the duration of a lease, and clients compete
//! for it. See "Testing your own protocol in Rust" in the Seedbed book.
//!
//! Each grant carries a *fencing token*. The protected resource rejects a token that is smaller than one it has already
//! seen, so tokens must increase even across crashes of the server. The invariant checks this property, and the planted
//! bug violates it.

use std::io;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::check::Invariant;
use seedbed::event::On;
use seedbed::history::Op;
use seedbed::{Client, Manifest, NoArgs, System, Topology, ensure, event, fs, node, observe, planted, rand, rpc, time};
use serde::{Deserialize, Serialize};

const PORT: u16 = 1;
/// The lock is released when its lease expires, so a holder that crashes cannot block it permanently.
const LEASE: Duration = Duration::from_millis(200);
/// The name of the file that stores the last token.
const TOKEN: &str = "token";

/// A request from a client. The same type represents the operation in the history.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Request {
    Acquire,
    Release { token: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Reply {
    Granted { token: u64 },
    Held,
    Released,
}

impl Op for Request {
    type Ret = Reply;
    const KINDS: &'static [&'static str] = &["acquire", "release"];

    fn kind(&self) -> &'static str {
        match self {
            Request::Acquire => "acquire",
            Request::Release { .. } => "release",
        }
    }
}

struct Locks;

impl rpc::Service for Locks {
    type Request = Request;
    type Reply = Reply;
}

// ---- the server ---------------------------------------------------------------------------------------------------

/// Runs whenever the server node boots. After a crash, only the contents of its disk remain.
async fn server(_: Rc<Params>) {
    let mut calls = rpc::Server::<Locks>::bind(PORT).expect("nothing else has the port");
    let mut last = last_token().await.expect("no scenario damages the disk");
    // A client may still hold a lease that an earlier incarnation of this server granted.
    let mut free_at = time::now() + LEASE;
    loop {
        let call = calls.recv().await;
        let reply = match call.request {
            Request::Acquire if time::now() < free_at => Reply::Held,
            Request::Acquire => {
                last += 1;
                // This planted bug is disabled unless `--planted` enables it. `describe` declares it.
                if !planted!("first_lock.token-in-memory") {
                    persist(last).await.expect("no scenario fails the disk");
                }
                free_at = time::now() + LEASE;
                Reply::Granted { token: last }
            }
            Request::Release { token } => {
                if token == last {
                    free_at = time::now();
                }
                Reply::Released
            }
        };
        call.responder.send(&reply);
    }
}

async fn last_token() -> io::Result<u64> {
    match fs::read(TOKEN).await {
        Ok(bytes) => Ok(u64::from_le_bytes(bytes.try_into().expect("eight bytes, written at once"))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(error),
    }
}

/// Replaces the token file atomically and durably: writes a new file, syncs it, renames it, and syncs the directory.
async fn persist(token: u64) -> io::Result<()> {
    let file = fs::File::create("token.new").await?;
    file.write_all_at(&token.to_le_bytes(), 0).await?;
    file.sync_all().await?;
    fs::rename("token.new", TOKEN).await?;
    fs::sync_dir("").await
}

// ---- the clients --------------------------------------------------------------------------------------------------

/// The workload, which runs on each client node and records every request and its outcome in the history.
async fn client(cx: Client<Params>, _: NoArgs) {
    let server = node::lookup("server-0").expect("`build` adds it").port(PORT);
    let ask = async |request: Request| {
        let call = cx.invoke(request.clone());
        match rpc::call::<Locks>(server, &request, Duration::from_millis(50)).await {
            Ok(reply) => {
                call.ok(reply.clone());
                Some(reply)
            }
            // The outcome is indeterminate: the server may have executed the request.
            Err(_) => {
                call.unknown();
                None
            }
        }
    };
    while cx.running() {
        let asked = time::now();
        if let Some(Reply::Granted { token }) = ask(Request::Acquire).await
            // The client measures the lease on its own clock, from before it sent the request. If it was paused in the
            // meantime, the lease may already have expired.
            && asked.elapsed() < LEASE
        {
            observe!(Acquired { token });
            time::sleep(rand::duration(Duration::ZERO, LEASE - asked.elapsed())).await;
            ask(Request::Release { token }).await;
        }
        time::sleep(rand::duration(Duration::from_millis(1), Duration::from_millis(50))).await;
    }
}

// ---- the check ----------------------------------------------------------------------------------------------------

event! {
    /// A client believes that it holds the lock.
    "first_lock.acquired" => struct Acquired {
        /// The fencing token.
        token: u64,
    }
}

/// Checks that each holder of the lock has a larger token than the previous holder, whose token is stored here.
#[derive(Default)]
struct TokensAscend(u64);

impl Invariant for TokensAscend {
    const NAME: &'static str = "tokens-ascend";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Acquired>(|this, _, &Acquired { token }| {
            let before = std::mem::replace(&mut this.0, token);
            ensure!(token > before, token, "the token {token} follows {before}");
            Ok(())
        });
    }
}

// ---- the system ---------------------------------------------------------------------------------------------------

/// The keys of the `[system]` table in a scenario.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Params {
    /// The number of clients. A swarm draws this number from the range in `limits`.
    #[schemars(range(min = 1, max = 1_000), extend("limits" = [1, 5]))]
    clients: usize,
}

impl Default for Params {
    fn default() -> Self {
        Params { clients: 3 }
    }
}

struct FirstLock;

impl System for FirstLock {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("first_lock", "A lock service: leases and fencing tokens").role("server", server).client_role("client");
        m.service::<Locks>();
        m.ops::<Request>().events_in_module_of::<Acquired>().workload("mixed", client).invariant::<TokensAscend>();
        m.planted("first_lock.token-in-memory").breaks(["tokens-ascend"]).found_by("crashes", 5).found_by("swarm", 10);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", params.clients);
    }
}

fn main() -> ExitCode {
    seedbed_tools::main(vec![Box::new(FirstLock)])
}

// ---- tests --------------------------------------------------------------------------------------------------------

seedbed::scenario_tests!("scenarios", FirstLock, seeds = 10);

#[seedbed::test(seeds = 20)]
fn a_token_survives_a_crash(sim: &seedbed::Sim) -> Result<(), Box<dyn std::error::Error>> {
    let server = sim.node("server", || async {});
    sim.wait(sim.spawn(server, persist(7)), LEASE)??;
    sim.crash(server);
    sim.boot(server);
    assert_eq!(sim.wait(sim.spawn(server, last_token()), LEASE)??, 7);
    Ok(())
}

#[seedbed::test]
async fn the_first_token_follows_zero() {
    assert_eq!(last_token().await.unwrap(), 0);
}
