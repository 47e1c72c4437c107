//! Chooses the moment and the node that are most worth a look inside, and suggests the command for it.

use seedbed::FailureKind;
use seedbed::scenario::STATES_ENUMERATED;
use seedbed::trace::{Kind, Payload, Record};

use super::application::Application;
use super::facts::Facts;
use super::groups::Group;
use crate::base::text::{self, Look};
use crate::report::explain::exchange;

/// A sentence and a command. A native node has only files to show.
pub(super) fn suggestion(facts: &Facts<'_>, application: Option<&Application<'_>>, story: &[Group]) -> Option<String> {
    let run = facts.run;
    let failure = facts.failure;
    let suggest = |purpose: &str, at_ns: u64, node: &str, look: Look| {
        Some(format!("To {purpose}:\n  {}", text::look_inside(&run.command("replay"), at_ns, node, look)))
    };
    let op = facts.cited.first().map(|op| &facts.history[*op]);
    let server = op.and_then(|op| exchange::server(run, op).or_else(|| exchange::of(run, op).pop()?.server));

    let look = Look::before(&failure.kind);
    if run.has_programs() && look == Look::Stacks {
        let node = match &failure.kind {
            FailureKind::ProgramDeadlock { node, .. } => node.as_str(),
            // The servers precede the clients.
            _ => server.unwrap_or(run.nodes.first()?),
        };
        return suggest("see where the threads wait", failure.at_ns, node, Look::Stacks);
    }
    if let Some(node) = application.filter(|_| look == Look::Shell).and_then(Application::disturbed_callee) {
        return suggest("open a shell just before the failure", failure.at_ns, node, Look::Shell);
    }
    if let Some(call) = application.filter(|_| look == Look::Shell).map(Application::source) {
        let node = facts.name(if call.reply.is_some() { call.callee } else { call.caller });
        return suggest(
            "open a shell just before the last of these requests",
            run.records[call.request.event].at_ns,
            node,
            Look::Shell,
        );
    }
    // A crash state is made up after the workload, so no moment of the run has its power loss.
    if run.report.counters.get(STATES_ENUMERATED).is_some_and(|states| *states > 0) {
        return None;
    }
    let losses =
        story.iter().flatten().map(|it| &run.records[*it]).filter(|it| matches!(it.payload, Payload::Unsynced(_)));
    if let Some(loss) = losses.max_by_key(|it| [facts.node, server].contains(&it.node.as_deref())) {
        // A replay stops before everything of a nanosecond, so it would miss the write that has triggered a crash.
        let first = &run.records[run.records.partition_point(|it| it.at_ns < loss.at_ns)];
        let (purpose, at_ns) = match first.kind {
            Kind::Fault => ("copy the files just before the power loss", loss.at_ns),
            _ => ("copy the files as the power loss has left them", loss.at_ns + 1),
        };
        return suggest(purpose, at_ns, loss.node.as_deref()?, Look::Files);
    }
    if !run.has_programs() || facts.is_of_test() {
        return None;
    }
    match op.zip(server) {
        Some((op, server)) => {
            let is_request =
                |it: &Record| it.kind == Kind::Send && it.message().is_some_and(|it| !exchange::is_control(it));
            let (_, request) = exchange::during(run, op).filter(|(_, record)| is_request(record)).last()?;
            suggest("open a shell just before the last request", request.at_ns, server, Look::Shell)
        }
        None => {
            // The built-in client has no shell.
            let node = facts.node.filter(|node| !facts.clients.contains(node)).unwrap_or(run.nodes.first()?);
            let verb = if look == Look::Files { "copy the files" } else { "open a shell" };
            suggest(&format!("{verb} just before the failure"), failure.at_ns, node, look)
        }
    }
}
