//! The faults of well-known incidents fail a store that has no defence against them.

use seedbed::{RunOptions, Scenario};

fn failure_of(text: &str) -> String {
    let scenario = Scenario::parse("kv.toml", text).unwrap();
    let report = seedbed::run(&*kv::system(), &scenario, 0, RunOptions::default()).unwrap();
    report.failure.expect("the run fails").signature
}

#[test]
fn without_check_quorum_a_quorum_loss_stops_all_operations() {
    let text = include_str!("../../../../scenarios/kv/quorum-loss.toml");
    let text = text.replace("[system]\n", "[system]\nraft.check_quorum = false\n");
    assert_eq!(failure_of(&text), "expect:during.star");
}

#[test]
fn each_operation_waits_for_a_round_trip_to_another_zone() {
    // Without the latency, the client would complete hundreds of operations.
    let text = "
        system = { name = 'kv', clients = 1 }
        run.main = '3s'
        workload = [{ name = 'mixed', args.think = ['1ms', '2ms'] }]
        network.cross_zone_latency.constant = '30ms'
        expect.run.ops_ok = 75
    ";
    assert_eq!(failure_of(text), "expect:ops_ok");
}

/// Raft assumes stable storage, and a restored disk shows no sign of its loss.
#[test]
fn a_restored_disk_breaks_durability() {
    let text = "
        system.name = 'kv'
        fault = [
            { at = '500ms', do.snapshot_disk = 'server' },
            { at = '1500ms', for = '100ms', do.restore_disk = 'leader' },
        ]
    ";
    assert_eq!(failure_of(text), "durability");
}
