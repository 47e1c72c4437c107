//! `dst shrink`

use std::fs;
use std::path::Path;

use e2e::{Exit, assert_has};
use tempfile::TempDir;

use super::dst;

/// Four faults, of which a crash is enough, and settings that do not matter.
const STORMY: &str = r#"
[system]
name = "forgetful"
clients = 3

[run]
main = "3s"
max_down = 1

[network]
latency = { exponential = { min = "100us", mean = "1ms" } }
duplicate = 0.1

[[workload]]
name = "mixed"
args = { reads = 0.6 }

[[fault]]
name = "slow"
at = "217ms"
do = { slow_cpu = { nodes = "server", poll = "1us" } }

[[fault]]
name = "cut"
at = "503ms"
for = "111ms"
do = { isolate = "random(client)" }

[[fault]]
name = "forget"
when = { event = "forgetful.stored", nth = 9 }
for = "213ms"
do = { crash = "self" }

[[fault]]
name = "wait"
every = "700ms"
for = "33ms"
do = { pause = "random(client)" }
"#;

fn stormy() -> (TempDir, String) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("stormy.toml");
    fs::write(&path, STORMY).unwrap();
    (directory, path.display().to_string())
}

/// The replay line that a shrunk scenario has.
fn replay(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("# Replay it: cargo dst "));
    line.unwrap_or_else(|| panic!("{text}")).to_owned()
}

#[test]
fn shrinking_removes_all_that_the_failure_does_not_need() {
    let (directory, scenario) = stormy();
    let small = directory.path().join("small.toml");
    let ended = dst(&format!("shrink {scenario} 5 -o {}", small.display())).expect(Exit::Passed);
    let text = fs::read_to_string(&small).unwrap();
    let left: toml::Table = text.parse().unwrap();
    assert_eq!(Vec::from_iter(left.keys()), ["fault", "network", "replay", "run", "system"], "{text}");
    let [fault] = &left["fault"].as_array().unwrap()[..] else { panic!("expected one fault:\n{text}") };
    assert_eq!(fault["do"]["crash"].as_str(), Some("server-0"));
    assert_eq!((left["system"]["clients"].as_integer(), left["network"].get("duplicate")), (Some(1), None));
    assert_has(&text, &["# Failure rate: ", "# Failure rate without this fault: 0 of 20."]);
    assert!(ended.out.contains("faults") && ended.out.contains(&replay(&small)), "{}", ended.out);

    // It fails in the same way, with the line that it names.
    let run = dst(&format!("{} --json", replay(&small))).expect(Exit::BugFound).last();
    assert_eq!(run["signature"], "linearizable");
    // Without its fault it does not.
    let (without_fault, _) = text.split_once("[[fault]]").unwrap();
    fs::write(&small, without_fault).unwrap();
    dst(&format!("{} {}", replay(&small), run["seed"])).expect(Exit::Passed);
}

/// The crash is hidden among many pauses, without which the clients complete more operations.
const NOISY: &str = r#"
system = { name = "forgetful", clients = 3 }
run = { main = "3s", max_down = "all" }
workload = [{ name = "mixed", args = { reads = 0.9 } }]
fault = [
    { every = "100ms", for = "70ms", do = { pause = "client" } },
    { at = "1550ms", for = "10ms", do = { crash = "server-0" } },
]
"#;

#[test]
fn a_needless_kind_of_fault_is_removed_at_once_although_the_run_grows() {
    let (_directory, scenario) = stormy();
    fs::write(&scenario, NOISY).unwrap();
    // The candidates have all faults, no fault, and no pause.
    let shrunk = dst(&format!("shrink {scenario} 5 --max-runs 3 --json")).expect(Exit::Passed).last();
    let size = |when: &str, measure: &str| shrunk[when][measure].as_u64().unwrap();
    assert!(size("before", "faults") > 10, "{shrunk}");
    assert_eq!(size("after", "faults"), 1, "{shrunk}");
    assert!(size("after", "operations") > size("before", "operations"), "{shrunk}");
}

#[test]
fn the_file_system_is_kept() {
    let (directory, scenario) = stormy();
    fs::write(&scenario, format!("{STORMY}[disk]\nmodel = 'xfs'\n")).unwrap();
    let small = directory.path().join("small.toml");
    dst(&format!("shrink {scenario} 5 -o {}", small.display())).expect(Exit::Passed);
    assert!(fs::read_to_string(small).unwrap().contains("[disk]\nmodel = \"xfs\"\n"));
}

#[test]
fn the_result_depends_on_nothing_but_the_run() {
    let (directory, scenario) = stormy();
    let shrunk = |what: &str, jobs: u32| dst(&format!("shrink {what} --jobs {jobs}")).expect(Exit::Passed).out;
    let first = shrunk(&format!("{scenario} 5"), 1);
    assert_eq!(first, shrunk(&format!("{scenario} 5"), 3));
    // A frozen run is that run, too: only the name of the file differs.
    let frozen = directory.path().join("frozen.toml");
    dst(&format!("replay {scenario} 5 --freeze --keep {}", frozen.display())).expect(Exit::BugFound);
    let body = |text: &str| text.lines().skip(1).map(str::to_owned).collect::<Vec<_>>();
    assert_eq!(body(&shrunk(frozen.to_str().unwrap(), 2)), body(&first));
}

#[test]
fn the_number_of_candidates_is_limited() {
    let (_directory, scenario) = stormy();
    let ended = dst(&format!("shrink {scenario} 5 --max-runs 3 --json")).expect(Exit::Passed).last();
    assert_eq!(ended["candidates"], 3);
    assert!(ended["unfinished"].as_str().unwrap().contains("--max-runs"));
    assert!(ended["scenario"].as_str().unwrap().contains("may not be minimal"));
    assert!(ended["before"]["faults"].as_u64() >= ended["after"]["faults"].as_u64());
}

#[test]
fn bad_input_gives_one_error() {
    let (directory, scenario) = stormy();
    let refused = |line: &str, why: &str| {
        let ended = dst(&format!("shrink {line}")).expect(Exit::BadInput);
        assert!(ended.err.contains(why), "{}", ended.err);
        assert_eq!(ended.err.matches("error:").count(), 1, "{}", ended.err);
        assert_eq!(ended.out, "");
    };
    refused("tests/scenarios/calm.toml 7", "passes, so there is no failure to analyse");
    refused(&scenario, "expected a seed after the scenario");
    refused(&directory.path().display().to_string(), "has no `scenario.toml`");
    refused("tests/scenarios/nowhere.toml 1", "nowhere.toml");
    refused(&format!("{scenario} 5 -o {scenario}"), "already exists");

    // A saved run of another build: its run is another one now.
    let frozen = directory.path().join("frozen.toml");
    dst(&format!("replay {scenario} 5 --freeze --keep {}", frozen.display())).expect(Exit::BugFound);
    let text = fs::read_to_string(&frozen).unwrap();
    let (before, _) = text.split_once("frozen = \"").unwrap();
    let (_, after) = text.split_once("frozen = \"").unwrap().1.split_once('"').unwrap();
    fs::write(&frozen, format!("{before}frozen = \"{}\"{after}", "0".repeat(32))).unwrap();
    for line in [
        "shrink @",
        "explain @ --text",
        "export @ --history @.jsonl",
        "explain @ --likelihood --text",
        "explain @ --diff @",
        "explain @ --diff nearest",
    ] {
        let ended = dst(&line.replace('@', frozen.to_str().unwrap())).expect(Exit::Inconclusive);
        assert!(ended.err.contains("NOT THE SAME RUN"), "{line}: {}", ended.err);
    }
    fs::write(&frozen, &text[..text.len() / 2]).unwrap();
    refused(frozen.to_str().unwrap(), "frozen.toml");
}

#[test]
fn the_time_is_limited() {
    let (directory, scenario) = stormy();
    let small = directory.path().join("small.toml");
    dst(&format!("shrink {scenario} 5 --for 0s -o {}", small.display())).expect(Exit::Passed);
    assert!(fs::read_to_string(&small).unwrap().contains("ran out of time after 0 runs"));
    dst(&replay(&small)).expect(Exit::BugFound);
}
