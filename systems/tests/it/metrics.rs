//! The three metrics of each system, in runs whose values can be worked out by hand.
//!
//! One client writes without a pause. A message to or from it takes 10 ms, and one between servers takes 1 ms. Disks
//! and polls take no time.

use std::ops::RangeInclusive;

use seedbed::metric::{Metrics, SCALE};
use seedbed::{DynSystem, Report, RunOptions, Scenario};
use testkit::Scenarios;

const MS: f64 = 1e6;

struct Row {
    system: fn() -> Box<dyn DynSystem>,
    params: &'static str,
    workload: &'static str,
    args: &'static str,
    /// The median consistency latency in milliseconds.
    consistency: f64,
    balance: RangeInclusive<f64>,
}

/// A request (10), its entry to the followers (1), their replies (1), and the new commit index (1). So the leader
/// receives five messages and each follower two, which is 5/3 of the mean. Heartbeats alone would give 3/2.
const RAFT: Row = Row {
    system: raft_log::system,
    params: "spares = 2",
    workload: "mixed",
    args: "reads = 0.0",
    consistency: 13.0,
    balance: 1.5..=1.67,
};

const KV: Row = Row { system: kv::system, args: "reads = 0.0, scans = 0.0", ..RAFT };

/// A request (10), and its copies to the other two owners (1). The spares are no members.
const RING: Row = Row {
    system: ring::system,
    params: "nodes = 3\nspares = 3",
    workload: "registers",
    consistency: 11.0,
    balance: 1.0..=1.0,
    ..RAFT
};

const ROWS: [Row; 11] = [
    RAFT,
    KV,
    RING,
    Row { system: lock::system, args: "lease = ['1ms', '1ms'], kept = 1.0", ..RAFT },
    Row { system: sequencer::system, args: "reads = 0.0, sessions = 1.0", ..RAFT },
    // Two of the three groups have joined, and one of them has the only shard.
    Row { system: shardkv::system, params: "shards = 1", balance: 2.0..=2.0, ..RAFT },
    // A request (10) to the only server.
    Row { system: journal::system, params: "", workload: "append", consistency: 10.0, balance: 1.0..=1.0, ..RAFT },
    // A request (10), its copy to the backup (1), and the reply, after which the primary applies it (1).
    Row { system: primary_backup::system, params: "", consistency: 12.0, balance: 1.0..=1.0, ..RAFT },
    // Nearly each write misses, and asks the directory for its line (20). One of the three caches does all the work.
    Row {
        system: cache::system,
        params: "lines = 1000\ncapacity = 1000",
        consistency: 20.0,
        balance: 3.0..=3.0,
        ..RAFT
    },
    // The data goes along a chain of three replicas and back (24). The primary gets the request (10), asks the other
    // two (2), and replies (10). Three of the six chunkservers have the only chunk.
    Row {
        system: dfs::system,
        params: "chunkservers = 6",
        args: "reads = 0.0, appends = 0.0, snapshots = 0.0, files = 1, slots = 1",
        consistency: 46.0,
        balance: 2.0..=2.0,
        ..RAFT
    },
    // The client begins (20), writes (20) and asks for the commit (10). The coordinator gets the vote (2), and sends
    // its decision (1). Groups of one server commit at once. One of the three participants has the only key.
    Row {
        system: txn::system,
        params: "servers = 1",
        workload: "lists",
        args: "keys = 1, reads = 0.0, only_reads = 0.0, scans = 0.0, accesses = [1, 1]",
        consistency: 53.0,
        balance: 3.0..=3.0,
    },
];

impl Row {
    fn name(&self) -> String {
        (self.system)().description().name
    }

    /// `faults` are inline tables. There is no final workload, whose reads would count as work.
    fn run(&self, main: &str, faults: &str) -> Report {
        let Row { params, workload, args, .. } = self;
        let text = format!(
            "run = {{ main = '{main}', schedule = 'fifo', max_down = 'all' }}
            network = {{ latency.constant = '1ms', clients.latency.constant = '10ms' }}
            disk = {{ read.constant = '0s', sync.constant = '0s' }}
            workload = [
                {{ name = '{workload}', on = 'client-0', args = {{ think = ['0s', '0s'], {args} }} }},
                {{ name = '{workload}', phase = 'final', enabled = false }},
            ]
            fault = [{faults}]
            [system]
            name = '{}'
            {params}",
            self.name()
        );
        let scenario = Scenario::parse("metrics.toml", &text).unwrap_or_else(|error| panic!("{error}"));
        let report = Scenarios::of(self.system).run_with(&scenario, 0, RunOptions::default().history(true));
        // Without the final reads, `ring` cannot tell whether a write is lost.
        let failure = report.failure.as_ref().filter(|failure| failure.signature != "unknown:nothing-lost");
        assert_eq!(failure, None, "{}", self.name());
        report
    }

    /// Histograms are accurate to one percent.
    #[track_caller]
    fn assert_within(&self, found: f64, expected: RangeInclusive<f64>) {
        let is_close = (0.99 * expected.start()..=1.01 * expected.end()).contains(&found);
        assert!(is_close, "{}: expected {expected:?}, found {found}", self.name());
    }
}

fn consistency_ms(metrics: &Metrics, percent: u32) -> f64 {
    metrics.consistency.as_ref().unwrap().time_ns.percentile(percent).unwrap() as f64 / MS
}

fn recovery_ms(metrics: &Metrics) -> f64 {
    metrics.outage.time_ns.max().unwrap() as f64 / MS
}

fn balance(metrics: &Metrics) -> f64 {
    metrics.balance.as_ref().unwrap().max_over_mean.max().unwrap() as f64 / SCALE
}

#[test]
fn a_harmless_fault_leaves_the_figures_that_the_messages_add_up_to() {
    for row in ROWS {
        let metrics = row.run("4s", "{ at = '2s', do.clock = { nodes = 'client-0', offset = '1ns' } }").metrics;
        row.assert_within(consistency_ms(&metrics, 50), row.consistency..=row.consistency);
        row.assert_within(balance(&metrics), row.balance.clone());
        // The longest wait is that of one operation, whose request and reply alone take 20 ms.
        row.assert_within(recovery_ms(&metrics), 20.0..=100.0);
    }
}

#[test]
fn recovery_takes_as_long_as_the_fault_and_the_rest_of_one_operation() {
    for row in ROWS {
        let metrics = row.run("4s", "{ at = '2s', for = '1500ms', do.pause = 'client-0' }").metrics;
        row.assert_within(recovery_ms(&metrics), 1500.0..=1600.0);
    }
}

#[test]
fn the_writes_that_a_dead_follower_lacks_count_with_their_age() {
    let row = Row { params: "", ..KV };
    let metrics = row.run("4s", "{ at = '1s', for = 'forever', do.crash = 'random(server & !leader)' }").metrics;
    row.assert_within(consistency_ms(&metrics, 100), 3000.0..=3070.0);
    // For three seconds the leader receives three messages for each two of the only live follower.
    row.assert_within(balance(&metrics), 1.15..=1.35);
}

#[test]
fn a_replaced_value_is_visible_when_its_last_owner_has_the_replacement() {
    // The owner misses writes for two seconds. Gossip and anti-entropy then take at most another two.
    let metrics = RING.run("6s", "{ at = '1s', for = '2s', do.isolate = 'node-0' }").metrics;
    RING.assert_within(consistency_ms(&metrics, 100), 1500.0..=4000.0);
    assert_eq!(metrics.consistency.unwrap().open, 0);
}

#[test]
fn the_write_of_mapreduce_is_a_whole_job() {
    let args = "files = 1, chunks = 1, reduces = 1, again = 0.0, job = 'word-count'";
    let row = Row { system: mapreduce::system, params: "workers = 1", workload: "jobs", args, ..RAFT };
    let report = row.run("12s", "{ when = { op = 'run', nth = 6 }, for = '7s', do.pause = 'client-0' }");
    row.assert_within(recovery_ms(&report.metrics), 7000.0..=7600.0);
    row.assert_within(consistency_ms(&report.metrics, 100), 7000.0..=7600.0);
    // The other four machines are only chunkservers.
    row.assert_within(balance(&report.metrics), 1.0..=1.0);
}
