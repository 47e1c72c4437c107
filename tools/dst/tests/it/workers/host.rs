//! Trouble on the host is named, and is never a bug of the program. The programs are in `tests/host`.

use e2e::{Ended, Exit, Project, run};
use nix::libc;
use nix::sys::signal::Signal;

use super::{misbehaving, program, start};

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

/// A scenario whose client passes with `lib/libcode.so`, and would fail with `bad.so`.
fn project() -> Project {
    let project = misbehaving();
    project.write("s.toml", SCENARIO);
    let script = format!(
        "mkdir lib
         echo 'int code(void) {{ return 0; }}' | cc -shared -fPIC -xc - -o lib/libcode.so
         echo 'int code(void) {{ return 1; }}' | cc -shared -fPIC -xc - -o bad.so
         cc -fPIE -pie '{SOURCES}/client.c' -Llib -lcode -Wl,-rpath,\"$PWD/lib\" -o client
         cc '{SOURCES}/deny.c' -o deny"
    );
    project.shell(&script);
    project
}

#[track_caller]
fn blames_host(ended: Ended, cause: &str) {
    assert!(matches!(ended.exit(), Exit::BadInput | Exit::HarnessFailed), "{ended}");
    let printed = ended.text();
    let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains(cause), "expected `{cause}` in:\n{printed}");
    assert!(!["program:", "process:", "nondeterministic"].iter().any(|word| words.contains(word)), "{printed}");
}

#[test]
fn a_difference_between_two_runs_of_a_program_names_the_instructions_that_cannot_be_trapped() {
    let project = misbehaving();
    project.write("s.toml", SCENARIO.replace("[run]", "history.model = 'none'\n[run]"));
    let source =
        r#"int printf(const char *, ...); int main() { long n; asm("rdrand %0" : "=r"(n)); printf("%lx\n", n); }"#;
    project.write("client.c", source);
    project.shell("cc -fPIE -pie -fno-asynchronous-unwind-tables -s client.c -o client");
    let summary = project.dst("sweep s.toml --seeds 1 --verify --json").expect(Exit::HarnessFailed).summary();
    assert!(summary["harness_examples"][0]["what"].as_str().unwrap().contains("`rdrand` or `rdseed`"), "{summary}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_denied_call_is_named() {
    let project = project();
    project.dst("sweep s.toml --seeds 2").expect(Exit::Passed);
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
            let mut deny = project.command_of(project.path("deny"), &format!("{action} {call} {index} {value}"));
            blames_host(run(deny.arg(program()).args(line.split(' '))), cause);
        }
    }
}

#[test]
fn a_file_system_without_execution_is_named() {
    let project = project();
    let unshare = || project.command_of("unshare", "--map-root-user --mount");
    if !unshare().arg("true").status().is_ok_and(|status| status.success()) {
        // The test harness would capture `eprintln`.
        let note = b"a program on a noexec mount: skipped, because user namespaces are not available\n";
        return std::io::Write::write_all(&mut std::io::stderr(), note).unwrap();
    }
    for (path, file) in [("client", "/client as code"), ("lib", "/libcode.so as code")] {
        let mut command = unshare();
        let script = format!("mount --bind {path} {path}; mount -o remount,bind,noexec {path}; exec \"$0\" \"$@\"");
        command.args(["sh", "-ec", &script]).arg(program()).args(["sweep", "s.toml", "--seeds", "3"]);
        blames_host(run(&mut command).prints("noexec"), file);
    }
}

#[test]
fn a_missing_library_is_named() {
    let project = project();
    project.shell("rm lib/libcode.so");
    blames_host(project.dst("sweep s.toml --seeds 3"), "libcode.so: cannot open shared object file");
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
        let project = project();
        let running = start(&project, "sweep s.toml --seeds 100000000 --jobs 1 --json");
        running.wait_for_runs();
        project.shell(change);
        running.wait_for_runs();
        running.signal(Signal::SIGINT);
        let summary = running.end().says(note).summary();
        assert_eq!(summary["passed"], summary["runs"], "{change}: {summary}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bundle_that_cannot_be_written_has_no_replay_line() {
    let project = project();
    project.shell("mv bad.so lib/libcode.so");
    let sweep = || project.dst("sweep s.toml --seeds 1 --json --bundles out");
    let written = sweep().expect(Exit::BugFound).summary()["failures"][0].take();
    assert!(written["minimal"].is_string(), "{written}");
    // A directory without the mark of a bundle is never replaced.
    project.shell("rm out/*/.dst-bundle out/*/minimal.toml");
    let failure = sweep().expect(Exit::HarnessFailed).summary()["failures"][0].take();
    assert!(failure["minimal"].is_null() && failure["bundle"].is_null(), "{failure}");
}
