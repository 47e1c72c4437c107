//! `InstallSnapshot` (section 7, Figure 13): snapshots for servers that lag behind the leader's log. The receiver
//! acknowledges each chunk, and after an interruption the sender resumes at the last acknowledged byte.

use bytes::Bytes;
use seedbed::{planted, reachable, sometimes};

use crate::core::{Core, Role, StoreChunk};
use crate::messages::{Body, Id, Index, Position, Received, SnapshotMeta, Term};
use crate::progress::ReplicationState;

/// A snapshot that is being received.
#[derive(Clone, Debug)]
pub struct Receiving {
    from: Id,
    meta: SnapshotMeta,
    /// The number of bytes stored, from the first on.
    stored: u64,
    /// The driver is storing a chunk.
    storing: bool,
    /// The term and the round of the last chunk.
    sent_in: (Term, u64),
}

impl Receiving {
    /// The round for a reply in `term`. Each term counts its rounds anew, so the round of an earlier term would confirm
    /// reads that the leader has yet to begin. No leader waits for round 0.
    fn round(&self, term: Term) -> u64 {
        let (of, round) = self.sent_in;
        sometimes!(of < term, "raft: the term changes while a chunk of a snapshot is stored");
        if planted!("raft.snapshot-reply-echoes-old-round") {
            return round;
        }
        if of == term { round } else { 0 }
    }
}

impl Core {
    /// Discards the log entries up to `index`. The driver must have a durable snapshot of the state after that entry.
    pub fn compact(&mut self, index: Index) {
        self.log.compact(index);
    }

    /// Sends a requested chunk of a snapshot. If `meta` is another snapshot than the requested one, the transfer starts
    /// over with that snapshot.
    pub fn send_chunk(&mut self, to: Id, meta: SnapshotMeta, offset: u64, data: Bytes, done: bool) {
        let Role::Leader(leader) = &mut self.role else { return };
        let round = leader.round;
        let Some(of) = leader.progress.get_mut(to) else { return };
        let ReplicationState::Snapshot { last, .. } = &mut of.state else { return };
        if *last != meta.last {
            of.become_snapshot(meta.last);
        }
        if let ReplicationState::Snapshot { awaiting_reply, .. } = &mut of.state {
            *awaiting_reply = true;
        }
        self.send(to, Body::InstallSnapshot { meta: Box::new(meta), offset, data, done, round });
    }

    pub(super) fn on_install_snapshot(&mut self, from: Id, term: Term, chunk: StoreChunk, round: u64) {
        let last = chunk.meta.last;
        if term < self.term {
            return self
                .send_after_sync(from, Body::InstallSnapshotReply { last, received: Received::Bytes(0), round: 0 });
        }
        self.accept_leader(from);
        // A delayed message: installing an older snapshot would take the server back.
        let mut is_old = last.index <= self.log.commit_index();
        if planted!("raft.stale-snapshot-taken") {
            is_old = false;
        }
        if is_old {
            reachable!("raft: a chunk of a snapshot that the receiver no longer needs is ignored");
            return self
                .send_after_sync(from, Body::InstallSnapshotReply { last, received: Received::Installed, round });
        }
        if self.receiving.as_ref().is_none_or(|receiving| receiving.meta.last != last) {
            self.receiving =
                Some(Receiving { from, meta: chunk.meta.clone(), stored: 0, storing: false, sent_in: (term, round) });
        }
        let Some(receiving) = &mut self.receiving else { return };
        receiving.from = from;
        receiving.sent_in = (term, round);
        let mut is_busy = receiving.storing;
        if planted!("raft.snapshot-part-stored-twice") {
            is_busy = false;
        }
        if is_busy {
            return;
        }
        if chunk.offset == receiving.stored {
            receiving.storing = true;
            self.output.store.push(chunk);
        } else {
            reachable!("raft: a chunk of a snapshot arrives out of order");
            let received = Received::Bytes(receiving.stored);
            self.send_after_sync(from, Body::InstallSnapshotReply { last, received, round });
        }
    }

    /// Reports that the driver has stored a chunk, and has `total` bytes of the snapshot from the first on.
    pub fn stored_chunk(&mut self, last: Position, total: u64) {
        let Some(receiving) = self.receiving.as_mut().filter(|receiving| receiving.meta.last == last) else { return };
        receiving.storing = false;
        receiving.stored = total;
        let to = receiving.from;
        let round = receiving.round(self.term);
        self.send_after_sync(to, Body::InstallSnapshotReply { last, received: Received::Bytes(total), round });
    }

    /// Reports that the whole snapshot is durable. Returns true if the snapshot becomes the state: `lastApplied` is
    /// then its last entry. Returns false if the server has committed later entries in the meantime.
    pub fn installed(&mut self, meta: SnapshotMeta) -> bool {
        let last = meta.last;
        if let Some(receiving) = self.receiving.take_if(|receiving| receiving.meta.last == last) {
            let to = receiving.from;
            let round = receiving.round(self.term);
            self.send_after_sync(to, Body::InstallSnapshotReply { last, received: Received::Installed, round });
        }
        let mut is_newer = last.index > self.log.commit_index();
        if planted!("raft.stale-snapshot-taken") {
            is_newer = true;
        }
        sometimes!(!is_newer, "raft: the log has overtaken a snapshot that was received");
        if is_newer {
            self.log.install(meta);
        }
        is_newer
    }

    pub(super) fn on_install_snapshot_reply(&mut self, from: Id, last: Position, received: Received, round: u64) {
        self.on_round_acked(from, round);
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(of) = leader.progress.get_mut(from) else { return };
        let ReplicationState::Snapshot { last: sending, offset, awaiting_reply } = &mut of.state else { return };
        if *sending != last {
            return;
        }
        match received {
            Received::Bytes(stored) => {
                // Only progress triggers the next chunk at once. If every reply did, duplicated replies would multiply:
                // each would trigger a chunk, and each chunk a reply. A receiver with fewer bytes than before has
                // started over; the next heartbeat serves it.
                *awaiting_reply &= stored <= *offset;
                *offset = stored;
            }
            Received::Installed => {
                of.accepted(last.index);
                of.become_probe(last.index + 1);
                self.advance_commit_index();
            }
        }
    }
}
