//! Describes how far a run had got and where its CPU time went, for the explanation of a run that was ended at a limit.

use std::cmp::Reverse;
use std::time::Duration;

use check::sort;
use seedbed::boundary::{Consumer, Profile};
use seedbed::{Phase, Stamp};

/// The maximum number of consumers of CPU time that are named, and likewise of system calls.
const MAX_NAMED: usize = 4;

/// The virtual time, the use of CPU time and the traffic, each after a line break.
pub(super) fn describe(profile: &Profile) -> String {
    let phase = match profile.phase {
        None => "",
        Some(Phase::Setup) => ", in the setup phase",
        Some(Phase::Main) => ", in the main phase",
        Some(Phase::Final) => ", after the heal",
    };
    let mut text = format!("\nit had reached {} of virtual time{phase}", Stamp(profile.virtual_ns));
    let total: Duration = profile.cpu.values().sum();
    if !total.is_zero() {
        text += &format!("\nCPU time: {}", shares(profile, total));
    }
    let links: Vec<String> = profile.links.iter().map(ToString::to_string).collect();
    if !links.is_empty() {
        text += &format!("\nbusiest links: {}", links.join(", "));
    }
    text
}

/// `70% the simulator (60% in mprotect), 20% redis-server on server-0, 10% others`
fn shares(profile: &Profile, total: Duration) -> String {
    let mut consumers = Vec::new();
    let mut calls = Vec::new();
    let mut simulator = Duration::ZERO;
    for (consumer, &time) in &profile.cpu {
        match consumer {
            Consumer::Node(node) => consumers.push((time, node.clone())),
            Consumer::Program { name, node } => consumers.push((time, format!("{name} on {node}"))),
            Consumer::Checks => consumers.push((time, "the checks".to_owned())),
            Consumer::LastStep => consumers.push((time, "the last step".to_owned())),
            Consumer::Simulator { call } => {
                simulator += time;
                if let Some(call) = call {
                    calls.push((time, format!("in {call}")));
                }
            }
        }
    }
    sort::by_key(&mut calls, |(time, _)| Reverse(*time));
    calls.truncate(MAX_NAMED);
    let calls = percentages(&calls, total);
    let label = if calls.is_empty() { "the simulator".into() } else { format!("the simulator ({calls})") };
    consumers.push((simulator, label));

    sort::by_key(&mut consumers, |(time, _)| Reverse(*time));
    let others = consumers.iter().skip(MAX_NAMED).map(|(time, _)| *time).sum();
    consumers.truncate(MAX_NAMED);
    consumers.push((others, "others".to_owned()));
    percentages(&consumers, total)
}

/// Lists the parts of a total, except those that round to nothing.
fn percentages(parts: &[(Duration, String)], total: Duration) -> String {
    let percent = |time: &Duration| (100.0 * time.div_duration_f64(total)).round();
    let shown = parts.iter().filter(|(time, _)| percent(time) > 0.0);
    Vec::from_iter(shown.map(|(time, name)| format!("{}% {name}", percent(time)))).join(", ")
}

#[cfg(test)]
mod tests {
    use seedbed::boundary::Traffic;

    use super::*;

    #[test]
    fn the_largest_consumers_are_named_and_the_others_summed() {
        let call = |call: Option<&str>| Consumer::Simulator { call: call.map(str::to_owned) };
        let program = Consumer::Program { name: "etcd".to_owned(), node: "server-0".to_owned() };
        let mut cpu = vec![(call(Some("unlink")), 400), (call(Some("read")), 1), (call(None), 99), (program, 300)];
        cpu.extend((0..5).map(|index| (Consumer::Node(format!("client-{index}")), 40)));
        let profile = Profile {
            virtual_ns: 1_500_000_000,
            phase: Some(Phase::Main),
            cpu: cpu.into_iter().map(|(consumer, ms)| (consumer, Duration::from_millis(ms))).collect(),
            links: vec![Traffic { from: "a".to_owned(), to: "b".to_owned(), datagrams: 7 }],
        };
        assert_eq!(
            describe(&profile),
            "\nit had reached 1.500000000s of virtual time, in the main phase\n\
             CPU time: 50% the simulator (40% in unlink), 30% etcd on server-0, 4% client-0, 4% client-1, 12% others\n\
             busiest links: a -> b (7 packets)"
        );
    }

    #[test]
    fn a_run_without_samples_has_no_shares() {
        let cpu = [(Consumer::LastStep, Duration::ZERO)].into();
        let profile = Profile { virtual_ns: 0, phase: None, cpu, links: Vec::new() };
        assert_eq!(describe(&profile), "\nit had reached 0.000000000s of virtual time");
    }
}
