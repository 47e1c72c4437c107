//! The stable storage of an acceptor: a file of records, each with a length and a checksum.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::bug;
use crate::wire::{Ballot, Slot, Value, decode, encode};

#[derive(Serialize, Deserialize)]
pub enum Record {
    Promised(Ballot),
    Accepted(Slot, Ballot, Value),
}

pub struct Journal {
    file: File,
    unsaved: Vec<u8>,
}

impl Journal {
    /// Opens the journal in a directory that exists, and returns its records.
    pub fn open(directory: &Path) -> io::Result<(Journal, Vec<Record>)> {
        let path = directory.join("journal");
        let draft = directory.join("journal.new");
        let bytes = if fs::exists(&path)? { fs::read(&path)? } else { Vec::new() };
        let mut records = Vec::new();
        let mut end = 0;
        while let Some(body) = intact_record(&bytes[end..]) {
            records.push(decode(body)?);
            end += 8 + body.len();
        }

        // What we have read may be only in the page cache, and after a failed sync no later sync would save it. So we
        // write a new file. It leaves out a torn tail, which would hide all later records from the next recovery.
        let mut file = File::create(&draft)?;
        file.write_all(&bytes[..end])?;
        file.sync_all()?;
        fs::rename(&draft, &path)?;
        // Until the directory is synced, a power loss can bring back the old file, without the records that follow.
        let mut must_sync_directory = true;
        if bug("unsynced-rename") {
            must_sync_directory = bytes.is_empty();
        }
        if must_sync_directory {
            File::open(directory)?.sync_all()?;
        }
        Ok((Journal { file, unsaved: Vec::new() }, records))
    }

    pub fn append(&mut self, record: &Record) {
        let body = encode(record);
        self.unsaved.extend((body.len() as u32).to_be_bytes());
        self.unsaved.extend(checksum(&body));
        self.unsaved.extend(body);
    }

    /// Makes the appended records durable. After an error the state of the file is unknown, so the server must stop.
    pub fn save(&mut self) -> io::Result<()> {
        if self.unsaved.is_empty() {
            return Ok(());
        }
        self.file.write_all(&std::mem::take(&mut self.unsaved))?;
        self.file.sync_data()
    }
}

fn intact_record(bytes: &[u8]) -> Option<&[u8]> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (sum, rest) = rest.split_first_chunk()?;
    rest.get(..u32::from_be_bytes(*length) as usize).filter(|body| checksum(body) == *sum)
}

/// This is FNV-1a. It is not zero for an empty body, so a run of zeros is never taken for a record.
fn checksum(bytes: &[u8]) -> [u8; 4] {
    bytes.iter().fold(0x811c_9dc5_u32, |sum, &byte| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193)).to_be_bytes()
}
