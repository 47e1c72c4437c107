//! The storage kit: `dst` with the system `storage`, which tests a storage engine that runs as a program.
//!
//! The kit supplies the node, the workloads and the checks. The engine stays unmodified, and its system calls reach a
//! simulated disk that loses power, fails and fills up in the middle of a commit. The documentation of [`shell`]
//! explains how to make a program of a crate, and lists the keys of `[system]`.
//!
//! # The checks
//!
//! Each transaction changes some values, and adds a commit record that lists these changes under a key of its own. So
//! the commit records determine what all other values must be. The kit reads everything after each open, now and then
//! between commits, and at the end. The operation `compare` also reads everything just before a clean close, so that
//! what the engine serves from memory is compared with what it has stored.
//!
//! | signature | meaning |
//! |---|---|
//! | `durability:lost` | an acknowledged transaction is missing; or the crate has swallowed a read error |
//! | `durability:order` | a transaction is present without its predecessor |
//! | `durability:atomicity` | the values disagree with the commit records: a transaction is partial, or bytes are corrupt |
//! | `durability:isolation` | two reads of one snapshot differ, a scan is out of order, or an increment is lost |
//! | `durability:phantom` | a transaction is present that never began |
//! | `durability:reappeared` | a clean close and an open bring back a transaction that was absent before |
//! | `durability:open:TEXT`, and likewise for `commit`, `read`, `maintain`, `close` | the call failed, though no disk operation has failed since the open began |
//! | `durability:after-failed-sync:...` | one of the above, in a run with a failed sync; few engines promise anything then, but the cause may be another |
//! | `recovery:...` | one of the above, in a crash state |
//! | `liveness:final` | the database does not answer after the faults have ended |
//!
//! A failed commit may or may not take effect, but only atomically. After injected corruption or a lost write, only a
//! panic is a failure.
//!
//! # Swarms
//!
//! A scenario with the table `[swarm]` draws the number of writers, the mix of operations, and the sizes of values,
//! from a few bytes to two megabytes. Its runs have power losses, kills, slow, failing and full disks, enumerated crash
//! states, or no fault at all. The keys of the table turn off what an engine does not survive.

mod checks;
mod client;
mod engine;
mod server;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::rc::Rc;

use schemars::JsonSchema;
use seedbed::check::{CrashStateCheck, Violation};
use seedbed::event::On;
use seedbed::system::Swarm;
use seedbed::{Manifest, Phase, System, Time, Topology, rand};
use seedbed_programs::program::Executable;
use serde::{Deserialize, Serialize};
use shell::protocol::Call;
use shell::transaction::WRITERS;

use checks::{Durability, Survives, unexpected_error};
use engine::EngineHandle;

fn main() -> ExitCode {
    tools::plug_in(&seedbed_programs::Plugin);
    tools::main(vec![Box::new(Storage::default())])
}

/// The engine under test, and what it promises.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Params {
    /// The binary, in the Cargo workspace of the working directory. It cannot be drawn.
    bin: String,
    /// The events of the program that count. `flush` is `engine.flush` in triggers and expectations.
    #[serde(default)]
    events: Vec<String>,
    /// The number of writers. Each has a client, a thread, and keys of its own.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = WRITERS), extend("limits" = [2, WRITERS]))]
    threads: usize,
    /// Whether each writer has a log of its own, so that its commits imply nothing about those of the others.
    #[serde(default)]
    independent: bool,
    /// What an acknowledged commit without a sync survives.
    #[serde(default)]
    unsynced_survive: Survives,
    /// The settings of the program.
    #[serde(default)]
    settings: BTreeMap<String, serde_json::Value>,
    /// The release of the engine, which the fault `reconfigure` changes. The program receives it as the setting
    /// `version`.
    version: Option<String>,
}

fn one() -> usize {
    1
}

/// The keys of `[system]` that are the same for all seeds.
#[derive(Default, Deserialize)]
struct Storage {
    bin: Option<String>,
    #[serde(default)]
    events: Vec<String>,
}

impl System for Storage {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("storage", "A storage engine that runs as a program").role("database", server::serve);
        m.client_role("client").ops::<client::Request>().events_in_module_of::<checks::Opening>();
        m.invariant::<Durability>();
        m.workload("create", client::create).workload("mixed", client::mixed).workload("finish", client::finish);
        m.suggest(Phase::Setup, "create").suggest(Phase::Main, "mixed").suggest(Phase::Final, "finish");
        m.crash_state_check::<Durability>("database");
    }

    fn for_scenario(&self, text: &str) -> Option<Storage> {
        text.parse::<toml::Table>().ok()?.remove("system")?.try_into().ok()
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        self.bin.iter().for_each(|bin| _ = m.executable(Executable::cargo(".", bin)));
        self.events.iter().for_each(|name| _ = m.named_event(&format!("engine.{name}"), &[], false));
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if self.bin.as_ref() != Some(&params.bin) {
            let error = seedbed::scenario::Diagnostic::error("`bin` and `events` must be the same in every run");
            cluster.refuse(error.help("write them without draws"));
        }
        cluster.nodes("database", 1).nodes("client", params.threads);
    }

    fn swarm(&self, _: &Params) -> Swarm {
        Swarm {
            // A commit takes less than a millisecond, so a run has some tens of them.
            timeout: Time::from_millis(10),
            full_disks: true.into(),
            // The engine has no network, and cannot tell that its whole node is paused.
            pauses: false.into(),
            partitions: false.into(),
            bad_links: false.into(),
            ..Swarm::default()
        }
    }
}

impl CrashStateCheck<Params> for Durability {
    const NAME: &'static str = "recovery";

    fn subscribe(on: &mut On<Self>) {
        Durability::follow(on);
    }

    async fn open(self, params: Rc<Params>) -> Result<(), Violation> {
        let engine = EngineHandle::spawn(&params);
        let recovered = async {
            engine.call(0, &Call::Open, |_| {}).await.map_err(|text| unexpected_error("open", &text))?;
            let read = Call::Read { all: true, hold_us: 0, choice: rand::below(u64::MAX) };
            let found = engine.call(0, &read, |_| {}).await.map_err(|text| unexpected_error("read", &text))?;
            Ok(server::event(0, true, &found.expect("a read has a result")))
        };
        self.judge_crash_state(recovered.await)
    }
}
