//! The interface to third-party decoders.

/// The decoders that come from other crates. `seedbed-programs` provides them, so a `dst` for native systems does not
/// compile them. A Cargo feature would instead make Cargo compile the commands once with it and once without.
pub trait Codecs: Sync {
    /// The method and the target of an HTTP/1 request, or `None` if the bytes do not begin with a request line.
    fn request_line<'a>(&self, bytes: &'a [u8]) -> Option<(&'a str, &'a str)>;

    /// An HPACK decoder for one direction of a new connection.
    fn header_decoder(&self) -> HeaderDecoder;

    /// Removes the first field from a protobuf message. Returns `None` if it is malformed, or a deprecated group.
    fn take_field<'a>(&self, message: &mut &'a [u8]) -> Option<Field<'a>>;

    /// Replaces escapes such as `%20`. Invalid ones are kept.
    fn percent_decode(&self, text: &str) -> String;
}

/// Decodes the next header block. After it has returned `None` for a malformed block, its table is no longer valid.
pub type HeaderDecoder = Box<dyn FnMut(&[u8]) -> Option<Vec<Header>>>;

/// The name and the value of an HTTP/2 header.
pub type Header = (Vec<u8>, Vec<u8>);

/// A field of a protobuf message.
pub struct Field<'a> {
    /// The number that stands for the field's name.
    pub number: u32,
    /// One value. A repeated field occurs several times, unless it is packed.
    pub value: Value<'a>,
}

/// A protobuf value, as far as the wire format tells its type.
pub enum Value<'a> {
    /// An integer, a Boolean or an enum.
    Varint(u64),
    /// A `float`, `fixed32` or `sfixed32`.
    Fixed32(u32),
    /// A `double`, `fixed64` or `sfixed64`.
    Fixed64(u64),
    /// A string, bytes, a nested message or a packed list.
    Bytes(&'a [u8]),
}
