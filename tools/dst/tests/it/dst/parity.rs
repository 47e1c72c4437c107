//! One table of cases goes through every way to start runs, and must get the same verdict from each.
//!
//! A case is a scenario of a native system, a behaviour of the cluster test in `tests/parity`, or both.

use std::fs;
use std::num::NonZeroU64;
use std::panic::{AssertUnwindSafe, catch_unwind};

use seedbed::testing::Test;
use seedbed_tools::Exit::{self, BadInput, BugFound, Inconclusive, Passed};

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
            assert_eq!(ended.exit, expected, "{name}\n{}{}", ended.out, ended.err);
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
    use std::ffi::OsStr;
    use std::path::Path;
    use std::process::Command;

    use super::*;
    use crate::workers::program;

    const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    /// The crate of the test. It is kept, with its builds.
    const PROJECT: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/parity");
    const LIBTEST_FAILED: i32 = 101;

    fn write(file: &str, text: &str) {
        fs::write(Path::new(PROJECT).join(file), text).unwrap();
    }

    fn create_project() {
        fs::create_dir_all(PROJECT).unwrap();
        let manifest = format!(
            "package = {{ name = 'parity', edition = '2024' }}\nlib = {{ path = 'lib.rs', doctest = false }}\n\
             dependencies.seedbed-test.path = '{ROOT}/sim/cluster'\nprofile.dev.debug = false\n[workspace]\n"
        );
        write("Cargo.toml", &manifest);
        write("Cargo.lock", &fs::read_to_string(format!("{ROOT}/Cargo.lock")).unwrap());
        write("lib.rs", include_str!("../../parity/lib.rs"));
        write("dst-test.toml", "expect.subject.known = ['linearizable']");
    }

    /// Runs a command in the project, and returns its exit code and its output.
    fn run(executable: impl AsRef<OsStr>, line: &str, seeds_of_cargo: u64) -> (i32, String) {
        let mut command = Command::new(executable);
        command.args(line.split(' ')).current_dir(PROJECT).env_remove("CARGO_TARGET_DIR");
        command.env("DST", program()).env("DST_SEEDS", seeds_of_cargo.to_string());
        let output = command.env("DST_STORE", format!("{PROJECT}-store")).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    fn dst(line: &str) -> (i32, String) {
        run(program(), line, 1)
    }

    #[test]
    #[ignore = "builds a crate twice: .ci/run cluster"]
    fn it_has_the_same_verdict_in_every_command() {
        create_project();
        write("case", "bug");
        let test = format!("test --seeds {SEEDS}");
        let (_, report) = dst(&test);
        let saved = report.split_once("dst retest ").expect(&report).1.lines().next().unwrap();
        dst(&format!("replay {saved} --keep kept.toml --force"));
        let sweep = format!("sweep {} --seeds {SEEDS}", saved.split(' ').next().unwrap());

        let mut wrong = Vec::new();
        for (name, expected, _) in CASES.into_iter().filter(|(.., form)| !matches!(form, Form::Native(_))) {
            write("case", name);
            let results = tempfile::tempdir().unwrap();
            let results = results.path().display();
            let by_cargo = match run(env!("CARGO"), "test", SEEDS) {
                (LIBTEST_FAILED, text) if text.contains("the test has no verdict") => (Inconclusive as i32, text),
                (LIBTEST_FAILED, text) => (BugFound as i32, text),
                other => other,
            };
            for (way, (code, text)) in [
                ("cargo test", by_cargo),
                ("dst test", dst(&test)),
                ("shards of dst test", in_shards(&test, &format!("{results}/test"), dst)),
                ("dst sweep", dst(&sweep)),
                ("shards of dst sweep", in_shards(&sweep, &format!("{results}/sweep"), dst)),
                ("dst retest", dst(&format!("retest {saved} --jobs 1"))),
                ("the corpus", dst("sweep kept.toml")),
            ] {
                if code != expected as i32 {
                    wrong.push(format!("==== {name} in {way}: expected {expected:?}, found {code}\n{text}"));
                }
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));

        // A single seed may simply not have reached a rare branch.
        write("case", "unmet-obligation");
        let (code, text) = run(env!("CARGO"), "test", 1);
        assert_eq!(code, 0, "{text}");
    }
}
