//! A server keeps the newest entry that it has seen for each key.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use seedbed::{codec, event, fs, node, observe, rpc, time};
use serde::{Deserialize, Serialize};

use super::Params;

pub(crate) const PORT: u16 = 1;
const FILE: &str = "entries";
const DRAFT: &str = "entries.new";

/// A value with its version. Of two entries, the greater one is the newer one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub version: u64,
    pub value: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Read { key: String },
    Write { key: String, entry: Entry },
}

/// The reply to both requests is the server's entry for the key.
pub(crate) struct Replica;

impl rpc::Service for Replica {
    type Request = Request;
    type Reply = Entry;
}

event! {
    /// A server has made an entry durable.
    "first_store.stored" by key => pub(crate) struct Stored {
        pub key: String,
        pub version: u64,
    }
}

/// Runs whenever a server boots. After a crash, only the contents of its disk remain.
pub(crate) async fn boot(_: Rc<Params>) {
    let mut calls = rpc::Server::<Replica>::bind(PORT).expect("nothing else has the port");
    // After a disk error, nobody knows what the file holds, so the server starts over from its disk.
    while let Err(error) = serve(&mut calls).await {
        tracing::warn!(%error, "the disk has failed");
        time::sleep(Duration::from_millis(50)).await;
    }
}

async fn serve(calls: &mut rpc::Server<Replica>) -> io::Result<()> {
    if node::has_lost(FILE).await? {
        // It has forgotten writes that it acknowledged, so it must not count towards a majority again.
        return std::future::pending().await;
    }
    let mut entries = load().await?;
    // If the last process was killed before its sync, the file is only in the page cache.
    save(&entries).await?;
    node::rely_on(FILE).await?;
    // `dst replay --break-at` and the page of `dst explain` show these.
    let durable = Rc::new(RefCell::new(entries.clone()));
    node::expose("entries", &durable, RefCell::clone);
    loop {
        let call = calls.recv().await;
        let (Request::Read { key } | Request::Write { key, .. }) = &call.request;
        if let Request::Write { entry, .. } = &call.request
            && *entry > entries.get(key).cloned().unwrap_or_default()
        {
            entries.insert(key.clone(), entry.clone());
            save(&entries).await?;
            durable.borrow_mut().insert(key.clone(), entry.clone());
            observe!(Stored { key: key.clone(), version: entry.version });
        }
        call.responder.send(&entries.get(key).cloned().unwrap_or_default());
    }
}

pub(crate) async fn load() -> io::Result<BTreeMap<String, Entry>> {
    match fs::read(FILE).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        bytes => codec::decode(&bytes?).map_err(io::Error::other),
    }
}

/// Replaces the file atomically and durably: writes a new file, syncs it, renames it, and syncs the directory.
pub(crate) async fn save(entries: &BTreeMap<String, Entry>) -> io::Result<()> {
    let file = fs::File::create(DRAFT).await?;
    file.write_all_at(&codec::encode(entries).map_err(io::Error::other)?, 0).await?;
    file.sync_all().await?;
    fs::rename(DRAFT, FILE).await?;
    fs::sync_dir("").await
}
