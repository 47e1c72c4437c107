//! What goes wrong in a program is a failure that says what and where.

use seedbed::Failure;

use super::*;

pub(super) fn failure_of(program: Program) -> Failure {
    let run = printed(1, |sim| {
        serve(sim, program);
        sim.run_for(20 * SECOND);
    });
    assert_eq!(run.failures.len(), 1, "{:?}", run.failures);
    run.failures[0].clone()
}

#[test]
fn each_failure_has_its_signature_and_its_place() {
    let rows = [
        ("exit", "program:subject:exit-3", "subject on a exited with code 3\n  its last output:\n    about to exit"),
        ("return", "program:subject:exit-0", "exited with code 0"),
        ("panic", "program:subject:panic:src/bin/subject/failures.rs", ": on purpose\n  in the main thread\n    at "),
        (
            "abort",
            "program:subject:SIGABRT",
            "died: the main thread aborted\n    at programs/src/bin/subject/failures.rs:",
        ),
        (
            "fault",
            "program:subject:SIGSEGV",
            "received SIGSEGV at address 0x40\n    at programs/src/bin/subject/failures.rs:10 in subject::failures::write_through\n",
        ),
        ("overflow", "program:subject:stack-overflow", "thread 101 overflowed its stack"),
        (
            "spin",
            "livelock:subject",
            "has run for 5s without waiting, and no thread has made progress\n  the main thread polls\n    at programs/src/bin/subject/failures.rs:",
        ),
    ];
    for (how, signature, text) in rows {
        let failure = failure_of(subject(how).livelock_after(5 * SECOND));
        assert!(
            failure.signature == signature && failure.explanation.contains(text),
            "{how}: {}: {}",
            failure.signature,
            failure.explanation
        );
    }
}

#[test]
fn an_exit_has_the_cause_that_its_output_shows() {
    let other = subject("exit").exit_cause("other", "never printed");
    assert_eq!(failure_of(other.clone()).signature, "program:subject:exit-3");
    let told = other.exit_cause("told", "to exit");
    let failure = failure_of(told.clone());
    assert_eq!(failure.signature, "program:subject:exit-3:told");
    assert!(failure.mentions.actual.unwrap().text().contains("to exit"));
    assert_eq!(failure_of(told.restart_on_exit()).signature, "program:subject:exit-3:told");
}

#[test]
fn a_cause_is_found_at_the_top_of_the_last_stack_trace_but_not_of_earlier_ones() {
    let trace = "echo EOFException; echo '  at read_header'; for i in $(seq 20); do echo '  at caller'; done";
    let signature_after =
        |lines: &str| failure_of(shell(&format!("{lines}; exit 1")).exit_cause("empty-log", "read_header")).signature;
    assert_eq!(signature_after(trace), "program:sh:exit-1:empty-log");
    assert_eq!(signature_after(&format!("{trace}; seq 12")), "program:sh:exit-1");
    assert_eq!(signature_after(&format!("{trace}; {}", trace.replace("read_header", "write"))), "program:sh:exit-1");
}

#[test]
fn a_deadlock_names_each_thread_and_its_backtrace() {
    let Failure { signature, explanation, .. } = failure_of(subject("deadlock"));
    assert_eq!(signature, "deadlock:subject");
    for thread in ["the main thread", "thread 101 (other)"] {
        assert!(explanation.contains(&format!("\n  {thread} waits for the futex at 0x")), "{explanation}");
    }
    assert_eq!(explanation.matches("failures.rs:22 in subject::failures::lock_both").count(), 2, "{explanation}");
}

#[test]
fn two_executables_of_one_name_are_an_error() {
    let mut description = seedbed::system::Description::default();
    for path in ["/old/server", "/new/server"] {
        description.executables.push(std::sync::Arc::new(Executable::installed(path)));
    }
    assert_eq!(description.errors(), ["two executables are named `server`, so only the first would run: rename one"]);
}

#[test]
fn an_executable_that_cannot_be_loaded_is_one_clear_error() {
    let directory = tempfile::tempdir().unwrap();
    let whole = std::fs::read(built("subject")).unwrap();
    let patched = |at: usize, byte: u8| [&whole[..at], &[byte], &whole[at + 1..]].concat();
    let rows = [
        ("script", b"#!/no/sh\n".to_vec(), "is a script, and its interpreter /no/sh cannot be read"),
        ("empty", Vec::new(), "is not an ELF executable for x86-64"),
        ("arm", patched(18, 183), "is not an ELF executable for x86-64"),
        ("object", patched(16, 1), "is an object file"),
        ("truncated", whole[..5000].to_vec(), "is truncated or damaged"),
    ];
    for (name, bytes, text) in rows {
        let path = directory.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        let error = Executable::installed(&path).prepare().unwrap_err().to_string();
        let failure = failure_of(Program::new(&path));
        assert!(error.contains(text) && failure.explanation.ends_with(&error), "{error}");
        assert_eq!(failure.signature, format!("program:{name}:cannot-load"));
    }
    let error = |executable: Executable| executable.prepare().unwrap_err().to_string();
    assert_eq!(error(Executable::installed("no-such-program")), "`no-such-program` is not in PATH: install it");
    let misspelt = error(Executable::cargo(concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/programs"), "sujbect"));
    assert!(misspelt.contains("there is no such binary, expected one of: "), "{misspelt}");
    assert!(failure_of(Program::new("undeclared")).explanation.contains("declare it with `executable`"));
}
