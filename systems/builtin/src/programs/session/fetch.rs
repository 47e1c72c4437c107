//! An HTTP request of a session: its connection, its redirects, and what its response proves.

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
        // Servers also answer 302 and 303 when they have performed a request. What follows cannot disprove that.
        let mut may_be_performed = false;
        for redirects in 0..=REDIRECTS {
            let (response, host) = self.round_trip(&message, timeout).await.map_err(|problem| match problem {
                Problem::NotSent(why) if redirects > 0 => Problem::NoReply(format!("after a redirect, {why}")),
                problem => problem,
            })?;
            let points_to_result = matches!(response.status, 302 | 303);
            let is_accepted = || request.ok.as_ref().is_some_and(|ok| ok.find(&response.text(), scope).is_some());
            let is_result = points_to_result && !message.is_retrieval() && is_accepted();
            if let Some(next) = message.redirected(&response, &host).filter(|_| !is_result) {
                may_be_performed |= points_to_result;
                message = next;
                continue;
            }
            // The death of a server ends a body without a length just as its completion does (RFC 9112, section 8).
            let may_be_cut = response.lacks_length && fault_free_since().is_none_or(|since| since >= began);
            return match self.judge_response(request, scope, &response) {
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
        let idle = self.link().stream.take_if(|_| is_on_link);
        let is_reused = idle.is_some();
        let mut stream = match idle {
            Some(Stream::Tcp(stream)) => stream,
            _ => stream::connect(node.id, port, timeout).await.map_err(Problem::NotSent)?,
        };
        note_request(Some(&node.name), || readable(message.summary().trim_end()));
        let (host, mut received) = (format!("{}:{port}", node.name), Vec::new());
        let exchanged = time::timeout(timeout, message.exchange(&mut stream, &host, &mut received)).await;
        let invalid = |why: &str| {
            let reply = String::from_utf8_lossy(&received).into_owned();
            Problem::Unmatched(Unmatched::new(format!("{why}: {}", quoted(&reply)), &reply))
        };
        let response = match exchanged {
            // A server may announce that it closes an idle connection just as a request is under way.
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
            self.link().stream = Some(Stream::Tcp(stream));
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
        let default = match response.status {
            _ if request.ok.is_some() => Ok(()),
            200..300 => Ok(()),
            _ => Err(Problem::Unmatched(Unmatched::new(format!("the response is {}", quoted(&shown)), &shown))),
        };
        let mut answer = self.judge(request, scope, &response.text(), &shown, default)?;
        if let Answer::Accepted(reply) = &mut answer
            && !reply.has_group
            && !reply.is_empty
        {
            // A header may well repeat a value, for example as an entity tag.
            (reply.result, reply.is_delimited) = (response.body.clone(), true);
        }
        Ok(answer)
    }
}
