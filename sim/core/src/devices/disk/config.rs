//! The settings of a disk, and patches of them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::draws::CrashModel;
use super::model::FileSystem;
use crate::base::{Capacity, Iops, Latency, Phase, Problem, Rate, Time};

/// The settings of a disk, which a scenario specifies in the table `[disk]`.
///
/// In Rust, construct the value with `..DiskConfig::default()`, because later versions may add settings.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DiskConfig {
    /// The file system to model, which determines the possible effects of a power loss, a failed sync and a full disk.
    pub model: FileSystem,
    /// The latency of a read.
    pub read: Latency,
    /// The latency of a write, which goes to the page cache. Zero by default.
    pub write: Latency,
    /// The latency of a sync (fsync).
    pub sync: Latency,
    /// The maximum number of reads and syncs per second. Further operations wait in a queue. Unlimited by default.
    pub iops: Iops,
    /// The bandwidth for reads, and for the data that a sync writes. Unlimited by default.
    pub bandwidth: Rate,
    /// The capacity of the disk. Unlimited by default.
    pub capacity: Capacity,
    /// The probability, from 0 to 1, that a read fails with EIO. A retry may succeed.
    pub read_error: f64,
    /// The probability, from 0 to 1, that a write fails with EIO after part of its data was written.
    pub write_error: f64,
    /// The probability, from 0 to 1, that a sync fails with EIO. The failed sync drops dirty pages, and later syncs do
    /// not write them.
    pub sync_error: f64,
    /// The probability, from 0 to 1, that a read returns data with one flipped bit. The data on the disk stays intact.
    pub corrupt_read: f64,
    /// The probability, from 0 to 1, of a misdirected write, in which a sync writes a sector to the wrong location and
    /// reports success.
    pub misdirect: f64,
    /// Whether syncs report success without writing anything (lost writes).
    pub lying_sync: bool,
    /// The size in bytes of the unit that a crash never tears: 1, 8, 512 or 4096.
    pub atomic: u16,
    #[doc(hidden)]
    #[serde(skip)]
    pub non_exhaustive: (),
}

impl Default for DiskConfig {
    /// Returns the settings of a fault-free solid-state disk, with 20 to 100 µs per read and 100 µs to 1 ms per sync.
    fn default() -> Self {
        let us = Time::from_micros;
        DiskConfig {
            model: FileSystem::Posix,
            read: Latency::Uniform(us(20), us(100)),
            write: Latency::Constant(us(0)),
            sync: Latency::Uniform(us(100), us(1000)),
            iops: Iops::UNLIMITED,
            bandwidth: Rate::UNLIMITED,
            capacity: Capacity::UNLIMITED,
            read_error: 0.0,
            write_error: 0.0,
            sync_error: 0.0,
            corrupt_read: 0.0,
            misdirect: 0.0,
            lying_sync: false,
            atomic: 512,
            non_exhaustive: (),
        }
    }
}

impl DiskConfig {
    /// The first invalid setting.
    #[doc(hidden)]
    pub fn problem(&self) -> Option<Problem> {
        let probabilities = [
            ("read_error", self.read_error),
            ("write_error", self.write_error),
            ("sync_error", self.sync_error),
            ("corrupt_read", self.corrupt_read),
            ("misdirect", self.misdirect),
        ];
        if let Some(problem) = Problem::of_probabilities(&probabilities) {
            return Some(problem);
        }
        if ![1, 8, 512, 4096].contains(&self.atomic) {
            let title = format!("atomic is {}", self.atomic);
            return Some(Problem { key: "atomic", title, expected: "expected 1, 8, 512 or 4096" });
        }
        [("read", self.read), ("write", self.write), ("sync", self.sync)]
            .iter()
            .find_map(|(key, latency)| latency.problem(key))
    }

    /// The settings in a phase of a scenario. The phases with a deadline have no random faults, since no system can
    /// promise progress within a given time while any operation may fail.
    pub(crate) fn during(self, phase: Phase) -> DiskConfig {
        let reliable = DiskConfig {
            read_error: 0.0,
            write_error: 0.0,
            sync_error: 0.0,
            corrupt_read: 0.0,
            misdirect: 0.0,
            ..self
        };
        match phase {
            Phase::Main => self,
            Phase::Setup | Phase::Final => reliable,
        }
    }

    /// This configuration with `patch` on top.
    #[doc(hidden)]
    pub fn patched(mut self, patch: &DiskPatch) -> DiskConfig {
        self.read = patch.read.unwrap_or(self.read);
        self.write = patch.write.unwrap_or(self.write);
        self.sync = patch.sync.unwrap_or(self.sync);
        self.iops = patch.iops.unwrap_or(self.iops);
        self.bandwidth = patch.bandwidth.unwrap_or(self.bandwidth);
        self.capacity = patch.capacity.unwrap_or(self.capacity);
        self.read_error = patch.read_error.unwrap_or(self.read_error);
        self.write_error = patch.write_error.unwrap_or(self.write_error);
        self.sync_error = patch.sync_error.unwrap_or(self.sync_error);
        self.corrupt_read = patch.corrupt_read.unwrap_or(self.corrupt_read);
        self.misdirect = patch.misdirect.unwrap_or(self.misdirect);
        self.lying_sync = patch.lying_sync.unwrap_or(self.lying_sync);
        self.atomic = patch.atomic.unwrap_or(self.atomic);
        self
    }

    /// The allowed effects of a crash.
    pub(super) fn crash_model(&self) -> CrashModel {
        CrashModel { file_system: self.model, atomic: usize::from(self.atomic) }
    }

    /// Whether a successful sync may lose or misplace data.
    pub(crate) fn can_lose_silently(&self) -> bool {
        self.lying_sync || self.misdirect > 0.0
    }
}

/// Overrides for some settings of a disk. Settings that are omitted keep their values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DiskPatch {
    /// The latency of a read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<Latency>,
    /// The latency of a write, which goes to the page cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write: Option<Latency>,
    /// The latency of a sync (fsync).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync: Option<Latency>,
    /// The maximum number of reads and syncs per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub iops: Option<Iops>,
    /// The bandwidth for reads, and for the data that a sync writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Rate>,
    /// The capacity of the disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Capacity>,
    /// The probability, from 0 to 1, that a read fails with EIO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_error: Option<f64>,
    /// The probability, from 0 to 1, that a write fails with EIO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_error: Option<f64>,
    /// The probability, from 0 to 1, that a sync fails with EIO.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_error: Option<f64>,
    /// The probability, from 0 to 1, that a read returns data with one flipped bit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub corrupt_read: Option<f64>,
    /// The probability, from 0 to 1, that a sync writes a sector to the wrong location.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub misdirect: Option<f64>,
    /// Whether syncs report success without writing anything.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lying_sync: Option<bool>,
    /// The size in bytes of the unit that a crash never tears: 1, 8, 512 or 4096.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub atomic: Option<u16>,
}

impl DiskPatch {
    /// Whether a successful sync may lose or misplace data with this patch.
    pub(crate) fn can_lose_silently(&self) -> bool {
        DiskConfig::default().patched(self).can_lose_silently()
    }
}
