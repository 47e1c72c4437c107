//! The parameters of the system: the keys of `[system]` in a scenario.

use std::time::Duration;

use crate::{CLOCK_DRIFT, Protocol};

rsm::params! {
    /// The keys of `[system]`. `servers`, and what is about Raft, is for the lock service, the storage and the
    /// database. It is an error to change a key that the protocol does not use.
    pub struct Params {
        /// The coherence protocol: `directory`, `write-back` or `look-aside`.
        protocol: Protocol = Protocol::Directory,
        /// The number of lines: 1 to 10,000.
        #[schemars(range(min = 1, max = 10_000))]
        lines: u32 = 6,
        /// How many lines fit into a cache: 1 to 10,000.
        #[schemars(range(min = 1, max = 10_000))]
        capacity: usize = 3,
        /// The length of a client's lease, from the directory or from the lock service.
        #[schemars(range(min = 1, max = 3_600_000))]
        lease_ms: u64 = 1_000,
        /// How long caches wait for a reply before they ask again. The directory, and clients of cache servers, wait as
        /// long for them.
        #[schemars(range(min = 1, max = 3_600_000))]
        cache_attempt_ms: u64 = 30,
        /// Write-back: a client writes back its dirty lines when its log has so many records. At least 1.
        #[schemars(range(min = 1, max = 10_000))]
        log_records: usize = 10,
        /// Look-aside: the number of clusters, each with its cache servers and its share of the clients: 1 to 10.
        #[schemars(range(min = 1, max = 10))]
        clusters: usize = 1,
        /// Look-aside: the number of cache servers of each cluster: 1 to 100.
        #[schemars(range(min = 1, max = 100))]
        cache_servers: usize = 2,
        /// Look-aside: the number of servers in the gutter pool: 0 to 100.
        #[schemars(range(min = 0, max = 100))]
        gutters: usize = 1,
        /// Look-aside: a value expires after this time.
        #[schemars(range(min = 1, max = 3_600_000))]
        ttl_ms: u64 = 2_000,
        /// Look-aside: a value in the gutter expires after this time.
        #[schemars(range(min = 1, max = 3_600_000))]
        gutter_ttl_ms: u64 = 100,
        /// Look-aside: how long a lease token is valid.
        #[schemars(range(min = 1, max = 3_600_000))]
        token_ms: u64 = 200,
        /// Look-aside: a cache server that started less than this time ago is filled from another cluster.
        #[schemars(range(max = 3_600_000))]
        cold_ms: u64 = 500,
        /// Look-aside: how often the database polls for invalidations to send.
        #[schemars(range(min = 1, max = 3_600_000))]
        stream_ms: u64 = 5,
    }
}

/// The first of these parameters that is not at its default.
macro_rules! changed {
    ($params:expr, $($key:ident),*) => {{
        let default = Params::default();
        [$(($params.$key != default.$key).then_some(stringify!($key))),*].into_iter().flatten().next()
    }};
}

impl Params {
    /// A parameter that is changed, and that the protocol does not use.
    fn unused(&self) -> Option<&'static str> {
        let of_raft = changed!(self, servers, spares, reads, raft, snapshot_bytes, attempt_ms);
        let of_sessions = changed!(self, session_idle_ms, max_sessions, client_session_ms);
        let of_servers =
            changed!(self, clusters, cache_servers, gutters, ttl_ms, gutter_ttl_ms, token_ms, cold_ms, stream_ms);
        match self.protocol {
            Protocol::Directory => of_raft.or(of_sessions).or(of_servers).or(changed!(self, log_records)),
            Protocol::WriteBack => of_sessions.or(of_servers),
            Protocol::LookAside => changed!(self, lease_ms, log_records),
        }
    }

    /// Explains a parameter that another one leaves without effect, if there is one.
    pub(super) fn conflict(&self) -> Option<String> {
        if let Some(key) = self.unused() {
            return Some(format!("`{key}` has no effect with this `protocol`\nhelp: remove it, or set `protocol`"));
        }
        let conflict = if self.gutters == 0 && changed!(self, gutter_ttl_ms).is_some() {
            "`gutter_ttl_ms` has no effect with `gutters = 0`\nhelp: remove one of them"
        } else if self.clusters == 1 && self.cold_ms > 0 && changed!(self, cold_ms).is_some() {
            "`cold_ms` has no effect without a second cluster to copy from\nhelp: raise `clusters`, or remove it"
        } else if self.clusters > self.clients {
            "a cluster without a client caches nothing\nhelp: have at least as many `clients` as `clusters`"
        } else if self.protocol == Protocol::LookAside && !self.raft.noop {
            "invalidations need `raft.noop = true`: a new leader sends none before it has an entry of its term"
        } else {
            return None;
        };
        Some(conflict.to_owned())
    }

    /// How long caches, and those that ask them, wait for a reply.
    pub fn cache_attempt(&self) -> Duration {
        Duration::from_millis(self.cache_attempt_ms)
    }

    /// The length of a lease at the server that grants it.
    pub fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms)
    }

    /// The length of a lease at the client: shorter, since its clock may be slow, and the server's fast.
    pub fn client_lease(&self) -> Duration {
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

    /// The pause between two polls for invalidations.
    pub fn stream(&self) -> Duration {
        Duration::from_millis(self.stream_ms)
    }
}
