//! The client side of RPC.

use std::time::Duration;

use super::Service;
use super::calls::Call;
use super::wire::{self, Frame};
use crate::api::net::send_from;
use crate::api::time::{self, Instant};
use crate::base::Addr;
use crate::base::codec::{self, CodecError};
use crate::base::ports::REPLY_PORT;
use crate::world::{self, Mutation};

/// The reason why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RpcError {
    /// No reply arrived before the timeout. The request may have been executed, may be executed later, or may never be
    /// executed.
    #[error("no reply in time; the request may or may not have been executed")]
    Timeout,
    /// The server could not decode the request, because the two sides use different types. The request was not
    /// executed.
    #[error("the server could not decode the request")]
    Malformed,
    /// The request could not be encoded, or the reply could not be decoded.
    #[error(transparent)]
    Codec(#[from] CodecError),
}

/// The timeout and the retry policy of a call.
#[derive(Clone, Copy, Debug)]
pub struct CallOptions {
    timeout: Duration,
    retry: Option<Duration>,
}

impl CallOptions {
    /// Returns options that send the request once and wait up to `timeout` for the reply.
    pub fn timeout(timeout: Duration) -> CallOptions {
        CallOptions { timeout, retry: None }
    }

    /// Retransmits the request every `period` until it is answered or times out.
    ///
    /// # Panics
    /// Panics if `period` is zero.
    pub fn retry(mut self, period: Duration) -> CallOptions {
        assert!(!period.is_zero(), "the retry period must be above zero");
        self.retry = Some(period);
        self
    }
}

impl From<Duration> for CallOptions {
    fn from(timeout: Duration) -> Self {
        CallOptions::timeout(timeout)
    }
}

/// Sends a request and awaits the reply. `options` is a timeout, or [`CallOptions`].
pub async fn call<S: Service>(
    to: Addr,
    request: &S::Request,
    options: impl Into<CallOptions>,
) -> Result<S::Reply, RpcError> {
    let CallOptions { timeout, retry } = options.into();
    let deadline = time::now() + timeout;
    let open = Call::open();
    let bytes = wire::encode(Frame::Request(open.id), request)?;
    let reply = exchange(&open, to, bytes, retry, deadline).await?;
    match wire::split(&reply) {
        Some((Frame::Reply(_), body)) => Ok(codec::decode(body)?),
        _ => Err(RpcError::Malformed),
    }
}

/// Sends a one-way request, which gets no reply.
pub fn send<S: Service>(to: Addr, request: &S::Request) -> Result<(), RpcError> {
    let bytes = wire::encode(Frame::OneWay, request)?;
    send_from(REPLY_PORT, to, bytes);
    Ok(())
}

/// Sends `bytes` once or repeatedly until the call is answered.
async fn exchange(
    call: &Call,
    to: Addr,
    bytes: Vec<u8>,
    retry: Option<Duration>,
    deadline: Instant,
) -> Result<Vec<u8>, RpcError> {
    if world::with(|world| world.mutates(Mutation::CallsRetried)) {
        send_from(REPLY_PORT, to, bytes.clone());
        let first_ends = retry.map_or(deadline, |period| deadline.min(time::now() + period));
        let _ignored = time::timeout_at(first_ends, call.reply()).await;
    }
    let Some(period) = retry else {
        send_from(REPLY_PORT, to, bytes);
        return time::timeout_at(deadline, call.reply()).await.map_err(|_| RpcError::Timeout);
    };
    loop {
        send_from(REPLY_PORT, to, bytes.clone());
        let next = (time::now() + period).min(deadline);
        match time::timeout_at(next, call.reply()).await {
            Ok(reply) => return Ok(reply),
            Err(_) if time::now() >= deadline => return Err(RpcError::Timeout),
            Err(_) => {}
        }
    }
}
