//! The sequence numbers that a server gives to changes.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

/// A kind of sequence number. The numbers of one kind increase with each change, but need not be consecutive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scale {
    /// A version orders the changes of one key, and does not start again after a deletion.
    Version,
    /// A revision orders the changes of all keys.
    Revision,
}

impl Scale {
    /// Both scales, from the narrower to the wider.
    pub const ALL: [Scale; 2] = [Scale::Version, Scale::Revision];

    /// Returns `version` or `revision`.
    pub fn name(self) -> &'static str {
        match self {
            Scale::Version => "version",
            Scale::Revision => "revision",
        }
    }

    /// The key within which the number of a change of `key` is ordered, or `None` for all keys.
    pub fn scope(self, key: &str) -> Option<&str> {
        (self == Scale::Version).then_some(key)
    }
}

impl Display for Scale {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The numbers in a reply or a notification, as far as it has any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Numbers {
    /// The number on [`Scale::Version`].
    pub version: Option<u64>,
    /// The number on [`Scale::Revision`].
    pub revision: Option<u64>,
}

impl Numbers {
    /// The number on a scale.
    pub fn on(self, scale: Scale) -> Option<u64> {
        match scale {
            Scale::Version => self.version,
            Scale::Revision => self.revision,
        }
    }

    /// Whether there is no number.
    pub fn is_empty(self) -> bool {
        self == Numbers::default()
    }

    /// The numbers that exist, with their scales.
    pub fn iter(self) -> impl Iterator<Item = (Scale, u64)> {
        Scale::ALL.into_iter().filter_map(move |scale| Some((scale, self.on(scale)?)))
    }

    /// Fills in the missing numbers from `other`.
    pub(super) fn or(self, other: Numbers) -> Numbers {
        Numbers { version: self.version.or(other.version), revision: self.revision.or(other.revision) }
    }

    /// Fills in the missing numbers from `other`, or returns `None` if the two differ on some scale.
    pub(super) fn merge(self, other: Numbers) -> Option<Numbers> {
        let merged = self.or(other);
        merged.include(other).then_some(merged)
    }

    /// Whether each number of `other` is also present here, with the same value.
    pub(super) fn include(self, other: Numbers) -> bool {
        let has_version = other.version.is_none() || other.version == self.version;
        let has_revision = other.revision.is_none() || other.revision == self.revision;
        has_version && has_revision
    }
}
