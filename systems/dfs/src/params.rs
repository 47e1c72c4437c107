//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use std::time::Duration;

use seedbed::Time;
use seedbed::scenario::Diagnostic;

use crate::master::Policy;

rsm::params! {
    /// The keys of `[system]`. `servers` is the number of masters.
    #[schemars(extend("one_of" = [
        { "servers": 1, "spares": 0 },
        { "servers": 1 },
        { "servers": 3, "spares": { "one_of": [0, 1] } },
    ]))]
    pub struct Params {
        /// The number of chunkservers: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [3, 7]))]
        chunkservers: usize = 5,
        /// The replication goal of a chunk: 1 to 10, and to `chunkservers`.
        #[schemars(range(min = 1, max = 10))]
        #[schemars(extend("one_of" = [2, 3]))]
        replicas: usize = 3,
        /// A chunk with fewer live, intact replicas is re-replicated before its next mutation: 1 to `replicas`. With
        /// 1, a chunk may be lost with one disk.
        #[schemars(range(min = 1, max = 10))]
        #[schemars(extend("limits" = [1, 2]))]
        min_replicas: usize = 2,
        /// The replicas of a chunk are spread over so many zones: 1 to 100, and to `chunkservers`. The n-th chunkserver
        /// is in zone n modulo this number. For faults on `zone-N`, give `zones` of `[run]` the same value.
        #[schemars(range(min = 1, max = 100))]
        #[schemars(extend("one_of" = [1, 1, 2, 3]))]
        zones: u16 = 1,
        /// The bytes of a chunk: 256 bytes to 1 MiB. At least four blocks.
        #[schemars(range(min = 256, max = 1_048_576))]
        #[schemars(extend("one_of" = [512, 1_024, 2_048]))]
        chunk_bytes: u32 = 1_024,
        /// The size of a checksummed block: 64 bytes to 64 KiB.
        #[schemars(range(min = 64, max = 65_536))]
        #[schemars(extend("one_of" = [64, 128]))]
        block_bytes: u32 = 128,
        /// The bytes that a chunkserver has for chunks: one chunk at least.
        #[schemars(range(max = 1_u64 << 50))]
        space_bytes: u64 = 1 << 40,
        /// The length of a primary's lease.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["100ms", "500ms"]))]
        lease: Time = Time::from_secs(1),
        /// The interval of a chunkserver's heartbeats: 1 ms to one minute.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1m"))]
        #[schemars(extend("limits" = ["50ms", "200ms"]))]
        report_interval: Time = Time::from_millis(200),
        /// The heartbeat timeout: after it a chunkserver serves nothing, and the master considers it dead. More
        /// than `report_interval`.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["200ms", "600ms"]))]
        heartbeat_timeout: Time = Time::from_millis(700),
        /// How long a chunk may be frozen while it is cloned: at least four heartbeats, so that all members learn of
        /// it.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["400ms", "1s"]))]
        freeze_time: Time = Time::from_secs(1),
        /// How long a client caches a chunk's location.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["50ms", "1s"]))]
        location_ttl: Time = Time::from_millis(300),
        /// How long a deleted file can be restored before it is garbage-collected.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["100ms", "1s"]))]
        trash_retention: Time = Time::from_secs(1),
        /// How often a chunkserver scrubs the next of its replicas: every 1 ms or more.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["50ms", "1s"]))]
        scrub_interval: Time = Time::from_millis(200),
        /// How long a chunkserver, or its client, waits for a reply before it asks again.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["20ms", "50ms"]))]
        chunk_timeout: Time = Time::from_millis(50),
    }
}

impl Params {
    /// The master's configuration.
    pub fn policy(&self) -> Policy {
        Policy {
            replicas: self.replicas,
            least: self.min_replicas,
            lease: self.lease.duration(),
            silence: self.heartbeat_timeout.duration(),
            freeze: self.freeze_time.duration(),
            trash: self.trash_retention.duration(),
            chunk_bytes: self.chunk_bytes.into(),
        }
    }

    /// The conflict between parameters, if there is one.
    pub fn problem(&self) -> Option<Diagnostic> {
        if !(1..=self.replicas).contains(&self.min_replicas) {
            Some(Diagnostic::error(format!(
                "`min_replicas` is {}, and `replicas` {}",
                self.min_replicas, self.replicas
            )))
        } else if self.chunkservers < self.replicas {
            Some(
                Diagnostic::error(format!(
                    "`replicas` is {}, and `chunkservers` only {}",
                    self.replicas, self.chunkservers
                ))
                .help("each replica needs a server of its own"),
            )
        } else if self.chunkservers < self.zones.into() {
            Some(
                Diagnostic::error(format!("`zones` is {}, and `chunkservers` only {}", self.zones, self.chunkservers))
                    .help("each zone needs a server"),
            )
        } else if self.zones > 1 && self.replicas == 1 {
            Some(
                Diagnostic::error(format!("`zones` is {}, which has no effect with `replicas = 1`", self.zones))
                    .help("remove `zones`, or raise `replicas`"),
            )
        } else if self.space_bytes < self.chunk_bytes.into() {
            Some(Diagnostic::error(format!(
                "`space_bytes` is {}, which is less than one chunk of {} bytes",
                self.space_bytes, self.chunk_bytes
            )))
        } else if self.heartbeat_timeout <= self.report_interval {
            Some(Diagnostic::error(format!(
                "`heartbeat_timeout` is {}, and must be more than `report_interval`, {}: servers \
                 would time out between heartbeats",
                self.heartbeat_timeout, self.report_interval
            )))
        } else if self.freeze_time.duration() < 4 * self.report_interval.duration() {
            Some(Diagnostic::error(format!(
                "`freeze_time` is {}, which is less than four times `report_interval`, {}",
                self.freeze_time, self.report_interval
            )))
        } else if !self.chunk_bytes.is_multiple_of(self.block_bytes) || self.chunk_bytes < 4 * self.block_bytes {
            Some(Diagnostic::error(format!(
                "`chunk_bytes` is {}, and must be four or more whole blocks of {} bytes",
                self.chunk_bytes, self.block_bytes
            )))
        } else {
            None
        }
    }

    pub(crate) fn attempt(&self) -> Duration {
        self.chunk_timeout.duration()
    }
}
