//! The summary as Markdown, for the page of a CI run.
//!
//! Any text that may come from the code under test is put in a code span or a code block, so that it cannot inject
//! markup. A section or a table without rows is left out of the page.

use super::{at, attachments};
use crate::base::text::{self, count};
use crate::report::checked;
use crate::report::file_systems;
use crate::report::markup::{Page, block, code, command};
use crate::report::metrics::COLUMNS;
use crate::report::trends::words;
use crate::sweep::bugs::Secondary;
use crate::sweep::drift::FurtherSeeds;
use crate::sweep::failure::Failure;
use crate::sweep::planted::Search;
use crate::sweep::summary::{ScenarioRow, Summary};
use crate::sweep::totals::RunError;
use crate::sweep::trends::Context;
use crate::sweep::verdict::{SweepVerdict, counted};

/// How many lines of an explanation are shown; the bundle has all.
const MAX_LINES: usize = 40;

// The text between the title of a section and its items. A list needs an empty line, whereas each block brings its own.
const BEFORE_LIST: &str = "\n";
const BEFORE_BLOCKS: &str = "";

/// The whole page, with the most important sections first.
pub(super) fn page(summary: &Summary) -> String {
    let mut page = Page(heading(summary));
    if summary.verdict() == SweepVerdict::Pass {
        page.section("What was checked", BEFORE_LIST, checked::lines(summary).iter().map(list_item));
    }
    page.add_harness_trouble(summary);
    page.add_failures(summary);
    page.add_searches("Planted bugs", &summary.planted);
    page.add_searches("Canaries", &summary.canaries);

    page.table(
        "Scenarios",
        ["scenario", "runs", "pass", "fail", "unknown"],
        summary.scenarios.iter().map(scenario_cells),
    );
    for row in &summary.scenarios {
        page.add_scope(row);
    }
    page.section("Crash states", BEFORE_LIST, summary.crash_states.iter().map(|states| list_item(states.to_string())));
    page.add_caveats(summary);
    page.add_unmatched_replies(summary);
    page.add_metrics(summary);

    let never =
        summary.missed_probes.iter().map(|never| [format!("{}!", never.kind), code(&never.name), code(&never.at)]);
    page.table("Probes that were never hit", ["probe", "name", "where"], never);
    let counters = summary.counters.iter().map(|(name, times)| [code(name), times.to_string()]);
    page.table("Counters", ["counter", "count"], counters);
    page.0
}

/// The verdict, and a line that says what was swept.
fn heading(summary: &Summary) -> String {
    let mut text = format!("# {}\n\n{}", summary.verdict().title(), summary.extent());
    if let Some(shard) = summary.shard {
        text += &format!(", in {shard}");
    }
    if let Some(commit) = summary.build.known_commit() {
        text += &format!("; commit {}", code(commit));
    }
    if let Some(label) = &summary.label {
        text += &format!("; seeds from {}, for {}", summary.first_seed, code(label));
    }
    text + "\n"
}

/// A page with a verdict and its reason.
pub(super) fn notice(verdict: SweepVerdict, why: &str) -> String {
    format!("# {}\n\n{}", verdict.title(), excerpt(why))
}

impl Page {
    /// What the verdict on a scenario covers.
    fn add_scope(&mut self, row: &ScenarioRow) {
        if row.tests_a_release() {
            let mut cells = Vec::new();
            for (runs, names) in checked::guarantees(row).into_iter().rev() {
                cells.extend(names.iter().map(|name| [code(name), runs.to_string()]));
            }
            let title = format!("Guarantees of {} in {}", code(&checked::releases(row)), code(&row.path));
            self.table(&title, ["guarantee", "runs that checked it"], cells.into_iter());
            self.section("Faults that were off", BEFORE_LIST, row.scope.faults_off.iter().map(list_item));
        }
        let title = format!("Untested in {}, to avoid known bugs", code(&row.path));
        self.section(&title, BEFORE_LIST, row.scope.untested.iter().map(list_item));
        let bugs = checked::known_bugs(row).map(list_item);
        self.section(&format!("Known bugs in {}", code(&row.path)), BEFORE_LIST, bugs);
    }

    /// What has kept the sweep from testing all that it was asked to.
    fn add_harness_trouble(&mut self, summary: &Summary) {
        self.section("Not complete", BEFORE_LIST, summary.unfinished.iter().map(|line| list_item(line.to_string())));
        self.section("Harness errors", BEFORE_LIST, summary.errors.iter().map(list_item));
        self.section("An invalid scenario ended the sweep", BEFORE_BLOCKS, summary.bad_scenario.iter().map(run_error));

        let mut counts = Vec::new();
        if summary.nondeterministic > 0 {
            counts.push(format!("{} ran nondeterministically", count(summary.nondeterministic, "seed")));
        }
        if summary.harness_failures > 0 {
            counts.push(format!("{} could not be run", count(summary.harness_failures, "seed")));
        }
        let title = format!("The harness failed: {}", counts.join(", "));
        self.section(&title, BEFORE_BLOCKS, summary.harness_examples.iter().map(|harness| run_error(&harness.error)));
    }

    /// The bugs, and all else that fails a sweep.
    fn add_failures(&mut self, summary: &Summary) {
        self.section(
            &counted(&summary.failures, 0),
            BEFORE_BLOCKS,
            summary.failures.iter().map(|failure| describe_bug(failure, summary)),
        );

        for all in summary.findings().chunk_by(|one, next| one.topic == next.topic) {
            let rows = all
                .iter()
                .map(|finding| [code(finding.scenario), code(&finding.explanation), command(&finding.command)]);
            self.table(&all[0].topic.heading(all.len()), ["scenario", "finding", "command"], rows);
        }

        self.add_vacuous(summary);
        if let Some(trends) = &summary.trends {
            self.add_trends(trends);
        }
        let later =
            |violation: &Secondary| [code(&violation.signature), code(&violation.system), violation.count.to_string()];
        let head = ["violation", "system", "runs"];
        self.table("Seen only after another violation", head, summary.secondary_failures.iter().map(later));
    }

    /// The findings that do not fail the sweep.
    fn add_caveats(&mut self, summary: &Summary) {
        let mut declared = Vec::new();
        for row in summary.scenarios.iter().filter(|row| !row.is_mostly_vacuous) {
            if let Some(runs) = row.declared() {
                declared.push([code(&row.path), code(&runs)]);
            }
        }
        self.table("Not counted as failures", ["scenario", "runs"], declared.into_iter());

        let changed = summary.drifted.iter().filter(|drift| drift.further_seeds == FurtherSeeds::Passed);
        let changed = changed.map(|drift| [code(&drift.scenario), code(&drift.explanation())]);
        self.table("Corpus entries whose runs have changed", ["entry", "note"], changed);
        let warnings = summary.warnings.iter().map(|warning| [code(&warning.system), code(&warning.text)]);
        self.table("Warnings", ["system", "warning"], warnings);

        let unenforced =
            summary.unenforced.iter().map(|unmet| [code(&unmet.scenario), code(&unmet.shortfall.explanation)]);
        self.table("Expectations that this sweep does not enforce", ["scenario", "expectation"], unenforced);
    }

    /// The bugs of earlier commits that this sweep did not show.
    fn add_trends(&mut self, trends: &Context) {
        for (is_fixed, title) in [(true, "Fixed"), (false, "Not seen, but not yet known to be fixed")] {
            let rows = words::absent(trends, is_fixed).map(|(bug, why)| [code(&bug.signature), code(&bug.system), why]);
            self.table(title, ["bug", "system", "evidence"], rows);
        }
        self.section("Warnings about the records", BEFORE_LIST, trends.warnings.iter().map(list_item));
    }

    /// The scenarios in which some runs have tested nothing, but too few to fail the sweep.
    fn add_vacuous(&mut self, summary: &Summary) {
        let mut rows = Vec::new();
        for row in summary.scenarios.iter().filter(|row| !row.is_mostly_vacuous) {
            let Some(vacuous) = &row.vacuous else { continue };
            let runs = format!("{} of {}", vacuous.runs, row.counts.runs);
            rows.push([code(&row.path), runs, code(&vacuous.explanation), command(&vacuous.replay)]);
        }
        let head = ["scenario", "runs", "the first of them", "replay"];
        self.table("Some runs tested nothing, and do not count", head, rows.into_iter());
    }

    fn add_unmatched_replies(&mut self, summary: &Summary) {
        let mut rows = Vec::new();
        for row in &summary.scenarios {
            for (shape, count) in &row.unmatched_replies.shapes {
                rows.push([code(&row.path), code(shape), count.to_string()]);
            }
        }
        self.table("Replies that matched no pattern", ["scenario", "shape", "count"], rows.into_iter());
    }

    /// Says for each planted bug whether the sweep has found it.
    fn add_searches(&mut self, title: &str, searches: &[Search]) {
        let rows = searches.iter().map(|search| {
            let (found, by) = match (search.after_seeds, &search.first) {
                (Some(seeds), Some(hit)) => (format!("after {}", count(seeds, "seed")), command(&hit.replay)),
                (None, Some(hit)) if !hit.rivals.is_empty() => {
                    (format!("unclear, beside {}", code(&hit.rivals.join(", "))), command(&hit.replay))
                }
                // A run has failed, but not in a check that this bug should break.
                (None, Some(hit)) => (format!("no, only {}", code(&hit.signature)), command(&hit.replay)),
                (_, None) => ("no".to_owned(), String::new()),
            };
            [code(&search.name), found, by]
        });
        self.table(title, ["bug", "found", "by"], rows);
    }

    fn add_metrics(&mut self, summary: &Summary) {
        let mut rows = Vec::new();
        for (name, system) in &summary.systems {
            for line in system.metrics.all_lines() {
                let [p50, p90, p99, max] = line.cells;
                rows.push([code(name), line.name, p50, p90, p99, max, line.of]);
            }
        }
        let [p50, p90, p99, max] = COLUMNS;
        self.table("Metrics", ["system", "metric", p50, p90, p99, max, "of"], rows.into_iter());
    }
}

fn describe_bug(failure: &Failure, summary: &Summary) -> String {
    let Failure { system, scenario, seed, .. } = failure;
    let place =
        format!("{}; the shortest is {} seed {seed}{}", count(failure.count, "run"), code(scenario), at(failure));
    let name = code(failure.name_among(&summary.failures));
    let owner = failure.test.as_ref().map_or(system, |test| &test.name);
    let since = summary.trend_of(failure).map_or(String::new(), |bug| format!(": {}", words::since(bug)));
    let mut text = format!("\n### {name} in {}{since}\n\n{place}\n\n", code(owner));

    let mut commands = vec![failure.how_to_repeat().to_string()];
    commands.extend(failure.next_steps().iter().map(ToString::to_string));
    text += &block("console", &commands.join("\n"));
    text += &format!("\n{}", excerpt(&failure.explanation));
    text.extend(failure.notes.iter().map(list_item));
    if let Some(found) = &failure.file_systems {
        text += &format!("\n{}", block("text", file_systems::paragraph(found).as_str().trim_start()));
    }
    if let Some(bundle) = &failure.bundle {
        text += &format!("\nThe bundle of that run is {}.\n", code(bundle));
    }
    text.extend(attachments(failure).iter().map(|file| format!("- [{}](<{file}>)\n", code(file))));
    if !failure.elsewhere.is_empty() {
        let commands = Vec::from_iter(failure.elsewhere.iter().map(|other| other.how_to_repeat().to_string()));
        text += &format!(
            "\nIn the other scenarios, it may have other causes:\n\n{}",
            block("console", &commands.join("\n"))
        );
    }
    text
}

fn list_item(line: impl AsRef<str>) -> String {
    format!("- {}\n", code(line.as_ref()))
}

fn run_error(RunError { scenario, seed, what, replay }: &RunError) -> String {
    format!("\n{} seed {seed}:\n\n{}\n{}", code(scenario), block("console", &replay.to_string()), excerpt(what))
}

/// The start of a text, as a block.
fn excerpt(text: &str) -> String {
    let text = text::clipped(text::EXCERPT_BYTES, text);
    let mut lines: Vec<&str> = text.lines().collect();
    if lines.len() > MAX_LINES {
        lines.truncate(MAX_LINES);
        lines.push("…");
    }
    block("text", &lines.join("\n"))
}

fn scenario_cells(ScenarioRow { swept, counts, .. }: &ScenarioRow) -> [String; 5] {
    let [runs, passed, failed, unknown] =
        [counts.runs, counts.passed, counts.failed, counts.unknown].map(|n| n.to_string());
    [code(&swept.path), runs, passed, failed, unknown]
}
