//! The table `[system.settings]`. Sizes are in bytes.

use std::sync::Arc;

use serde::Deserialize;
use surrealkv::{CipherSuite, CompressionType, Options, SoftwareKeyManager, VLogChecksumLevel, WalRecoveryMode};

/// What is left out is off, or large enough not to matter.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The threads of the runtime.
    pub workers: usize,
    levels: u8,
    memtable: usize,
    /// The size of blocks, and of the partitions of an index.
    block: Option<usize>,
    /// The size of tables and of the files of the value log. Level 1 holds two of them.
    file: Option<u64>,
    level0_files: Option<usize>,
    cache: Option<u64>,
    /// Values from this length on go to the value log. With 0 there is none.
    #[serde(default)]
    value_log: usize,
    #[serde(default)]
    pub versioning: bool,
    /// How long versions are kept; 0 is for ever.
    #[serde(default)]
    pub retention_ns: u64,
    #[serde(default)]
    compression: bool,
    #[serde(default)]
    encryption: bool,
    #[serde(default)]
    preallocation: bool,
    flush_on_close: Option<bool>,
    /// The recovery keeps a valid prefix of the log, whatever follows it.
    #[serde(default)]
    salvage: bool,
    /// A commit becomes durable by `flush_wal`, and not by `Durability::Immediate`.
    #[serde(default)]
    pub flush_wal: bool,
    /// The counters are read with `get_for_update`.
    #[serde(default)]
    pub locked_reads: bool,
    /// `replace` in place of `set`.
    #[serde(default)]
    pub replace: bool,
    #[serde(default)]
    pub removal: Removal,
    /// After each change come others, which a rollback to a savepoint undoes.
    #[serde(default)]
    pub savepoints: bool,
    /// Cursors turn round at each entry.
    #[serde(default)]
    pub zigzag: bool,
    /// Whether the adapter syncs the database's parent after each open. That avoids a bug that the book lists.
    #[serde(default)]
    pub sync_parent: bool,
    /// Each maintenance is one of these.
    pub chores: Vec<Chore>,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Removal {
    #[default]
    Hard,
    Soft,
    Range,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Chore {
    Flush,
    Compact,
    Rewrite,
    Checkpoint,
    Restore,
}

impl Settings {
    pub fn options(&self, path: &str) -> Options {
        let mut options = Options::new().with_path(path.into()).with_wal_preallocation(self.preallocation);
        options.level_count = self.levels;
        options.max_memtable_size = self.memtable;
        options.flush_on_close = self.flush_on_close.unwrap_or(options.flush_on_close);
        if let Some(bytes) = self.block {
            options.block_size = bytes;
            options.index_partition_size = bytes;
            options.block_restart_interval = 4;
        }
        if let Some(bytes) = self.file {
            options.target_file_size = bytes;
            options.vlog_max_file_size = bytes;
            options.max_bytes_for_level = 2 * bytes;
            options.level_multiplier = 2.0;
        }
        if let Some(files) = self.level0_files {
            options.level0_max_files = files;
            options.l0_stall_threshold = 2 * files;
        }
        if let Some(bytes) = self.cache {
            options = options.with_block_cache_capacity(bytes);
        }
        if self.value_log > 0 {
            options.enable_vlog = true;
            options.vlog_value_threshold = self.value_log;
            options.vlog_checksum_verification = VLogChecksumLevel::Full;
        }
        options = options.with_versioning(self.versioning, self.retention_ns);
        if self.compression {
            options.compression_per_level = vec![CompressionType::SnappyCompression];
        }
        if self.encryption {
            options = options.with_encryption(Arc::new(SoftwareKeyManager::new([7; 32])), CipherSuite::Aes256Gcm);
        }
        if self.salvage {
            options.wal_recovery_mode = WalRecoveryMode::SalvageValidPrefix;
        }
        options
    }
}
