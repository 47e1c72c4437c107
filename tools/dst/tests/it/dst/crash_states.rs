//! Crash states, and failures that need a loss of power.

use tempfile::TempDir;

use super::store::Store;
use super::*;
use crate::browser::assert_page_explains;

/// A scenario in a directory of its own.
struct Case(TempDir);

impl Case {
    fn new(forgets: &str, tables: &str) -> Case {
        let case = Case(tempfile::tempdir().unwrap());
        let head = format!("[system]\nname = 'store'\nforgets = '{forgets}'\n[run]\nmain = '1s'\nmax_down = 'all'\n");
        std::fs::write(case.0.path().join("store.toml"), head + tables).unwrap();
        case
    }

    /// `@` stands for the directory.
    fn dst(&self, line: &str) -> Ended {
        dst_of(&[Box::new(Store)], &line.replace('@', self.0.path().to_str().unwrap()))
    }
}

fn states(bound: u64) -> String {
    format!("[crash_states]\nof = 'server'\ncount = 0\nenumerate = {bound}\n")
}

impl Ended {
    /// The rest of the line that begins with these words.
    #[track_caller]
    fn after(&self, words: &str) -> &str {
        self.out.lines().find_map(|line| line.trim().strip_prefix(words)).expect(&self.out)
    }
}

#[test]
fn a_copy_of_an_idle_node_shows_what_a_power_loss_would_take() {
    let loses = |forgets: &str, seed: u64| {
        let case = Case::new(forgets, "");
        case.dst(&format!("replay @/store.toml {seed} --break-at 900ms --node server-0 --copy-files @/copy"));
        let read = |path: &str| std::fs::read(case.0.path().join(path)).unwrap();
        assert_eq!(read("copy/live/3"), b"complete");
        read("copy/power-loss/3") != b"complete"
    };
    assert!((0..8).any(|seed| loses("file", seed)));
    assert!(!(0..8).any(|seed| loses("nothing", seed)));
}

#[test]
fn replay_and_sweep_say_whether_all_states_were_opened() {
    for (forgets, bound, of_run, of_sweep) in [
        ("nothing", 100, "exhaustive", "exhaustive in each of 2 runs"),
        (
            "nothing",
            5,
            "not exhaustive: there are more than `enumerate` or the disk allows",
            "not exhaustive in 2 of 2 runs, 2 had more than `enumerate` or the disk allows",
        ),
        ("file", 300, "not exhaustive: a failure ended the search", "not exhaustive in 2 of 2 runs"),
    ] {
        let case = Case::new(forgets, &states(bound));
        for (command, words) in [("replay @/store.toml 1", of_run), ("sweep @ --seeds 2 --verify", of_sweep)] {
            let text = case.dst(command);
            let json = case.dst(&format!("{command} --json")).last();
            let Value::Object(states) = &json["crash_states"] else { panic!("{json}") };
            let line = format!("{} opened at {} points; {words}", states["opened"], states["points"]);
            assert_eq!(text.after("crash states: "), line);
            assert_eq!(states["complete"], words.starts_with("exhaustive"));
            assert_eq!(text.exit, if forgets == "file" { Exit::BugFound } else { Exit::Passed });
        }
    }
}

#[test]
fn a_failure_after_a_restart_is_shrunk_explained_and_frozen() {
    let fault = "[[fault]]\nat = '500ms'\nfor = '1ms'\ndo = { pause = 'client' }\n";
    let case = Case::new("directory", &(states(100) + fault));
    case.dst("shrink @/store.toml 1 -o @/small.toml").expect(Exit::Passed);
    let small = std::fs::read_to_string(case.0.path().join("small.toml")).unwrap();
    assert!(small.contains("[crash_states]") && !small.contains("[[fault]]"), "{small}");
    let narrative = case.dst("explain @/small.toml --text").expect(Exit::Passed).out;
    assert!(narrative.contains("server-0's disk: crash lost") && narrative.contains(" (point "), "{narrative}");
    let first = case.dst("replay @/store.toml 1 --freeze --keep @/frozen.toml --json").expect(Exit::BugFound).last();
    let again = case.dst("replay @/frozen.toml --json").expect(Exit::BugFound).last();
    assert_eq!((&again["world_digest"], &again["drift"]), (&first["world_digest"], &Value::Null));
}

/// The power fails when all three values are acknowledged.
const CRASH: &str = "[[fault]]\nat = '500ms'\nfor = '1ms'\ndo = { crash = 'server' }\n";

impl Case {
    /// Sweeps, and returns the failure and the arguments that name its run.
    fn failure(&self) -> (Value, String) {
        let failure = self.dst("sweep @ --seeds 8 --json").expect(Exit::BugFound).last()["failures"][0].clone();
        let run = format!("@/store.toml {}", failure["seed"]);
        (failure, run)
    }
}

#[test]
fn a_missing_sync_of_the_directory_is_seen_only_on_posix() {
    let case = Case::new("directory", CRASH);
    let (failure, run) = case.failure();
    let on_posix = &failure["file_systems"]["own"]["failed"];
    let sweep = case.dst("sweep @ --seeds 8");
    assert_eq!(
        sweep.after("file systems: "),
        format!("not seen on ext4, xfs, btrfs with 8 seeds (32 runs each; {on_posix} on posix)")
    );
    assert!(sweep.err.contains("unknown; now trying other file systems"), "the verdict comes first: {}", sweep.err);
    let narrative = case.dst(&format!("explain {run} --text"));
    assert!(
        narrative.after("file systems: ").starts_with("not seen on ext4, xfs, btrfs with this one seed ("),
        "{}",
        narrative.out
    );
    let narrative = Case::new("directory", &states(100)).dst("explain @/store.toml 1 --text");
    let line = "not seen on ext4, xfs, btrfs with this one seed (1 run each, with all crash states)";
    assert_eq!(narrative.after("file systems: "), line);
}

#[test]
fn a_sweep_claims_nothing_that_its_own_seeds_refute() {
    // The two flaws have one identity, and only that of the file shows on ext4.
    let case = Case::new("directory", CRASH);
    let file = case.0.path().join("store.toml");
    let drawn = "{ one_of = ['directory', 'directory', 'directory', 'file'] }";
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("'directory'", drawn)).unwrap();
    let mut refuted = 0;
    for first in (0..60).step_by(10) {
        let sweep = case.dst(&format!("sweep @ --seeds {first}..{}", first + 10));
        let fails =
            |seed: u64| case.dst(&format!("replay @/store.toml {seed} --file-system ext4")).exit == Exit::BugFound;
        if (first..first + 10).any(fails) {
            refuted += 1;
            assert!(sweep.after("file systems: ").starts_with("also on ext4"), "{}", sweep.out);
        }
    }
    assert!(refuted >= 3, "{refuted}");
}

#[test]
fn a_missing_sync_of_the_file_is_seen_on_all_and_each_can_be_replayed() {
    for tables in [CRASH, &states(100), "[crash_states]\nof = 'server'\n"] {
        let case = Case::new("file", tables);
        let (failure, run) = case.failure();
        let others = failure["file_systems"]["others"].as_array().unwrap();
        assert_eq!(Vec::from_iter(others.iter().map(|it| &it["model"])), ["ext4", "xfs", "btrfs"]);
        for line in others.iter().map(|it| it["replay"].as_str().unwrap().strip_prefix("cargo dst ").unwrap()) {
            assert_eq!(case.dst(&format!("{line} --json")).last()["identity"], failure["identity"], "{line}");
        }
        let narrative = case.dst(&format!("explain {run} --text"));
        assert!(narrative.after("file systems: ").starts_with("also on ext4") && !narrative.out.contains("not seen"));
        case.dst(narrative.after("on ext4: cargo dst ")).expect(Exit::BugFound);
    }
}

#[test]
fn a_failure_that_needs_no_lost_data_names_no_file_system() {
    for tables in [CRASH, &states(100)] {
        let case = Case::new("recovery", tables);
        let (failure, run) = case.failure();
        assert!(failure.get("file_systems").is_none());
        assert!(!case.dst(&format!("explain {run} --text")).out.contains("file systems:"));
    }
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_explains_a_crash_state_in_a_browser() {
    let case = Case::new("directory", &states(100));
    assert_page_explains(&["server-0's disk: crash lost"], |page| {
        case.dst(&format!("explain @/store.toml 1 -o {page}")).expect(Exit::Passed);
    });
}
