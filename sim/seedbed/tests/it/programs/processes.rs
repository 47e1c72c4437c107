//! Programs with several processes, as nodes. `probes` compares their system calls with those of Linux.

use std::collections::BTreeSet;

use seedbed::fault::Fault;
use seedbed::{Failure, NodeId};

use super::*;

/// Serves a shell line for ten seconds, with a fault after the first one.
fn served(line: &str, fault: impl FnOnce(Vec<NodeId>) -> Fault<Vec<NodeId>> + Send) -> Vec<String> {
    let run = printed(1, |sim| {
        let node = serve(sim, shell(line));
        sim.run_for(SECOND);
        let _lasting = sim.inject(fault(vec![node]));
        sim.run_for(9 * SECOND);
    });
    assert_eq!(run.failures, []);
    run.value
}

#[test]
fn the_seed_decides_a_race_between_processes() {
    let program = shell("for n in 1 2 3; do (echo $n; head -c8 /dev/urandom | od -An -tx8) & done; wait");
    let order = |seed| {
        let [first, second] = [(); 2].map(|()| run(&program, seed, Policy::Pct));
        assert_eq!((first.digest, &first.value), (second.digest, &second.value), "seed {seed}");
        assert_eq!(BTreeSet::from_iter(&first.value.0).len(), 6, "each has its own random bytes");
        String::from_iter(first.value.0.into_iter().filter(|line| line.len() == 1))
    };
    for seed in seeds::sample(1, 30) {
        order(seed);
    }
    let usual = order(0);
    seeds::find("another order", 12, |seed| (order(seed) != usual).then_some(()));
}

#[test]
fn output_ends_when_the_last_descendant_has_closed_it() {
    assert_eq!(lines(&shell("(sleep 1; echo late) & sleep 1000 >/dev/null & echo early")), ["early", "late"]);
}

#[test]
fn a_given_script_is_executable_and_the_disk_hides_a_command() {
    let program = shell("/opt/greet you; cp /opt/greet /tmp/x; mv /tmp/x /usr/bin/date; /usr/bin/date me");
    assert_eq!(lines(&program.file("/opt/greet", "#!/bin/sh\necho $0 $1")), ["/opt/greet you", "/usr/bin/date me"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_node_has_a_limit_of_processes() {
    let line =
        "(n=2; while :; do sleep 99 >/dev/null & n=$((n + 1)); echo $n >count; done) 2>error; read n <count; echo $n";
    assert_eq!(lines(&shell(line)), ["512"]);
}

const WITH_WORKER: &str = "echo up; (sleep 2; echo worker) & sleep 1000; echo woken; sleep 2000";

#[test]
fn a_kill_ends_all_processes() {
    assert_eq!(served(WITH_WORKER, Fault::Kill), ["up"]);
}

#[test]
fn the_other_processes_outlive_one_that_is_killed() {
    let kill = |nodes| Fault::KillProcess { nodes, matching: Some("sleep 1001".to_owned()) };
    assert_eq!(served(&WITH_WORKER.replace("1000", "$((1000 + 1))"), kill), ["up", "woken", "worker"]);
}

#[test]
fn a_killed_main_process_starts_again_beside_its_orphans() {
    let kill = |nodes| Fault::KillProcess { nodes, matching: None };
    assert_eq!(served(WITH_WORKER, kill), ["up", "up", "worker", "worker"]);
}

#[test]
fn a_wrapper_hides_neither_a_kill_nor_a_termination_of_its_server() {
    let kill = |nodes| Fault::KillProcess { nodes, matching: Some("sleep 1001".to_owned()) };
    assert_eq!(served("echo up; sleep $((1000 + 1)); exit", kill), ["up", "up"]);
    let wrapper = "(trap 'sleep 1; echo stopped; exit' TERM; sleep 1000 & wait; sleep 1000); exit";
    assert_eq!(served(wrapper, Fault::Terminate), ["stopped"]);
}

fn failure_of(program: Program) -> Failure {
    let mut run = printed(1, |sim| {
        serve(sim, program);
        sim.run_for(2 * SECOND);
    });
    run.failures.remove(0)
}

#[test]
fn a_daemon_is_told_to_stay_in_the_foreground() {
    let Failure { signature, explanation, .. } = failure_of(shell("sleep 1000 &"));
    assert!(signature == "program:sh:exit-0" && explanation.contains("foreground"), "{explanation}");
}

#[test]
fn a_deadlock_is_found_when_the_last_relative_is_gone() {
    let failure = failure_of(shell("sleep 1 & exec /opt/subject deadlock").mount(built("subject"), "/opt/subject"));
    assert!(failure.signature == "deadlock:subject" && failure.at_ns > 1_000_000_000, "{failure:?}");
}

#[test]
fn the_crash_of_a_child_fails_the_node_unless_the_program_judges_it() {
    let program = shell("/opt/subject fault; echo $?").mount(built("subject"), "/opt/subject");
    let Failure { signature, explanation, .. } = failure_of(program.clone());
    assert_eq!(signature, "program:subject:SIGSEGV");
    assert!(
        explanation.contains("process 101 received SIGSEGV") && explanation.contains("write_through"),
        "{explanation}"
    );
    assert_eq!(lines(&program.allow_panics()), ["139"]);
}

#[test]
fn shared_memory_outlives_a_kill_but_not_a_loss_of_power() {
    let run = printed(1, |sim| {
        let node = serve(sim, shell("ipcrm -m 0 && echo found || echo none; ipcmk -M 1 >/dev/null; sleep 1000"));
        for fault in [Fault::Crash, Fault::Kill] {
            sim.run_for(SECOND);
            drop(sim.inject(fault(vec![node])));
        }
        sim.run_for(SECOND);
    });
    assert_eq!(run.value, ["none", "none", "found"]);
}

#[test]
fn the_addresses_of_a_program_depend_on_the_seed_and_the_boot() {
    let stacks = |seed| {
        let run = printed(seed, |sim| {
            let node = serve(sim, shell("grep -F '[stack]' /proc/self/maps; sleep 100"));
            sim.run_for(SECOND);
            sim.crash(node);
            sim.boot(node);
            sim.run_for(SECOND);
        });
        run.value
    };
    assert_eq!(stacks(1), stacks(1));
    assert_eq!(BTreeSet::from_iter([stacks(1), stacks(2)].concat()).len(), 4);
}
