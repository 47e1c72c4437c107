//! TLS, of which only the header of a record can be read: see section 5.1 of RFC 8446.

const CHANGE_CIPHER_SPEC: u8 = 20;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;

/// Whether bytes begin with a record. Its second byte is the major version of the protocol.
pub(crate) fn is_record(bytes: &[u8]) -> bool {
    matches!(bytes, [CHANGE_CIPHER_SPEC..=APPLICATION_DATA, 3, 0..=4, ..])
}

pub(crate) fn is_handshake(bytes: &[u8]) -> bool {
    is_record(bytes) && bytes[0] == HANDSHAKE
}
