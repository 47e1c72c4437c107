//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use std::time::Duration;

use seedbed::Time;
use seedbed::scenario::Diagnostic;

use crate::{CLOCK_DRIFT, Protocol};

rsm::params! {
    /// The keys of `[system]`. `servers`, and what is about Raft, is for the lock service, the storage and the
    /// database. It is an error to change a key that the protocol does not use.
    #[schemars(extend("one_of" = [
        { "protocol": "directory" },
        { "protocol": "write-back", "servers": { "one_of": [1, 3] } },
        { "protocol": "look-aside", "servers": { "one_of": [1, 3] } },
    ]))]
    pub struct Params {
        /// The coherence protocol: `directory`, `write-back` or `look-aside`.
        protocol: Protocol = Protocol::Directory,
        /// The number of lines: 1 to 10,000.
        #[schemars(range(min = 1, max = 10_000))]
        #[schemars(extend("limits" = [1, 8]))]
        lines: u32 = 6,
        /// How many lines fit into a cache: 1 to 10,000.
        #[schemars(range(min = 1, max = 10_000))]
        #[schemars(extend("limits" = [1, 10]))]
        capacity: usize = 3,
        /// The length of a client's lease, from the directory or from the lock service.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["150ms", "1s"]))]
        lease: Time = Time::from_secs(1),
        /// How long caches wait for a reply before they ask again. The directory, and clients of cache servers, wait as
        /// long for them.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["10ms", "50ms"]))]
        cache_timeout: Time = Time::from_millis(30),
        /// Write-back: a client writes back its dirty lines when its log has so many records. At least 1.
        #[schemars(range(min = 1, max = 10_000))]
        #[schemars(extend("limits" = [1, 10]))]
        log_records: usize = 10,
        /// Look-aside: the number of clusters, each with its cache servers and its share of the clients: 1 to 10.
        #[schemars(range(min = 1, max = 10))]
        #[schemars(extend("one_of" = [1, 2]))]
        clusters: usize = 1,
        /// Look-aside: the number of cache servers of each cluster: 1 to 100.
        #[schemars(range(min = 1, max = 100))]
        #[schemars(extend("limits" = [1, 3]))]
        cache_servers: usize = 2,
        /// Look-aside: the number of servers in the gutter pool: 0 to 100.
        #[schemars(range(min = 0, max = 100))]
        #[schemars(extend("one_of" = [0, 1]))]
        gutters: usize = 1,
        /// Look-aside: a value expires after this time.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["200ms", "2s"]))]
        ttl: Time = Time::from_secs(2),
        /// Look-aside: a value in the gutter expires after this time.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["20ms", "500ms"]))]
        gutter_ttl: Time = Time::from_millis(100),
        /// Look-aside: how long a lease token is valid.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["50ms", "300ms"]))]
        token_ttl: Time = Time::from_millis(200),
        /// Look-aside: a cache server that started less than this time ago is filled from another cluster.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["0s", "2s"]))]
        warm_up: Time = Time::from_millis(500),
        /// Look-aside: how often the database polls for invalidations to send.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["5ms", "50ms"]))]
        invalidation_interval: Time = Time::from_millis(5),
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
        let of_raft = changed!(self, servers, spares, reads, raft, snapshot_bytes, attempt_timeout);
        let of_sessions = changed!(self, session_timeout, max_sessions, client_session_timeout);
        let of_servers = changed!(
            self,
            clusters,
            cache_servers,
            gutters,
            ttl,
            gutter_ttl,
            token_ttl,
            warm_up,
            invalidation_interval
        );
        match self.protocol {
            Protocol::Directory => of_raft.or(of_sessions).or(of_servers).or(changed!(self, log_records)),
            Protocol::WriteBack => of_sessions.or(of_servers),
            Protocol::LookAside => changed!(self, lease, log_records),
        }
    }

    /// Explains a parameter that another one leaves without effect, if there is one.
    pub(super) fn conflict(&self) -> Option<Diagnostic> {
        if let Some(key) = self.unused() {
            return Some(
                Diagnostic::error(format!("`{key}` has no effect with this `protocol`"))
                    .help("remove it, or set `protocol`"),
            );
        }
        let conflict = if self.gutters == 0 && changed!(self, gutter_ttl).is_some() {
            Diagnostic::error("`gutter_ttl` has no effect with `gutters = 0`").help("remove one of them")
        } else if self.clusters == 1 && self.warm_up > Time::ZERO && changed!(self, warm_up).is_some() {
            Diagnostic::error("`warm_up` has no effect without a second cluster to copy from")
                .help("raise `clusters`, or remove it")
        } else if self.clusters > self.clients {
            Diagnostic::error("a cluster without a client caches nothing")
                .help("have at least as many `clients` as `clusters`")
        } else if self.protocol == Protocol::LookAside && !self.raft.noop {
            Diagnostic::error(
                "invalidations need `raft.noop = true`: a new leader sends none before it has an \
                 entry of its term",
            )
        } else if !self.raft.noop {
            Diagnostic::error(
                "write-back needs `raft.noop = true`: a new leader answers no read before it has an entry of its term",
            )
        } else {
            return None;
        };
        Some(conflict)
    }

    /// How long caches, and those that ask them, wait for a reply.
    pub fn cache_attempt(&self) -> Duration {
        self.cache_timeout.duration()
    }

    /// The length of a lease at the server that grants it.
    pub fn lease(&self) -> Duration {
        self.lease.duration()
    }

    /// The length of a lease at the client: shorter, since its clock may be slow, and the server's fast.
    pub fn client_lease(&self) -> Duration {
        self.lease().mul_f64((1.0 - CLOCK_DRIFT) / (1.0 + CLOCK_DRIFT))
    }

    /// How long a cached value is good.
    pub fn ttl(&self) -> Duration {
        self.ttl.duration()
    }

    /// How long a value in the gutter is good.
    pub fn gutter_ttl(&self) -> Duration {
        self.gutter_ttl.duration()
    }

    /// How long a client has to fill a line.
    pub fn token(&self) -> Duration {
        self.token_ttl.duration()
    }

    /// How long a cache server is cold.
    pub fn cold(&self) -> Duration {
        self.warm_up.duration()
    }

    /// The pause between two polls for invalidations.
    pub fn stream(&self) -> Duration {
        self.invalidation_interval.duration()
    }
}
