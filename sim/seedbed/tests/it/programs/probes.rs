//! Small programs in C, each about one edge of Linux. `answers.tsv` beside their sources has what they print on Linux
//! 7.3 with ext4, for a user without privileges. Those named `root_*` start as root, with the capabilities below.

use std::process::Command;

use super::*;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/programs/probes");

const CAPABILITIES: &str = "-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_bind_service";

/// The probes that get an errno in the simulator, where a file ends at 16 GiB.
const DECLINED: [(&str, &str); 2] = [("sparse_terabyte", "EFBIG 1 small=1 0"), ("sparse_seek_data", "ENXIO")];

/// Builds the probes with the compiler that also links Rust's programs, and lists each with Linux's answer.
fn build(directory: &std::path::Path, linking: &str) -> (PathBuf, Vec<(&'static str, &'static str)>) {
    let cc = |arguments: &[&str]| {
        assert!(Command::new("cc").args(arguments).current_dir(directory).status().unwrap().success());
    };
    if !directory.join("probes.o").exists() {
        cc(&["-O1", "-w", "-fpie", "-pthread", "-c", &format!("{SOURCES}/probes.c")]);
    }
    let path = directory.join(&linking[1..]).join("probe");
    std::fs::create_dir(path.parent().unwrap()).unwrap();
    cc(&[linking, "probes.o", "-lm", "-pthread", "-ldl", "-Wl,-z,now", "-o", path.to_str().unwrap()]);
    let answers: Vec<_> = include_str!("../../../../testing/programs/probes/answers.tsv")
        .lines()
        .flat_map(|it| it.split_once('\t'))
        .collect();
    let listed = String::from_utf8(Command::new(&path).output().unwrap().stdout).unwrap();
    assert!(listed.lines().eq(answers.iter().map(|(name, _)| *name)), "each probe needs an answer");
    (path, answers)
}

fn answer_in(output: &str) -> &str {
    output.lines().find_map(|line| line.strip_prefix("= ")).unwrap_or(output).trim_end()
}

#[test]
fn each_probe_gets_the_answer_of_linux_also_with_fixed_addresses() {
    let directory = tempfile::tempdir().unwrap();
    for linking in ["-pie", "-no-pie"] {
        compare(directory.path(), linking);
    }
}

fn compare(directory: &std::path::Path, linking: &str) {
    let (path, answers) = build(directory, linking);
    for (name, of_linux) in answers {
        let expected = DECLINED.iter().find(|(declined, _)| *declined == name).map_or(of_linux, |(_, answer)| answer);
        let probe = Program::new(&path).arg(name);
        let probe = if name.starts_with("root_") { probe.user("root") } else { probe };
        let lines = run(&probe, 0, Policy::Random).value.0;
        assert_eq!(answer_in(&lines.join("\n")), expected, "{name} with {linking}");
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
    let line = r#"ip link set lo up && exec setpriv --reuid $2 --regid $2 --bounding-set $3 --clear-groups \
                  sh -c 'mkdir "$1" && cd "$1" && "$0" "$1" 2>&1 | cat' "$0" "$1""#;
    for (name, expected) in answers {
        // A background job inherits signals that are ignored, and the answers are for their default actions.
        let mut command = Command::new("env");
        command.args(["--default-signal", "unshare", "--net", "sh", "-c", line]);
        let user = if name.starts_with("root_") { "0" } else { "65534" };
        let output = command.arg(&path).args([name, user, CAPABILITIES]).current_dir(&directory).output();
        assert_eq!(answer_in(&String::from_utf8_lossy(&output.unwrap().stdout)), expected, "{name}");
    }
}
