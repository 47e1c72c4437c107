//! The simulated Linux, where no real one can be compared: its clocks under faults, its files, its trace.

use seedbed::Offset;
use seedbed::fault::Fault;

use super::*;

#[test]
fn a_wait_for_a_time_of_the_wall_clock_follows_a_step_and_a_sleep_does_not() {
    for (seconds, expected) in [(-3, "[5.0, 5.0, 5.0, 2.0]"), (3, "[1.0, 1.0, 1.0, 2.0]")] {
        let program = subject("deadlines");
        let run = seedbed::simulate(1, |sim| {
            let job = sim.client("a", output(program));
            sim.run_for(SECOND);
            let offset = Offset::from_nanos(seconds * 1_000_000_000);
            let _fault = sim.inject(Fault::Clock { nodes: vec![job.node()], offset, drift_ppm: 0 });
            sim.wait(job, 100 * SECOND).unwrap().0
        });
        assert_eq!(run.unwrap().value, [expected]);
    }
}

/// Without a sleep between its polls, ten seconds would take millions of events.
#[test]
fn a_thread_that_polls_lets_time_pass_at_small_cost() {
    for how in ["channel", "clock", "poll", "read"] {
        let run = run(&subject("poll").arg(how).livelock_after(SECOND * 20), 1, Policy::Random);
        let millis: u64 = run.value.0[0].parse().unwrap();
        assert!((10_000..10_010).contains(&millis) && run.events < 250_000, "{how}: {millis} ms, {}", run.events);
    }
}

/// Its registers and its stack are the same in each round, as those of an interpreter are.
#[test]
fn a_thread_that_counts_in_its_heap_is_not_taken_for_one_that_polls() {
    let millis: u64 = run(&subject("poll counts"), 1, Policy::Random).value.0[0].parse().unwrap();
    assert!(millis < 300, "200,000 readings of the clock have taken {millis} ms");
}

#[test]
fn an_expiration_of_a_timerfd_outlasts_a_step_back() {
    let program = subject("expired");
    let run = seedbed::simulate(1, |sim| {
        let job = sim.client("a", output(program));
        sim.run_for(2 * SECOND);
        let offset = Offset::from_nanos(-100_000_000_000);
        let _fault = sim.inject(Fault::Clock { nodes: vec![job.node()], offset, drift_ppm: 0 });
        sim.wait(job, 10 * SECOND).unwrap().0
    });
    assert_eq!(run.unwrap().value, ["8"]);
}

#[test]
fn the_file_of_a_unix_socket_outlives_its_process() {
    for fault in [Fault::Kill, Fault::Crash] {
        let program = subject("socket-file");
        let run = printed(1, |sim| {
            let node = serve(sim, program);
            sim.run_for(SECOND);
            drop(sim.inject(fault(vec![node])));
            sim.run_for(SECOND);
        });
        // EADDRINUSE and ENXIO.
        assert_eq!(run.value, ["false [None, Some(6)]", "true [Some(98), Some(6)]"]);
    }
}

#[test]
fn a_node_has_the_files_that_runtimes_read_and_the_date_of_its_run() {
    let directory = tempfile::tempdir().unwrap();
    let settings = std::fs::File::create(directory.path().join("settings")).unwrap();
    settings.set_modified(std::time::UNIX_EPOCH + 1234 * SECOND).unwrap();
    let program = subject("furniture").cpus(3).mount(directory.path(), "/app");
    let simulation = Simulation::builder().date("2030-01-01".parse().unwrap()).build().unwrap();
    let lines = simulation.run(|sim| sim.wait(sim.client("a", output(program)), SECOND).unwrap().0).unwrap().value;
    assert!(lines[0].starts_with("nobody:"), "{lines:?}");
    assert_eq!(lines[1..], ["a", "0-2", "subject", r#"Some("Threads:\t1")"#, "Ok(())", "1893456000", "Ok(1234)"]);
}

#[test]
fn a_mount_that_does_not_exist_is_no_failure_of_the_program() {
    let program = subject("furniture").mount("/no/such/directory", "/app");
    let run = seedbed::simulate(1, |sim| sim.wait(sim.client("a", output(program)), SECOND).is_ok());
    assert!(run.unwrap_err().to_string().contains("cannot mount `/no/such/directory`"));
}

/// Runs a program to its end, and returns its system calls as the trace shows them.
fn calls_of(program: Program, seed: u64) -> Simulated<Vec<String>> {
    let (sink, records) = std::sync::mpsc::channel();
    let recorder = Recorder::new(Box::new(move |record| sink.send(record.text).unwrap())).only([Kind::Syscall]);
    let simulation = Simulation::builder().seed(seed).recorder(recorder).build().unwrap();
    let run = simulation.run(move |sim| {
        _ = sim.wait(sim.client("a", output(program)), 60 * SECOND);
        records.try_iter().collect()
    });
    run.unwrap()
}

#[test]
fn an_unsimulated_call_gets_an_errno_and_the_trace_reads_like_strace() {
    assert_eq!(run(&subject("declined"), 1, Policy::Random).value.0[0], "[-38, -38, -95, -97, -38]");
    let calls = calls_of(subject("declined"), 1).value;
    for expected in [
        r#"thread 100 openat(AT_FDCWD, "conf/missing", O_RDONLY|O_CLOEXEC, 000) = -1 ENOENT (No such file or directory)"#,
        r#"thread 100 write(1, "Err(NotFound)\n", 14) = 14"#,
    ] {
        assert!(calls.iter().any(|call| call == expected), "{expected} is not in {calls:#?}");
    }
    let declined = calls.iter().find(|call| call.starts_with("thread 100 io_setup(")).unwrap();
    assert!(declined.ends_with(") = -1 ENOSYS (Invalid system call number)"), "{declined}");
}

/// A program may die of its own calls, but the simulator must not panic, neither in a call nor when it shows one.
fn fuzz(seeds: std::ops::Range<u64>) {
    const CALLS: usize = 3000;
    let mut survivors = 0;
    for seed in seeds.clone() {
        let run = calls_of(subject("fuzz").args([seed, CALLS as u64]), seed);
        for failure in &run.failures {
            let is_own = ["program:subject:SIG", "program:subject:stack", "boundary:", "deadlock:"];
            assert!(is_own.iter().any(|it| failure.signature.starts_with(it)), "seed {seed}: {failure:?}");
        }
        survivors += usize::from(run.value.len() > 3 * CALLS);
    }
    assert!(2 * survivors > seeds.count(), "only {survivors} programs have made all of their calls");
}

#[test]
fn random_arguments_never_panic_the_simulator() {
    fuzz(seeds::sample(3, 100));
}

#[test]
#[ignore = "takes minutes: .ci/run differential"]
fn millions_of_random_calls_never_panic_the_simulator() {
    fuzz(0..1000);
}
