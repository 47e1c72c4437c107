//! Renders a protobuf message without its schema, as in `{1: "colour", 2: {1: 7}}`.
//!
//! The wire format does not tell strings from nested messages, or floats from integers, so their types are guessed.

use std::ops::Range;

use crate::codecs::{Codecs, Field, Value};

/// Messages that are nested more deeply are shown as bytes.
const MAX_DEPTH: usize = 8;
/// Once the text of a message has this many bytes, its further fields are left out.
const MAX_TEXT_BYTES: usize = 1024;
const MAX_STRING_CHARS: usize = 80;
const MAX_HEX_BYTES: usize = 16;
/// A fixed-width value is taken for a float if it then has such a magnitude. Ordinary integers give far smaller ones.
const FLOAT_MAGNITUDES: Range<f64> = 1e-9..1e15;

pub(crate) fn describe(codecs: &dyn Codecs, bytes: &[u8]) -> String {
    message(codecs, bytes, 0).unwrap_or_else(|| string_or_hex(bytes))
}

/// Returns `None` if the bytes are not a message.
fn message(codecs: &dyn Codecs, mut bytes: &[u8], depth: usize) -> Option<String> {
    if depth > MAX_DEPTH {
        return None;
    }
    let mut fields = Vec::new();
    let mut length = 0;
    while !bytes.is_empty() {
        if length > MAX_TEXT_BYTES {
            fields.push("…".to_owned());
            break;
        }
        let Field { number, value } = codecs.take_field(&mut bytes)?;
        let text = format!("{number}: {}", describe_value(codecs, value, depth));
        length += text.len();
        fields.push(text);
    }
    Some(format!("{{{}}}", fields.join(", ")))
}

fn describe_value(codecs: &dyn Codecs, value: Value<'_>, depth: usize) -> String {
    let is_float = |float: f64| FLOAT_MAGNITUDES.contains(&float.abs());
    match value {
        Value::Fixed32(bits) if is_float(f32::from_bits(bits).into()) => format!("{:?}", f32::from_bits(bits)),
        Value::Fixed64(bits) if is_float(f64::from_bits(bits)) => format!("{:?}", f64::from_bits(bits)),
        Value::Fixed32(bits) => bits.to_string(),
        // A value just below 2^64 is a negative number, whereas other large ones are usually identifiers.
        Value::Varint(bits) | Value::Fixed64(bits) => match i32::try_from(bits.cast_signed()) {
            Ok(small) => small.to_string(),
            Err(_) => bits.to_string(),
        },
        // Many short strings are valid messages too. But the tags of the fields 1 to 3 are control characters.
        Value::Bytes(bytes) => match str::from_utf8(bytes) {
            Ok(text) if !text.contains(char::is_control) => string_or_hex(bytes),
            _ => message(codecs, bytes, depth + 1).unwrap_or_else(|| string_or_hex(bytes)),
        },
    }
}

fn string_or_hex(bytes: &[u8]) -> String {
    if let Ok(text) = str::from_utf8(bytes)
        && text.chars().all(|c| !c.is_control() || c.is_ascii_whitespace())
    {
        return match text.char_indices().nth(MAX_STRING_CHARS) {
            Some((end, _)) => format!("{:?}… ({} bytes)", &text[..end], bytes.len()),
            None => format!("{text:?}"),
        };
    }
    let digits = String::from_iter(bytes.iter().take(MAX_HEX_BYTES).map(|byte| format!("{byte:02x}")));
    if bytes.len() > MAX_HEX_BYTES { format!("0x{digits}… ({} bytes)", bytes.len()) } else { format!("0x{digits}") }
}
