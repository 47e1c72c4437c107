//! Each state is written in a directory of drafts, and then moved to its place. The next draft is opened ahead.
//!
//! The bug: it truncates a draft that is left over. After a power loss that may be a second name of the state,
//! since a move between directories is not atomic on Btrfs. The mended form removes the name, and creates a new file.

use std::fs::{self, File};
use std::io::{self, Write};

use crate::{Storage, record};

const DRAFT: &str = "drafts/next";

pub struct Drafts {
    next: File,
}

impl Drafts {
    pub fn open(bug: bool) -> io::Result<Drafts> {
        fs::create_dir_all("drafts")?;
        if !bug && fs::exists(DRAFT)? {
            fs::remove_file(DRAFT)?;
        }
        Ok(Drafts { next: File::create(DRAFT)? })
    }
}

impl Storage for Drafts {
    fn load(&mut self) -> io::Result<String> {
        record::load(File::open("state"))
    }

    fn save(&mut self, text: &str) -> io::Result<()> {
        self.next.write_all(&record::seal(0, text)?)?;
        self.next.sync_all()?;
        fs::rename(DRAFT, "state")?;
        record::sync_dir(".")?;
        self.next = File::create(DRAFT)?;
        Ok(())
    }
}
