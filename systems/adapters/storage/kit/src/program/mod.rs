//! The system `storage`, whose engine is a program that the scenario names.

mod process;
mod server;

use std::collections::BTreeMap;
use std::rc::Rc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use shell::protocol::Call;
use shell::transaction::WRITERS;
use sim::check::{ImageCheck, Violation};
use sim::event::On;
use sim::program::Executable;
use sim::{Cluster, Manifest, System, rand};

use crate::checks::{Durability, Survives, unexpected_error};
use process::Process;

/// An engine that is a program.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Params {
    /// The binary, in the Cargo workspace of the working directory. It cannot be drawn.
    bin: String,
    /// The events of the program that count. `flush` is `engine.flush` in triggers and expectations.
    #[serde(default)]
    events: Vec<String>,
    /// The number of writers. Each has a client, a thread, and keys of its own.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = WRITERS))]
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
}

fn one() -> usize {
    1
}

/// The keys of `[system]` that are the same for all seeds.
#[derive(Default, Deserialize)]
pub struct Storage {
    bin: Option<String>,
    #[serde(default)]
    events: Vec<String>,
}

impl System for Storage {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("storage", "A storage engine that is a program").role("database", server::serve);
        crate::describe_checks(m);
        m.image_check::<Durability>("database");
    }

    fn for_scenario(&self, text: &str) -> Option<Storage> {
        text.parse::<toml::Table>().ok()?.remove("system")?.try_into().ok()
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        self.bin.iter().for_each(|bin| _ = m.executable(Executable::cargo(".", bin)));
        self.events.iter().for_each(|name| _ = m.named_event(&format!("engine.{name}"), &[], false));
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        if self.bin.as_ref() != Some(&params.bin) {
            cluster.refuse("`bin` and `events` must be the same in every run\nhelp: write them without draws");
        }
        cluster.nodes("database", 1).nodes("client", params.threads);
    }
}

impl ImageCheck<Params> for Durability {
    const NAME: &'static str = "recovery";

    fn subscribe(on: &mut On<Self>) {
        Durability::follow(on);
    }

    async fn open(self, params: Rc<Params>) -> Result<(), Violation> {
        let process = Process::spawn(&params);
        let recovered = async {
            process.call(0, &Call::Open, |_| {}).await.map_err(|text| unexpected_error("open", &text))?;
            let read = Call::Read { all: true, hold_us: 0, choice: rand::below(u64::MAX) };
            let found = process.call(0, &read, |_| {}).await.map_err(|text| unexpected_error("read", &text))?;
            Ok(server::event(0, true, &found.expect("a read has a result")))
        };
        self.judge_image(recovered.await)
    }
}
