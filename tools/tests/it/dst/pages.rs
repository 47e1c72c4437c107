//! `dst sweep --junit FILE --markdown FILE`

use std::fs;
use std::path::Path;

use seedbed_tools::Exit;

use super::dst;
use super::merge::Results;

/// Sweeps, and returns both pages without what depends on the host.
fn pages(flags: &str, exit: Exit) -> (String, String) {
    let directory = tempfile::tempdir().unwrap();
    let (junit, markdown) = (directory.path().join("report.xml"), directory.path().join("summary.md"));
    dst(&format!("sweep {flags} --junit {} --markdown {}", junit.display(), markdown.display())).expect(exit);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2, "nothing is left beside them");
    // The checksum in the last line depends on the times.
    let text = |file: &Path| fs::read_to_string(file).unwrap().rsplit_once("\n<!-- Seedbed ").unwrap().0.to_owned();
    let is_time = |word: &str| word.starts_with("time=\"");
    let junit = text(&junit);
    let junit: Vec<String> = junit
        .lines()
        .map(|line| line.split(' ').map(|word| if is_time(word) { "time=[time]" } else { word }).collect::<Vec<_>>())
        .map(|words| words.join(" "))
        .collect();
    (junit.join("\n"), text(&markdown))
}

#[test]
fn a_sweep_that_found_bugs() {
    let flags = "tests/scenarios tests/others/vacuous.toml tests/others/unmet.toml --seeds 20 --strict";
    let (junit, markdown) = pages(flags, Exit::BugFound);
    insta::assert_snapshot!("bugs.xml", junit);
    insta::assert_snapshot!("bugs.md", markdown);
}

#[test]
fn a_sweep_with_planted_bugs() {
    let (junit, markdown) =
        pages("tests/scenarios --seeds 3 --planted forgetful.harmless --planted forgetful.stale", Exit::BugFound);
    insta::assert_snapshot!("planted.xml", junit);
    insta::assert_snapshot!("planted.md", markdown);
}

#[test]
fn a_sweep_in_which_the_harness_failed() {
    let (junit, markdown) =
        pages("tests/others/leaky.toml tests/scenarios/calm.toml --seeds 3 --verify", Exit::HarnessFailed);
    assert!(junit.contains("<error message=\"the harness failed in 3 runs\" type=\"harness\">"), "{junit}");
    assert!(junit.contains("errors=\"1\" failures=\"0\""), "{junit}");
    assert!(junit.contains("cargo dst replay tests/others/leaky.toml 0\n"), "{junit}");
    assert!(markdown.starts_with("# The harness failed\n"), "{markdown}");
    assert!(markdown.contains("3 seeds ran nondeterministically"), "{markdown}");
}

#[test]
fn a_scenario_that_turns_out_to_be_wrong_is_an_error() {
    let (junit, markdown) = pages("tests/others/seldom-wrong.toml --seeds 100", Exit::BadInput);
    assert!(junit.contains("errors=\"1\" failures=\"0\"") && junit.contains("type=\"bad-scenario\""), "{junit}");
    assert!(markdown.starts_with("# The input is invalid\n") && markdown.contains("`writes`"), "{markdown}");
}

#[test]
fn a_scenario_that_had_no_run_is_skipped() {
    let (junit, _) = pages("tests/others/failing.toml tests/scenarios --seeds 3 --fail-fast", Exit::BugFound);
    assert_eq!(junit.matches("<skipped ").count(), 3, "{junit}");
}

#[test]
fn merged_shards_have_the_same_pages() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str| directory.path().join(name).display().to_string();
    Results::of("tests/scenarios --seeds 8", 2).dst(&format!("merge @ --markdown {}", file("sum.md")));
    Results::new().dst(&format!("sweep tests/scenarios --seeds 8 --results @ --markdown {}", file("whole.md")));
    assert_eq!(fs::read_to_string(file("sum.md")).unwrap(), fs::read_to_string(file("whole.md")).unwrap());
}

#[test]
fn a_report_in_a_missing_directory_is_bad_input_before_anything_runs() {
    let ended = dst("sweep tests/scenarios --seeds 1000000 --junit tests/nowhere/x").expect(Exit::BadInput);
    assert!(ended.err.contains("there is no directory `tests/nowhere`"), "{}", ended.err);
}

#[test]
fn both_link_to_the_minimal_scenario_and_the_page_of_a_bundle() {
    let out = tempfile::tempdir().unwrap();
    let (junit, markdown) =
        pages(&format!("tests/scenarios/crash.toml --seeds 20 --bundles {}", out.path().display()), Exit::BugFound);
    for (text, open, close) in [(junit, "[[ATTACHMENT|", "]]"), (markdown, "](<", ">)")] {
        let links: Vec<&Path> =
            text.split(open).skip(1).map(|rest| Path::new(rest.split(close).next().unwrap())).collect();
        assert!(links.iter().all(|link| link.is_file()), "{text}");
        assert_eq!(links.iter().flat_map(|link| link.file_name()).collect::<Vec<_>>(), ["minimal.toml", "run.html"]);
    }
}
