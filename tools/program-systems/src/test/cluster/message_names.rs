//! Names the messages of a cluster test, for the sentence that describes a fault point.
//!
//! HTTP/2 compresses its headers with the earlier ones, so all connections are decoded from the start of the test.

use std::cell::RefCell;
use std::collections::BTreeMap;

use check::text::shortened;
use protocols::{Connection, Side, summarize};
use seedbed::Addr;
use seedbed::attempt::{SeenWrite, set_tap};
use twox_hash::XxHash3_64;

use crate::codecs::Libraries;

const MAX_NAME_CHARS: usize = 60;

thread_local! {
    // Each run has a thread of its own.
    static DECODED: RefCell<Decoded> = RefCell::default();
}

#[derive(Default)]
struct Decoded {
    /// The connections by their callers and callees.
    connections: BTreeMap<(Addr, Addr), Connection>,
    /// The name of each write by the hash of its bytes.
    names: BTreeMap<u64, String>,
}

/// Decodes all writes to TCP connections from now on.
pub(super) fn begin() {
    set_tap(Some(|write| DECODED.with_borrow_mut(|decoded| decoded.add(write))));
}

impl Decoded {
    fn add(&mut self, &SeenWrite { from, to, is_reply, bytes }: &SeenWrite<'_>) {
        let (ends, side) = if is_reply { ((to, from), Side::Callee) } else { ((from, to), Side::Caller) };
        let connection = self.connections.entry(ends).or_insert_with(|| Connection::new(Some(&Libraries)));
        self.names.insert(XxHash3_64::oneshot(bytes), name(connection, side, bytes));
    }
}

/// The name of a write or a datagram.
pub(super) fn of(bytes: &[u8]) -> String {
    let of_write = DECODED.with_borrow(|decoded| decoded.names.get(&XxHash3_64::oneshot(bytes)).cloned());
    of_write.unwrap_or_else(|| name(&mut Connection::new(None), Side::Caller, bytes))
}

fn name(connection: &mut Connection, side: Side, bytes: &[u8]) -> String {
    let text = summarize(&connection.read(side, bytes));
    if text.is_empty() { format!("{} bytes", bytes.len()) } else { shortened(&text, MAX_NAME_CHARS, "…") }
}
