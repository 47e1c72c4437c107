//! The functions and source lines of the executables that `--coverage` has measured: bincode in gzip.
//!
//! The totals of a shard have only the numbers of blocks. With these files, a host can merge them without having the
//! executables. All shards write the same contents for an executable, so any of them may replace the file.

use std::fs::File;
use std::io::{Read, Write};
use std::path::PathBuf;

use anyhow::{Context, Result};
use bincode::Options;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use seedbed::host::CodeMap;

use super::SweepDirectory;
use crate::base::files;

impl SweepDirectory {
    fn code_map_file(&self, hash: &str) -> PathBuf {
        self.path.join(format!("code-{hash}.map"))
    }

    /// The saved map of the executable with this hash, unless it is missing or damaged.
    pub(crate) fn load_code_map(&self, hash: &str) -> Option<CodeMap> {
        let mut bytes = Vec::new();
        GzDecoder::new(File::open(self.code_map_file(hash)).ok()?).read_to_end(&mut bytes).ok()?;
        bincode::options().deserialize(&bytes).ok().filter(|map: &CodeMap| map.hash == hash)
    }

    /// Saves the map of an executable.
    ///
    /// # Errors
    ///
    /// If the file cannot be written.
    pub(crate) fn save_code_map(&self, map: &CodeMap) -> Result<()> {
        let file = self.code_map_file(&map.hash);
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(&bincode::options().serialize(map)?)?;
        files::replace(&file, gzip.finish()?).with_context(|| format!("cannot write `{}`", file.display()))
    }
}
