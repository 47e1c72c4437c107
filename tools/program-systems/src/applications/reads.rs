//! The reads that follow a write in the baseline. A test ends when its request fails, so an attempt sends them itself.

use std::collections::BTreeSet;

use super::resend::Recorded;
use super::traffic::Traffic;

/// The most reads that are kept for one write.
const MAX_READS: usize = 3;

/// The indices of the successful reads between a write and the next one, in the same test.
pub(super) fn after(traffic: &Traffic, write: usize) -> Vec<usize> {
    if !traffic.is_write(write) {
        return Vec::new();
    }
    let test = &traffic.requests[write].test;
    let follows = |index: &usize| !traffic.is_write(*index) && traffic.requests[*index].test == *test;
    let mut reads = Vec::from_iter((write + 1..traffic.requests.len()).take_while(follows));

    // A test that polls sends the same read many times.
    let mut seen = BTreeSet::new();
    reads.retain(|index| record(traffic, *index).is_some() && seen.insert(traffic.fingerprint(*index)));
    reads.truncate(MAX_READS);
    reads
}

/// The request with this index, if it is an HTTP/1 request to another node that has succeeded.
pub(super) fn record(traffic: &Traffic, index: usize) -> Option<Recorded> {
    let call = traffic.call_of(index)?;
    let is_usable = call.decoded.is_http1() && !call.is_loopback() && !traffic.status(index).is_error();
    Recorded::of(traffic, index).filter(|_| is_usable)
}
