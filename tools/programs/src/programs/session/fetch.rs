//! The transport `http`: the connection of a request, its redirects, and the classification of its response.

use std::time::Duration;

use seedbed::history::{self, note_request};
use seedbed::system::fault_free_since;
use seedbed::time;

use super::{Address, Answer, Session, silence};
use crate::programs::base::template::Scope;
use crate::programs::config::request::Request;
use crate::programs::wire::http::{Message, NoResponse, Response};
use crate::programs::wire::stream::{self, Stream};
use crate::programs::wire::{Problem, Unmatched, quoted, readable};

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
            let (response, host) = self.round_trip(&message, timeout).await.map_err(|problem| match problem {
                // The original request has been sent, so its outcome is unknown.
                Problem::NotSent(why) if redirects > 0 => Problem::NoReply(format!("after a redirect, {why}")),
                problem => problem,
            })?;

            let points_to_result = matches!(response.status, 302 | 303);
            let is_accepted = || request.ok.as_ref().is_some_and(|ok| ok.find(&response.text(), scope).is_some());
            // If `ok` accepts such a response to a write, the write has succeeded, and the redirect is not followed.
            let is_result = points_to_result && !message.is_retrieval() && is_accepted();
            if !is_result && let Some(next) = message.redirected(&response, &host) {
                may_be_performed |= points_to_result;
                message = next;
                continue;
            }

            // The death of a server ends a body without a length just as its completion does (RFC 9112, section 8).
            let may_be_cut = response.lacks_length && fault_free_since().is_none_or(|since| since >= began);
            return match self.judge_response(request, scope, &response) {
                // The caller decides whether a truncated result is usable. No other group could be relied on.
                Ok(Answer::Accepted(mut reply)) if !may_be_cut || reply.groups.keys().all(|name| name == "value") => {
                    reply.may_be_cut = may_be_cut;
                    Ok(Answer::Accepted(reply))
                }
                _ if may_be_cut => {
                    Err(Problem::NoReply(format!("a fault may have cut {}", quoted(&response.summary()))))
                }
                Ok(Answer::Redirected(_)) | Err(Problem::Failed(_) | Problem::Rejected(_)) if may_be_performed => {
                    Err(Problem::Ambiguous(response.summary()))
                }
                answer => answer,
            };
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
        let is_on_link = (node.id, port) == (own.node.id, own.port);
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
        let invalid = |why: &str| {
            let reply = String::from_utf8_lossy(&received).into_owned();
            Problem::Unmatched(Unmatched::new(format!("{why}: {}", quoted(&reply)), &reply))
        };
        let response = match exchanged {
            // With 408, a server announces that it closes an idle connection. That may cross a request on its way.
            Ok(Ok(response)) if is_reused && response.status == 408 => Err(self.lost_connection(response.summary())),
            Ok(Ok(response)) => Ok(response),
            Ok(Err(NoResponse::Closed(why))) if is_reused => Err(self.lost_connection(why)),
            Ok(Err(NoResponse::Closed(why))) => Err(Problem::NoReply(why)),
            Ok(Err(NoResponse::Invalid(why))) => Err(invalid(why)),
            Err(_) if received.is_empty() => Err(Problem::NoReply(silence(timeout))),
            Err(_) => Err(invalid("the response is incomplete")),
        }?;

        self.observe(&response.summary());
        if is_on_link && response.keeps_alive && !self.params.has_single_use_connections.get() {
            self.link().stream = Some(Stream(stream));
        }
        Ok((response, host))
    }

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
