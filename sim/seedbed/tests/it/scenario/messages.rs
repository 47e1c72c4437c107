//! Triggers on messages and replies, the faults that act on one message, and faults that last forever.
//!
//! Each server of the toy sends `Gossip` to the next one every 100 ms, and reports an event when it receives one.

use seedbed::trace::{Kind, Record};
use seedbed::{DynSystem, Manifest, Outcome, Report, RunOptions, System, Topology};

use super::rules::{faults, moments, recorded};
use super::toy::{Answer, Toy, load, probe, run, scenario, server};

/// The fifth heartbeat of server-0, which it sends at 400 ms.
const FIFTH: &str = "sent = 'Gossip', node = 'server-0', where = { round = 5 }";

fn with(rules: &str) -> (Vec<Record>, Report) {
    let (records, report) = recorded("", "", rules);
    assert_eq!(report.failure, None);
    (records, report)
}

/// When server-1 has handled that heartbeat, in whole milliseconds.
fn arrivals(records: &[Record]) -> Vec<u64> {
    let is_fifth = |record: &&Record| record.kind == Kind::Event && record.text == "toy.gossip { round: 5 }";
    let on_receiver = records.iter().filter(is_fifth).filter(|record| record.node.as_deref() == Some("server-1"));
    on_receiver.map(|record| record.at_ns / 1_000_000).collect()
}

fn error_of(rules: &str) -> String {
    seedbed::validate(&Toy, &scenario("", "", rules)).unwrap_err().to_string()
}

#[test]
fn a_fault_drops_delays_or_duplicates_its_message_and_no_other() {
    let restart = "[[fault]]\nat = '700ms'\nfor = '50ms'\ndo.kill = 'server-1'";
    for (fault, expected) in [
        ("do.message = 'drop'", &[][..]),
        ("for = '1s'\ndo.message = 'delay'", &[1400]),
        ("do.message = 'delay'", &[3000]),
        ("for = '1s'\ndo.message = 'duplicate'", &[400, 1400]),
        ("for = '1s'\ndo.message = 'duplicate_after_boot'", &[400, 1400]),
        (&format!("for = '1s'\ndo.message = 'duplicate'\n{restart}"), &[400, 1400]),
        (&format!("for = '1s'\ndo.message = 'duplicate_after_boot'\n{restart}"), &[400, 750]),
    ] {
        let on_delivery = "delivered = 'Gossip', peer = 'server-0', where = { round = 5 }";
        for when in [FIFTH, on_delivery] {
            let (records, report) = with(&format!("[[fault]]\nwhen = {{ {when} }}\n{fault}"));
            let found = arrivals(&records);
            let is_near = |(found, expected): (&u64, &u64)| (*expected..expected + 10).contains(found);
            assert!(found.len() == expected.len() && found.iter().zip(expected).all(is_near), "{fault}: {found:?}");
            assert!(report.faults[0].contains(" Gossip server-0 -> server-1"), "{:?}", report.faults);
            let is_dropped = fault.contains("drop");
            assert_eq!(report.counters.get("net.lost"), is_dropped.then_some(&1), "{fault}");
        }
    }
}

#[test]
fn a_message_outlives_the_crash_of_its_sender_but_not_a_partition_or_the_crash_of_its_receiver() {
    let on_delivery = "delivered = 'Gossip', node = 'server-1', where = { round = 5 }";
    for (when, fault, arrives) in [(FIFTH, "crash", true), (FIFTH, "isolate", false), (on_delivery, "crash", false)] {
        let (records, _) = with(&format!("[[fault]]\nwhen = {{ {when} }}\ndo.{fault} = 'self'"));
        let in_main = arrivals(&records).into_iter().filter(|at| *at < 3000).count();
        assert_eq!(in_main, usize::from(arrives), "{when}: {fault}");
    }
}

#[test]
fn a_crash_at_a_send_cuts_off_the_rest_of_the_poll() {
    // A server answers a put, and then reports that it has handled it.
    let (records, _) = with("[[fault]]\nwhen = { sent = 'Put', node = 'server-0' }\ndo.crash = 'self'");
    let events = records.iter().filter(|it| it.kind == Kind::Event && it.node.as_deref() == Some("server-0"));
    let names: Vec<&str> = events.filter_map(Record::event).map(|event| event.name.as_str()).collect();
    let crash = names.iter().position(|name| *name == "sim.crashed").unwrap();
    assert_eq!(names[crash - 1..crash + 2], ["toy.handling", "sim.crashed", "sim.booted"]);
}

#[test]
fn a_reply_triggers_at_the_nanosecond_of_the_success() {
    let (records, report) = with("[[fault]]\nwhen = { reply = 'put', nth = 3 }\ndo.crash_restart = 'server'");
    let mut successes = records.iter().filter(|record| record.kind == Kind::Op && record.text.starts_with("ok"));
    assert_eq!(moments(&report), [successes.nth(2).unwrap().at_ns as f64 / 1e6]);
}

#[test]
fn a_trigger_that_never_fires_leaves_the_run_as_it_was() {
    let never = |when: &str| format!("[[fault]]\nwhen = {{ {when}, nth = 1_000_000 }}\ndo.crash = 'self'\n");
    let rules = ["sent = '.*'", "delivered = 'Gossip', where.round = 1", "reply = 'put'"].map(never).concat();
    let world = |rules| run(&scenario("", "", rules), 1, RunOptions::default()).world;
    assert_eq!(world(&rules), world(""));
}

#[test]
fn a_time_or_another_fault_arms_a_trigger() {
    let beat = "when = { event = 'toy.beat', node = 'server-0' }\nfor = '1ms'\ndo.pause = 'server-2'";
    let times = |arming: &str| {
        let (_, report) = with(&format!("[[fault]]\n{arming}\n{beat}\n{OTHER}"));
        let pauses = faults(&report).into_iter().filter(|(_, what)| what.contains("pause"));
        pauses.map(|(at, _)| at as u64).collect::<Vec<_>>()
    };
    const OTHER: &str = "[[fault]]\nname = 'other'\nevery = '1s'\nfor = '50ms'\ndo.isolate = 'client-0'";
    assert_eq!(times("at = '1050ms'"), [1100]);
    assert_eq!(times("at = '1050ms'\ntimes = 2"), [1100, 1200]);
    assert_eq!(times("every = '850ms'"), [900, 1800, 2700]);
    assert_eq!(times("after = 'other'\ntimes = 9"), [1100, 2100]);
}

#[test]
fn each_type_of_message_has_its_own_intervals() {
    // There are six times as many puts as heartbeats.
    let (_, report) = with("[[fault]]\nevery = '500ms'\nwhen.sent = '.*'\nfor = '1ms'\ndo.message = 'duplicate'");
    let hits = |name: &str| report.faults.iter().filter(|line| line.contains(name)).count();
    assert_eq!((hits(" Put "), hits(" Gossip ")), (5, 5), "{:?}", report.faults);
}

#[test]
fn a_permanent_fault_outlasts_the_heal_and_spares_a_majority_and_the_clients() {
    let forever = |at: &str, fault: &str| format!("[[fault]]\nat = '{at}'\nfor = 'forever'\ndo.{fault}\n");
    let rules = forever("1s", "crash = 'server-0'") + &forever("2s", "isolate = 'server-1'");
    let (records, report) = with(&(rules + &forever("2s", "pause = 'client-1'")));
    assert_eq!(report.faults, ["1.000000000s fault-1: crash server-0 forever"]);
    let last_of_victim = records.iter().rfind(|it| it.kind == Kind::Node && it.node.as_deref() == Some("server-0"));
    assert_eq!(last_of_victim.unwrap().text, "crash");
    assert_eq!(report.counters["fault.refused"], 2);
}

#[test]
fn a_system_that_needs_a_permanently_failed_node_fails() {
    let needs_all = "[[workload]]\nname = 'roll-call'\nphase = 'final'\n[[fault]]\nat = '1s'\ndo.crash = 'server-0'";
    let outcome =
        |lasts: &str| run(&scenario("", "", &format!("{needs_all}\nfor = '{lasts}'")), 1, RunOptions::default());
    assert_eq!(outcome("1h").outcome, Outcome::Pass);
    assert_eq!(outcome("forever").failure.unwrap().signature, "liveness:final");
}

#[test]
fn a_message_that_the_declarations_lack_is_a_warning() {
    struct Forgetful;
    impl System for Forgetful {
        type Params = <Toy as System>::Params;
        fn describe(m: &mut Manifest<Self>) {
            m.name("toy", "It declares the replies, but not the requests.").messages::<Answer>();
            m.role("server", server).client_role("client").workload("load", load).workload("probe", probe);
        }
        fn build(&self, params: &Self::Params, cluster: &mut Topology) {
            Toy.build(params, cluster);
        }
    }
    let scenario = scenario("", "", "[[fault]]\nwhen = { sent = '.*', nth = 100 }\ndo.message = 'drop'");
    let warnings = |system: &dyn DynSystem| seedbed::run(system, &scenario, 1, RunOptions::default()).unwrap().warnings;
    let warns = |system| warnings(system).iter().any(|it| it.contains("`Gossip` is sent but not declared"));
    assert!(warns(&Forgetful) && !warns(&Toy));
}

#[test]
fn names_that_the_system_lacks_are_errors() {
    let error = |when: &str| error_of(&format!("[[fault]]\nwhen = {{ {when} }}\ndo.crash = 'self'"));
    assert!(error("sent = 'Gosip'").contains("did you mean `Gossip`?"));
    assert!(error("reply = 'get'").contains("unknown operation `get`"));
    assert!(error("syscall_entry = 'fsync'").contains("`syscall_entry` needs a program"));
    assert!(error("sent = 'Put', peer = 'sever'").contains("did you mean `server`?"));
    seedbed::validate(&Toy, &scenario("", "", "[[fault]]\nwhen.sent = 'P(ut|ong)'\ndo.message = 'drop'")).unwrap();
}
