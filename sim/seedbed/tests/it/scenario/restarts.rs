//! `[crash_states]` with a role: the node is restarted on each crash state, and the final workload runs against it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;

use seedbed::trace::{Kind, Record, Recorder};
use seedbed::{Report, RunOptions, Scenario};

use super::crash_states::{Enumeration, enumeration};
use super::store::Store;

const STATES: &str = "count = 0\nenumerate = 100\n";

/// An answer travels for longer than the disk needs to save its value.
fn run_with(forgets: &str, more: &str, options: RunOptions) -> Report {
    let text = format!(
        "[system]\nname = 'store'\nforgets = '{forgets}'\n[run]\nmain = '1s'\nmax_down = 'all'\n\
         [network]\nlatency = {{ constant = '50ms' }}\n[crash_states]\nof = 'server'\n{more}"
    );
    seedbed::run(&Store, &Scenario::parse("store.toml", &text).unwrap(), 1, options).unwrap()
}

fn run(forgets: &str, more: &str) -> Report {
    run_with(forgets, more, RunOptions::default())
}

#[test]
fn a_correct_server_passes_on_all_states_and_the_report_is_of_the_first_execution() {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let on_crash_state = || _ = CALLS.fetch_add(1, Ordering::Relaxed);
    let more = "enumerate = 100\n[expect.run]\nops_ok = 4\n'crash_states.complete' = 1";
    let report = run_with("nothing", more, RunOptions::default().on_progress(on_crash_state));
    let states = enumeration(&report).states;
    let opened = report.counters["crash_states.opened"];
    assert_eq!((&report.failure, &report.faults), (&None, &vec![]));
    assert_eq!(enumeration(&report), Enumeration { states, is_cut: false, is_complete: true });
    assert!(states > 10 && opened > states && opened == CALLS.load(Ordering::Relaxed), "{states} {opened}");
    assert_eq!(
        enumeration(&run("nothing", "enumerate = 10")),
        Enumeration { states: 10, is_cut: true, is_complete: false }
    );
}

#[test]
fn each_bug_is_found_without_a_fault() {
    for forgets in ["file", "directory", "waiting", "recovery"] {
        let report = run(forgets, STATES);
        let failure = report.failure.as_ref().expect(forgets);
        assert_eq!((&*failure.signature, enumeration(&report).is_complete), ("linearizable", false));
        assert!(failure.explanation.contains("after a restart of server-0 on the crash state at 0."), "{failure:?}");
    }
    assert!(run("file", "count = 5").failure.unwrap().explanation.contains(", random state "));
    assert_eq!(run("nothing", "count = 5").failure, None);
}

#[test]
fn only_the_failing_execution_is_traced_and_it_can_be_frozen() {
    // The first fault is triggered by the loss of power, the second comes after it, and the bound does not suffice.
    let more = "count = 0\nenumerate = 14\n\
                [[fault]]\nwhen = { event = 'sim.crashed' }\nfor = '1ms'\ndo = { pause = 'client' }\n\
                [[fault]]\nat = '250ms'\nfor = '1ms'\ndo = { crash = 'server' }";
    let (sender, records) = mpsc::channel();
    let recorder = Recorder::new(Box::new(move |record: Record| _ = sender.send(record.text))).only([Kind::Phase]);
    let options = RunOptions::default().recorder(recorder).freeze(true);
    let mut traced = run_with("waiting", more, options);
    let frozen = Scenario::parse("frozen.toml", &traced.frozen.take().unwrap()).unwrap();
    traced.strikes = None;
    assert_eq!(Vec::from_iter(records.try_iter()), ["main", "heal", "final"]);
    assert_eq!(traced, run("waiting", more));
    assert_eq!((traced.failure.is_some(), traced.faults.len(), enumeration(&traced).is_cut), (true, 1, true));
    let again = seedbed::run(&Store, &frozen, 0, RunOptions::default()).unwrap();
    assert_eq!((again.world, again.counters), (traced.world, traced.counters));
}

#[test]
fn known_failures_do_not_end_the_search() {
    // The restart on a crash state is the crash that the bug needs.
    let known = "known = [{ continue_after = 'linearizable', needs = { crash = 1 } }]";
    let report = run("file", &format!("count = 0\nenumerate = 300\n[expect]\n{known}"));
    assert_eq!((&report.failure, report.known.len(), enumeration(&report).is_complete), (&None, 1, true));
    assert_eq!(report.counters["known:linearizable"], 1);
}

#[test]
fn a_check_that_an_early_loss_of_power_leaves_nothing_to_check_is_not_unknown() {
    let report = run("nothing", &format!("{STATES}[[workload]]\nname = 'other'\nphase = 'final'"));
    assert_eq!((&report.failure, enumeration(&report).is_complete), (&None, true));
}
