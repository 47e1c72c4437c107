//! Tests of `dst explain` on a native system: its narrative, its HTML page, and its errors.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Exit, run};
use serde_json::json;

use super::dst;
use super::replay::failing;
use crate::browser::Browser;

/// The page of a run, in a directory.
fn page(directory: &Path, run: &str) -> PathBuf {
    let file = directory.join("run.html");
    let ended = dst(&format!("explain {run} -o {}", file.display())).expect(Exit::Passed);
    assert!(ended.out.contains(&format!("page: {}", file.display())), "{}", ended.out);
    file
}

fn crash() -> String {
    format!("tests/scenarios/crash.toml {}", failing())
}

#[test]
fn the_narrative_tells_what_happened_in_few_sentences() {
    let ended = dst(&format!("explain {} --text", crash())).expect(Exit::Passed);
    insta::assert_snapshot!(ended.out);
    assert!(ended.out.lines().count() <= 60);
    assert_eq!(dst(&format!("explain {} --text", crash())).out, ended.out);
    let ended = dst("explain tests/scenarios/calm.toml 7 --text").expect(Exit::Passed);
    assert!(ended.out.contains("there is no failure to explain"), "{}", ended.out);
}

#[test]
fn a_page_is_one_file_and_the_same_each_time() {
    let directory = tempfile::tempdir().unwrap();
    let file = page(directory.path(), &crash());
    let text = fs::read_to_string(&file).unwrap();
    for outside in ["http:", "https:", "src=", "@import", "url("] {
        assert!(!text.contains(outside), "{outside}");
    }
    // It replaces a page, and nothing else.
    page(directory.path(), &crash());
    assert_eq!(fs::read_to_string(&file).unwrap(), text);
    fs::write(&file, "mine").unwrap();
    let line = format!("explain {} -o {}", crash(), file.display());
    let ended = dst(&line).expect(Exit::BadInput);
    assert!(ended.err.contains("already exists"), "{}", ended.err);
    assert_eq!(fs::read_to_string(&file).unwrap(), "mine");
    dst(&format!("{line} --force")).expect(Exit::Passed);
    assert_eq!(fs::read_to_string(&file).unwrap(), text);
}

#[test]
fn arguments_that_name_no_run_are_bad_input() {
    let directory = tempfile::tempdir().unwrap();
    let cut = directory.path().join("cut.toml");
    fs::write(&cut, "[system]\nname = \"forgetful").unwrap();
    let directory = directory.path().display();
    for (run, expected) in [
        ("tests/scenarios/calm.toml", "expected a seed after the scenario"),
        (&*format!("{directory}"), "is a directory, but not a bundle"),
        (&*format!("{directory}/cut.toml 3"), "cut.toml:2"),
        (&*format!("{directory}/none.toml 3"), "none.toml"),
        ("tests/scenarios/calm.toml 3 --planted nope", "nope"),
    ] {
        let ended = dst(&format!("explain {run} --text")).expect(Exit::BadInput);
        assert!(ended.err.contains(expected), "{run}: {}", ended.err);
        assert_eq!(ended.out, "");
    }
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_works_in_a_browser() {
    let mut browser = Browser::start();
    let directory = tempfile::tempdir().unwrap();
    let url = format!("file://{}", page(directory.path(), &crash()).display());
    for (scheme, ground) in [("light", "rgb(255, 255, 255)"), ("dark", "rgb(20, 24, 31)")] {
        browser.open(&url, (1600, 1000), scheme);
        assert_eq!(browser.value("getComputedStyle(document.body).backgroundColor"), ground);
        browser.press("t");
        // The timeline opens at the failure, which is selected and in view.
        let failure = browser.value("page.run.failure.event");
        assert_eq!(browser.value("page.timeline.selected"), failure);
        assert_eq!(
            browser.value(
                "page.timeline.x(page.run.failure.at) < innerWidth - document.getElementById('side').clientWidth"
            ),
            true
        );
        // Arrow keys go from event to event, and the side says what each node had observed.
        let tmp = Path::new(env!("CARGO_TARGET_TMPDIR"));
        browser.screenshot(&tmp.join(format!("page-{scheme}.png")));
        browser.press("ArrowLeft");
        assert!(browser.value("page.timeline.selected").as_u64() < failure.as_u64());
        let side = browser.value("document.getElementById('side').innerText");
        assert!(side.as_str().unwrap().contains("Last reported state"), "{side}");
        browser.press("f");
        assert_eq!(browser.value("page.timeline.selected"), failure);
        // The causes of the failure are those that were counted when the page was written.
        browser.press("c");
        let counted = browser.value("page.timeline.inCone.reduce((sum, inside) => sum + inside, 0)");
        assert_eq!(counted, browser.value("page.run.failure.causes"));
        assert!(counted.as_u64().unwrap() > 10 && counted.as_u64() < browser.value("page.run.count").as_u64());
        browser.press("Escape");
        assert_eq!(browser.value("page.timeline.inCone"), json!(null));
        // A filter leaves what matches.
        let all = browser.value("page.timeline.matches.length").as_u64().unwrap();
        browser.press("/");
        ["n", "o", "d", "e", ":", "s", "e", "r", "v", "e", "r"].iter().for_each(|key| browser.press(key));
        let left = browser.value("page.timeline.matches.length").as_u64().unwrap();
        assert!(0 < left && left < all, "{left} of {all}");
        let of_server = "page.timeline.matches.every((i) => page.run.nodes[page.run.node[i]] === 'server-0')";
        assert_eq!(browser.value(of_server), true);
        // The URL keeps the filter.
        let hash = browser.value("new Promise((done) => setTimeout(() => done(location.hash), 100))");
        assert!(hash.as_str().unwrap().contains("q=node%3Aserver"), "{hash}");
        browser.open(&format!("{url}{}", hash.as_str().unwrap()), (800, 600), scheme);
        assert_eq!(browser.value("page.timeline.matches.length"), left);
        // For whoever changes the page, to look at.
        browser.screenshot(&tmp.join(format!("page-{scheme}-small.png")));
    }
    assert_eq!(browser.errors, [""; 0]);
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_table_of_replicas_follows_the_selection_in_a_browser() {
    let mut browser = Browser::start();
    let directory = tempfile::tempdir().unwrap();
    browser.open(&format!("file://{}", page(directory.path(), &crash()).display()), (1500, 950), "light");
    let cells = "[...document.querySelectorAll('#replicas .scroll td')].map((cell) => cell.className)";
    assert_eq!(browser.value(cells), json!(["up", "stale"]));

    browser.value("document.querySelector('#rows li.fault').click()");
    browser.press("ArrowUp");
    assert_eq!(browser.value(cells), json!(["up", ""]));
    browser.value("page.select(page.run.spans.find((span) => span.kind === 'down').event)");
    assert_eq!(browser.value(cells), json!(["stopped", "stale"]));

    // A click on a value selects the event that has reported it.
    let value = browser.value("document.querySelector('#replicas td.stale').textContent");
    browser.value("document.querySelector('#replicas td.stale').click()");
    let expected = format!("forgetful.stored {{ value: {} }}", value.as_str().unwrap());
    assert_eq!(browser.value("textOf(page.run, page.timeline.selected)"), expected);
    assert_eq!(browser.errors, [""; 0]);
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn a_frame_of_a_long_run_draws_only_what_fits_the_window_of_a_browser() {
    let mut browser = Browser::start();
    let directory = tempfile::tempdir().unwrap();
    let url = format!("file://{}", page(directory.path(), "tests/others/long.toml 1").display());
    browser.ask("Performance.enable", json!({ "timeDomain": "threadTicks" }));
    browser.open(&url, (1600, 1000), "light");
    assert!(browser.value("page.run.count").as_u64().unwrap() > 200_000);
    // CPU time, unlike real time, does not depend on the host's load.
    let metrics = browser.ask("Performance.getMetrics", json!({}));
    let tasks = metrics["metrics"].as_array().unwrap().iter().find(|metric| metric["name"] == "TaskDuration");
    let loading = tasks.unwrap()["value"].as_f64().unwrap();
    println!("loading takes {loading} s of CPU");
    assert!(0.0 < loading && loading < 5.0);
    let mut drawn = |from: f64, to: f64| {
        let frame = format!(
            "page.timeline.show({from} * page.run.end, {to} * page.run.end), page.timeline.draw(), page.timeline.drawn"
        );
        browser.value(&frame).as_u64().unwrap()
    };
    // No lane has more than a mark for each of its pixels.
    let most = 7 * 1600;
    for (from, to) in [(0.0, 1.0), (0.2, 0.7), (0.5, 0.51), (0.5, 0.5005), (0.999, 1.0)] {
        let drawn = drawn(from, to);
        assert!((10..most).contains(&drawn), "{from} to {to}: {drawn}");
    }
    assert_eq!(browser.errors, [""; 0]);
}

/// The page's script without a page: filters, causes, the scale of time. Node is not needed to build or to use the
/// page.
#[test]
#[ignore = "needs Node.js: .ci/run browser"]
fn the_logic_of_the_page_holds_without_a_browser() {
    let script = ["run.js", "replicas.js", "timeline.js"]
        .map(|file| fs::read_to_string(format!("src/report/explain/page/{file}")).unwrap());
    let test = include_str!("../page/logic.js");
    run(Command::new("node").args(["-e", &(script.concat() + test)])).expect_success();
}

#[test]
fn the_narrative_of_a_frozen_run_ends_with_a_valid_command() {
    let directory = tempfile::tempdir().unwrap();
    let frozen = directory.path().join("frozen.toml");
    dst(&format!("replay {} --freeze --keep {}", crash(), frozen.display())).expect(Exit::BugFound);
    let narrative = dst(&format!("explain {} --text", frozen.display())).expect(Exit::Passed).out;
    let (_, command) = narrative.rsplit_once("cargo dst ").unwrap();
    assert_eq!(dst(&format!("{command} --text")).expect(Exit::Passed).out, narrative);
}

#[test]
fn the_chart_of_the_page_has_the_samples_of_likelihood() {
    let directory = tempfile::tempdir().unwrap();
    let text = fs::read_to_string(page(directory.path(), &format!("{} --likelihood", crash()))).unwrap();
    let measured = dst(&format!("explain {} --likelihood --json", crash())).expect(Exit::Passed).last();
    let samples = measured["moments"].as_array().unwrap();
    assert!(samples.len() > 1, "{measured}");
    assert_eq!(text.matches("<circle data-at=").count(), samples.len());
    for sample in samples {
        let title =
            format!("{}: {} of 8 runs fail", seedbed::Stamp(sample["at_ns"].as_u64().unwrap()), sample["failed"]);
        assert!(text.contains(&title), "{title}");
    }
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn lanes_show_pauses_and_no_refused_faults_in_a_browser() {
    let mut browser = Browser::start();
    let directory = tempfile::tempdir().unwrap();
    let scenario = directory.path().join("paused.toml");
    let text = r#"
        system = { name = "forgetful", clients = 2 }
        run = { main = "1s", max_down = 0 }
        workload = [{ name = "mixed" }]
        fault = [
            { at = "100ms", for = "200ms", do = { pause = "client" } },
            { at = "200ms", for = "300ms", do = { pause = "client-1" } },
            { at = "600ms", do = { crash = "server" } },
        ]"#;
    fs::write(&scenario, text).unwrap();
    let file = page(directory.path(), &format!("{} 1", scenario.display()));
    browser.open(&format!("file://{}", file.display()), (1600, 1000), "light");
    let pauses = "page.timeline.paused.map((lane) => lane.map((span) => (span.to - span.from) / 1e6))";
    assert_eq!(browser.value(pauses), json!([[], [200], [400]]));
    assert_eq!(
        browser.value("page.timeline.draw(), page.timeline.hits.filter((bar) => bar.text === 'paused').length"),
        2
    );
    assert_eq!(browser.value("page.run.strings.some((text) => text.startsWith('refused: crash'))"), true);
    assert_eq!(browser.value("page.timeline.faults.length"), 2);
}
