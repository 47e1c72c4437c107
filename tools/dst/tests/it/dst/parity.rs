//! One table of cases goes through every way to start runs, and must get the same verdict from each.
//!
//! A case is a scenario of a native system, a behaviour of the cluster test in `tests/parity`, or both.

use std::fs;
use std::num::NonZeroU64;
use std::panic::{AssertUnwindSafe, catch_unwind};

use e2e::Exit::{self, BadInput, BugFound, Inconclusive, Passed};
use seedbed::testing::Test;

use super::dst;
use super::system::Forgetful;

const SEEDS: u64 = 40;

/// Where a case exists. The text is what its scenario adds to [`HEAD`].
#[derive(Clone, Copy)]
enum Form {
    Native(&'static [&'static str]),
    ClusterTest,
    Both(&'static [&'static str]),
}

const HEAD: &str = "system = { name = 'forgetful', clients = 1 }\nrun = { main = '1s', max_down = 'all' }\n";
const CRASH: &str = "fault = [{ at = '500ms', for = '1ms', do.crash = 'server' }]";
const NEVER: &str = "fault = [{ when = { op = 'write', nth = 1000000 }, for = '1ms', do.pause = 'server' }]";
const RARELY_IDLE: &str = "workload = [{ name.one_of = ['mixed', 'mixed', 'mixed', 'mixed', 'idle'] }]";
const MOSTLY_IDLE: &str = "workload = [{ name.one_of = ['mixed', 'idle', 'idle', 'idle', 'idle'] }]";

const CASES: [(&str, Exit, Form); 11] = [
    ("correct", Passed, Form::Both(&[])),
    ("bug", BugFound, Form::Both(&[CRASH])),
    ("known-bug", Passed, Form::Both(&[CRASH, "expect.known = ['linearizable']"])),
    ("mostly-serves", Passed, Form::Both(&[RARELY_IDLE])),
    ("rarely-serves", Inconclusive, Form::Both(&[MOSTLY_IDLE])),
    ("never-serves", Inconclusive, Form::ClusterTest),
    ("empty-history", Inconclusive, Form::Both(&["workload = [{ name = 'idle' }]"])),
    ("unmet-obligation", Inconclusive, Form::Both(&[NEVER])),
    ("exceeded-in-a-run", BugFound, Form::Native(&["expect.run.'op.write.ok'.max = 1"])),
    ("exceeded-in-all-runs", BugFound, Form::Native(&["expect.sweep.'op.write.ok'.max = 1"])),
    ("unknown-counter", BadInput, Form::Native(&["expect.sweep.'op.wirte.ok'.max = 0"])),
];

/// Runs a command as two shards, and returns the result of their merge. `dst` runs a command line.
fn in_shards<T>(command: &str, results: &str, dst: impl Fn(&str) -> T) -> T {
    for shard in [1, 2] {
        dst(&format!("{command} --shard slice:{shard}/2 --results {results}"));
    }
    dst(&format!("merge {results}"))
}

#[test]
fn a_scenario_has_the_same_verdict_in_every_command() {
    for (name, expected, form) in CASES {
        let (Form::Native(lines) | Form::Both(lines)) = form else { continue };
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        fs::write(directory.join("s.toml"), HEAD.to_owned() + &lines.join("\n")).unwrap();

        let sweep = format!("sweep {}/s.toml --seeds {SEEDS}", directory.display());
        let merged = in_shards(&sweep, &format!("{}/results", directory.display()), dst);
        for ended in [dst(&sweep), merged] {
            assert_eq!(ended.exit(), expected, "{name}\n{ended}");
        }

        // This is what `scenario_tests!` calls. It has no exit code, so its first word is the verdict.
        let test = Test::new(name, NonZeroU64::new(SEEDS).unwrap());
        let result = catch_unwind(AssertUnwindSafe(|| test.scenario(&[&Forgetful], directory, "s.toml")));
        let message = result.err().map(|panic| *panic.downcast::<String>().unwrap());
        let verdict = match message.as_deref().and_then(|message| message.split(' ').next()) {
            None => Passed,
            Some("FAIL") => BugFound,
            Some("INCONCLUSIVE") => Inconclusive,
            Some(_) => BadInput,
        };
        assert_eq!(verdict, expected, "{name}: {message:?}");
    }
}

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod cluster_test {
    use e2e::{Ended, Project, run};

    use super::*;
    use crate::workers::program;

    const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    /// The crate of the test. It is kept, with its builds.
    const PROJECT: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/parity");
    const LIBTEST_FAILED: i32 = 101;

    fn create_project() -> Project {
        let project = Project::at(PROJECT, program())
            .without_env("CARGO_TARGET_DIR")
            .with_env("DST", program())
            .with_env("DST_SEEDS", "1")
            .with_env("DST_STORE", format!("{PROJECT}-store"));
        let manifest = format!(
            "package = {{ name = 'parity', edition = '2024' }}\nlib = {{ path = 'lib.rs', doctest = false }}\n\
             dependencies.seedbed-test.path = '{ROOT}/sim/cluster'\nprofile.dev.debug = false\n[workspace]\n"
        );
        project.write("Cargo.toml", manifest);
        project.write("Cargo.lock", fs::read(format!("{ROOT}/Cargo.lock")).unwrap());
        project.write("lib.rs", include_str!("../../parity/lib.rs"));
        project.write("dst-test.toml", "expect.subject.known = ['linearizable']");
        project
    }

    fn cargo_test(project: &Project, seeds: u64) -> Ended {
        run(project.command_of(env!("CARGO"), "test").env("DST_SEEDS", seeds.to_string()))
    }

    /// libtest has only one exit code for a test that does not pass, so the text must tell why.
    fn verdict_of_cargo(ended: &Ended) -> Exit {
        match ended.status.code() {
            Some(LIBTEST_FAILED) if ended.text().contains("the test has no verdict") => Inconclusive,
            Some(LIBTEST_FAILED) => BugFound,
            _ => ended.exit(),
        }
    }

    #[test]
    #[ignore = "builds a crate twice: .ci/run cluster"]
    fn it_has_the_same_verdict_in_every_command() {
        let project = create_project();
        let dst = |line: &str| project.dst(line);
        project.write("case", "bug");
        let test = format!("test --seeds {SEEDS}");
        let report = dst(&test).text();
        let saved = report.split_once("dst retest ").expect(&report).1.lines().next().unwrap();
        dst(&format!("replay {saved} --max-runs 0 --keep kept.toml --force"));
        let sweep = format!("sweep {} --seeds {SEEDS}", saved.split(' ').next().unwrap());

        let mut wrong = Vec::new();
        for (name, expected, _) in CASES.into_iter().filter(|(.., form)| !matches!(form, Form::Native(_))) {
            project.write("case", name);
            let results = tempfile::tempdir().unwrap();
            let results = results.path().display();
            let by_cargo = cargo_test(&project, SEEDS);
            let mut check = |way: &str, found: Exit, ended: &Ended| {
                if found != expected {
                    wrong.push(format!("==== {name} in {way}: expected {expected:?}, found {found:?}\n{ended}"));
                }
            };
            check("cargo test", verdict_of_cargo(&by_cargo), &by_cargo);
            for (way, ended) in [
                ("dst test", dst(&test)),
                ("shards of dst test", in_shards(&test, &format!("{results}/test"), dst)),
                ("dst sweep", dst(&sweep)),
                ("shards of dst sweep", in_shards(&sweep, &format!("{results}/sweep"), dst)),
                ("dst retest", dst(&format!("retest {saved} --jobs 1"))),
                ("the corpus", dst("sweep kept.toml")),
            ] {
                check(way, ended.exit(), &ended);
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));

        // A single seed may simply not have reached a rare branch.
        project.write("case", "unmet-obligation");
        cargo_test(&project, 1).expect_success();
    }
}

/// `workers::test_rows` has the same verdict for Rust tests that time a computation.
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#[test]
#[ignore = "needs Python: .ci/run cluster"]
fn a_python_test_that_times_its_cache_is_unknown_as_a_rust_test_is() {
    let project = e2e::Project::new(crate::workers::program());
    project.write("cache.py", include_str!("../../clients/cache.py"));
    let ended = project.dst("test --jobs 1 --seeds 3 -- /usr/bin/python3 -S cache.py");
    ended.expect(Inconclusive).mentions(&["computation takes no virtual time"]);
}
