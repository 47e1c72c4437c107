//! What is said to those who type something wrong, and to those who ask.

use std::io::{self, Write};

use e2e::{Exit, assert_has};
use seedbed_tools::Console;

use super::{dst, system};

#[test]
fn help_shows_examples() {
    for (line, example) in [
        ("--help", "cargo dst sweep "),
        ("list --help", "cargo dst list --json | jq"),
        ("sweep --help", "cargo dst sweep scenarios/etcd --seeds 1000"),
        ("replay --help", "--trace | less"),
        ("check --help", "cargo dst check --deny-warnings"),
        ("new --help", "cargo dst new scenario kv slow-leader"),
        ("new scenario --help", "cargo dst new scenario kv slow-leader"),
        ("schema --help", "cargo dst schema > scenarios/schema.json"),
        ("completions --help", "cargo dst completions bash"),
        ("merge --help", "cargo dst merge results"),
    ] {
        let ended = dst(line).expect(Exit::Passed);
        assert!(ended.out.contains("Examples:"), "{}", ended.out);
        assert!(ended.out.contains(example), "{}", ended.out);
        assert_eq!(ended.err, "");
    }
}

#[test]
fn shells_complete_the_names_of_systems_and_of_their_bugs() {
    for shell in ["bash", "zsh", "fish"] {
        let script = dst(&format!("completions {shell}")).expect(Exit::Passed).out;
        assert!(!script.contains("worker"), "{shell}: nobody calls that");
        for name in ["sweep", "fail-fast", "forgetful.stale", "plain"] {
            assert!(script.contains(name), "{shell}: {name}");
        }
    }
}

#[test]
fn an_invalid_command_line_is_bad_input() {
    for (line, says) in [
        ("", "Usage"),
        ("swep", "'sweep'"),
        ("sweep --sedes 7", "'--seeds'"),
        ("sweep --seeds x", "expected A..B or N"),
        ("sweep --seeds 5..5", "range contains no seeds"),
        ("sweep --jobs 0", "1..=1024"),
        ("sweep --for soon", "expected a duration"),
        ("sweep --seeds 4 --shard 1/2", "expected slice:I/N"),
        ("sweep --seeds 4 --shard slice:3/2", "there is no shard 3 of 2"),
        ("merge", "<RESULTS>"),
        ("merge results --trends t.html --junit r.xml", "cannot be used with"),
        ("replay tests/scenarios/calm.toml minus", "expected a seed such as 17"),
        ("replay tests/scenarios/calm.toml 1 --kind fautl", "'fault'"),
        ("replay tests/scenarios/calm.toml 1 --force", "--keep"),
        ("new scenario plain", "<NAME>"),
        ("explain tests/scenarios/calm.toml 1 --json", "--likelihood"),
        ("explain tests/scenarios/calm.toml 1 --tries 2", "--likelihood"),
        ("explain tests/scenarios/calm.toml 1 --diff 2 --likelihood", "cannot be used with"),
    ] {
        let ended = dst(line).expect(Exit::BadInput);
        assert!(ended.err.contains(says), "{line}: {}", ended.err);
        assert_eq!(ended.out, "");
    }
}

#[test]
fn missing_files_are_bad_input() {
    for (line, says) in [
        ("sweep tests/nowhere", "no such scenario or directory: `tests/nowhere`"),
        ("sweep src", "no scenarios in the directory `src`"),
        ("sweep src tests/it/dst", "no scenarios in these directories"),
        ("sweep", "there is no directory `scenarios` here"),
        ("replay tests/nowhere.toml 1", "cannot read the scenario"),
        ("replay tests/scenarios 1", "`tests/scenarios` is a directory"),
        ("list tests/nowhere", "no such scenario or directory"),
        ("check tests/nowhere", "no such scenario or directory"),
    ] {
        let ended = dst(line).expect(Exit::BadInput);
        assert!(ended.err.contains(says), "{line}: {}", ended.err);
        assert_eq!(ended.out, "");
    }
}

#[test]
fn an_unknown_planted_bug_is_bad_input() {
    for line in ["sweep tests/scenarios", "replay tests/scenarios/calm.toml 1"] {
        let ended = dst(&format!("{line} --planted forgetful.stal")).expect(Exit::BadInput);
        assert!(ended.err.contains("unknown planted bug `forgetful.stal`"), "{}", ended.err);
        assert!(ended.err.contains("did you mean `forgetful.stale`?"), "{}", ended.err);
    }
    // Known, but not here.
    let ended = dst("sweep tests/scenarios/plain.toml --planted forgetful.stale").expect(Exit::BadInput);
    assert!(ended.err.contains("it is a bug of forgetful"), "{}", ended.err);
    let ended = dst("replay tests/scenarios/plain.toml 1 --planted forgetful.stale").expect(Exit::BadInput);
    assert!(ended.err.contains("`plain` has no planted bug `forgetful.stale`"), "{}", ended.err);
}

#[test]
fn all_errors_in_scenarios_are_reported_before_any_run() {
    let files = "tests/others/unknown-system.toml tests/others/unknown-target.toml";
    let ended = dst(&format!("sweep tests/scenarios {files} --seeds 1")).expect(Exit::BadInput);
    assert_eq!(ended.out, "");
    assert_eq!(ended.err.matches("error: ").count(), 2, "{}", ended.err);
    assert_has(&ended.err, &["unknown system `forgetfull`", "unknown target `sever-0`", "did you mean `server-0`?"]);
}

#[test]
fn a_panic_outside_of_runs_is_a_harness_error() {
    let ended = dst("sweep tests/others/panics.toml --seeds 1").expect(Exit::HarnessFailed);
    assert!(ended.err.contains("harness error: a panic occurred outside of any run"), "{}", ended.err);
}

/// Stdout after `| head` has gone, or on a full disk.
struct Fails(io::ErrorKind);

impl Write for Fails {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(self.0.into())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_closed_pipe_does_not_change_the_verdict_but_a_full_disk_does() {
    for (line, exit) in [
        ("list tests/scenarios", Exit::Passed),
        ("sweep tests/scenarios/calm.toml --seeds 3", Exit::Passed),
        ("sweep tests/scenarios/crash.toml --seeds 8 --json", Exit::BugFound),
        ("replay tests/scenarios/calm.toml 1 --trace", Exit::Passed),
    ] {
        let run = |kind| {
            let console = Console::new(Fails(kind), io::sink());
            super::run_from(std::iter::once("dst").chain(line.split_whitespace()), &system::all(), &console)
        };
        assert_eq!(run(io::ErrorKind::BrokenPipe), exit, "{line}");
        assert_eq!(run(io::ErrorKind::StorageFull), Exit::HarnessFailed, "{line}");
    }
}
