//! The two forms of `wipe`: nodes, which lose their whole disks, or a table, which names a directory.

use std::fmt;
use std::marker::PhantomData;

use schemars::JsonSchema;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer, StrDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::{Fault, Leftover};

/// The loss of one directory, while the rest of the disk stays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DirectoryWipe<N> {
    /// The affected nodes.
    pub nodes: N,
    /// The directory, or a pattern in which `*` matches any characters. The seed chooses one of the matching
    /// directories that hold data.
    pub directory: String,
    /// What remains of the directory.
    #[serde(default)]
    pub leaves: Leftover,
}

/// The value of `wipe` in a scenario.
// Serde chooses a variant of `Fault` by its name alone, so it cannot tell the two forms apart.
#[doc(hidden)]
#[derive(JsonSchema)]
#[serde(untagged)]
pub enum Wipe<N> {
    Disk(N),
    Directory(DirectoryWipe<N>),
}

impl<N> From<Wipe<N>> for Fault<N> {
    fn from(wipe: Wipe<N>) -> Fault<N> {
        match wipe {
            Wipe::Disk(nodes) => Fault::Wipe(nodes),
            Wipe::Directory(wipe) => Fault::WipeDirectory(wipe),
        }
    }
}

// The derived code for an untagged enum would lose the place and the cause of an error.
impl<'de, N: Deserialize<'de>> Deserialize<'de> for Wipe<N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WipeVisitor(PhantomData))
    }
}

struct WipeVisitor<N>(PhantomData<N>);

impl<'de, N: Deserialize<'de>> Visitor<'de> for WipeVisitor<N> {
    type Value = Wipe<N>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("nodes such as \"server-0\", or a table with `nodes` and `directory`")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Wipe<N>, E> {
        N::deserialize(StrDeserializer::new(text)).map(Wipe::Disk)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<Wipe<N>, A::Error> {
        N::deserialize(SeqAccessDeserializer::new(seq)).map(Wipe::Disk)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Wipe<N>, A::Error> {
        DirectoryWipe::deserialize(MapAccessDeserializer::new(map)).map(Wipe::Directory)
    }
}
