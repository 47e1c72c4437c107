//! The nodes and the rules that are added while a run is in progress.
//!
//! Most runs have all of their rules from the start. A cluster test adds rules through
//! [`control`](crate::run::control), and heals them when it chooses. An [`attempt`](crate::run::forks::attempt) drops the
//! rules of its scenario, and injects a single fault.

use std::cmp::Reverse;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use seedbed_core::base::seed::{Draw, Seed};
use seedbed_core::base::{NodeId, Time};
use seedbed_core::fault::Fault;
use seedbed_core::observation::occurrence::Occurrence;
use seedbed_core::world::{self, Crash, Passthrough};

use super::agenda::{Due, InjectedFault, State};
use super::fire::FiringPoint;
use super::log::{obligations_of, summarize};
use super::rule::MatchListener;
use super::targets::Involved;
use super::{Injector, Origin, Rule, watch_of};
use crate::document::from_toml;
use crate::run::obligations::Obligation;
use crate::scenario::action::Action;
use crate::scenario::fault_rule::FOREVER_NS;
use crate::scenario::max_down::{Limit, MaxDown};
use crate::scenario::roster::Roster;
use crate::scenario::target::Targets;
use crate::scenario::{FaultRule, Plan};
use crate::system::obligations::Attempts;
use crate::system::{NodeSpec, ObligationKind, note_attempts, note_effects, note_required};

/// The name under which those faults of a cluster test's swarm or scenario file are counted that are optional by
/// themselves. The other entries of a file have obligations of their own.
pub(crate) const DRAWN: &str = "swarm";

impl Rule {
    /// Counts a fault of a cluster test as an obligation. It is named after its kind rather than its line in the test,
    /// so that the name survives edits.
    pub(super) fn note_injected(&self, kind: &str) {
        let name = match self.origin {
            Origin::Call | Origin::Point => kind,
            Origin::Draws(_) if self.entry.optional => DRAWN,
            Origin::Scenario | Origin::Draws(_) | Origin::Listed(_) => return,
        };
        note_attempts(ObligationKind::Fault, name, 1);
        note_effects(ObligationKind::Fault, name, 1);
    }
}

impl Injector {
    /// All nodes so far.
    pub(crate) fn nodes(&self) -> Vec<NodeSpec> {
        self.roster.borrow().nodes.clone()
    }

    /// The positions of the nodes that targets select by name, role, group or zone, whether they are up or not.
    pub(crate) fn selected_by(&self, targets: &Targets) -> Vec<usize> {
        self.roster.borrow().selected_by(targets)
    }

    pub(crate) fn set_nodes(&self, nodes: Vec<NodeSpec>, zones: u16) {
        self.roster.replace(Roster::new(nodes, zones));
        self.resolved_names.take();
    }

    /// Starts the rules of a plan, as if its main phase began now and never ended. Returns their indices.
    pub(crate) fn add_rules(self: &Rc<Self>, plan: &Plan, seed: Seed, origin: Origin) -> Range<usize> {
        if origin != Origin::Call {
            self.max_down.replace(plan.run.max_down.clone());
            self.set_nodes(self.nodes(), plan.run.zones);
        }
        if matches!(origin, Origin::Draws(_)) && plan.faults.iter().all(|rule| rule.optional) {
            // The request itself is counted, so that a sweep notices if it never leads to a fault.
            note_required(ObligationKind::Fault, DRAWN);
            note_attempts(ObligationKind::Fault, DRAWN, 1);
        }

        let mut state = self.state.borrow_mut();
        // A frozen run has one budget for all calls, which must allow what any of them has done.
        if origin != Origin::Call && state.max_down_of_calls != Some(MaxDown::each(Limit::All)) {
            state.max_down_of_calls = Some(plan.run.max_down.clone());
        }
        state.reopen_main();
        let first = state.rules.len();
        for mut rule in Rule::from_entries(&plan.faults, seed) {
            rule.origin = origin;
            // The rule knows its own index, which has so far counted from the start of this plan.
            rule.involved.rule += first;
            state.rules.push(rule);
        }
        let added = first..state.rules.len();
        world::watch(watch_of(state.rules.iter().map(|rule| &rule.entry)));
        drop(state);

        self.begin_rules(first);
        self.run_due(world::now());
        added
    }

    /// Drops the scenario's rules, and begins a main phase that never ends.
    pub(crate) fn begin_attempt(self: &Rc<Self>) {
        self.clear_rules();
        self.begin_main(u64::MAX);
    }

    /// Drops all rules. An attempt must repeat this whenever it continues with the plan of another run.
    pub(crate) fn clear_rules(&self) {
        let mut state = self.state.borrow_mut();
        state.rules.clear();
        state.followers.clear();
    }

    /// Reserves the place of a rule that [`Injector::fire_reserved`] may fire later, and returns its index.
    pub(crate) fn reserve_rule(&self, name: &str) -> usize {
        // Nothing schedules this rule, so its fault does not matter.
        let entry = rule_for(name, &Fault::Crash(vec!["all".to_owned()]), Duration::ZERO);
        let mut rule = Rule::from_entries(&[entry], self.seed.get()).remove(0);
        let mut state = self.state.borrow_mut();
        state.reopen_main();
        let index = state.rules.len();
        rule.origin = Origin::Point;
        rule.involved.rule = index;
        state.rules.push(rule);
        index
    }

    /// Injects a fault at once. It is called while a message, a system call or an await is announced, and the fault
    /// acts on that.
    pub(crate) fn fire_reserved(&self, index: usize, fault: &Fault<Vec<String>>, lasts: Duration) {
        let mut state = self.state.borrow_mut();
        let rule = &mut state.rules[index];
        rule.entry = rule_for(&rule.name, fault, lasts);
        // A power loss may follow a disk error under the same rule.
        rule.entry.times = Some(rule.fired + 1);
        state.is_at_occurrence = true;
        drop(state);

        // A frozen run does not list this fault, so the trigger that would find its moment again can be empty.
        self.fire(index, FiringPoint::Match(&toml::Table::new()), None);
        self.state.borrow_mut().is_at_occurrence = false;
    }

    /// The nodes of a target that has no draws.
    pub(crate) fn nodes_of(&self, targets: &Targets) -> Vec<NodeId> {
        self.resolve(targets, &[], Involved::default().viewpoint(), &mut || Draw(0))
    }

    pub(crate) fn listen_to_match(self: &Rc<Self>, index: usize, listener: MatchListener) {
        self.state.borrow_mut().rules[index].listener = Some(listener);
        self.subscribe_to_occurrences();
    }

    pub(super) fn tell_listener(&self, index: usize, node: NodeId, occurrence: Option<Occurrence<'_>>) {
        let listener = self.state.borrow_mut().rules[index].listener.take();
        if let Some(listener) = listener {
            listener(node, occurrence);
        }
    }

    /// Boots those victims of a fault of the test that happen to be down. The test cannot foresee a drawn fault or a
    /// supervisor's restart, so these must not make its own fault impossible.
    pub(super) fn boot_victims(&self, fault: &Fault<Targets>) {
        let (Fault::Crash(targets)
        | Fault::CrashRestart(targets)
        | Fault::Kill(targets)
        | Fault::Readdress(targets)
        | Fault::Terminate(targets)
        | Fault::AbortJournal(targets)
        | Fault::Pause(targets)
        | Fault::Preempt(targets)) = fault
        else {
            return;
        };
        for node in self.nodes_of(targets) {
            let is_up = world::with(|world| world.kernel.is_up(node));
            if !is_up && self.state.borrow().is_down_by_chance(node) {
                self.boot(node);
            }
        }
    }

    /// The obligations of the entries in a cluster test's scenario files.
    pub(crate) fn obligations_of_files(&self) -> Vec<Obligation> {
        let mut all = Vec::new();
        for rule in self.state.borrow().rules.iter().filter(|rule| !rule.entry.optional) {
            let Some(number) = rule.origin.call() else { continue };
            let mut obligations = obligations_of(rule);
            // The request counts as an attempt, since a test has too few seeds to enforce a trigger that never fires.
            if rule.attempts.is_empty() && matches!(rule.entry.what.get_ref(), Action::Always(_)) {
                let missed = Obligation::new(ObligationKind::Fault, &rule.name, Attempts { made: 1, effective: 0 });
                obligations.retain(|obligation| obligation.effects > 0);
                obligations.push(Obligation { is_skipped: true, reason: Some(summarize(rule)), ..missed });
            }
            // The entries of two files may have the same name.
            if number > 1 {
                obligations.iter_mut().for_each(|obligation| obligation.name += &format!(" of scenario {number}"));
            }
            all.extend(obligations);
        }
        all
    }

    /// Describes the drawn rules whose faults were skipped, if there are any.
    pub(crate) fn skipped_draws(&self) -> Option<String> {
        let state = self.state.borrow();
        let skipped = state.rules.iter().filter(|it| it.origin.call().is_some() && !it.skipped.is_empty());
        skipped.map(summarize).reduce(|all, next| format!("{all}; {next}"))
    }

    /// If none of these rules has fired, says why the first has not.
    pub(crate) fn why_not_fired(&self, rules: Range<usize>) -> Option<String> {
        let state = self.state.borrow();
        let rules = &state.rules[rules];
        if rules.iter().any(|rule| rule.fired > 0) {
            return None;
        }
        rules.first().map(summarize)
    }

    /// Keeps these rules from firing again, and undoes their faults, except for the permanent ones.
    pub(crate) fn heal_rules(&self, rules: Range<usize>) {
        let mut state = self.state.borrow_mut();
        for rule in &mut state.rules[rules.clone()] {
            rule.entry.times = Some(0);
        }
        state.nemeses.retain(|_, nemesis| !rules.contains(&nemesis.alternative.rule));
        state.prune_endings();
        let ids = state.active_ids(|active| rules.contains(&active.alternative.rule) && !active.is_permanent());
        drop(state);

        for id in ids {
            self.undo_now(id);
        }
    }

    /// The times at which each fault so far could disturb the clients, in virtual nanoseconds and in the order of their
    /// beginnings. A permanent failure counts only when it begins, and a restart by a supervisor does not count.
    pub(crate) fn disturbances(&self) -> Vec<Range<u64>> {
        let healed = self.main_phase().end;
        let time_of = |injected: &InjectedFault| {
            let lasts = match injected.lasts {
                // Nothing says when an operator has finished.
                _ if matches!(injected.fault, Fault::Action { .. }) => u64::MAX,
                _ if injected.fault.is_momentary() => 0,
                Some(FOREVER_NS) => 0,
                lasts => lasts.unwrap_or(u64::MAX),
            };
            // The faults of a cluster test come after the heal of its scenario.
            let limit = if injected.origin == Origin::Scenario { healed.max(injected.at_ns) } else { u64::MAX };
            injected.at_ns..injected.at_ns.saturating_add(lasts).min(limit)
        };
        let injected = &self.state.borrow().injected;
        injected.iter().filter(|injected| !matches!(injected.fault, Fault::SnapshotDisk(_))).map(time_of).collect()
    }

    /// See [`Control::faults_unchanged_since`](crate::run::control::Control::faults_unchanged_since).
    pub(crate) fn unchanged_since(&self) -> Option<u64> {
        let state = self.state.borrow();
        // The agenda keeps the entries of healed rules, and these will do nothing.
        let is_scheduled = |Reverse((_, due)): &Reverse<(u64, Due)>| match due {
            Due::Undo { id } => state.active.contains_key(id),
            Due::Fire { rule, .. } => state.rules[*rule].may_fire(),
            Due::Step { nemesis } | Due::EndNemesis { nemesis } => state.nemeses.contains_key(nemesis),
            Due::Restart { .. } => false,
        };
        let changed = |it: &InjectedFault| it.at_ns + it.lasts.filter(|lasts| *lasts != FOREVER_NS).unwrap_or(0);
        (!state.agenda.iter().any(is_scheduled)).then(|| state.injected.iter().map(changed).max().unwrap_or(0))
    }

    /// The time and the description of each fault so far.
    pub(crate) fn descriptions(&self) -> Vec<(u64, String)> {
        self.state.borrow().injected.iter().map(|injected| (injected.at_ns, injected.text.clone())).collect()
    }

    /// Whether a fault has destroyed durable data, which no heal restores.
    pub(crate) fn has_destroyed_data(&self) -> bool {
        self.state.borrow().injected.iter().any(|injected| !injected.fault.damages().is_empty())
    }

    /// The virtual time at which the last fault was injected, in nanoseconds.
    pub(crate) fn last_injection_ns(&self) -> Option<u64> {
        self.state.borrow().injected.last().map(|injected| injected.at_ns)
    }

    /// Releases a node from the faults that hold it down, and boots it. Returns false if it is running.
    pub(crate) fn boot(&self, node: NodeId) -> bool {
        if !self.is_taken_down(node) && world::with(|world| world.kernel.is_up(node)) {
            return false;
        }
        // After `terminate`, its processes may still be shutting down.
        world::crash(&[node], Crash::Process);

        // A fault that holds down only this node ends. One that holds down others too continues without it.
        let mut ended = Vec::new();
        for (id, active) in self.state.borrow_mut().active.iter_mut() {
            if active.fault.takes_down() == [node] {
                ended.push(*id);
            } else if active.fault.takes_down().contains(&node) {
                active.fault =
                    active.fault.clone().map(|nodes| nodes.into_iter().filter(|other| *other != node).collect());
            }
        }
        for id in ended {
            self.undo_now(id);
        }

        world::boot(node);
        true
    }

    /// Ends an active fault ahead of its plan.
    fn undo_now(&self, id: u32) {
        self.state.borrow_mut().set_end(id, world::now());
        self.undo(id);
    }

    /// If a cluster test has drawn rules, returns whether any of their faults has disturbed it.
    pub(crate) fn is_disturbed_by_draws(&self) -> Option<bool> {
        let state = self.state.borrow();
        let drawn = state.rules.iter().enumerate().filter(|(_, rule)| rule.origin.call().is_some());
        let has_disturbed = |(index, rule): (usize, &Rule)| {
            let faults = state.injected.iter().filter(|it| it.rule == index && is_disturbing(&it.fault));
            faults.count() as u64 > rule.idle
        };
        drawn.map(has_disturbed).max()
    }

    /// The fault budget of the swarms and files that a cluster test has started, if there are any.
    pub(crate) fn max_down_of_calls(&self) -> Option<MaxDown> {
        self.state.borrow().max_down_of_calls.clone()
    }
}

/// A rule without a time and without a trigger.
fn rule_for(name: &str, fault: &Fault<Vec<String>>, lasts: Duration) -> FaultRule {
    let _passthrough = Passthrough::begin();
    let mut rule = toml::toml! { name = name };
    rule.insert("do".to_owned(), toml::Value::try_from(fault).expect("a fault can be written as TOML"));
    rule.insert("for".to_owned(), Time::new(lasts).to_string().into());
    from_toml(rule).expect("the rule is valid")
}

/// Whether a fault does more than to change a speed or a clock.
fn is_disturbing(fault: &Fault<Vec<NodeId>>) -> bool {
    match fault {
        Fault::Link { .. } | Fault::Disk { .. } => fault.evidence().is_some(),
        Fault::SlowCpu { .. } | Fault::Clock { .. } => false,
        _ => true,
    }
}

impl State {
    /// Lets faults fire without an end. A cluster test runs after the main phase of its scenario.
    fn reopen_main(&mut self) {
        self.in_main = true;
        self.main_ends = u64::MAX;
    }

    /// Whether a node that is down will boot again without the test, and no fault of the test holds it down.
    fn is_down_by_chance(&self, node: NodeId) -> bool {
        let holding = self.active.values().filter(|active| active.fault.takes_down().contains(&node));
        let origins = Vec::from_iter(holding.map(|active| self.rules[active.alternative.rule].origin));
        let is_restarting = self.agenda.iter().any(|Reverse((_, due))| *due == Due::Restart { node });
        (is_restarting || !origins.is_empty()) && !origins.contains(&Origin::Call)
    }

    /// Whether `firings` in `[run]` allows this round of a rule. A saved run in format 1 to 3 names the firings that it
    /// keeps, as in `1/swarm-crash/2`.
    pub(super) fn admits_firing(&self, index: usize, round: u64) -> bool {
        let rule = &self.rules[index];
        let (Origin::Draws(number), Some(listed)) = (rule.origin, &self.listed_firings) else { return true };
        listed.contains(&format!("{number}/{}/{round}", rule.name))
    }
}
