//! Rules that build on each other: `until`, references to earlier matches, and why a trigger never fired.
//!
//! Each server of the toy beats every 100 ms from time 0 on, and then sends `Gossip` to the next one.

use seedbed::{Report, RunOptions, Scenario};

use super::rules::faults;
use super::toy::{run, scenario};

fn passed(rules: &str) -> Report {
    let report = run(&scenario("", "max_down = 'all'", rules), 1, RunOptions::default());
    assert_eq!(report.failure, None);
    report
}

/// The faults of a run without their durations, each with its time in whole milliseconds.
fn story(rules: &str) -> Vec<String> {
    let told = |(at, what): (f64, String)| format!("{} {}", at as u64, what.split(" for ").next().unwrap());
    faults(&passed(rules)).into_iter().map(told).collect()
}

/// When the fault `first` ends, in whole milliseconds. It begins at 250 ms.
fn end_of(first: &str) -> Option<u64> {
    let rules = format!(
        "[[fault]]\nname = 'first'\nat = '250ms'\n{first}\n[[fault]]\nafter = 'first'\ndo.clock = {{ nodes = 'client-0', offset = '1ms' }}"
    );
    faults(&passed(&rules)).into_iter().find(|(_, what)| what.contains("clock")).map(|(at, _)| at as u64)
}

#[test]
fn until_ends_a_fault_at_a_match_and_for_is_its_limit() {
    let pause = "do.pause = 'server-2'\nuntil = { event = 'toy.beat', node = 'server-0', where.round = 8 }";
    assert_eq!(end_of(pause), Some(700));
    assert_eq!(end_of(&format!("{pause}\nfor = '1s'")), Some(700));
    assert_eq!(end_of(&format!("{pause}\nfor = '100ms'")), Some(350));
    assert_eq!(end_of("do.pause = 'server-2'\nuntil = { event = 'toy.beat', where.round = 2 }"), None);
}

#[test]
fn until_counts_its_matches_from_the_beginning_of_the_fault() {
    assert_eq!(end_of("do.pause = 'server-2'\nuntil = { event = 'toy.beat', node = 'server-0', nth = 3 }"), Some(500));
    // The crash itself reports the event.
    assert_eq!(end_of("do.crash = 'server-2'\nuntil.event = 'sim.crashed'"), None);
    let looping = "do.crash_loop = { nodes = 'server-2', up = '50ms', down = '50ms' }";
    assert_eq!(end_of(&format!("{looping}\nuntil.event = 'sim.crashed'")), None);
}

#[test]
fn until_can_wait_for_another_fault_and_can_end_a_nemesis() {
    let other = "until = 'other'\n[[fault]]\nname = 'other'\nat = '400ms'\nfor = '230ms'\ndo.pause = 'server-1'";
    assert_eq!(end_of(&format!("do.pause = 'server-2'\n{other}")), Some(630));

    let looping = format!("do.crash_loop = {{ nodes = 'server-2', up = '50ms', down = '100ms' }}\n{other}");
    assert_eq!(end_of(&looping), Some(630));
    let report = passed(&format!("[[fault]]\nat = '250ms'\n{looping}"));
    let crashes: Vec<_> = faults(&report).into_iter().filter(|(_, what)| what.contains("crash")).collect();
    assert_eq!(crashes.len(), 3, "{crashes:?}");
    assert!(crashes[2].1.ends_with("for 80.0ms"), "the last crash is cut short: {crashes:?}");
}

#[test]
fn each_fault_of_a_rule_waits_for_its_own_match() {
    let rules = "[[fault]]\nwhen = { event = 'toy.beat', where.round = 2 }\ntimes = 3\n\
                 until = { event = 'toy.beat', node = 'self & !server-1' }\nfor = '1s'\ndo.disk_stall = 'self'";
    let report = passed(rules);
    let is_short = |node| report.faults.iter().any(|line| line.contains(node) && !line.ends_with("for 1s"));
    assert_eq!(["server-0", "server-1", "server-2"].map(is_short), [true, false, true], "{:?}", report.faults);
}

#[test]
fn a_target_can_name_the_node_the_peer_and_the_victims_of_another_rule() {
    let rules = "[[fault]]\nname = 'gossip'\nat = '499ms'\n\
                 when = { sent = 'Gossip', node = 'server-1', where.round = 6 }\ndo = 'nothing'\n\
                 [[fault]]\nname = 'cut'\nafter = 'gossip'\ndelay = '10ms'\nfor = '20ms'\n\
                 do.one_way = { from = 'server', to = 'peer(gossip)' }\n\
                 [[fault]]\nafter = 'cut'\nfor = '1ms'\ndo.pause = 'node(gossip)'\n\
                 [[fault]]\nwhen = { event = 'toy.beat', node = 'victims(cut)' }\nfor = '1ms'\ndo.pause = 'self'\n\
                 [[fault]]\nat = '100ms'\ndo.crash = 'victims(cut)'";
    let expected = [
        "510 cut: one_way server-0 server-1 server-2 -/-> server-2",
        "530 fault-3: pause server-1",
        "600 fault-4: pause server-2",
    ];
    assert_eq!(story(rules), expected);
    assert_eq!(
        passed(rules).skipped_faults,
        ["fault-5 happened 0 times, skipped once: `victims(cut)` matched no node"]
    );
}

#[test]
fn a_trigger_can_wait_for_the_value_of_an_earlier_match() {
    let rules = "[[fault]]\nname = 'beat'\nat = '250ms'\nwhen = { event = 'toy.beat', node = 'server-1' }\n\
                 until = { event = 'toy.beat', where.server.same_as = 'beat', nth = 2 }\ndo.disk_stall = 'self'\n\
                 [[fault]]\nafter = 'beat'\nfor = '1ms'\ndo.pause = 'server-0'";
    assert_eq!(story(rules)[1], "500 fault-2: pause server-0");
}

#[test]
fn a_frozen_run_repeats_a_fault_that_referred_to_a_message() {
    let rules = "[[fault]]\nname = 'sent'\nat = '250ms'\ndo = 'nothing'\n\
                 when = { sent = 'Gossip', node = 'server-0', where.round = 4 }\n\
                 [[fault]]\nwhen = { delivered = 'Gossip', where.round.same_as = 'sent' }\n\
                 times = 100\ndo.message = 'drop'";
    let original = run(&scenario("", "", rules), 1, RunOptions::default().freeze(true));
    assert_eq!(original.faults.len(), 3, "each server sends once in that round: {:?}", original.faults);
    let frozen = Scenario::parse("frozen.toml", &original.frozen.unwrap()).unwrap();
    assert_eq!(run(&frozen, 0, RunOptions::default()).world, original.world);
}

#[test]
fn a_frozen_run_repeats_messages_that_were_held_until_a_trigger() {
    let rules = "[[fault]]\nname = 'held'\nevery = { draw = ['0s', '200ms'] }\nwhen.delivered = '.*'\n\
                 until = { sent = 'Gossip', peer = 'self', nth = 2 }\n\
                 do.one_of = [{ message = 'delay' }, { message = 'duplicate' }, { isolate = 'peer(held)' }]";
    for seed in seeds::sample(3, 50) {
        let original = run(&scenario("", "", rules), seed, RunOptions::default().freeze(true));
        assert!(original.faults.iter().filter(|line| line.contains(" for ")).count() > 5, "{:?}", original.faults);
        let frozen = Scenario::parse("frozen.toml", &original.frozen.unwrap()).unwrap();
        assert_eq!(run(&frozen, 0, RunOptions::default()).world, original.world, "seed {seed}");
    }
}

#[test]
fn a_rule_is_left_out_with_the_rule_that_it_refers_to() {
    let rules = "[[fault]]\nname = 'cut'\nenabled = false\nat = '1s'\ndo.isolate = 'server-0'\n\
                 [[fault]]\nat = '1s'\ndo.pause = 'random(server & !victims(cut))'\n\
                 [[fault]]\nwhen = { event = 'toy.beat', where.round.same_as = 'cut' }\ndo.pause = 'self'\n\
                 [[fault]]\nat = '1s'\nuntil = 'cut'\ndo.pause = 'server-1'";
    assert_eq!(story(rules), [""; 0]);
}

#[test]
fn a_trigger_that_never_fires_names_its_last_condition_and_its_nearest_miss() {
    let cut = "[[fault]]\nname = 'cut'\nat = '2950ms'\ndo.isolate = 'client-0'";
    let beat = "event = 'toy.beat', node = 'server-1', where.round = 3";
    for (keys, last, reason) in [
        ("when = { event = 'toy.beat', where.round = 0 }".to_owned(), "event", "`round` was 1"),
        (
            "when = { event = 'toy.beat', where.round = 3, node = 'client' }".to_owned(),
            "where",
            "that node was not among `client`",
        ),
        (
            "when = { sent = 'Gossip', node = 'server-0', peer = 'server-2' }".to_owned(),
            "node",
            "that peer was not among `server-2`",
        ),
        ("when = { event = 'toy.beat', group = 'client' }".to_owned(), "event", "it concerned server"),
        (format!("when = {{ {beat} }}\nat = '1s'"), "node", "that was too early"),
        (format!("when = {{ {beat} }}\nafter = 'cut'"), "node", "`cut` had not ended yet"),
        (format!("when = {{ {beat} }}\nat = '0s'\nwhile = 'cut'"), "at", "`cut` was not active"),
        ("when = { event = 'toy.beat', where.round = 3, nth = 4 }".to_owned(), "where", "that was only match 3 of 4"),
    ] {
        let skipped = passed(&format!("{cut}\n[[fault]]\n{keys}\ndo.pause = 'self'")).skipped_faults.join("\n");
        let begins = format!("fault-2 never fired: the last condition to hold was `{last}`; the nearest miss was ");
        assert!(skipped.starts_with(&begins) && skipped.ends_with(&format!(", but {reason}")), "{keys}: {skipped}");
        assert!(!keys.contains(beat) || skipped.contains("toy.beat on server-1 at 0.2"), "{skipped}");
    }
    let absent = passed("[[fault]]\nwhen.event = 'toy.poked'\ndo.pause = 'self'");
    assert_eq!(absent.skipped_faults, ["fault-1 never fired: toy.poked did not occur in the main phase"]);
    let early = passed("[[fault]]\nwhen.event = 'sim.booted'\ndo.pause = 'self'");
    assert_eq!(early.skipped_faults, ["fault-1 never fired: sim.booted occurred only before the main phase"]);
}

#[test]
fn an_until_that_never_matches_is_explained_and_is_an_obligation() {
    let rule = |node| {
        format!(
            "[[fault]]\nat = '1s'\nfor = '500ms'\nuntil = {{ event = 'toy.beat', node = '{node}' }}\ndo.pause = 'server-0'"
        )
    };
    let effects =
        |report: &Report| report.obligations.iter().find(|it| it.name == "fault-1.until").map(|it| it.effects);
    let missed = passed(&rule("server-0"));
    let skipped = missed.skipped_faults.join("\n");
    assert!(
        skipped.contains("its `until` never ended it") && skipped.ends_with("was not among `server-0`"),
        "{skipped}"
    );
    assert_eq!([effects(&missed), effects(&passed(&rule("server-1")))], [Some(0), Some(1)]);
}
