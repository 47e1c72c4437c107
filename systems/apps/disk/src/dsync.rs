//! Shadow paging: the new state goes to the slot that is not in use, and a byte in the first block then points to it.
//!
//! The bug: only the pointer is written with `O_DSYNC`, as if that synced the file. It syncs only its own block, so the
//! pointer may survive without the slot. The mended form writes the slot with `O_DSYNC` too.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};

use rustix::fs::OFlags;

use crate::Storage;
use crate::record::{self, BLOCK};

pub struct Shadowed {
    plain: File,
    synced: File,
    bug: bool,
}

impl Shadowed {
    pub fn open(bug: bool) -> io::Result<Shadowed> {
        let plain = record::open("pages")?;
        plain.set_len(3 * BLOCK)?;
        let synced = File::options().write(true).custom_flags(OFlags::DSYNC.bits() as i32).open("pages")?;
        Ok(Shadowed { plain, synced, bug })
    }

    fn pointer(&self) -> io::Result<u8> {
        let mut pointer = [0];
        self.plain.read_exact_at(&mut pointer, 0).map(|()| pointer[0])
    }
}

fn offset(slot: u8) -> u64 {
    (1 + u64::from(slot)) * BLOCK
}

impl Storage for Shadowed {
    fn load(&mut self) -> io::Result<String> {
        Ok(record::read(&self.plain, offset(self.pointer()?))?.unwrap_or_default())
    }

    fn save(&mut self, text: &str) -> io::Result<()> {
        let slot = 1 - self.pointer()?;
        let file = if self.bug { &self.plain } else { &self.synced };
        file.write_all_at(&record::seal(offset(slot), text)?, offset(slot))?;
        self.synced.write_all_at(&[slot], 0)
    }
}
