//! Warnings: settings of a scenario that can have no effect.
//!
//! A warning must be true of every run, so it is given only if no sample of the scenario refutes it. The samples cover
//! all alternatives of all draws, and some seeds: `random(5, server)` is fine if some seeds have five servers.
//!
//! A bound on a counter that no sample has is found in the same way, but is an error.

mod counters;
mod faults;
mod forever;
mod windows;

use std::collections::BTreeMap;
use std::ops::Range;

use seedbed_core::base::Phase;
use seedbed_core::base::collections::Set;
use seedbed_core::fault::Fault;
use toml::Spanned;

use super::action::What;
use super::bounds::Bounds;
use super::budget::Nodes;
use super::entries::phase;
use super::error::{Diagnostic, suggest};
use super::known::setting;
use super::locate::{Item, Places, key_at, value_at};
use super::plan::Plan;
use super::target::Targets;
use crate::document::{Table, Value};
use crate::system::{Description, Instance};

/// The warnings of one scenario, accumulated over samples.
pub(super) struct Warnings<'a> {
    tree: &'a Table,
    places: &'a Places<'a>,
    verdicts: BTreeMap<Topic, Verdict>,
    /// The phases that the system suggests a workload for.
    suggested: Set<Phase>,
    frozen: bool,
}

/// Identifies a possible warning across samples, whose texts may differ: its span, and a name for its kind.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Topic {
    start: usize,
    end: usize,
    kind: &'static str,
}

/// What the samples so far say about a topic.
enum Verdict {
    /// All of them deserve a warning. This is the one of the first sample.
    Warn(Box<Diagnostic>),
    /// At least one of them is fine.
    Refuted,
}

/// The linter of one sample.
struct Linter<'w, 'a> {
    warnings: &'w mut Warnings<'a>,
    plan: &'w Plan,
    description: &'w Description,
    cluster: Nodes,
}

impl<'a> Warnings<'a> {
    pub(super) fn new(tree: &'a Table, places: &'a Places<'a>) -> Warnings<'a> {
        Warnings { tree, places, verdicts: BTreeMap::new(), suggested: Set::new(), frozen: false }
    }

    /// Lints one sample of the scenario.
    pub(super) fn lint(&mut self, plan: &Plan, description: &Description, instance: &dyn Instance) {
        // A frozen file records a run, and gets no warnings.
        self.frozen |= plan.frozen().is_some();
        self.suggested.extend(description.suggested.iter().map(|suggested| suggested.phase));

        let cluster = Nodes::new(plan, description, instance);
        let mut linter = Linter { warnings: self, plan, description, cluster };
        linter.lint_workloads();
        linter.lint_failpoints();
        linter.lint_links_of_clients();
        linter.lint_links_between_zones();
        linter.lint_keys_for_programs();
        linter.lint_known(instance);
        linter.check_counters();
        linter.check_windows();
        linter.check_situations();
        linter.check_load();
        for rule in &plan.faults {
            linter.lint_rule(rule);
        }
        linter.lint_expectations("run", &plan.expect.run);
        linter.lint_expectations("sweep", &plan.expect.sweep);
    }

    /// All warnings, and the errors in the names of counters.
    pub(super) fn all(mut self) -> Vec<Diagnostic> {
        if self.frozen {
            return Vec::new();
        }
        self.lint_never_enabled();
        self.unrefuted().cloned().collect()
    }

    /// Whether the samples so far leave nothing that a further sample could refute.
    pub(super) fn is_empty(&self) -> bool {
        self.frozen || self.unrefuted().next().is_none()
    }

    fn unrefuted(&self) -> impl Iterator<Item = &Diagnostic> {
        // A swarm has the same rules for all systems, and some of them are idle in most.
        let generated = self.tree.get("swarm").map(Spanned::span);
        self.verdicts.values().filter_map(move |verdict| match verdict {
            Verdict::Warn(warning) if warning.span != generated => Some(&**warning),
            _ => None,
        })
    }

    /// Records a warning of this sample, or refutes the warning with `None`.
    fn record(&mut self, place: Range<usize>, kind: &'static str, warning: Option<Diagnostic>) {
        let topic = Topic { start: place.start, end: place.end, kind };
        if let Some(warning) = warning {
            self.verdicts.entry(topic).or_insert_with(|| Verdict::Warn(Box::new(warning.at(place))));
        } else {
            self.verdicts.insert(topic, Verdict::Refuted);
        }
    }

    /// The entries of a list.
    fn entries(&self, list: &str) -> impl Iterator<Item = &'a Table> + use<'a> {
        let entries = self.tree.get(list).and_then(|list| list.get_ref().as_array()).unwrap_or_default();
        entries.iter().filter_map(|entry| entry.get_ref().as_table())
    }

    /// Warns of entries that no seed enables, which appear in no sample.
    fn lint_never_enabled(&mut self) {
        for list in ["fault", "workload"] {
            for entry in self.entries(list) {
                // A disabled entry is the way to turn off a suggested workload.
                if list == "workload" && phase(entry).is_some_and(|phase| self.suggested.contains(&phase)) {
                    continue;
                }
                let Some(enabled) = entry.get("enabled") else { continue };
                let chance = enabled.get_ref().get("chance").map(Spanned::get_ref);
                let never =
                    enabled.get_ref().as_bool() == Some(false) || chance.and_then(Value::as_number) == Some(0.0);
                let warning = Diagnostic::warning(format!("this {list} is never enabled"))
                    .label("no seed enables it")
                    .help("remove it, or give it a chance: enabled = { chance = 0.5 }");
                self.record(enabled.span(), "enabled", never.then_some(warning));
            }
        }
    }
}

impl Linter<'_, '_> {
    /// Warns if `failpoints` is set and the code has no failpoints.
    fn lint_failpoints(&mut self) {
        if !self.plan.run.failpoints || self.description.has_failpoints_in_programs {
            return;
        }
        let Some(place) = key_at(self.warnings.tree, &["run", "failpoints"]) else {
            return;
        };
        let warning = Diagnostic::warning("there are no failpoints to enable")
            .label(format!("`{}` and the libraries that it uses have no `buggify!`", self.description.name))
            .help("remove the key, or add failpoints to the code, as in: if buggify!(\"NAME.late-reply\") { .. }");
        self.warnings.record(place, "failpoints", self.description.failpoints.is_empty().then_some(warning));
    }

    fn lint_links_of_clients(&mut self) {
        let Some(place) = key_at(self.warnings.tree, &["network", "clients"]) else { return };
        let has_none = self.cluster.clients().next().is_none();
        self.warn_if(place, "clients", has_none, || {
            Diagnostic::warning("no link has these settings").label("the system has no clients").help("remove them")
        });
    }

    fn lint_links_between_zones(&mut self) {
        let Some(place) = key_at(self.warnings.tree, &["network", "cross_zone_latency"]) else { return };
        self.warn_if(place, "zones", self.cluster.roster.zones().len() < 2, || {
            Diagnostic::warning("no link has this latency")
                .label("all nodes are in one zone")
                .help("raise `zones` in [run], or add nodes to the system")
        });
    }

    /// Warns of the keys that only concern programs, if the system has none.
    fn lint_keys_for_programs(&mut self) {
        let run = &self.plan.run;
        let keys = [
            ("breakpoints", run.breakpoints > 0.0),
            ("memory_breakpoints", run.memory_breakpoints > 0.0),
            ("stall", run.stall.nanos() > 0),
            ("preemptions", run.preemptions.is_some()),
            ("spin_loops", !run.spin_loops.is_empty()),
        ];
        let name = &self.description.name;
        let is_native = self.description.executables.is_empty();
        for (key, _) in keys.into_iter().filter(|(_, is_set)| *is_set) {
            let Some(place) = key_at(self.warnings.tree, &["run", key]) else { continue };
            self.warn_if(place, "programs", is_native, || {
                Diagnostic::warning(format!("`{key}` has no effect"))
                    .label(format!("`{name}` declares no executable, and only programs have threads"))
                    .help("remove the key")
            });
        }
    }

    /// Warns of the conditions of known failures that name nothing.
    fn lint_known(&mut self, instance: &dyn Instance) {
        let plan = self.plan;
        let places = self.warnings.places;
        let Some(list) = value_at(self.warnings.tree, &["expect", "known"]).map(Spanned::span) else { return };
        let place = |key: &str| places.first_from(list.start, Item::Key(key)).unwrap_or(list.clone());
        let settings = plan.settings(instance);
        for known in &plan.expect.known {
            for path in known.with.keys() {
                self.warn_if(place(path), "with", setting(&settings, path).is_none(), || {
                    Diagnostic::warning(format!("there is no setting `{path}`"))
                        .label("this entry never applies")
                        .help("write a key of [system], [run], [network] or [disk] in quotes, as in \"disk.model\"")
                });
            }
        }
    }

    /// Records a warning of this kind at `place` if it `applies` to this sample, and refutes it otherwise.
    fn warn_if(
        &mut self,
        place: Range<usize>,
        kind: &'static str,
        applies: bool,
        warning: impl FnOnce() -> Diagnostic,
    ) {
        self.warnings.record(place, kind, applies.then(warning));
    }

    fn lint_workloads(&mut self) {
        let plan = self.plan;
        let has_load = plan.workloads.iter().any(|workload| workload.phase == Phase::Main);
        let place = key_at(self.warnings.tree, &["system", "name"]).unwrap_or_else(|| plan.system.span());
        let known = &self.description.workloads;
        self.warn_if(place, "main", !has_load, || {
            Diagnostic::warning("no workload runs in the main phase")
                .label("the system has no load while faults are injected")
                .help(suggest("", "add a [[workload]]; available workloads", known.iter().map(String::as_str)))
        });

        for workload in &plan.workloads {
            let Some(on) = &workload.on else { continue };
            let applies = !self.cluster.clients().any(|node| on.get_ref().names(node));
            let help = suggest("", "clients", self.cluster.clients().map(|node| node.name.as_str()));
            self.warn_if(on.span(), "on", applies, || {
                Diagnostic::warning("the workload never runs").label("none of these is a client").help(help)
            });
        }
    }

    fn lint_expectations(&mut self, table: &str, expected: &BTreeMap<String, Bounds>) {
        let plan = self.plan;
        let actions = || plan.faults.iter().flat_map(|rule| rule.what.get_ref().all());
        for (name, bounds) in expected {
            let Some(place) = key_at(self.warnings.tree, &["expect", table, name]) else { continue };
            self.warn_if(place.clone(), "bounds", bounds.always_hold(), || {
                Diagnostic::warning(format!("`{name}` is expected any number of times"))
                    .label("this expectation always holds")
                    .help(format!("set a bound: {name} = 10, or {{ max = 3 }}, or {{ max = 0 }} to forbid it"))
            });

            let is_fault = Fault::<Targets>::NAMES.contains(&name.as_str());
            let applies = is_fault && actions().all(|what| !injects(what, name));
            self.warn_if(place, "absent", applies, || {
                Diagnostic::warning(format!("this scenario has no `{name}` fault"))
                    .label("the count is always 0, so the expectation is trivial or never met")
                    .help(format!("add a [[fault]] with do = {{ {name} = .. }}, or change the expectation"))
            });
        }
    }
}

/// Whether this is a fault of that name, or a nemesis that injects such faults.
fn injects(what: &What, name: &str) -> bool {
    match what {
        What::Fault(fault) => fault.name() == name,
        What::Nemesis(nemesis) => nemesis.fault_name() == name,
    }
}
