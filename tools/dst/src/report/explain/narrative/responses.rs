//! The rule for what a server did with a message that the narrative shows. The message alone does not tell whether it
//! was obeyed, refused or ignored.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence.

use seedbed::trace::Kind;

use super::facts::Facts;
use super::faults::is_failpoint;
use super::groups::{Group, singletons};
use super::steps::has_contents;

/// The replies to those of the events that are arrivals at servers, and the failpoints that fired in their place.
pub(super) fn to_arrivals(facts: &Facts<'_>, events: &[usize]) -> Vec<Group> {
    singletons(events.iter().filter_map(|&event| response(facts, event)))
}

fn response(facts: &Facts<'_>, arrival: usize) -> Option<usize> {
    let received = &facts.run.records[arrival];
    let request = received.message().filter(|_| received.kind == Kind::Recv && !facts.is_on_client(received))?;

    let mut failpoint = None;
    let later = facts.records_in_order().skip(arrival + 1);
    for (event, record) in later.filter(|(_, record)| record.node == received.node) {
        if is_failpoint(record) {
            failpoint.get_or_insert(event);
        }
        let Some(message) = record.message().filter(|message| has_contents(facts, message)) else { continue };
        if record.kind == Kind::Send && message.to == request.from {
            return Some(event);
        }
        // From here on, a reply could be that to the next request.
        if record.kind == Kind::Recv && message.from == request.from {
            break;
        }
    }
    failpoint
}
