//! Races of the kinds that loom and Shuttle are used for, each with its correction.
//!
//! Every function takes the [`Version`] to run, and panics or deadlocks if it meets its bug. The tests `buggy::NAME`
//! must fail with some schedule, and the tests `fixed::NAME` with none. No race needs a weak memory ordering, which
//! neither Seedbed nor Shuttle explores.
//!
//! With the feature `shuttle`, Shuttle explores the schedules. Without it, a test runs its race once on the standard
//! library and tokio, and `dst test` repeats it with many seeds.
#![cfg(test)]

#[allow(deprecated, reason = "the successor of `fetch_update` needs Rust 1.95")]
mod atomics;
mod locks;
mod tasks;

#[cfg(feature = "shuttle")]
use shuttle::{sync, thread};
#[cfg(not(feature = "shuttle"))]
use std::{sync, thread};

#[derive(Clone, Copy, PartialEq)]
enum Version {
    Buggy,
    Fixed,
}

/// Runs `work` on several threads, each with its index, and returns the shared state once all have ended.
fn in_parallel<S: Send + Sync + 'static>(
    threads: usize,
    state: S,
    work: impl Fn(&S, usize) + Copy + Send + 'static,
) -> sync::Arc<S> {
    let state = sync::Arc::new(state);
    let start = |index| {
        let state = state.clone();
        thread::spawn(move || work(&state, index))
    };
    // Collecting the handles starts all threads before the first is joined.
    Vec::from_iter((0..threads).map(start)).into_iter().for_each(|thread| thread.join().unwrap());
    state
}

#[cfg(not(feature = "shuttle"))]
fn block_on(future: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_multi_thread().build().unwrap().block_on(future);
}

#[cfg(feature = "shuttle")]
use shuttle::future::block_on;

#[cfg(not(feature = "shuttle"))]
fn check(race: fn(Version), version: Version) {
    race(version);
}

/// Tries 200 schedules: with PCT of this depth if `PCT_DEPTH` is set, and otherwise at random.
#[cfg(feature = "shuttle")]
fn check(race: fn(Version), version: Version) {
    match std::env::var("PCT_DEPTH") {
        Ok(depth) => shuttle::check_pct(move || race(version), 200, depth.parse().unwrap()),
        Err(_) => shuttle::check_random(move || race(version), 200),
    }
}

/// Defines the tests `buggy::NAME` and `fixed::NAME` for each race, from lists of the form `MODULE: NAME...;`.
macro_rules! races {
    ($($module:ident: $($race:ident)*;)*) => {
        mod buggy {
            $($(#[test] fn $race() { crate::check(crate::$module::$race, crate::Version::Buggy) })*)*
        }
        mod fixed {
            $($(#[test] fn $race() { crate::check(crate::$module::$race, crate::Version::Fixed) })*)*
        }
    };
}

races! {
    atomics: lost_increment published_too_early torn_pair revived_reference reused_stack_node overbooked_slots
        rare_resize two_windows;
    locks: double_initialization lock_order lost_notification stolen_item upgraded_read_lock dropped_at_shutdown
        split_transfer unparked_too_early;
    tasks: balance_across_await missed_broadcast stale_cache_fill permit_released_early last_one_closes
        crossed_async_locks waker_registered_late replies_out_of_order;
}
