//! The CPU time of the same tokio services as programs of the simulator, with counted atomics, and on turmoil.
//!
//! `cargo run --release -p seedbed-bench --bin programs` builds both sides of `../services`. The latency is 1 ms, which
//! is also turmoil's tick. Each number is the median of five runs, with other seeds, and includes the start.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use seedbed::net::LinkConfig;
use seedbed::{Latency, Simulation, Time};
use seedbed_programs::program::{Executable, Program};

const SERVICES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../services");
const REQUESTS: u32 = 50_000;

fn main() {
    let ours = Executable::cargo(SERVICES, "on-tokio").prepare().unwrap_or_else(|error| panic!("{error}"));
    let theirs = build_on_turmoil(&ours);
    let pair = |server: &str, client: &str| vec![server.to_owned(), format!("{client} 10.0.0.1 {REQUESTS}")];
    let ring = (0..30).map(|node| format!("heartbeat 10.0.0.{} 600", 1 + (node + 1) % 30)).collect();
    let cases = [
        ("TCP round trip, µs", pair("echo", "ping"), REQUESTS),
        ("HTTP request, µs", pair("http", "get"), REQUESTS),
        ("30 idle nodes, 60 s, ms", ring, 1000),
    ];
    println!("{:<24} {:>9} {:>9} {:>7} {:>11} {:>7}", "", "turmoil", "Seedbed", "ratio", "2 workers", "ratio");
    for (name, services, divisor) in cases {
        let times = [0, 1, 2, 3, 4].map(|seed| {
            let turmoil = cpu_micros(|| assert!(Command::new(&theirs).args(&services).status().unwrap().success()));
            let [one, two] = [0, 2].map(|workers| cpu_micros(|| simulate(&ours, workers, &services, seed)));
            [turmoil, one, two]
        });
        let [turmoil, one, two] = [0, 1, 2].map(|side| {
            let mut times = times.map(|run| run[side]);
            times.sort_unstable();
            times[2] as f64 / f64::from(divisor)
        });
        println!("{name:<24} {turmoil:>9.1} {one:>9.1} {:>7.2} {two:>11.1} {:>7.2}", turmoil / one, turmoil / two);
    }
}

/// Builds the other side beside ours, as its users would: without our flags.
fn build_on_turmoil(ours: &Path) -> PathBuf {
    let target = ours.ancestors().nth(3).unwrap();
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--quiet", "--bin", "on-turmoil", "--features", "turmoil", "--target-dir"]).arg(target);
    assert!(cargo.current_dir(SERVICES).env("CARGO_ENCODED_RUSTFLAGS", "").status().unwrap().success());
    target.join("debug/on-turmoil")
}

/// The user and system time of this process and its children.
fn cpu_micros(work: impl FnOnce()) -> i64 {
    let spent = || {
        let usages = [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN].map(|who| getrusage(who).unwrap());
        usages.iter().map(|usage| (usage.user_time() + usage.system_time()).num_microseconds()).sum::<i64>()
    };
    let before = spent();
    work();
    spent() - before
}

/// Runs a node for each service, until those with arguments have ended well.
fn simulate(executable: &Path, workers: u32, services: &[String], seed: u64) {
    let network =
        LinkConfig { latency: Latency::Constant(Time::new(Duration::from_millis(1))), ..LinkConfig::default() };
    let run = Simulation::builder().seed(seed).network(network).build().unwrap().run(|sim| {
        let start = |(index, service): (usize, &String)| {
            let program = Program::new(executable).arg(workers).arg(service);
            let job = sim.client(&format!("node-{index}"), async { program.spawn().wait().await });
            service.contains(' ').then_some(job)
        };
        let clients: Vec<_> = services.iter().enumerate().filter_map(start).collect();
        clients.into_iter().all(|job| sim.wait(job, Duration::from_secs(3600)).is_ok_and(|code| code == 0))
    });
    let run = run.unwrap();
    assert!(run.value, "{:?}", run.failures);
}
