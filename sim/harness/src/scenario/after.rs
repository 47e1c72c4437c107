//! The key `after` of a `[[fault]]` rule, with which it follows another fault.

use std::fmt;

use schemars::JsonSchema;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// The moment of another fault that a rule follows.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum After {
    /// The end of the fault with this name.
    End(String),
    /// The start of a fault.
    Start {
        /// The name of the fault.
        start_of: String,
    },
}

impl After {
    /// The name of the other fault.
    pub fn rule(&self) -> &str {
        let (After::End(name) | After::Start { start_of: name }) = self;
        name
    }

    /// What the other fault does at that moment: `end` or `start`.
    pub(crate) fn verb(&self) -> &'static str {
        match self {
            After::End(_) => "end",
            After::Start { .. } => "start",
        }
    }
}

impl fmt::Display for After {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} of `{}`", self.verb(), self.rule())
    }
}

impl<'de> Deserialize<'de> for After {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<After, D::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Start {
            start_of: String,
        }

        // An untagged enum would not say which key is wrong.
        struct AfterVisitor;
        impl<'de> Visitor<'de> for AfterVisitor {
            type Value = After;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the name of a fault, or { start_of = \"NAME\" }")
            }
            fn visit_str<E: Error>(self, name: &str) -> Result<After, E> {
                Ok(After::End(name.to_owned()))
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<After, A::Error> {
                let Start { start_of } = Start::deserialize(MapAccessDeserializer::new(map))?;
                Ok(After::Start { start_of })
            }
        }
        deserializer.deserialize_any(AfterVisitor)
    }
}
