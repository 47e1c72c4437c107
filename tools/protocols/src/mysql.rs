//! The protocol of MySQL and MariaDB. A packet begins with three bytes of length, a sequence number and a kind.

use crate::status::Status;
use crate::words::begins_with;

const OK: u8 = 0;
const ERR: u8 = 0xff;
const COM_STMT_EXECUTE: u8 = 0x17;

/// The sequence number is 1 in the reply to a command, and higher during the login.
pub(crate) fn is_login(reply: &[u8]) -> bool {
    matches!(reply, [1..=255, 0, 0, 2..=6, ..])
}

/// Whether a reply confirms a durable change, or `None` if it is not from MySQL.
pub(crate) fn is_write(request: &[u8], reply: &[u8]) -> Option<bool> {
    match reply {
        // The number of changed rows and the last id take one byte each if they are at most 250. The lowest bit of the
        // status is set within a transaction.
        [_length, 0, 0, 1, OK, 1..=250, 0..=250, status, ..] => Some(status & 1 == 0),
        // In any other reply, the status is not examined. A commit counts, and so does any changed row.
        [_length, 0, 0, 1, kind, rows, ..] => Some(begins_with(request, &["COMMIT"]) || (*kind == OK && *rows > 0)),
        _ => None,
    }
}

/// Whether a reply counts changed rows, even within a transaction.
pub(crate) fn has_changed_rows(reply: &[u8]) -> bool {
    matches!(reply, [_length, 0, 0, 1, OK, 1..=255, ..])
}

pub(crate) fn is_execute(request: &[u8]) -> bool {
    matches!(request, [_, _, 0, 0, COM_STMT_EXECUTE, ..])
}

/// The status of a reply that is a single OK or ERR packet.
pub(crate) fn status(reply: &[u8]) -> Option<Status> {
    let [low, high, 0, 1..=6, body @ ..] = reply else { return None };
    if usize::from(u16::from_le_bytes([*low, *high])) != body.len() {
        return None;
    }
    match body {
        [OK, ..] => Some(Status::SqlOk),
        [ERR, low, high, b'#', rest @ ..] => {
            let (_sqlstate, message) = rest.split_first_chunk::<5>()?;
            let code = u16::from_le_bytes([*low, *high]).to_string();
            Some(Status::SqlError { code, message: String::from_utf8_lossy(message).into_owned() })
        }
        _ => None,
    }
}
