//! What crashes, kills and other programs see of shared mappings. `linux.rs` compares their calls with the host's.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use seedbed::NodeId;
use seedbed::fault::Fault;
use seedbed::fs::{self, FileSystem, Loss};

use super::*;

/// The first byte of each page, in all outcomes of a power loss after `stores THEN`. The durable file was a page of 0.
fn outcomes(then: &str) -> Vec<Vec<u8>> {
    let program = subject(&format!("stores {then}"));
    let run = seedbed::simulate(1, |sim| {
        let node = serve(sim, program);
        sim.run_for(SECOND);
        let states = fs::crash_states(node, 100).unwrap();
        let firsts = |state: &fs::CrashState| state.read("stores").unwrap().iter().step_by(4096).copied().collect();
        states.iter().map(firsts).collect::<BTreeSet<Vec<u8>>>()
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    Vec::from_iter(run.value)
}

#[test]
fn a_dirty_page_may_reach_the_disk_or_not_until_it_is_synced() {
    let any = [&[0][..], &[0, 0], &[0, 1], &[1], &[1, 0], &[1, 1]];
    for then in ["nothing", "munmap", "msync-async", "msync-reader"] {
        assert_eq!(outcomes(then), any, "{then}");
    }
    assert_eq!([outcomes("fsync"), outcomes("msync")], [[[1, 1]]; 2]);
    assert_eq!(outcomes("msync-second"), [[0, 1], [1, 1]], "only the range, and the length");
    let firsts = BTreeSet::from_iter(outcomes("overwrite").iter().map(|pages| pages[0]));
    assert_eq!(Vec::from_iter(firsts), [0, 1, 2]);
}

#[test]
fn a_kill_keeps_stores_and_a_crash_keeps_some() {
    let program = subject("stores nothing");
    let after = |seed, fault: fn(Vec<NodeId>) -> Fault<Vec<NodeId>>| {
        let run = printed(seed, |sim| {
            let node = serve(sim, program.clone());
            sim.run_for(SECOND);
            drop(sim.inject(fault(vec![node])));
            sim.run_for(SECOND);
        });
        assert_eq!(run.failures, []);
        (run.value.concat(), run.digest)
    };
    let crashed: Vec<_> = (0..12).map(|seed| after(seed, Fault::Crash)).collect();
    assert!(
        ["[0", "[1, 1]"].iter().all(|start| crashed.iter().any(|(left, _)| left.starts_with(start))),
        "{crashed:?}"
    );
    assert_eq!(after(0, Fault::Crash), crashed[0]);
    assert!((0..4).all(|seed| after(seed, Fault::Kill).0 == "[1, 1]"));
}

#[test]
fn the_end_of_a_program_keeps_its_last_store_and_says_why_it_came() {
    let rows = [
        ("exit", "exit-0", "exited", 1),
        ("fault", "SIGSEGV", "received SIGSEGV", 2),
        ("load-beyond", "SIGBUS", "is byte 8192 of stores, beyond the end of the file\n    at programs/src/", 1),
        ("store-beyond", "SIGBUS", "is byte 8197 of stores, beyond the end of the file\n    at programs/src/", 1),
        ("fill", "SIGBUS", "of stores, where its last store failed: No space left on device", 1),
    ];
    for (then, how, text, stored) in rows {
        let program = subject(&format!("stores {then}"));
        let disks = fs::DiskConfig { capacity: seedbed::Capacity::from_bytes(1 << 20), ..Default::default() };
        let run = Simulation::builder().disks(disks).build().unwrap().run(|sim| {
            let node = serve(sim, program);
            sim.run_for(SECOND);
            fs::crash_state(node, Loss::Nothing).read("stores").unwrap()[4096]
        });
        let Simulated { failures, value, .. } = run.unwrap();
        assert_eq!((&failures[0].signature, value), (&format!("program:subject:{how}"), stored), "{then}");
        assert!(failures[0].explanation.contains(text), "{}", failures[0].explanation);
    }
}

#[test]
fn on_a_full_disk_a_store_to_a_written_page_may_fail() {
    let models_that_fail = |then: &str| {
        let program = subject(&format!("stores {then}"));
        let fails = |model, seed| {
            let disks =
                fs::DiskConfig { model, capacity: seedbed::Capacity::from_bytes(32 << 10), ..Default::default() };
            let run = Simulation::builder().seed(seed).disks(disks).build().unwrap().run(|sim| {
                serve(sim, program.clone());
                sim.run_for(SECOND);
            });
            run.unwrap().failures.iter().any(|failure| failure.signature == "program:subject:SIGBUS")
        };
        Vec::from_iter(FileSystem::ALL.into_iter().filter(|&model| (0..8).any(|seed| fails(model, seed))))
    };
    assert_eq!(models_that_fail("full"), [FileSystem::Posix, FileSystem::Btrfs]);
    assert_eq!(models_that_fail("full-near-hole"), FileSystem::ALL);
}

/// Which of two programs gets which line. With `&` the answer comes later, at an empty line.
const DIALOGUE: [(usize, &str); 17] = [
    (0, "add"),
    (1, "add"),
    (0, "add"),
    (0, "wait &"),
    (1, "wake"),
    (0, ""),
    (0, "share"),
    (0, "test"),
    (1, "test"),
    (1, "try"),
    (0, "close"),
    (1, "try"),
    (0, "test"),
    (0, "lock &"),
    (1, "end"),
    (0, ""),
    (0, "end"),
];

#[test]
fn two_programs_share_pages_futexes_and_record_locks_as_on_linux() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(built("subject"));
    command.arg("neighbour").current_dir(&directory).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut children = [0, 1].map(|_| command.spawn().unwrap());
    let mut real = Vec::new();
    let mut outputs = children.each_mut().map(|child| BufReader::new(child.stdout.take().unwrap()).lines());
    for (who, line) in DIALOGUE {
        if let Some(word) = line.split_whitespace().next() {
            writeln!(children[who].stdin.as_ref().unwrap(), "{word}").unwrap();
        }
        real.extend((!line.ends_with('&')).then(|| outputs[who].next().unwrap().unwrap()));
    }
    assert!(children.iter_mut().all(|child| child.wait().unwrap().success()));

    let program = subject("neighbour");
    let dialogue = |program: Program| async {
        let mut children = [program.clone().spawn(), program.spawn()];
        let mut heard = Vec::new();
        for (who, line) in DIALOGUE {
            line.split_whitespace().take(1).for_each(|word| children[who].write_line(word));
            match line.ends_with('&') {
                true => seedbed::time::sleep(SECOND).await,
                false => heard.extend(children[who].next_line().await),
            }
        }
        heard
    };
    let run = seedbed::simulate(1, |sim| sim.wait(sim.client("a", dialogue(program)), 60 * SECOND).unwrap_or_default())
        .unwrap();
    assert_eq!((run.failures, run.value), (vec![], real));
}
