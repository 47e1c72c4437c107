//! Copies files between the host and the file system, for the command-line clients of real clusters.

#![allow(clippy::disallowed_methods, reason = "a real client reads the host's files")]

use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::time::Duration;

use seedbed::real::Error;

use crate::{Client, client};

/// The timeout of each request to the file system.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The bytes that are copied at a time.
const PIECE: u64 = 1 << 20;

/// Describes an error of the file system about a path.
pub fn explain(path: &str, error: client::Error) -> Error {
    match error {
        client::Error::Name(error) => Error::bad_input(format!("`{path}`: {error}"), "use another path"),
        client::Error::Op(_) => Error::failed(format!("`{path}`: no answer in time; are the servers running?")),
        error => Error::failed(format!("`{path}`: {error}")),
    }
}

/// Opens a file of the host for [`upload`].
///
/// # Errors
///
/// Returns [`Error::BadInput`] if the file cannot be opened, or is a directory.
pub fn open(path: &Path) -> Result<File, Error> {
    let refuse = |why| Error::bad_input(format!("cannot read `{}`: {why}", path.display()), "name a readable file");
    if path.is_dir() {
        return Err(refuse("it is a directory".to_owned()));
    }
    File::open(path).map_err(|error| refuse(error.to_string()))
}

/// Creates the file `path`, and fills it from `source`.
///
/// # Errors
///
/// Fails if the file exists, or if a read or a write fails. A part of the file may have been written by then.
pub async fn upload(client: &mut Client, mut source: impl Read, path: &str) -> Result<(), Error> {
    client.create(path, TIMEOUT).await.map_err(|error| explain(path, error))?;
    let mut offset = 0;
    loop {
        let mut piece = Vec::new();
        if source.by_ref().take(PIECE).read_to_end(&mut piece)? == 0 {
            return Ok(());
        }
        client.write(path, offset, &piece, TIMEOUT).await.map_err(|error| explain(path, error))?;
        offset += piece.len() as u64;
    }
}

/// Writes the contents of the file `path` to `target`.
///
/// # Errors
///
/// Fails if the file does not exist, or if a read or a write fails.
pub async fn download(client: &mut Client, path: &str, mut target: impl Write) -> Result<(), Error> {
    let len = client.len(path, TIMEOUT).await.map_err(|error| explain(path, error))?;
    for offset in (0..len).step_by(PIECE as usize) {
        let piece = client.read(path, offset, PIECE.min(len - offset) as usize, TIMEOUT).await;
        target.write_all(&piece.map_err(|error| explain(path, error))?)?;
    }
    Ok(())
}
