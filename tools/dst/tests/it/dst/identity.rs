//! Failures that look alike: how sweeps count them, and what shrinking keeps of them.

use std::fs;
use std::hint::black_box;
use std::time::Duration;

use e2e::{Ended, Exit};
use seedbed::check::{Invariant, Linearizable, Violation};
use seedbed::event::On;
use seedbed::models::{Register, RegisterOp as Op, RegisterRet as Ret};
use seedbed::{Client, Manifest, System, Topology, always, ensure, planted, rand, time};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::dst_of;

/// One client, which plays its register itself.
struct Twins;

#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Params {
    /// How the run fails.
    fails: String,
    /// After how many operations.
    after: u64,
    /// Whether it fails in the second of two ways.
    second: bool,
    /// The subject of a violation.
    about: String,
}

impl Default for Params {
    fn default() -> Params {
        Params { fails: String::new(), after: 8, second: false, about: "two\nlines".to_owned() }
    }
}

seedbed::event! {
    /// A rule is broken.
    "twins.broken" => struct Broken {
        second: bool,
        about: String,
    }
}

#[derive(Default)]
struct Rules;

impl Invariant for Rules {
    const NAME: &'static str = "rules";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Broken>(|_, _, broken| -> Result<(), Violation> {
            ensure!(broken.second, about = &*broken.about, "the first rule");
            ensure!(!broken.second, about = &*broken.about, "the second rule");
            Ok(())
        });
    }
}

impl System for Twins {
    type Params = Params;
    fn describe(m: &mut Manifest<Self>) {
        m.name("twins", "Fails in pairs of ways.\nA second line.").client_role("client").ops::<Op>().event::<Broken>();
        m.workload("reads", reads).check::<Linearizable<Register>>().invariant::<Rules>();
        for bug in ["twins.early", "twins.late", "twins.slow", "twins.seldom", "twins.draws"] {
            m.planted(bug).breaks(["linearizable"]);
        }
    }
    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("client", 1);
    }
}

async fn reads(cx: Client<Params>, _: seedbed::NoArgs) {
    let wrong_read = || cx.invoke(Op::Read).ok(Ret::Value(Some(7)));
    let Params { fails, after, second, about } = &*cx.params;
    for done in (0..).take_while(|_| cx.running()) {
        cx.invoke(Op::Read).ok(Ret::Value(None));
        time::sleep(Duration::from_millis(if planted!("twins.slow") { 11 } else { 10 })).await;
        if done == 3 && *second && planted!("twins.early")
            || done == 5 && planted!("twins.late")
            || done == 6 && planted!("twins.slow")
            || done == 7 && planted!("twins.draws") && rand::below(2) > 1
            || done == 7 && planted!("twins.seldom") && rand::chance(0.5)
        {
            wrong_read();
        }
        match fails.as_str() {
            _ if done != *after => {}
            "unwrap" if *second => black_box(None).unwrap(),
            "unwrap" => black_box(None).unwrap(),
            "always" if *second => always!(false, "twins.holds"),
            "always" => always!(false, "twins.holds"),
            "invariant" => seedbed::observe!(Broken { second: *second, about: about.clone() }),
            "history" if *second => cx.invoke(Op::Cas { expected: 1, new: 2 }).ok(Ret::Swapped(true)),
            "history" => wrong_read(),
            "unless second" if !*second => wrong_read(),
            "by chance" if rand::chance(0.5) => seedbed::observe!(Broken { second: *second, about: about.clone() }),
            "disk" => use_disk().await.unwrap(),
            _ => {}
        }
    }
}

async fn use_disk() -> std::io::Result<()> {
    let file = seedbed::fs::File::create("/log").await?;
    file.write_all_at(&[1; 10_000], 0).await?;
    file.sync_all().await?;
    time::sleep(Duration::from_millis(100)).await;
    seedbed::fs::read("/log").await.map(drop)
}

/// A directory with the scenario `s.toml`. In a command, `@` stands for the directory.
struct Directory(TempDir);

impl Directory {
    fn new(params: &str) -> Directory {
        Directory::of(&format!("[run]\nmain = \"500ms\"\n[system]\nname = \"twins\"\n{params}\n"))
    }

    fn of(scenario: &str) -> Directory {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("s.toml"), scenario).unwrap();
        Directory(directory)
    }

    #[track_caller]
    fn dst(&self, line: &str, exit: Exit) -> Ended {
        dst_of(&[Box::new(Twins)], &line.replace('@', self.0.path().to_str().unwrap())).expect(exit)
    }

    /// Shrinks a run to `small.toml`, and checks that the file alone replays its failure.
    #[track_caller]
    fn shrink(&self, run: &str) -> Value {
        let original = self.dst(&format!("replay @/s.toml {run} --json"), Exit::BugFound).last();
        let shrunk = self.dst(&format!("shrink @/s.toml {run} -o @/small.toml --json"), Exit::Passed).last();
        let again = self.dst("replay @/small.toml --json", Exit::BugFound).last();
        assert_eq!((&again["identity"], &again["planted"]), (&original["identity"], &shrunk["planted"]));
        for (measure, before) in shrunk["before"].as_object().unwrap() {
            assert!(shrunk["after"][measure].as_u64() <= before.as_u64(), "{measure}: {shrunk}");
        }
        shrunk
    }
}

const TWO_WAYS: [&str; 4] = ["unwrap", "always", "invariant", "history"];

#[test]
#[ignore = "slow: .ci/run slow"]
fn two_bugs_with_one_signature_are_counted_and_merged_as_two() {
    for fails in TWO_WAYS {
        let params = format!("fails = \"{fails}\"\nabout = \"\"\nsecond = {{ chance = 0.5 }}");
        let directory = Directory::new(&params);
        let sweep = |flags: &str| directory.dst(&format!("sweep @/s.toml --seeds 8 {flags}"), Exit::BugFound);
        let bugs = sweep("--json").last()["failures"].clone();
        let [one, other] = &bugs.as_array().unwrap()[..] else { panic!("{fails}: {bugs}") };
        assert_eq!(one["signature"], other["signature"]);
        let identity = one["identity"].as_str().unwrap();
        assert!(sweep("").out.contains(&format!("  {identity}  twins")), "{identity}");

        let knowing = Directory::new(&format!("{params}\n[expect]\nknown = ['{identity}']"));
        let rest = knowing.dst("sweep @/s.toml --seeds 8 --json", Exit::BugFound).last();
        assert_eq!((&rest["failed"], &rest["failures"][0]["identity"]), (&other["count"], &other["identity"]));

        for shard in [1, 2] {
            sweep(&format!("--shard slice:{shard}/2 --results @/results"));
        }
        assert_eq!(directory.dst("merge @/results --json", Exit::BugFound).last()["failures"], bugs);

        let bundles = sweep("--json --bundles @/bugs --no-shrink").last()["failures"].clone();
        assert_ne!(bundles[0]["bundle"], bundles[1]["bundle"]);
    }
}

#[test]
fn the_identity_of_a_bad_history_has_the_kind_of_its_operation() {
    let run =
        Directory::new("fails = \"history\"\nsecond = true").dst("replay @/s.toml 0 --json", Exit::BugFound).last();
    assert_eq!((&run["signature"], &run["identity"]), (&json!("linearizable"), &json!("linearizable:cas")));
}

#[test]
fn shrinking_keeps_the_identity() {
    for fails in TWO_WAYS {
        let shrunk = Directory::new(&format!("fails = \"{fails}\"\nsecond = true")).shrink("0");
        assert!(shrunk["scenario"].as_str().unwrap().contains("second = true"), "{shrunk}");
    }
}

#[test]
fn a_default_that_makes_the_run_longer_is_no_simplification() {
    let shrunk = Directory::new("fails = \"unwrap\"\nafter = 2").shrink("0");
    assert!(shrunk["scenario"].as_str().unwrap().contains("after = 2"), "{shrunk}");
}

#[test]
fn shrinking_keeps_the_planted_bug_that_caused_the_failure() {
    // Without `second` the run fails alike, by the other bug or by none.
    let directory = Directory::new("fails = \"unless second\"\nsecond = true");
    let shrunk = directory.shrink("0 --planted twins.late --planted twins.early");
    assert_eq!(shrunk["planted"], json!(["twins.early"]));
    assert_eq!(shrunk["notes"], json!(["the failure does not need twins.late, which is now disabled"]));
    directory.dst(
        "replay @/s.toml 0 --planted twins.late --planted twins.early --freeze --keep @/frozen.toml",
        Exit::BugFound,
    );
    let of_frozen = directory.dst("shrink @/frozen.toml --json", Exit::Passed).last();
    assert_eq!((&of_frozen["planted"], &of_frozen["notes"]), (&shrunk["planted"], &shrunk["notes"]));
    // With a seed the file is an ordinary scenario, without its planted bugs.
    directory.dst(&format!("replay @/small.toml {}", shrunk["seed"]), Exit::Passed);
    directory.dst("sweep @/small.toml", Exit::BugFound);
    for command in
        ["explain @/small.toml --text", "explain @/small.toml --likelihood --text --tries 1", "shrink @/small.toml"]
    {
        assert!(directory.dst(command, Exit::Passed).out.contains("linearizable"), "{command}");
    }
}

#[test]
fn shrinking_says_when_it_cannot_tell_the_cause() {
    let shrunk = Directory::new("second = true").shrink("0 --planted twins.early --planted twins.slow");
    assert_eq!(shrunk["planted"], json!(["twins.early"]));
    assert!(shrunk["scenario"].as_str().unwrap().contains("may be a different bug: twins.slow"), "{shrunk}");
}

#[test]
fn a_bug_that_only_shifts_the_draws_is_switched_off() {
    let directory = Directory::new("");
    let failing = |flags: &str| -> Vec<Value> {
        let lines = directory.dst(&format!("sweep @/s.toml --seeds 16 --json {flags}"), Exit::BugFound).json();
        lines.iter().filter(|line| line["type"] == "failure").map(|line| line["seed"].clone()).collect()
    };
    let alone = failing("--planted twins.seldom");
    let both = "--planted twins.seldom --planted twins.draws";
    let seed = failing(both).into_iter().find(|seed| !alone.contains(seed)).unwrap();
    let shrunk = directory.shrink(&format!("{seed} {both}"));
    assert_eq!(shrunk["planted"], json!(["twins.seldom"]));
    assert!(shrunk["notes"][0].as_str().unwrap().contains("may be a different bug"), "{shrunk}");
}

#[test]
fn a_shrunk_file_holds_any_seed() {
    assert_eq!(Directory::new("fails = \"unwrap\"").shrink(&u64::MAX.to_string())["seed"], u64::MAX);
}

#[test]
fn special_characters_do_not_corrupt_a_written_file() {
    let text = format!(r#""\u0000\u0001\u007f\r\"\"\"'''\\\n[[fault]]\n#\n[replay]\nseed = 0\n{}""#, "ä".repeat(5_000));
    let directory = Directory::of(&format!(
        "description = {text}\n[run]\nmain = \"500ms\"\n[system]\nname = \"twins\"\nfails = \"by chance\"\nabout = {text}\n\
         [expect]\nknown = [{text}]\n[[fault]]\nname = {text}\nat = \"1ms\"\nfor = \"1ms\"\ndo = {{ pause = \"client\" }}\n"
    ));
    let bug = directory.dst("sweep @/s.toml --seeds 8 --json", Exit::BugFound).last()["failures"][0].clone();
    let run = format!("@/s.toml {}", bug["seed"]);
    directory.shrink(&bug["seed"].to_string());
    directory.dst(&format!("replay {run} --freeze --keep @/frozen.toml"), Exit::BugFound);
    assert_eq!(directory.dst("replay @/frozen.toml --json", Exit::BugFound).last()["signature"], bug["signature"]);
    directory.dst(&format!("explain {run} --diff nearest"), Exit::Passed);
    directory.dst(&format!("replay {run} --max-runs 0 --keep @/kept.toml"), Exit::BugFound);
    directory.dst("sweep @/kept.toml", Exit::BugFound);
}

#[test]
fn a_known_failure_fails_no_command() {
    let directory = Directory::new("fails = \"always\"\n[expect]\nknown = [{ continue_after = 'always' }]");
    let passes = directory.dst("shrink @/s.toml 0", Exit::BadInput);
    assert!(passes.err.contains("the run of seed 0 passes"), "{}", passes.err);
    directory.dst("sweep @/s.toml --seeds 1", Exit::Passed);
    Directory::new("fails = \"always\"").dst("sweep @/s.toml --seeds 1", Exit::BugFound);
}

#[test]
fn the_nearest_run_does_not_fail_as_declared() {
    let directory = Directory::new("fails = \"always\"\n[expect]\nfails = [\"always\"]");
    assert!(directory.dst("explain @/s.toml 0 --diff nearest", Exit::BadInput).err.contains("similar runs passes"));
}

#[test]
fn a_narrative_shows_disk_faults_with_their_files() {
    for (at, fault, told) in [
        ("0s", "disk = { nodes = \"client\", set = { read_error = 1.0 } }", "disk: read failed: /log"),
        ("0s", "disk = { nodes = \"client\", set = { write_error = 1.0 } }", "disk: write failed: /log"),
        ("0s", "disk = { nodes = \"client\", set = { sync_error = 1.0 } }", "disk: sync failed: /log"),
        ("0s", "disk_full = { nodes = \"client\", free = \"0B\" }", "fault: disk_full client-0"),
        ("150ms", "bad_sectors = { nodes = \"client\", sectors = 1 }", "disk: bad sector: log sector"),
        ("150ms", "bad_sectors = { nodes = \"client\", sectors = 1 }", "disk: read failed at a bad sector: /log"),
    ] {
        let directory = Directory::new(&format!("fails = \"disk\"\n[[fault]]\nat = \"{at}\"\ndo = {{ {fault} }}"));
        let narrative = directory.dst("explain @/s.toml 0 --text", Exit::Passed).out;
        assert!(narrative.contains(told), "{told}\n{narrative}");
    }
}
