//! Trouble on the host is named, and is never a bug of the program. The programs are in `tests/host`.

use std::fs;
use std::process::Command;

use nix::libc;
use nix::sys::signal::Signal;
use tempfile::TempDir;

use super::{BUG_FOUND, Ended, HARNESS_FAILED, PASSED, dst, launch, program};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/host");

const SCENARIO: &str = r#"
[system]
name = "programs"
[system.roles.client]
command = "./client"
[run]
main = "1s"
[[workload]]
name = "program"
[[workload]]
name = "program"
phase = "final"
"#;

#[track_caller]
fn shell(directory: &TempDir, script: &str) {
    assert!(
        Command::new("sh").args(["-ec", script]).current_dir(directory.path()).status().unwrap().success(),
        "{script}"
    );
}

/// A scenario whose client passes with `lib/libcode.so`, and would fail with `bad.so`.
fn project() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("s.toml"), SCENARIO).unwrap();
    let script = format!(
        "mkdir lib
         echo 'int code(void) {{ return 0; }}' | cc -shared -fPIC -xc - -o lib/libcode.so
         echo 'int code(void) {{ return 1; }}' | cc -shared -fPIC -xc - -o bad.so
         cc -fPIE -pie '{SOURCES}/client.c' -Llib -lcode -Wl,-rpath,\"$PWD/lib\" -o client
         cc '{SOURCES}/deny.c' -o deny"
    );
    shell(&directory, &script);
    directory
}

#[track_caller]
fn blames_host(ended: Ended, cause: &str) {
    let printed = ended.out + &ended.err.join("\n");
    let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(matches!(ended.status.code(), Some(2 | 3)) && words.contains(cause), "expected `{cause}` in:\n{printed}");
    assert!(!["program:", "process:", "nondeterministic"].iter().any(|word| words.contains(word)), "{printed}");
}

#[test]
fn a_difference_between_two_runs_of_a_program_names_the_instructions_that_cannot_be_trapped() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("s.toml"), SCENARIO.replace("[run]", "history.model = 'none'\n[run]")).unwrap();
    let source =
        r#"int printf(const char *, ...); int main() { long n; asm("rdrand %0" : "=r"(n)); printf("%lx\n", n); }"#;
    fs::write(directory.path().join("client.c"), source).unwrap();
    shell(&directory, "cc -fPIE -pie -fno-asynchronous-unwind-tables -s client.c -o client");
    let summary = dst(&directory, "sweep s.toml --seeds 1 --verify --json").end().expect(HARNESS_FAILED).summary();
    assert!(summary["harness_examples"][0]["what"].as_str().unwrap().contains("`rdrand` or `rdseed`"), "{summary}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_denied_call_is_named() {
    let directory = project();
    dst(&directory, "sweep s.toml --seeds 2").end().expect(PASSED);
    let denied = libc::SECCOMP_RET_ERRNO | libc::EPERM as u32;
    let any = (-1, 0);
    for (action, call, (index, value), cause) in [
        (denied, libc::SYS_prctl, (0, libc::PR_SET_TSC), "PR_SET_TSC"),
        (denied, libc::SYS_prctl, (0, 59), "PR_SET_SYSCALL_USER_DISPATCH"),
        (denied, libc::SYS_memfd_create, any, "memfd_create"),
        (denied, libc::SYS_sigaltstack, any, "sigaltstack"),
        (denied, libc::SYS_madvise, (2, libc::MADV_DONTNEED), "madvise"),
        (libc::SECCOMP_RET_TRAP, libc::SYS_memfd_create, any, "memfd_create"),
        (libc::SECCOMP_RET_KILL_PROCESS, libc::SYS_memfd_create, any, "seccomp"),
    ] {
        for line in ["sweep s.toml --seeds 1000000 --jobs 1", "replay s.toml 1"] {
            let mut deny = Command::new(directory.path().join("deny"));
            deny.args(format!("{action} {call} {index} {value}").split(' ')).arg(program());
            blames_host(launch(deny, &directory, line, "").end(), cause);
        }
    }
}

#[test]
fn a_file_system_without_execution_is_named() {
    let directory = project();
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount"]);
        command
    };
    if !unshare().arg("true").status().is_ok_and(|status| status.success()) {
        // The test harness would capture `eprintln`.
        let note = b"a program on a noexec mount: skipped, because user namespaces are not available\n";
        return std::io::Write::write_all(&mut std::io::stderr(), note).unwrap();
    }
    for (path, file) in [("client", "/client as code"), ("lib", "/libcode.so as code")] {
        let mut command = unshare();
        let script = format!("mount --bind {path} {path}; mount -o remount,bind,noexec {path}; exec \"$0\" \"$@\"");
        command.args(["sh", "-ec", &script]).arg(program());
        let ended = launch(command, &directory, "sweep s.toml --seeds 3", "").end();
        assert!(ended.out.contains("noexec"), "{}", ended.out);
        blames_host(ended, file);
    }
}

#[test]
fn a_missing_library_is_named() {
    let directory = project();
    shell(&directory, "rm lib/libcode.so");
    blames_host(dst(&directory, "sweep s.toml --seeds 3").end(), "libcode.so: cannot open shared object file");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_goes_on_with_the_earlier_version_of_an_executable_or_a_library() {
    for (change, note) in [
        ("mv bad.so lib/libcode.so", "libcode.so` has other contents"),
        ("cat bad.so > lib/libcode.so", "libcode.so` has other contents"),
        ("rm -r lib", "libcode.so` is missing"),
        (": > client", "client` has other contents"),
        ("rm client", "client` is missing"),
    ] {
        let directory = project();
        let running = dst(&directory, "sweep s.toml --seeds 100000000 --jobs 1 --json");
        running.wait_for_runs();
        shell(&directory, change);
        running.wait_for_runs();
        running.signal(Signal::SIGINT);
        let summary = running.end().says(note).summary();
        assert_eq!(summary["passed"], summary["runs"], "{change}: {summary}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bundle_that_cannot_be_written_has_no_replay_line() {
    let directory = project();
    shell(&directory, "mv bad.so lib/libcode.so");
    let sweep = || dst(&directory, "sweep s.toml --seeds 1 --json --bundles out").end();
    let written = sweep().expect(BUG_FOUND).summary()["failures"][0].take();
    assert!(written["minimal"].is_string(), "{written}");
    // A directory without the mark of a bundle is never replaced.
    shell(&directory, "rm out/*/.dst-bundle out/*/minimal.toml");
    let failure = sweep().expect(HARNESS_FAILED).summary()["failures"][0].take();
    assert!(failure["minimal"].is_null() && failure["bundle"].is_null(), "{failure}");
}
