//! Chooses the moment and the node that are most worth a look inside, and suggests the command for it.
//!
//! The command is `dst replay --break-at`. It can print the stacks of a node's programs, open a shell on the node, or
//! copy its files. A native node has only files to show.

use seedbed::FailureKind;
use seedbed::scenario::STATES_ENUMERATED;
use seedbed::trace::{Kind, Payload, Record};

use super::application::Application;
use super::facts::Facts;
use super::groups::Group;
use crate::base::command_line::Look;
use crate::base::lines::Lines;
use crate::report::explain::exchange;

/// Where to stop a replay, and what to look at.
struct Inspection<'a> {
    /// The words that follow "To" in the suggestion.
    purpose: &'static str,
    at_ns: u64,
    node: &'a str,
    look: Look,
}

/// Returns a sentence and a command, or `None` if the run has nothing that is worth a look.
pub(super) fn suggestion(
    facts: &Facts<'_>,
    application: Option<&Application<'_>>,
    timeline: &[Group],
) -> Option<Lines> {
    let Inspection { purpose, at_ns, node, look } = choose(facts, application, timeline)?;
    let command = facts.run.command("replay").look_inside(at_ns, node, look);
    Some(Lines::from(format!("To {purpose}:\n  ")) + command)
}

/// Chooses the first of these that applies: the stacks of programs that are stuck, the service of an application that
/// has the wrong data, the files at a power loss, the server of the failing operation, or the failing node.
fn choose<'a>(facts: &Facts<'a>, application: Option<&Application<'a>>, timeline: &[Group]) -> Option<Inspection<'a>> {
    let run = facts.run;
    let look = Look::before(&facts.failure.kind);
    let server = server_of_failing_operation(facts);
    if run.has_programs() && look == Look::Stacks {
        return inspect_stacks(facts, server);
    }
    if let Some(application) = application
        && look == Look::Shell
    {
        return Some(inspect_application(application));
    }

    // Crash states are computed after the workload has ended, so a replay cannot stop at their power loss.
    if run.report.counters.get(STATES_ENUMERATED).is_some_and(|states| *states > 0) {
        return None;
    }
    // Take the last loss of data in the timeline, preferably one on a node that is involved in the failure.
    let records = timeline.iter().flatten().map(|&event| &run.records[event]);
    let losses = records.filter(|record| matches!(record.payload, Payload::Unsynced(_)));
    if let Some(loss) = losses.max_by_key(|loss| [facts.failing_node, server].contains(&loss.node.as_deref())) {
        return inspect_power_loss(facts, loss);
    }

    if !run.has_programs() || facts.is_single_node_test() {
        return None;
    }
    match server {
        Some(server) => inspect_last_request(facts, server),
        None => inspect_failure(facts, look),
    }
}

/// The server that has answered the most important cited operation, or else the last server that was asked.
pub(super) fn server_of_failing_operation<'a>(facts: &Facts<'a>) -> Option<&'a str> {
    if let Some(assertion) = &facts.assertion {
        return Some(assertion.server);
    }
    let op = *facts.cited.first()?;
    let operation = &facts.history[op];
    if let Some(server) = exchange::replying_server(facts.run, operation) {
        return Some(server);
    }
    exchange::requests_and_replies(facts.run, operation).pop()?.server
}

fn inspect_stacks<'a>(facts: &Facts<'a>, server: Option<&'a str>) -> Option<Inspection<'a>> {
    let node = match &facts.failure.kind {
        FailureKind::ProgramDeadlock { node, .. } => node.as_str(),
        _ => server.or(first_server(facts))?,
    };
    Some(Inspection { purpose: "see where the threads wait", at_ns: facts.failure.at_ns, node, look: Look::Stacks })
}

/// Opens a shell on the service that most likely holds the wrong data.
fn inspect_application<'a>(application: &Application<'a>) -> Inspection<'a> {
    let facts = application.facts;
    if application.disturbed_interaction().is_some()
        && let Some(node) = application.callee_at_first_fault()
    {
        let purpose = "open a shell just before the failure";
        return Inspection { purpose, at_ns: facts.failure.at_ns, node, look: Look::Shell };
    }

    let call = application.source_of_wrong_data();
    let address = if call.reply.is_some() { call.callee } else { call.caller };
    Inspection {
        purpose: "open a shell just before the last of these requests",
        at_ns: facts.run.records[call.request.event].at_ns,
        node: facts.node_name(address),
        look: Look::Shell,
    }
}

fn inspect_power_loss<'a>(facts: &Facts<'a>, loss: &'a Record) -> Option<Inspection<'a>> {
    let node = loss.node.as_deref()?;
    // A replay stops before all events of a nanosecond. If the fault is the first of them, the replay can stop just
    // before the power loss. Otherwise an earlier event of that nanosecond, such as a write, may have triggered the
    // fault. To include that write, the replay must stop one nanosecond later, and so after the power loss.
    let records = &facts.run.records;
    let first_of_nanosecond = records.partition_point(|record| record.at_ns < loss.at_ns);
    let (purpose, at_ns) = match records[first_of_nanosecond].kind {
        Kind::Fault => ("copy the files just before the power loss", loss.at_ns),
        _ => ("copy the files as the power loss left them", loss.at_ns + 1),
    };
    Some(Inspection { purpose, at_ns, node, look: Look::Files })
}

/// Opens a shell on the server before the most important cited operation sends its last request.
fn inspect_last_request<'a>(facts: &Facts<'a>, server: &'a str) -> Option<Inspection<'a>> {
    let op = *facts.cited.first()?;
    let records = exchange::client_records(facts.run, &facts.history[op]);
    let (last, _) = records.into_iter().rfind(|(_, record)| sends_data(record))?;
    let request = &facts.run.records[facts.assertion.as_ref().map_or(last, |assertion| assertion.request)];
    let purpose = "open a shell just before the last request";
    Some(Inspection { purpose, at_ns: request.at_ns, node: server, look: Look::Shell })
}

fn inspect_failure<'a>(facts: &Facts<'a>, look: Look) -> Option<Inspection<'a>> {
    let node = match facts.failing_node {
        Some(node) if !facts.clients.contains(node) => node,
        // The built-in client has no shell.
        _ => first_server(facts)?,
    };
    let purpose = match look {
        Look::Files => "copy the files just before the failure",
        Look::Shell | Look::Stacks => "open a shell just before the failure",
    };
    Some(Inspection { purpose, at_ns: facts.failure.at_ns, node, look })
}

fn sends_data(record: &Record) -> bool {
    record.kind == Kind::Send && record.message().is_some_and(|message| !exchange::is_control(message))
}

/// The first node of the run, whose servers precede its clients.
fn first_server<'a>(facts: &Facts<'a>) -> Option<&'a str> {
    facts.run.nodes.first().map(String::as_str)
}
