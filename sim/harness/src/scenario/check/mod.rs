//! Checks the names in a plan against those that its system defines: nodes, roles, events, workloads and so on.
//!
//! Each unknown name becomes a diagnostic that suggests similar ones. This file checks the tables of a scenario, and
//! its submodules check the `triggers`, the `actions` and the `targets` of faults, and the `fields` that they read. The
//! checks that need no system are in [`rules`](super::rules).

mod actions;
mod fields;
mod shape;
mod targets;
mod triggers;

use std::ops::Range;

use seedbed_core::api::probe::{PROBES, ProbeKind};
use seedbed_core::base::collections::Set;
use seedbed_core::base::failure::{VACUOUS, is_of};
use seedbed_core::base::{Phase, glob_matches};
use seedbed_core::fault::Fault;
use toml::Table;

use self::targets::Resolution;
use super::action::What;
use super::error::{Diagnostic, ScenarioError, nearest, suggest, suggest_closest};
use super::locate::{Item, Places};
use super::max_down::MaxDown;
use super::parse::Scenario;
use super::plan::{CrashStatesTable, Panics, Plan, WorkloadTable};
use super::translate::diagnostic;
use super::when::Trigger;
use crate::system::{Description, Instance, NodeSpec, OPERATOR};

/// Compares the names in a plan with those of its system. `nodes` are the cluster's.
///
/// # Errors
///
/// All unknown names, with suggestions. Another seed may have a counter that this plan lacks, so counters are left to
/// [`super::examine()`].
pub(crate) fn check(
    scenario: &Scenario,
    plan: &Plan,
    description: &Description,
    nodes: &[NodeSpec],
) -> Result<(), ScenarioError> {
    let problems =
        Places::errors(scenario.draft().tree(), |places| unknown_names(places, plan, description, Some(nodes)));
    if problems.is_empty() { Ok(()) } else { Err(scenario.error(problems)) }
}

/// Reports all unknown names. If the nodes are unknown because the parameters are invalid, any `ROLE-NUMBER` counts as
/// a node.
pub(super) fn unknown_names(
    places: &Places<'_>,
    plan: &Plan,
    description: &Description,
    nodes: Option<&[NodeSpec]>,
) -> Vec<Diagnostic> {
    let zones = plan.run.zones;
    let mut names =
        NameChecker { places, description, nodes, zones, is_frozen: plan.frozen().is_some(), problems: Vec::new() };
    for workload in &plan.workloads {
        let known = &description.workloads;
        names.check_known("workload", "workloads", workload.name.get_ref(), known, workload.name.span());
        if let Some(on) = &workload.on {
            names.check_targets(on.get_ref(), Resolution::AtStart, &on.span());
        }
    }
    names.check_exclusions(&plan.workloads);

    for rule in &plan.faults {
        let within = rule.what.span();
        for what in rule.what.get_ref().all() {
            for targets in what.targets() {
                names.check_targets(targets, Resolution::WhenFired, &within);
            }
            names.check_fault(what, &within);
        }
        for Trigger { when, span, .. } in rule.triggers() {
            names.check_when(when, &span);
        }
        names.check_fields(rule, plan);
    }

    names.check_crash_states(plan);
    names.check_panics(plan.run.panics);
    // The nodes of a cluster test are known only when it calls for faults, which are checked then.
    if !description.marks_end_of_setup {
        names.check_max_down(&plan.run.max_down);
        for listed in &plan.listed {
            let problem = Diagnostic::error("`call` applies only to a cluster test").at(listed.call.span());
            names.report(problem.label(format!("`{}` is none", description.name)).help("remove this key"));
        }
    }
    for listed in plan.run.preemptions.iter().flatten() {
        names.check_preempted_node(&listed.on);
    }
    for clients in plan.expect.windows.iter().filter_map(|window| window.on.as_ref()) {
        let first_window = names.span_in_file(Item::Key("window"));
        names.check_targets(clients, Resolution::Measured, &(first_window.start..usize::MAX));
    }
    for pattern in &plan.expect.unreachable {
        names.check_probes(pattern);
    }
    for signature in plan.expect.known_signatures().iter().chain(&plan.expect.fails) {
        names.check_accepted_failure(signature);
    }
    names.problems
}

/// Checks the [preconditions](crate::system::manifest::Manifest::precondition) of a plan whose arguments are readable.
pub(crate) fn check_preconditions(
    scenario: &Scenario,
    plan: &Plan,
    instance: &dyn Instance,
    nodes: &[NodeSpec],
) -> Result<(), ScenarioError> {
    let problems = unmet_preconditions(plan, instance, nodes);
    if problems.is_empty() { Ok(()) } else { Err(scenario.error(problems)) }
}

/// Reports each workload and action whose precondition does not hold.
pub(super) fn unmet_preconditions(plan: &Plan, instance: &dyn Instance, nodes: &[NodeSpec]) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    let mut admit = |name: &str, clients, args: &Table, place| {
        if let Err(error) = instance.admits(name, clients, args) {
            problems.push(diagnostic(&error).at(place));
        }
    };
    let role = instance.client_role();
    for workload in &plan.workloads {
        let clients = nodes.iter().filter(|node| role.as_ref() == Some(&node.role) && workload.runs_on(node));
        admit(workload.name.get_ref(), clients.count(), &workload.given_args(), workload.name.span());
    }
    for rule in &plan.faults {
        for what in rule.what.get_ref().all() {
            if let What::Fault(Fault::Action { name, args, .. }) = what {
                // An action runs on a single operator.
                admit(name, 1, args, rule.what.span());
            }
        }
    }
    problems
}

/// The error for a trigger whose function is not among the `known` ones of a run.
pub(crate) fn unknown_function(name: &str, known: &[String]) -> Diagnostic {
    // A name often lacks its module or its type, which an edit distance would count as many errors.
    let last_word = |name: &str| name.rsplit(['.', ':']).next().unwrap_or(name).to_lowercase();
    let wanted = last_word(name);
    let is_similar = |known: &&str| {
        let word = last_word(known);
        word.contains(&wanted) || nearest(&wanted, &[&word]).is_some()
    };
    let similar = known.iter().map(String::as_str).filter(is_similar);
    let causes = "a function has no name if its executable is stripped, or if the compiler has inlined it";
    let names = suggest_closest(name, "similar functions", similar, "`nm --demangle` lists those of a file");
    Diagnostic::error(format!("unknown function `{name}`"))
        .label("no program or library of the run has it")
        .help(format!("{names}\n{causes}"))
}

/// Collects the diagnostics for the unknown names of one plan.
struct NameChecker<'a> {
    places: &'a Places<'a>,
    description: &'a Description,
    nodes: Option<&'a [NodeSpec]>,
    zones: u16,
    is_frozen: bool,
    problems: Vec<Diagnostic>,
}

impl NameChecker<'_> {
    /// Reports `name` unless it is among the `known` ones. `singular` and `plural` say what kind of thing it names.
    fn check_known(&mut self, singular: &str, plural: &str, name: &str, known: &[String], span: Range<usize>) {
        if known.iter().any(|known| known == name) {
            return;
        }
        let system = &self.description.name;
        let help = suggest(name, &format!("{plural} of `{system}`"), known.iter().map(String::as_str));
        let problem = Diagnostic::error(format!("unknown {singular} `{name}`"));
        self.report(problem.at(span).label(format!("not one of the {plural} of `{system}`")).help(help));
    }

    /// The same name may be drawn or written twice; each span is reported once.
    fn report(&mut self, problem: Diagnostic) {
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }

    fn check_crash_states(&mut self, plan: &Plan) {
        let Some(CrashStatesTable { of, .. }) = &plan.crash_states else { return };
        let Description { crash_state_checks, roles, .. } = self.description;
        if crash_state_checks.contains_key(of) {
            return;
        }

        let table = self.span_in_file(Item::Key("crash_states"));
        let place = self.span_within(&(table.start..usize::MAX), Item::Text(of));
        if !roles.contains(of) {
            let known: Vec<String> = crash_state_checks.keys().chain(roles).cloned().collect();
            self.check_known("check or role", "checks of crash states and roles", of, &known, place);
        } else if plan.workloads.iter().all(|workload| workload.phase != Phase::Final) {
            let problem = Diagnostic::error("no workload reads the data after a restart on a crash state").at(place);
            let help = "add a [[workload]] with `phase = \"final\"` that reads all data";
            self.report(problem.label("needs a final workload, found none").help(help));
        }
    }

    fn check_panics(&mut self, panics: Panics) {
        if panics == Panics::Allow && self.description.executables.is_empty() {
            let place = self.span_in_file(Item::Key("panics"));
            let problem = Diagnostic::error("`panics = \"allow\"` has no effect").at(place);
            let label = format!("`{}` runs no programs", self.description.name);
            self.report(problem.label(label).help("use \"restart\" to let a run continue after a native node panics"));
        }
    }

    /// Reports the workloads that the system does not allow in the same scenario.
    fn check_exclusions(&mut self, workloads: &[WorkloadTable]) {
        for (nth, name) in workloads.iter().map(|workload| workload.name.get_ref()).enumerate() {
            let Some(excluded) = self.description.excluded.get(name) else { continue };
            let mut others = workloads.iter().enumerate().filter(|(index, _)| *index != nth);
            if let Some((_, other)) = others.rfind(|(_, other)| excluded.contains(other.name.get_ref())) {
                let other = &other.name;
                let problem = Diagnostic::error(format!("the workload `{name}` excludes `{}`", other.get_ref()));
                let help = "put them in separate scenarios";
                self.report(problem.at(other.span()).label(format!("cannot run with `{name}`")).help(help));
            }
        }
    }

    fn report_unknown_group<'n>(
        &mut self,
        name: &str,
        nodes: impl Iterator<Item = &'n NodeSpec>,
        kind: &str,
        within: &Range<usize>,
    ) {
        let place = self.span_within(within, Item::Text(name));
        let help = suggest(name, "groups", nodes.map(|node| &*node.group).collect::<Set<&str>>());
        let problem = Diagnostic::error(format!("unknown group `{name}`"));
        self.report(problem.at(place).label(format!("not {kind} of `{}`", self.description.name)).help(help));
    }

    /// Checks that a pattern in `unreachable` matches a probe.
    fn check_probes(&mut self, pattern: &str) {
        let sites = PROBES.iter().filter(|probe| matches!(probe.kind, ProbeKind::Sometimes | ProbeKind::Reachable));
        if !self.description.may_have_probe(pattern) && !sites.clone().any(|probe| glob_matches(pattern, probe.name)) {
            let others = "`dst sweep --verbose` lists the probes that were never hit";
            let help = suggest_closest(pattern, "probes", sites.map(|probe| probe.name), others);
            let problem =
                Diagnostic::error(format!("no probe is named `{pattern}`")).at(self.span_in_file(Item::Text(pattern)));
            self.report(problem.label("no `sometimes!` or `reachable!` has this name").help(help));
        }
    }

    /// Checks a signature in `known` or `fails`.
    fn check_accepted_failure(&mut self, signature: &str) {
        if is_of(signature, VACUOUS) {
            let problem = Diagnostic::error(format!("expected the signature of a failure, found `{signature}`"));
            let help = "remove it: a sweep reports an occasional vacuous run, and passes unless most runs are vacuous";
            let place = self.span_in_file(Item::Text(signature));
            self.report(problem.at(place).label("a run that tested nothing cannot pass").help(help));
        }
    }

    /// The span of the first such item in the file.
    fn span_in_file(&self, wanted: Item<'_>) -> Range<usize> {
        self.places.first_from(0, wanted).unwrap_or(0..0)
    }

    /// Checks the groups and roles that `max_down` names.
    fn check_max_down(&mut self, max_down: &MaxDown) {
        let Some(nodes) = self.nodes else { return };
        for pattern in max_down.patterns() {
            if nodes.iter().any(|node| MaxDown::is_of(pattern, node) && node.role != OPERATOR) {
                continue;
            }
            let place = self.span_in_file(Item::Key(pattern));
            let groups: Set<&str> = nodes
                .iter()
                .filter(|node| node.role != OPERATOR)
                .flat_map(|node| [&*node.group, &*node.role])
                .collect();
            let problem = Diagnostic::error(format!("`max_down` has a limit for `{pattern}`, which is not a group"));
            let help = suggest(pattern, "groups and roles", groups);
            self.report(
                problem.at(place).label(format!("not a group or role of `{}`", self.description.name)).help(help),
            );
        }
    }

    fn check_preempted_node(&mut self, name: &str) {
        let Some(nodes) = self.nodes else { return };
        if nodes.iter().all(|node| node.name != name) {
            let known: Vec<String> = nodes.iter().map(|node| node.name.clone()).collect();
            self.check_known("node", "nodes", name, &known, self.span_in_file(Item::Text(name)));
        }
    }

    /// The span of the first such item inside `within`.
    fn span_within(&self, within: &Range<usize>, wanted: Item<'_>) -> Range<usize> {
        self.places.of_item(wanted, within)
    }
}
