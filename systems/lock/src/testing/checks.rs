//! The checks of leases and fencing tokens, as the clients see them.

use std::time::Duration;

use seedbed::check::ordered::{self, Access};
use seedbed::check::{Check, Finished, Invariant, Verdict, Violation, Violations};
use seedbed::collections::Map;
use seedbed::event::{Crashed, On};
use seedbed::{NodeId, ensure};

use super::workload::Acquire;
use crate::events::{Acquired, Released};
use crate::table::{CLOCK_DRIFT, Token};

/// No two grants have the same fencing token, and tokens ascend in real-time order, also across locks.
pub struct TokensAscend;

impl Check for TokensAscend {
    const NAME: &'static str = "tokens-ascend";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let found = ordered::check(&run.history.of::<Acquire>(), |_, held| Some(Access::Append(held.as_ref()?.token)));
        let explained = |mut violation: Violation| {
            violation.explanation = format!("with each token as the index of an append, {}", violation.explanation);
            violation
        };
        Ok(Violations::from_iter(found.into_iter().map(explained)).into())
    }
}

/// At most one client holds a lock, and fencing tokens increase.
#[derive(Default)]
pub struct MutualExclusion(Map<String, Grant>);

/// The last grant of a lock: its holder, and the period in which the holder may rely on it.
struct Grant {
    token: Token,
    holder: NodeId,
    since_ns: u64,
    until_ns: u64,
}

impl Invariant for MutualExclusion {
    const NAME: &'static str = "mutual-exclusion";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Acquired>(|this, moment, event| {
            // The client's clock may be slow.
            let until_ns = moment.at_ns + (event.left_ns as f64 / (1.0 - CLOCK_DRIFT)) as u64;
            let now = Grant { token: event.token, holder: moment.node, since_ns: moment.at_ns, until_ns };
            let Some(before) = this.0.insert(event.name.clone(), now) else { return Ok(()) };
            let Acquired { name, token, .. } = event;
            let is_over = before.until_ns <= moment.at_ns;
            ensure!(
                *token > before.token,
                about = "token",
                name,
                at = moment.at_ns,
                citing = before.since_ns,
                "the token {token} of `{name}` follows the token {} of {}",
                before.token,
                before.holder.name()
            );
            ensure!(
                is_over,
                about = "holder",
                name,
                token = before.token,
                at = moment.at_ns,
                citing = before.since_ns,
                "holds `{name}`, which {} still holds for up to {:?}",
                before.holder.name(),
                Duration::from_nanos(before.until_ns - moment.at_ns)
            );
            Ok(())
        });
        on.fold::<Released>(|this, _, event| {
            if let Some(grant) = this.0.get_mut(&event.name).filter(|grant| grant.token == event.token) {
                grant.until_ns = 0;
            }
        });
        on.fold::<Crashed>(|this, moment, _| {
            this.0.values_mut().filter(|grant| grant.holder == moment.node).for_each(|grant| grant.until_ns = 0);
        });
    }
}
