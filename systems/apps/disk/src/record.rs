//! Records of one size with a checksum, and files whose names are durable.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;

/// The size of a record, and that of a block of the file system, in bytes.
pub const SIZE: u64 = 1024;
pub const BLOCK: u64 = 4096;

/// The record for an offset. The checksum covers the offset, so that no stale block from elsewhere passes.
pub fn seal(offset: u64, text: &str) -> io::Result<Vec<u8>> {
    let padded = format!("{text:~<0$}", SIZE as usize - 4).into_bytes();
    let record = [&checksum(offset, &padded), &padded[..]].concat();
    if record.len() as u64 == SIZE { Ok(record) } else { Err(io::ErrorKind::FileTooLarge.into()) }
}

/// The text of the record at an offset, if that is whole.
pub fn read(file: &File, offset: u64) -> io::Result<Option<String>> {
    let mut record = [0; SIZE as usize];
    file.read_at(&mut record, offset)?;
    let (sum, padded) = record.split_at(4);
    Ok((sum == checksum(offset, padded)).then(|| String::from_utf8_lossy(padded).trim_end_matches('~').to_owned()))
}

fn checksum(offset: u64, bytes: &[u8]) -> [u8; 4] {
    crc32fast::hash(&[&offset.to_le_bytes(), bytes].concat()).to_le_bytes()
}

/// Opens a file in the working directory, and creates it durably if it is missing.
pub fn open(path: &str) -> io::Result<File> {
    let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    sync_dir(".").map(|()| file)
}

/// Replaces a file in the working directory by one record, atomically and durably.
pub fn replace(path: &str, text: &str) -> io::Result<()> {
    let mut draft = File::create("draft")?;
    draft.write_all(&seal(0, text)?)?;
    draft.sync_all()?;
    fs::rename("draft", path)?;
    sync_dir(".")
}

/// The text of a file with one record; empty if there is no such file.
pub fn load(opened: io::Result<File>) -> io::Result<String> {
    match opened {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        opened => Ok(read(&opened?, 0)?.unwrap_or_default()),
    }
}

pub fn sync_dir(path: &str) -> io::Result<()> {
    File::open(path)?.sync_all()
}
