//! A client: acquires a lock, and knows how long its lease lasts.

use std::time::Duration;

use seedbed::time::Instant;
use seedbed::{OpError, observe, planted, reachable, time};
use serde::Serialize;

use crate::events::{Acquired, Released};
use crate::table::{CLOCK_DRIFT, Command, Table, Token};

/// A lock that the client holds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub struct Held {
    /// The name of the lock.
    pub name: String,
    /// The fencing token, for the protected resource.
    pub token: Token,
    /// The end of the lease, by the client's clock.
    pub until: Instant,
}

/// Acquires the lock of that name for `lease`; `None` if another grant holds it. The lease counts from before the
/// request leaves.
///
/// # Errors
///
/// As [`rsm::Client::execute`], after `within`.
pub async fn acquire(
    client: &mut rsm::Client<Table>,
    name: &str,
    lease: Duration,
    within: Duration,
) -> Result<Option<Held>, OpError> {
    let asked = time::now();
    let granted = client.execute(Command::Acquire(name.to_owned(), lease), asked + within).await?;
    let Some(token) = granted else { return Ok(None) };
    let mut from = asked;
    if planted!("lock.lease-from-reply") {
        from = time::now();
    }
    let until = from + lease.mul_f64((1.0 - CLOCK_DRIFT) / (1.0 + CLOCK_DRIFT));
    let left = until.duration_since(time::now());
    if left.is_zero() {
        reachable!("lock: a grant arrives after its lease");
        return Ok(None);
    }
    observe!(Acquired { name: name.to_owned(), token, left_ns: left.as_nanos() as u64 });
    Ok(Some(Held { name: name.to_owned(), token, until }))
}

/// Releases the lock. The client no longer holds it, whatever the outcome of the request.
///
/// # Errors
///
/// As [`rsm::Client::execute`], after `within`.
pub async fn release(client: &mut rsm::Client<Table>, held: Held, within: Duration) -> Result<(), OpError> {
    let Held { name, token, .. } = held;
    observe!(Released { name: name.clone(), token });
    client.execute(Command::Release(name, token), time::now() + within).await.map(drop)
}
