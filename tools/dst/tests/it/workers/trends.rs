//! Sweeps of the commits of a real repository, and the page of `merge --trends` in a real browser.

use std::fs;

use e2e::{Ended, Exit, Project, assert_has, run};
use serde_json::{Value, json};

use super::{misbehaving, scenarios, sweep};
use crate::browser::Browser;

struct Repository {
    project: Project,
    commits: Vec<String>,
}

impl Repository {
    fn new() -> Repository {
        let repository = Repository { project: misbehaving(), commits: Vec::new() };
        repository.git("init");
        repository
    }

    fn git(&self, line: &str) -> String {
        let date = format!("2026-03-{:02}T12:00:00Z", self.commits.len() + 1);
        let mut git =
            self.project.command_of("git", &format!("-c user.name=test -c user.email=test@example.org {line}"));
        git.env("GIT_COMMITTER_DATE", date).env("GIT_CONFIG_GLOBAL", "/dev/null");
        run(&mut git).expect_success().out.trim().to_owned()
    }

    /// Commits a scenario that misbehaves with these seeds.
    fn commit(&mut self, seeds: &str) {
        let made = scenarios(&[("a", &format!("seeds = {{ {seeds} }}"))]);
        self.project.write("a.toml", made.read("a.toml"));
        self.git("add a.toml");
        self.git("commit --allow-empty -m change");
        self.commits.push(self.git("rev-parse HEAD"));
    }

    /// Sweeps, and keeps only the records.
    #[track_caller]
    fn sweep(&self, seeds: &str, exit: Exit) -> Ended {
        let ended = sweep(&self.project, &format!("--seeds {seeds} --jobs 1 --results results")).expect(exit);
        fs::remove_dir_all(self.project.path("results/sweeps")).unwrap();
        ended
    }

    fn bugs(&self) -> Value {
        self.project.dst("merge results --trends report.html --json").expect(Exit::Passed).json()[0]["bugs"].clone()
    }

    /// The state of the only bug, and the numbers of its first and last commit.
    #[track_caller]
    fn expect(&self, state: &str, first: usize, last: usize) -> Value {
        let bugs = self.bugs();
        let [bug] = &bugs.as_array().unwrap()[..] else { panic!("{bugs}") };
        let found = json!([bug["state"], bug["first_commit"], bug["last_commit"]]);
        assert_eq!(found, json!([state, self.commits[first - 1], self.commits[last - 1]]));
        bug.clone()
    }

    fn short(&self, commit: usize) -> &str {
        &self.commits[commit - 1][..8]
    }

    fn url(&self) -> String {
        format!("file://{}/report.html", self.project.directory().display())
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bug_appears_is_fixed_and_returns() {
    follow_a_bug(None);
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_course_of_a_bug_is_shown_in_a_browser() {
    follow_a_bug(Some(Browser::start()));
}

/// Follows a bug through five commits. With a browser, it also checks the page of the report.
fn follow_a_bug(browser: Option<Browser>) {
    let mut repository = Repository::new();
    repository.commit("");
    repository.sweep("0..20", Exit::Passed);
    assert_eq!(repository.bugs(), json!([]));

    repository.commit("panic = [25, 31, 47]");
    repository.sweep("20..40", Exit::BugFound).prints(&format!("; new since {}\n", repository.short(2)));
    assert_eq!(repository.expect("new", 2, 2)["rate"], 0.1);

    repository.commit("panic = [25, 31, 47]");
    for index in [1, 2] {
        sweep(&repository.project, &format!("--seeds 40..60 --shard slice:{index}/2 --results results"));
    }
    let merged = repository.project.dst("merge results --json").expect(Exit::BugFound).summary();
    assert_eq!(merged["trends"]["bugs"], json!([repository.expect("ongoing", 2, 3)]));

    // Three sightings in 40 seeds: (40 / 109)^3 is the first below 0.05.
    repository.commit("");
    repository.sweep("60..80", Exit::Passed).prints("not seen for 1 commit, 49 more seeds to call it fixed");
    repository.sweep("60..128", Exit::Passed).prints("1 more seed to call it fixed");
    repository.expect("ongoing", 2, 3);
    repository.sweep("128..129", Exit::Passed).prints("not seen in 69 seeds of 1 commit: fixed at 95% confidence");
    assert_eq!(repository.expect("fixed", 2, 3)["absence"]["edited"], json!(["./a.toml"]));

    repository.commit("panic = [133]");
    let back = format!("back since {}, first seen at {}", repository.short(5), repository.short(2));
    repository.sweep("130..150", Exit::BugFound).prints(&back);
    let replay = repository.expect("back", 2, 5)["replay"].as_str().unwrap().to_owned();
    repository.project.dst(replay.strip_prefix("cargo dst ").unwrap()).expect(Exit::BugFound);

    // A late sweep of an old commit changes only the past.
    repository.git(&format!("checkout {}", repository.commits[2]));
    repository.sweep("47..48", Exit::BugFound).prints(&format!("; ongoing since {}\n", repository.short(2)));
    repository.expect("back", 2, 5);

    let Some(mut browser) = browser else { return };
    let mut grounds = Vec::new();
    for (size, scheme) in [((1280, 800), "light"), ((400, 800), "dark")] {
        browser.open(&repository.url(), size, scheme);
        let shown = browser.value("document.body.innerText").as_str().unwrap().to_owned();
        for part in [&back, &replay, &format!("git checkout {}", &repository.commits[4][..12]), "a bug", "1 of 20"] {
            assert_has(&shown, &[part]);
        }
        let marks = browser.value("[...document.querySelectorAll('.strip path')].map(it => it.classList[0])");
        assert_eq!(marks, json!(["unseen", "seen", "seen", "unseen", "seen"]));
        let heights = "[...document.querySelectorAll('#totals .whole')].map(it => it.getBoundingClientRect().height)";
        let runs = browser.value(&format!("{heights}.map((height, _, all) => Math.round(20 * height / all[0]))"));
        assert_eq!(runs, json!([20, 20, 21, 89, 20]));
        assert_eq!(browser.value("document.documentElement.scrollWidth <= innerWidth"), true);
        grounds.push(browser.value("getComputedStyle(document.body).backgroundColor"));
    }
    assert_ne!(grounds[0], grounds[1]);
    assert_eq!(browser.errors, [""; 0]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn text_from_the_code_under_test_is_escaped() {
    report_hostile_text(None);
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn text_from_the_code_under_test_is_escaped_in_a_browser() {
    report_hostile_text(Some(Browser::start()));
}

/// Checks the text and the Markdown of a report whose records contain markup. With a browser, it also checks the page.
fn report_hostile_text(mut browser: Option<Browser>) {
    let mut repository = Repository::new();
    repository.commit("markup = [0, 1]");
    repository.sweep("2", Exit::BugFound);
    repository.commit("");
    let record = fs::read_dir(repository.project.path("results/records")).unwrap().next().unwrap().unwrap();
    let json = fs::read_to_string(record.path()).unwrap();
    assert!(json.len() < 20 << 10, "a signature of 2 MB is cut");
    // Every other text of a record, too.
    let hostile = "</title></pre>'><img src=x>";
    let json = json.replace("a.toml", hostile).replace("misbehaving", hostile).replace(&repository.commits[0], hostile);
    let mut changed: Value = serde_json::from_str(&json).unwrap();
    changed["label"] = json!(hostile);
    changed["planted"] = json!([hostile]);
    changed["canaries"] = json!({ hostile: false });
    changed["never"] = json!({ hostile: hostile });
    changed["began_ms"] = json!(u64::MAX);
    fs::write(record.path(), changed.to_string()).unwrap();
    for _ in ["one commit", "two commits, with charts"] {
        let ended =
            repository.project.dst("merge results --trends report.html --markdown report.md").expect(Exit::Passed);
        let markdown = repository.project.read("report.md");
        for text in [&ended.out, &markdown] {
            let is_injected = |line: &str| ["# injected", "::error"].iter().any(|it| line.trim().starts_with(it));
            assert!(!text.lines().any(is_injected) && !text.contains('\x1b'), "{text}");
        }
        if let Some(browser) = &mut browser {
            browser.open(&repository.url(), (1280, 800), "light");
            let counts = "['.bug', 'img'].map(it => document.querySelectorAll(it).length)";
            assert_eq!(browser.value(counts), json!([2, 0]));
            assert_has(browser.value("document.body.innerText").as_str().unwrap(), &[hostile]);
            assert_eq!(browser.value("document.documentElement.scrollWidth <= innerWidth"), true);
            assert_eq!(browser.errors, [""; 0]);
        }
        repository.sweep("1", Exit::Passed);
    }
}
