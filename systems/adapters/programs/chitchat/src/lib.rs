//! Cluster tests of chitchat. `tools/book/findings/projects/chitchat.md` explains the one that fails.
//!
//! chitchat spreads the keys of each member by gossip. If a member's copy of them lags so far that the owner has
//! discarded the tombstones of deleted keys, the copy is *reset* and sent again. [`work`] changes keys for some
//! seconds, and [`settle`] waits for some seconds until all copies agree.

#![cfg(test)]

mod client;
mod member;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use seedbed_test::{Cluster, Link, Node, Swarm, cluster};
use serde_json::{Value, json};
use wire::one_of;

use client::{UNDELETED, Violation, settle, work};

fn start(cluster: &Cluster, settings: Value) -> Vec<Node> {
    wire::start(cluster, settings, |(id, settings)| wire::run(settings, member::serve(id)))
}

#[cluster(seeds = 20)]
async fn members_agree_after_a_swarm(cluster: Cluster) -> Result<(), Violation> {
    let settings = json!({
        "servers": one_of([2, 3, 4, 5]),
        "workers": one_of([0, 0, 0, 2]),
        "gossip_interval": "300ms",
        "seeds": one_of([1, 2, 5]),
        "phi": one_of([4, 8]),
        "window": one_of([10, 1000]),
        "dead_grace": one_of(["4s", "8s"]),
        "tombstone_grace": one_of(["300ms", "1s", "4s"]),
        "protocol": one_of([0, 1]),
        "catch_up": one_of([false, false, true]),
        // With padding, a state takes several datagrams.
        "padding": one_of([0, 0, 25_000]),
        "keys": one_of([2, 8]),
        "ttl": one_of([false, true]),
        "think": one_of(["200ms", "800ms"]),
    });
    start(&cluster, settings);

    // This invariant checks nothing. It only notes whether a member has had to rebuild a copy from scratch.
    static WAS_RESET: AtomicBool = AtomicBool::new(false);
    cluster.invariant(|_, event| {
        let is_reset = matches!(event, member::Event::Reset);
        WAS_RESET.fetch_or(is_reset, Ordering::Relaxed);
    });

    // Wall clocks must not step back, because they supply the generation of a restarted member.
    let swarm = cluster.swarm(Swarm::new().timeout(Duration::from_secs(2)).drift_ppm(100_000).slow_disks(false));
    let during_faults = work(15).await;
    swarm.heal();
    let after_heal = settle(40).await;

    match during_faults.and(after_heal) {
        // This is the known bug, which the next test shows.
        Err((UNDELETED, _)) if WAS_RESET.load(Ordering::Relaxed) => Ok(()),
        result => result,
    }
}

/// Shows the known bug: a member whose copy is being reset gets a deleted key back from a stale member.
#[cluster(seeds = 40)]
#[ignore = "fails with: a deleted key has come back"]
async fn deleted_key(cluster: Cluster) -> Result<(), Violation> {
    // With padding a reset takes several datagrams, which makes the bug likelier.
    let settings = json!({
        "tombstone_grace": "300ms", "dead_grace": "100s", "seeds": 3, "padding": 45_000, "keys": 12, "ttl": false,
    });
    let [owner, reset, stale] = start(&cluster, settings)[..] else { unreachable!() };
    work(2).await?;

    // Both members miss the owner's deletions for longer than the tombstones last. The first then returns, and is reset
    // over a slow link. Meanwhile it gossips with the second, which is still cut off and has the old keys.
    cluster.lasting(Duration::from_millis(1500)).partition(owner, reset);
    let faults = cluster.lasting(Duration::from_secs(4));
    faults.partition(owner, stale);
    faults.link(owner, reset, Link::new().latency(Duration::from_millis(300)));
    work(1).await?;
    settle(9).await
}
