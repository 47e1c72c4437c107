//! Warnings: settings of a scenario that can have no effect.
//!
//! A warning must be true of every run, so it is given only if no sample of the scenario refutes it. The samples cover
//! all alternatives of all draws, and some seeds: `random(5, server)` is fine if some seeds have five servers.

use std::ops::Range;

use seedbed_core::api::event::EVENTS;
use seedbed_core::api::net::LinkPatch;
use seedbed_core::api::probe::{PROBES, ProbeKind};
use seedbed_core::base::collections::{Map, Set};
use seedbed_core::base::{Phase, glob_matches};
use seedbed_core::fault::{Fault, Nemesis};
use toml::Spanned;

use super::bounds::Bounds;
use super::budget::Nodes;
use super::counters::{Availability, counted, counted_as};
use super::entries::phase;
use super::error::{Diagnostic, suggest};
use super::fields::FieldType;
use super::known::setting;
use super::locate::{Item, Places, key_at, table_at, value_at};
use super::plan::{Action, DECLARED, FaultRule, Plan, What};
use super::target::{Count, Target, Targets};
use super::when::When;
use crate::document::{Table, Value};
use crate::system::{Description, Instance};

/// The warnings of one scenario, accumulated over samples.
pub(super) struct Warnings<'a> {
    tree: &'a Table,
    places: &'a Places<'a>,
    /// The warning for each span and topic; `None` if a sample has refuted it.
    found: Map<(usize, usize, &'static str), Option<Diagnostic>>,
    /// The phases that the system suggests a workload for.
    suggested: Set<Phase>,
    frozen: bool,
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
        Warnings { tree, places, found: Map::new(), suggested: Set::new(), frozen: false }
    }

    /// Lints one sample of the scenario.
    pub(super) fn lint(&mut self, plan: &Plan, description: &Description, instance: &dyn Instance) {
        // A frozen file records a run, and gets no warnings.
        self.frozen |= plan.frozen().is_some();
        self.suggested.extend(description.suggested.iter().map(|suggested| suggested.phase));
        let cluster = Nodes::new(plan, description, instance);
        let mut lint = Linter { warnings: self, plan, description, cluster };
        lint.workloads();
        lint.failpoints();
        lint.links_of_clients();
        lint.breakpoints();
        lint.known(instance);
        for rule in &plan.faults {
            lint.rule(rule);
        }
        lint.expectations("run", &plan.expect.run);
        lint.expectations("sweep", &plan.expect.sweep);
    }

    /// All warnings.
    pub(super) fn all(mut self) -> Vec<Diagnostic> {
        if self.frozen {
            return Vec::new();
        }
        self.never_enabled();
        // A swarm has the same rules for all systems, and some of them are idle in most.
        let generated = self.tree.get("swarm").map(Spanned::span);
        self.found.into_values().flatten().filter(|warning| warning.span != generated).collect()
    }

    /// Records a warning of this sample, or refutes the warning with `None`.
    fn note(&mut self, place: Range<usize>, about: &'static str, bad: Option<Diagnostic>) {
        let warning = bad.map(|warning| warning.at(place.clone()));
        let found = self.found.entry((place.start, place.end, about)).or_insert_with(|| warning.clone());
        if warning.is_none() {
            *found = None;
        }
    }

    /// The entries of a list.
    fn entries(&self, list: &str) -> impl Iterator<Item = &'a Table> + use<'a> {
        let entries = self.tree.get(list).and_then(|list| list.get_ref().as_array()).unwrap_or_default();
        entries.iter().filter_map(|entry| entry.get_ref().as_table())
    }

    /// Warns of entries that no seed enables, which appear in no sample.
    fn never_enabled(&mut self) {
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
                self.note(enabled.span(), "enabled", never.then_some(warning));
            }
        }
    }
}

impl Linter<'_, '_> {
    /// Warns if `failpoints` is set and the code has no failpoints.
    fn failpoints(&mut self) {
        let Some(place) = key_at(self.warnings.tree, &["run", "failpoints"]).filter(|_| self.plan.run.failpoints)
        else {
            return;
        };
        let warning = Diagnostic::warning("there are no failpoints to enable")
            .label(format!("`{}` and the libraries that it uses have no `buggify!`", self.description.name))
            .help("remove the key, or add failpoints to the code, as in: if buggify!(\"NAME.late-reply\") { .. }");
        self.warnings.note(place, "failpoints", self.description.failpoints.is_empty().then_some(warning));
    }

    fn links_of_clients(&mut self) {
        let Some(place) = key_at(self.warnings.tree, &["network", "clients"]) else { return };
        let has_none = self.cluster.clients().next().is_none();
        self.note(place, "clients", has_none, || {
            Diagnostic::warning("no link has these settings").label("the system has no clients").help("remove them")
        });
    }

    /// Warns of the keys that only concern programs, if the system has none.
    fn breakpoints(&mut self) {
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
            self.note(place, "programs", is_native, || {
                Diagnostic::warning(format!("`{key}` has no effect"))
                    .label(format!("`{name}` declares no executable, and only programs have threads"))
                    .help("remove the key")
            });
        }
    }

    /// Warns of the conditions of known failures that name nothing.
    fn known(&mut self, instance: &dyn Instance) {
        let plan = self.plan;
        let places = self.warnings.places;
        let Some(list) = value_at(self.warnings.tree, &["expect", "known"]).map(Spanned::span) else { return };
        let place = |key: &str| places.first_from(list.start, Item::Key(key)).unwrap_or(list.clone());
        let counters = self.counters();
        let settings = plan.settings(instance);
        for known in &plan.expect.known {
            for name in known.needs.keys() {
                let is_counted = counters.contains(name) || EVENTS.iter().any(|event| event.name == name);
                self.note(place(name), "needs", !is_counted, || {
                    Diagnostic::warning(format!("nothing counts `{name}`"))
                        .label("the count is always 0")
                        .help(suggest(name, "counters", counters.iter().map(String::as_str)))
                });
            }
            for path in known.with.keys() {
                self.note(place(path), "with", setting(&settings, path).is_none(), || {
                    Diagnostic::warning(format!("there is no setting `{path}`"))
                        .label("this entry never applies")
                        .help("write a key of [system], [run], [network] or [disk] in quotes, as in \"disk.model\"")
                });
            }
        }
    }

    /// The counters that every run of the scenario keeps.
    fn counters(&self) -> Vec<String> {
        let mut names = counted(&self.description.ops);
        names.extend(self.description.events.iter().map(|event| event.name.clone()));
        let rules = self.plan.faults.iter().filter(|rule| *rule.what.get_ref() != Action::Nothing);
        names.extend(rules.filter_map(|rule| counted_as(rule.name.as_ref()?.get_ref())));
        names
    }

    fn note(&mut self, place: Range<usize>, about: &'static str, bad: bool, warning: impl FnOnce() -> Diagnostic) {
        self.warnings.note(place, about, bad.then(warning));
    }

    fn workloads(&mut self) {
        let plan = self.plan;
        let busy = plan.workloads.iter().any(|workload| workload.phase == Phase::Main);
        let place = key_at(self.warnings.tree, &["system", "name"]).unwrap_or_else(|| plan.system.span());
        let known = &self.description.workloads;
        self.note(place, "main", !busy, || {
            Diagnostic::warning("no workload runs in the main phase")
                .label("the system has no load while faults are injected")
                .help(suggest("", "add a [[workload]]; available workloads", known.iter().map(String::as_str)))
        });
        for workload in &plan.workloads {
            let Some(on) = &workload.on else { continue };
            let bad = !self.cluster.clients().any(|node| on.get_ref().names(node));
            let help = suggest("", "clients", self.cluster.clients().map(|node| node.name.as_str()));
            self.note(on.span(), "on", bad, || {
                Diagnostic::warning("the workload never runs").label("none of these is a client").help(help)
            });
        }
    }

    fn rule(&mut self, rule: &FaultRule) {
        let tree = self.warnings.tree;
        let what = rule.what.span();
        let all = rule.what.get_ref().all();
        if rule.lasts.is_some() && !all.is_empty() {
            let mut entries = self.warnings.entries("fault");
            let entry = entries.find(|entry| entry.get("do").is_some_and(|action| action.span() == what));
            let place = entry.and_then(|entry| entry.get("for")).map_or(what.clone(), Spanned::span);
            let bad = all.iter().all(|what| what.is_momentary());
            self.note(place, "for", bad, || {
                Diagnostic::warning(format!("`for` has no effect on `{}`", all[0].name()))
                    .label("nothing is undone after this time")
                    .help(match all[0].name() {
                        "bit_rot" | "bad_sectors" => "remove it; the damage remains until the sector is written again",
                        "reconfigure" => "remove it, or set `temporary = true` in the fault",
                        "errno" | "reset" => "remove it, and repeat the fault with `times` or `every`",
                        "message" => "remove it, or use `delay`, which holds the message back for this time",
                        _ => "remove it, or use `crash`, which keeps the nodes down for this time",
                    })
            });
        }
        let choices = table_at(tree, &what).and_then(|table| table.get("one_of")?.get_ref().as_array());
        for (index, what) in all.iter().enumerate() {
            let within = choices.and_then(|choices| choices.get(index)).map_or(rule.what.span(), Spanned::span);
            if let Action::OneOf(choices) = rule.what.get_ref() {
                self.note(within.clone(), "weight", choices[index].weight == 0, || {
                    Diagnostic::warning("this alternative is never drawn")
                        .label("its weight is zero")
                        .help("remove it, or give it a weight above zero")
                });
            }
            for target in what.targets().into_iter().flat_map(|targets| &targets.0) {
                self.target(target, &within);
            }
            match what {
                What::Fault(fault) => self.fault(fault, &within),
                What::Nemesis(nemesis) => self.nemesis(nemesis, &within),
            }
        }
        for (_, when, span) in rule.triggers() {
            self.when(when, &span);
        }
    }

    fn fault(&mut self, fault: &Fault<Targets>, within: &Range<usize>) {
        match fault {
            Fault::Crash(targets)
            | Fault::Kill(targets)
            | Fault::Terminate(targets)
            | Fault::Readdress(targets)
            | Fault::Wipe(targets)
            | Fault::AbortJournal(targets) => {
                self.budget(fault.name(), targets, within);
                self.client_loss(fault.name(), targets, within);
            }
            Fault::CrashRestart(targets)
            | Fault::KillProcess { nodes: targets, .. }
            | Fault::Reconfigure { nodes: targets, .. } => {
                self.client_loss(fault.name(), targets, within);
            }
            Fault::OneWay { from, to }
            | Fault::Clog { from, to }
            | Fault::Link { from, to, .. }
            | Fault::Reset { from, to } => {
                let same = match (self.cluster.fixed(from), self.cluster.fixed(to)) {
                    (Some(from), Some(to)) => from.len() == 1 && from == to,
                    _ => false,
                };
                if let Fault::Link { set, .. } = fault {
                    self.note(within.clone(), "set", *set == LinkPatch::default(), || {
                        Diagnostic::warning("`link` changes nothing")
                            .label("the links do not change")
                            .help("set a property, for example: set = { loss = 0.3 }")
                    });
                }
                self.note(within.clone(), "link", same, || {
                    Diagnostic::warning(format!("`{}` from a node to itself", fault.name()))
                        .label("there is no such link")
                        .help("name two different nodes")
                });
            }
            Fault::Disk { set, .. } => {
                self.note(within.clone(), "set", self.plan.disk.patched(set) == self.plan.disk, || {
                    Diagnostic::warning("`disk` changes nothing")
                        .label("[disk] has the same settings")
                        .help("set a property that differs, for example: set = { sync_error = 0.1 }")
                });
            }
            Fault::DiskFull { free, .. } => {
                let capacity = self.plan.disk.capacity;
                self.note(within.clone(), "free", free.bytes() >= capacity.bytes(), || {
                    Diagnostic::warning("the `disk_full` changes nothing")
                        .label(format!("the disk's capacity is only {capacity}"))
                        .help("set `free` to less than `capacity` in [disk]")
                });
            }
            Fault::Partition { groups, .. } => self.partition(groups, within),
            Fault::Ring(targets) => self.min_nodes("ring", targets, 3, within),
            _ => {}
        }
    }

    fn nemesis(&mut self, nemesis: &Nemesis<Targets>, within: &Range<usize>) {
        match nemesis {
            Nemesis::Halves(targets) => self.min_nodes("halves", targets, 2, within),
            Nemesis::Bridge(targets) => self.min_nodes("bridge", targets, 3, within),
            Nemesis::CrashLoop { nodes, rolling: false, .. } => {
                self.budget(nemesis.name(), nodes, within);
                self.client_loss(nemesis.name(), nodes, within);
            }
            Nemesis::CrashLoop { nodes, rolling: true, .. } => {
                self.rolling_crash_loop(nodes, within);
                self.client_loss(nemesis.name(), nodes, within);
            }
            Nemesis::Swizzle(_) => {}
        }
    }

    /// Warns of a fault that takes clients down along with servers, and so ends their workloads.
    fn client_loss(&mut self, name: &str, targets: &Targets, within: &Range<usize>) {
        let hit = self.cluster.collateral_clients(targets);
        let main = self.plan.workloads.iter().filter(|workload| workload.phase == Phase::Main);
        let mut ends = main.filter(|workload| !workload.restart);
        let all = self.cluster.clients().count();
        let bad = hit > 0 && ends.next().is_some();
        self.note(within.clone(), "clients", bad, || {
            Diagnostic::warning(format!(
                "a `{name}` takes up to {hit} of {all} clients down, and their workloads do not restart"
            ))
            .label("each lost client reduces the load")
            .help("exclude the clients, as in \"random(zone) & server\" or \"*-1 & !client\", or set `restart = true` in [[workload]]")
        });
    }

    /// Warns of a rolling `crash_loop` if the budget allows none of its nodes to be down.
    fn rolling_crash_loop(&mut self, targets: &Targets, within: &Range<usize>) {
        let why = self.cluster.refusal_of_each(targets);
        self.note(within.clone(), "budget", why.is_some(), || {
            Diagnostic::warning("the rolling `crash_loop` never happens: the fault budget does not allow it")
                .label(why.unwrap_or_default())
                .help("raise `max_down` in [run], or add nodes to the system")
        });
    }

    /// Warns of a partition that needs more nodes than it is given.
    fn min_nodes(&mut self, name: &str, targets: &Targets, least: usize, within: &Range<usize>) {
        let Some(have) = self.cluster.most(targets) else { return };
        self.note(within.clone(), "enough", have < least, || {
            Diagnostic::warning(format!("`{name}` needs {least} nodes, but there are {have}"))
                .label("it never happens")
                .help("name more nodes, or add nodes to the system")
        });
    }

    /// Warns of a target that matches too few nodes.
    fn target(&mut self, target: &Target, within: &Range<usize>) {
        let place = self.warnings.places.of_target(target, within);
        let base = target.base();
        let Some(pool) = self.cluster.nodes_of(base) else { return };
        self.note(place.clone(), "nobody", pool.is_empty(), || {
            Diagnostic::warning(format!("`{target}` matches no node"))
                .label("the cluster has no such node")
                .help("add such nodes to the system, or name others")
        });
        let Target::Random { count, .. } = target else { return };
        let have = pool.len();
        let (bad, title) = match count {
            Count::Nodes(wanted) => {
                ((have as u64) < *wanted, format!("`{target}` asks for {wanted} nodes, but there are {have}"))
            }
            Count::Minority => (have < 3, format!("`{target}` matches no node: a minority of {have} is empty")),
            Count::Majority => (false, String::new()),
        };
        self.note(place, "random", bad && have > 0, || {
            Diagnostic::warning(title)
                .label(format!("`{base}` has {have}"))
                .help("ask for fewer nodes, or add nodes to the system")
        });
    }

    /// Warns of a crash that the fault budget never allows.
    fn budget(&mut self, name: &str, targets: &Targets, within: &Range<usize>) {
        let Some(target) = targets.0.first() else { return };
        let place = self.warnings.places.of_target(target, within);
        let why = self.cluster.refusal(targets);
        self.note(place, "budget", why.is_some(), || {
            Diagnostic::warning(format!("the `{name}` never happens: the fault budget does not allow it"))
                .label(why.unwrap_or_default())
                .help("raise `max_down` in [run], add nodes to the system, or target fewer nodes")
        });
    }

    fn partition(&mut self, groups: &[Targets], within: &Range<usize>) {
        let mut taken = Set::new();
        let mut names = Set::new();
        for (index, group) in groups.iter().enumerate() {
            let all = self.cluster.len();
            let is_taken = |target: &Target| match (target, self.cluster.nodes_of(target)) {
                (Target::Rest, _) => taken.len() == all,
                (_, Some(nodes)) => !nodes.is_empty() && nodes.is_subset(&taken),
                (target @ Target::Name(_), None) => names.contains(&target.to_string()),
                _ => false,
            };
            let bad = !group.0.is_empty() && group.0.iter().all(is_taken);
            let written = table_at(self.warnings.tree, within)
                .and_then(|table| table.get("partition")?.get_ref().get("groups")?.get_ref().as_array()?.get(index));
            let place = written.map_or(within.clone(), Spanned::span);
            for target in &group.0 {
                names.insert(target.to_string());
                taken.extend(self.cluster.nodes_of(target).unwrap_or_default());
            }
            self.note(place, "group", bad, || {
                Diagnostic::warning("a side of the partition is empty")
                    .label("earlier groups contain all of these nodes")
                    .help("a node belongs to the first group that names it")
            });
        }
    }

    fn when(&mut self, when: &When, span: &Range<usize>) {
        if let Some(node) = &when.node
            && let Some(nodes) = self.cluster.fixed(node)
        {
            let place = node.0.first().map_or(span.clone(), |first| self.warnings.places.of_target(first, span));
            let invokes = nodes.iter().any(|node| self.cluster.is_client(*node));
            self.note(place, "node", (when.op.is_some() || when.reply.is_some()) && !invokes, || {
                Diagnostic::warning("the trigger never fires")
                    .label("none of these is a client")
                    .help("only clients invoke operations")
            });
        }
        let events = &self.description.events;
        let Some(event) = events.iter().find(|event| Some(&event.name) == when.event.as_ref()) else { return };
        for (field, wanted) in &when.fields {
            let place = self.warnings.places.of_item(Item::Key(field), span);
            if FieldType::of(event, field) == Some(FieldType::Node)
                && let Some(name) = wanted.as_str()
            {
                let names = || self.cluster.names();
                let known = names().any(|known| known == name);
                let help = suggest(name, "nodes", names());
                self.note(place, "where", !known, || {
                    Diagnostic::warning(format!("`{field}` is never {wanted}"))
                        .label("no node of this scenario has that name")
                        .help(help)
                });
            }
        }
    }

    fn expectations(&mut self, table: &str, expected: &std::collections::BTreeMap<String, Bounds>) {
        let plan = self.plan;
        let mut known = self.counters();
        known.push(DECLARED.to_owned());
        let probes = PROBES.iter().filter(|probe| matches!(probe.kind, ProbeKind::Sometimes | ProbeKind::Reachable));
        let actions = || plan.faults.iter().flat_map(|rule| rule.what.get_ref().all());
        for (name, bounds) in expected {
            let Some(place) = key_at(self.warnings.tree, &["expect", table, name]) else { continue };
            self.note(place.clone(), "bounds", bounds.always_hold(), || {
                Diagnostic::warning(format!("`{name}` is expected any number of times"))
                    .label("this expectation always holds")
                    .help(format!("set a bound: {name} = 10, or {{ max = 3 }}, or {{ max = 0 }} to forbid it"))
            });
            // An event that the system did not declare is counted too.
            let is_known = match Availability::parse(name) {
                None if self.description.may_have_probe(name) || probes.clone().any(|probe| probe.name == name) => true,
                Some(Availability::During { rule, clients }) => {
                    counted_as(rule).is_some_and(|rule| known.contains(&rule))
                        && self.cluster.roster.nodes.iter().any(|node| glob_matches(clients, &node.name))
                }
                _ => known.contains(name) || EVENTS.iter().any(|event| event.name == name),
            };
            self.note(place.clone(), "counted", !is_known, || {
                Diagnostic::warning(format!("nothing counts `{name}`"))
                    .label("the count is always 0, so the expectation is trivial or never met")
                    .help(suggest(name, "counters", known.iter().map(String::as_str)))
            });
            let is_fault = Fault::<Targets>::NAMES.contains(&name.as_str());
            let bad = is_fault && actions().all(|what| !injects(what, name));
            self.note(place, "absent", bad, || {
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
