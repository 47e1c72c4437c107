//! The invariant that views change when they must, and only then. Safety needs neither, and every run heals before it
//! must make progress, so no other check notices a view service that is hasty or slow.

use std::time::Duration;

use seedbed::check::{Invariant, Violation};
use seedbed::collections::Map;
use seedbed::event::On;
use seedbed::{NodeId, ensure, time, violation};

use crate::events::Heard;
use crate::notes::{Started, Stepped};
use crate::view::{ALIVE_WINDOW, Decision, FAILURE_TIMEOUT, Server, View};

/// By the pings that the view service has heard, only failed servers lose a role, only live servers get one, and no
/// role stays vacant that could be filled. Times are on the view service's clock.
#[derive(Default)]
pub struct Failover {
    view: View,
    started: Duration,
    /// The latest incarnation of each server, and its latest sign of life.
    heard: Map<NodeId, (u32, Option<Duration>)>,
    /// Whether the present step is a ping of an earlier incarnation, which leaves decisions to the next tick.
    is_outdated: bool,
}

fn clock(node: NodeId) -> Duration {
    Duration::from_nanos(time::now_on(node).as_nanos())
}

impl Failover {
    fn judge(&mut self, now: Duration, Decision { view, acked, ready, .. }: Decision) -> Result<(), Violation> {
        let before = std::mem::replace(&mut self.view, view);
        let may_wait = std::mem::take(&mut self.is_outdated);
        let heard = |server: Server| {
            self.heard
                .get(&server.node)
                .copied()
                .filter(|known| known.0 >= server.incarnation)
                .unwrap_or((server.incarnation, None))
        };
        let is_alive = |server: Server| {
            let (incarnation, seen) = heard(server);
            incarnation == server.incarnation && seen.is_some_and(|seen| now <= seen + ALIVE_WINDOW)
        };
        let has_failed = |server: Server| {
            let (incarnation, seen) = heard(server);
            incarnation > server.incarnation || now > seen.unwrap_or_default().max(self.started) + FAILURE_TIMEOUT
        };

        // A new view must be justified: it deposes only failed servers, and appoints only live ones.
        let roles = [view.primary, view.backup];
        if view != before {
            ensure!(
                roles != [before.primary, before.backup],
                about = "needless",
                number = view.number,
                "{view} changes no role"
            );
            let mut deposed = [
                before.primary.filter(|_| before.primary != view.primary),
                before.backup.filter(|_| !roles.contains(&before.backup)),
            ]
            .into_iter()
            .flatten();
            if let Some(Server { node, incarnation }) = deposed.find(|server| !has_failed(*server)) {
                return Err(violation!(
                    about = "hasty",
                    number = view.number,
                    number = before.number,
                    "deposes {} (incarnation {incarnation}), which has not failed, with {view}",
                    node.name()
                ));
            }
            if let Some(Server { node, incarnation }) = roles.into_iter().flatten().find(|server| !is_alive(*server)) {
                return Err(violation!(
                    about = "dead",
                    number = view.number,
                    "gives {} (incarnation {incarnation}), which shows no sign of life, a role in {view}",
                    node.name()
                ));
            }
            return Ok(());
        }

        // An unchanged view must be justified too: no next view is possible yet.
        let mut servers = self.heard.iter().map(|(&node, &(incarnation, _))| Server { node, incarnation });
        let has_spare = servers.any(|server| is_alive(server) && !roles.contains(&Some(server)));
        let is_due = match view.primary {
            None => has_spare,
            Some(primary) if has_failed(primary) => acked && ready && view.backup.is_some_and(is_alive),
            Some(primary) => acked && is_alive(primary) && view.backup.map_or(has_spare, has_failed),
        };
        ensure!(
            !is_due || may_wait,
            about = "slow",
            number = view.number,
            "stays in {view}, although the next view is due"
        );
        Ok(())
    }
}

impl Invariant for Failover {
    const NAME: &'static str = "failover";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Started>(|this, moment, &Started(Decision { view, .. })| {
            *this = Failover { view, started: clock(moment.node), ..Failover::default() };
            Ok(())
        });
        on.fold::<Heard>(|this, _, event| {
            let seen = (event.alive_ns > 0).then(|| Duration::from_nanos(event.alive_ns));
            let known = this.heard.entry(event.server).or_default();
            this.is_outdated = event.incarnation < known.0;
            *known = (event.incarnation, seen).max(*known);
        });
        on.note::<Stepped>(|this, moment, step| this.judge(clock(moment.node), step.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict at one second on a step from primary 0 and backup 1. Three servers were last seen at these
    /// milliseconds.
    fn verdict(seen: [u64; 3], next: Option<(u32, u32)>) -> String {
        let run = seedbed::simulate(1, move |sim| {
            let nodes = ["a", "b", "c"].map(|name| sim.node(name, || async {}));
            let server = |index: u32| Some(Server { node: nodes[index as usize], incarnation: 1 });
            let view = |number, (primary, backup)| View { number, primary: server(primary), backup: server(backup) };
            let heard = nodes.into_iter().zip(seen.map(|ms| (1, Some(Duration::from_millis(ms))))).collect();
            let mut check = Failover { view: view(2, (0, 1)), heard, ..Failover::default() };
            let view = next.map_or(check.view, |roles| view(3, roles));
            let step = Decision { view, acked: true, ready: true, ..Decision::default() };
            check.judge(Duration::from_secs(1), step).err().map(|violation| violation.about).unwrap_or_default()
        });
        run.expect("the world runs").value
    }

    #[test]
    fn a_view_changes_when_it_must_and_only_then() {
        assert_eq!(verdict([500, 900, 900], None), "");
        assert_eq!(verdict([499, 900, 900], Some((1, 2))), "");
        assert_eq!(verdict([499, 900, 900], None), "slow");
        assert_eq!(verdict([900, 499, 0], None), "slow");
        assert_eq!(verdict([500, 900, 900], Some((1, 2))), "hasty");
        assert_eq!(verdict([900, 500, 900], Some((0, 2))), "hasty");
        assert_eq!(verdict([499, 900, 749], Some((1, 2))), "dead");
        assert_eq!(verdict([900, 900, 900], Some((0, 1))), "needless");
    }
}
