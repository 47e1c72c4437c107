//! One file, which is replaced as a whole.
//!
//! The bug: a file that cannot be opened counts as missing. But after a failed commit of the journal, an open for
//! writing fails with EROFS or EIO, and the server answers from an empty state. The mended form accepts only ENOENT.

use std::fs::File;
use std::io;

use crate::{Storage, record};

pub struct Replaced {
    pub bug: bool,
}

impl Storage for Replaced {
    fn load(&mut self) -> io::Result<String> {
        // A file system that has become read-only may show a rename that will not survive, so it must not be read.
        match File::options().read(true).write(true).open("state") {
            Err(_) if self.bug => Ok(String::new()),
            opened => record::load(opened),
        }
    }

    fn save(&mut self, text: &str) -> io::Result<()> {
        record::replace("state", text)
    }
}
