//! The transport `send`: the request is a text on a TCP connection. The client does not know the framing of the
//! protocol, so the reply ends as soon as a pattern matches the bytes that have arrived.

use std::time::Duration;

use seedbed::history::note_request;
use seedbed::time;

use super::classify::{Classified, Meaning, mismatch};
use super::{Address, Answer, Session, silence};
use crate::servers::base::template::Scope;
use crate::servers::config::request::Request;
use crate::servers::wire::stream::{self, Stream};
use crate::servers::wire::{Problem, readable};

/// In a smoke test, a reply counts as complete after this much silence.
const SILENCE: Duration = Duration::from_millis(20);

/// From this length on, a reply is not searched after each packet. See [`receive_more`].
const LONG_REPLY_BYTES: usize = 16 * 1024;

/// How long the client waits for the next packet of a long reply before it searches the reply.
const PACKET_WAIT: Duration = Duration::from_millis(5);

impl<'a> Session<'a> {
    /// Sends `text` on the link, and classifies the reply.
    pub(super) async fn send(
        &mut self,
        request: &Request,
        text: &str,
        scope: Scope<'_>,
        timeout: Duration,
    ) -> Result<Answer<'a>, Problem> {
        let node = self.link().address.node;
        let is_reused = self.link().stream.is_some();
        let mut stream = self.take_stream().await?;
        note_request(Some(&node.name), || readable(text.trim_end()));

        let mut received = String::new();
        let exchange = async {
            stream.send(text).await?;
            self.receive_until_match(request, scope, &mut stream, &mut received).await
        };
        let result = time::timeout(timeout, exchange).await;
        if !received.is_empty() {
            self.observe(&received);
        }

        // Without a match, the stream is dropped, so that the rest of the reply cannot reach the next request.
        let winner = match result {
            Ok(Ok(winner)) => winner,
            Ok(Err(why_closed)) if received.is_empty() && is_reused => return Err(self.lost_connection(why_closed)),
            Ok(Err(why_closed)) if received.is_empty() => return Err(Problem::NoReply(why_closed)),
            Err(_timed_out) if received.is_empty() => return Err(Problem::NoReply(silence(timeout))),
            // Something has arrived before the close or the timeout, but no pattern matches it.
            Ok(Err(_)) | Err(_) => {
                let ok = request.ok.as_ref().expect("only a request with `ok` reads a reply");
                return Err(mismatch(ok, scope, &received, &received));
            }
        };

        // The smoke test checks that `ok` does not match too early, and needs the whole reply for that.
        let mut extremes = None;
        if self.is_smoke_test
            && winner.meaning == Meaning::Ok
            && let Some(ok) = &request.ok
        {
            received += &stream.receive_rest(SILENCE).await.text;
            extremes = ok.extremes(&received, scope);
        }
        self.link().stream = Some(stream);

        let matched_part = &received[..winner.found.end];
        let mut answer = self.answer(winner, matched_part, &received)?;
        if let Answer::Accepted(reply) = &mut answer {
            reply.extremes = extremes;
        }
        Ok(answer)
    }

    /// Appends to `received` until a pattern matches. An error says how the stream has ended.
    async fn receive_until_match(
        &self,
        request: &Request,
        scope: Scope<'_>,
        stream: &mut Stream,
        received: &mut String,
    ) -> Result<Classified, String> {
        // A request without `ok` expects no reply.
        if request.ok.is_none() {
            return Ok(Classified::accept_all(""));
        }
        loop {
            receive_more(stream, received).await?;
            // The first match to end counts, so that it does not matter how the reply was split into packets.
            let matches = self.matches(request, received, scope);
            if let Some(winner) = matches.into_iter().min_by_key(|classified| classified.found.end) {
                return Ok(winner);
            }
        }
    }

    /// Takes the stream of the link, or opens one.
    async fn take_stream(&mut self) -> Result<Stream, Problem> {
        if let Some(stream) = self.link().stream.take() {
            return Ok(stream);
        }
        let connect = self.params.connect();
        let Address { node, port } = self.link().address;
        let port = port.expect("it has been validated");
        stream::connect(node.id, port, connect.timeout.duration()).await.map(Stream).map_err(Problem::NotSent)
    }
}

/// Appends what arrives next to a reply.
///
/// The patterns search the reply from its beginning after each call, so their cost could grow with the square of its
/// length. A long reply is therefore extended by a quarter at a time, as long as more keeps arriving.
async fn receive_more(stream: &mut Stream, reply: &mut String) -> Result<(), String> {
    let enough = if reply.len() < LONG_REPLY_BYTES { 0 } else { reply.len() + reply.len() / 4 };
    *reply += &stream.receive().await?;
    while reply.len() < enough
        && let Ok(Ok(more)) = time::timeout(PACKET_WAIT, stream.receive()).await
    {
        *reply += &more;
    }
    Ok(())
}
