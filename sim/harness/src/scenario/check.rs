//! Names that only the system knows: nodes, roles, selectors, events and their fields, operations, workloads.

use std::ops::Range;

use seedbed_core::api::probe::{PROBES, ProbeKind};
use seedbed_core::base::collections::Set;
use seedbed_core::base::failure::{VACUOUS, is_of};
use seedbed_core::base::message_type::SEPARATOR;
use seedbed_core::base::{Phase, glob_matches};
use seedbed_core::fault::Fault;
use toml::{Table, Value};

use super::error::{Diagnostic, ScenarioError, nearest, suggest};
use super::fields::{FieldType, is_reference};
use super::locate::{Item, Places};
use super::max_down::MaxDown;
use super::parse::Scenario;
use super::plan::{CrashStatesTable, Panics, Plan, What, WorkloadTable};
use super::target::{Target, Targets, ZONES};
use super::translate::diagnostic;
use super::when::{Awaited, MessagePattern, When};
use crate::system::{Description, EventInfo, Instance, NodeSpec, OPERATOR};

/// Compares the names in a plan with those of its system. `nodes` are the cluster's.
///
/// # Errors
///
/// All unknown names, with suggestions. An unknown name in `[expect]` counts zero, and is only a warning of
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
    let mut names = Names { places, description, nodes, zones, problems: Vec::new() };
    for workload in &plan.workloads {
        let known = &description.workloads;
        names.known("workload", "workloads", workload.name.get_ref(), known, workload.name.span());
        if let Some(on) = &workload.on {
            names.targets(on.get_ref(), Choice::AtStart, &on.span());
        }
    }
    names.exclusions(&plan.workloads);
    for rule in &plan.faults {
        let within = rule.what.span();
        for what in rule.what.get_ref().all() {
            for targets in what.targets() {
                names.targets(targets, Choice::WhenFired, &within);
            }
            names.what(what, &within);
        }
        for (_, when, span) in rule.triggers() {
            names.when(when, &span);
            names.field_references(when, plan, &span);
        }
    }
    names.crash_states(plan);
    names.panics(plan.run.panics);
    names.max_down(&plan.run.max_down);
    for listed in plan.run.preemptions.iter().flatten() {
        names.preempted_node(&listed.on);
    }
    for pattern in &plan.expect.unreachable {
        names.probes(pattern);
    }
    for signature in plan.expect.known_signatures().iter().chain(&plan.expect.fails) {
        names.accepted_failure(signature);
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
    Diagnostic::error(format!("unknown function `{name}`"))
        .label("no program or library of the run has it")
        .help(format!("{}\n{causes}", suggest(name, "similar functions", similar)))
}

struct Names<'a> {
    places: &'a Places<'a>,
    description: &'a Description,
    nodes: Option<&'a [NodeSpec]>,
    zones: u16,
    problems: Vec<Diagnostic>,
}

impl Names<'_> {
    fn known(&mut self, one: &str, many: &str, name: &str, known: &[String], span: Range<usize>) -> bool {
        let is_known = known.iter().any(|known| known == name);
        if !is_known {
            let system = &self.description.name;
            let help = suggest(name, &format!("{many} of `{system}`"), known.iter().map(String::as_str));
            let problem = Diagnostic::error(format!("unknown {one} `{name}`"));
            self.report(problem.at(span).label(format!("not one of the {many} of `{system}`")).help(help));
        }
        is_known
    }

    /// The same name may be drawn or written twice; each span is reported once.
    fn report(&mut self, problem: Diagnostic) {
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }

    fn crash_states(&mut self, plan: &Plan) {
        let Some(CrashStatesTable { of, .. }) = &plan.crash_states else { return };
        let Description { image_checks, roles, .. } = self.description;
        if image_checks.contains_key(of) {
            return;
        }
        let table = self.anywhere(Item::Key("crash_states"));
        let place = self.find(&(table.start..usize::MAX), Item::Text(of));
        if !roles.contains(of) {
            let known: Vec<String> = image_checks.keys().chain(roles).cloned().collect();
            self.known("check or role", "checks of crash states and roles", of, &known, place);
        } else if plan.workloads.iter().all(|workload| workload.phase != Phase::Final) {
            let problem = Diagnostic::error("no workload reads the data after a restart on a crash state").at(place);
            let help = "add a [[workload]] with `phase = \"final\"` that reads all data";
            self.report(problem.label("needs a final workload, found none").help(help));
        }
    }

    fn panics(&mut self, panics: Panics) {
        if panics == Panics::Allow && self.description.executables.is_empty() {
            let place = self.anywhere(Item::Key("panics"));
            let problem = Diagnostic::error("`panics = \"allow\"` has no effect").at(place);
            let label = format!("`{}` runs no programs", self.description.name);
            self.report(problem.label(label).help("use \"restart\" to let a run continue after a native node panics"));
        }
    }

    fn exclusions(&mut self, workloads: &[WorkloadTable]) {
        for (nth, name) in workloads.iter().map(|workload| workload.name.get_ref()).enumerate() {
            let Some(excluded) = self.description.excluded.get(name) else { continue };
            let mut others = workloads.iter().enumerate().filter(|(other, _)| *other != nth).map(|(_, it)| &it.name);
            if let Some(other) = others.rfind(|other| excluded.contains(other.get_ref())) {
                let problem = Diagnostic::error(format!("the workload `{name}` excludes `{}`", other.get_ref()));
                let help = "put them in separate scenarios";
                self.report(problem.at(other.span()).label(format!("cannot run with `{name}`")).help(help));
            }
        }
    }

    fn when(&mut self, when: &When, span: &Range<usize>) {
        let runtime = self.description.runtime();
        let system_calls = || runtime.map(|runtime| runtime.system_calls()).unwrap_or_default();
        for awaited in when.awaited() {
            match awaited {
                Awaited::Event(event) => self.event(event, &when.fields, span),
                Awaited::Op(op) | Awaited::Reply(op) => {
                    self.known("operation", "operations", op, &self.description.ops, self.find(span, Item::Text(op)));
                }
                Awaited::Sent(pattern) | Awaited::Delivered(pattern) => self.messages(pattern, span),
                Awaited::SyscallEntry(_) | Awaited::SyscallExit(_) | Awaited::Function(_) if runtime.is_none() => {
                    let key = awaited.key();
                    let system = &self.description.name;
                    let problem = Diagnostic::error(format!("`{key}` needs a program"));
                    let problem = problem.at(self.find(span, Item::Key(key))).label(format!("`{system}` runs none"));
                    self.report(problem.help("wait for one of its events or messages instead"));
                }
                Awaited::SyscallEntry(name) | Awaited::SyscallExit(name) if !system_calls().contains(&name) => {
                    let problem = Diagnostic::error(format!("unknown system call `{name}`"));
                    let problem = problem.at(self.find(span, Item::Text(name))).label("not a simulated system call");
                    self.report(problem.help(suggest(name, "system calls", system_calls())));
                }
                // A function may be in a library or in a child process, so only a run can tell whether it exists.
                Awaited::SyscallEntry(_) | Awaited::SyscallExit(_) | Awaited::Function(_) => {}
            }
        }
        for nodes in when.node.iter().chain(&when.peer) {
            self.targets(nodes, Choice::WhenFired, span);
        }
        if let (Some(group), Some(nodes)) = (&when.group, self.nodes)
            && !nodes.iter().any(|node| glob_matches(group, &node.group))
        {
            self.unknown_group(group, nodes.iter(), "a group", span);
        }
    }

    fn event(&mut self, event: &str, fields: &Table, span: &Range<usize>) {
        let events = &self.description.events;
        let names: Vec<String> = events.iter().map(|event| event.name.clone()).collect();
        self.known("event", "events", event, &names, self.find(span, Item::Text(event)));
        let Some(info) = events.iter().find(|info| info.name == event) else { return };
        for (field, value) in fields {
            let place = self.find(span, Item::Key(field));
            self.known_field(info, field, place.clone());
            let Some(expected) = FieldType::of(info, field) else { continue };
            if !is_reference(value) && !expected.admits(value) {
                let problem = Diagnostic::error(format!("expected {}, found {value}", expected.describe()));
                let help = "give it a value of that type, or refer to an earlier match with { same_as = \"FAULT\" }";
                self.report(problem.at(place).label(format!("`{event}` never has this value")).help(help));
            }
        }
    }

    fn known_field(&mut self, event: &EventInfo, field: &str, place: Range<usize>) {
        if event.fields.iter().all(|known| *known != field) {
            let help = suggest(field, "its fields", event.fields.iter().map(|known| &**known));
            let problem = Diagnostic::error(format!("the event `{}` has no field `{field}`", event.name));
            self.report(problem.at(place).label("not a field of this event").help(help));
        }
    }

    /// Checks that the events to which `where` refers have these fields, and with the right types.
    fn field_references(&mut self, when: &When, plan: &Plan, span: &Range<usize>) {
        let events = &self.description.events;
        let event_of = |when: &When| events.iter().find(|event| Some(&event.name) == when.event.as_ref());
        for reference in when.field_references() {
            let mut rules = plan.faults.iter();
            let rule = rules.find(|rule| rule.name.as_ref().is_some_and(|name| name.get_ref() == reference.rule));
            let Some(earlier) = rule.and_then(|rule| event_of(rule.when.as_ref()?.get_ref())) else { continue };
            let place = self.find(span, Item::Key(reference.key));
            self.known_field(earlier, reference.field, place.clone());
            if let Some(expected) = event_of(when).and_then(|event| FieldType::of(event, reference.key))
                && let Some(found) = FieldType::of(earlier, reference.field)
                && found != expected
            {
                let problem =
                    Diagnostic::error(format!("expected {}, found {}", expected.describe(), found.describe()));
                let label = format!("`{}` of `{}` has another type", reference.field, earlier.name);
                self.report(problem.at(place).label(label).help("choose a field of the same type with `field`"));
            }
        }
    }

    /// Checks that a pattern matches one of the system's messages, if it has declared them.
    fn messages(&mut self, pattern: &MessagePattern, span: &Range<usize>) {
        let Description { name: system, messages, executables, .. } = self.description;
        if messages.is_empty() || !executables.is_empty() || messages.iter().any(|name| pattern.matches_type(name)) {
            return;
        }
        let written = pattern.as_str();
        if let Some(unknown) = written.split(SEPARATOR).find(|part| !messages.contains(part)) {
            let help = suggest(unknown, &format!("messages of `{system}`"), messages.iter().copied());
            let problem = Diagnostic::error(format!("unknown message `{unknown}`"));
            let problem =
                problem.at(self.find(span, Item::Text(written))).label(format!("not a message of `{system}`"));
            self.report(problem.help(help));
        }
    }

    fn unknown_group<'n>(
        &mut self,
        name: &str,
        nodes: impl Iterator<Item = &'n NodeSpec>,
        kind: &str,
        within: &Range<usize>,
    ) {
        let place = self.find(within, Item::Text(name));
        let help = suggest(name, "groups", nodes.map(|node| &*node.group).collect::<Set<&str>>());
        let problem = Diagnostic::error(format!("unknown group `{name}`"));
        self.report(problem.at(place).label(format!("not {kind} of `{}`", self.description.name)).help(help));
    }

    /// Checks that an action has a group: the group in its argument `group`, or any group of the right role.
    fn acts_on(&mut self, action: &str, args: &Table, within: &Range<usize>) {
        let (Some(roles), Some(nodes)) = (self.description.group_actions.get(action), self.nodes) else { return };
        let mut can = nodes.iter().filter(|node| roles.contains(&node.role)).peekable();
        let roles = roles.join("` or `");
        if can.peek().is_none() {
            let problem = Diagnostic::error(format!("there is no group for `{action}` to act on"));
            let place = self.find(within, Item::Text(action));
            let help = "the parameters in [system] determine which groups exist";
            self.report(problem.at(place).label(format!("expected a group of the role `{roles}`")).help(help));
        } else if let Some(group) = args.get("group").and_then(Value::as_str)
            && !can.clone().any(|node| node.group == group)
        {
            self.unknown_group(group, can, &format!("a group of the role `{roles}`"), within);
        } else {
            self.positions(action, args, can, within);
        }
    }

    /// Checks that each group that an action may choose has the nodes that the arguments name by position.
    fn positions<'n>(
        &mut self,
        action: &str,
        args: &Table,
        nodes: impl Iterator<Item = &'n NodeSpec>,
        within: &Range<usize>,
    ) {
        let named = args.get("group").and_then(Value::as_str);
        let groups = nodes.map(|node| &*node.group).filter(|group| named.is_none_or(|named| named == *group));
        let size = |group| self.nodes.unwrap_or_default().iter().filter(|node| node.group == group).count();
        let Some((size, group)) = groups.map(|group| (size(group), group)).min() else { return };
        for key in self.description.positions.get(action).into_iter().flatten() {
            let Some(value) = args.get(key) else { continue };
            let positions = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            if let Some(beyond) = positions.iter().filter_map(Value::as_integer).find(|nth| *nth >= size as i64) {
                let problem = Diagnostic::error(format!("the group `{group}` has no node at position {beyond}"));
                let place = self.find(within, Item::Integer(key, beyond.into()));
                let help = "the parameters in [system] determine the size of a group";
                self.report(problem.at(place).label(format!("expected 0 to {}", size - 1)).help(help));
            }
        }
    }

    /// Checks the names of actions and failpoints.
    fn what(&mut self, what: &What, within: &Range<usize>) {
        match what {
            What::Fault(Fault::Action { name, args, on }) => {
                let span = self.find(within, Item::Text(name));
                self.known("action", "actions", name, &self.description.actions, span);
                self.acts_on(name, args, within);
                for target in on.iter().flat_map(|on| &on.0) {
                    self.operators(target, within);
                }
            }
            What::Fault(Fault::Failpoints(points)) => {
                let sites = PROBES.iter().filter(|probe| probe.kind == ProbeKind::Failpoint);
                let known: Vec<&str> = sites.map(|probe| probe.name).collect();
                if !known.iter().any(|name| glob_matches(points, name)) {
                    let help = suggest(points, "failpoints", known);
                    let problem = Diagnostic::error(format!("no failpoint is named `{points}`"));
                    let span = self.find(within, Item::Text(points));
                    self.report(problem.at(span).label("no `buggify!` in the code has this name").help(help));
                }
            }
            _ => {}
        }
    }

    fn probes(&mut self, pattern: &str) {
        let sites = PROBES.iter().filter(|probe| matches!(probe.kind, ProbeKind::Sometimes | ProbeKind::Reachable));
        if !self.description.may_have_probe(pattern) && !sites.clone().any(|probe| glob_matches(pattern, probe.name)) {
            let help = suggest(pattern, "probes", sites.map(|probe| probe.name));
            let problem =
                Diagnostic::error(format!("no probe is named `{pattern}`")).at(self.anywhere(Item::Text(pattern)));
            self.report(problem.label("no `sometimes!` or `reachable!` has this name").help(help));
        }
    }

    fn accepted_failure(&mut self, signature: &str) {
        if is_of(signature, VACUOUS) {
            let problem = Diagnostic::error(format!("expected the signature of a failure, found `{signature}`"));
            let help = "remove it: a sweep reports an occasional vacuous run, and passes unless most runs are vacuous";
            let place = self.anywhere(Item::Text(signature));
            self.report(problem.at(place).label("a run that tested nothing cannot pass").help(help));
        }
    }

    fn anywhere(&self, wanted: Item<'_>) -> Range<usize> {
        self.places.first_from(0, wanted).unwrap_or(0..0)
    }

    /// Checks that the target of an action names operators.
    fn operators(&mut self, target: &Target, within: &Range<usize>) {
        let named: Vec<&str> = target.names().into_iter().map(|(name, _)| name).collect();
        let is_operator = |node: &&NodeSpec| node.role == OPERATOR;
        let nodes = self.nodes.unwrap_or_default();
        let is_of = |name: &str, node: &NodeSpec| node.name == name || node.role == name || node.group == name;
        let other = named.into_iter().find(|name| nodes.iter().any(|node| is_of(name, node) && !is_operator(&node)));
        if let Some(other) = other {
            let operators: Vec<&str> = nodes.iter().filter(is_operator).map(|node| node.name.as_str()).collect();
            let problem = Diagnostic::error(format!("`{other}` is not an operator, and only operators run actions"));
            let help = format!("the operators of `{}` are {}", self.description.name, operators.join(", "));
            self.report(problem.at(self.places.of_target(target, within)).label("not an operator").help(help));
        }
    }

    /// Checks the groups and roles that `max_down` names.
    fn max_down(&mut self, max_down: &MaxDown) {
        let Some(nodes) = self.nodes else { return };
        for pattern in max_down.patterns() {
            if nodes.iter().any(|node| MaxDown::is_of(pattern, node) && node.role != OPERATOR) {
                continue;
            }
            let place = self.anywhere(Item::Key(pattern));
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

    fn preempted_node(&mut self, name: &str) {
        if let Some(nodes) = self.nodes.filter(|nodes| nodes.iter().all(|node| node.name != name)) {
            let place = self.anywhere(Item::Text(name));
            self.known("node", "nodes", name, &Vec::from_iter(nodes.iter().map(|node| node.name.clone())), place);
        }
    }

    fn find(&self, within: &Range<usize>, wanted: Item<'_>) -> Range<usize> {
        self.places.of_item(wanted, within)
    }

    fn targets(&mut self, targets: &Targets, choice: Choice, within: &Range<usize>) {
        for target in &targets.0 {
            for (name, is_drawn) in target.names() {
                let choice = if is_drawn && choice == Choice::WhenFired { Choice::Drawn } else { choice };
                self.target(target, name, choice, within);
            }
        }
    }

    /// Checks one name in a target.
    fn target(&mut self, target: &Target, name: &str, choice: Choice, within: &Range<usize>) {
        let selectors = choice != Choice::AtStart;
        let Description { roles, selectors: known, .. } = self.description;
        // Each run checks its plan, and most names are roles.
        if roles.iter().any(|role| role == name) {
            return;
        }
        let mut choices: Vec<&str> = vec!["all"];
        let nodes = self.nodes.unwrap_or_default();
        choices.extend(nodes.iter().flat_map(|node| [&*node.name, &*node.role, &*node.group]));
        choices.extend(roles.iter().map(String::as_str));
        let zones: Vec<String> = (0..self.zones).map(|zone| format!("{ZONES}-{zone}")).collect();
        if selectors {
            choices.extend(known.iter().map(String::as_str));
            choices.extend(zones.iter().map(String::as_str));
            choices.extend((choice == Choice::Drawn).then_some(ZONES));
        }
        let may_be_a_node = || match name.rsplit_once('-') {
            _ if name.contains('*') => true,
            Some((role, number)) => roles.iter().any(|known| known == role) && number.parse::<u32>().is_ok(),
            None => false,
        };
        if choices.contains(&name) || (self.nodes.is_none() && may_be_a_node()) {
            return;
        }
        let span = self.places.of_target(target, within);
        let help = suggest(name, "names here", choices);
        if !name.contains('*') {
            let kinds = if selectors { "a node, group, role, zone or selector" } else { "a node, group or role" };
            let problem = Diagnostic::error(format!("unknown target `{name}`"));
            self.report(problem.at(span).label(format!("not {kinds} of `{}`", self.description.name)).help(help));
        } else if !nodes.iter().any(|node| glob_matches(name, &node.name)) {
            let problem = Diagnostic::error(format!("`{name}` matches no node"));
            self.report(problem.at(span).label("no node name matches this pattern").help(help));
        }
    }
}

/// When and how the nodes of a name are chosen. That decides which names are allowed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Choice {
    /// Before the run, so only nodes, groups and roles.
    AtStart,
    /// When a fault fires, so also selectors and zones.
    WhenFired,
    /// Inside of `random(..)` or the like, where the set of all zones can be named too.
    Drawn,
}
