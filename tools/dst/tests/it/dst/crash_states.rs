//! Tests of crash states, and of the search for other file systems on which a failure after a power loss occurs.
//!
//! A *crash state* is what a disk could contain after a power loss. The system is [`Store`], a register whose client
//! writes the values 1, 2 and 3. For each, the server creates a file of that name with the text `complete`.
//!
//! The default file system is `posix`, which promises the least. Unlike ext4, xfs and btrfs, it may lose a new file
//! that was synced unless its directory was synced too.

use e2e::{Ended, Exit};
use serde_json::Value;
use tempfile::TempDir;

use super::dst_of;
use super::store::Store;
use crate::browser::assert_page_explains;

/// A scenario in a directory of its own.
struct Case(TempDir);

impl Case {
    /// `forgets` is what the server omits: `nothing`, the sync of the `file`, the sync of its `directory`, or the
    /// `recovery` of its files after a crash.
    fn new(forgets: &str, tables: &str) -> Case {
        let case = Case(tempfile::tempdir().unwrap());
        let head = format!("[system]\nname = 'store'\nforgets = '{forgets}'\n[run]\nmain = '1s'\nmax_down = 'all'\n");
        std::fs::write(case.0.path().join("store.toml"), head + tables).unwrap();
        case
    }

    /// Runs a command line in which `@` stands for the directory.
    fn dst(&self, line: &str) -> Ended {
        dst_of(&[Box::new(Store)], &line.replace(" @", &format!(" {}", self.0.path().display())))
    }
}

/// The table that enumerates the server's crash states up to this bound, and draws none at random.
fn enumerate_states(bound: u64) -> String {
    format!("[crash_states]\nof = 'server'\ncount = 0\nenumerate = {bound}\n")
}

/// The rest of the line of the standard output that begins with these words.
#[track_caller]
fn line_after<'a>(ended: &'a Ended, words: &str) -> &'a str {
    ended.out.lines().find_map(|line| line.trim().strip_prefix(words)).expect(&ended.out)
}

#[test]
fn a_copy_of_an_idle_node_shows_what_a_power_loss_would_take() {
    let loses_last_value = |forgets: &str, seed: u64| {
        let case = Case::new(forgets, "");
        case.dst(&format!("replay @/store.toml {seed} --break-at 900ms --node server-0 --copy-files @/copy"));
        let read = |path: &str| std::fs::read(case.0.path().join(path)).unwrap();
        assert_eq!(read("copy/live/3"), b"complete");
        read("copy/power-loss/3") != b"complete"
    };

    // Each seed draws which unsynced data a power loss keeps.
    assert!((0..8).any(|seed| loses_last_value("file", seed)));
    assert!(!(0..8).any(|seed| loses_last_value("nothing", seed)));
}

/// Asserts what a replay and a sweep say about their crash states, and that their text agrees with their JSON.
fn assert_coverage(case: &Case, exit: Exit, replay_says: &str, sweep_says: &str) {
    for (command, coverage) in [("replay @/store.toml 1", replay_says), ("sweep @ --seeds 2 --verify", sweep_says)] {
        let json = case.dst(&format!("{command} --json")).last();
        let counts = &json["crash_states"];
        assert_eq!(counts["complete"], coverage.starts_with("exhaustive"));

        let expected = format!("{} checked at {} crash points; {coverage}", counts["opened"], counts["points"]);
        assert_eq!(line_after(&case.dst(command).expect(exit), "crash states: "), expected);
    }
}

#[test]
fn replay_and_sweep_say_whether_all_states_were_opened() {
    let high_bound = Case::new("nothing", &enumerate_states(100));
    assert_coverage(&high_bound, Exit::Passed, "exhaustive", "exhaustive in each of 2 runs");

    let low_bound = Case::new("nothing", &enumerate_states(5));
    assert_coverage(
        &low_bound,
        Exit::Passed,
        "not exhaustive: there are too many states to try them all",
        "not exhaustive in 2 of 2 runs, 2 had too many states to try them all",
    );

    let broken = Case::new("file", &enumerate_states(300));
    assert_coverage(
        &broken,
        Exit::BugFound,
        "not exhaustive: a failure ended the search",
        "not exhaustive in 2 of 2 runs",
    );
}

#[test]
fn a_failure_after_a_restart_is_shrunk_explained_and_frozen() {
    // The failure does not need this fault, so shrinking must remove it.
    let fault = "[[fault]]\nat = '500ms'\nfor = '1ms'\ndo = { pause = 'client' }\n";
    let case = Case::new("directory", &(enumerate_states(100) + fault));
    case.dst("shrink @/store.toml 1 -o @/small.toml").expect(Exit::Passed);
    let small = std::fs::read_to_string(case.0.path().join("small.toml")).unwrap();
    assert!(small.contains("[crash_states]") && !small.contains("[[fault]]"), "{small}");

    let narrative = case.dst("explain @/small.toml --text").expect(Exit::Passed).out;
    assert!(narrative.contains("server-0's disk: crash lost") && narrative.contains(" (crash point "), "{narrative}");

    let first = case.dst("replay @/store.toml 1 --freeze --keep @/frozen.toml --json").expect(Exit::BugFound).last();
    let again = case.dst("replay @/frozen.toml --json").expect(Exit::BugFound).last();
    assert_eq!(again["world_digest"], first["world_digest"]);
    assert_eq!(again["drift"], Value::Null);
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
        line_after(&sweep, "file systems: "),
        format!("not seen on ext4, xfs, btrfs with 8 seeds (32 runs each; {on_posix} on posix)")
    );
    assert!(sweep.err.contains("unknown; now trying other file systems"), "the verdict comes first: {}", sweep.err);

    let narrative = case.dst(&format!("explain {run} --text"));
    assert!(
        line_after(&narrative, "file systems: ").starts_with("not seen on ext4, xfs, btrfs with this one seed ("),
        "{}",
        narrative.out
    );

    // If all crash states are enumerated, one run on each file system is enough.
    let narrative = Case::new("directory", &enumerate_states(100)).dst("explain @/store.toml 1 --text");
    let line = "not seen on ext4, xfs, btrfs with this one seed (1 run each, with all crash states)";
    assert_eq!(line_after(&narrative, "file systems: "), line);
}

#[test]
fn a_sweep_names_ext4_if_any_of_its_seeds_fails_there() {
    // One seed in four omits the sync of the file, and the others that of the directory. A sweep reports both as one
    // bug, but only the former shows on ext4. So it is not enough to try the first failing seed there.
    let case = Case::new("directory", CRASH);
    let file = case.0.path().join("store.toml");
    let drawn = "{ one_of = ['directory', 'directory', 'directory', 'file'] }";
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("'directory'", drawn)).unwrap();

    let fails_on_ext4 =
        |seed: u64| case.dst(&format!("replay @/store.toml {seed} --file-system ext4")).exit() == Exit::BugFound;

    let mut checked_sweeps = 0;
    for first in (0..60).step_by(10) {
        let sweep = case.dst(&format!("sweep @ --seeds {first}..{}", first + 10));
        if (first..first + 10).any(fails_on_ext4) {
            assert!(line_after(&sweep, "file systems: ").starts_with("also on ext4"), "{}", sweep.out);
            checked_sweeps += 1;
        }
    }
    assert!(checked_sweeps >= 3, "only {checked_sweeps} of the six sweeps had such a seed");
}

#[test]
fn a_missing_sync_of_the_file_is_seen_on_all_and_each_can_be_replayed() {
    // The bug is found by a fault, by enumerated crash states, and by drawn ones.
    for tables in [CRASH, &enumerate_states(100), "[crash_states]\nof = 'server'\n"] {
        let case = Case::new("file", tables);
        let (failure, run) = case.failure();
        let others = failure["file_systems"]["others"].as_array().unwrap();
        assert_eq!(Vec::from_iter(others.iter().map(|other| &other["model"])), ["ext4", "xfs", "btrfs"]);
        for other in others {
            let line = other["replay"].as_str().unwrap().strip_prefix("cargo dst ").unwrap();
            assert_eq!(case.dst(&format!("{line} --json")).last()["identity"], failure["identity"], "{line}");
        }

        let narrative = case.dst(&format!("explain {run} --text"));
        assert!(
            line_after(&narrative, "file systems: ").starts_with("also on ext4") && !narrative.out.contains("not seen")
        );
        case.dst(line_after(&narrative, "on ext4: cargo dst ")).expect(Exit::BugFound);
    }
}

#[test]
fn a_failure_that_needs_no_lost_data_names_no_file_system() {
    for tables in [CRASH, &enumerate_states(100)] {
        let case = Case::new("recovery", tables);
        let (failure, run) = case.failure();
        assert!(failure.get("file_systems").is_none());
        assert!(!case.dst(&format!("explain {run} --text")).out.contains("file systems:"));
    }
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_explains_a_crash_state_in_a_browser() {
    let case = Case::new("directory", &enumerate_states(100));
    assert_page_explains(&["server-0's disk: crash lost"], |page| {
        case.dst(&format!("explain @/store.toml 1 -o {page}")).expect(Exit::Passed);
    });
}
