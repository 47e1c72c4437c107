//! A replica, which is the primary or a backup as the view says.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::sleep;
use tracing::{debug, info, warn};

use crate::bugs::bug;
use crate::disk::Journal;
use crate::message::{Reply, Request, View};
use crate::net::{self, Peer, unexpected};
use crate::store::{Append, Entry, Store};
use crate::{CALL_TIMEOUT, HEARTBEAT_INTERVAL};

/// A snapshot is larger than other requests, and takes two syncs.
const INSTALL_TIMEOUT: Duration = Duration::from_millis(200);
/// The number of entries after which the journal is rewritten.
const CHECKPOINT_INTERVAL: u64 = 1000;

enum Role {
    Backup,
    /// The primary, whose backups may lack some of its state. It serves no client until they have installed that.
    Syncing,
    /// The primary, whose backups have all of its state.
    Serving,
}

struct Replica {
    address: String,
    store: Store,
    journal: Journal,
    role: Role,
    backups: Vec<Peer>,
}

/// Runs a replica. `address` is also its name in the views.
pub async fn serve(address: &str, coordinator: &str, directory: &Path) -> io::Result<()> {
    let (journal, store) = Journal::recover(directory.join("journal"))?;
    info!(epoch = store.epoch, index = store.index, "replica recovered");
    let replica = Replica { address: address.to_owned(), store, journal, role: Role::Backup, backups: Vec::new() };
    // The lock is held across the calls to the backups, so that they get the entries in order.
    let replica = Arc::new(Mutex::new(replica));
    let synced = Arc::new(AtomicU64::new(0));
    let (publisher, views) = watch::channel(View::default());
    tokio::spawn(send_heartbeats(address.to_owned(), Peer::new(coordinator), synced.clone(), publisher));
    tokio::spawn(follow_views(replica.clone(), views, synced));
    net::listen(address, move |request| {
        let replica = replica.clone();
        async move { replica.lock().await.handle(request).await }
    })
    .await
}

/// Does not take the replica's lock, since a primary that waits for a dead backup must not appear dead itself.
async fn send_heartbeats(address: String, mut coordinator: Peer, synced: Arc<AtomicU64>, views: watch::Sender<View>) {
    loop {
        let heartbeat = Request::Heartbeat { replica: address.clone(), synced: synced.load(Ordering::Relaxed) };
        match coordinator.call(&heartbeat, CALL_TIMEOUT).await {
            Ok(Reply::View { view }) => drop(views.send_replace(view)),
            Ok(reply) => warn!(error = %unexpected(reply), "heartbeat failed"),
            Err(error) => warn!(%error, "heartbeat failed"),
        }
        sleep(HEARTBEAT_INTERVAL).await;
    }
}

/// Wakes at each answer to a heartbeat, which also paces the attempts to bring the backups up to date.
async fn follow_views(replica: Arc<Mutex<Replica>>, mut views: watch::Receiver<View>, synced: Arc<AtomicU64>) {
    let mut epoch = 0;
    while views.changed().await.is_ok() {
        let mut replica = replica.lock().await;
        let view = views.borrow_and_update().clone();
        // The snapshot of a later primary may have overtaken this view.
        if view.epoch > epoch && view.epoch >= replica.store.epoch {
            epoch = view.epoch;
            replica.enter(&view);
        }
        if matches!(replica.role, Role::Syncing) && replica.sync_backups().await {
            synced.store(epoch, Ordering::Relaxed);
        }
    }
}

impl Replica {
    fn enter(&mut self, View { epoch, members, .. }: &View) {
        if members.first() == Some(&self.address) {
            // This fences the previous primary, which cannot finish an operation without us.
            self.store.epoch = *epoch;
            self.journal.checkpoint(&self.store);
            self.backups = members[1..].iter().map(|backup| Peer::new(backup)).collect();
            self.role = Role::Syncing;
            info!(epoch, index = self.store.index, backups = ?&members[1..], "acting as primary");
        } else {
            self.role = Role::Backup;
            info!(epoch, primary = %members[0], is_member = members.contains(&self.address), "following");
        }
    }

    async fn sync_backups(&mut self) -> bool {
        let mut snapshot = self.store.clone();
        if bug("forgotten-sessions") {
            snapshot.sessions.clear();
        }
        let limit = if !bug("endless-transfer") { INSTALL_TIMEOUT } else { Duration::MAX };
        let is_synced = self.call_backups("install", Request::Install { snapshot }, limit).await;
        if is_synced {
            self.role = Role::Serving;
            info!(epoch = self.store.epoch, index = self.store.index, "backups are up to date, serving clients");
        }
        is_synced
    }

    /// Returns whether every backup has agreed. If one has not, its state is unknown, and it needs a snapshot.
    async fn call_backups(&mut self, call: &str, request: Request, limit: Duration) -> bool {
        for backup in &mut self.backups {
            let error = match backup.call(&request, limit).await {
                Ok(Reply::Done) => continue,
                Ok(reply) => unexpected(reply),
                Err(error) => error,
            };
            warn!(backup = %backup.address, call, epoch = self.store.epoch, %error, "call failed, will resync");
            self.role = Role::Syncing;
            return false;
        }
        true
    }

    async fn handle(&mut self, request: Request) -> Reply {
        let done_if = |is_done| if is_done { Reply::Done } else { Reply::Refused };
        match request {
            Request::Get { key } => self.get(&key).await.map_or(Reply::Refused, |value| Reply::Value { value }),
            Request::Append { append } => done_if(self.append(append).await),
            Request::Install { snapshot } => done_if(self.install(snapshot)),
            Request::Replicate { entry } => done_if(self.replicate(&entry)),
            Request::Confirm { epoch } => done_if(epoch == self.store.epoch),
            Request::Lookup | Request::Heartbeat { .. } => Reply::Refused,
        }
    }

    async fn get(&mut self, key: &str) -> Option<String> {
        debug!(key, "get");
        // Any successor is one of our backups, so there is none while they are all in our epoch.
        let confirm = Request::Confirm { epoch: self.store.epoch };
        let is_primary = matches!(self.role, Role::Serving)
            && (bug("local-read") || self.call_backups("confirm", confirm, CALL_TIMEOUT).await);
        is_primary.then(|| self.store.values.get(key).cloned().unwrap_or_default())
    }

    async fn append(&mut self, append: Append) -> bool {
        debug!(append.client, append.number, append.key, "append");
        match self.role {
            Role::Serving if self.store.has_seen(&append) => return true,
            Role::Serving => {}
            Role::Syncing if bug("acked-retry") => return self.store.has_seen(&append),
            // Even a write that we have applied may be on no other disk.
            Role::Syncing | Role::Backup => return false,
        }
        // Our own disk comes first, so that after a restart we never give this index to another write.
        let entry = Entry { epoch: self.store.epoch, index: self.store.index + 1, append };
        self.record(&entry);
        self.journal.sync();
        self.call_backups("replicate", Request::Replicate { entry }, CALL_TIMEOUT).await
    }

    fn replicate(&mut self, entry: &Entry) -> bool {
        debug!(entry.epoch, entry.index, "replicate");
        if !self.store.is_next(entry) {
            warn!(entry.epoch, entry.index, epoch = self.store.epoch, index = self.store.index, "refusing an entry");
            return false;
        }
        self.record(entry);
        if !bug("unsynced-backup") {
            self.journal.sync();
        }
        true
    }

    fn record(&mut self, entry: &Entry) {
        self.store.apply(entry);
        if entry.index.is_multiple_of(CHECKPOINT_INTERVAL) {
            self.journal.checkpoint(&self.store);
        } else {
            self.journal.append(entry);
        }
    }

    fn install(&mut self, snapshot: Store) -> bool {
        if snapshot.epoch < self.store.epoch {
            warn!(snapshot.epoch, epoch = self.store.epoch, "refusing a snapshot of an earlier epoch");
            return false;
        }
        self.role = Role::Backup;
        // Indexes compare only within an epoch: our last entry may be one that the new primary never got.
        let is_same_history = snapshot.epoch == self.store.epoch || bug("kept-tail");
        if is_same_history && snapshot.index <= self.store.index {
            self.store.epoch = snapshot.epoch;
        } else {
            self.store = snapshot;
        }
        self.journal.checkpoint(&self.store);
        info!(epoch = self.store.epoch, index = self.store.index, "synchronized with the primary");
        true
    }
}
