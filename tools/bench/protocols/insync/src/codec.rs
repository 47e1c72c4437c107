//! The binary format of messages and files: big-endian integers, counted sequences, and frames with a checksum.

use std::collections::BTreeMap;

/// The length of a frame's body and its CRC-32, with four bytes each.
pub const HEADER: usize = 8;

pub trait Codec: Sized {
    fn encode(&self, out: &mut Vec<u8>);
    /// Consumes one value from the front of `input`, or returns `None` if that is malformed.
    fn decode(input: &mut &[u8]) -> Option<Self>;
}

macro_rules! integer_codec {
    ($($type:ty),*) => {$(
        impl Codec for $type {
            fn encode(&self, out: &mut Vec<u8>) {
                out.extend(self.to_be_bytes());
            }

            fn decode(input: &mut &[u8]) -> Option<Self> {
                Some(Self::from_be_bytes(input.split_off(..size_of::<Self>())?.try_into().ok()?))
            }
        }
    )*};
}
integer_codec!(u8, u32, u64);

/// Encodes a struct as its fields, in the given order.
macro_rules! struct_codec {
    ($type:ident { $($field:ident),* }) => {
        impl $crate::codec::Codec for $type {
            fn encode(&self, out: &mut Vec<u8>) {
                $($crate::codec::Codec::encode(&self.$field, out);)*
            }

            fn decode(input: &mut &[u8]) -> Option<Self> {
                Some($type { $($field: $crate::codec::Codec::decode(input)?),* })
            }
        }
    };
}

/// Encodes an enum as a tag byte and the fields of the variant.
macro_rules! enum_codec {
    ($type:ident { $($tag:literal => $variant:ident { $($field:ident),* }),* $(,)? }) => {
        impl $crate::codec::Codec for $type {
            fn encode(&self, out: &mut Vec<u8>) {
                match self {$(
                    $type::$variant { $($field),* } => {
                        out.push($tag);
                        $($crate::codec::Codec::encode($field, out);)*
                    }
                )*}
            }

            fn decode(input: &mut &[u8]) -> Option<Self> {
                match input.split_off_first()? {
                    $($tag => Some($type::$variant { $($field: $crate::codec::Codec::decode(input)?),* }),)*
                    _ => None,
                }
            }
        }
    };
}
pub(crate) use {enum_codec, struct_codec};

impl Codec for String {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.len() as u32).encode(out);
        out.extend(self.as_bytes());
    }

    fn decode(input: &mut &[u8]) -> Option<Self> {
        let length = u32::decode(input)? as usize;
        String::from_utf8(input.split_off(..length)?.to_vec()).ok()
    }
}

impl<T: Codec> Codec for Vec<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.len() as u32).encode(out);
        self.iter().for_each(|item| item.encode(out));
    }

    fn decode(input: &mut &[u8]) -> Option<Self> {
        (0..u32::decode(input)?).map(|_| T::decode(input)).collect()
    }
}

impl<K: Codec + Ord, V: Codec> Codec for BTreeMap<K, V> {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.len() as u32).encode(out);
        for (key, value) in self {
            key.encode(out);
            value.encode(out);
        }
    }

    fn decode(input: &mut &[u8]) -> Option<Self> {
        (0..u32::decode(input)?).map(|_| Some((K::decode(input)?, V::decode(input)?))).collect()
    }
}

pub fn frame(value: &impl Codec) -> Vec<u8> {
    let mut body = Vec::new();
    value.encode(&mut body);
    [&(body.len() as u32).to_be_bytes()[..], &crc32(&body).to_be_bytes(), &body].concat()
}

/// Consumes one frame from the front of `input`, or returns `None` if that is incomplete or damaged.
pub fn unframe<T: Codec>(input: &mut &[u8]) -> Option<T> {
    let length = u32::decode(input)?;
    let checksum = u32::decode(input)?;
    let mut body = input.split_off(..length as usize).filter(|body| crc32(body) == checksum)?;
    T::decode(&mut body).filter(|_| body.is_empty())
}

fn crc32(bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xEDB8_8320);
    !bytes.iter().fold(!0, |crc, &byte| (0..8).fold(crc ^ u32::from(byte), shift))
}
