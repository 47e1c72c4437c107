//! A log that is cut back to its header after each checkpoint.
//!
//! The bug: the cut ends within a block. If a power loss undoes it, that block may still have its zeros, or the next
//! record, in front of the old tail. The recovery takes that for corruption. A sync after the cut would not help, since
//! the power may fail within that sync. The mended form cuts at the end of a block.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use crate::Storage;
use crate::record::{self, BLOCK, SIZE};

const RECORDS: u64 = 5;

pub struct Log {
    file: File,
    header: u64,
    end: u64,
}

impl Log {
    pub fn open(bug: bool) -> io::Result<Log> {
        let file = record::open("log")?;
        let header = if bug { SIZE } else { BLOCK };
        let mut end = header;
        // Each record was synced before the next, so only the last one can be torn.
        for offset in (header..file.metadata()?.len()).step_by(SIZE as usize) {
            match record::read(&file, offset)? {
                Some(_) if offset == end => end += SIZE,
                Some(_) => return Err(io::Error::other(format!("the log is corrupt at byte {end}"))),
                None => {}
            }
        }
        Ok(Log { file, header, end })
    }
}

impl Storage for Log {
    fn load(&mut self) -> io::Result<String> {
        match self.end > self.header {
            true => Ok(record::read(&self.file, self.end - SIZE)?.unwrap_or_default()),
            false => record::load(File::open("checkpoint")),
        }
    }

    fn save(&mut self, text: &str) -> io::Result<()> {
        if self.end == self.header + RECORDS * SIZE {
            record::replace("checkpoint", &self.load()?)?;
            self.file.set_len(self.header)?;
            self.end = self.header;
        }
        self.file.write_all_at(&record::seal(self.end, text)?, self.end)?;
        self.end += SIZE;
        self.file.sync_data()
    }
}
