//! What a file costs in memory: its text, its parsing and its check. Alone in its process, whose memory is measured.

use seedbed_check::jepsen::{History, Model, Validity};

const OPERATIONS: u64 = 100_000;

#[test]
fn an_operation_of_a_register_costs_less_than_a_kilobyte() {
    let event = |n: u64| {
        let kind = ["invoke", "ok"][n as usize % 2];
        let f = ["write", "read"][n as usize / 2 % 2];
        format!("{{:index {n}, :time 1{n:09}, :type :{kind}, :process 0, :f :{f}, :value {}}}\n", n / 4)
    };
    let history = History::parse(&(0..2 * OPERATIONS).map(event).collect::<String>()).unwrap();
    assert_eq!(history.check(&Model::Register.into()).unwrap().verdict, Validity::Pass);
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    let kilobytes: u64 = peak.trim().trim_end_matches(" kB").parse().unwrap();
    assert!(kilobytes < OPERATIONS, "{kilobytes} kB");
}
