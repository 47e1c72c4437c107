//! Warnings about likely errors in a system that do not fail the run.

use seedbed_core::api::history::{Entry, History, OpClass};
use seedbed_core::base::collections::Set;
use seedbed_core::base::message_type::{MessageType, SEPARATOR};
use seedbed_core::base::{Counters, Phase, glob_matches};
use seedbed_core::kernel::{ListedPreemption, Preemptions};
use seedbed_core::observation::assertion::{Assertions, PREFIX};
use seedbed_core::world;

use super::prepare::Prepared;
use crate::scenario::plan::Plan;
use crate::system::{Description, OPERATOR};

/// Roles whose code returned on a node that is up and has no other task. Call it before the teardown.
pub(super) fn returned(client: Option<&str>) -> Set<String> {
    world::with(|world| {
        let own = world.nodes.iter().filter(|node| Some(&*node.role) != client && node.role != OPERATOR);
        let idle = own.filter(|node| world.kernel.is_up(node.id) && world.kernel.tasks_of(node.id).is_empty());
        idle.map(|node| node.role.clone()).collect()
    })
}

/// The assertions that a scenario names, and no program has. Only a run can tell.
pub(super) fn undeclared_assertions(Plan { expect, .. }: &Plan, assertions: &Assertions) -> Vec<String> {
    let named = expect.run.keys().chain(expect.sweep.keys()).chain(&expect.unreachable);
    let is_declared = |pattern: &str| assertions.declared.iter().any(|name| glob_matches(pattern, name));
    let unknown = named.filter(|name| name.starts_with(PREFIX) && !is_declared(name));
    let help = "check that it matches the assertion's message, and call `antithesis_init` at the start of the program";
    unknown.map(|name| format!("[expect] names `{name}`, which no program of a run has declared: {help}")).collect()
}

/// Warns of a listed preemption that did not happen. A passing run then proves nothing about the listed race.
pub(super) fn missed_preemption(preemptions: &Preemptions) -> Option<String> {
    let ListedPreemption { on, at, hit, .. } = preemptions.missed().next()?;
    Some(format!(
        "[run] lists a preemption at hit {hit} of `{at}` on {on}, which the run did not reach: the list is valid \
         for only one build of a program, so remove it and sweep again"
    ))
}

impl Prepared<'_> {
    /// Warns of the messages that a system sends, but has left out of its declarations.
    pub(super) fn undeclared_messages(&self) -> Vec<String> {
        let declared = &self.run.description.messages;
        let types = self.injector.message_types().into_iter().filter(|_| !declared.is_empty()).map(MessageType::name);
        let undeclared = types.filter(|name| name.split(SEPARATOR).any(|part| !declared.contains(part)));
        let help = "add its Rust type with `messages` or `service` to `describe`";
        undeclared
            .map(|name| format!("the message `{name}` is sent but not declared, so no scenario can name it: {help}"))
            .collect()
    }

    /// Warns of final workloads that only read, although the clients have written under faults.
    pub(super) fn untested_writes(&self, history: &History, healed: u64) -> Option<String> {
        let writes = || history.after_setup().map(|(_, entry)| entry).filter(|entry| entry.class() == OpClass::Write);
        let is_untested = writes().any(Entry::is_ok) && writes().all(|entry| entry.invoked < healed);
        let has_final = self.run.plan.workloads.iter().any(|workload| workload.phase == Phase::Final);
        let text = "no client writes after the heal, so a system that stays read-only would pass: end the final \
                    workload with a write";
        (is_untested && has_final && self.injector.has_injected()).then(|| text.to_owned())
    }
}

/// All other warnings, as sentences without a full stop.
pub(super) fn all(system: &Description, returned: &Set<String>, events: &Counters, history: &History) -> Vec<String> {
    let mut warnings: Vec<String> = Vec::new();
    for role in returned {
        warnings.push(format!(
            "the code of the role `{role}` returned, so its node is idle from then on: serve in a loop, or panic \
             if it cannot continue"
        ));
    }
    for name in events.keys().filter(|name| system.events.iter().all(|known| known.name != **name)) {
        warnings.push(format!(
            "the event `{name}` is observed but not declared, so no scenario can wait for it: add `event` or `events_in_module_of` to `describe`"
        ));
    }
    let kinds: Set<&str> = history.entries().iter().map(|entry| entry.kind).collect();
    for kind in kinds.into_iter().filter(|kind| system.ops.iter().all(|known| known != kind)) {
        warnings.push(format!(
            "clients perform operations of the kind `{kind}`, which is not declared, so no scenario can wait for them: add their type with \
             `ops` to `describe`, and the kind to its `KINDS`"
        ));
    }
    warnings
}
