//! The file in a data directory that names its format and its owner, and counts its boots.
//!
//! | format | the record | the node's own files |
//! |---|---|---|
//! | 1 | has a hash of the settings | |
//! | 2 | has the settings, the generation, and the paths that the node relies on | may name replaced servers |
//!
//! A node rewrites the record in the newest format when it boots, before it changes any of its own files.

use std::path::Path;
use std::rc::Rc;

use seedbed_core::base::{BootRecord, ReliedOn};
use serde::{Deserialize, Serialize};

use super::settings::Settings;
use super::{Error, format};

/// The name of the file, which begins with [`RESERVED_PREFIX`](seedbed_core::real::RESERVED_PREFIX).
pub(super) const NAME: &str = "seedbed-node.toml";
const FORMAT: u32 = 2;

/// What a record says about the past of its node.
#[derive(Clone)]
pub(super) struct Record {
    pub boot: BootRecord,
    /// Tells a server from those that it has replaced: see [`Replace`](super::Replace).
    pub generation: u32,
}

impl Record {
    pub(super) const INITIALISED: Record = Record { boot: BootRecord::INITIALISED, generation: 0 };
    pub(super) const EMPTY: Record = Record { boot: BootRecord::EMPTY, generation: 0 };
}

/// The node that expects a record to be its own.
#[derive(Clone)]
pub(super) struct Identity {
    pub cluster: String,
    pub system: String,
    pub node: String,
    pub is_client: bool,
    pub settings: Rc<Settings>,
}

/// What the file has turned out to be.
pub(super) enum Found {
    Own(Record),
    Damaged,
    /// The record of another node or another cluster, with a description of its owner.
    OtherOwner(String),
    /// The node's record from a time when it had other settings, with a description of those.
    OtherSettings(String),
}

#[derive(Deserialize)]
struct Format1 {
    boots: u32,
    initialised: bool,
    owner: Owner1,
}

#[derive(Deserialize)]
struct Owner1 {
    cluster: String,
    fingerprint: String,
    node: String,
}

#[derive(Serialize, Deserialize)]
struct Format2 {
    boots: u32,
    initialised: bool,
    generation: u32,
    /// Absent for [`ReliedOn::Unknown`].
    relies_on: Option<Vec<String>>,
    settings: toml::Table,
    /// It comes last, so that a truncated file is not a valid one.
    owner: Owner2,
}

#[derive(Serialize, Deserialize)]
struct Owner2 {
    cluster: String,
    system: String,
    node: String,
}

impl Identity {
    /// Decodes the file at `path`. Fails only if it has an unknown format.
    pub(super) fn decode(&self, path: &Path, bytes: &[u8]) -> Result<Found, Error> {
        let Ok(mut contents) = toml::from_slice::<toml::Table>(bytes) else { return Ok(Found::Damaged) };
        let found = match format::take(&mut contents, path, FORMAT)? {
            1 => contents.try_into().map(|file| self.decode_1(file)),
            _ => contents.try_into().map(|file| self.decode_2(file)),
        };
        Ok(found.unwrap_or(Found::Damaged))
    }

    fn decode_1(&self, Format1 { boots, initialised, owner }: Format1) -> Found {
        if let Some(other) = self.other_owner(&owner.cluster, &owner.node) {
            return other;
        }
        if self.keeps_settings() && !self.settings.match_hash(&self.cluster, &self.system, &owner.fingerprint) {
            return Found::OtherSettings("another system or other settings".to_owned());
        }
        let relied_on = if boots == 0 { ReliedOn::NOTHING } else { ReliedOn::Unknown };
        Found::Own(Record { boot: BootRecord { boots, is_initialised: initialised, relied_on }, generation: 0 })
    }

    fn decode_2(&self, Format2 { boots, initialised, generation, relies_on, settings, owner }: Format2) -> Found {
        if let Some(other) = self.other_owner(&owner.cluster, &owner.node) {
            return other;
        }
        if owner.system != self.system {
            return Found::OtherOwner(format!("that of the system `{}`", owner.system));
        }
        if self.keeps_settings()
            && let Some(difference) = self.settings.difference(&settings)
        {
            return Found::OtherSettings(format!("other settings: {difference}"));
        }
        let relied_on = relies_on.map_or(ReliedOn::Unknown, ReliedOn::Paths);
        Found::Own(Record { boot: BootRecord { boots, is_initialised: initialised, relied_on }, generation })
    }

    fn other_owner(&self, cluster: &str, node: &str) -> Option<Found> {
        let is_other = cluster != self.cluster || node != self.node;
        is_other.then(|| Found::OtherOwner(format!("that of {node} in the cluster `{cluster}`")))
    }

    /// A client with the wrong settings is refused by the servers. If its record bound it too, one such mistake would
    /// lock it out of the right ones.
    fn keeps_settings(&self) -> bool {
        !self.is_client
    }

    /// Encodes a record of this node, in the newest format.
    pub(super) fn encode(&self, Record { boot, generation }: &Record) -> String {
        let relies_on = match &boot.relied_on {
            ReliedOn::Paths(paths) => Some(paths.clone()),
            ReliedOn::Unknown => None,
        };
        let file = Format2 {
            boots: boot.boots,
            initialised: boot.is_initialised,
            generation: *generation,
            relies_on,
            settings: self.settings.effective.clone(),
            owner: Owner2 { cluster: self.cluster.clone(), system: self.system.clone(), node: self.node.clone() },
        };
        format!("format = {FORMAT}\n{}", toml::to_string(&file).expect("TOML can express the record"))
    }
}
