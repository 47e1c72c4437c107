//! The transport `http`: the connection of a request, its redirects, and the classification of its response.

use std::time::Duration;

use seedbed::history::{self, note_request};
use seedbed::system::fault_free_since;
use seedbed::time;

use super::{Address, Answer, Session, silence};
use crate::servers::base::template::Scope;
use crate::servers::config::request::Request;
use crate::servers::wire::http::{Message, NoResponse, Response};
use crate::servers::wire::stream::{self, Stream};
use crate::servers::wire::{Problem, Unmatched, quoted, readable};

/// How many redirects a request follows. This is the limit of the Fetch standard, and so of browsers.
const REDIRECTS: usize = 20;

impl<'a> Session<'a> {
    /// Sends an HTTP request, follows its redirects, and classifies the last response.
    pub(super) async fn fetch(
        &mut self,
        request: &Request,
        mut message: Message,
        scope: Scope<'_>,
        timeout: Duration,
    ) -> Result<Answer<'a>, Problem> {
        let began = history::now_ns();
        // Servers also answer 302 and 303 after they have performed a request. A later response can then no longer
        // prove that the request has had no effect.
        let mut may_be_performed = false;
        for redirects in 0..=REDIRECTS {
            let (response, host) = match self.round_trip(&message, timeout).await {
                Ok(exchanged) => exchanged,
                // The original request has been sent, so its outcome is unknown.
                Err(Problem::NotSent(why)) if redirects > 0 => {
                    return Err(Problem::NoReply(format!("after a redirect, {why}")));
                }
                Err(problem) => return Err(problem),
            };

            let points_to_result = matches!(response.status, 302 | 303);
            let is_accepted = || request.ok.as_ref().is_some_and(|ok| ok.find(&response.text(), scope).is_some());
            // If `ok` accepts such a response to a write, the write has succeeded, and the redirect is not followed.
            let is_result = points_to_result && !message.is_retrieval() && is_accepted();
            if !is_result && let Some(next) = message.redirected(&response, &host) {
                may_be_performed |= points_to_result;
                message = next;
                continue;
            }

            // A body without a length ends when the connection closes, so a crash of the server can truncate it
            // unnoticed (RFC 9112, section 8).
            let has_met_fault = fault_free_since().is_none_or(|since| since >= began);
            let may_be_cut = response.lacks_length && has_met_fault;
            let answer = self.judge_response(request, scope, &response);
            if may_be_cut {
                return allow_for_truncation(answer, &response);
            }
            let claims_no_effect =
                matches!(answer, Ok(Answer::Redirected(_)) | Err(Problem::Failed(_) | Problem::Rejected(_)));
            if claims_no_effect && may_be_performed {
                return Err(Problem::Ambiguous(response.summary()));
            }
            return answer;
        }
        Err(Problem::NoReply(format!("the request was redirected more than {REDIRECTS} times")))
    }

    /// Exchanges one request for its response. Also returns the name and the port of the server.
    async fn round_trip(&mut self, message: &Message, timeout: Duration) -> Result<(Response, String), Problem> {
        let own = self.link().address;
        let Address { node, port } = match &message.target.authority {
            Some((host, port)) => Address { node: self.resolve(host)?, port: Some(*port) },
            None => own,
        };

        // A request to another address has a connection of its own, and leaves the link as it is.
        let is_on_link = node.id == own.node.id && port == own.port;
        let port = port.expect("it has been validated");
        let idle = if is_on_link { self.link().stream.take() } else { None };
        let is_reused = idle.is_some();
        let mut stream = match idle {
            Some(Stream(stream)) => stream,
            None => stream::connect(node.id, port, timeout).await.map_err(Problem::NotSent)?,
        };

        note_request(Some(&node.name), || readable(message.summary().trim_end()));
        let host = format!("{}:{port}", node.name);
        let mut received = Vec::new();
        let exchanged = time::timeout(timeout, message.exchange(&mut stream, &host, &mut received)).await;
        let response = match exchanged {
            Ok(Ok(response)) => response,
            Ok(Err(NoResponse::Closed(why))) if is_reused => return Err(self.lost_connection(why)),
            Ok(Err(NoResponse::Closed(why))) => return Err(Problem::NoReply(why)),
            Ok(Err(NoResponse::Invalid(why))) => return Err(invalid_response(why, &received)),
            Err(_timed_out) if received.is_empty() => return Err(Problem::NoReply(silence(timeout))),
            Err(_timed_out) => return Err(invalid_response("the response is incomplete", &received)),
        };
        // With 408, a server announces that it closes an idle connection. That may cross a request on its way.
        if is_reused && response.status == 408 {
            return Err(self.lost_connection(response.summary()));
        }

        self.observe(&response.summary());
        if is_on_link && response.keeps_alive && !self.params.has_single_use_connections.get() {
            self.link().stream = Some(Stream(stream));
        }
        Ok((response, host))
    }

    /// Classifies a response by the patterns of its request, or else by its status.
    fn judge_response(
        &mut self,
        request: &Request,
        scope: Scope<'_>,
        response: &Response,
    ) -> Result<Answer<'a>, Problem> {
        let shown = response.summary();
        // The status decides only if there is no `ok`.
        let default = if request.ok.is_some() || (200..300).contains(&response.status) {
            Ok(())
        } else {
            Err(Problem::Unmatched(Unmatched::new(format!("the response is {}", quoted(&shown)), &shown)))
        };
        let mut answer = self.judge(request, scope, &response.text(), &shown, default)?;
        if let Answer::Accepted(reply) = &mut answer
            && !reply.has_group
            && !reply.is_empty
        {
            // Only the body is the result, because a header may repeat a value, for example as an entity tag.
            reply.result = response.body.clone();
            reply.is_delimited = true;
        }
        Ok(answer)
    }
}

/// Weakens the answer from a response that a fault may have truncated.
fn allow_for_truncation<'a>(answer: Result<Answer<'a>, Problem>, response: &Response) -> Result<Answer<'a>, Problem> {
    match answer {
        // The caller decides whether a truncated `value` is usable. No other group could be relied on.
        Ok(Answer::Accepted(mut reply)) if reply.groups.keys().all(|name| name == "value") => {
            reply.may_be_cut = true;
            Ok(Answer::Accepted(reply))
        }
        _ => Err(Problem::NoReply(format!("a fault may have cut {}", quoted(&response.summary())))),
    }
}

fn invalid_response(why: &str, received: &[u8]) -> Problem {
    let reply = String::from_utf8_lossy(received);
    Problem::Unmatched(Unmatched::new(format!("{why}: {}", quoted(&reply)), &reply))
}
