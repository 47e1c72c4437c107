//! Tests of the two reports for CI that `dst sweep --junit FILE --markdown FILE` writes.

use std::fs;
use std::path::Path;
use std::process::Command;

use e2e::{Exit, assert_has, run};
use serde_json::json;

use super::dst;
use super::merge::Results;

/// Runs a sweep, and returns its JUnit report and its Markdown report.
fn reports(flags: &str, exit: Exit) -> (String, String) {
    let directory = tempfile::tempdir().unwrap();
    let junit = directory.path().join("report.xml");
    let markdown = directory.path().join("summary.md");
    dst(&format!("sweep {flags} --junit {} --markdown {}", junit.display(), markdown.display())).expect(exit);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2, "nothing is left beside them");
    (fs::read_to_string(junit).unwrap(), fs::read_to_string(markdown).unwrap())
}

#[test]
fn both_reports_show_bugs_unknown_runs_and_unmet_expectations() {
    let flags = "tests/scenarios tests/others/vacuous.toml tests/others/unmet.toml --seeds 20 --strict";
    let (junit, markdown) = reports(flags, Exit::BugFound);

    // Both reports have the replay lines and the explanations of the JSON summary.
    let summary = dst(&format!("sweep {flags} --json")).last();
    let bug = &summary["failures"][0];
    let unmet = &summary["unmet"][0];
    let texts = [&bug["replay"], &unmet["replay"], &unmet["explanation"]].map(|text| text.as_str().unwrap());
    for report in [&junit, &markdown] {
        assert_has(report, &texts);
        assert_has(report, &["are not linearizable", "cargo dst replay tests/others/vacuous.toml 0"]);
    }
    assert_has(
        &junit,
        &[
            r#"<testsuites name="dst sweep" tests="5" failures="1" errors="2" "#,
            r#"<testcase name="tests/scenarios/calm.toml" classname="forgetful" time=""#,
            r#"<failure message="linearizable" type="linearizable">"#,
            r#"<error message="expect:partition" type="expect:partition">"#,
            r#"type="vacuous:no-operation-completed">"#,
        ],
    );
    let elements = junit.lines().filter(|line| line.trim_start().starts_with("<test"));
    assert_eq!(Vec::from_iter(elements.filter(|element| !element.contains(" time=\""))), [""; 0]);
    assert_has(
        &markdown,
        &[
            &format!(
                "# A bug was found\n\n100 runs, {} passed, {} failed, 20 unknown",
                summary["passed"], bug["count"]
            ),
            bug["explanation"].as_str().unwrap(),
            "| `tests/others/vacuous.toml` | 20 | 0 | 0 | 20 |",
            "| `forgetful` | recovery from crash |",
            "| sometimes! | `forgetful.is-negative` |",
            &format!("| `crash` | {} |", summary["counters"]["crash"]),
        ],
    );
}

/// Prints each suite with its cases, as the package junitparser reads a report.
const READ_JUNIT: &str = "
import json, sys, junitparser
def case(it):
    return {'name': it.name, 'time': it.time, 'results': [type(result).__name__ for result in it.result]}
for suite in junitparser.JUnitXml.fromstring(sys.argv[1].encode()):
    counts = {'tests': suite.tests, 'failures': suite.failures, 'errors': suite.errors, 'skipped': suite.skipped}
    print(json.dumps({'name': suite.name, 'time': suite.time, 'counts': counts, 'cases': [case(it) for it in suite]}))
";

#[test]
#[ignore = "needs junitparser: .ci/run readers"]
fn junitparser_reads_each_kind_of_result() {
    for (flags, exit, expected) in [
        ("tests/scenarios/calm.toml --seeds 2", Exit::Passed, &[][..]),
        ("tests/others/failing.toml tests/others/vacuous.toml --seeds 3", Exit::BugFound, &["Error", "Failure"]),
        ("tests/others/failing.toml tests/scenarios --seeds 3 --fail-fast", Exit::BugFound, &["Failure", "Skipped"]),
        ("tests/others/no-such-file.toml", Exit::BadInput, &["Error"]),
    ] {
        let (junit, _) = reports(flags, exit);
        let suites = run(Command::new("python3").args(["-c", READ_JUNIT, &junit])).expect_success().json();
        assert!(!suites.is_empty(), "{junit}");
        let mut all = Vec::new();
        for suite in &suites {
            let cases = suite["cases"].as_array().unwrap();
            assert!(cases.iter().chain([suite]).all(|element| element["time"].is_number()), "{suite}");
            let results = Vec::from_iter(cases.iter().flat_map(|case| case["results"].as_array().unwrap()));
            let count = |kind: &str| results.iter().filter(|result| **result == kind).count();
            let [failures, errors, skipped] = ["Failure", "Error", "Skipped"].map(count);
            let counts = json!({ "tests": cases.len(), "failures": failures, "errors": errors, "skipped": skipped });
            assert_eq!(suite["counts"], counts);
            all.extend(results);
        }
        assert_eq!(all.is_empty(), expected.is_empty(), "{junit}");
        assert!(expected.iter().all(|kind| all.iter().any(|result| *result == kind)), "{junit}");
    }
}

#[test]
fn both_reports_show_the_planted_bugs_that_were_found() {
    let (_, alone) = reports("tests/scenarios --seeds 3 --planted forgetful.stale", Exit::BugFound);
    assert_has(&alone, &["| `forgetful.stale` | after 1 seed | `cargo dst replay tests/scenarios/calm.toml 0@"]);

    // These two break the same check, so a failure may come from either.
    let (junit, markdown) =
        reports("tests/scenarios --seeds 3 --planted forgetful.harmless --planted forgetful.stale", Exit::BugFound);
    let row = "| `forgetful.harmless` | unclear, beside `forgetful.stale` | `cargo dst replay tests/scenarios/";
    assert_has(&markdown, &[row, " --planted forgetful.harmless --planted forgetful.stale` |"]);
    // The scenario of the other system is left out, and the bug fails both of the others.
    assert_has(&junit, &[r#"tests="2" failures="2" errors="0""#, "in 3 runs and 3 of other scenarios", " --planted "]);
}

#[test]
fn both_reports_show_a_failure_of_the_harness() {
    let (junit, markdown) =
        reports("tests/others/leaky.toml tests/scenarios/calm.toml --seeds 3 --verify", Exit::HarnessFailed);
    assert!(junit.contains("<error message=\"the harness failed in 3 runs\" type=\"harness\">"), "{junit}");
    assert!(junit.contains("errors=\"1\" failures=\"0\""), "{junit}");
    assert!(junit.contains("cargo dst sweep tests/others/leaky.toml --seeds 0..1 --verify\n"), "{junit}");
    assert!(markdown.starts_with("# The harness failed\n"), "{markdown}");
    assert!(markdown.contains("3 seeds ran nondeterministically"), "{markdown}");
}

#[test]
fn a_scenario_that_turns_out_to_be_wrong_is_an_error() {
    let (junit, markdown) = reports("tests/others/seldom-wrong.toml --seeds 100", Exit::BadInput);
    assert!(junit.contains("errors=\"1\" failures=\"0\""), "{junit}");
    assert!(junit.contains("type=\"bad-scenario\""), "{junit}");
    assert!(markdown.starts_with("# The input is invalid\n"), "{markdown}");
    assert!(markdown.contains("`writes`"), "{markdown}");
}

#[test]
fn a_scenario_that_had_no_run_is_skipped() {
    let (junit, _) = reports("tests/others/failing.toml tests/scenarios --seeds 3 --fail-fast", Exit::BugFound);
    assert_eq!(junit.matches("<skipped ").count(), 3, "{junit}");
}

#[test]
fn merged_shards_have_the_same_markdown_report() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str| directory.path().join(name).display().to_string();

    // Merge the results of two shards, and then run the same sweep in one piece. `@` is the directory of results.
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
fn both_reports_link_to_the_minimal_scenario_and_the_page_of_a_bundle() {
    let out = tempfile::tempdir().unwrap();
    let (junit, markdown) =
        reports(&format!("tests/scenarios/crash.toml --seeds 20 --bundles {}", out.path().display()), Exit::BugFound);

    // Each format has its own delimiters around a link.
    for (text, open, close) in [(junit, "[[ATTACHMENT|", "]]"), (markdown, "](<", ">)")] {
        let links: Vec<&Path> =
            text.split(open).skip(1).map(|rest| Path::new(rest.split(close).next().unwrap())).collect();
        assert!(links.iter().all(|link| link.is_file()), "{text}");
        assert_eq!(links.iter().flat_map(|link| link.file_name()).collect::<Vec<_>>(), ["minimal.toml", "run.html"]);
    }
}
