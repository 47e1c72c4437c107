//! Runs that continue from a snapshot have the results of runs from their start, whatever happens to the snapshot.

use std::collections::BTreeSet;
use std::time::Duration;
use std::{fs, thread};

use e2e::{Ended, Exit, Project};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use super::{Running, children, is_alive, misbehaving, start, with_enough_time};

const SOURCE: &str = include_str!("store.c");

const SCENARIO: &str = r#"
[system]
name = "programs"
roles.server = { command = "STORE", args = ["MODE"], ready.port = 80 }

[system.roles.client]
count = { draw = [2, 5] }
connect.port = 80
operations.put = { send = "{key} {value}\n", ok = "ok;" }
operations.get = { send = "{key}\n", ok = ";" }

[disk]
model = "ext4"

[run]
max_down = "all"
"#;

const SHARED: &str = "seeds_per_setup = 8\n";
const CRASH: &str =
    "main = '500ms'\n[[fault]]\nat = { draw = ['100ms', '300ms'] }\nfor = '10ms'\ndo.crash = 'server'\n";

/// A project with `store.toml`. `rest` continues its table `[run]`.
fn store(mode: &str, rest: &str) -> Project {
    let project = misbehaving();
    project.write("store.c", SOURCE);
    project.shell("cc store.c -o store");
    let scenario = SCENARIO.replace("STORE", project.path("store").to_str().unwrap()).replace("MODE", mode);
    project.write("store.toml", scenario + rest);
    project
}

/// The processes below a command, by generation: its workers, their snapshots, and the children of those.
fn generations(command: &Running) -> [BTreeSet<i32>; 3] {
    let below = |parents: &BTreeSet<i32>| parents.iter().flat_map(|parent| children(*parent)).collect();
    let workers = children(command.pid().as_raw());
    let snapshots = below(&workers);
    let continuations = below(&snapshots);
    [workers, snapshots, continuations]
}

/// Shows the processes of a command to `look` until it has ended, and then requires that none is left.
fn watch(mut command: Running, mut look: impl FnMut(&Running, &[BTreeSet<i32>; 3])) -> Ended {
    while is_alive(command.pid().as_raw()) {
        let all = generations(&command);
        look(&command, &all);
        command.workers.extend(all.into_iter().flatten());
        thread::sleep(Duration::from_millis(2));
    }
    command.end()
}

/// Runs a command, and returns how many processes of each generation were seen.
fn count_processes(project: &Project, line: &str) -> (Ended, [usize; 3]) {
    let mut seen: [BTreeSet<i32>; 3] = Default::default();
    let ended = watch(start(project, line), |_, all| seen.iter_mut().zip(all).for_each(|(seen, now)| seen.extend(now)));
    (ended, seen.map(|generation| generation.len()))
}

/// The output of a command in this process, which takes no snapshots.
fn without_snapshots(project: &Project, line: &str) -> String {
    let path = project.path("store.toml");
    crate::dst::dst(&line.replace("store.toml", path.to_str().unwrap())).out
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn seeds_that_share_a_setup_boot_once_and_equal_their_runs_from_the_start() {
    let project = store("sync", &format!("{SHARED}[swarm]\ndisk_errors = false\nfull_disks = false\n"));
    let (ended, [_, snapshots, continuations]) = count_processes(&project, "sweep . --seeds 16 --jobs 1 --verify");
    ended.expect(Exit::Passed);
    assert!((2..=4).contains(&snapshots) && continuations > 0, "{snapshots} {continuations}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn seeds_that_draw_their_own_choices_share_a_setup_and_equal_their_runs_from_the_start() {
    let project = misbehaving();
    let system = crate::dst::per_run::scenario("'settings.color', 'roles.client.value_bytes'");
    let system = system.replace("value_bytes = 400", "value_bytes.limits = [8, 400]");
    let scenario = format!("[run]\n{SHARED}main = '1s'\n[system]\nname = 'programs'\n{system}");
    project.write("store.toml", scenario);

    let (ended, [_, snapshots, continuations]) = count_processes(&project, "sweep . --seeds 8 --jobs 1 --verify");
    ended.expect(Exit::Passed);
    assert!((1..=2).contains(&snapshots) && continuations > 0, "{snapshots} {continuations}");
}

#[test]
fn seeds_that_share_a_setup_differ_from_the_main_phase_on() {
    let project = store("sync", &format!("{SHARED}{CRASH}"));
    let replay = |seed| {
        let lines = project.dst(&format!("replay store.toml {seed} --json --kind phase")).expect(Exit::Passed).json();
        let main = lines.iter().find(|line| line["text"] == "main").expect("a main phase")["at_ns"].clone();
        let report = lines.last().unwrap();
        ((main, report["draws"]["system.roles.client.count"].clone()), report["faults"].clone())
    };
    let [first, last, next] = [8, 15, 16].map(replay);
    assert!(first.0 == last.0 && first.1 != last.1 && last.0 != next.0, "{first:?} {last:?} {next:?}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn processes_and_memory_do_not_grow_over_many_runs_from_one_snapshot() {
    // The seeds must share their setup, so only their number is that of the sample.
    let runs = seeds::sample(60, 1000).count();
    let project = store("sync", "seeds_per_setup = 1000\nmain = '100ms'\n");
    let resident_pages = |pid: &i32| -> Option<u64> {
        fs::read_to_string(format!("/proc/{pid}/statm"))
            .ok()?
            .split(' ')
            .nth(1)?
            .parse()
            .ok()
            .filter(|pages| *pages > 0)
    };
    let mut sizes = Vec::new();
    let ended = watch(
        start(&project, &format!("sweep . --seeds {runs} --jobs 1 --json")),
        |_, [_, snapshots, continuations]| {
            assert!(snapshots.len() <= 1 && continuations.len() <= 1, "{snapshots:?} {continuations:?}");
            sizes.extend(snapshots.iter().filter(|_| !continuations.is_empty()).filter_map(resident_pages));
        },
    );
    assert_eq!(ended.summary()["runs"], runs);
    let early = sizes[sizes.len() / 10];
    let last = sizes[sizes.len() - 1];
    assert!(last <= early + 64, "the snapshot has grown from {early} to {last} pages");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_run_whose_snapshot_is_killed_is_made_from_its_start() {
    let project = store("lazy", &format!("{SHARED}{CRASH}"));
    let line = "sweep . --seeds 8 --jobs 1 --json";
    let results = |ended: Ended| (ended.summary()["counters"].clone(), ended.json().split_last().unwrap().1.to_vec());
    let expected = results(project.dst(line).expect(Exit::BugFound));
    for generation in [1, 2] {
        let mut killed = 0;
        let ended = watch(start(&project, line), |_, all| {
            killed += all[generation].iter().filter(|pid| kill(Pid::from_raw(**pid), Signal::SIGKILL).is_ok()).count();
        });
        assert!(killed > 0);
        assert_eq!(results(ended.expect(Exit::BugFound)), expected);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_limits_hold_for_the_children_of_a_snapshot() {
    // The first seed has no fault and leaves a snapshot. The second one restarts the server.
    for (mode, limit, signature) in [("hang", "--timeout TIME", "process:hang"), ("grow", "--memory 256MiB", "memory")]
    {
        let project = store(mode, &format!("{SHARED}{CRASH}enabled = {{ chance = 0.5 }}\n"));
        let has_fault = |seed: &u64| {
            without_snapshots(&project, &format!("check --plan store.toml --seed {seed}")).contains("crash")
        };
        let calm = (0..).find(|seed| seed % 8 < 7 && !has_fault(seed) && has_fault(&(seed + 1))).unwrap();
        let line = format!("sweep . --seeds {calm}..{} --jobs 1 --json {limit}", calm + 2);
        let (summary, continuations) = with_enough_time(|time| {
            let (ended, [.., continuations]) = count_processes(&project, &line.replace("TIME", time));
            (!ended.out.contains("unknown:timeout")).then(|| (ended.summary(), continuations))
        });
        assert!(continuations == 1 && summary["passed"] == 1, "{continuations} {summary}");
        assert!(summary["failures"][0]["signature"].as_str().unwrap().contains(signature), "{summary}");
    }
}

#[test]
fn no_child_outlives_a_sweep_that_is_killed() {
    let project = store(
        "sync",
        &format!("{SHARED}main = '1h'\n[[workload]]\nname = 'mixed'\nargs.think = {{ one_of = ['1h', '1ms'] }}\n"),
    );
    let ended = watch(start(&project, "sweep . --seeds 100 --jobs 2 --timeout 1h"), |sweep, [.., continuations]| {
        if !continuations.is_empty() {
            sweep.signal(Signal::SIGKILL);
        }
    });
    assert_eq!(ended.status.code(), None);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn crash_states_from_forks_equal_those_from_the_start() {
    for (mode, exit) in [("sync", Exit::Passed), ("lazy", Exit::BugFound)] {
        let project = store(mode, "main = '300ms'\n[crash_states]\nof = 'server'\ncount = 0\nenumerate = 12\n");
        let (ended, [_, forks, _]) = count_processes(&project, "sweep . --seeds 3 --jobs 1 --verify --json");
        let summary: Value = ended.expect(exit).summary();
        assert!(forks > 0 && summary["nondeterministic"] == 0, "{forks} {summary}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn searches_keep_their_workers_and_find_what_they_find_without_snapshots() {
    let project = store("lazy", CRASH);
    let seed = project.dst("sweep . --seeds 8 --json").expect(Exit::BugFound).summary()["failures"][0]["seed"].clone();
    let path = project.path("store.toml");
    let small = project.path("small.toml");
    for line in [
        format!("explain {} {seed} --likelihood --tries 2 --text --jobs 1", path.display()),
        format!("shrink {} {seed} --max-runs 20 --jobs 1 --output {}", path.display(), small.display()),
    ] {
        let (ended, [workers, _, continuations]) = count_processes(&project, &line);
        assert!(workers <= 6 && continuations > 0, "{line}: {workers} {continuations}");
        let result =
            |out: String| fs::read_to_string(&small).inspect(|_| fs::remove_file(&small).unwrap()).unwrap_or(out);
        let found = result(ended.out);
        assert!(found.len() > 200);
        // The first line and the last tables have paths from the working directory.
        let without_paths = |text: &str| text.split("\nfrom = ").next().unwrap().split_once('\n').unwrap().1.to_owned();
        assert_eq!(without_paths(&found), without_paths(&result(crate::dst::dst(&line).out)));
    }
}

/// The counters of the run of seed 0.
fn counters(project: &Project) -> Value {
    project.dst("replay store.toml 0 --json").expect(Exit::Passed).last()["counters"].clone()
}

#[test]
fn faults_beyond_the_restart_budget_are_skipped() {
    let crashes = "main = '2s'\n[[fault]]\nevery = '200ms'\nfor = '10ms'\ndo.crash = 'server'\n";
    let [free, limited] =
        ["", "restart_budget = 3\n"].map(|budget| counters(&store("sync", &format!("{budget}{crashes}"))));
    assert!(free["crash"].as_u64() > Some(3) && free["fault.refused"].is_null(), "{free}");
    assert!(limited["crash"] == 3 && limited["fault.refused"].as_u64() > Some(0), "{limited}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn clients_keep_to_their_maximum_rate() {
    let workload =
        |rate| format!("main = '6s'\n[[workload]]\nname = 'mixed'\nargs = {{ think = '5ms', max_rate = {rate} }}\n");
    let [free, limited] = [0, 20].map(|rate| counters(&store("sync", &workload(rate)))["ops_ok"].as_u64().unwrap());
    // They may be four seconds ahead, and a few operations belong to the setup and to the end.
    assert!(free > 1000 && (200..300).contains(&limited), "{free} {limited}");
}

#[test]
fn the_number_of_seeds_that_share_a_setup_cannot_be_drawn() {
    let project = store("sync", "seeds_per_setup = { draw = [1, 8] }\n");
    project.dst("check store.toml").expect(Exit::BadInput).prints("it cannot be drawn");
}
