//! Requests to an HTTP server in the suite's own process, as with supertest or Go's `httptest.Server`.
//!
//! The suite and the application then share a node, and only the time tells their calls apart: while a request is open,
//! the calls of that node are the application's. The suite cannot be held without the application either. So each reply
//! *lingers* for a moment before the suite gets it, in which the application finishes what it does after replying.

use std::collections::BTreeSet;
use std::time::Duration;

use protocols::{Codecs, Part};
use seedbed::attempt::{self, SeenWrite};
use seedbed::{Addr, task, time};

use super::{Call, Traffic, now, with};
use crate::applications::SHORTEST_TIMEOUT;
use crate::codecs::Libraries;

/// It is far below the timeouts of tests, and far above the time of a few calls to a database.
const LINGER: Duration = Duration::from_millis(50);

/// The beginning of the preface of HTTP/2: see section 3.4 of RFC 9113.
const HTTP2: &[u8] = b"PRI * HTTP/2.0";

impl Traffic {
    /// Whether a write within one node is on an HTTP connection of the client. A forwarded port is left out, since its
    /// bytes are seen again on their way to the other node.
    pub(super) fn watches_loopback(&self, write: &SeenWrite<'_>) -> bool {
        if !self.is_client(write.from.node) {
            return false;
        }
        if write.is_reply {
            return self.flows.contains_key(&(write.to, write.from));
        }
        let is_http = || write.bytes.starts_with(HTTP2) || Libraries.request_line(write.bytes).is_some();
        self.flows.contains_key(&(write.from, write.to)) || (!self.forwarded.contains(&write.to.port) && is_http())
    }

    /// Delays the reply to the call at `index`.
    pub(super) fn linger(&mut self, index: usize) {
        let (caller, callee) = self.calls[index].ends();
        attempt::hold_stream(callee, caller);
        self.lingering.insert(index);
        task::spawn(async move {
            time::sleep(LINGER).await;
            attempt::release_stream(callee, caller);
            with(|traffic| traffic.lingering.remove(&index));
            attempt::halt();
        });
    }

    /// Whether a new call of the client is the suite's, although a request on loopback is still open. The suite may
    /// send several requests at once, or its test may have timed out, so that it now cleans up.
    pub(super) fn has_suite_gone_on(&self, callee: Addr, first: &Part) -> bool {
        let latest = self.requests.len() - 1;
        let Some(open) = self.call_of(latest).filter(|call| call.is_loopback()) else { return false };
        let mut call = protocols::Call::new(&Libraries);
        call.add(first);
        let shape = call.request_shape();

        // Supertest opens another port for each request, so the route must tell the application from a stub.
        let is_known_route = || self.calls_from(0).any(|call| call.decoded.request_shape() == shape);
        let is_for_application = callee == open.callee || (self.is_client(callee.node) && is_known_route());
        let may_have_timed_out = now() - self.requests[latest].began > SHORTEST_TIMEOUT;
        is_for_application || (may_have_timed_out && self.known.calls_of_suite.contains(&shape))
    }

    /// The value for [`Known::calls_of_suite`](super::Known::calls_of_suite).
    pub(in super::super) fn calls_of_suite(&self) -> BTreeSet<String> {
        let shapes = |is_from_suite: bool| {
            let calls = self.calls.iter().filter(|call| self.is_client(call.caller.node));
            let calls = calls.filter(|call| call.is_from_suite == is_from_suite);
            BTreeSet::from_iter(calls.map(|call| call.decoded.request_shape()))
        };
        &shapes(true) - &shapes(false)
    }

    /// Whether the suite's own process has not finished with a request on loopback.
    pub(in super::super) fn is_served_in_process(&self, request: usize) -> bool {
        let is_served = |call: &Call| call.decoded.is_pending() && attempt::is_connected(call.callee, call.caller);
        self.call_of(request).is_some_and(|call| call.is_loopback() && is_served(call))
    }
}
