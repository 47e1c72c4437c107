//! The plan of one run: a scenario with the draws of one seed.
//!
//! The types in this file mirror the tables of a scenario. The comments of their fields become the JSON schema, and the
//! index of keys in the book.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use seedbed_core::api::fs::DiskConfig;
use seedbed_core::api::net::LinkConfig;
use seedbed_core::base::collections::Set;
use seedbed_core::base::{Date, Phase, Time, glob_matches};
use seedbed_core::kernel::{ListedPreemption, Policy};
use serde::de::value::{Error as ValueError, StrDeserializer};
use serde::{Deserialize, Serialize};
use toml::Spanned;

use super::bounds::Bounds;
use super::counters::Availability;
use super::fault_rule::FaultRule;
use super::known::{AvoidKnown, Known};
use super::listed::ListedFault;
use super::max_down::MaxDown;
use super::point::PointTable;
use super::replay::Replay;
use super::schema;
use super::target::Targets;
use super::window::{WindowTable, is_occurrence_of};
use crate::document::overlay;
use crate::system::{Description, Instance, NodeSpec, Swarm};

/// A scenario with the draws of one seed applied. Only the targets and times of faults remain to be drawn.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// A summary of the scenario, which `dst list` shows.
    #[serde(default)]
    pub description: String,
    /// The name of the system and its parameters. The table is untyped, because the system itself reads it.
    #[schemars(with = "schema::Table")]
    pub system: Spanned<toml::Table>,
    /// Generates the draws and the faults that the scenario does not specify. Its keys override the system's own
    /// declaration.
    #[serde(default)]
    pub swarm: Option<Swarm>,
    /// The settings of a run: the lengths of its phases, the scheduling, and the fault budget.
    #[serde(default)]
    pub run: RunTable,
    /// The properties of every network link.
    #[serde(default = "default_network")]
    #[schemars(with = "LinkConfig")]
    pub network: Spanned<LinkConfig>,
    /// The properties of every disk.
    #[serde(default)]
    pub disk: DiskConfig,
    /// The crash states to check. By default, there are none.
    #[serde(default)]
    pub crash_states: Option<CrashStatesTable>,
    /// The workloads that the clients run.
    #[serde(default, rename = "workload")]
    pub workloads: Vec<WorkloadTable>,
    /// The faults to inject, each with its trigger.
    #[serde(default, rename = "fault")]
    pub faults: Vec<FaultRule>,
    /// Bounds on counters, which verify that the runs tested something, and expected failures.
    #[serde(default)]
    pub expect: Expect,
    /// The run that a command uses if it is given this file without a seed. A sweep ignores the table unless it has
    /// `digest`, `frozen` or `seeds`.
    #[serde(default)]
    pub replay: Option<Replay>,
    /// (Unstable) The hash of each input of a recorded run. A replay that diverges names the first that differs.
    #[serde(default)]
    pub inputs: BTreeMap<String, String>,
    /// Every draw that was made: its key path, such as `system.servers` or `fault[cut].at`, and its value as TOML.
    #[serde(skip)]
    pub draws: Vec<(String, String)>,
    /// The faults that a cluster test gets in place of those that it starts.
    #[serde(skip)]
    pub(crate) listed: Vec<ListedFault>,
    /// The keys of `[swarm]` whose kinds of fault are off, and the rules that it leaves out.
    #[serde(skip)]
    pub(crate) faults_off: Vec<String>,
    /// The phases whose workloads the file specifies, possibly as none.
    #[serde(skip)]
    pub(crate) phases: Set<Phase>,
}

fn default_network() -> Spanned<LinkConfig> {
    Spanned::new(0..0, LinkConfig::default())
}

impl Plan {
    /// The `[[fault]]` entry with this name.
    pub(crate) fn fault_named(&self, name: &str) -> Option<&FaultRule> {
        self.faults.iter().find(|rule| rule.name.as_ref().is_some_and(|known| known.get_ref() == name))
    }

    /// Returns the table `[replay]` if the file is a frozen run.
    pub fn frozen(&self) -> Option<&Replay> {
        self.replay.as_ref().filter(|replay| replay.frozen.is_some())
    }

    /// Returns the text of a scenario with the faults that replace those of a call, or `None` if the seed draws them.
    pub(crate) fn faults_of_call(&self, call: u64) -> Option<String> {
        // A run in format 1 to 3 has no entries, but the names of the drawn firings that it keeps.
        let prefix = format!("{call}/");
        let has_no_firing = self.run.firings.as_ref().is_some_and(|all| !all.iter().any(|it| it.starts_with(&prefix)));
        if self.listed.is_empty() && !has_no_firing {
            return None;
        }

        let entries = self.listed.iter().filter(|listed| *listed.call.get_ref() == call);
        let entries = Vec::from_iter(entries.map(|listed| listed.entry.clone()));
        let name = self.system_name();
        let max_down = toml::Value::try_from(&self.run.max_down).expect("it was read from TOML");
        let mut scenario = toml::toml! {
            system.name = name
            run = { main = "24h", max_down = max_down }
            fault = entries
        };
        // A frozen run may have empty lists of nodes.
        if self.frozen().is_some() {
            scenario.extend(toml::toml! { replay = { seed = 0, frozen = "" } });
        }
        Some(scenario.to_string())
    }

    /// The name of the system under test.
    pub(crate) fn system_name(&self) -> &str {
        self.system.get_ref().get("name").and_then(toml::Value::as_str).unwrap_or_default()
    }

    /// Returns the bounds for a whole sweep. They include the requirement that declared failures occur at least once.
    pub fn expect_sweep(&self) -> BTreeMap<String, Bounds> {
        let mut all = self.expect.sweep.clone();
        if !self.expect.fails.is_empty() {
            all.entry(DECLARED.to_owned()).or_insert(Bounds::at_least(1));
        }
        all
    }

    /// Returns the system's own parameters: `[system]` without `name`.
    pub fn system_params(&self) -> toml::Table {
        let mut params = self.system.get_ref().clone();
        params.remove("name");
        params
    }

    /// Adds the system's suggested workloads for the phases that the file does not specify. A frozen file specifies all
    /// phases. Also expects the events that the system requires.
    ///
    /// # Panics
    ///
    /// If the system suggests clients that no scenario could name.
    #[must_use]
    pub(super) fn with_suggested(mut self, system: &Description) -> Plan {
        for event in system.events.iter().filter(|event| event.is_required) {
            self.expect.run.entry(event.name.clone()).or_insert(Bounds::at_least(1));
        }
        if self.frozen().is_some() {
            return self;
        }

        // Errors of a suggested workload point to `[system]`.
        let place = self.system.span();
        for suggested in &system.suggested {
            if !self.phases.contains(&suggested.phase) {
                self.workloads.push(WorkloadTable {
                    name: Spanned::new(place.clone(), suggested.workload.clone()),
                    phase: suggested.phase,
                    on: suggested.on.as_deref().map(|on| Spanned::new(place.clone(), target(on))),
                    args: None,
                    rate: None,
                    restart: false,
                    optional: false,
                });
            }
        }
        self
    }

    /// The names of the parameters and workload arguments that the plan sets: `raft.tick` for a parameter, and
    /// `mixed.reads` for an argument of the workload `mixed`.
    pub(crate) fn names_of_settings(&self) -> BTreeSet<String> {
        fn add(names: &mut BTreeSet<String>, prefix: &str, table: &toml::Table) {
            for (key, value) in table {
                if let toml::Value::Table(table) = value {
                    add(names, &format!("{prefix}{key}."), table);
                }
                names.insert(format!("{prefix}{key}"));
            }
        }

        let mut names = BTreeSet::new();
        add(&mut names, "", self.system.get_ref());
        for WorkloadTable { name, args, .. } in &self.workloads {
            if let Some(args) = args {
                add(&mut names, &format!("{name}."), args.get_ref());
            }
        }
        names
    }

    /// The tables `system`, `run`, `network` and `disk` with all their defaults. `instance` is the system with this
    /// plan's parameters.
    pub(crate) fn settings(&self, instance: &dyn Instance) -> toml::Table {
        // The instance may be that of another seed with the same setup.
        let mut system = instance.params();
        if self.has_per_run_params() {
            overlay(&mut system, &self.system_params());
        }
        let tables = [
            ("system", Ok(toml::Value::Table(system))),
            ("run", toml::Value::try_from(&self.run)),
            ("network", toml::Value::try_from(self.network.get_ref())),
            ("disk", toml::Value::try_from(self.disk)),
        ];
        let written = |table: Result<_, _>| table.expect("what was read from TOML can be written as TOML");
        tables.into_iter().map(|(name, table)| (name.to_owned(), written(table))).collect()
    }

    /// Fills in the defaults of all parameters and workload arguments, so that a later change of a default has no
    /// effect. `instance` is the system with this plan's parameters.
    #[must_use]
    pub fn with_defaults(mut self, instance: &dyn Instance) -> Plan {
        self.system.get_mut().extend(instance.params());
        for workload in &mut self.workloads {
            let given = workload.args.take();
            let place = given.as_ref().map_or_else(|| workload.name.span(), Spanned::span);
            let given = given.map(Spanned::into_inner).unwrap_or_default();
            // Validation reports unreadable arguments.
            let all = instance.workload_args(workload.name.get_ref(), given.clone()).unwrap_or(given);
            workload.args = (!all.is_empty()).then(|| Spanned::new(place, all));
        }
        self
    }
}

/// Parses a target.
pub(super) fn target(text: &str) -> Targets {
    Targets::deserialize(StrDeserializer::<ValueError>::new(text)).unwrap_or_else(|error| panic!("`{text}`: {error}"))
}

/// `[run]`: the lengths of a run's phases, the scheduling, and the fault budget.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RunTable {
    /// The time limit for the workloads of the setup phase.
    pub setup_timeout: Time,
    /// The duration of the main phase, in which faults are injected.
    pub main: Time,
    /// The liveness bound. After all faults are healed, the system must make progress and the final workloads must
    /// finish within this time. The rests of a client do not count.
    pub quiet: Time,
    /// (Unstable) The number of consecutive seeds that share one setup phase, with the same parameters of the system.
    /// They differ from the main phase on. A sweep then boots servers that start slowly only once for all of these
    /// seeds.
    #[schemars(range(min = 1))]
    #[serde(skip_serializing_if = "is_one")]
    pub seeds_per_setup: u64,
    /// The date and time on the wall clocks when the run begins.
    pub date: Date,
    /// The policy that orders runnable tasks.
    pub schedule: Policy,
    /// (Unstable) The maximum random delay with which a task is woken.
    pub wake_jitter: Time,
    /// (Unstable) The fraction of a program's atomic instructions and channel operations at which a thread can be
    /// preempted, from 0 to 1. The seed selects them.
    #[schemars(range(min = 0, max = 1))]
    #[serde(skip_serializing_if = "is_zero")]
    pub breakpoints: f64,
    /// (Unstable) The fraction of the plain loads and stores in a program's own code at which a thread can be
    /// preempted, from 0 to 1. The seed selects them, and selects at most about 512 in each executable.
    #[schemars(range(min = 0, max = 1))]
    #[serde(skip_serializing_if = "is_zero")]
    pub memory_breakpoints: f64,
    /// (Unstable) How long one thread of a program is suspended, at a moment that the seed chooses. A short run may
    /// have none.
    #[serde(skip_serializing_if = "is_no_time")]
    pub stall: Time,
    /// (Unstable) An explicit list of thread preemptions in programs, as `dst shrink` writes it. If it is set, no
    /// others occur. Otherwise the seed draws them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preemptions: Option<Vec<ListedPreemption>>,
    /// (Unstable) Instructions, such as `main.work+0x1c`, in loops that count their iterations while they wait for
    /// another thread. A loop that is listed here may spin for ever, and `dst` need not find it first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub spin_loops: Vec<String>,
    /// (Unstable) The knobs and failpoints of a cluster test that are on, as `dst shrink` writes them. If it is set, no
    /// others are, and the swarms and files of the test inject only the `[[fault]]` entries with `call`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub firings: Option<Vec<String>>,
    /// (Unstable) Injects one fault at one point of a test suite, in place of the run's faults and workloads. A swarm
    /// with `application` sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point: Option<PointTable>,
    /// The fault budget: how many nodes of one group may be down at the same time.
    pub max_down: MaxDown,
    /// (Unstable) The number of times that faults may take a node down in one run, after which such faults are skipped.
    /// It bounds the cost of a run whose servers start slowly. By default there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart_budget: Option<u64>,
    /// Whether to skip faults that would destroy the last copy of data that the system declares as protected.
    pub protect_data: bool,
    /// What happens when the system's code panics: the run fails, the server is restarted, or programs handle their own
    /// panics. Only servers are restarted, so a panic on a client or an operator still fails the run.
    pub panics: Panics,
    /// The number of zones. The n-th node of each group is in zone n modulo this number.
    pub zones: u16,
    /// Whether failpoints (`buggify!`) may be enabled, and the knobs of a cluster test may vary.
    pub failpoints: bool,
    /// (Unstable) The number of steps that a check may take before it gives up with the verdict `unknown`.
    pub check_budget: u64,
    /// (Unstable) The maximum number of events per virtual second. A run that exceeds it fails with the signature
    /// `runaway`.
    pub event_budget: u64,
}

fn is_one(number: &u64) -> bool {
    *number == 1
}

fn is_zero(share: &f64) -> bool {
    *share == 0.0
}

fn is_no_time(time: &Time) -> bool {
    time.nanos() == 0
}

impl Default for RunTable {
    fn default() -> Self {
        let cpu = seedbed_core::kernel::CpuModel::default();
        RunTable {
            setup_timeout: Time::from_secs(30),
            main: Time::from_secs(6),
            quiet: Time::from_secs(15),
            seeds_per_setup: 1,
            date: Date::default(),
            schedule: Policy::default(),
            wake_jitter: Time::new(cpu.wake_jitter),
            breakpoints: 0.0,
            memory_breakpoints: 0.0,
            stall: Time::from_nanos(0),
            preemptions: None,
            firings: None,
            point: None,
            spin_loops: Vec::new(),
            max_down: MaxDown::default(),
            restart_budget: None,
            protect_data: true,
            panics: Panics::default(),
            zones: 3,
            failpoints: false,
            check_budget: 10_000_000,
            event_budget: 3_000_000,
        }
    }
}

/// What happens when the system's code panics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Panics {
    /// The run fails.
    #[default]
    Fail,
    /// The node's process is killed, and a supervisor restarts it 100 ms later.
    Restart,
    /// Programs handle their own panics. A Rust or Go panic or an uncaught Java exception is ordinary output, and the
    /// crash of a child process is left to its parent.
    Allow,
}

/// `[crash_states]`: the disk contents that a power loss could leave. Each state is either opened by a check of the
/// system or used to restart a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CrashStatesTable {
    /// The system's check that opens the states, or else the role whose nodes are restarted on them. After a restart,
    /// the final workload verifies the data.
    pub of: String,
    /// Random states are drawn after every n-th operation that changes a disk.
    #[serde(default = "one")]
    pub every: u64,
    /// The number of random states to draw each time, from 1 to 1000. It may be 0 if `enumerate` is set.
    #[serde(default = "one")]
    pub count: u64,
    /// Also enumerates the states at every crash point, and opens up to this many per run, from 1 to 100000.
    pub enumerate: Option<u64>,
}

fn one() -> u64 {
    1
}

/// `[[workload]]`: a workload that clients run in one phase.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WorkloadTable {
    /// The name of one of the system's workloads.
    #[schemars(with = "String")]
    pub name: Spanned<String>,
    /// The phase in which the workload runs.
    #[serde(default)]
    pub phase: Phase,
    /// The clients that run the workload. The default is all clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Targets>")]
    pub on: Option<Spanned<Targets>>,
    /// The arguments of the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::Table>")]
    pub args: Option<Spanned<toml::Table>>,
    /// Makes the workload an open loop: this many requests per second arrive at random times, whatever the replies, and
    /// wait for an idle client. Their latency counts from the arrival.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<f64>,
    /// Whether a client that restarts during the phase runs the workload again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart: bool,
    /// Whether a sweep may pass although the workload has never taken effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

impl WorkloadTable {
    /// The arguments that the scenario gives, without their defaults.
    pub(crate) fn given_args(&self) -> toml::Table {
        self.args.as_ref().map(|args| args.get_ref().clone()).unwrap_or_default()
    }

    /// Whether the workload runs on this client.
    pub(crate) fn runs_on(&self, client: &NodeSpec) -> bool {
        self.on.as_ref().is_none_or(|on| on.get_ref().names(client))
    }
}

/// `[expect]`: bounds on the counters and the performance of runs, and expected failures.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Expect {
    /// Bounds on counters that every run must meet.
    pub run: BTreeMap<String, Bounds>,
    /// Bounds on counters that apply to the totals of a whole sweep.
    pub sweep: BTreeMap<String, Bounds>,
    /// The situations that the scenario is written for: the name of a fault, with the share of the runs in which it
    /// must fire. The faults that it follows or refers to are the steps that lead there.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub reaches: BTreeMap<String, f64>,
    /// Bounds on latency, throughput and outages before, during or after a fault, which every run must meet.
    #[serde(rename = "window", skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<WindowTable>,
    /// The number of seeds that is enough to reach the minimums in `sweep`. A shorter sweep does not fail if it misses
    /// them. The default is 200.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sweep_seeds: Option<u64>,
    /// The signatures of expected failures. A run with such a failure passes, and a sweep in which none occurs fails.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fails: Vec<String>,
    /// Failures that are already understood. They are counted, but do not fail a run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<Known>,
    /// The release whose known bugs the runs avoid, such as `"etcd 3.4.23"`, or `"all"`. The scenario then has the keys
    /// in `avoid` of each entry of `known` for that release, unless they turn off kills or power losses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avoid_known: Option<AvoidKnown>,
    /// The `sometimes!` and `reachable!` probes that this scenario cannot reach. `*` matches any characters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unreachable: Vec<String>,
}

/// The prefix of the counters for [`Expect::known`]. Runs with a known failure are counted under this prefix followed
/// by the signature.
pub const KNOWN: &str = "known:";

/// The name of the counter of runs that failed as [`Expect::fails`] declares.
pub const DECLARED: &str = "declared_failures";

impl Expect {
    /// The signatures of all failures that an entry of `known` excuses.
    pub(crate) fn known_signatures(&self) -> Vec<String> {
        self.known.iter().filter(|known| known.avoid.is_none()).map(|known| known.signature.clone()).collect()
    }

    /// What the runs do not test, because `avoid_known` has left it out.
    pub fn untested(&self) -> impl Iterator<Item = &str> {
        let avoidances = self.known.iter().filter_map(|known| known.avoid.as_ref());
        avoidances.filter(|avoidance| avoidance.is_avoided == Some(true)).map(|avoidance| avoidance.untested.as_str())
    }

    /// The signatures of the known failures after which a run goes on.
    pub(crate) fn harmless_signatures(&self) -> Vec<String> {
        self.known.iter().filter(|known| !known.ends_run).map(|known| known.signature.clone()).collect()
    }

    /// Whether a window or a counter of availability refers to the rule with this name, which may have the number that
    /// a frozen run appends.
    pub fn measures_around(&self, rule: &str) -> bool {
        let of_counters = self.run.keys().filter_map(|counter| match Availability::parse(counter)? {
            Availability::During { rule, .. } => Some(rule),
            Availability::Unavailable => None,
        });
        self.windows.iter().filter_map(WindowTable::fault).chain(of_counters).any(|fault| is_occurrence_of(rule, fault))
    }

    /// Whether the scenario declares that it cannot reach a probe.
    pub fn is_unreachable(&self, probe: &str) -> bool {
        self.unreachable.iter().any(|pattern| glob_matches(pattern, probe))
    }
}
