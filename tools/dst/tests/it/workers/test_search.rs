//! How `dst test` spends its seeds, which races they reach, and how it tells bugs apart.
//!
//! The ignored tests are run by `.ci/run races`.

use std::fs;

use e2e::{Exit, Project, assert_has, run};

use super::test::{empty_project, failed_run, project_at};

/// A project with these files, all of which are executable.
fn project(files: &[(&str, &str)]) -> Project {
    let project = empty_project();
    for (name, text) in files {
        project.write_executable(name, text);
    }
    project
}

/// A Rust package with this `lib.rs`.
fn package(source: &str) -> Project {
    let manifest = "package = { name = 'search', edition = '2024' }\nlib.path = 'lib.rs'\n[workspace]\n";
    project(&[("Cargo.toml", manifest), ("lib.rs", source)])
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn each_bug_of_a_test_has_its_replay_line_and_its_bundle() {
    // The keys of the hasher depend on the seed, so each assertion fails with a third of the seeds.
    let package = package(
        r#"#[test] fn draws() {
            let drawn = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 0);
            assert!(drawn % 3 != 0, "no remainder in {drawn}");
            assert!(drawn % 3 != 1, "some remainder in {drawn}");
        }"#,
    );
    let printed = package.dst("test --seeds 30 --bundles bugs --no-shrink").expect(Exit::BugFound).text();
    assert_has(&printed, &["bug 1 of 2, ", "bug 2 of 2, "]);

    for message in ["no remainder", "some remainder"] {
        let (_, after_message) = printed.split_once(message).unwrap();
        let (scenario, seed) = failed_run(after_message);
        package.dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound).mentions(&[message]);
    }

    let bundles = Vec::from_iter(printed.lines().filter_map(|line| line.strip_prefix("its bundle is ")));
    assert_ne!(bundles[0], bundles[1]);
    assert!(bundles.iter().all(|bundle| package.path(bundle).join("frozen.toml").exists()));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn seeds_go_to_the_tests_that_have_choices() {
    let package = package(
        "#[test] fn fixed() {}
        #[test] fn starts_a_thread() { std::thread::spawn(|| {}).join().unwrap() }",
    );

    // The test with a thread gets 100 seeds, and the other 3. With a time limit, each still gets at least one.
    package.dst("test").expect(Exit::Passed).mentions(&[
        "(103 runs, ",
        "nothing to vary in 1 test",
        "weak memory orderings",
    ]);
    package.dst("test --for 1us").expect(Exit::Passed).mentions(&["2 passed", "(2 runs, "]);
    package.dst("test fixed --for 1h").expect(Exit::Passed).mentions(&["(3 runs, "]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_fixed_order_of_a_single_threaded_runtime_is_noted_once() {
    let manifest = "package = { name = 'tasks', edition = '2024' }\nlib.path = 'lib.rs'
        dependencies.tokio = { version = '1', features = ['rt-multi-thread'] }\n[workspace]\n";
    let source = "#![cfg(test)] use tokio::runtime::Builder;
        fn run(mut builder: Builder) {
            builder.build().unwrap().block_on(async { tokio::spawn(async {}).await.unwrap() })
        }
        #[test] fn first() { run(Builder::new_current_thread()) }
        #[test] fn second() { run(Builder::new_current_thread()) }
        #[test] fn workers() { run(Builder::new_multi_thread()) }";
    let package = project(&[("Cargo.toml", manifest), ("lib.rs", source)]);
    // This workspace depends on tokio too, so Cargo has downloaded it.
    let printed = run(package.command("test --seeds 3").env("CARGO_NET_OFFLINE", "true")).expect(Exit::Passed).text();
    assert_has(&printed, &["3 passed", "note: 2 tests ran on a single-threaded tokio runtime", "worker_threads = 2"]);
    assert_eq!(printed.matches("fixed order").count(), 1);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_rust_thread_is_preempted_between_an_atomic_and_a_plain_store() {
    let package = package(
        r#"use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
        static IS_READY: AtomicBool = AtomicBool::new(false);
        static mut VALUE: u8 = 0;
        #[test] fn publishes() {
            std::thread::spawn(|| { IS_READY.store(true, SeqCst); unsafe { VALUE = 1 } });
            while !IS_READY.load(SeqCst) { std::thread::sleep(std::time::Duration::from_micros(50)) }
            assert!(unsafe { VALUE } == 1, "published too early");
        }"#,
    );
    package.dst("test").expect(Exit::BugFound).mentions(&["published too early"]);
}

#[test]
fn a_script_sees_the_installation_of_its_interpreter() {
    // The interpreter is outside both the project and the directories of the system.
    let installation = project(&[]);
    let interpreter = installation.path("shell");
    fs::copy("/bin/sh", &interpreter).unwrap();
    let project = project(&[("check", &format!("#!{}\necho checked\n", interpreter.display()))]);
    project.dst("test --seeds 2 -- ./check").expect(Exit::Passed).mentions(&["checked\n"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_seed_that_shares_a_long_start_replays_on_its_own() {
    // The script first does much work that is the same for all seeds, so that they share it through `seeds_per_setup`.
    // It then fails with half of the seeds.
    let start = "n=0; while [ $n -lt 1500 ]; do n=$((n + 1)); echo $n; done >numbers\n";
    let flaky = format!("{start}byte=$(od -An -N1 -tu1 /dev/urandom); echo drew $byte; [ $byte -lt 128 ]");
    let project = project(&[("flaky", &flaky)]);
    let printed = project.dst("test --seeds 20 -- sh flaky").expect(Exit::BugFound).text();
    let (scenario, seed) = failed_run(&printed);
    assert_has(&project.read(scenario), &["seeds_per_setup"]);

    let drawn = printed.lines().find(|line| line.starts_with("drew ")).unwrap();
    project.dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound).mentions(&[drawn]);
}

#[test]
#[ignore = "takes minutes: .ci/run races"]
fn nine_tenths_of_the_races_of_the_benchmark_are_found_and_no_correction_is_blamed() {
    let benchmark = project_at(concat!(env!("CARGO_MANIFEST_DIR"), "/../bench/races"));
    let printed = benchmark.dst("test buggy --seeds 200").expect(Exit::BugFound).text();
    assert!(printed.contains("running 24 tests"), "{printed}");
    assert!(printed.matches(" ... FAILED").count() >= 22, "{printed}");
    benchmark.dst("test fixed --strict").expect(Exit::Passed).mentions(&["24 passed"]);
}

#[test]
#[ignore = "needs Python: .ci/run races"]
fn python_switches_threads_between_bytecodes() {
    // Two threads buy one seat. No system call separates the check from the update. Each thread first computes for a
    // while, so that the race is not among the first bytecodes at which it could be preempted.
    let script = "
import contextlib, sys, threading
lock = threading.Lock() if sys.argv[1] == 'locked' else contextlib.nullcontext()
free, sold, barrier = {'seat': True}, [], threading.Barrier(2)
def buy():
    sum(n * n for n in range(5000))  # This uses up the first hits of the breakpoints.
    barrier.wait()
    with lock:
        if free['seat']:
            sold.append(str(len(sold)))
            free['seat'] = False
threads = [threading.Thread(target=buy) for _ in range(2)]
for thread in threads: thread.start()
for thread in threads: thread.join()
assert len(sold) == 1, 'sold twice'";
    let project = project(&[("seats.py", script)]);
    let printed = project.dst("test --seeds 200 -- /usr/bin/python3 seats.py unlocked").expect(Exit::BugFound).text();
    let (scenario, seed) = failed_run(&printed);
    project.dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound).mentions(&["AssertionError: sold twice"]);
    project.dst("test --strict -- /usr/bin/python3 seats.py locked").expect(Exit::Passed);
}

#[test]
#[ignore = "needs Ruby: .ci/run races"]
fn ruby_switches_threads_between_bytecodes() {
    let script = "cache, made = {}, []
        2.times.map { Thread.new { cache[:db] ||= 'db'.upcase.tap { |client| made << client } } }.each(&:join)
        raise 'made twice' if made.size != 1";
    let project = project(&[("cache.rb", script)]);
    let ended = project.dst("test --seeds 300 --strict -- ruby --disable-gems cache.rb").expect(Exit::BugFound);
    ended.mentions(&["made twice (RuntimeError)"]);
}

#[test]
#[ignore = "needs Java: .ci/run races"]
fn a_pass_in_java_says_what_it_does_not_cover() {
    project(&[]).dst("test --seeds 1 -- java -version").expect(Exit::Passed).mentions(&["a just-in-time compiler"]);
}
