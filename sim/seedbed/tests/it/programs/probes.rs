//! Compares the simulator with Linux by *probes*: small programs in C, each of which tests one edge case.
//!
//! All probes are in one executable, which runs the probe that its argument names, or lists them if it has none. The
//! file `answers.tsv` beside their sources records what they print on Linux 7.3 with ext4.

use std::path::Path;
use std::process::Command;

use super::*;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/programs/probes");
const ANSWERS: &str = include_str!("../../../../testing/programs/probes/answers.tsv");

/// The capabilities of a probe that runs as root on the host, in the syntax of setpriv(1).
const CAPABILITIES: &str = "-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_bind_service";

/// A row of `answers.tsv`.
struct Probe {
    name: &'static str,
    linux_answer: &'static str,
}

impl Probe {
    fn all() -> Vec<Probe> {
        let rows = ANSWERS.lines().filter_map(|line| line.split_once('\t'));
        rows.map(|(name, linux_answer)| Probe { name, linux_answer }).collect()
    }

    fn runs_as_root(&self) -> bool {
        self.name.starts_with("root_")
    }

    /// The expected answer in the simulator, which differs only because it limits a file to 16 GiB.
    fn simulated_answer(&self) -> &'static str {
        match self.name {
            "sparse_terabyte" => "EFBIG 1 small=1 0",
            "sparse_seek_data" => "ENXIO",
            _ => self.linux_answer,
        }
    }
}

/// Builds the executable with the linker flag `-pie` or `-no-pie`, and returns its path.
fn build(directory: &Path, linking: &str) -> PathBuf {
    let cc = |arguments: &[&str]| {
        assert!(Command::new("cc").args(arguments).current_dir(directory).status().unwrap().success());
    };

    // Both kinds of executable are linked from the same object file.
    if !directory.join("probes.o").exists() {
        cc(&["-O1", "-w", "-fpie", "-pthread", "-c", &format!("{SOURCES}/probes.c")]);
    }
    let path = directory.join(linking.trim_start_matches('-')).join("probe");
    std::fs::create_dir(path.parent().unwrap()).unwrap();
    cc(&[linking, "probes.o", "-lm", "-pthread", "-ldl", "-Wl,-z,now", "-o", path.to_str().unwrap()]);

    let listed = String::from_utf8(Command::new(&path).output().unwrap().stdout).unwrap();
    assert!(listed.lines().eq(Probe::all().iter().map(|probe| probe.name)), "each probe needs an answer");
    path
}

/// The text of the line `= ANSWER`, or the whole output if a probe has not printed such a line.
fn answer_in(output: &str) -> &str {
    output.lines().find_map(|line| line.strip_prefix("= ")).unwrap_or(output).trim_end()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn each_probe_gets_the_answer_of_linux_also_with_fixed_addresses() {
    let directory = tempfile::tempdir().unwrap();
    for linking in ["-pie", "-no-pie"] {
        let path = build(directory.path(), linking);
        for probe in Probe::all() {
            let mut program = Program::new(&path).arg(probe.name);
            if probe.runs_as_root() {
                program = program.user("root");
            }
            let (lines, _) = run(&program, 0, Policy::Random).value;
            assert_eq!(answer_in(&lines.join("\n")), probe.simulated_answer(), "{} with {linking}", probe.name);
        }
    }
}

#[test]
#[ignore = "needs root, for a network namespace: .ci/run differential"]
fn the_recorded_answers_are_those_of_this_kernel() {
    use std::os::unix::fs::PermissionsExt;

    let directory = tempfile::tempdir().unwrap();
    std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(0o777)).unwrap();
    let path = build(directory.path(), "-pie");

    // The parameters are the executable, the name of the probe, the user and the capabilities. The output goes through
    // `cat` because a probe opens `/dev/stdout`, which must be a pipe of the same user.
    let line = r#"ip link set lo up && exec setpriv --reuid $2 --regid $2 --bounding-set $3 --clear-groups \
                  sh -c 'mkdir "$1" && cd "$1" && "$0" "$1" 2>&1 | cat' "$0" "$1""#;
    for probe in Probe::all() {
        // A background job inherits signals that are ignored, and the answers are for their default actions.
        let mut command = Command::new("env");
        command.args(["--default-signal", "unshare", "--net", "sh", "-c", line]);
        let user = if probe.runs_as_root() { "0" } else { "65534" };
        let output = command.arg(&path).args([probe.name, user, CAPABILITIES]).current_dir(&directory).output();
        assert_eq!(answer_in(&String::from_utf8_lossy(&output.unwrap().stdout)), probe.linux_answer, "{}", probe.name);
    }
}
