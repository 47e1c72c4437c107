//! The durable state of a node: its copies of keys, and its membership table.
//!
//! A store that has lost data opens with what is left, and says so ([`Store::is_incomplete`]).

mod recovery;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use kit::session::{Replies, RequestId, Seen};
use seedbed::collections::Map;
use seedbed::event::note;
use seedbed::sync::Mutex;
use seedbed::time::{Instant, SystemTime};
use seedbed::{always, buggify, codec, observe, planted, rand};
use serde::{Deserialize, Serialize};
use storage::StorageError;
use storage::checkpointed::Checkpointed;

use crate::events::{Stored, TombstoneStored};
use crate::hashing::position_of;
use crate::members::Members;
use crate::merkle::{Digest, MerkleTree, Span};
use crate::monitor;
use crate::notes::{Appended, Applied};
use crate::version::{Actor, Conflicts, Versions, Write};

/// Some keys with their versions.
pub type Entries = Map<String, Versions>;

/// A key, ordered by its position, so that the keys of a span are adjacent.
pub(crate) type Place = (u64, String);

pub(crate) fn place(key: &str) -> Place {
    (position_of(key), key.to_owned())
}

/// A copy of a key.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Copy {
    /// Its actor in version vectors. None until it coordinates a write.
    pub actor: Option<Actor>,
    pub versions: Versions,
}

impl Copy {
    /// Its hash in the Merkle tree.
    fn hash(&self, position: u64) -> u64 {
        self.versions.hash() ^ position.rotate_left(1)
    }
}

/// A record of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Record {
    /// The copy's new state, and the client's request that caused it, if any.
    Set(Place, Copy, Option<RequestId>),
    /// The node has refused this request of a client.
    Refused(RequestId),
    /// The copies are gone.
    Remove(Vec<Place>),
    /// All copies are gone.
    Clear,
    /// A membership table, which is merged into the saved one: concurrent saves lack each other's news.
    Members(Members),
    /// The store has lost data, and begins this epoch.
    Loss { epoch: u64 },
    /// Changes nothing.
    Blank,
}

/// What a store knows of its losses of data. In a snapshot it follows the [`Contents`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Losses {
    epoch: u64,
    is_incomplete: bool,
}

/// When a tombstone was written.
struct Tombstone {
    since: Instant,
    /// The index of its record, or a later one.
    index: u64,
}

/// The content of the disk.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Contents {
    pub copies: BTreeMap<Place, Copy>,
    pub members: Option<Members>,
    /// The latest write of each client.
    pub served: Replies<()>,
}

/// An open store. All that it returns is durable.
pub struct Store {
    disk: Checkpointed,
    top: u8,
    conflicts: Conflicts,
    contents: RefCell<Contents>,
    losses: Cell<Losses>,
    tree: RefCell<MerkleTree>,
    tombstones: RefCell<BTreeMap<Place, Tombstone>>,
    /// A snapshot with this index or a later one has no value of a copy that was removed.
    removed: Cell<u64>,
    /// The copies that were recently removed, and since when each has had no value.
    absent: RefCell<BTreeMap<Place, Instant>>,
    /// Serialises changes: each is computed from the result of the one before.
    changing: Mutex<()>,
}

/// After so many records a snapshot replaces the log.
const SNAPSHOT: u64 = 200;

/// After so many records the indexes are compared with the copies.
const AUDIT: u64 = 32;

impl Store {
    /// Whether the store has lost data since it was last [complete](Store::set_complete).
    pub fn is_incomplete(&self) -> bool {
        self.losses.get().is_incomplete
    }

    /// A number that changes whenever the store loses data, and with it the memory of clients' requests. It is 0 at
    /// first.
    pub fn epoch(&self) -> u64 {
        self.losses.get().epoch
    }

    /// What is known of a key.
    pub fn get(&self, key: &str) -> Versions {
        self.contents.borrow().copies.get(&place(key)).map(|copy| copy.versions.clone()).unwrap_or_default()
    }

    /// The saved membership table.
    pub fn members(&self) -> Option<Members> {
        self.contents.borrow().members.clone()
    }

    /// The Merkle tree's summary of a span.
    pub fn digest(&self, span: Span) -> Digest {
        self.tree.borrow().digest(span)
    }

    /// Whether a span is an inner node of the Merkle tree.
    pub fn has_children(&self, span: Span) -> bool {
        self.tree.borrow().has_children(span)
    }

    /// The first keys of a span: at most so many.
    pub fn within(&self, span: Span, most: usize) -> Entries {
        let (first, last) = span.positions().into_inner();
        let contents = self.contents.borrow();
        let copies = contents.copies.range((first, String::new())..).take_while(|((position, _), _)| *position <= last);
        copies.take(most).map(|((_, key), copy)| (key.clone(), copy.versions.clone())).collect()
    }

    /// All keys.
    pub fn keys(&self) -> Vec<String> {
        self.contents.borrow().copies.keys().map(|(_, key)| key.clone()).collect()
    }

    /// Whether there are no keys, after all changes that have begun.
    pub async fn is_empty(&self) -> bool {
        let _changing = self.changing.lock().await;
        self.contents.borrow().copies.is_empty()
    }

    /// The tombstones that have at least this age.
    pub fn tombstones(&self, age: Duration) -> Entries {
        let tombstones = self.tombstones.borrow();
        let old = tombstones.iter().filter(|(_, it)| it.since.elapsed() >= age).map(|((_, key), _)| key);
        old.map(|key| (key.clone(), self.get(key))).collect()
    }

    /// Forgets the removals that have at least this age.
    pub fn expire_removals(&self, age: Duration) {
        self.absent.borrow_mut().retain(|_, since| since.elapsed() < age);
    }

    /// Whether a key was removed less than this long ago. Earlier starts are not known.
    pub fn was_removed_within(&self, key: &str, age: Duration) -> bool {
        self.absent.borrow().get(&place(key)).is_some_and(|since| since.elapsed() < age)
    }

    /// Executes a client's write, durably. None if it was executed before, or is overtaken by a later one of its
    /// client.
    ///
    /// # Errors
    ///
    /// Errors of the disk. The write may be there after the next start.
    pub async fn write(&self, key: &str, id: RequestId, write: &Write) -> Result<Option<Versions>, StorageError> {
        let _changing = self.changing.lock().await;
        let mut is_new = matches!(self.contents.borrow().served.seen(id), Seen::New);
        if planted!("ring.executes-again") {
            is_new = true;
        }
        if !is_new {
            return Ok(None);
        }
        let place = place(key);
        let mut copy = self.contents.borrow().copies.get(&place).cloned().unwrap_or_default();
        let actor = *copy.actor.get_or_insert_with(|| {
            if planted!("ring.dots-reused") {
                return seedbed::node::this().index() as u64;
            }
            rand::between(1, u64::MAX)
        });
        let at = SystemTime::now().as_nanos() as u64;
        copy.versions.write(actor, write, at, self.conflicts);
        monitor::versions::written(key, &self.get(key), actor, write, at, &copy.versions, self.conflicts);
        let versions = copy.versions.clone();
        self.log(vec![Record::Set(place, copy, Some(id))]).await?;
        Ok(Some(versions))
    }

    /// Refuses a client's write, durably: a delayed duplicate must not be executed, since the client retries at another
    /// node. False if it was executed or refused before.
    ///
    /// # Errors
    ///
    /// Errors of the disk.
    pub async fn refuse(&self, id: RequestId) -> Result<bool, StorageError> {
        let _changing = self.changing.lock().await;
        let is_new = matches!(self.contents.borrow().served.seen(id), Seen::New);
        if is_new {
            self.log(vec![Record::Refused(id)]).await?;
        }
        Ok(is_new)
    }

    /// Merges versions from another node, durably.
    ///
    /// # Errors
    ///
    /// Errors of the disk. Some of it may be there after the next start.
    pub async fn merge(&self, entries: &Entries) -> Result<(), StorageError> {
        let _changing = self.changing.lock().await;
        let mut records = Vec::new();
        for (key, theirs) in entries {
            let place = place(key);
            let copy = self.contents.borrow().copies.get(&place).cloned().unwrap_or_default();
            let versions = self.merged(&copy.versions, theirs);
            monitor::versions::merged(key, &[&copy.versions, theirs], &versions, self.conflicts);
            if versions != copy.versions {
                records.push(Record::Set(place, Copy { versions, ..copy }, None));
            }
        }
        self.log(records).await
    }

    fn merged(&self, mine: &Versions, theirs: &Versions) -> Versions {
        if planted!("ring.repair-replaces") {
            return theirs.clone();
        }
        let mut versions = mine.clone();
        versions.merge(theirs, self.conflicts);
        versions
    }

    /// Removes those of these keys whose versions are still the given ones, if that `is_due` after all changes that
    /// have begun. Says whether it was.
    ///
    /// # Errors
    ///
    /// Errors of the disk.
    pub async fn remove(&self, entries: &Entries, is_due: impl Fn() -> bool) -> Result<bool, StorageError> {
        let _changing = self.changing.lock().await;
        if !is_due() {
            return Ok(false);
        }
        let same = entries.iter().filter(|(key, versions)| self.get(key) == **versions);
        let places: Vec<Place> = same.map(|(key, _)| place(key)).collect();
        if !places.is_empty() {
            self.log(vec![Record::Remove(places)]).await?;
        }
        Ok(true)
    }

    /// Removes all keys.
    ///
    /// # Errors
    ///
    /// Errors of the disk.
    pub async fn clear(&self) -> Result<(), StorageError> {
        let _changing = self.changing.lock().await;
        self.log(vec![Record::Clear]).await
    }

    /// Saves the membership table.
    ///
    /// # Errors
    ///
    /// Errors of the disk.
    pub async fn save_members(&self, members: Members) -> Result<(), StorageError> {
        let _changing = self.changing.lock().await;
        self.log(vec![Record::Members(members)]).await
    }

    /// Notes durably that the store has again all that it had lost.
    ///
    /// # Errors
    ///
    /// Errors of the disk. The store may be complete after the next start.
    pub async fn set_complete(&self) -> Result<(), StorageError> {
        let _changing = self.changing.lock().await;
        let losses = Losses { is_incomplete: false, ..self.losses.get() };
        self.checkpoint(losses).await?;
        self.losses.set(losses);
        Ok(())
    }

    /// Writes snapshots until neither has a value that was removed, or that a tombstone of one of these keys has
    /// replaced. A loss of the log then cannot bring such a value back.
    ///
    /// # Errors
    ///
    /// Errors of the disk.
    pub async fn scrub(&self, keys: &Entries) -> Result<(), StorageError> {
        if planted!("ring.snapshots-keep-purged-values") {
            return Ok(());
        }
        let _changing = self.changing.lock().await;
        let index_of = |key: &String| self.tombstones.borrow().get(&place(key)).map(|tombstone| tombstone.index);
        let due = keys.keys().filter_map(index_of).fold(self.removed.get(), u64::max);
        while self.disk.older().unwrap_or(0) < due {
            // Each snapshot needs an index of its own.
            self.log(vec![Record::Blank]).await?;
            self.checkpoint(self.losses.get()).await?;
        }
        Ok(())
    }

    fn apply(&self, record: Record) {
        match record {
            Record::Set(place, copy, by) => {
                self.put(place, Some(copy));
                if let Some(id) = by {
                    self.contents.borrow_mut().served.insert(id, ());
                }
            }
            Record::Refused(id) => self.contents.borrow_mut().served.insert(id, ()),
            Record::Remove(places) => places.into_iter().for_each(|place| self.put(place, None)),
            Record::Clear => {
                let places: Vec<Place> = self.contents.borrow().copies.keys().cloned().collect();
                places.into_iter().for_each(|place| self.put(place, None));
            }
            Record::Members(members) => {
                drop(self.contents.borrow_mut().members.get_or_insert_default().merge(&members))
            }
            Record::Loss { epoch } => {
                self.losses.set(Losses { epoch, is_incomplete: true });
                // Other nodes have what is lost, perhaps with dots that this node would use again. So it takes new
                // actors.
                self.contents.borrow_mut().copies.values_mut().for_each(|copy| copy.actor = None);
            }
            Record::Blank => {}
        }
    }

    /// Changes a copy in memory, with all that is derived from it.
    fn put(&self, place: Place, copy: Option<Copy>) {
        let copies = &mut self.contents.borrow_mut().copies;
        let hash = |copy: &Copy| copy.hash(place.0);
        let after = copy.as_ref().map(hash);
        let mut tombstones = self.tombstones.borrow_mut();
        let index = self.disk.wal().last();
        let replaced = tombstones.remove(&place);
        match &copy {
            Some(copy) if copy.versions.is_tombstone() => {
                tombstones.insert(place.clone(), Tombstone { since: Instant::now(), index });
            }
            Some(_) => {}
            None => {
                let removal = replaced.unwrap_or(Tombstone { since: Instant::now(), index });
                self.removed.set(self.removed.get().max(removal.index));
                self.absent.borrow_mut().insert(place.clone(), removal.since);
            }
        }
        let before = match copy {
            Some(copy) => copies.insert(place.clone(), copy),
            None => copies.remove(&place),
        };
        self.tree.borrow_mut().change(place.0, before.as_ref().map(hash), after);
    }

    /// Asserts that the Merkle tree and the index of tombstones are those of the copies.
    fn audit(&self) {
        let contents = self.contents.borrow();
        let mut tree = MerkleTree::new(self.top);
        contents.copies.iter().for_each(|((at, _), copy)| tree.change(*at, None, Some(copy.hash(*at))));
        let tombstones = contents.copies.iter().filter(|(_, copy)| copy.versions.values().is_empty());
        always!(
            tree == *self.tree.borrow(),
            "ring.merkle-tree-matches-copies",
            "the Merkle tree differs from one that is built from the copies"
        );
        always!(
            tombstones.map(|(place, _)| place).eq(self.tombstones.borrow().keys()),
            "ring.tombstones-are-indexed",
            "the index of tombstones differs from the copies without a value"
        );
    }

    async fn log(&self, records: Vec<Record>) -> Result<(), StorageError> {
        let wal = self.disk.wal();
        let mut last = None;
        let records = Rc::<[Record]>::from(records);
        for record in records.iter() {
            last = Some(wal.append(&codec::encode(record).expect("records are small"))?);
        }
        let Some(index) = last else { return Ok(()) };
        note(Appended(records.clone()));
        if !planted!("ring.acknowledged-before-sync") {
            wal.sync(index).await?;
        }
        always!(
            wal.durable() == wal.last(),
            "ring.synced-before-applied",
            expected = wal.last(),
            actual = wal.durable(),
            "applies record {index} before the log is durable up to its end"
        );
        note(Applied(records.clone()));
        for record in records.iter() {
            let Record::Set((_, key), Copy { versions, .. }, _) = record else {
                self.apply(record.clone());
                continue;
            };
            let old = self.get(key).values();
            self.apply(record.clone());
            versions
                .values()
                .into_iter()
                .filter(|value| !old.contains(value))
                .for_each(|value| observe!(Stored { key: key.clone(), value }));
            if versions.is_tombstone() {
                observe!(TombstoneStored { key: key.clone() });
            }
        }
        if index.is_multiple_of(AUDIT) {
            self.audit();
        }
        let records = index.saturating_sub(self.disk.newest().unwrap_or(0));
        if records >= SNAPSHOT || records >= SNAPSHOT / 20 && buggify!("ring.early-snapshot") {
            self.checkpoint(self.losses.get()).await?;
        }
        Ok(())
    }

    /// Writes a snapshot, and truncates the log.
    async fn checkpoint(&self, losses: Losses) -> Result<(), StorageError> {
        self.write_snapshot(losses).await?;
        if let Some(older) = self.disk.older() {
            self.disk.truncate_prefix(older + 1).await?;
        }
        Ok(())
    }

    async fn write_snapshot(&self, losses: Losses) -> Result<(), StorageError> {
        let contents = self.contents.borrow().clone();
        let mut writer = self.disk.begin(self.disk.wal().last()).await?;
        writer.put(&contents).await?;
        if losses != Losses::default() {
            writer.put(&losses).await?;
        }
        self.disk.commit(writer).await
    }
}
