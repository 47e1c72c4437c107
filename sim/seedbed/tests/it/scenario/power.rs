//! A machine whose process is dead still has power, and a page cache to lose.

use seedbed::{Report, RunOptions, Scenario};

use super::store::Store;

/// The server syncs no file. It has answered all writes when this fault takes it down, from 400 to 700 ms.
fn run(first: &str, second: &str) -> Report {
    let text = format!(
        "[system]\nname = 'store'\nforgets = 'file'\n[run]\nmain = '1s'\nmax_down = 'all'\n\
         [[fault]]\nat = '400ms'\nfor = '300ms'\ndo.{first} = 'server'\n[[fault]]\nat = '500ms'\n{second}"
    );
    seedbed::run(&Store, &Scenario::parse("store.toml", &text).unwrap(), 1, RunOptions::default()).unwrap()
}

#[test]
fn power_can_fail_between_a_kill_and_the_restart() {
    assert_eq!(run("kill", "for = '1ms'\ndo.pause = 'client'").first_loss_ns, None);
    for second in ["for = '1ms'\ndo.crash = 'server'", "do.crash_restart = 'server'"] {
        let report = run("kill", second);
        assert_eq!((report.faults.len(), report.first_loss_ns), (2, Some(500_000_000)), "{second}");
        // The first boot of two nodes, and one more at the end of the kill.
        assert_eq!(report.counters["sim.booted"], 3, "{second}");
    }
}

#[test]
fn a_machine_that_is_off_cannot_lose_power() {
    let report = run("crash", "for = '1ms'\ndo.crash = 'server'");
    assert_eq!((report.faults.len(), report.counters["fault.missed"]), (1, 1));
}
