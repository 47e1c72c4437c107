//! The standard input of a client command.

use std::io::{self, Read};

use tokio::sync::oneshot;

/// Reads standard input to its end, or up to `limit` bytes.
///
/// A read on the node's own thread would pause the node, and Ctrl-C would then have no effect.
///
/// # Errors
///
/// Fails if standard input cannot be read.
pub async fn read_stdin(limit: u64) -> io::Result<Vec<u8>> {
    let (sender, result) = oneshot::channel();
    std::thread::Builder::new().spawn(move || {
        let mut bytes = Vec::new();
        _ = sender.send(io::stdin().take(limit).read_to_end(&mut bytes).map(|_| bytes));
    })?;
    result.await.map_err(io::Error::other)?
}
