//! The invariant, checked against the leases as the clients see them.

use sim::check::Invariant;
use sim::collections::Map;
use sim::event::{Crashed, On};
use sim::{NodeId, ensure};

use crate::events::{Acquired, Released};
use crate::table::{CLOCK_DRIFT, Token};

/// At most one client holds a lock, and fencing tokens increase.
#[derive(Default)]
pub struct MutualExclusion(Map<String, Grant>);

/// The last grant of a lock: its holder, and the latest moment at which the holder may rely on it.
struct Grant {
    token: Token,
    holder: NodeId,
    until_ns: u64,
}

impl Invariant for MutualExclusion {
    const NAME: &'static str = "mutual-exclusion";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Acquired>(|this, moment, event| {
            // The client's clock may be slow.
            let until_ns = moment.at_ns + (event.left_ns as f64 / (1.0 - CLOCK_DRIFT)) as u64;
            let now = Grant { token: event.token, holder: moment.node, until_ns };
            let Some(before) = this.0.insert(event.name.clone(), now) else { return Ok(()) };
            let (Acquired { name, token, .. }, is_over) = (event, before.until_ns <= moment.at_ns);
            ensure!(*token > before.token, about = "token", "the token {token} of `{name}` follows {}", before.token);
            ensure!(is_over, about = "holder", "holds `{name}`, which {} still holds", before.holder.name());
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
