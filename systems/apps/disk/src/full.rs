//! A log that reserves its space ahead, so that a write is never short.
//!
//! The bug: it reserves with `set_len`, which only makes a hole. The mended form calls fallocate(2).

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use rustix::fs::{FallocateFlags, fallocate};

use crate::Storage;
use crate::record::{self, BLOCK, SIZE};

pub struct Preallocated {
    file: File,
    end: u64,
    bug: bool,
}

impl Preallocated {
    pub fn open(bug: bool) -> io::Result<Preallocated> {
        let file = record::open("log")?;
        let mut end = 0;
        while record::read(&file, end)?.is_some() {
            end += SIZE;
        }
        Ok(Preallocated { file, end, bug })
    }
}

impl Storage for Preallocated {
    fn load(&mut self) -> io::Result<String> {
        let Some(last) = self.end.checked_sub(SIZE) else { return Ok(String::new()) };
        Ok(record::read(&self.file, last)?.unwrap_or_default())
    }

    fn save(&mut self, text: &str) -> io::Result<()> {
        if self.file.metadata()?.len() < self.end + SIZE {
            match self.bug {
                true => self.file.set_len(self.end + 2 * BLOCK)?,
                false => fallocate(&self.file, FallocateFlags::empty(), self.end, 2 * BLOCK)?,
            }
        }
        self.file.write_at(&record::seal(self.end, text)?, self.end)?;
        self.end += SIZE;
        self.file.sync_data()
    }
}
