//! Small programs in C, each about one edge of Linux. `tests/programs/probes/answers.tsv` has what they print on Linux
//! 7.3 with ext4, for a user without privileges.

use std::process::Command;

use super::*;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/probes");

/// The probes that get an errno in the simulator, where a file ends at 16 GiB.
const DECLINED: [(&str, &str); 2] = [("sparse_terabyte", "EFBIG 1 small=1 0"), ("sparse_seek_data", "ENXIO")];

/// Builds the probes with the compiler that also links Rust's programs, and lists each with Linux's answer.
fn build(directory: &std::path::Path, linking: &str) -> (PathBuf, Vec<(&'static str, &'static str)>) {
    let path = directory.join("probe");
    let mut compiler = Command::new("cc");
    compiler
        .args(["-O1", "-w", "-fpie", linking, "probes.c", "-lm", "-pthread", "-ldl", "-Wl,-z,now", "-o"])
        .arg(&path);
    assert!(compiler.current_dir(SOURCES).status().unwrap().success());
    let answers: Vec<_> =
        include_str!("../../programs/probes/answers.tsv").lines().flat_map(|it| it.split_once('\t')).collect();
    let listed = String::from_utf8(Command::new(&path).output().unwrap().stdout).unwrap();
    assert!(listed.lines().eq(answers.iter().map(|(name, _)| *name)), "each probe needs an answer");
    (path, answers)
}

fn answer_in(output: &str) -> &str {
    output.lines().find_map(|line| line.strip_prefix("= ")).unwrap_or(output).trim_end()
}

#[test]
fn each_probe_gets_the_answer_of_linux() {
    compare("-pie");
}

#[test]
fn so_does_each_with_fixed_addresses() {
    compare("-no-pie");
}

fn compare(linking: &str) {
    let directory = tempfile::tempdir().unwrap();
    let (path, answers) = build(directory.path(), linking);
    for (name, of_linux) in answers {
        let expected = DECLINED.iter().find(|(declined, _)| *declined == name).map_or(of_linux, |(_, answer)| answer);
        let lines = run(&Program::new(&path).arg(name), 0, Policy::Random).value.0;
        assert_eq!(answer_in(&lines.join("\n")), expected, "{name}");
    }
}

#[test]
#[ignore = "needs root, for a network namespace: .ci/run differential"]
fn the_recorded_answers_are_those_of_this_kernel() {
    use std::os::unix::fs::PermissionsExt;

    let directory = tempfile::tempdir().unwrap();
    std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(0o777)).unwrap();
    let (path, answers) = build(directory.path(), "-pie");
    // A probe opens `/dev/stdout`, which must be a pipe of the same user.
    let line = r#"ip link set lo up && exec setpriv --reuid 65534 --regid 65534 --clear-groups \
                  sh -c 'mkdir "$1" && cd "$1" && "$0" "$1" 2>&1 | cat' "$0" "$1""#;
    for (name, expected) in answers {
        let mut command = Command::new("unshare");
        let output = command.args(["--net", "sh", "-c", line]).arg(&path).arg(name).current_dir(&directory).output();
        assert_eq!(answer_in(&String::from_utf8_lossy(&output.unwrap().stdout)), expected, "{name}");
    }
}
