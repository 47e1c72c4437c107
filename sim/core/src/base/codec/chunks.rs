//! Chunked encoding, for values of any size.
//!
//! Serde cannot suspend an encoding while a chunk is written. So each chunk is a pass of its own: it ends between two
//! elements and saves the position, and the next pass skips the elements before that position without visiting them.

use std::collections::VecDeque;
use std::io::{self, Read};

use bincode::{ErrorKind, Options};
use serde::de::DeserializeOwned;
use serde::{Serialize, Serializer, ser};

use super::{CodecError, LIMIT, options, with_scratch};

/// The minimum length of a chunk other than the last, in bytes.
const MIN_CHUNK: usize = 256 * 1024;

/// A chunk has this fraction of the bytes before it, which keeps the number of passes over a long value small.
const SHARE: usize = 16;

/// Encodes a value in chunks. Concatenated, the chunks equal the result of [`encode`](super::encode), but the size
/// limit does not apply to their total.
///
/// A value smaller than 256 KiB is encoded as one chunk. For larger values, each chunk holds 256 KiB or one sixteenth
/// of the preceding bytes, whichever is more, up to 8 MiB. A single string or byte string is never split.
///
/// ```
/// use seedbed::codec::{self, Chunks};
///
/// let value: Vec<u64> = (0..1_000_000).collect();
/// let (mut chunks, mut all) = (Chunks::of(&value), Vec::new());
/// while let Some(chunk) = chunks.next_chunk()? {
///     all.push(chunk);
/// }
/// assert!(all.len() > 9 && all[0].len() == 256 * 1024);
/// assert_eq!(codec::decode_chunks::<Vec<u64>>(all)?, value);
/// # Ok::<(), codec::CodecError>(())
/// ```
#[derive(Debug)]
pub struct Chunks<'a, T: ?Sized> {
    value: &'a T,
    /// For each container that is open at the end of the last chunk, from the innermost: the number of elements before
    /// that position.
    position: Vec<usize>,
    /// The number of bytes so far.
    encoded: usize,
    is_complete: bool,
    min_len: usize,
}

impl<'a, T: Serialize + ?Sized> Chunks<'a, T> {
    /// Begins encoding a value.
    pub fn of(value: &'a T) -> Self {
        Chunks { value, position: Vec::new(), encoded: 0, is_complete: false, min_len: MIN_CHUNK }
    }

    /// Returns whether all chunks have been produced.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns the next chunk, or `None` after the last one. The last chunk may be empty.
    ///
    /// # Errors
    ///
    /// Fails if the value cannot be encoded, or if a single string in it makes a chunk longer than [`LIMIT`].
    pub fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, CodecError> {
        if self.is_complete {
            return Ok(None);
        }
        let max_len = (self.encoded / SHARE).clamp(self.min_len, LIMIT as usize / 2);
        let mut encode = |out: &mut Vec<u8>| {
            match self.value.serialize(&mut Pass { out, max_len, position: &mut self.position }) {
                Ok(()) => self.is_complete = true,
                Err(error) if matches!(*error, ErrorKind::SizeLimit) => {}
                Err(error) => return Err(CodecError(error.to_string())),
            }
            match out.len() {
                len if len as u64 > LIMIT => Err(CodecError(format!("{len} bytes cannot be split into chunks"))),
                _ => Ok(()),
            }
        };
        let chunk = if self.encoded == 0 {
            with_scratch(&mut encode)?
        } else {
            // Extra capacity for the last element, which exceeds the length: otherwise the buffer would double.
            let mut chunk = Vec::with_capacity(max_len + max_len / 8);
            encode(&mut chunk)?;
            chunk
        };
        self.encoded += chunk.len();
        Ok(Some(chunk))
    }
}

/// Decodes a value from its [`Chunks`]. Each chunk is dropped as soon as it has been decoded.
///
/// # Errors
///
/// Fails if the chunks are not the encoding of a `T`, or if there are trailing bytes.
pub fn decode_chunks<T: DeserializeOwned>(chunks: Vec<Vec<u8>>) -> Result<T, CodecError> {
    if let [whole] = &*chunks {
        return super::decode_any_length(whole);
    }
    let len = chunks.iter().map(Vec::len).sum::<usize>() as u64;
    let mut unread = ChunkReader { chunks: chunks.into(), used: 0 };
    let value = options().with_limit(len).deserialize_from(&mut unread);
    let value = value.map_err(|error| CodecError(error.to_string()))?;
    match unread.read(&mut [0]) {
        Ok(0) => Ok(value),
        _ => Err(CodecError("bytes are left over".to_owned())),
    }
}

struct ChunkReader {
    chunks: VecDeque<Vec<u8>>,
    /// The number of bytes that were read of the first chunk.
    used: usize,
}

impl Read for ChunkReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while let Some(chunk) = self.chunks.front() {
            let n = (&chunk[self.used..]).read(into)?;
            if n > 0 || into.is_empty() {
                self.used += n;
                return Ok(n);
            }
            self.chunks.pop_front();
            self.used = 0;
        }
        Ok(0)
    }
}

/// Encodes one chunk, in the format of `bincode`, and then fails with `SizeLimit`.
struct Pass<'a> {
    out: &'a mut Vec<u8>,
    max_len: usize,
    /// As in [`Chunks`], without the containers that the pass has entered again.
    position: &'a mut Vec<usize>,
}

impl Pass<'_> {
    fn bincode(&mut self) -> bincode::Serializer<&mut Vec<u8>, impl Options> {
        bincode::Serializer::new(&mut *self.out, options())
    }
}

/// An open container.
struct Elements<'a, 'b> {
    pass: &'a mut Pass<'b>,
    /// The number of elements that earlier passes have encoded.
    encoded: usize,
    /// The number of elements so far.
    count: usize,
}

impl<'a, 'b> Elements<'a, 'b> {
    /// Enters a container, whose variant or length is encoded.
    fn of(pass: &'a mut Pass<'b>) -> Self {
        let encoded = pass.position.pop();
        if encoded.is_some() && pass.position.is_empty() {
            // The pass resumes here. Its output so far belongs to an earlier chunk.
            pass.out.clear();
        }
        Elements { pass, encoded: encoded.unwrap_or(0), count: 0 }
    }

    fn add<T: Serialize + ?Sized>(&mut self, element: &T) -> bincode::Result<()> {
        if self.count < self.encoded {
            self.count += 1;
            return Ok(());
        }
        let result = element.serialize(&mut *self.pass);
        self.end_element(result)
    }

    /// The part of [`add`](Self::add) that is not compiled again for each type of element.
    #[inline]
    fn end_element(&mut self, mut result: bincode::Result<()>) -> bincode::Result<()> {
        if result.is_ok() {
            self.count += 1;
            if self.pass.out.len() >= self.pass.max_len {
                result = Err(ErrorKind::SizeLimit.into());
            }
        }
        if result.is_err() {
            self.pass.position.push(self.count);
        }
        result
    }
}

/// Methods for values without elements.
macro_rules! values {
    ($($method:ident($($name:ident: $type:ty),*);)*) => {$(
        fn $method(self, $($name: $type),*) -> bincode::Result<()> {
            self.bincode().$method($($name),*)
        }
    )*};
}

/// Methods for containers. `bincode` writes a header before the elements and nothing after them.
macro_rules! containers {
    ($($method:ident($($name:ident: $type:ty),*) -> $kind:ident;)*) => {$(
        fn $method(self, $($name: $type),*) -> bincode::Result<Self::$kind> {
            self.bincode().$method($($name),*)?;
            Ok(Elements::of(self))
        }
    )*};
}

impl<'a, 'b> Serializer for &'a mut Pass<'b> {
    type Ok = ();
    type Error = bincode::Error;
    type SerializeSeq = Elements<'a, 'b>;
    type SerializeTuple = Elements<'a, 'b>;
    type SerializeTupleStruct = Elements<'a, 'b>;
    type SerializeTupleVariant = Elements<'a, 'b>;
    type SerializeMap = Elements<'a, 'b>;
    type SerializeStruct = Elements<'a, 'b>;
    type SerializeStructVariant = Elements<'a, 'b>;

    values! {
        serialize_bool(value: bool);
        serialize_i8(value: i8);
        serialize_i16(value: i16);
        serialize_i32(value: i32);
        serialize_i64(value: i64);
        serialize_i128(value: i128);
        serialize_u8(value: u8);
        serialize_u16(value: u16);
        serialize_u32(value: u32);
        serialize_u64(value: u64);
        serialize_u128(value: u128);
        serialize_f32(value: f32);
        serialize_f64(value: f64);
        serialize_char(value: char);
        serialize_str(value: &str);
        serialize_bytes(value: &[u8]);
        serialize_none();
        serialize_unit();
        serialize_unit_struct(name: &'static str);
        serialize_unit_variant(name: &'static str, index: u32, variant: &'static str);
    }

    containers! {
        serialize_seq(len: Option<usize>) -> SerializeSeq;
        serialize_tuple(len: usize) -> SerializeTuple;
        serialize_tuple_struct(name: &'static str, len: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: &'static str, index: u32, variant: &'static str, len: usize) -> SerializeTupleVariant;
        serialize_map(len: Option<usize>) -> SerializeMap;
        serialize_struct(name: &'static str, len: usize) -> SerializeStruct;
        serialize_struct_variant(name: &'static str, index: u32, variant: &'static str, len: usize) -> SerializeStructVariant;
    }

    // A unit takes no bytes, so this call writes only the header.

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> bincode::Result<()> {
        self.bincode().serialize_some(&())?;
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> bincode::Result<()> {
        self.bincode().serialize_newtype_variant(name, index, variant, &())?;
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> bincode::Result<()> {
        value.serialize(self)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! elements {
    ($($kind:ident: $($method:ident($($key:ident)?)),*;)*) => {$(
        impl ser::$kind for Elements<'_, '_> {
            type Ok = ();
            type Error = bincode::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($key: &'static str,)? element: &T) -> bincode::Result<()> {
                self.add(element)
            })*

            fn end(self) -> bincode::Result<()> {
                Ok(())
            }
        }
    )*};
}

elements! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(_key);
    SerializeStructVariant: serialize_field(_key);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use serde::Deserialize;

    use super::super::encode;
    use super::*;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    enum Tree {
        Nothing,
        Text(String),
        Both(Box<Tree>, Option<Box<Tree>>),
        Many { by_name: BTreeMap<String, Tree>, list: Vec<Tree>, end: (u8, i64) },
        New(Wrapped),
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Wrapped(Vec<Option<(char, bool)>>);

    fn tree() -> impl Strategy<Value = Tree> {
        let wrapped = vec(any::<Option<(char, bool)>>(), 0..9).prop_map(|list| Tree::New(Wrapped(list)));
        let leaf = prop_oneof![Just(Tree::Nothing), ".{0,9}".prop_map(Tree::Text), wrapped];
        leaf.prop_recursive(4, 60, 5, |tree| {
            let both = (tree.clone(), proptest::option::of(tree.clone()))
                .prop_map(|(one, other)| Tree::Both(one.into(), other.map(Box::new)));
            let many = (btree_map(".{0,3}", tree.clone(), 0..5), vec(tree, 0..5), any::<(u8, i64)>())
                .prop_map(|(by_name, list, end)| Tree::Many { by_name, list, end });
            prop_oneof![both, many]
        })
    }

    /// The chunks of a value, each of at least `min_len` bytes.
    fn chunks<T: Serialize>(value: &T, min_len: usize) -> Vec<Vec<u8>> {
        let mut chunks = Chunks { min_len, ..Chunks::of(value) };
        let mut all = Vec::new();
        while let Some(chunk) = chunks.next_chunk().unwrap() {
            all.push(chunk);
        }
        assert!(chunks.is_complete());
        all
    }

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        #[test]
        fn chunks_of_any_length_are_the_encoding(value in tree(), min_len in 1usize..50) {
            let whole = encode(&value).unwrap();
            let chunks = chunks(&value, min_len);
            prop_assert!(chunks.iter().rev().skip(1).all(|chunk| chunk.len() >= min_len));
            prop_assert_eq!(chunks.concat(), whole);
            prop_assert_eq!(decode_chunks::<Tree>(chunks).unwrap(), value);
        }
    }

    #[test]
    fn a_value_above_the_limit_is_encoded_in_short_chunks() {
        let value: Vec<(u64, String)> = (0..700_000).map(|n| (n, "some text".to_owned())).collect();
        let all = chunks(&value, MIN_CHUNK);
        let len = all.iter().map(Vec::len).sum::<usize>();
        assert!(len as u64 > LIMIT && encode(&value).is_err(), "{len} bytes");
        assert!(all.iter().all(|chunk| chunk.len() <= len / SHARE), "{:?}", all.iter().map(Vec::len).max());
        assert!(decode_chunks::<Vec<(u64, String)>>(all).unwrap() == value);
    }

    #[test]
    fn chunks_that_are_missing_or_left_over_are_an_error() {
        let all = chunks(&vec![7u64; 9], 10);
        assert_eq!(all.iter().map(Vec::len).collect::<Vec<_>>(), [16, 16, 16, 16, 16, 0]);
        assert!(decode_chunks::<Vec<u64>>(all[..4].to_vec()).is_err());
        assert!(decode_chunks::<Vec<u64>>(Vec::new()).is_err());
        let more = [all, vec![vec![1]]].concat();
        assert!(decode_chunks::<Vec<u64>>(more).is_err());
    }

    #[test]
    fn a_string_that_cannot_be_divided_has_a_limit() {
        let value = ("x".repeat(LIMIT as usize), 7);
        assert!(Chunks::of(&value).next_chunk().unwrap_err().to_string().contains("cannot be split"));
    }
}
