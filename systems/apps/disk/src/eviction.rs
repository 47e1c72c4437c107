//! Two slots that are written in turn, each with a version.
//!
//! The bug: after a failed sync it reads the slot back, finds it intact, and goes on. That read came from the page
//! cache. After the eviction of the page, reads show the old slot, without any crash. The mended form writes again.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use crate::Storage;
use crate::record::{self, BLOCK};

pub struct Slots {
    file: File,
    bug: bool,
}

impl Slots {
    pub fn open(bug: bool) -> io::Result<Slots> {
        Ok(Slots { file: record::open("slots")?, bug })
    }

    fn newest(&self) -> io::Result<(u64, String)> {
        let parse = |slot: String| slot.split_once(' ').and_then(|(n, text)| Some((n.parse().ok()?, text.to_owned())));
        let slots = [record::read(&self.file, 0)?, record::read(&self.file, BLOCK)?];
        Ok(slots.into_iter().flatten().filter_map(parse).max().unwrap_or_default())
    }
}

impl Storage for Slots {
    fn load(&mut self) -> io::Result<String> {
        Ok(self.newest()?.1)
    }

    fn save(&mut self, text: &str) -> io::Result<()> {
        let version = self.newest()?.0 + 1;
        let offset = version % 2 * BLOCK;
        let slot = record::seal(offset, &format!("{version} {text}"))?;
        loop {
            self.file.write_all_at(&slot, offset)?;
            if self.file.sync_data().is_ok() || self.bug && self.newest()?.0 == version {
                return Ok(());
            }
        }
    }
}
