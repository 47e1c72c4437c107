//! Serialization with serde and bincode 1.3, using fixed-size little-endian integers.
//!
//! Values that are sent over the simulated network or written to a simulated disk are encoded by this module, so the
//! format is defined in one place. Decoding is strict: more than [`LIMIT`] bytes are an error, and so are trailing
//! bytes. A length prefix that claims more than the input has is an error too, and allocates at most 1 MiB.

mod chunks;

use std::cell::Cell;

use bincode::Options;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::content;
pub use super::content::Description;

pub use chunks::{Chunks, decode_chunks};

/// The maximum size in bytes of a value that is encoded in one piece. The limit of 16 MiB is far larger than any
/// message of a healthy system. Use [`Chunks`] to encode larger values.
pub const LIMIT: u64 = 16 * 1024 * 1024;

/// A value could not be encoded or decoded. The message comes from bincode.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("codec: {0}")]
pub struct CodecError(String);

fn options() -> impl Options {
    bincode::DefaultOptions::new().with_fixint_encoding()
}

/// Appends the encoding of `value` to `out`. On error `out` is unchanged.
pub fn encode_into<T: Serialize + ?Sized>(out: &mut Vec<u8>, value: &T) -> Result<(), CodecError> {
    let start = out.len();
    // `Options::serialize_into` would compile a second serializer for each type, which only counts bytes.
    let result = value.serialize(&mut bincode::Serializer::new(&mut *out, options()));
    end_encoding(out, start, result)?;
    if content::is_wanted() {
        content::note(&out[start..], value);
    }
    Ok(())
}

/// Removes the bytes from `start` on if their encoding has failed or is too long.
#[inline]
fn end_encoding(out: &mut Vec<u8>, start: usize, result: bincode::Result<()>) -> Result<(), CodecError> {
    let len = out.len() - start;
    let problem = match result {
        Err(error) => CodecError(error.to_string()),
        Ok(()) if len as u64 > LIMIT => exceeds_limit(len),
        Ok(()) => return Ok(()),
    };
    out.truncate(start);
    Err(problem)
}

/// Returns the encoding of `value`.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, CodecError> {
    with_scratch(&mut |out| encode_into(out, value))
}

/// Specifies how traces display bytes that were encoded in another format. The name in the description is also the type
/// of message by which a scenario can aim a fault at these bytes. `description` is called only if the run is being
/// recorded or waits for messages, so it must not affect the run.
///
/// ```
/// use seedbed::codec::{self, Description};
/// use seedbed::trace::{Data, Fields};
///
/// codec::describe(br#"{"type":"ping","from":3}"#, || {
///     let data = Data::named("ping", Fields::Struct(vec![("from".into(), Data::Unsigned(3))]));
///     Description { name: "ping".to_owned(), text: data.to_string(), data: data.into() }
/// });
/// ```
#[inline]
pub fn describe(bytes: &[u8], description: impl FnOnce() -> Description) {
    if content::is_wanted() {
        content::note_described(bytes, description());
    }
}

thread_local! {
    static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// The scratch buffer is kept up to this size.
const MAX_RETAINED: usize = 64 * 1024;

/// The bytes that `fill` appends. A reused buffer collects them, so the result is allocated once, in its final size.
pub(crate) fn with_scratch(
    fill: &mut dyn FnMut(&mut Vec<u8>) -> Result<(), CodecError>,
) -> Result<Vec<u8>, CodecError> {
    // A nested encoding finds an empty buffer, and so do destructors of thread-locals.
    let mut scratch = SCRATCH.try_with(Cell::take).unwrap_or_default();
    scratch.clear();
    fill(&mut scratch)?;
    if scratch.len() > MAX_RETAINED {
        return Ok(scratch);
    }
    let bytes = scratch.as_slice().to_vec();
    let _ = SCRATCH.try_with(|kept| kept.set(scratch));
    Ok(bytes)
}

/// Decodes a value. Trailing bytes are an error, and so are more than [`LIMIT`] bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    // bincode ignores its own limit when it reads a slice.
    if bytes.len() as u64 > LIMIT {
        return Err(exceeds_limit(bytes.len()));
    }
    decode_any_length(bytes)
}

fn decode_any_length<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    options().deserialize(bytes).map_err(|error| CodecError(error.to_string()))
}

#[cold]
fn exceeds_limit(len: usize) -> CodecError {
    CodecError(format!("{len} bytes exceed the limit of {LIMIT}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde::Deserialize;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    enum Message {
        Ping,
        Put { key: String, value: Vec<u8>, version: Option<u64> },
        Many(Vec<(u32, bool)>),
    }

    #[test]
    fn golden_bytes() {
        let put = Message::Put { key: "k".into(), value: vec![7, 8], version: Some(3) };
        let bytes = encode(&put).unwrap();
        let expected: &[u8] = &[
            1, 0, 0, 0, // variant
            1, 0, 0, 0, 0, 0, 0, 0, b'k', // key
            2, 0, 0, 0, 0, 0, 0, 0, 7, 8, // value
            1, 3, 0, 0, 0, 0, 0, 0, 0, // version
        ];
        assert_eq!(bytes, expected);
        assert_eq!(encode(&Message::Ping).unwrap(), [0, 0, 0, 0]);
    }

    #[test]
    fn a_huge_length_prefix_is_an_error_and_not_an_allocation() {
        let mut bytes = vec![2, 0, 0, 0];
        bytes.extend_from_slice(&u64::MAX.to_le_bytes());
        assert!(decode::<Message>(&bytes).is_err());
    }

    #[test]
    fn only_chunks_are_decoded_beyond_the_limit() {
        let encoding = |len: u64| [&(len - 8).to_le_bytes()[..], &vec![b'x'; len as usize - 8]].concat();
        assert!(decode::<String>(&encoding(LIMIT)).is_ok());
        assert!(decode::<String>(&encoding(LIMIT + 1)).is_err());
        assert!(decode_chunks::<String>(vec![encoding(LIMIT + 1)]).is_ok());
    }

    #[test]
    fn left_over_bytes_are_an_error() {
        assert!(decode::<u32>(&[1, 0, 0, 0]).is_ok());
        assert!(decode::<u32>(&[1, 0, 0, 0, 9]).is_err());
    }

    #[test]
    fn a_value_over_the_limit_leaves_the_buffer_as_it_was() {
        let mut out = vec![1, 2, 3];
        assert!(encode_into(&mut out, &vec![0u8; LIMIT as usize + 1]).is_err());
        assert_eq!(out, [1, 2, 3]);
    }

    fn message() -> impl Strategy<Value = Message> {
        prop_oneof![
            Just(Message::Ping),
            (".*", proptest::collection::vec(any::<u8>(), 0..40), any::<Option<u64>>())
                .prop_map(|(key, value, version)| Message::Put { key, value, version }),
            proptest::collection::vec(any::<(u32, bool)>(), 0..20).prop_map(Message::Many),
        ]
    }

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        #[test]
        fn decodes_what_it_encoded(value in message()) {
            let bytes = encode(&value).unwrap();
            prop_assert_eq!(decode::<Message>(&bytes).unwrap(), value.clone());
            // No proper prefix is taken for a value.
            for cut in 0..bytes.len() {
                prop_assert!(decode::<Message>(&bytes[..cut]).is_err());
            }
        }

        #[test]
        fn never_panics_on_any_bytes(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = decode::<Message>(&bytes);
        }
    }
}
