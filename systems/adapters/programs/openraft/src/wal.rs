//! The log and the vote. A change is visible at once, and a thread makes it durable, in order and in groups.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard, mpsc};

use seedbed_test::emit;
use serde::{Deserialize, Serialize};
use wire::{json, setting};

use crate::api::{Entry, LogId, Vote};
use crate::events::Event;

pub fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish() >> 24
}

/// Replaces a file atomically and durably.
pub fn replace(name: &str, text: &str) -> io::Result<File> {
    let mut file = File::create(format!("{name}.new"))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(format!("{name}.new"), name)?;
    File::open(".")?.sync_all().map(|()| file)
}

#[derive(Serialize, Deserialize)]
pub enum Change {
    Vote(Vote),
    Append(Vec<Entry>),
    Commit(Option<LogId>),
    /// From this index on.
    Truncate(u64),
    Purge(LogId),
}

#[derive(Default, Serialize, Deserialize)]
pub struct State {
    /// With it, no checksum of an older file fits this one.
    opens: u64,
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    pub purged: Option<LogId>,
    entries: BTreeMap<u64, Entry>,
}

impl State {
    pub fn last(&self) -> Option<LogId> {
        self.entries.values().next_back().map(|entry| entry.log_id).or(self.purged)
    }

    pub fn read(&self, range: impl RangeBounds<u64>) -> Vec<Entry> {
        self.entries.values().filter(|entry| range.contains(&entry.log_id.index)).cloned().collect()
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Append(entries) => self.entries.extend(entries.into_iter().map(|new| (new.log_id.index, new))),
            Change::Commit(id) => self.committed = id,
            Change::Truncate(index) => drop(self.entries.split_off(&index)),
            Change::Purge(id) => (self.purged, self.entries) = (Some(id), self.entries.split_off(&(id.index + 1))),
        }
    }
}

type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

#[derive(Clone)]
pub struct Wal {
    state: Arc<Mutex<State>>,
    queue: mpsc::Sender<(String, Done)>,
}

impl Wal {
    /// The file has a state, and then changes with chained checksums. It is written anew, without its torn tail.
    pub fn open() -> io::Result<Wal> {
        let bytes = if fs::exists("wal")? { fs::read("wal")? } else { json(State::default()).into() };
        let text = String::from_utf8_lossy(&bytes);
        let (head, changes) = text.split_once('\n').unwrap_or((&text, ""));
        let mut state = serde_json::from_str::<State>(head)?;
        let mut sum = hash(head);
        for (stored, change) in changes.lines().map_while(|line| line.split_once(' ')) {
            sum = hash((sum, change));
            if stored.parse() != Ok(sum) {
                break;
            }
            state.apply(serde_json::from_str(change)?);
        }
        state.opens += 1;
        let head = json(&state);
        let (queue, queued) = mpsc::channel();
        let file = replace("wal", &format!("{head}\n"))?;
        emit(Event::Started);
        emit(Event::Term(state.vote.map_or(0, |vote| vote.leader_id.term)));
        std::thread::spawn(move || write(file, hash(head), queued));
        Ok(Wal { state: Arc::new(state.into()), queue })
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn submit(&self, change: Change, done: Done) {
        let mut state = self.state();
        match &change {
            Change::Truncate(index) if state.entries.contains_key(index) => println!("truncated from {index}"),
            Change::Purge(id) => println!("purged to {id}"),
            _ => {}
        }
        self.queue.send((json(&change), done)).unwrap();
        state.apply(change);
    }

    /// It reports only durable entries: a restarted leader may reuse the id of one that no disk has.
    pub fn append_then(&self, entries: Vec<Entry>, done: impl FnOnce(io::Result<()>) + Send + 'static) {
        let appended = Event::Appended(entries.iter().map(|new| (new.log_id, hash(json(&new.payload)))).collect());
        self.submit(Change::Append(entries), Box::new(move |result| done(result.map(|()| emit(appended)))));
    }

    pub async fn save(&self, change: Change) -> io::Result<()> {
        let (done, result) = tokio::sync::oneshot::channel();
        self.submit(change, Box::new(|result| drop(done.send(result))));
        result.await.unwrap()
    }

    pub async fn vote(&self, vote: Vote) -> io::Result<()> {
        self.save(Change::Vote(vote)).await.map(|()| emit(Event::Term(vote.leader_id.term)))
    }

    pub async fn commit(&self, id: Option<LogId>) -> io::Result<()> {
        let needed = !setting("durable_machine", false);
        if setting("save_committed", needed) { self.save(Change::Commit(id)).await } else { Ok(()) }
    }
}

/// After one error all changes fail, since the file may have a hole.
fn write(mut file: File, mut sum: u64, queued: mpsc::Receiver<(String, Done)>) {
    let mut health = Ok(());
    for first in &queued {
        let mut text = String::new();
        let mut waiting = vec![];
        for (change, done) in [first].into_iter().chain(queued.try_iter()) {
            sum = hash((sum, &change));
            text += &format!("{sum} {change}\n");
            waiting.push(done);
        }
        health = health.and_then(|()| file.write_all(text.as_bytes())).and_then(|()| file.sync_data());
        for done in waiting {
            done(health.as_ref().copied().map_err(|error| io::Error::other(error.to_string())));
        }
    }
}
