//! Lets the [rules](super::rule) see the content of a reply, by turning it into a status.
//!
//! A form may answer both the winner and the loser of a race with 303. So a reply that a request gets in no serial
//! order counts as a failure, and one that it gets only where it has no effect counts as a refusal.

use super::serial::Execution;
use crate::applications::content::{Response, UsualContent};
use crate::applications::status::Status;

/// The replies that the requests of a pair get in the serial orders.
#[derive(Default)]
pub(super) struct Replies(Vec<SerialReply>);

struct SerialReply {
    /// The position of its request in the pair.
    request: usize,
    status: Status,
    content: UsualContent,
    has_effect: bool,
}

impl Replies {
    /// Learns from a serial order and its repetition with other draws. The first request of an order always has an
    /// effect. With `are_copies`, either request can get each reply.
    pub(super) fn learn(&mut self, [order, repeated]: [&Execution; 2], has_second_effect: bool, are_copies: bool) {
        for (position, ((sent, response), (_, again))) in order.responses.iter().zip(&repeated.responses).enumerate() {
            for request in (0..2).filter(|request| are_copies || request == sent) {
                self.0.push(SerialReply {
                    request,
                    status: response.status.clone(),
                    content: UsualContent::new(&response.content, &again.content),
                    has_effect: position == 0 || has_second_effect,
                });
            }
        }
    }

    /// The status that the rules see for a response to the request at this position in the pair.
    pub(super) fn status(&self, request: usize, Response { status, content }: &Response) -> Status {
        let with_status = || self.0.iter().filter(|reply| reply.request == request && reply.status == *status);
        if !status.is_success() || with_status().next().is_none() {
            return status.clone();
        }
        let alike = with_status().filter(|reply| reply.content.matches(content));
        match alike.map(|reply| reply.has_effect).max() {
            Some(true) => status.clone(),
            Some(false) => Status::Refusal(format!("{status} with another reply")),
            None => Status::Answer(format!("{status} with an unusual reply")),
        }
    }
}
