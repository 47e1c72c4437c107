//! The summary as Markdown, for the page of a CI run.
//!
//! Any text that may come from the code under test is put in a code span or a code block, so that it cannot inject
//! markup.

use super::{at, attachments};
use crate::base::text::{self, count};
use crate::report::checked;
use crate::report::file_systems;
use crate::report::markup::{Page, block, code};
use crate::report::metrics::COLUMNS;
use crate::report::trends::words;
use crate::sweep::drift::FurtherSeeds;
use crate::sweep::failure::Failure;
use crate::sweep::planted::Search;
use crate::sweep::summary::{ScenarioRow, Secondary, Summary};
use crate::sweep::totals::RunError;
use crate::sweep::trends::Context;
use crate::sweep::verdict::{SweepVerdict, counted};

/// How many lines of an explanation are shown; the bundle has all.
const MAX_LINES: usize = 40;

/// The whole page, with the most important sections first.
pub(super) fn page(summary: &Summary) -> String {
    let mut page = Page(heading(summary));
    if summary.verdict() == SweepVerdict::Pass {
        page.section("What was checked", "\n", checked::lines(summary).iter().map(listed));
    }
    page.harness_trouble(summary);
    page.failures(summary);
    page.add_searches("Planted bugs", &summary.planted);
    page.add_searches("Canaries", &summary.canaries);
    page.table(
        "Scenarios",
        ["scenario", "runs", "pass", "fail", "unknown"],
        summary.scenarios.iter().map(scenario_cells),
    );
    for row in &summary.scenarios {
        page.scope(row);
    }
    page.section("Crash states", "\n", summary.crash_states.iter().map(|states| listed(states.to_string())));
    page.caveats(summary);
    let unmatched = summary.scenarios.iter().flat_map(|row| {
        row.unmatched_replies.shapes.iter().map(|(shape, count)| [code(&row.path), code(shape), count.to_string()])
    });
    page.table("Replies that matched no pattern", ["scenario", "shape", "count"], unmatched);
    page.metrics(summary);
    let never = summary.never.iter().map(|never| [format!("{}!", never.kind), code(&never.name), code(&never.at)]);
    page.table("Probes that never held", ["probe", "name", "where"], never);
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
    fn scope(&mut self, row: &ScenarioRow) {
        if row.tests_a_release() {
            let mut cells = Vec::new();
            for (runs, names) in checked::guarantees(row).into_iter().rev() {
                cells.extend(names.iter().map(|name| [code(name), runs.to_string()]));
            }
            let title = format!("Guarantees of {} in {}", code(&checked::releases(row)), code(&row.path));
            self.table(&title, ["guarantee", "runs that checked it"], cells.into_iter());
            self.section("Faults that were off", "\n", row.scope.faults_off.iter().map(|name| listed(code(name))));
        }
        let bugs = checked::known_bugs(row).map(|line| listed(code(&line)));
        self.section(&format!("Known bugs in {}", code(&row.path)), "\n", bugs);
    }

    /// What has kept the sweep from testing all that it was asked to.
    fn harness_trouble(&mut self, summary: &Summary) {
        self.section("Not complete", "\n", summary.unfinished.iter().map(listed));
        self.section("Harness errors", "\n", summary.errors.iter().map(listed));
        self.section("An invalid scenario ended the sweep", "", summary.bad_scenario.iter().map(run_error));
        let kinds =
            [(summary.nondeterministic, "ran nondeterministically"), (summary.harness_failures, "could not be run")];
        let counts = kinds.iter().filter(|(n, _)| *n > 0).map(|(n, what)| format!("{} {what}", count(*n, "seed")));
        let title = format!("The harness failed: {}", counts.collect::<Vec<_>>().join(", "));
        self.section(&title, "", summary.harness.iter().map(|harness| run_error(&harness.error)));
    }

    /// The bugs, and all else that fails a sweep.
    fn failures(&mut self, summary: &Summary) {
        self.section(
            &counted(&summary.failures, 0),
            "",
            summary.failures.iter().map(|failure| describe_bug(failure, summary)),
        );

        for all in summary.findings().chunk_by(|one, next| one.topic == next.topic) {
            let rows = all.iter().map(|it| [code(it.scenario), code(&it.explanation), code(&it.command)]);
            self.table(&all[0].topic.heading(all.len()), ["scenario", "finding", "command"], rows);
        }

        self.vacuous(summary);
        if let Some(trends) = &summary.trends {
            self.trends(trends);
        }
        let later = |it: &Secondary| [code(&it.signature), code(&it.system), it.count.to_string()];
        let head = ["violation", "system", "runs"];
        self.table("Seen only after another violation", head, summary.only_later.iter().map(later));
    }

    /// The findings that do not fail the sweep.
    fn caveats(&mut self, summary: &Summary) {
        let judged = summary.scenarios.iter().filter(|row| !row.is_mostly_vacuous);
        let declared = judged.filter_map(|row| Some([code(&row.path), code(&row.declared()?)]));
        self.table("Counted as passed", ["scenario", "runs"], declared);

        let changed = summary.drifted.iter().filter(|drift| drift.further_seeds == FurtherSeeds::Passed);
        let changed = changed.map(|drift| [code(&drift.scenario), code(&drift.explanation())]);
        self.table("Corpus entries whose runs have changed", ["entry", "note"], changed);
        let warnings = summary.warnings.iter().map(|warning| [code(&warning.system), code(&warning.text)]);
        self.table("Warnings", ["system", "warning"], warnings);

        let not_yet = summary.not_yet.iter().map(|unmet| [code(&unmet.scenario), code(&unmet.shortfall.explanation)]);
        self.table("Expectations that this sweep does not enforce", ["scenario", "expectation"], not_yet);
    }

    /// The bugs of earlier commits that this sweep did not show.
    fn trends(&mut self, trends: &Context) {
        for (is_fixed, title) in [(true, "Fixed"), (false, "Not seen, but not yet known to be fixed")] {
            let rows = words::absent(trends, is_fixed).map(|(bug, why)| [code(&bug.signature), code(&bug.system), why]);
            self.table(title, ["bug", "system", "evidence"], rows);
        }
        self.section("Warnings about the records", "\n", trends.warnings.iter().map(listed));
    }

    fn vacuous(&mut self, summary: &Summary) {
        let rows = summary.scenarios.iter().filter(|row| !row.is_mostly_vacuous).filter_map(|row| {
            let vacuous = row.vacuous.as_ref()?;
            let runs = format!("{} of {}", vacuous.runs, row.counts.runs);
            Some([code(&row.path), runs, code(&vacuous.explanation), code(&vacuous.replay)])
        });
        self.table(
            "Some runs tested nothing, and do not count",
            ["scenario", "runs", "the first of them", "replay"],
            rows,
        );
    }

    fn add_searches(&mut self, title: &str, searches: &[Search]) {
        let rows = searches.iter().map(|search| {
            let (found, by) = match (search.after_seeds, &search.first) {
                (Some(seeds), Some(hit)) => (format!("after {}", count(seeds, "seed")), code(&hit.replay)),
                (_, Some(hit)) => (format!("no, only {}", code(&hit.signature)), code(&hit.replay)),
                (_, None) => ("no".to_owned(), String::new()),
            };
            [code(&search.name), found, by]
        });
        self.table(title, ["bug", "found", "by"], rows);
    }

    fn metrics(&mut self, summary: &Summary) {
        let lines =
            summary.systems.iter().flat_map(|(name, row)| row.metrics.all_lines().into_iter().map(move |l| (name, l)));
        let rows = lines.map(|(name, line)| {
            let [p50, p90, p99, max] = line.cells;
            [code(name), line.name, p50, p90, p99, max, line.of]
        });
        let [p50, p90, p99, max] = COLUMNS;
        self.table("Metrics", ["system", "metric", p50, p90, p99, max, "of"], rows);
    }
}

fn describe_bug(failure: &Failure, summary: &Summary) -> String {
    let Failure { system, scenario, seed, .. } = failure;
    let place =
        format!("{}; the shortest is {} seed {seed}{}", count(failure.count, "run"), code(scenario), at(failure));
    let name = code(failure.name_among(&summary.failures));
    let since = summary.trend_of(failure).map_or(String::new(), |bug| format!(": {}", words::since(bug)));
    let mut text = format!("\n### {name} in {}{since}\n\n{place}\n\n", code(system));
    let commands = std::iter::once(failure.how_to_repeat().to_owned()).chain(failure.next_steps());
    text += &block("console", &commands.collect::<Vec<_>>().join("\n"));
    text += &format!("\n{}", excerpt(&failure.explanation));
    if let Some(found) = &failure.file_systems {
        text += &format!("\n{}", block("text", &file_systems::lines(found).join("\n")));
    }
    if let Some(bundle) = &failure.bundle {
        text += &format!("\nThe bundle of that run is {}.\n", code(bundle));
    }
    text.extend(attachments(failure).iter().map(|file| format!("- [{}](<{file}>)\n", code(file))));
    text
}

fn listed(line: impl AsRef<str>) -> String {
    format!("- {}\n", code(line.as_ref()))
}

fn run_error(RunError { scenario, seed, what, replay }: &RunError) -> String {
    format!("\n{} seed {seed}:\n\n{}\n{}", code(scenario), block("console", replay), excerpt(what))
}

/// The start of a text, as a block.
fn excerpt(text: &str) -> String {
    let text = text::clipped(text::EXCERPT_BYTES, text);
    let more = text.lines().nth(MAX_LINES).map(|_| "…");
    block("text", &text.lines().take(MAX_LINES).chain(more).collect::<Vec<_>>().join("\n"))
}

fn scenario_cells(ScenarioRow { swept, counts, .. }: &ScenarioRow) -> [String; 5] {
    let [runs, passed, failed, unknown] =
        [counts.runs, counts.passed, counts.failed, counts.unknown].map(|n| n.to_string());
    [code(&swept.path), runs, passed, failed, unknown]
}
