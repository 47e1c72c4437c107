//! The state machine. Either its snapshots are durable, or with the setting `durable_machine` it is so itself.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::{fs, io};

use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use wire::{json, log, setting};

use crate::api::{Entry, LogId, Members};
use crate::wal::{hash, replace};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Image {
    pub applied: Option<LogId>,
    pub members: Members,
    values: BTreeMap<String, String>,
    /// Of all applied entries, so that a lost, repeated or different one shows for ever.
    digest: u64,
}

impl Image {
    fn report(&self, what: &str) {
        self.applied.inspect(|id| log!("{what} index {} with digest {}", id.index, self.digest));
    }

    async fn save(&self) -> io::Result<()> {
        let text = json(self);
        tokio::task::spawn_blocking(move || replace("machine", &text).map(drop)).await?
    }
}

#[derive(Clone)]
pub struct Machine {
    live: Arc<Mutex<Image>>,
    snapshot: Arc<tokio::sync::Mutex<Option<Image>>>,
    durable: bool,
}

/// A snapshot that is yet to be kept.
pub struct Builder(pub Machine, pub Image);

impl Machine {
    pub fn open() -> io::Result<Machine> {
        let saved = if fs::exists("machine")? { serde_json::from_slice(&fs::read("machine")?)? } else { None };
        let (durable, live) = (setting("durable_machine", false), Option::clone(&saved).unwrap_or_default());
        Ok(Machine { live: Arc::new(Mutex::new(live)), snapshot: Arc::new(saved.filter(|_| !durable).into()), durable })
    }

    pub fn get(&self, key: &str) -> String {
        self.live.lock().unwrap().values.get(key).cloned().unwrap_or_default()
    }

    pub fn image(&self) -> Image {
        self.live.lock().unwrap().clone()
    }

    pub async fn snapshot(&self) -> Option<Image> {
        self.snapshot.lock().await.clone()
    }

    pub async fn execute(&self, entry: Entry) -> io::Result<()> {
        let mut image = self.image();
        (image.applied, image.digest) = (Some(entry.log_id), hash((image.digest, json(&entry))));
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Normal(command) => {
                let (key, value) = command.split_once(['=', '+']).unwrap();
                let old = image.values.remove(key).filter(|_| command.contains('+')).unwrap_or_default();
                image.values.insert(key.into(), old + value);
            }
            EntryPayload::Membership(members) => {
                log!("voters are {:?}", members.get_joint_config());
                image.members = Members::new(image.applied, members);
            }
        }
        self.publish(image, "applied").await
    }

    pub async fn install(&self, image: Image) -> io::Result<()> {
        self.keep(&image, "installing").await?;
        self.publish(image, "installed").await
    }

    /// A slow builder must not replace a newer snapshot from the leader.
    pub async fn keep(&self, image: &Image, what: &str) -> io::Result<()> {
        image.report(what);
        let mut snapshot = self.snapshot.lock().await;
        if snapshot.as_ref().is_none_or(|old| old.applied < image.applied) {
            if !self.durable {
                image.save().await?;
            }
            *snapshot = Some(image.clone());
        }
        Ok(())
    }

    async fn publish(&self, image: Image, what: &str) -> io::Result<()> {
        if self.durable {
            image.save().await?;
        }
        image.report(what);
        *self.live.lock().unwrap() = image;
        Ok(())
    }
}
