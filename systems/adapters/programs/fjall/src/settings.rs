//! The settings, and the options of fjall that they stand for.

use std::sync::Arc;

use fjall::compaction::Leveled;
use fjall::config::{BlockSizePolicy, CompressionPolicy, FilterPolicy, PinningPolicy, RestartIntervalPolicy};
use fjall::{CompressionType, KeyspaceCreateOptions, KvSeparationOptions};
use serde::Deserialize;

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Commits {
    #[default]
    Batch,
    SingleWriter,
    Optimistic,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Chore {
    /// Seals a memtable, which a worker then flushes.
    Flush,
    MajorCompaction,
    /// Writes a value again, and removes an absent key, without a batch.
    Rewrite,
    /// Drops a batch or a transaction.
    Rollback,
    /// Clears the writer's spare keyspace, and moves its values there.
    Clear,
    /// The same, but it deletes the spare keyspace and creates it again.
    Delete,
    /// Writes 64 MB, after which fjall begins a new journal.
    Ballast,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    pub commits: Commits,
    /// One of so many batches is ingested. All commit records are then in the keyspaces of their writers.
    pub ingest_every: Option<u64>,
    /// What `maintain` chooses from.
    pub chores: Vec<Chore>,
    /// Whether a commit without a sync stays in the journal's buffer.
    pub manual_persist: bool,
    /// Whether a sync is a call of `persist` after the commit, and not its `durability`.
    pub persist_after: bool,
    /// `SyncData` in place of `SyncAll`.
    pub sync_data: bool,
    /// Whether a writer reads its own keys without a snapshot.
    pub live_reads: bool,
    pub workers: Option<usize>,
    pub memtable_bytes: Option<u64>,
    /// Whether values of 64 bytes or more are in blob files.
    pub blobs: bool,
    /// No cache, few open files, and small, partitioned and unpinned blocks.
    pub small_blocks: bool,
    /// No filters and no compression.
    pub plain: bool,
    /// Whether the adapter creates the database atomically. That avoids a bug that the book lists.
    pub create_once: bool,
    /// Whether the adapter syncs all directories before each open. So does that.
    pub sync_before_open: bool,
    /// Whether the adapter syncs the directory `keyspaces` after it has created a keyspace. That avoids a third bug.
    pub sync_new_keyspaces: bool,
}

/// Small tables and blob files let a short run reach compactions of several.
const FILE_BYTES: u64 = 4096;

/// The builder of any kind of database. The trait that they share is private.
macro_rules! builder {
    ($kind:ty, $path:expr, $settings:expr) => {
        <$kind>::builder($path)
            .worker_threads($settings.workers.unwrap_or(1))
            .manual_journal_persist($settings.manual_persist)
            .journal_compression($settings.compression())
            .max_journaling_size(64 << 20)
            .cache_size(if $settings.small_blocks { 0 } else { 1 << 20 })
            .max_cached_files(Some(if $settings.small_blocks { 10 } else { 900 }))
    };
}
pub(crate) use builder;

impl Settings {
    pub fn compression(&self) -> CompressionType {
        if self.plain { CompressionType::None } else { CompressionType::Lz4 }
    }

    pub fn keyspace(&self) -> KeyspaceCreateOptions {
        let blobs = KvSeparationOptions::default().separation_threshold(64).file_target_size(FILE_BYTES);
        let blobs = blobs.staleness_threshold(0.1).age_cutoff(1.0).compression(self.compression());
        let mut options = KeyspaceCreateOptions::default()
            .max_memtable_size(self.memtable_bytes.unwrap_or(64 << 20))
            .manual_journal_persist(self.manual_persist)
            .compaction_strategy(Arc::new(Leveled::default().with_l0_threshold(2).with_table_target_size(FILE_BYTES)))
            .data_block_compression_policy(CompressionPolicy::all(self.compression()))
            .with_kv_separation(self.blobs.then_some(blobs));
        if self.small_blocks {
            options = options
                .data_block_size_policy(BlockSizePolicy::all(1024))
                .data_block_restart_interval_policy(RestartIntervalPolicy::all(2))
                .index_block_partitioning_policy(PinningPolicy::all(true))
                .filter_block_partitioning_policy(PinningPolicy::all(true))
                .index_block_pinning_policy(PinningPolicy::all(false))
                .filter_block_pinning_policy(PinningPolicy::all(false));
        }
        if self.plain { options.filter_policy(FilterPolicy::disabled()) } else { options }
    }
}
