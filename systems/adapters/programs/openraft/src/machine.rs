//! The state machine. Either its snapshots are durable, or with the setting `durable_machine` it is so itself.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::{fs, io};

use openraft::EntryPayload;
use seedbed_test::emit;
use serde::{Deserialize, Serialize};
use wire::{json, setting};

use crate::api::{Entry, LogId, Members};
use crate::events::{Event, Installing};
use crate::wal::{hash, replace};

/// All that the state machine holds after some entry. A snapshot is a copy of it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Contents {
    pub applied: Option<LogId>,
    pub members: Members,
    values: BTreeMap<String, String>,
    /// Of all applied entries, so that a lost, repeated or different one shows for ever.
    digest: u64,
}

impl Contents {
    async fn save(&self) -> io::Result<()> {
        let text = json(self);
        tokio::task::spawn_blocking(move || replace("machine", &text).map(drop)).await?
    }
}

#[derive(Clone)]
pub struct Machine {
    live: Arc<Mutex<Contents>>,
    snapshot: Arc<tokio::sync::Mutex<Option<Contents>>>,
    durable: bool,
}

/// A snapshot that is yet to be kept.
pub struct Builder(pub Machine, pub Contents);

impl Machine {
    pub fn open() -> io::Result<Machine> {
        let saved = if fs::exists("machine")? { serde_json::from_slice(&fs::read("machine")?)? } else { None };
        let durable = setting("durable_machine", false);
        let live = Option::clone(&saved).unwrap_or_default();
        Ok(Machine { live: Arc::new(Mutex::new(live)), snapshot: Arc::new(saved.filter(|_| !durable).into()), durable })
    }

    pub fn get(&self, key: &str) -> String {
        self.live.lock().unwrap().values.get(key).cloned().unwrap_or_default()
    }

    pub fn contents(&self) -> Contents {
        self.live.lock().unwrap().clone()
    }

    pub async fn snapshot(&self) -> Option<Contents> {
        self.snapshot.lock().await.clone()
    }

    pub async fn execute(&self, entry: Entry) -> io::Result<()> {
        let mut contents = self.contents();
        contents.applied = Some(entry.log_id);
        contents.digest = hash((contents.digest, json(&entry)));
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Normal(command) => {
                let (key, value) = command.split_once(['=', '+']).unwrap();
                let old = contents.values.remove(key).filter(|_| command.contains('+')).unwrap_or_default();
                contents.values.insert(key.into(), old + value);
            }
            EntryPayload::Membership(members) => {
                println!("voters are {:?}", members.get_joint_config());
                contents.members = Members::new(contents.applied, members);
            }
        }
        self.publish(contents).await
    }

    pub async fn install(&self, contents: Contents) -> io::Result<()> {
        emit(Installing);
        self.keep(&contents).await?;
        self.publish(contents).await
    }

    /// A slow builder must not replace a newer snapshot from the leader.
    pub async fn keep(&self, contents: &Contents) -> io::Result<()> {
        let mut snapshot = self.snapshot.lock().await;
        if snapshot.as_ref().is_none_or(|old| old.applied < contents.applied) {
            if !self.durable {
                contents.save().await?;
            }
            *snapshot = Some(contents.clone());
        }
        Ok(())
    }

    async fn publish(&self, contents: Contents) -> io::Result<()> {
        if self.durable {
            contents.save().await?;
        }
        if let Some(id) = contents.applied {
            emit(Event::Applied { index: id.index, digest: contents.digest });
        }
        *self.live.lock().unwrap() = contents;
        Ok(())
    }
}
