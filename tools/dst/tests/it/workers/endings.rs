//! However a sweep or a merge ends, and whatever the code under test says, all reports agree with the exit code.

use std::fs;
use std::path::PathBuf;

use e2e::{Ended, Exit, Project};
use nix::sys::signal::Signal;

use super::{WORKER_MODE, scenarios, start};

const FILES: &str = "--junit r.xml --markdown r.md";

/// A verdict in JSON, its exit code, and how the last line of the screen and the first line of Markdown begin.
type Ending = (&'static str, Exit, &'static str, &'static str);

const PASS: Ending = ("pass", Exit::Passed, "PASS: ", "# Passed\n");
const NOT_FOUND: Ending =
    ("not-found", Exit::BugFound, "FAIL, 1 planted bug not found: ", "# A planted bug was not found");
const BUG: Ending = ("bug", Exit::BugFound, "FAIL, 1 distinct bug: ", "# A bug was found");
const UNKNOWN: Ending =
    ("unknown", Exit::Inconclusive, "INCONCLUSIVE, a check could not decide: ", "# Inconclusive: a check gave up");
const TOO_LITTLE: Ending =
    ("too-little-tested", Exit::Inconclusive, "INCONCLUSIVE, too little was tested: ", "# Inconclusive: too");
const UNMET: Ending =
    ("unmet-expectation", Exit::BugFound, "FAIL, 1 unmet expectation: ", "# An expectation was not met");
const BROKEN: Ending = ("harness-failed", Exit::HarnessFailed, "HARNESS FAILED: ", "# The harness failed");
const INCOMPLETE: Ending = ("incomplete", Exit::HarnessFailed, "NO VERDICT: ", "# Incomplete: no verdict");

/// A scenario for each way to end, named after it.
fn project() -> Project {
    let project = scenarios(&[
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
    let calm = project.read("calm.toml");
    project.write("undecided.toml", calm.replace("[run]", "[run]\ncheck_budget = 1"));
    project
}

fn is_red(junit: &str) -> bool {
    let is_red = junit.contains("<failure ") || junit.contains("<error ");
    assert_ne!(is_red, junit.lines().nth(1).unwrap().contains(r#" failures="0" errors="0" "#), "{junit}");
    is_red
}

/// Calls `run` with the flags for the screen and for JSON, and compares all reports with the verdict.
#[track_caller]
fn agree(project: &Project, what: &str, verdict: Ending, run: impl Fn(&str) -> Ended) {
    let (name, exit, last_line, heading) = verdict;
    let ended = run("--json");
    let summary = ended.summary();
    assert_eq!(summary["verdict"], name, "{what}");
    assert_eq!(summary["exit_code"], exit as i32, "{what}");
    ended.expect(exit);
    let screen = run(FILES).expect(exit).out;
    assert!(screen.lines().last().unwrap().starts_with(last_line), "{what}: {screen}");
    let junit = project.read("r.xml");
    let markdown = project.read("r.md");
    assert_eq!(is_red(&junit), exit != Exit::Passed, "{what}: {junit}");
    assert!(markdown.starts_with(heading), "{what}: {markdown}");
    assert!(exit != Exit::Inconclusive || !junit.contains("<failure "), "{what}: {junit}");
    if (verdict == UNMET || exit == Exit::Inconclusive) && !what.contains("--canary") {
        assert!([screen, junit, markdown].iter().all(|text| !text.contains("bug")), "{what}");
    }
}

/// Scripts rely on these numbers. The other tests compare the status of a process with the variants.
#[test]
fn the_exit_codes_keep_their_numbers() {
    let exits = [Exit::Passed, Exit::BugFound, Exit::BadInput, Exit::HarnessFailed, Exit::Inconclusive];
    assert_eq!(exits.map(|exit| exit as i32), [0, 1, 2, 3, 4]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn all_reports_agree_on_the_verdict_of_a_finished_sweep() {
    let project = project();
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
        agree(&project, line, verdict, |flags| project.dst(&format!("sweep {line} --jobs 1 {flags}")));
    }
    let project = project.with_env(WORKER_MODE, "absent");
    agree(&project, "no worker", BROKEN, |flags| project.dst(&format!("sweep calm.toml --seeds 2 {flags}")));
}

/// Sweeps until a run stops its worker, and sends a signal.
fn signalled(project: &Project, line: &str, signal: Signal) -> Ended {
    let mut running = start(project, &format!("sweep {line} --seeds 1000 --jobs 1 --timeout 1h"));
    running.wait_for("about to misbehave with seed 4");
    running.signal(signal);
    running.end()
}

#[test]
fn all_reports_agree_on_the_verdict_of_an_interrupted_sweep() {
    let project = project();
    for (line, signal, verdict) in
        [("stops.toml", Signal::SIGTERM, INCOMPLETE), ("panics-and-stops.toml", Signal::SIGINT, BUG)]
    {
        agree(&project, line, verdict, |flags| signalled(&project, &format!("{line} {flags}"), signal));
        assert!(project.read("r.xml").contains(r#"type="incomplete""#), "{line}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn all_reports_agree_on_the_verdict_of_a_merge() {
    let project = project();
    let merge = |line: &str, flags: &str| project.dst(&format!("merge results {line} {flags}"));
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
            project.dst(&format!("sweep {sweep} --shard slice:{i}/2 --jobs 1 --results results"));
        }
        agree(&project, sweep, verdict, |flags| merge(line, flags));
        fs::remove_dir_all(project.path("results")).unwrap();
    }
    signalled(&project, "stops.toml --results results", Signal::SIGTERM);
    agree(&project, "a cut shard", INCOMPLETE, |flags| merge("", flags));
    fs::remove_dir_all(project.path("results")).unwrap();
    project.dst("sweep undecided.toml --seeds 2 --shard slice:1/2 --results results").expect(Exit::Inconclusive);
    agree(&project, "a missing shard beside an unknown run", INCOMPLETE, |flags| merge("", flags));
}

#[test]
fn bad_input_replaces_the_reports_of_an_earlier_sweep() {
    let project = project();
    for (line, says) in [
        ("sweep invalid.toml", "sedes"),
        ("sweep calm.toml --planted nothing", "unknown planted bug"),
        ("sweep calm.toml --bundles calm.toml", "cannot write to the directory"),
        ("sweep calm.toml --results calm.toml", "cannot write results"),
        ("merge .", "expected a sweep"),
        ("resume . 1", "expected the directory of a sweep"),
    ] {
        project.dst(&format!("{line} {FILES}")).expect(Exit::BadInput);
        let junit = project.read("r.xml");
        let markdown = project.read("r.md");
        assert!(is_red(&junit) && junit.contains(says), "{junit}");
        assert!(markdown.starts_with("# The input is invalid") && markdown.contains(says), "{markdown}");
    }
    project.dst("sweep calm.toml --junit r.xml --markdown nowhere/r.md").expect(Exit::BadInput);
    assert!(project.read("r.xml").contains("there is no directory"));
    project.dst("sweep calm.toml --junit r.xml --markdown r.xml").expect(Exit::BadInput);
}

fn bundles(project: &Project) -> Vec<PathBuf> {
    fs::read_dir(project.path("bugs")).unwrap().map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn a_bundle_that_cannot_be_written_fails_all_reports() {
    let project = project();
    let line = "sweep calm.toml --seeds 4 --planted misbehaving.forgets --bundles bugs --no-shrink";
    project.dst(line).expect(Exit::BugFound);
    fs::remove_file(bundles(&project)[0].join(".dst-bundle")).unwrap();
    agree(&project, line, BROKEN, |flags| project.dst(&format!("{line} {flags}")));
}

#[test]
fn a_sweep_that_is_killed_keeps_its_bugs_and_no_earlier_pass() {
    let project = project();
    project.dst(&format!("sweep calm.toml --seeds 1 {FILES}")).expect(Exit::Passed);
    signalled(&project, &format!("stops.toml {FILES}"), Signal::SIGKILL);
    assert!(is_red(&project.read("r.xml")) && project.read("r.md").starts_with(INCOMPLETE.3));

    let mut running =
        start(&project, &format!("sweep panics-and-stops.toml --seeds 9 --timeout 1h --bundles bugs {FILES}"));
    running.wait_for("found panic:");
    running.signal(Signal::SIGKILL);
    running.end();
    for text in [project.read("r.xml"), project.read("r.md")] {
        assert!(
            text.contains("has not finished") && text.contains("cargo dst replay panics-and-stops.toml 1"),
            "{text}"
        );
    }
    let [bundle] = &bundles(&project)[..] else { panic!("expected one bundle") };
    project.dst(&format!("replay {}/frozen.toml", bundle.display())).expect(Exit::BugFound);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn text_from_code_under_test_breaks_no_report() {
    let project = scenarios(&[("s", &format!("seeds = {{ markup = {:?} }}", Vec::from_iter(0..40)))]);
    let ended = project.dst(&format!("sweep s.toml --seeds 40 --verbose {FILES}")).expect(Exit::BugFound);
    assert!(ended.out.lines().last().unwrap().starts_with("FAIL, 40 distinct bugs"));
    let junit = project.read("r.xml");
    let markdown = project.read("r.md");
    for text in [&ended.out, &ended.err, &junit, &markdown] {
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
