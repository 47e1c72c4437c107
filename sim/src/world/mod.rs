//! The world of one run: the kernel, the devices and the observations, and the glue between them.
//!
//! Code on a node reaches the [`World`] through [`with`], which borrows it from the one thread-local of a run. Methods
//! of `World` never run code under test. The free functions of this module do, and release the world first.
//!
//! | file | contents |
//! |---|---|
//! | `context` | the thread-local |
//! | `drive`, `waker`, `runaway` | the loop that performs the kernel's steps, and its budget |
//! | `progress` | the signs of life that a watchdog reads |
//! | `nodes`, `lifecycle` | nodes and groups; boots and crashes |
//! | `network`, `transport`, `disks` | the devices, connected to schedule, counters, digest and trace |
//! | `events`, `log` | dispatch of events to listeners, and of log lines to the trace |
//! | `outputs` | the messages and results after which crash images are taken |
//! | `machine` | the files of the real machine that programs have found or read |
//! | `mutation`, `requests` | mutations: planted bugs in the simulated environment, and their effects on sockets |
//! | `panics`, `hook`, `fatal`, `caller` | failures of the code under test, with node, task and source line |
//!
//! # Contracts
//!
//! Each contract has a test with its name in `sim/tests/it/kernel`.
//!
//! - *No user code runs while a kernel structure is borrowed.* Polls, drops, foreign wakers, invariants and selectors
//!   are all called with the world released; drops are deferred until then.
//! - *A crash drops all futures of the node at once*, in spawn order. Their destructors run on a crashed node, where
//!   sends, spawns, sleeps and panics have no effect.
//! - *A crash at an `observe!` takes effect there*: the rest of that poll has no effect.
//! - *Nothing of an old incarnation reaches the new one*: no task, timer, socket, mailbox, reply or disk completion.
//!   (Datagrams that peers sent belong to the network, so they may arrive after a restart.)
//! - *Timers cancel on drop*, and have nanosecond resolution without a minimum.
//! - *A panic in a task is never lost*: it becomes a failure with node, virtual time and source location, also when the
//!   task's handle was dropped, also in a destructor on a live node.
//! - *A livelock ends*: a node that never idles for [`LIVELOCK_POLLS`] polls is a failure.
//! - *Wakers are safe anywhere*: on another thread and after the run they do nothing.
//! - *Everything is dropped at the end of a run.*

pub(crate) mod caller;
mod context;
mod disks;
mod drive;
mod events;
pub(crate) mod fatal;
pub(crate) mod hook;
mod lifecycle;
pub(crate) mod log;
pub(crate) mod machine;
mod mutation;
mod network;
mod nodes;
mod outputs;
pub(crate) mod panics;
pub(crate) mod progress;
mod requests;
mod runaway;
mod transport;
mod waker;

pub(crate) use context::{Passthrough, context, enter, try_with, with, with_if_released};
pub(crate) use disks::announce_disk_change;
pub(crate) use drive::{drop_deferred, run_to};
pub(crate) use events::{
    format_if_shown, note, observe, observe_named, subscribe, subscribe_by_name, subscribe_to_notes,
};
pub(crate) use lifecycle::{Crash, begin_phase, boot, crash, crash_into, end, set_main, spawn_on};
pub use mutation::Mutation;
pub(crate) use nodes::{RoleMain, RunningProgram, programs};
pub(crate) use outputs::Outputs;
pub(crate) use panics::guarded;

use std::collections::BTreeSet;

use crate::base::seed::Seed;
use crate::base::{Effects, Failure, NodeId, content};
use crate::devices::disk::{Disk, DiskConfig};
use crate::devices::net::tcp::Outbox;
use crate::devices::net::{LinkConfig, Net};
use crate::kernel::{CpuModel, Kernel, LIVELOCK_POLLS, Policy};
use crate::observation::coverage::Coverage;
use crate::observation::history::History;
use crate::observation::listeners::Listeners;
use crate::observation::probe::Probes;
use crate::trace::Payload;
use crate::trace::digest::{Tag, hash_bytes};
use crate::trace::record::{Kind, Recorder};
use drive::StdClock;
use mutation::Mutations;
use nodes::{Group, Node};

/// The settings of a world.
#[derive(Debug)]
pub(crate) struct Config {
    pub seed: Seed,
    pub policy: Policy,
    pub cpu: CpuModel,
    pub livelock_polls: u32,
    /// The maximum number of events in one virtual second.
    pub event_budget: u64,
    pub network: LinkConfig,
    pub disks: DiskConfig,
    /// Whether a loss of power keeps all unsynced data.
    pub lossless: bool,
    /// The planted bugs that are on.
    pub planted: Vec<String>,
    /// The only oracles that may fail the run; all of them if the list is empty.
    pub checks: Vec<String>,
    /// The signatures of violations that do not end the run.
    pub known: Vec<String>,
    pub recorder: Option<Recorder>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            seed: Seed(0),
            policy: Policy::default(),
            cpu: CpuModel::default(),
            livelock_polls: LIVELOCK_POLLS,
            event_budget: u64::MAX,
            network: LinkConfig::default(),
            disks: DiskConfig::default(),
            lossless: false,
            planted: Vec::new(),
            checks: Vec::new(),
            known: Vec::new(),
            recorder: None,
        }
    }
}

/// The whole state of one run, except the future that is being polled.
pub(crate) struct World {
    pub seed: Seed,
    pub kernel: Kernel,
    pub nodes: Vec<Node>,
    pub groups: Vec<Group>,
    pub net: Net,
    /// By node.
    pub disks: Vec<Disk>,
    pub probes: Probes,
    pub mutations: Mutations,
    pub history: History,
    pub listeners: Listeners,
    /// Present if the run measures its coverage.
    pub coverage: Option<Coverage>,
    pub effects: Effects,
    pub failures: Vec<Failure>,
    /// The first violation of each known signature.
    pub tolerated: Vec<Failure>,
    /// Supervised nodes that have panicked or exited, and have not been killed yet.
    pub to_restart: Vec<NodeId>,
    /// Whether each successful operation halts the kernel, because the host waits for progress.
    pub halts_at_progress: bool,
    /// Present while crash states are enumerated for restarts.
    pub outputs: Option<Outputs>,
    /// The coordinates (poll, observation) of the next frozen fault that fires in the middle of a poll.
    pub exact_fault: Option<(u64, u32)>,
    /// The number of faults applied so far, which is the id of the latest fault.
    pub injected: u32,
    /// The number of calls that the boundary refused after the run had failed.
    pub refused: u32,
    /// Whether the last disk operation changed the disk, and the disk listener has not been called for it yet.
    pub disk_changed: bool,
    /// The time of the first loss of power that met unsynced data.
    pub first_loss_ns: Option<u64>,
    /// The files of the machine that programs have found or read.
    pub machine_files: machine::MachineFiles,
    /// The first trouble on the machine. It voids the run: see [`fail_machine`].
    pub machine_error: Option<String>,
    /// See [`Report::declined`](crate::Report::declined).
    pub declined: BTreeSet<String>,
    /// The number of observations in the current poll.
    observations: u32,
    /// What a TCP stack asks for in the current call.
    outbox: Outbox,
    /// Whether the seed splits segments and shortens writes.
    splits_segments: bool,
    checks: Vec<String>,
    known: Vec<String>,
    disk_config: DiskConfig,
    is_lossless: bool,
    std_clock: StdClock,
    window: runaway::Window,
}

impl World {
    #[inline(never)]
    fn new(config: Config) -> Box<World> {
        let mut world = Box::new(World {
            seed: config.seed,
            kernel: Kernel::new(config.seed, waker::of_new_run()),
            nodes: Vec::new(),
            groups: Vec::new(),
            net: Net::new(config.seed, config.network),
            disks: Vec::new(),
            probes: Probes::new(),
            mutations: Mutations::new(config.seed, &config.planted),
            history: History::default(),
            listeners: Listeners::default(),
            coverage: None,
            effects: Effects::default(),
            failures: Vec::new(),
            to_restart: Vec::new(),
            halts_at_progress: false,
            outputs: None,
            exact_fault: None,
            injected: 0,
            refused: 0,
            disk_changed: false,
            machine_files: machine::MachineFiles::default(),
            machine_error: None,
            declined: BTreeSet::new(),
            observations: 0,
            outbox: Outbox::default(),
            splits_segments: config.policy != Policy::Fifo,
            checks: config.checks,
            known: config.known,
            tolerated: Vec::new(),
            disk_config: config.disks,
            is_lossless: config.lossless,
            first_loss_ns: None,
            std_clock: StdClock::new(),
            window: runaway::Window::first(config.event_budget),
        });
        world.kernel.configure(config.policy, config.cpu);
        world.kernel.livelock_polls = config.livelock_polls;
        world.probes.plant(&config.planted);
        if let Some(recorder) = config.recorder {
            content::begin();
            world.kernel.recorder = Some(Box::new(recorder));
        }
        world
    }

    /// Writes a line of trace if a recorder wants it. Otherwise `text` is not called.
    #[inline]
    pub(crate) fn record(&mut self, node: NodeId, kind: Kind, text: impl FnOnce(&Self) -> String) {
        self.record_with(node, kind, |world| (text(world), Payload::None));
    }

    /// As [`World::record`], for a record with a payload.
    #[inline]
    pub(crate) fn record_with(&mut self, node: NodeId, kind: Kind, content: impl FnOnce(&Self) -> (String, Payload)) {
        if self.kernel.shows(kind) {
            let (text, payload) = content(self);
            self.kernel.write(node, kind, text, payload);
        }
    }

    /// Whether an oracle is on: a check, an invariant, or `always` for all assertions.
    pub(crate) fn is_checked(&self, oracle: &str) -> bool {
        self.checks.is_empty() || self.checks.iter().any(|check| check == oracle)
    }

    /// Reports a violation that an oracle found. The run continues if the signature is listed as known.
    pub(crate) fn report_violation(&mut self, mut failure: Failure) {
        if !failure.matches_any(&self.known) {
            self.fail(failure);
        } else if self.tolerated.iter().all(|earlier| earlier.signature != failure.signature) {
            self.record(NodeId::HOST, Kind::Log, |_| format!("known {}: {}", failure.signature, failure.explanation));
            self.kernel.secrets.mask(&mut failure.explanation);
            self.tolerated.push(failure);
        }
    }

    /// Records a failure. The first one halts the run.
    pub(crate) fn fail(&mut self, mut failure: Failure) {
        self.kernel.secrets.mask(&mut failure.explanation);
        self.kernel.hash(Tag::Failure, 0, hash_bytes(failure.signature.as_bytes()));
        self.record_with(NodeId::HOST, Kind::Failure, |_| {
            let signature = failure.signature.clone();
            (format!("{signature}: {}", failure.explanation), Payload::Failure { signature })
        });
        self.failures.push(failure);
        self.kernel.halted = true;
    }
}

/// True time: nanoseconds since the run began.
pub(crate) fn now() -> u64 {
    with(|world| world.kernel.now)
}

/// Halts the run, if there is one, because the machine has failed the simulator. Whatever the code under test does from
/// now on is not its fault, so the run ends with an error of the harness in place of a report.
#[cold]
pub(crate) fn fail_machine(why: impl ToString) {
    try_with(|world| {
        if world.machine_error.is_none() {
            let mut why = why.to_string();
            world.kernel.secrets.mask(&mut why);
            world.machine_error = Some(why.clone());
            world.fail(Failure::new("machine", world.kernel.now, why));
        }
    });
}

/// Whether the run has a failure.
pub(crate) fn has_failed() -> bool {
    with(|world| !world.failures.is_empty())
}
