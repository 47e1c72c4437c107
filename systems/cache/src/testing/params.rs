//! The parameters of the system: the keys of `[system]` in a scenario.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::CLOCK_DRIFT;

/// How copies are kept coherent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// A directory recalls copies before it grants others.
    Directory,
    /// Clients lock lines, and write changes to a log.
    WriteBack,
    /// Clients read from cache servers, and from a database if those have nothing.
    LookAside,
}

rsm::params! {
    /// The keys of `[system]`. `servers`, and what is about Raft, is for the lock service, the storage and the
    /// database.
    pub struct Params {
        /// How copies are kept coherent: `directory`, `write-back` or `look-aside`.
        protocol: Protocol = Protocol::Directory,
        /// The number of lines: 1 to 10,000.
        #[schemars(range(min = 1, max = 10_000))]
        lines: u32 = 6,
        /// How many lines fit into a cache: 1 to 10,000.
        #[schemars(range(min = 1, max = 10_000))]
        capacity: usize = 3,
        /// How long a client may count on copies without hearing from the directory, or from the lock service.
        #[schemars(range(min = 1, max = 3_600_000))]
        lease_ms: u64 = 1_000,
        /// How long caches wait for a reply before they ask again. The directory, and clients of cache servers, wait as
        /// long for them.
        #[schemars(range(min = 1, max = 3_600_000))]
        cache_attempt_ms: u64 = 30,
        /// Write-back: a client writes its changes to the lines when its log has so many records. At least 1.
        #[schemars(range(min = 1, max = 10_000))]
        log_records: usize = 10,
        /// Look-aside: the number of clusters, each with its cache servers and its share of the clients: 1 to 10.
        #[schemars(range(min = 1, max = 10))]
        clusters: usize = 1,
        /// Look-aside: the number of cache servers of each cluster: 1 to 100.
        #[schemars(range(min = 1, max = 100))]
        cache_servers: usize = 2,
        /// Look-aside: the number of servers that stand in for cache servers: 0 to 100.
        #[schemars(range(min = 0, max = 100))]
        gutters: usize = 1,
        /// Look-aside: a value expires after this time.
        #[schemars(range(max = 3_600_000))]
        ttl_ms: u64 = 2_000,
        /// Look-aside: a value in the gutter expires after this time.
        #[schemars(range(max = 3_600_000))]
        gutter_ttl_ms: u64 = 100,
        /// Look-aside: a client that missed has this time to fill the line.
        #[schemars(range(max = 3_600_000))]
        token_ms: u64 = 200,
        /// Look-aside: a cache server that started less than this time ago is filled from another cluster.
        #[schemars(range(max = 3_600_000))]
        cold_ms: u64 = 500,
        /// Look-aside: how often the database looks for changes that cache servers do not know.
        #[schemars(range(min = 1, max = 3_600_000))]
        stream_ms: u64 = 5,
    }
}

impl Params {
    /// How long caches, and those that ask them, wait for a reply.
    pub fn cache_attempt(&self) -> Duration {
        Duration::from_millis(self.cache_attempt_ms)
    }

    /// How long others wait for a client that is silent.
    pub fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms)
    }

    /// How long the client counts on its copies: less, since its clock may be slow, and that of others fast.
    pub fn held(&self) -> Duration {
        self.lease().mul_f64((1.0 - CLOCK_DRIFT) / (1.0 + CLOCK_DRIFT))
    }

    /// How long a cached value is good.
    pub fn ttl(&self) -> Duration {
        Duration::from_millis(self.ttl_ms)
    }

    /// How long a value in the gutter is good.
    pub fn gutter_ttl(&self) -> Duration {
        Duration::from_millis(self.gutter_ttl_ms)
    }

    /// How long a client has to fill a line.
    pub fn token(&self) -> Duration {
        Duration::from_millis(self.token_ms)
    }

    /// How long a cache server is cold.
    pub fn cold(&self) -> Duration {
        Duration::from_millis(self.cold_ms)
    }

    /// The pause between two looks at the changes.
    pub fn stream(&self) -> Duration {
        Duration::from_millis(self.stream_ms)
    }
}
