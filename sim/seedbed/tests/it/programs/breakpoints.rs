//! Races and spin loops in executables that were not built for the simulator.

use std::process::Command;
use std::sync::mpsc;

use seedbed::trace::{Payload, Record};

use super::runtimes::{SOURCES, go_subjects};
use super::*;

/// What the subjects print if no update was lost.
const RIGHT: &str = "20";

/// Builds the subject in C: dynamic and position-independent, and static, stripped and with fixed addresses.
fn c_subjects(test: &str) -> [Program; 2] {
    [("dynamic", "-g"), ("static", "-static -no-pie -s")].map(|(name, flags)| {
        let path = format!("{}/threads-{test}-{name}", env!("CARGO_TARGET_TMPDIR"));
        let source = format!("{SOURCES}/probes/threads.c");
        let status = Command::new("cc").args(["-O1", "-pthread", &source, "-o", &path]).args(flags.split(' ')).status();
        assert!(status.unwrap().success());
        Program::new(path)
    })
}

/// Runs a program with this share of breakpoints, and returns its output and the records of some kinds.
fn run_with(program: &Program, seed: u64, share: f64, kinds: &[Kind]) -> (Simulated<Vec<String>>, Vec<Record>) {
    let (sender, records) = mpsc::channel();
    let recorder = Recorder::new(Box::new(move |record| sender.send(record).unwrap())).only(kinds.iter().copied());
    let policy = [Policy::Random, Policy::Pct][seed as usize % 2];
    let simulation = Simulation::builder().seed(seed).policy(policy).breakpoints(share).recorder(recorder).build();
    let run = simulation.unwrap().run(|sim| sim.wait(sim.client("a", output(program.clone())), 60 * SECOND).unwrap().0);
    let run = run.unwrap();
    assert_eq!(run.failures, [], "seed {seed}");
    (run, records.try_iter().collect())
}

fn fails(program: &Program, seed: u64, share: f64) -> bool {
    run_with(program, seed, share, &[]).0.value != [RIGHT]
}

/// The seeds of a sample with which a program prints a wrong result.
fn failing_seeds(program: &Program, share: f64) -> Vec<u64> {
    seeds::sample(4, 100).filter(|seed| fails(program, *seed, share)).collect()
}

/// A seed with which a program prints a wrong result, if it has all breakpoints.
fn failing_seed(program: &Program) -> u64 {
    seeds::find("an update is lost", 40, |seed| fails(program, seed, 1.0).then_some(seed))
}

/// Checks that a program prints the right result, and has the same digest whenever the host's timer interrupts it.
fn ends_and_repeats(program: &Program, share: f64) {
    for seed in seeds::sample(1, 4) {
        let [first, second] = [(); 2].map(|()| run_with(program, seed, share, &[]).0);
        assert_eq!((first.value, first.digest), (vec![RIGHT.to_owned()], second.digest), "{program:?}, seed {seed}");
    }
}

#[test]
fn only_breakpoints_find_a_race_between_two_critical_sections() {
    for subject in c_subjects("races") {
        for args in [&["mutex"][..], &["exchange"], &["exchange", "in a child"]] {
            let program = subject.clone().args(args);
            // The preloaded library makes the mutexes of a dynamically linked program preemption points.
            if args[0] != "mutex" {
                assert_eq!(failing_seeds(&program, 0.0), [0; 0], "{program:?}");
            }
            failing_seed(&program);
            if seeds::is_search() {
                let [few, all] = [0.02, 1.0].map(|share| failing_seeds(&program, share).len());
                assert!(few < all, "{program:?}: {few} and {all} seeds fail");
            }
        }
        assert_eq!(failing_seeds(&subject.arg("correct"), 1.0), [0; 0]);
    }
}

#[test]
fn a_preemption_in_a_library_is_told_by_the_line_of_its_caller_and_changes_no_digest() {
    let [subject, _] = c_subjects("told");
    let program = subject.arg("mutex");
    let seed = failing_seed(&program);
    let (traced, records) = run_with(&program, seed, 1.0, &[Kind::Preempt]);
    let is_in_mutex = |text: &str| text.contains("threads.c:") && text.contains("pthread_mutex_");
    assert!(records.iter().any(|record| is_in_mutex(&record.text)), "{records:#?}");
    assert_eq!(traced.digest, run_with(&program, seed, 1.0, &[]).0.digest);
}

#[test]
fn a_fault_under_a_breakpoint_has_the_address_of_the_instruction() {
    for subject in c_subjects("fault") {
        assert_eq!(run_with(&subject.arg("fault"), 0, 1.0, &[]).0.value, ["at the instruction", RIGHT]);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_loop_on_plain_loads_is_preempted_at_the_same_point_in_each_run() {
    for subject in c_subjects("spins") {
        for args in [&["spin"][..], &["spin", "in a child"], &["generated"]] {
            ends_and_repeats(&subject.clone().args(args), 0.0);
        }
    }
}

#[test]
fn a_computation_whose_registers_repeat_is_not_preempted() {
    let [subject, _] = c_subjects("computes");
    ends_and_repeats(&subject.arg("computes"), 0.0);
}

#[test]
fn breakpoints_neither_slow_a_computation_down_nor_corrupt_a_table() {
    let [subject, _] = c_subjects("harmless");
    for name in ["stores", "table"] {
        assert_eq!(run_with(&subject.clone().arg(name), 0, 1.0, &[]).0.value, [RIGHT], "{name}");
    }
}

/// The text of a frame at the line of the Go subject that has this comment.
fn go_frame(comment: &str, function: &str) -> String {
    let source = std::fs::read_to_string(format!("{SOURCES}/go/main.go")).unwrap();
    let line = 1 + source.lines().position(|line| line.contains(comment)).unwrap();
    format!("at subject/main.go:{line} in {function}")
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn go_races_are_found_and_told_by_their_lines_in_stripped_files_too() {
    for subject in go_subjects("races") {
        let program = subject.clone().arg("races");
        let seeds = Vec::from_iter((0..40).filter(|seed| fails(&program, *seed, 1.0)));
        let records = seeds.iter().flat_map(|seed| run_with(&program, *seed, 1.0, &[Kind::Preempt]).1);
        let texts = Vec::from_iter(records.map(|record| record.text));
        let frame = go_frame("A preemption here", "main.races.func1");
        let is_the_race = |text: &String| text.starts_with("goroutine ") && text.contains(&frame);
        assert!(texts.iter().any(is_the_race), "{program:?}: {seeds:?}: {texts:#?}");
        ends_and_repeats(&subject.arg("spins"), 0.0);
    }
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn go_records_its_goroutines_when_it_exits_with_an_error() {
    for subject in go_subjects("goroutines") {
        let (_, records) = run_with(&subject.clone().arg("gives-up"), 0, 0.0, &[Kind::Log]);
        let groups = records.into_iter().filter_map(|record| match record.payload {
            Payload::Goroutines(group) => Some((group.title(), group.frames[0].clone())),
            _ => None,
        });
        let expected = [
            ("goroutine 1 [running] in os.Exit".to_owned(), go_frame("It exits here", "main.givesUp")),
            (
                "2 goroutines [waiting] in sync.(*Mutex).Lock".to_owned(),
                go_frame("They wait here", "main.givesUp.func1"),
            ),
        ];
        assert_eq!(Vec::from_iter(groups), expected, "{subject:?}");
    }
}
