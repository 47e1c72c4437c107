//! A run of programs has one digest, whatever process makes it and whatever else the host does.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, fs, hint, iter, thread};

use e2e::{example, run};
use seedbed::scenario::Draft;
use serde_json::json;

use super::{Lab, key};
use crate::{files, root};

/// The digest of each seed, followed by the signature if its run has failed.
type Digests = BTreeMap<u64, String>;

/// Makes the runs of these seeds in one process, in this order. `shell` is the beginning of the shell line for it.
fn digests(shell: &str, scenario: &Path, seeds: impl IntoIterator<Item = u64>) -> Digests {
    let program = example("digests");
    // That program has no presets.
    let whole = tempfile::NamedTempFile::new().unwrap();
    fs::write(&whole, Draft::load(&root().join(scenario), seedbed_tools::presets()).source().text()).unwrap();
    let mut command = Command::new("sh");
    command.current_dir(root()).arg("-c").arg(format!(r#"{shell} "$0" "$@""#)).arg(program).arg(whole.path());
    let printed = run(command.args(seeds.into_iter().map(|seed| seed.to_string()))).expect_success().out;
    let parse = |line: &str| {
        let (seed, rest) = line.split_once(' ').unwrap();
        (seed.parse().unwrap(), rest.trim().to_owned())
    };
    printed.lines().map(parse).collect()
}

/// Does some work while four threads compete with it for the processors.
fn under_load<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let is_done = AtomicBool::new(false);
    let result = thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    hint::spin_loop();
                }
            });
        }
        // The work has a thread of its own, so that the loops end after a panic too.
        let result = scope.spawn(work).join();
        is_done.store(true, Ordering::Relaxed);
        result
    });
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[test]
#[ignore = "needs Redis, SQLite and Go: .ci/run programs_digests"]
fn digests_are_the_same_in_any_order_and_layout() {
    let mut swarms = ["scenarios/apps", "scenarios/servers"].map(|it| files(&root().join(it), "toml")).concat();
    swarms.retain(|file| file.ends_with("swarm.toml"));
    // This one needs conda-forge's .NET, and its own step compares its runs.
    swarms.retain(|file| !file.ends_with("aspnet/swarm.toml"));
    assert!(swarms.len() > 5, "{swarms:?}");
    for swarm in swarms {
        // Three processes, each with its order and its addresses: random ones, fixed ones, and those from the bottom
        // up.
        let random = digests("exec", &swarm, 0..200);
        let fixed = digests("exec setarch -R", &swarm, (0..200).rev());
        let odd_first = (1..200).step_by(2).chain((0..200).step_by(2));
        let bottom_up = digests("ulimit -s unlimited && exec", &swarm, odd_first);
        assert_eq!(random.len(), 200);
        assert_eq!(random, fixed, "{}", swarm.display());
        assert_eq!(random, bottom_up, "{}", swarm.display());
    }
}

/// Three sweeps run at once, each with a worker for every processor, so that they overload the host. `PRESETS` in the
/// environment selects some of the presets.
#[test]
#[ignore = "needs six servers: .ci/run programs_snapshots"]
fn snapshots_change_no_run_of_a_preset() {
    // The slowest come first, so that the sweeps end at about the same time.
    let all = "zookeeper postgres-standby postgres nats etcd mariadb redis-cluster redis-sentinel redis";
    let names = env::var("PRESETS").unwrap_or_else(|_| all.to_owned());
    let remaining = Mutex::new(names.split(' '));
    let next_preset = || remaining.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| iter::from_fn(next_preset).for_each(assert_same_from_snapshots));
        }
    });
}

fn assert_same_from_snapshots(name: &str) {
    let lab = Lab::in_scratch();
    let mut preset = lab.scenario(name);
    *key(&mut preset, "run.seeds_per_setup") = 10.into();
    // The second side of `--verify` takes no snapshots. A preset may find a bug of its server, which does no harm.
    let swept = lab.sweep(&preset, "--seeds 20 --verify");
    let summary = swept.last();
    println!("{name}: {} runs, {} not deterministic", summary["runs"], summary["nondeterministic"]);
    swept.expect_json(json!({ "runs": 20, "nondeterministic": 0, "harness_failures": 0 }));
}

#[test]
#[ignore = "needs NATS: .ci/run programs_overload"]
fn overload_changes_no_run() {
    let scenario = Path::new("scenarios/servers/nats/start.toml");
    let idle = digests("exec", scenario, 0..100);
    let busy: Digests = under_load(|| {
        let start =
            |part: u64| thread::spawn(move || digests("exec timeout 1h", scenario, 250 * part..250 * (part + 1)));
        let processes: Vec<_> = (0..4).map(start).collect();
        processes.into_iter().flat_map(|process| process.join().unwrap()).collect()
    });
    assert_eq!(busy.len(), 1000);
    assert!(idle.iter().eq(busy.iter().take(100)));
    let failed: Vec<_> = busy.iter().filter(|(_, digest)| digest.contains(' ')).collect();
    assert!(failed.is_empty(), "{failed:?}");
}
