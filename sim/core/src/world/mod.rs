//! The world of one run: the kernel, the devices and the observations, and the glue between them.
//!
//! Code on a node reaches the [`World`] through [`with`], which borrows it from a thread-local. Methods of `World`
//! never run code under test. The free functions of this module do, and release the world first.
//!
//! | file | contents |
//! |---|---|
//! | `context` | the thread-local |
//! | `drive`, `waker`, `runaway` | the loop that performs the kernel's steps, and its budget |
//! | `progress`, `profile` | the signs of life that a watchdog reads, and where the CPU time goes |
//! | `nodes`, `lifecycle` | nodes and groups; boots and crashes |
//! | `network`, `transport`, `disks` | the devices, connected to schedule, counters, digest and trace |
//! | `clock` | the wall clock of the running node |
//! | `addresses` | the addresses of nodes, and the faults of their name servers |
//! | `lingering` | the delays that persist after the end of their fault |
//! | `events`, `log` | dispatch of events to listeners, and of log lines to the trace |
//! | `exposed` | the state that nodes show to a debugger |
//! | `occurrences`, `interception` | what triggers see besides events, and the faults that act on one message |
//! | `outputs` | the messages and results after which crash states are taken |
//! | `host` | what programs have used of the host |
//! | `failures` | the failures of the run, and the violations that are tolerated |
//! | `invariants` | the checks of the simulator's own state |
//! | `mutation`, `requests` | mutations: planted bugs in the simulated environment, and their effects on sockets |
//! | `panics`, `hook`, `fatal`, `caller` | failures of the code under test, with node, task and source line |
//!
//! # Contracts
//!
//! Each contract has a test with its name in `sim/seedbed/tests/it/kernel`.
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
//! - *A livelock ends*: a node that never idles for `LIVELOCK_POLLS` polls is a failure.
//! - *Wakers are safe anywhere*: on another thread and after the run they do nothing.
//! - *Everything is dropped at the end of a run.*

mod addresses;
pub(crate) mod caller;
mod clock;
mod context;
mod disk_error;
mod disks;
mod drive;
mod events;
mod exposed;
mod failures;
pub mod fatal;
mod firewall;
pub(crate) mod hook;
pub mod host;
mod interception;
mod invariants;
mod lifecycle;
mod lingering;
mod load;
pub mod log;
mod mutation;
mod network;
mod nodes;
mod occurrences;
mod outputs;
pub mod panics;
pub mod profile;
pub mod progress;
mod requests;
mod runaway;
mod transport;
mod waker;

pub use addresses::DnsAnswer;
pub use clock::wall_clock;
pub use context::{Passthrough, try_with, with};
pub(crate) use context::{context, enter, with_if_released};
pub(crate) use disks::{DataChange, announce_disk_change};
pub use drive::{drop_deferred, run_to};
pub use events::subscribe_by_name;
pub(crate) use events::{format_if_shown, note, observe, observe_named, subscribe, subscribe_to_notes};
pub(crate) use exposed::expose;
pub use exposed::exposed_by;
pub use failures::has_failed;
pub use host::fail_host;
pub use interception::{FaultedMessage, SeenWrite, Tap, set_tap};
pub(crate) use interception::{announce_sends, announce_write};
pub use invariants::{assert_in_poll, assert_invariants};
pub use lifecycle::{Crash, begin_phase, boot, crash, crash_into, end, set_main, spawn_on};
pub use mutation::Mutation;
pub use nodes::{Awaits, RoleMain, RunningProgram, ThreadState, programs, server_processes};
pub use occurrences::{announce_occurrence, listen_to_occurrences, stop_watching_messages, watch};
pub use outputs::Outputs;
pub use panics::guarded;
pub use platform::snapshot;
pub use runaway::{EventBudget, Traffic};
pub use transport::Connection;

use crate::base::collections::Map;
use crate::base::seed::Seed;
use crate::base::{Date, Effects, NodeId, content};
use crate::devices::disk::{ChosenState, DiskConfig};
use crate::devices::net::{LinkConfig, Net};
use crate::kernel::{CpuModel, Kernel, LIVELOCK_POLLS, Policy, PreemptionPlan, Preemptions};
use crate::observation::errnos::EnteredCall;
use crate::observation::history::History;
use crate::observation::listeners::Listeners;
use crate::observation::probe::Probes;
use crate::trace::Payload;
use crate::trace::record::{Kind, Recorder};
use addresses::AddressPool;
use disks::Disks;
use drive::StdClock;
use failures::Failures;
use host::HostUse;
use interception::Interception;
use mutation::Mutations;
use nodes::{Group, Node};
use transport::Transport;

/// The settings of a world.
#[derive(Debug)]
pub struct Config {
    /// The seed of all draws.
    pub seed: Seed,
    /// How ready tasks are ordered.
    pub policy: Policy,
    /// The virtual time that polls take.
    pub cpu: CpuModel,
    /// Where the threads of programs can be preempted.
    pub preemptions: PreemptionPlan,
    /// The number of polls of a node without an idle moment that make a livelock.
    pub livelock_polls: u32,
    /// The maximum number of events in one virtual second.
    pub event_budget: u64,
    /// The true time of day at the start of the run.
    pub date: Date,
    /// The settings of each link while no fault is active.
    pub network: LinkConfig,
    /// The settings of each disk while no fault is active.
    pub disks: DiskConfig,
    /// Whether a power loss keeps all unsynced data.
    pub lossless: bool,
    /// The planted bugs that are on.
    pub planted: Vec<String>,
    /// The only oracles that may fail the run; all of them if the list is empty.
    pub checks: Vec<String>,
    /// The signatures of violations that do not end the run.
    pub known: Vec<String>,
    /// The receiver of the trace, if the run is traced.
    pub recorder: Option<Recorder>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            seed: Seed(0),
            policy: Policy::default(),
            cpu: CpuModel::default(),
            preemptions: PreemptionPlan::default(),
            livelock_polls: LIVELOCK_POLLS,
            event_budget: u64::MAX,
            date: Date::default(),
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
pub struct World {
    /// The seed of all draws.
    pub seed: Seed,
    /// The true time of day at the start of the run.
    pub date: Date,
    /// Tasks, virtual time and the schedule.
    pub kernel: Kernel,
    /// The preemptions of programs at breakpoints and system calls.
    pub preemptions: Preemptions,
    /// The nodes, by their ids.
    pub nodes: Vec<Node>,
    /// The groups, by their ids.
    pub groups: Vec<Group>,
    /// The links, and the messages on them.
    pub net: Net,
    transport: Transport,
    addresses: AddressPool,
    /// Present if a trigger waits for a message.
    interception: Option<Box<Interception>>,
    /// The disk of each node.
    pub disks: Disks,
    /// The hits of probes, and the planted bugs that are on.
    pub probes: Probes,
    /// The planted bugs of the environment that are on.
    pub mutations: Mutations,
    /// The operations of clients.
    pub history: History,
    /// The invariants and triggers that wait for events.
    pub listeners: Listeners,
    /// The counters of what faults have done.
    pub effects: Effects,
    /// What has gone wrong so far.
    pub failures: Failures,
    /// The ids and the positions of faults.
    pub faults: Faults,
    /// Why the kernel returns early to its driver.
    pub halts: Halts,
    /// What programs have used of the host.
    pub host: HostUse,
    std_clock: StdClock,
    window: runaway::Window,
}

/// What the world knows of the faults that are injected into it.
#[derive(Default)]
pub struct Faults {
    /// The number of faults applied so far, which is the id of the latest fault.
    pub injected: u32,
    /// The system call whose entry is being announced.
    pub call: Option<EnteredCall>,
    /// The node and the source line of the future whose await is being announced. The fault `cancel` removes it.
    pub cancellable: Option<(NodeId, String)>,
    /// The state that the next fault `crash` leaves, in place of a drawn one.
    pub crash_state: Option<ChosenState>,
    /// The disk error of a fault point, at which a node may stop.
    pub disk_error: Option<disk_error::DiskError>,
    /// The panics of programs that have not failed the run: the first description for each place in the source.
    pub excused_panics: Map<String, String>,
    /// The connections of the fault `forget`.
    pub(crate) forgotten: firewall::Forgotten,
    /// The factor of the fault `load`.
    pub(crate) load: load::Load,
    /// The delays that have outlasted their faults.
    lingering: lingering::Lingering,
    /// Whether the current poll has had an event or an invocation.
    has_observed: bool,
}

/// The reasons other than a failure for which the kernel halts, and returns to the program that drives the world.
#[derive(Default)]
pub struct Halts {
    /// Supervised nodes that have panicked or exited, and have not been killed yet.
    pub to_restart: Vec<NodeId>,
    /// Whether each successful operation halts the kernel, because the driver waits for progress.
    pub at_progress: bool,
    /// Present while crash states are enumerated for restarts.
    pub outputs: Option<Outputs>,
}

impl World {
    /// The number of events and of hits of breakpoints so far. It measures the CPU time of a run with programs in the
    /// same way on every host, at about 4 µs for each unit, but lacks computation.
    pub fn work(&self) -> u64 {
        self.kernel.digest.events() + self.host.breakpoint_hits
    }

    #[inline(never)]
    fn new(config: Config) -> Box<World> {
        let disks = Disks::new(&config);
        let mut world = Box::new(World {
            seed: config.seed,
            date: config.date,
            kernel: Kernel::new(config.seed, waker::of_new_run()),
            preemptions: Preemptions::new(config.seed, config.policy, config.preemptions),
            nodes: Vec::new(),
            groups: Vec::new(),
            net: Net::new(config.seed, config.network),
            addresses: AddressPool::default(),
            transport: Transport::new(config.policy),
            interception: None,
            disks,
            probes: Probes::new(&config.planted),
            mutations: Mutations::new(config.seed, &config.planted),
            history: History::default(),
            listeners: Listeners::default(),
            effects: Effects::default(),
            failures: Failures::new(config.checks, config.known),
            faults: Faults::default(),
            halts: Halts::default(),
            host: HostUse::default(),
            std_clock: StdClock::new(),
            window: runaway::Window::first(config.event_budget),
        });
        world.kernel.configure(config.policy, config.cpu);
        world.kernel.livelock_polls = config.livelock_polls;
        if let Some(recorder) = config.recorder {
            content::begin_descriptions();
            world.kernel.recorder = Some(Box::new(recorder));
        }
        world
    }

    /// Writes a line of trace if a recorder wants it. Otherwise `text` is not called.
    #[inline]
    pub fn record(&mut self, node: NodeId, kind: Kind, text: impl FnOnce(&Self) -> String) {
        self.record_with(node, kind, |world| (text(world), Payload::None));
    }

    /// As [`World::record`], for a record with a payload.
    #[inline]
    pub fn record_with(&mut self, node: NodeId, kind: Kind, content: impl FnOnce(&Self) -> (String, Payload)) {
        if self.kernel.shows(kind) {
            let (text, payload) = content(self);
            self.kernel.write(node, kind, text, payload);
        }
    }
}

/// True time: nanoseconds since the run began.
pub fn now() -> u64 {
    with(|world| world.kernel.now)
}
