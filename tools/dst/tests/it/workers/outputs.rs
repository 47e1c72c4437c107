//! Every output of every command: a bad destination is refused before the work begins, and no file of the user is lost.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Exit, Project, run};

use super::{program, scenarios};

/// What a command does if the file that it wrote before is still there.
#[derive(Clone, Copy, PartialEq)]
enum Again {
    Replaces,
    Refuses,
}
use Again::*;

/// The commands that write the file `OUT`. They run in a [`project`].
const FILES: [(&str, Again); 20] = [
    ("sweep calm.toml --seeds 1 --junit OUT", Replaces),
    ("sweep calm.toml --seeds 1 --markdown OUT", Replaces),
    ("merge results --junit OUT", Replaces),
    ("merge results --markdown OUT", Replaces),
    ("merge results --trends OUT", Replaces),
    ("merge results --trends trends.html --markdown OUT", Replaces),
    ("resume SWEEP 1 --junit OUT", Replaces),
    ("resume SWEEP 1 --markdown OUT", Replaces),
    ("explain calm.toml 0 -o OUT", Replaces),
    ("check-history stale.edn --model register -o OUT", Replaces),
    ("maelstrom test -w echo --bin /bin/true --time-limit 1 --seeds 1 -o OUT", Replaces),
    ("maelstrom test -w echo --bin /bin/true --time-limit 1 --seeds 1 --junit OUT", Replaces),
    ("test --seeds 1 --junit OUT -- /bin/true", Replaces),
    ("shrink panics.toml 1 --max-runs 1 -o OUT", Refuses),
    ("replay calm.toml 0 --keep OUT", Refuses),
    ("replay calm.toml 0 --freeze --keep OUT", Refuses),
    ("export calm.toml 0 --pcap OUT", Refuses),
    ("export calm.toml 0 --perfetto OUT", Refuses),
    ("export calm.toml 0 --history OUT", Refuses),
    ("export calm.toml 0 --history history.jsonl --force --perfetto OUT", Replaces),
];

/// The commands that write below the directory `OUT`.
const DIRECTORIES: [&str; 5] = [
    "sweep panics.toml --seeds 2 --bundles OUT",
    "sweep calm.toml --seeds 1 --results OUT",
    "merge results --bundles OUT",
    "new system my_store --git https://example.com/seedbed.git --into OUT/my_store",
    "man OUT",
];

/// The commands that choose the name of a file themselves, with that name.
const IMPLIED: [(&str, &str); 3] = [
    ("explain calm.toml 0", "run.html"),
    ("new scenario etcd first", "scenarios/etcd/first.toml"),
    ("man .", "dst-sweep.1"),
];

/// A project with the inputs of all commands, and with things that no command may replace.
fn project() -> Project {
    let project = scenarios(&[("calm", "seeds = {}"), ("panics", "seeds = { panic = [1] }")]);
    project.dst("sweep calm.toml --seeds 1 --results results").expect(Exit::Passed);
    let read = "{:process 0, :type :invoke, :f :read, :value nil}\n{:process 0, :type :ok, :f :read, :value 1}\n";
    project.write("stale.edn", read);
    fs::create_dir(project.path("directory")).unwrap();
    symlink("calm.toml", project.path("link")).unwrap();
    symlink("nowhere", project.path("dangling")).unwrap();
    project.shell("mkfifo fifo");
    project
}

fn line(project: &Project, command: &str, out: &str) -> String {
    let sweep = fs::read_dir(project.path("results/sweeps")).unwrap().next().unwrap().unwrap().path();
    command.replace("OUT", out).replace("SWEEP", sweep.to_str().unwrap())
}

/// The inode number and the bytes of everything below a directory.
fn contents(directory: &Path) -> BTreeMap<PathBuf, (u64, Vec<u8>)> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let path = entry.path();
        let metadata = entry.metadata().unwrap();
        if metadata.is_dir() {
            all.extend(contents(&path));
        }
        let bytes = if metadata.is_file() { fs::read(&path).unwrap() } else { Vec::new() };
        all.insert(path, (metadata.ino(), bytes));
    }
    all
}

/// Asserts that a command ends with one error about `out`, has printed no result, and has changed no file.
#[track_caller]
fn assert_refuses(project: &Project, mut command: Command, out: &str) {
    let before = contents(project.directory());
    let ended = run(&mut command).expect(Exit::BadInput);
    assert_eq!(ended.out, "", "{ended}");
    let error = ended.err.split_once("error: ").expect(&ended.err).1;
    assert!(error.contains(out) && error.contains("help: ") && !error.contains(".tmp\""), "{ended}");
    let after = contents(project.directory());
    // `maelstrom` has written its scenario before its sweep begins.
    let changed =
        before.iter().find(|(path, old)| after.get(*path) != Some(old) && !path.iter().any(|it| it == "store"));
    assert_eq!(changed.map(|(path, _)| path), None, "{command:?}");
}

#[track_caller]
fn refuses(project: &Project, command: &str, out: &str) {
    assert_refuses(project, project.command(&line(project, command, out)), out.trim_end_matches("/out"));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn each_command_refuses_an_invalid_output_path() {
    let project = project();
    // Not even root can create a file in /proc.
    let places = ["directory", "link", "dangling", "fifo", "new/", "calm.toml/out", "/proc/out", &"x".repeat(300)];
    for (command, _) in FILES {
        places.iter().for_each(|out| refuses(&project, command, out));
        if !command.contains("--force") {
            refuses(&project, command, "panics.toml");
        }
    }
    for command in DIRECTORIES {
        ["calm.toml", "dangling", "fifo", "/proc", "/proc/out"].iter().for_each(|out| refuses(&project, command, out));
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_command_replaces_only_its_own_unedited_output() {
    let project = project();
    let file = project.path("out");
    for (command, again) in FILES {
        let writes = || {
            let old = fs::metadata(&file).map(|old| old.ino()).ok();
            // The open file keeps its inode number from being used again.
            let _old = fs::File::open(&file);
            let ended = project.dst(&line(&project, command, "out"));
            assert_ne!(fs::metadata(&file).map(|new| new.ino()).ok(), old, "{ended}");
        };
        // As from mktemp(1).
        fs::write(&file, "").unwrap();
        writes();
        if again == Replaces {
            writes()
        } else {
            refuses(&project, command, "out")
        }
        let written = fs::read(&file).unwrap();
        let mut edited = written.clone();
        edited.insert(written.len() / 3, b'!');
        for text in [edited, [&written[..], b"my notes\n"].concat()].iter().filter(|_| !command.contains("--force")) {
            fs::write(&file, text).unwrap();
            refuses(&project, command, "out");
        }
    }
    project.dst("explain calm.toml 0 -o page").expect(Exit::Passed);
    refuses(&project, "sweep calm.toml --seeds 1 --junit OUT", "page");
}

#[test]
fn a_name_that_the_command_chooses_is_checked_too() {
    let project = project();
    for (command, file) in IMPLIED {
        project.write(file, "mine");
        refuses(&project, command, file);
    }
    assert!(!project.path("dst.1").exists(), "all pages are checked before the first is written");
}

#[test]
fn two_outputs_cannot_be_one_file() {
    let project = project();
    for (command, out) in [
        ("sweep calm.toml --seeds 1 --junit a --markdown OUT", "directory/../a"),
        ("merge results --markdown b --trends OUT", "./b"),
        ("export calm.toml 0 --force --pcap c --history OUT", "./c"),
    ] {
        refuses(&project, command, out);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_directory_without_write_permission_is_refused() {
    const NOBODY: u32 = 65534;
    let project = project();
    project.dst("replay calm.toml 0 --keep kept.toml").expect(Exit::Passed);
    // Root may write anywhere, so another user runs the commands, from a place that it can reach.
    let is_root = project.directory().metadata().unwrap().uid() == 0;
    let copy = tempfile::tempdir().unwrap();
    let executable = copy.path().join("dst");
    run(Command::new("cp").arg(program()).arg(&executable)).expect_success();
    let sweep = PathBuf::from(line(&project, "SWEEP", ""));
    let set_mode = |mode| {
        for directory in [project.directory(), &sweep, copy.path()] {
            fs::set_permissions(directory, Permissions::from_mode(mode)).unwrap();
        }
    };
    set_mode(0o555);
    let others = [("sweep kept.toml --refresh", "kept.toml"), ("resume SWEEP 1", "sweeps"), ("test -- /bin/false", "")];
    let implied = IMPLIED.map(|(command, _)| (command, ""));
    for (command, named) in DIRECTORIES.map(|command| (command, "out")).into_iter().chain(implied).chain(others) {
        let mut program = project.command_of(&executable, &line(&project, command, "out"));
        if is_root {
            program.uid(NOBODY).gid(NOBODY);
        }
        assert_refuses(&project, program, named);
    }
    set_mode(0o755);
}

#[test]
fn an_input_without_an_end_is_refused() {
    let project = project();
    for command in [
        "check /dev/zero",
        "sweep /dev/zero",
        "replay /dev/zero 0",
        "explain calm.toml 0 --diff /dev/zero",
        "check-history /dev/zero --model register",
    ] {
        project.dst(command).expect(Exit::BadInput).mentions(&["expected at most"]);
    }
}
