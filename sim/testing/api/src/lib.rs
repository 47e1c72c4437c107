//! The promises of the API that native nodes use, as one suite that runs in three worlds:
//!
//! | world | how |
//! |---|---|
//! | the simulator | the test below |
//! | the host | `cargo real api_suite up`, and `cargo real api_suite run` |
//! | the model of Linux, with the real executable as a program | `scenarios/apps/real/api.toml` |
//!
//! The suite runs on a client, and talks to one server. A case fails by panicking.

mod files;
mod network;
mod peer;
mod tasks;

use seedbed::{Manifest, NoArgs, System, Topology};

/// The server that the suite talks to, and the client that runs the suite.
pub struct Api;

impl System for Api {
    type Params = NoArgs;

    fn describe(m: &mut Manifest<Self>) {
        m.name("api_suite", "The tests of the API of native nodes");
        m.role(peer::ROLE, |_| peer::boot()).client_role("client");
    }

    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes(peer::ROLE, 1).nodes("client", 1);
    }
}

/// Runs all cases, and calls `passed` with the name of each.
pub async fn run(passed: impl Fn(&str)) {
    macro_rules! cases {
        ($($case:path,)*) => {$(
            $case().await;
            passed(stringify!($case));
        )*};
    }
    cases! {
        tasks::time_stands_still_during_a_poll,
        tasks::timers_never_fire_early,
        tasks::a_timeout_drops_its_future,
        tasks::an_aborted_task_is_dropped_before_its_aborter_resumes,
        tasks::a_task_yields_only_if_it_must_wait,
        tasks::a_node_knows_its_cluster,
        files::data_is_read_as_it_was_written,
        files::a_cancelled_write_has_no_effect,
        files::operations_on_names_do_not_yield,
        files::errors_have_the_usual_kinds,
        files::paths_stay_on_the_disk,
        network::calls_are_answered,
        network::the_largest_datagram_arrives,
        network::a_late_reply_matches_no_other_call,
        network::ports_are_exclusive,
        network::a_stream_carries_bytes_and_its_end,
    }
}

/// Asks the server what it knows about its past, and returns its incarnation, its boot id and its disk state as text.
pub async fn describe_boot() -> String {
    peer::describe_boot().await
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use seedbed::Sim;

    const MINUTE: Duration = Duration::from_secs(60);

    #[seedbed::test(seeds = 10)]
    fn the_suite_passes_in_the_simulator(sim: &Sim) {
        sim.node("peer-0", super::peer::boot);
        sim.wait(sim.client("client-0", super::run(|_| ())), MINUTE).unwrap();
    }

    /// The test of the real back end expects the same answers.
    #[seedbed::test]
    fn a_node_knows_only_what_its_disk_remembers(sim: &Sim) {
        let peer = sim.node("peer-0", super::peer::boot);
        let client = sim.node("client-0", || async {});
        let mut boot_ids = std::collections::BTreeSet::new();
        let mut expect = |expected: &str| {
            let boot = sim.wait(sim.spawn(client, super::describe_boot()), MINUTE).unwrap();
            let (found, boot_id) = boot.rsplit_once(' ').unwrap();
            assert_eq!(found, expected);
            assert!(boot_ids.insert(boot_id.to_owned()));
        };
        expect("New 1");
        for (is_wiped, expected) in [(false, "Kept 2"), (true, "Lost 1"), (false, "Lost 2")] {
            if is_wiped {
                sim.wipe(peer);
            } else {
                sim.crash(peer);
            }
            sim.boot(peer);
            expect(expected);
        }
    }
}
