//! The selectors by which scenarios aim faults at a role, and the protection of the last copy of the data.

use seedbed::collections::Map;
use seedbed::event::{Crashed, On};
use seedbed::system::{Keep, Protect, Selector};
use seedbed::{NodeId, time};

use crate::events::{Heard, Proposed, Ready, ViewDecided};
use crate::notes::Registered;
use crate::view::{ALIVE_WINDOW, FAILURE_TIMEOUT};

/// The primary of the latest view.
#[derive(Default)]
pub struct Primary(Option<NodeId>);

impl Selector for Primary {
    const NAME: &'static str = "primary";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<ViewDecided>(|this, _, event| {
            this.0 = Some(event.primary);
        });
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.0.into_iter().collect()
    }
}

/// The backup of the latest view.
#[derive(Default)]
pub struct Backup(Option<NodeId>);

impl Selector for Backup {
    const NAME: &'static str = "backup";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<ViewDecided>(|this, _, event| {
            this.0 = event.backup;
        });
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.0.into_iter().collect()
    }
}

/// Protects the last copy of the data from faults. The primary has a copy, and so has the backup once the view service
/// knows that it is ready. A fault may destroy one copy only while the view service is sure that the other server is
/// alive. Otherwise the view service could replace the live server and wait forever for the crashed one.
#[derive(Default)]
pub struct LastCopy {
    /// The last durable view.
    view: Option<ViewDecided>,
    /// Whether the backup of that view is durably known to be ready.
    ready: bool,
    /// The view service's node.
    service: Option<NodeId>,
    /// The primary of the proposed view, which is not durable yet.
    proposed: Option<(NodeId, u32)>,
    /// The latest incarnation of each server.
    registered: Map<NodeId, u32>,
    /// The last crashed incarnation of each server.
    lost: Map<NodeId, u32>,
    alive_ns: Map<NodeId, u64>,
}

impl Protect for LastCopy {
    fn subscribe(on: &mut On<Self>) {
        on.fold::<Proposed>(|this, moment, event| {
            this.service = Some(moment.node);
            this.proposed = Some((event.primary, event.primary_incarnation));
        });
        on.fold::<ViewDecided>(|this, _, event| {
            // A view service that has restarted reports its view again.
            this.ready &= this.view.as_ref().is_some_and(|view| view.number == event.number);
            this.view = Some(event.clone());
            this.proposed = None;
        });
        on.fold::<Ready>(|this, _, event| {
            this.ready |= this.view.as_ref().is_some_and(|view| view.number == event.number);
        });
        on.fold::<Heard>(|this, moment, event| {
            this.service = Some(moment.node);
            let known = this.alive_ns.entry(event.server).or_default();
            *known = event.alive_ns.max(*known);
        });
        on.note::<Registered>(|this, moment, &Registered(incarnation)| {
            this.registered.insert(moment.node, incarnation);
            Ok(())
        });
        on.fold::<Crashed>(|this, moment, _| {
            if let Some(&incarnation) = this.registered.get(&moment.node) {
                this.lost.insert(moment.node, incarnation);
            }
            if this.service == Some(moment.node) {
                // The proposed view was not durable.
                this.proposed = None;
                // The next incarnation knows none of these times, and its clock may start again at zero.
                this.alive_ns.clear();
            }
        });
    }

    fn memories(&self) -> Vec<Keep> {
        let keeps = |node: NodeId, incarnation: u32| self.lost.get(&node).is_none_or(|&lost| lost < incarnation);
        if let Some((node, incarnation)) = self.proposed {
            return if keeps(node, incarnation) { vec![Keep::any(1, [node])] } else { Vec::new() };
        }
        let Some(view) = &self.view else { return Vec::new() };
        let primary = Some(view.primary).filter(|&node| keeps(node, view.primary_incarnation));
        let backup = view.backup.filter(|&node| self.ready && keeps(node, view.backup_incarnation));
        let margin = (FAILURE_TIMEOUT - ALIVE_WINDOW).as_nanos() as u64;
        // The view service judges by its own clock, which may be wrong.
        let Some(service) = self.service else { return Vec::new() };
        let now = time::now_on(service).as_nanos();
        let sure_of = |node: NodeId| now - self.alive_ns.get(&node).copied().unwrap_or(0) <= margin;
        match (primary, backup) {
            (Some(primary), Some(backup)) => {
                let mut kept = vec![Keep::any(1, [primary, backup])];
                kept.extend((!sure_of(backup)).then(|| Keep::any(1, [primary])));
                kept.extend((!sure_of(primary)).then(|| Keep::any(1, [backup])));
                kept
            }
            (one, other) => vec![Keep::any(1, one.or(other))],
        }
    }
}
