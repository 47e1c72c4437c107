//! The warnings about `[[fault]]` rules that can have no effect in the cluster of a sample.
//!
//! A parameter `within` is the span of the fault in question, inside of which a warning looks for its exact place.
//!
//! A *sample* is the scenario with one choice for each draw. A warning is shown only if it applies to all samples, so
//! `warn_if` is called even if its condition is false, which refutes the warning. Its second argument, such as
//! `"weight"`, only tells apart the warnings at one place.

use std::ops::Range;

use seedbed_core::api::net::LinkPatch;
use seedbed_core::base::Phase;
use seedbed_core::base::collections::Set;
use seedbed_core::base::data::Data;
use seedbed_core::fault::{DirectoryWipe, Fault, Nemesis};
use toml::Spanned;

use super::Linter;
use crate::scenario::action::{Action, What};
use crate::scenario::conditions::values::unwrapped;
use crate::scenario::error::{Diagnostic, suggest_closest};
use crate::scenario::fault_rule::{Every, FaultRule};
use crate::scenario::locate::{Item, element_around, table_at, value_at};
use crate::scenario::target::{Count, Target, Targets};
use crate::scenario::when::{Trigger, When};

impl Linter<'_, '_> {
    pub(super) fn lint_rule(&mut self, rule: &FaultRule) {
        let tree = self.warnings.tree;
        let span = rule.what.span();
        let alternatives = rule.what.get_ref().all();
        if rule.lasts.is_some() && !alternatives.is_empty() {
            self.lint_duration(&alternatives, span.clone());
        }

        // The plan has no spans for the alternatives of a `one_of`, but the tree of the file does.
        let written = table_at(tree, &span).and_then(|table| table.get("one_of")?.get_ref().as_array());
        for (index, what) in alternatives.iter().enumerate() {
            let within = written.and_then(|written| written.get(index)).map_or(span.clone(), Spanned::span);
            if let Action::OneOf(choices) = rule.what.get_ref() {
                self.warn_if(within.clone(), "weight", choices[index].weight == 0, || {
                    Diagnostic::warning("this alternative is never drawn")
                        .label("its weight is zero")
                        .help("remove it, or give it a weight above zero")
                });
            }
            for target in what.targets().into_iter().flat_map(|targets| &targets.0) {
                self.lint_target(target, &within);
            }
            if let What::Fault(fault) = what {
                self.lint_forever(fault, rule.lasts == Some(Every::Forever), &within);
            }
            match what {
                What::Fault(fault) => self.lint_fault(fault, &within),
                What::Nemesis(nemesis) => self.lint_nemesis(nemesis, &within),
            }
        }

        for Trigger { when, span, .. } in rule.triggers() {
            self.lint_when(when, &span);
        }
    }

    /// Warns of a `for` if none of the rule's alternatives has a duration. `action` is the span of its `do`.
    fn lint_duration(&mut self, alternatives: &[&What], action: Range<usize>) {
        let entries = self.warnings.tree.get("fault").and_then(|list| list.get_ref().as_array()).unwrap_or_default();
        let entry = element_around(entries, &action).map(Spanned::get_ref);
        let entry = entry.filter(|entry| entry.get("do").is_some_and(|value| value.span() == action));
        let place = entry.and_then(|entry| entry.get("for")).map_or(action, Spanned::span);
        let applies = alternatives.iter().all(|what| what.is_momentary());
        self.warn_if(place, "for", applies, || {
            Diagnostic::warning(format!("`for` has no effect on `{}`", alternatives[0].name()))
                .label("nothing is undone after this time")
                .help(match alternatives[0].name() {
                    "bit_rot" | "bad_sectors" => "remove it; the damage remains until the sector is written again",
                    "snapshot_disk" => "remove it; a snapshot is kept until the next one",
                    "reconfigure" => "remove it, or set `temporary = true` in the fault",
                    "errno" | "reset" => "remove it, and repeat the fault with `times` or `every`",
                    "message" => "remove it, or use `delay`, which holds the message back for this time",
                    _ => "remove it, or use `crash`, which keeps the nodes down for this time",
                })
        });
    }

    fn lint_fault(&mut self, fault: &Fault<Targets>, within: &Range<usize>) {
        match fault {
            Fault::Crash(targets)
            | Fault::Kill(targets)
            | Fault::Terminate(targets)
            | Fault::Readdress(targets)
            | Fault::Wipe(targets)
            | Fault::WipeDirectory(DirectoryWipe { nodes: targets, .. })
            | Fault::AbortJournal(targets) => {
                self.lint_budget(fault.name(), targets, within);
                self.lint_client_loss(fault.name(), targets, within);
            }
            Fault::SnapshotDisk(targets) => self.lint_counterpart(fault, "restore_disk", targets, within),
            Fault::RestoreDisk(targets) => {
                self.lint_counterpart(fault, "snapshot_disk", targets, within);
                self.lint_budget(fault.name(), targets, within);
                self.lint_client_loss(fault.name(), targets, within);
            }
            Fault::CrashRestart(targets)
            | Fault::KillProcess { nodes: targets, .. }
            | Fault::Reconfigure { nodes: targets, .. } => {
                self.lint_client_loss(fault.name(), targets, within);
            }
            Fault::OneWay { from, to }
            | Fault::Clog { from, to }
            | Fault::Link { from, to, .. }
            | Fault::Reset { from, to }
            | Fault::Forget { from, to } => self.lint_link(fault, from, to, within),
            Fault::Disk { set, .. } => {
                self.warn_if(within.clone(), "set", self.plan.disk.patched(set) == self.plan.disk, || {
                    Diagnostic::warning("`disk` changes nothing")
                        .label("[disk] has the same settings")
                        .help("set a property that differs, for example: set = { sync_error = 0.1 }")
                });
            }
            Fault::DiskFull { free, .. } => {
                let capacity = self.plan.disk.capacity;
                self.warn_if(within.clone(), "free", free.bytes() >= capacity.bytes(), || {
                    Diagnostic::warning("the `disk_full` changes nothing")
                        .label(format!("the disk's capacity is only {capacity}"))
                        .help("set `free` to less than `capacity` in [disk]")
                });
            }
            Fault::Partition { groups, .. } => self.lint_partition(groups, within),
            Fault::Ring(targets) => self.lint_min_nodes("ring", targets, 3, within),
            _ => {}
        }
    }

    /// Warns of a fault that needs one of the kind `other` on the same node, if no rule can inject that.
    fn lint_counterpart(&mut self, fault: &Fault<Targets>, other: &str, targets: &Targets, within: &Range<usize>) {
        let own = self.cluster.fixed(targets);
        let may_overlap = |theirs: &Targets| match (&own, self.cluster.fixed(theirs)) {
            (Some(own), Some(theirs)) => own.intersection(&theirs).next().is_some(),
            _ => true,
        };
        let all = self.plan.faults.iter().flat_map(|rule| rule.what.get_ref().all());
        let exists = all.filter(|what| what.name() == other).flat_map(What::targets).any(may_overlap);
        self.warn_if(within.clone(), "counterpart", !exists, || {
            Diagnostic::warning(format!("the `{}` has no effect", fault.name()))
                .label(format!("expected a `{other}` of the same nodes, found none"))
                .help("copy a disk with `snapshot_disk` in one [[fault]], and use `restore_disk` in a later one")
        });
    }

    fn lint_link(&mut self, fault: &Fault<Targets>, from: &Targets, to: &Targets, within: &Range<usize>) {
        let is_loopback = match (self.cluster.fixed(from), self.cluster.fixed(to)) {
            (Some(from), Some(to)) => from.len() == 1 && from == to,
            _ => false,
        };
        if let Fault::Link { set, .. } = fault {
            self.warn_if(within.clone(), "set", *set == LinkPatch::default(), || {
                Diagnostic::warning("`link` changes nothing")
                    .label("the links do not change")
                    .help("set a property, for example: set = { loss = 0.3 }")
            });
        }
        self.warn_if(within.clone(), "link", is_loopback, || {
            Diagnostic::warning(format!("`{}` from a node to itself", fault.name()))
                .label("there is no such link")
                .help("name two different nodes")
        });
    }

    fn lint_nemesis(&mut self, nemesis: &Nemesis<Targets>, within: &Range<usize>) {
        match nemesis {
            Nemesis::Halves(targets) => self.lint_min_nodes("halves", targets, 2, within),
            Nemesis::Bridge(targets) => self.lint_min_nodes("bridge", targets, 3, within),
            Nemesis::CrashLoop { nodes, rolling: false, .. } => {
                self.lint_budget(nemesis.name(), nodes, within);
                self.lint_client_loss(nemesis.name(), nodes, within);
            }
            Nemesis::CrashLoop { nodes, rolling: true, .. } => {
                self.lint_rolling_crash_loop(nodes, within);
                self.lint_client_loss(nemesis.name(), nodes, within);
            }
            Nemesis::Swizzle(_) => {}
        }
    }

    /// Warns of a fault that takes clients down along with servers, and so ends their workloads.
    fn lint_client_loss(&mut self, name: &str, targets: &Targets, within: &Range<usize>) {
        let hit = self.cluster.collateral_clients(targets);
        let all = self.cluster.clients().count();
        let stays_down = self.plan.workloads.iter().any(|workload| workload.phase == Phase::Main && !workload.restart);
        let applies = hit > 0 && stays_down;
        self.warn_if(within.clone(), "clients", applies, || {
            let title =
                format!("a `{name}` takes up to {hit} of {all} clients down, and their workloads do not restart");
            let help = "exclude the clients, as in \"random(zone) & server\" or \"*-1 & !client\", or set \
                        `restart = true` in [[workload]]";
            Diagnostic::warning(title).label("each lost client reduces the load").help(help)
        });
    }

    /// Warns of a rolling `crash_loop` if the budget allows none of its nodes to be down.
    fn lint_rolling_crash_loop(&mut self, targets: &Targets, within: &Range<usize>) {
        let why = self.cluster.refusal_of_each(targets);
        self.warn_if(within.clone(), "budget", why.is_some(), || {
            Diagnostic::warning("the rolling `crash_loop` never happens: the fault budget does not allow it")
                .label(why.unwrap_or_default())
                .help("raise `max_down` in [run], or add nodes to the system")
        });
    }

    /// Warns of a partition that needs more nodes than it is given.
    fn lint_min_nodes(&mut self, name: &str, targets: &Targets, least: usize, within: &Range<usize>) {
        let Some(have) = self.cluster.most(targets) else { return };
        self.warn_if(within.clone(), "enough", have < least, || {
            Diagnostic::warning(format!("`{name}` needs {least} nodes, but there are {have}"))
                .label("it never happens")
                .help("name more nodes, or add nodes to the system")
        });
    }

    /// Warns of a target that matches too few nodes.
    fn lint_target(&mut self, target: &Target, within: &Range<usize>) {
        let place = self.warnings.places.of_target(target, within);
        let base = target.base();
        let Some(pool) = self.cluster.nodes_of(base) else { return };
        self.warn_if(place.clone(), "nobody", pool.is_empty(), || {
            Diagnostic::warning(format!("`{target}` matches no node"))
                .label("the cluster has no such node")
                .help("add such nodes to the system, or name others")
        });

        let Target::Random { count, .. } = target else { return };
        let have = pool.len();
        let (applies, title) = match count {
            Count::Nodes(wanted) => {
                ((have as u64) < *wanted, format!("`{target}` asks for {wanted} nodes, but there are {have}"))
            }
            Count::Minority => (have < 3, format!("`{target}` matches no node: a minority of {have} is empty")),
            Count::Majority => (false, String::new()),
        };
        self.warn_if(place, "random", applies && have > 0, || {
            Diagnostic::warning(title)
                .label(format!("`{base}` has {have}"))
                .help("ask for fewer nodes, or add nodes to the system")
        });
    }

    /// Warns of a crash that the fault budget never allows.
    fn lint_budget(&mut self, name: &str, targets: &Targets, within: &Range<usize>) {
        let Some(target) = targets.0.first() else { return };
        let place = self.warnings.places.of_target(target, within);
        let why = self.cluster.refusal(targets);
        self.warn_if(place, "budget", why.is_some(), || {
            Diagnostic::warning(format!("the `{name}` never happens: the fault budget does not allow it"))
                .label(why.unwrap_or_default())
                .help("raise `max_down` in [run], add nodes to the system, or target fewer nodes")
        });
    }

    /// Warns of a side of a partition whose nodes are all on earlier sides.
    fn lint_partition(&mut self, groups: &[Targets], within: &Range<usize>) {
        // The nodes on the earlier sides, and their targets as text, since a selector has no nodes before the run.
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
            let applies = !group.0.is_empty() && group.0.iter().all(is_taken);

            let table = table_at(self.warnings.tree, within);
            let written = table.and_then(|table| value_at(table, &["partition", "groups", &index.to_string()]));
            let place = written.map_or(within.clone(), Spanned::span);

            for target in &group.0 {
                names.insert(target.to_string());
                taken.extend(self.cluster.nodes_of(target).unwrap_or_default());
            }
            self.warn_if(place, "group", applies, || {
                Diagnostic::warning("a side of the partition is empty")
                    .label("earlier groups contain all of these nodes")
                    .help("a node belongs to the first group that names it")
            });
        }
    }

    /// Warns of a trigger whose `node` or `where` can never match.
    fn lint_when(&mut self, when: &When, span: &Range<usize>) {
        if let Some(node) = &when.node
            && let Some(nodes) = self.cluster.fixed(node)
        {
            let place = node.0.first().map_or(span.clone(), |first| self.warnings.places.of_target(first, span));
            let invokes = nodes.iter().any(|node| self.cluster.is_client(*node));
            self.warn_if(place, "node", (when.op.is_some() || when.reply.is_some()) && !invokes, || {
                Diagnostic::warning("the trigger never fires")
                    .label("none of these is a client")
                    .help("only clients invoke operations")
            });
        }

        let events = &self.description.events;
        let Some(event) = events.iter().find(|event| Some(&event.name) == when.event.as_ref()) else { return };
        for (field, condition) in when.fields.iter() {
            let wanted = &condition.written;
            let place = self.warnings.places.of_item(Item::Key(field), span);
            if let Some(name) = wanted.as_str().filter(|name| *name != "None")
                && event.samples_of(field).values.iter().any(|(_, value)| matches!(unwrapped(value), Data::Node(_)))
            {
                let names = || self.cluster.names();
                let known = names().any(|known| known == name);
                let help = suggest_closest(name, "nodes", names(), "nodes are named GROUP-0, GROUP-1 and so on");
                self.warn_if(place, "where", !known, || {
                    Diagnostic::warning(format!("`{field}` is never {wanted}"))
                        .label("no node of this scenario has that name")
                        .help(help)
                });
            }
        }
    }
}
