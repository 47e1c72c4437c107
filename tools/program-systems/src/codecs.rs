//! The third-party decoders with which `seedbed-protocols` reads calls.

use prost::bytes::Buf;
use prost::encoding::{WireType, decode_key, decode_varint};
use protocols::{Codecs, Field, HeaderDecoder, Value};
use tracing::{Dispatch, dispatcher};

/// The implementation of [`Codecs`].
pub struct Libraries;

impl Codecs for Libraries {
    fn request_line<'a>(&self, bytes: &'a [u8]) -> Option<(&'a str, &'a str)> {
        let mut parsed = httparse::Request::new(&mut []);
        // The first line is parsed before the lack of room for headers is noticed.
        _ = parsed.parse(bytes);
        match parsed {
            httparse::Request { method: Some(method), path: Some(path), version: Some(_), .. } => Some((method, path)),
            _ => None,
        }
    }

    fn header_decoder(&self) -> HeaderDecoder {
        let mut decoder = loona_hpack::Decoder::new();
        // Within a run, the decoder's log lines would appear in the trace as those of a node.
        Box::new(move |block| dispatcher::with_default(&Dispatch::none(), || decoder.decode(block).ok()))
    }

    fn take_field<'a>(&self, message: &mut &'a [u8]) -> Option<Field<'a>> {
        let (number, wire_type) = decode_key(message).ok()?;
        let value = match wire_type {
            WireType::Varint => Value::Varint(decode_varint(message).ok()?),
            WireType::ThirtyTwoBit => Value::Fixed32(message.try_get_u32_le().ok()?),
            WireType::SixtyFourBit => Value::Fixed64(message.try_get_u64_le().ok()?),
            WireType::LengthDelimited => {
                let length = prost::decode_length_delimiter(&mut *message).ok()?;
                Value::Bytes(message.split_off(..length)?)
            }
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        Some(Field { number, value })
    }

    fn percent_decode(&self, text: &str) -> String {
        percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
    }
}
