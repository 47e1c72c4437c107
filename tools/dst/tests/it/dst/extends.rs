//! Tests of scenarios that extend another file, their *base*.

use std::fs;
use std::path::Path;

use e2e::{Exit, Project, assert_has};

use super::dst;
use crate::workers::program;

/// Writes a base, and beside it a directory with a scenario that extends it. Returns the paths of both files.
fn write_scenarios(directory: &Path, base: &str, own: &str) -> (String, String) {
    let base_path = directory.join("base.toml");
    let own_path = directory.join("scenarios/own.toml");
    fs::create_dir_all(directory.join("scenarios")).unwrap();
    fs::write(&base_path, base).unwrap();
    fs::write(&own_path, format!("extends = '../base.toml'\n{own}")).unwrap();
    (base_path.display().to_string(), own_path.display().to_string())
}

const PLAIN: &str = "[system]\nname = 'plain'\nclients = 1\n[run]\nmain = '100ms'\n";

#[test]
fn errors_and_unmet_obligations_name_their_line_in_the_base() {
    let directory = tempfile::tempdir().unwrap();
    let (base, own) = write_scenarios(directory.path(), &PLAIN.replace("clients", "clinets"), "");
    let error = &dst(&format!("check {own} --json")).expect(Exit::BadInput).json()[0];
    let shown = base.replace("base.toml", "scenarios/../base.toml");
    assert_eq!(error["scenario"], own);
    assert_eq!(error["path"], shown);
    assert_eq!(error["line"], 3);

    // Both files get a rule that never fires. Only the location in the base needs the name of its file.
    let never = "[[fault]]\nwhen = { op = 'write', nth = 1000000 }\nfor = '1ms'\ndo.pause = 'server'\n";
    write_scenarios(directory.path(), &format!("{PLAIN}{never}"), never);
    let summary = dst(&format!("sweep {own} --seeds 20 --json")).expect(Exit::Inconclusive).last();
    assert_has(&summary["unmet"].to_string(), &[&format!("`fault-1` (line 6 of {shown})"), "`fault-2` (line 2)"]);
}

#[test]
fn saved_results_are_not_used_after_the_base_has_changed() {
    let directory = tempfile::tempdir().unwrap();

    // Returns the number of distinct sweeps in the directory of results.
    let sweeps_after = |base: &str| {
        let (_, own) = write_scenarios(directory.path(), base, "");
        dst(&format!("sweep {own} --seeds 1 --results {}/results", directory.path().display())).expect(Exit::Passed);
        fs::read_dir(directory.path().join("results/sweeps")).unwrap().count()
    };
    assert_eq!(sweeps_after(PLAIN), 1);
    assert_eq!(sweeps_after(PLAIN), 1);
    assert_eq!(sweeps_after(&PLAIN.replace("100ms", "200ms")), 2);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bundle_has_the_base_and_the_included_files() {
    let directory = tempfile::tempdir().unwrap();
    let base = "
        [system]
        name = 'programs'

        [system.roles.server]
        command = 'sh'
        args = ['/script']
        files.'/script'.include = 'script.sh'

        [system.roles.client]
        command = 'echo'
        history.model = 'none'

        [run]
        main = '1s'
    ";
    let (base, own) = write_scenarios(directory.path(), base, "run.main = '2s'");

    // An included file has no placeholders. If `{name}` were replaced, the script would not exit with code 7.
    let script = "name=7\nsleep 1\necho \"{name} {{}}\"\nexit ${name}\n";
    fs::write(directory.path().join("script.sh"), script).unwrap();

    let line = format!("sweep {own} --seeds 1 --json --bundles {}/bugs", directory.path().display());
    let failure = dst(&line).expect(Exit::BugFound).last()["failures"][0].take();
    assert_has(failure["signature"].as_str().unwrap(), &["exit-7"]);

    // Each scenario of the bundle must replay without the originals.
    for file in [Path::new(&base), &directory.path().join("script.sh")] {
        fs::remove_file(file).unwrap();
    }
    for (file, seed) in [("scenario.toml", "0"), ("frozen.toml", ""), ("minimal.toml", "")] {
        let file = format!("{}/{file}", failure["bundle"].as_str().unwrap());
        let text = fs::read_to_string(&file).unwrap();
        assert!(text.contains(script) && !text.contains("extends"), "{text}");

        // This needs a new process, because the inputs of a bundle would also apply to the other tests in this one.
        let package = Project::at(env!("CARGO_MANIFEST_DIR"), program());
        let replayed = package.dst(&format!("replay {file} {seed}")).expect(Exit::BugFound);
        replayed.prints(failure["signature"].as_str().unwrap());
    }
}

#[test]
fn known_failures_are_added_to_those_of_the_base() {
    let directory = tempfile::tempdir().unwrap();
    let base = format!("{PLAIN}[expect]\nrun.ops_ok.max = 0\nknown = ['*ops_ok']\n");

    // Every run has the failure that the base knows. Only an empty list replaces the entries of the base.
    for (known, exit) in [("['linearizable']", Exit::Passed), ("[]", Exit::BugFound)] {
        let (_, own) = write_scenarios(directory.path(), &base, &format!("expect.known = {known}"));
        dst(&format!("replay {own} 1")).expect(exit);
    }
}
