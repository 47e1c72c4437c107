//! Decides which refusals of an `acquire` claim that the lock is held, so that the checker can verify that claim.
//!
//! A client program says so itself. A template has only the pattern `fail`, which may also match replies such as "not
//! the leader". A server may even call a free lock held for good reasons: it waits for old leases after its restart, or
//! two requests have collided. So a refusal counts only under these conditions:
//!
//! - The same server has granted or released the lock, and no fault has been active since the lock was last granted.
//! - No other request for the lock overlaps it.
//! - The same reply was seen while a lock was held, and `fail` matches no other reply in the absence of faults.

use check::recording::{Cause, Completion, Function, Purpose, Request};

use crate::servers::wire::unmatched::shape;

/// What the pattern `fail` of `acquire` has matched in the absence of faults.
#[derive(Default)]
pub(super) enum Refusals {
    #[default]
    None,
    /// All replies had this [`shape`].
    Uniform {
        shape: String,
        /// Whether one of them came while its lock was held.
        means_held: bool,
        /// The indexes of the requests that were recorded as claims.
        claims: Vec<usize>,
    },
    /// The pattern matches several kinds of reply.
    Ambiguous,
}

/// The circumstances of a refusal, according to the other requests for its lock.
#[derive(PartialEq, Eq)]
enum Situation {
    /// The lock has not been granted since the last fault.
    Recovering,
    Held,
    /// The lock was released, and only a request with an unknown outcome could explain the refusal.
    Released,
    Unclear,
}

impl Refusals {
    /// Notes that the acquire at `index` has just been refused with this reply, and updates the causes of failures.
    pub(super) fn note(&mut self, requests: &mut [Request], index: usize, reply: &str) {
        let situation = situation(requests, index);
        if situation == Situation::Recovering {
            return;
        }
        let found = shape(reply);
        if matches!(self, Refusals::None) {
            *self = Refusals::Uniform { shape: found.clone(), means_held: false, claims: Vec::new() };
        }
        let Refusals::Uniform { shape, means_held, claims } = self else { return };

        if *shape != found {
            for &claim in claims.iter() {
                set_cause(&mut requests[claim], Cause::Refusal);
            }
            *self = Refusals::Ambiguous;
        } else if situation == Situation::Held {
            *means_held = true;
        } else if situation == Situation::Released && *means_held {
            set_cause(&mut requests[index], Cause::Mismatch);
            claims.push(index);
        }
    }
}

fn situation(requests: &[Request], index: usize) -> Situation {
    let refused = &requests[index];
    let Some(Completion { fault_free_since: Some(fault_free_since), .. }) = refused.completion else {
        return Situation::Recovering;
    };

    let mut is_released = false;
    let mut has_served = false;
    let mut is_alone = true;
    let recent = requests.iter().rev().take_while(|other| other.invoked.ns >= fault_free_since);
    for other in recent.filter(|other| other.key == refused.key && other.invoked != refused.invoked) {
        is_alone &= other.completion.as_ref().is_some_and(|completion| completion.at < refused.invoked);
        if other.success().is_none() {
            continue;
        }
        has_served |= other.server == refused.server;
        if other.function == Function::Release {
            is_released = true;
        } else if !is_released {
            return Situation::Held;
        } else {
            // During the smoke test, a release without effect may be an error in its template.
            let is_conclusive = is_alone && has_served && refused.purpose != Purpose::SmokeTest;
            return if is_conclusive { Situation::Released } else { Situation::Unclear };
        }
    }
    Situation::Recovering
}

fn set_cause(request: &mut Request, cause: Cause) {
    if let Some(Completion { result: Err(failure), .. }) = &mut request.completion {
        failure.cause = cause;
    }
}
