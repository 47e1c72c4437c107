//! The configuration of a server: `[system.raft]` in the scenarios of every system on Raft.

use std::time::Duration;

use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use seedbed::{Time, planted};
use serde::{Deserialize, Deserializer, Serialize};

/// The configuration of a server. Times are in ticks. Every extension of the paper's basic algorithm can be switched
/// off.
///
/// A system on Raft has it among its own parameters, as `raft`, so that its scenarios can set it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
// With neither of the two, a removed server disrupts the others for good (thesis, section 4.2.3).
#[schemars(extend("one_of" = [{}, {}, {}, {}, {}, { "stickiness": false, "pre_vote": true }]))]
pub struct Config {
    /// The length of a tick on the server's monotonic clock, at least 1 ms. Only the driver uses it.
    #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1m"))]
    #[schemars(extend("one_of" = ["10ms", "20ms", "20ms"]))]
    pub tick: Time,
    /// The bytes after which a segment of the log on disk is closed and the next one begins. Only the driver uses it.
    #[schemars(range(min = 1, max = 1_073_741_824))]
    #[schemars(extend("limits" = [256, 65_536]))]
    pub segment: u64,
    /// The minimum election timeout, in ticks, at least 1. A follower that hears from no leader starts an election
    /// after a random time between `election_ticks` and twice that.
    #[schemars(range(min = 1, max = 100_000))]
    #[schemars(extend("limits" = [10, 50]))]
    pub election_ticks: u64,
    /// The interval between a leader's heartbeats, in ticks; below `election_ticks`.
    #[schemars(range(min = 1, max = 100_000))]
    #[schemars(extend("limits" = [2, 8]))]
    pub heartbeat_ticks: u64,
    /// Pre-vote: ask for votes without raising the term before starting an election (thesis, section 9.6).
    #[schemars(extend("chance" = 0.7))]
    pub pre_vote: bool,
    /// Check-quorum: a leader that has not heard from a quorum for `election_ticks` steps down (thesis, section 6.2).
    #[schemars(extend("chance" = 0.7))]
    pub check_quorum: bool,
    /// Leader stickiness: a server that has heard from a leader within `election_ticks` refuses to vote (thesis,
    /// section 4.2.3). Leader leases need it.
    pub stickiness: bool,
    /// A new leader appends an empty entry at once, which commits the entries of earlier terms (thesis, section 6.4).
    /// Without it, reads and membership changes wait for the first proposal of the term.
    #[schemars(extend("chance" = 0.7))]
    pub noop: bool,
    /// Followers forward proposals to the leader. Otherwise they reject them and name the leader.
    #[schemars(extend("chance" = 0.15))]
    pub forward: bool,
    /// The leader answers reads without a heartbeat round while its lease is valid (thesis, section 6.4.1).
    #[schemars(extend("chance" = 0.5))]
    pub lease_reads: bool,
    /// The largest rate error of a clock, fast or slow, as a fraction from 0 to 1. It shortens the lease. If a clock
    /// drifts more, lease reads may be stale.
    #[schemars(range(min = 0, max = 1))]
    pub clock_drift: f64,
    /// The limit on the bytes of entries in one `AppendEntries`. A larger single entry is sent alone.
    #[schemars(range(max = 8_388_608))]
    #[schemars(extend("limits" = [50, 65_536]))]
    pub max_append_bytes: usize,
    /// The limit on the number of appends in flight to one server.
    #[schemars(range(min = 1, max = 1_000_000))]
    #[schemars(extend("limits" = [1, 64]))]
    pub max_inflight: usize,
    /// The limit on the total bytes of the appends in flight to one server.
    #[schemars(range(min = 1, max = 1_073_741_824))]
    #[schemars(extend("limits" = [1, 1_048_576]))]
    pub max_inflight_bytes: usize,
    /// The leader rejects proposals while this many bytes of commands are uncommitted.
    #[schemars(range(max = 1_073_741_824))]
    #[schemars(extend("limits" = [0, 65_536]))]
    pub max_uncommitted_bytes: usize,
    /// A server may become a voter once it is at most this many entries behind the leader.
    #[schemars(extend("limits" = [0, 64]))]
    pub catch_up: u64,
    /// The bytes of a snapshot in one `InstallSnapshot`.
    #[schemars(range(min = 1, max = 8_388_608))]
    #[schemars(extend("limits" = [200, 32_768]))]
    pub snapshot_chunk: usize,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            tick: Time::from_millis(20),
            segment: 8 << 10,
            election_ticks: 10,
            heartbeat_ticks: 2,
            pre_vote: true,
            check_quorum: true,
            stickiness: true,
            noop: true,
            forward: false,
            lease_reads: false,
            clock_drift: 0.05,
            max_append_bytes: 64 << 10,
            max_inflight: 64,
            max_inflight_bytes: 1 << 20,
            max_uncommitted_bytes: 8 << 20,
            catch_up: 64,
            snapshot_chunk: 32 << 10,
        }
    }
}

impl Config {
    /// Reads a configuration whose settings all have an effect. For `#[serde(deserialize_with)]`.
    ///
    /// # Errors
    ///
    /// Those of the format, and a [conflict](Config::conflict).
    pub fn deserialize_valid<'de, D: Deserializer<'de>>(from: D) -> Result<Config, D::Error> {
        let config = Config::deserialize(from)?;
        config.conflict().map_or(Ok(config), |conflict| Err(conflict.into_serde()))
    }

    /// Explains a pair of settings of which one defeats the other, if there is one.
    pub fn conflict(&self) -> Option<Diagnostic> {
        let Config { election_ticks, heartbeat_ticks, clock_drift, lease_reads, .. } = *self;
        Some(if heartbeat_ticks >= election_ticks {
            Diagnostic::error("`heartbeat_ticks` must be below `election_ticks`")
                .label(format!("found {heartbeat_ticks} and {election_ticks}"))
                .help("otherwise followers start elections between two heartbeats")
        } else if lease_reads && !self.stickiness {
            Diagnostic::error("leases need `stickiness = true`").help("set it, or read without leases")
        } else if lease_reads && self.lease_ticks() == 0 {
            Diagnostic::error(format!(
                "`clock_drift = {clock_drift}` leaves no lease of `election_ticks = {election_ticks}`"
            ))
            .help("lower the drift, raise the ticks, or read without leases")
        } else if !lease_reads && clock_drift != Config::default().clock_drift {
            Diagnostic::error("`clock_drift` has no effect without leases")
                .help("remove it; the fault `clock` makes clocks drift")
        } else {
            return None;
        })
    }

    /// The length of a tick.
    pub fn tick(&self) -> Duration {
        self.tick.duration()
    }

    /// The length of a leader lease in ticks of the leader's clock, from the send tick of the round that a quorum
    /// acknowledged.
    ///
    /// A follower that acknowledged the round refuses other votes for `election_ticks` of its own clock. That clock may
    /// run fast by `clock_drift` while the leader's clock runs slow by it. One tick is subtracted because the
    /// follower's next tick may come immediately.
    pub fn lease_ticks(&self) -> u64 {
        let mut drift = self.clock_drift;
        if planted!("raft.lease-ignores-drift") {
            drift = 0.0;
        }
        let slowest = (1.0 - drift) / (1.0 + drift);
        (((self.election_ticks.saturating_sub(1)) as f64) * slowest).max(0.0) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_over_before_any_follower_may_vote() {
        for election_ticks in [3, 10, 50] {
            for clock_drift in [0.0, 0.01, 0.2, 0.9] {
                let config = Config { election_ticks, clock_drift, ..Config::default() };
                let longest = config.lease_ticks() as f64 / (1.0 - clock_drift);
                let shortest = (election_ticks - 1) as f64 / (1.0 + clock_drift);
                assert!(longest <= shortest + 1e-9, "{election_ticks} ticks, drift {clock_drift}");
            }
        }
    }
}
