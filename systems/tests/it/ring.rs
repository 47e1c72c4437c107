//! What the scenarios do not show: that wrong settings are errors, and that each check can fail.

use seedbed::{RunOptions, Scenario};

/// A scenario with more keys in `[system]`.
fn with(text: &str, system: &str) -> Scenario {
    Scenario::parse("test.toml", &text.replacen("[system]\n", &format!("[system]\n{system}\n"), 1)).unwrap()
}

#[test]
fn settings_that_cannot_take_effect_are_errors() {
    let action = |name, args| format!("[[fault]]\nat = '1s'\ndo = {{ action = {{ name = '{name}', args = {args} }} }}");
    let workload = |name, args| format!("[[workload]]\nname = '{name}'\nargs = {args}");
    for (system, rest, says) in [
        ("nodes = 2", String::new(), "`replicas` is 3, and there are 2 nodes"),
        ("read_quorum = 4", String::new(), "`read_quorum` is 4, and `replicas` is 3"),
        ("replicas = 1\nwrite_quorum = 2", String::new(), "`write_quorum` is 2, and `replicas` is 1"),
        ("zones = 3\nload_bound = 0.2", String::new(), "`zones = 3` conflicts with `load_bound = 0.2`"),
        ("spares = 1", action("ring.join", "{ node = 8 }"), "there is no node 8"),
        ("", action("ring.leave", "{ node = 7 }"), "there is no node 7"),
        ("", action("ring.remove", "{ node = 7 }"), "there is no node 7"),
        ("nodes = 3", action("ring.join", "{}"), "the members cannot change"),
        ("nodes = 2\nspares = 1", action("ring.leave", "{}"), "the members cannot change"),
        ("replicas = 1", action("ring.remove", "{}"), "the only copy of a write"),
        ("sloppy = false\nread_quorum = 1\nwrite_quorum = 3", action("ring.remove", "{}"), "stale reads"),
        ("", workload("registers", "{ keys = 0 }"), "expected 1 or more, found 0"),
        ("", workload("mixed", "{ deletes = 1.5 }"), "expected 0 to 1, found 1.5"),
    ] {
        let scenario = with(&format!("[system]\nname = 'ring'\n{rest}"), system);
        let error = seedbed::run(&*ring::system(), &scenario, 0, RunOptions::default()).unwrap_err().to_string();
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn a_run_without_the_last_read_is_no_pass() {
    let text = "[system]\nname = 'ring'\n[run]\nmain = '200ms'\n\
                [[workload]]\nname = 'settle'\nphase = 'final'\nenabled = false";
    let report = seedbed::run(&*ring::system(), &with(text, ""), 0, RunOptions::default()).unwrap();
    assert_eq!(report.failure.unwrap().signature, "unknown:nothing-lost");
}

/// The monitor or an invariant finds these bugs first, so the searches for them do not test these checks.
#[test]
fn each_check_finds_a_bug_by_itself() {
    let [deletes, strict, members, wipe] = [
        include_str!("../../../scenarios/ring/deletes.toml"),
        include_str!("../../../scenarios/ring/strict.toml"),
        include_str!("../../../scenarios/ring/strict-members.toml"),
        include_str!("../../../scenarios/ring/strict-wipe.toml"),
    ];
    let by_time = "conflicts = 'last-writer-wins'";
    for (check, bug, text, system) in [
        ("nothing-lost", "ring.write-replaces-all", deletes, ""),
        ("nothing-lost", "ring.leaves-with-its-keys", members, by_time),
        ("no-resurrection", "ring.tombstones-purged-early", deletes, ""),
        ("no-resurrection", "ring.tombstones-purged-early", deletes, by_time),
        ("fresh-reads", "ring.strict-quorum-counts-fallbacks", strict, by_time),
        ("acknowledged-on-quorum", "ring.only-the-changing-node-transfers", members, ""),
        ("fresh-reads", "ring.only-the-changing-node-transfers", members, ""),
        ("fresh-reads", "ring.counts-after-data-loss", wipe, ""),
    ] {
        let scenario = with(text, system);
        seeds::find(&format!("{check} finds {bug}"), 300, |seed| {
            let options = RunOptions::default().planted([bug]).checks([check]);
            let report = seedbed::run(&*ring::system(), &scenario, seed, options).unwrap();
            report.violations().any(|failure| failure.signature.starts_with(check)).then_some(())
        });
    }
}
