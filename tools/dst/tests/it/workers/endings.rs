//! However a sweep or a merge ends, and whatever the code under test says, all reports agree with the exit code.

use std::fs;
use std::path::PathBuf;

use nix::sys::signal::Signal;
use tempfile::TempDir;

use super::{BAD_INPUT, BUG_FOUND, Ended, INCONCLUSIVE, PASSED, dst, scenarios, start};

const FILES: &str = "--junit r.xml --markdown r.md";

/// A verdict in JSON, its exit code, and how the last line of the screen and the first line of Markdown begin.
type Ending = (&'static str, i32, &'static str, &'static str);

const PASS: Ending = ("pass", 0, "PASS: ", "# Passed\n");
const NOT_FOUND: Ending = ("not-found", 1, "FAIL, 1 planted bug not found: ", "# A planted bug was not found");
const BUG: Ending = ("bug", 1, "FAIL, 1 distinct bug: ", "# A bug was found");
const UNKNOWN: Ending = ("unknown", 4, "INCONCLUSIVE, a check could not decide: ", "# Inconclusive: a check gave up");
const TOO_LITTLE: Ending = ("too-little-tested", 4, "INCONCLUSIVE, too little was tested: ", "# Inconclusive: too");
const UNMET: Ending = ("unmet-expectation", 1, "FAIL, 1 unmet expectation: ", "# An expectation was not met");
const BROKEN: Ending = ("harness-failed", 3, "HARNESS FAILED: ", "# The harness failed");
const INCOMPLETE: Ending = ("incomplete", 3, "NO VERDICT: ", "# Incomplete: no verdict");

/// A scenario for each way to end, named after it.
fn directory() -> TempDir {
    let directory = scenarios(&[
        ("calm", "seeds = {}"),
        ("panics", "seeds = { panic = [1, 2, 3] }"),
        ("differs", "seeds = { differ = [1] }"),
        ("stops", "seeds = { stop = [4] }"),
        ("panics-and-stops", "seeds = { panic = [1], stop = [4] }"),
        ("unmet", "seeds = {}\n[expect]\nsweep_seeds = 4\nsweep = { crash = 1 }"),
        ("unmet-run", "seeds = {}\n[expect.run]\ncrash = 1"),
        ("exceeded", "seeds = {}\n[expect.sweep]\nops_ok = { max = 1 }"),
        ("exceeded-run", "seeds = {}\n[expect.run]\ncrash = 1\nops_ok = { max = 1 }"),
        ("declared", "seeds = { panic = [1] }\n[expect]\nfails = ['panic']"),
        ("known", "seeds = { panic = [1] }\n[expect]\nknown = ['panic']"),
        ("invalid", "sedes = {}"),
    ]);
    let calm = read(&directory, "calm.toml");
    fs::write(directory.path().join("undecided.toml"), calm.replace("[run]", "[run]\ncheck_budget = 1")).unwrap();
    directory
}

fn read(directory: &TempDir, file: &str) -> String {
    fs::read_to_string(directory.path().join(file)).unwrap()
}

fn is_red(junit: &str) -> bool {
    let is_red = junit.contains("<failure ") || junit.contains("<error ");
    assert_ne!(is_red, junit.lines().nth(1).unwrap().contains(r#" failures="0" errors="0" "#), "{junit}");
    is_red
}

/// Calls `run` with the flags for the screen and for JSON, and compares all reports with the verdict.
#[track_caller]
fn agree(directory: &TempDir, what: &str, verdict: Ending, run: impl Fn(&str) -> Ended) {
    let (name, code, last_line, heading) = verdict;
    let ended = run("--json");
    let summary = ended.summary();
    assert_eq!((&summary["verdict"], &summary["exit_code"]), (&name.into(), &code.into()), "{what}");
    ended.expect(code);
    let screen = run(FILES).expect(code).out;
    assert!(screen.lines().last().unwrap().starts_with(last_line), "{what}: {screen}");
    let junit = read(directory, "r.xml");
    let markdown = read(directory, "r.md");
    assert_eq!(is_red(&junit), code != 0, "{what}: {junit}");
    assert!(markdown.starts_with(heading), "{what}: {markdown}");
    assert!(code != 4 || !junit.contains("<failure "), "{what}: {junit}");
    if (verdict == UNMET || code == 4) && !what.contains("--canary") {
        assert!([screen, junit, markdown].iter().all(|text| !text.contains("bug")), "{what}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn all_reports_agree_on_the_verdict_of_a_finished_sweep() {
    let directory = directory();
    for (line, verdict) in [
        ("calm.toml --seeds 4", PASS),
        ("calm.toml --for 0s", PASS),
        ("calm.toml --seeds 1000000 --for 0s", PASS),
        ("calm.toml --seeds 1 --shard slice:2/2", INCOMPLETE),
        ("panics.toml --seeds 4", BUG),
        ("calm.toml panics.toml --seeds 9 --fail-fast", BUG),
        ("known.toml --seeds 4", PASS),
        ("declared.toml --seeds 4", PASS),
        ("undecided.toml --seeds 1", UNKNOWN),
        ("unmet.toml --seeds 3", PASS),
        ("unmet.toml --seeds 4", TOO_LITTLE),
        ("unmet.toml --seeds 1 --strict", TOO_LITTLE),
        ("unmet-run.toml --seeds 1", TOO_LITTLE),
        ("exceeded.toml --seeds 1", UNMET),
        ("exceeded-run.toml --seeds 1", UNMET),
        ("declared.toml --seeds 1 --strict", UNMET),
        ("undecided.toml panics.toml --seeds 2", BUG),
        ("undecided.toml exceeded.toml --seeds 1", UNMET),
        ("undecided.toml differs.toml --seeds 2 --verify", BROKEN),
        ("undecided.toml --seeds 1 --canary misbehaving.harmless", UNKNOWN),
        ("calm.toml --seeds 4 --canary misbehaving.forgets", PASS),
        ("calm.toml --seeds 4 --canary misbehaving.harmless", NOT_FOUND),
        ("calm.toml --seeds 4 --canary misbehaving.panics", NOT_FOUND),
        ("differs.toml --seeds 2 --verify", BROKEN),
    ] {
        agree(&directory, line, verdict, |flags| dst(&directory, &format!("sweep {line} --jobs 1 {flags}")).end());
    }
    let no_worker = |flags: &str| start(&directory, &format!("sweep calm.toml --seeds 2 {flags}"), "absent").end();
    agree(&directory, "no worker", BROKEN, no_worker);
}

/// Sweeps until a run stops its worker, and sends a signal.
fn signalled(directory: &TempDir, line: &str, signal: Signal) -> Ended {
    let mut running = dst(directory, &format!("sweep {line} --seeds 1000 --jobs 1 --timeout 1h"));
    running.wait_for("about to misbehave with seed 4");
    running.signal(signal);
    running.end()
}

#[test]
fn all_reports_agree_on_the_verdict_of_an_interrupted_sweep() {
    let directory = directory();
    for (line, signal, verdict) in
        [("stops.toml", Signal::SIGTERM, INCOMPLETE), ("panics-and-stops.toml", Signal::SIGINT, BUG)]
    {
        agree(&directory, line, verdict, |flags| signalled(&directory, &format!("{line} {flags}"), signal));
        assert!(read(&directory, "r.xml").contains(r#"type="incomplete""#), "{line}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn all_reports_agree_on_the_verdict_of_a_merge() {
    let directory = directory();
    let merge = |line: &str, flags: &str| dst(&directory, &format!("merge results {line} {flags}")).end();
    for (sweep, line, verdict) in [
        ("panics.toml --seeds 9 --fail-fast", "", BUG),
        ("unmet.toml --seeds 3", "", PASS),
        ("unmet.toml --seeds 3", "--strict", TOO_LITTLE),
        ("unmet.toml --seeds 4", "", TOO_LITTLE),
        ("calm.toml --seeds 4 --canary misbehaving.forgets", "", PASS),
        ("calm.toml --seeds 4 --canary misbehaving.harmless", "", NOT_FOUND),
        ("calm.toml --seeds 1", "", PASS),
        ("undecided.toml --seeds 2", "", UNKNOWN),
    ] {
        for i in [1, 2] {
            dst(&directory, &format!("sweep {sweep} --shard slice:{i}/2 --jobs 1 --results results")).end();
        }
        agree(&directory, sweep, verdict, |flags| merge(line, flags));
        fs::remove_dir_all(directory.path().join("results")).unwrap();
    }
    signalled(&directory, "stops.toml --results results", Signal::SIGTERM);
    agree(&directory, "a cut shard", INCOMPLETE, |flags| merge("", flags));
    fs::remove_dir_all(directory.path().join("results")).unwrap();
    dst(&directory, "sweep undecided.toml --seeds 2 --shard slice:1/2 --results results").end().expect(INCONCLUSIVE);
    agree(&directory, "a missing shard beside an unknown run", INCOMPLETE, |flags| merge("", flags));
}

#[test]
fn bad_input_replaces_the_reports_of_an_earlier_sweep() {
    let directory = directory();
    for (line, says) in [
        ("sweep invalid.toml", "sedes"),
        ("sweep calm.toml --planted nothing", "unknown planted bug"),
        ("sweep calm.toml --bundles calm.toml", "cannot write to the directory"),
        ("sweep calm.toml --results calm.toml", "cannot write results"),
        ("merge .", "expected a sweep"),
        ("resume . 1", "expected the directory of a sweep"),
    ] {
        dst(&directory, &format!("{line} {FILES}")).end().expect(BAD_INPUT);
        let junit = read(&directory, "r.xml");
        let markdown = read(&directory, "r.md");
        assert!(is_red(&junit) && junit.contains(says), "{junit}");
        assert!(markdown.starts_with("# The input is invalid") && markdown.contains(says), "{markdown}");
    }
    dst(&directory, "sweep calm.toml --junit r.xml --markdown nowhere/r.md").end().expect(BAD_INPUT);
    assert!(read(&directory, "r.xml").contains("there is no directory"));
    dst(&directory, "sweep calm.toml --junit r.xml --markdown r.xml").end().expect(BAD_INPUT);
}

fn bundles(directory: &TempDir) -> Vec<PathBuf> {
    fs::read_dir(directory.path().join("bugs")).unwrap().map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn a_bundle_that_cannot_be_written_fails_all_reports() {
    let directory = directory();
    let line = "sweep calm.toml --seeds 4 --planted misbehaving.forgets --bundles bugs --no-shrink";
    dst(&directory, line).end().expect(BUG_FOUND);
    fs::remove_file(bundles(&directory)[0].join(".dst-bundle")).unwrap();
    agree(&directory, line, BROKEN, |flags| dst(&directory, &format!("{line} {flags}")).end());
}

#[test]
fn a_sweep_that_is_killed_keeps_its_bugs_and_no_earlier_pass() {
    let directory = directory();
    dst(&directory, &format!("sweep calm.toml --seeds 1 {FILES}")).end().expect(PASSED);
    signalled(&directory, &format!("stops.toml {FILES}"), Signal::SIGKILL);
    assert!(is_red(&read(&directory, "r.xml")) && read(&directory, "r.md").starts_with(INCOMPLETE.3));

    let mut running =
        dst(&directory, &format!("sweep panics-and-stops.toml --seeds 9 --timeout 1h --bundles bugs {FILES}"));
    running.wait_for("found panic:");
    running.signal(Signal::SIGKILL);
    running.end();
    for text in [read(&directory, "r.xml"), read(&directory, "r.md")] {
        assert!(
            text.contains("has not finished") && text.contains("cargo dst replay panics-and-stops.toml 1"),
            "{text}"
        );
    }
    let [bundle] = &bundles(&directory)[..] else { panic!("expected one bundle") };
    dst(&directory, &format!("replay {}/frozen.toml", bundle.display())).end().expect(BUG_FOUND);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn text_from_code_under_test_breaks_no_report() {
    let directory = scenarios(&[("s", &format!("seeds = {{ markup = {:?} }}", Vec::from_iter(0..40)))]);
    let ended = dst(&directory, &format!("sweep s.toml --seeds 40 --verbose {FILES}")).end().expect(BUG_FOUND);
    assert!(ended.out.lines().last().unwrap().starts_with("FAIL, 40 distinct bugs"));
    let junit = read(&directory, "r.xml");
    let markdown = read(&directory, "r.md");
    for text in [&ended.out, &ended.err.join("\n"), &junit, &markdown] {
        assert!(text.len() < 100 << 10 && !text.contains("##["), "{} bytes", text.len());
        assert!(text.chars().all(|c| c == '\n' || !c.is_control() && c != '\u{fffe}'));
        assert!(text.lines().all(|line| !line.trim_start().starts_with("::")));
    }
    assert_eq!((junit.matches("</failure>").count(), junit.matches("[[ATTACHMENT|").count()), (1, 0));
    // Outside of code blocks, the text is only in the code spans of headings.
    let mut fence = None;
    for line in markdown.lines() {
        let backticks = line.len() - line.trim_start_matches('`').len();
        match fence {
            Some(opened) if backticks >= opened && backticks == line.len() => fence = None,
            Some(_) => {}
            None if backticks >= 3 => fence = Some(backticks),
            None => assert!(!line.contains("injected") || line.starts_with("### ````"), "{line}"),
        }
    }
    assert!(fence.is_none() && markdown.contains("There is no room for "));
}
