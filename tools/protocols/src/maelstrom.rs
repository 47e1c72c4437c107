//! The envelope of a message in Maelstrom's protocol, which is one line of JSON.

use std::borrow::Cow;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value as Json;

/// The fields of a message that are needed to route it. The rest only has to be valid JSON.
#[derive(Deserialize)]
pub struct Envelope<'a> {
    /// The id of the sender, such as `n0`.
    #[serde(borrow)]
    pub src: Cow<'a, str>,
    /// The id of the receiver.
    #[serde(borrow)]
    pub dest: Cow<'a, str>,
    /// The beginning of what it says.
    pub body: Head,
    /// Whether it has the `id` that the network gives each message, as it does if a node forwards it.
    #[serde(default, rename = "id", deserialize_with = "is_present")]
    pub has_id: bool,
}

/// The fields of a body that any message can have. One that is absent is null.
#[derive(Deserialize)]
#[serde(expecting = "an object")]
pub struct Head {
    /// The field `type`.
    #[serde(rename = "type", default)]
    pub kind: Json,
    /// The `msg_id` of the request that it answers.
    #[serde(default)]
    pub in_reply_to: Json,
}

impl Envelope<'_> {
    /// Parses a line. That visits each byte of its body, so it is not inlined into a caller that is not optimised.
    ///
    /// # Errors
    ///
    /// Why the line is no message.
    #[inline(never)]
    pub fn parse(line: &str) -> Result<Envelope<'_>, String> {
        // serde would also accept an array, and take its elements as the fields.
        if !line.trim_start().starts_with('{') {
            return Err("it does not begin with `{`".to_owned());
        }
        serde_json::from_str(line).map_err(|error| error.to_string())
    }
}

fn is_present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<bool, D::Error> {
    IgnoredAny::deserialize(field).map(|_| true)
}
