//! A panic in any thread fails the node, and nothing else does.

use std::process::Command;

use super::*;

const IDENTITY: &str = "program:subject:panic:src/bin/subject/panics.rs:8";

/// The file in which the subject's panic `in-std` is located, and the signature that it gets.
const FILE_OF_STD: &str = "/library/core/src/time.rs";
const CALLER_OF_STD: &str = "program:subject:panic:programs/src/bin/subject/panics.rs";

/// Each panic of the subject that is noticed, with the end of its place and what follows.
const NOTICED: [(&str, &str); 5] = [
    ("thread", ":8:5: first\n  second\n  in thread 101 (worker)\n"),
    ("empty", ":8:5: \n  in thread 101 (worker)\n"),
    ("long", " long long\n  in thread 102 (worker)\n"),
    ("caught", ":8:5: caught\n  in the main thread\n"),
    ("logged", ":8:5: logged\n  in thread 101 (worker)\n"),
];

/// The same for the panics whose hooks do not print std's text, and which only an executable with symbols shows.
const HOOKED: [(&str, &str); 6] = [
    ("silent", ":8:5: silent\n  in thread 101 (worker)"),
    ("own-format", ":8:5: own-format\n  in thread 101 (worker)"),
    ("exiting", ":8:5: exiting\n  in thread 101 (worker)"),
    ("parking", ":8:5: parking\n  in thread 101 (worker)"),
    ("literal", ": a literal\n  in the main thread"),
    ("other-payload", ": Box<dyn Any>\n  in the main thread"),
];

fn failures_of(program: Program, seed: u64) -> Vec<seedbed::Failure> {
    let run = printed(seed, |sim| drop(sim.wait(sim.client("a", output(program)), SECOND)));
    assert_eq!(run.value.contains(&"survived".to_owned()), run.failures.is_empty());
    run.failures
}

fn assert_noticed(executable: &std::path::Path, identity: &str) {
    for (how, text) in NOTICED {
        let failures = failures_of(Program::new(executable).args(["panics", how]), 1);
        let [failure] = &failures[..] else { panic!("{how}: {failures:?}") };
        assert!(failure.identity == identity && failure.explanation.contains(text), "{how}: {failure:?}");
    }
    assert_eq!(failures_of(Program::new(executable).args(["panics", "words"]), 1), []);
}

#[test]
fn a_panic_that_the_program_would_survive_fails_its_node() {
    assert_noticed(&built("subject"), IDENTITY);
    let failure = failures_of(subject("panics logged"), 1).remove(0);
    assert_eq!(failure.signature, "program:subject:panic:src/bin/subject/panics.rs");
    let innermost = "(worker)\n    at programs/src/bin/subject/panics.rs:8 in subject::panics::fail\n";
    assert!(failure.explanation.contains(innermost), "{}", failure.explanation);
}

fn assert_noticed_behind_hooks(executable: &std::path::Path) {
    for (how, text) in HOOKED {
        let failures = failures_of(Program::new(executable).args(["panics", how]), 1);
        let [failure] = &failures[..] else { panic!("{how}: {failures:?}") };
        assert!(failure.signature.ends_with("panics.rs") && failure.explanation.contains(text), "{how}: {failure:?}");
    }
}

#[test]
fn no_hook_hides_a_panic() {
    assert_noticed_behind_hooks(&built("subject"));
    let failure = failures_of(subject("panics own-format"), 1).remove(0);
    assert_eq!(failure.identity, IDENTITY);
    assert!(failure.explanation.contains("level=error"), "{}", failure.explanation);
}

#[test]
fn a_panic_in_std_is_attributed_to_its_caller() {
    let failure = failures_of(subject("panics in-std"), 1).remove(0);
    assert!(failure.explanation.contains(FILE_OF_STD), "{}", failure.explanation);
    assert_eq!(failure.signature, CALLER_OF_STD);
}

#[test]
fn a_panic_in_the_std_of_a_distribution_is_attributed_to_its_caller() {
    let failure = failures_of(subject("panics in-std"), 1).remove(0);
    let (before_file, _) = failure.explanation.split_once(FILE_OF_STD).unwrap();
    let (_, built_in) = before_file.rsplit_once(' ').unwrap();
    // A path of the same length leaves all offsets in the executable valid.
    let debian = format!("{:0<1$}", "/usr/src/rustc-1.", built_in.len());
    let mut bytes = std::fs::read(built("subject")).unwrap();
    for start in 0..bytes.len() {
        if bytes[start] == b'/' && bytes[start..].starts_with(built_in.as_bytes()) {
            bytes[start..][..built_in.len()].copy_from_slice(debian.as_bytes());
        }
    }

    let directory = tempfile::tempdir().unwrap();
    let moved = directory.path().join("subject");
    std::fs::copy(built("subject"), &moved).unwrap();
    std::fs::write(&moved, bytes).unwrap();
    let failure = failures_of(Program::new(&moved).args(["panics", "in-std"]), 1).remove(0);
    assert!(failure.explanation.contains(&(debian + FILE_OF_STD)), "{}", failure.explanation);
    assert_eq!(failure.signature, CALLER_OF_STD);
}

#[test]
fn symbols_are_not_needed_and_other_threads_may_print_in_between() {
    let directory = tempfile::tempdir().unwrap();
    let stripped = directory.path().join("subject");
    assert!(Command::new("strip").arg("-o").arg(&stripped).arg(built("subject")).status().unwrap().success());
    assert_noticed(&stripped, IDENTITY);
    for seed in 0..20 {
        assert_eq!(failures_of(Program::new(&stripped).args(["panics", "long"]), seed)[0].identity, IDENTITY);
    }
}

#[test]
fn output_that_only_resembles_a_panic_is_no_failure() {
    for how in ["caller", "resumed"] {
        assert_eq!(failures_of(subject("panics").arg(how), 1), [], "{how}");
    }
}

#[test]
fn allowed_panics_are_only_output() {
    assert_eq!(failures_of(subject("panics thread").allow_panics(), 1), []);
    assert_eq!(failures_of(subject("panics silent").allow_panics(), 1), []);
    assert_eq!(run(&subject("panic").allow_panics(), 1, Policy::Random).value.1, 101);
}

#[test]
#[ignore = "compiles with each rustc in the variable COMPILERS: .ci/run programs_panics"]
fn panics_are_noticed_with_other_compilers_and_flags() {
    let directory = tempfile::tempdir().unwrap();
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/programs/src/bin/subject/panics.rs");
    std::fs::copy(source, directory.path().join("panics.rs")).unwrap();
    let main = "mod panics; fn main() { panics::panics(&std::env::args().nth(2).unwrap()) }";
    std::fs::write(directory.path().join("subject.rs"), main).unwrap();
    for rustc in std::env::var("COMPILERS").unwrap_or("rustc".to_owned()).split_whitespace() {
        for flags in [
            "-g",
            "-O -Cpanic=abort",
            "-O -Clto -Cstrip=symbols",
            "-O -Clto -Cpanic=abort -Csymbol-mangling-version=v0",
            "-O -Ctarget-feature=+crt-static",
            "-O -Crelocation-model=static",
        ] {
            println!("{rustc} {flags}");
            let mut build = Command::new(rustc);
            build.current_dir(directory.path()).args(["--edition=2021", "subject.rs"]).args(flags.split(' '));
            assert!(build.status().unwrap().success());
            assert_noticed(&directory.path().join("subject"), "program:subject:panic:panics.rs:8");
            if !flags.contains("strip") {
                assert_noticed_behind_hooks(&directory.path().join("subject"));
            }
        }
    }
}
