//! The checks of the servers' state. They fail as soon as the state is wrong, whether or not a client notices.

use std::collections::BTreeSet;
use std::time::Duration;

use rsm::testing::FirstApply;
use seedbed::check::{Invariant, Violation};
use seedbed::collections::Map;
use seedbed::event::{Moment, On};
use seedbed::{GroupId, NodeId, ensure};

use super::{Copies, end};
use crate::directory::events::{Granted, Wrote};
use crate::directory::messages::GrantId;
use crate::events::Holds;
use crate::notes::{Asked, Issued, Listed, Locked, Stored};
use crate::write_back::events::Renewed;
use crate::write_back::locks::Mode;
use crate::{CLOCK_DRIFT, LineId};

/// The earliest moment at which a lease may end at the server that has granted it: its clock may be fast. A microsecond
/// allows for rounding.
fn expiry(moment: &Moment, left: Duration) -> u64 {
    moment.at_ns + left.div_f64(1.0 + CLOCK_DRIFT).as_nanos() as u64 + 1_000
}

/// The directory lists each valid copy, with a lease that outlasts the copy, and only the owner writes. So a restarted
/// directory must list nothing while a copy may be valid.
#[derive(Default)]
pub struct CopiesListed {
    copies: Copies,
    /// The owner of each line, and the ends of the leases.
    lines: Map<LineId, (Option<NodeId>, Map<NodeId, u64>)>,
}

impl CopiesListed {
    fn judge(&self, moment: &Moment, line: LineId) -> Result<(), Violation> {
        // The other protocols have no directory.
        let Some((_, leases)) = self.lines.get(&line) else { return Ok(()) };
        for (node, until) in self.copies.valid(moment, line) {
            let lease = leases.get(&node);
            ensure!(lease.is_some(), about = "unlisted", line, "{} has line {line}, and is not listed", node.name());
            ensure!(
                lease >= Some(&until),
                about = "lease",
                line,
                "{} may use line {line} after its lease",
                node.name()
            );
        }
        Ok(())
    }
}

impl Invariant for CopiesListed {
    const NAME: &'static str = "copies-listed";

    fn subscribe(on: &mut On<Self>) {
        Copies::follow(on, |this| &mut this.copies);
        on.event::<Holds>(|this, moment, event| this.judge(moment, event.line));
        on.note::<Listed>(|this, moment, Listed { line, owner, leases }| {
            let is_alone = owner.is_none() || leases.len() == 1;
            ensure!(is_alone, about = "shared", line, "line {line} has an owner and sharers");
            let leases = leases.iter().map(|(node, left)| (*node, expiry(moment, *left))).collect();
            this.lines.insert(*line, (*owner, leases));
            this.judge(moment, *line)
        });
        on.event::<Wrote>(|this, moment, Wrote { line, .. }| {
            let owner = this.lines.get(line).and_then(|(owner, _)| *owner);
            ensure!(owner == Some(moment.node), about = "owner", line, "writes line {line}, and is not its owner");
            Ok(())
        });
    }
}

/// Write-back: the lock service agrees with itself, with the clients and with the storage.
///
/// - An exclusive lock is the only one of its line. Each lock and each log has a session.
/// - Each valid copy has a lock, and no client's lease outlasts that of the lock service.
/// - A session has the exclusive lock of each line of which only its log has the latest change.
#[derive(Default)]
pub struct LocksCover {
    first: FirstApply,
    copies: Copies,
    locked: Locked,
    stored: Stored,
    /// The end of each client's latest lease.
    leases: Map<NodeId, u64>,
}

impl LocksCover {
    fn judge_locks(&self) -> Result<(), Violation> {
        let Locked { sessions, locks, .. } = &self.locked;
        for holders in locks.chunk_by(|one, other| one.0 == other.0) {
            let fits = holders.len() == 1 || holders.iter().all(|(_, _, mode, _)| *mode == Mode::Shared);
            ensure!(fits, about = "conflict", line = holders[0].0, "these locks conflict: {holders:?}");
        }
        for (line, session, ..) in locks {
            ensure!(
                sessions.contains_key(session),
                about = "leak",
                line,
                session,
                "session {session} is gone, and its lock of line {line} is not"
            );
        }
        Ok(())
    }

    fn judge_logs(&self) -> Result<(), Violation> {
        let Locked { sessions, locks, .. } = &self.locked;
        for (session, dirty) in &self.stored.logs {
            ensure!(
                sessions.contains_key(session),
                about = "leak",
                session,
                "session {session} is gone, and its log is not"
            );
            for line in dirty {
                let is_locked = locks.iter().any(|lock| (lock.0, lock.1, lock.2) == (*line, *session, Mode::Exclusive));
                ensure!(
                    is_locked,
                    about = "dirty",
                    line,
                    session,
                    "session {session} has a change of line {line}, and no lock"
                );
            }
        }
        Ok(())
    }

    fn judge_copies(&self, moment: &Moment, line: LineId) -> Result<(), Violation> {
        let Locked { sessions, locks, .. } = &self.locked;
        for (node, _) in self.copies.valid(moment, line) {
            let mut holders = locks.iter().filter(|lock| lock.0 == line).filter_map(|lock| sessions.get(&lock.1));
            ensure!(
                holders.any(|of| of.0 == node),
                about = "copy",
                line,
                "{} has line {line}, and no lock",
                node.name()
            );
        }
        Ok(())
    }
}

impl Invariant for LocksCover {
    const NAME: &'static str = "locks-cover";

    fn subscribe(on: &mut On<Self>) {
        Copies::follow(on, |this| &mut this.copies);
        on.note::<Locked>(|this, moment, locked| {
            if !this.first.is_first(moment, locked.index) {
                return Ok(());
            }
            for (node, left) in locked.sessions.values() {
                let lease = this.leases.entry(*node).or_default();
                *lease = expiry(moment, *left).max(*lease);
            }
            this.locked.clone_from(locked);
            this.judge_locks()?;
            this.judge_logs()?;
            this.copies.0.keys().try_for_each(|line| this.judge_copies(moment, *line))
        });
        on.note::<Stored>(|this, moment, stored| {
            if this.first.is_first(moment, stored.index) {
                this.stored.clone_from(stored);
            }
            this.judge_logs()
        });
        // The other protocols have no lock service.
        on.event::<Holds>(|this, moment, event| match this.locked.index {
            0 => Ok(()),
            _ => this.judge_copies(moment, event.line),
        });
        on.event::<Renewed>(|this, moment, event| {
            let is_covered = event.left_ns == 0 || this.leases.get(&moment.node) >= Some(&end(moment, event.left_ns));
            ensure!(is_covered, about = "lease", "may use its copies after its lease has ended at the lock service");
            Ok(())
        });
    }
}

/// Look-aside: in each cluster, and in the gutter pool, all requests for a line go to the same server.
#[derive(Default)]
pub struct OneServer(Map<(GroupId, LineId), NodeId>);

impl Invariant for OneServer {
    const NAME: &'static str = "one-server";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Asked>(|this, moment, Asked(line)| {
            let server = *this.0.entry((moment.group, *line)).or_insert(moment.node);
            ensure!(server == moment.node, line, "is asked for line {line}, which {} has", server.name());
            Ok(())
        });
    }
}

/// No two grants of a line have the same number, and a cache server never repeats a lease token, even across crashes.
/// So no late message passes for a current one.
#[derive(Default)]
pub struct UniqueNumbers {
    grants: BTreeSet<(LineId, u64, u64)>,
    tokens: BTreeSet<(NodeId, u64)>,
}

impl Invariant for UniqueNumbers {
    const NAME: &'static str = "unique-numbers";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Granted>(|this, _, &Granted { line, epoch: GrantId { boot, number } }| {
            let is_new = this.grants.insert((line, boot, number));
            ensure!(is_new, about = "grant", line, "grants line {line} with the number {number} again");
            Ok(())
        });
        on.note::<Issued>(|this, moment, Issued(token)| {
            let is_new = this.tokens.insert((moment.node, token.0));
            ensure!(is_new, about = "token", token, "gives out the token {} again", token.0);
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::event::note;
    use seedbed::observe;
    use testkit::invariants::{at, violations_of};

    use super::*;
    use crate::write_back::locks::SessionId;

    #[test]
    fn only_the_owner_writes_and_it_has_no_sharers() {
        let violations = |owner: u16, listed: u16| {
            let leases = move || (0..listed).map(|node| (NodeId::new(node), Duration::from_secs(1))).collect();
            let lists = at(1, move || note(Listed { line: 1, owner: Some(NodeId::new(owner)), leases: leases() }));
            violations_of::<CopiesListed>(vec![lists, at(0, || observe!(Wrote { line: 1, value: 10 }))])
        };
        assert_eq!(violations(0, 1), [""; 0]);
        assert_eq!(violations(1, 1), ["copies-listed:owner"]);
        assert_eq!(violations(0, 2)[0], "copies-listed:shared");
    }

    #[test]
    fn a_lock_has_a_session_and_no_rival_and_a_copy_has_a_lock() {
        // The sessions 1 and 2 are those of the servers 0 and 1, and server 0 takes a copy.
        let violations = |locks: &'static [(SessionId, Mode)]| {
            let locked = at(0, || {
                let sessions = (1..).zip([0, 1].map(|node| (NodeId::new(node), Duration::from_secs(1)))).collect();
                let locks = locks.iter().map(|(session, mode)| (7, *session, *mode, 1)).collect();
                note(Locked { index: 1, sessions, locks });
            });
            violations_of::<LocksCover>(vec![locked, at(0, || observe!(Holds { line: 7, left_ns: 1_000 }))])
        };
        assert_eq!(violations(&[(1, Mode::Shared), (2, Mode::Shared)]), [""; 0]);
        assert_eq!(violations(&[(1, Mode::Shared), (2, Mode::Exclusive)]), ["locks-cover:conflict"]);
        assert_eq!(violations(&[(1, Mode::Shared), (3, Mode::Shared)]), ["locks-cover:leak"]);
        assert_eq!(violations(&[(2, Mode::Shared)]), ["locks-cover:copy"]);
    }

    #[test]
    fn a_grant_has_a_new_number() {
        let grants = |number| at(0, move || observe!(Granted { line: 1, epoch: GrantId { boot: 7, number } }));
        assert_eq!(violations_of::<UniqueNumbers>(vec![grants(1), grants(2)]), [""; 0]);
        assert_eq!(violations_of::<UniqueNumbers>(vec![grants(2), grants(2)]), ["unique-numbers:grant"]);
    }
}
