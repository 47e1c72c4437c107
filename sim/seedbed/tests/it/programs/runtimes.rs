//! Programs in Go and in Java with the default settings of their runtimes, and what runtimes see of the processor.

use std::process::Command;

use seedbed::Failure;

use super::*;

pub(super) const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/programs");

/// Builds the subject with each compiler that `GO` lists, in the ways that change where its table of functions is.
pub(super) fn go_subjects(test: &str) -> Vec<Program> {
    let compilers = std::env::var("GO").unwrap_or("go".to_owned());
    let ways = [
        ("exe", "0", ""),
        ("exe", "1", "-s -linkmode=external"),
        ("pie", "0", "-s -w"),
        ("pie", "1", "-s -linkmode=external"),
    ];
    let builds = compilers.split(' ').flat_map(|go| ways.map(|way| (go, way)));
    let build = |(index, (go, (mode, cgo, flags))): (usize, (&str, (&str, &str, &str)))| {
        let path = PathBuf::from(format!("{}/go-{test}-{index}/subject", env!("CARGO_TARGET_TMPDIR")));
        let mut command = Command::new(go);
        command.args(["build", "-buildmode", mode, "-trimpath", "-buildvcs=false", "-ldflags", flags, "-o"]).arg(&path);
        command.env("CGO_ENABLED", cgo).env("CC", "cc").current_dir(format!("{SOURCES}/go"));
        assert!(command.status().unwrap().success());
        Program::new(path)
    };
    builds.enumerate().map(build).collect()
}

fn failure_of(program: Program) -> Failure {
    let run = seedbed::simulate(1, |sim| sim.wait(sim.client("a", output(program)), 20 * SECOND).is_ok());
    run.unwrap().failures.remove(0)
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn go_serves_collects_and_waits_and_repeats_exactly() {
    for program in go_subjects("works") {
        for (command, expected) in [
            ("web", &["150"][..]),
            ("collects", &["done"]),
            ("waits", &["1s", "1s"]),
            ("sleeps", &["true", "true"]),
            ("spawns", &["HELLO", "signal: killed"]),
        ] {
            let program = program.clone().arg(command);
            for (seed, policy) in (0..4).zip([Policy::Random, Policy::Pct].repeat(2)) {
                let [first, second] = [(); 2].map(|()| run(&program, seed, policy));
                assert_eq!(
                    (&first.value.0[..], first.value.1),
                    (&Vec::from_iter(expected.iter().map(|it| it.to_string()))[..], 0)
                );
                assert_eq!(first.digest, second.digest, "{program:?}, seed {seed}");
            }
        }
    }
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn go_fails_with_its_message_and_its_stack() {
    for program in go_subjects("fails") {
        let Failure { signature, identity, explanation, .. } = failure_of(program.clone().arg("panics"));
        assert_eq!(signature, "program:subject:panic:subject/main.go");
        let line = identity.rsplit(':').next().unwrap();
        assert!(
            explanation.starts_with("subject on a panicked: runtime error: invalid memory address"),
            "{explanation}"
        );
        assert!(explanation.contains(&format!("\n    at subject/main.go:{line} in main.store")), "{explanation}");

        let fatal = failure_of(program.clone().arg("unlocks"));
        assert_eq!(fatal.signature, "program:subject:fatal:sync-unlock-of-unlocked-mutex");
        assert!(fatal.explanation.contains(" in main.unlocks"), "{}", fatal.explanation);

        assert_eq!(run(&program.clone().arg("recovers"), 1, Policy::Random).value, (vec!["recovered".to_owned()], 2));
        assert_eq!(run(&program.arg("panics").allow_panics(), 1, Policy::Random).value.1, 2);
    }
}

fn java_subject(test: &str) -> Program {
    let classes = format!("{}/java-{test}", env!("CARGO_TARGET_TMPDIR"));
    let compiled = Command::new("javac").args(["-d", &classes, &format!("{SOURCES}/java/Subject.java")]).status();
    assert!(compiled.unwrap().success());
    let java = Executable::installed("java").prepare().unwrap();
    let home = java.ancestors().nth(2).unwrap();
    Program::new(&java)
        .mount(home, home.to_str().unwrap())
        .mount(classes, "/classes")
        .args(["-cp", "/classes", "Subject"])
}

#[test]
#[ignore = "needs a JDK: .ci/run programs_runtimes"]
fn java_compiles_collects_and_repeats_exactly() {
    let program = java_subject("works").arg("works");
    for (seed, policy) in [(0, Policy::Random), (1, Policy::Pct)] {
        let [first, second] = [(); 2].map(|()| run(&program, seed, policy));
        assert_eq!((first.value, first.digest), ((vec!["10".to_owned(); 3], 0), second.digest));
    }
}

#[test]
#[ignore = "needs a JDK: .ci/run programs_runtimes"]
fn java_is_preempted_in_a_spin_loop_at_each_level_of_compilation() {
    let program = java_subject("spins").arg("spins");
    // At level 3 the compiled code counts its rounds for ever, and at level 0 the interpreter does.
    for level in [0, 1, 3, 4] {
        let program = program.clone().env("JAVA_TOOL_OPTIONS", format!("-XX:TieredStopAtLevel={level}"));
        let [first, second] = [(); 2].map(|()| run(&program, 0, Policy::Random));
        assert_eq!((first.value, first.digest), ((vec!["done".to_owned()], 0), second.digest), "level {level}");
    }
}

#[test]
#[ignore = "needs a JDK: .ci/run programs_runtimes"]
fn java_gets_a_heap_of_its_own_unless_its_collector_needs_the_addresses() {
    let lines_with = |options| {
        let program = java_subject("heap").env("JAVA_TOOL_OPTIONS", options).arg("works");
        let (lines, code) = run(&program, 0, Policy::Random).value;
        assert_eq!(code, 0, "{lines:?}");
        lines
    };
    let lines = lines_with("-Xlog:gc+heap+coops=debug");
    assert!(lines.iter().any(|line| line.contains("Heap address: 0x00004")), "{lines:?}");
    assert_eq!(lines_with("-XX:+UseZGC -XX:-ZUncommit -Xmx256m"), ["10"; 3]);
}

#[test]
#[ignore = "needs a JDK: .ci/run programs_runtimes"]
fn java_fails_at_an_uncaught_exception_although_other_threads_go_on() {
    let program = java_subject("fails");
    for (command, thread) in [("thread", "worker"), ("main", "main")] {
        let Failure { signature, identity, explanation, .. } = failure_of(program.clone().arg(command));
        assert_eq!(signature, "program:java:exception:java.lang.IllegalStateException");
        assert!(identity.ends_with(":Subject.fail"), "{identity}");
        for part in
            [&format!("thread \"{thread}\": "), ": on purpose\n  Caused by: java.lang.", "\n    at Subject.java:"]
        {
            assert!(explanation.contains(part), "{explanation}");
        }
    }
}

/// Checks that a runtime sees no AVX2, unless the program asks for it.
fn hides_avx2(program: Program, (name, value): (&str, &str), shows_it: fn(&str) -> bool) {
    let sees_it = |program: &Program| {
        let (lines, code) = run(program, 1, Policy::Random).value;
        assert_eq!(code, 0, "{lines:?}");
        lines.iter().any(|line| shows_it(line))
    };
    assert!(!sees_it(&program));
    assert!(sees_it(&program.env(name, value)));
}

#[test]
#[ignore = "needs OpenSSL: .ci/run programs_runtimes"]
fn openssl_sees_a_fixed_processor() {
    let program = Program::new("/usr/bin/openssl").args(["info", "-cpusettings"]);
    hides_avx2(program, ("OPENSSL_ia32cap", "~0:~0"), |line| {
        let leaf_7 = line.split([':', ' ']).nth(1).unwrap().trim_start_matches("0x");
        u64::from_str_radix(leaf_7, 16).unwrap() & 1 << 5 != 0
    });
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn go_sees_a_fixed_processor() {
    for program in go_subjects("features") {
        let (lines, _) = run(&program.arg("features"), 1, Policy::Random).value;
        assert_eq!(lines[0], "GODEBUG: can not enable \"adx\", missing CPU support");
    }
}

#[test]
#[ignore = "needs a JDK: .ci/run programs_runtimes"]
fn java_sees_a_fixed_processor() {
    hides_avx2(java_subject("features").arg("features"), ("JAVA_TOOL_OPTIONS", "-XX:UseAVX=2"), |line| line == "2");
}
