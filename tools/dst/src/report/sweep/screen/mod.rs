//! The summary of a sweep for a terminal: the `failures`, a row for each system, what needs `attention`, the verdict.
//! That is one screen, however many scenarios there are. `--verbose` adds the `details`, and shortens no list.
//! `--coverage` adds the `code_coverage`.

mod attention;
mod code_coverage;
mod details;
mod failures;
mod scope;
mod systems;
mod unexercised;

use std::path::Path;

use comfy_table::{Attribute, Cell, Color, Table};
use owo_colors::OwoColorize;

use crate::base::command_line::{CommandLine, DST};
use crate::base::exit::Exit;
use crate::base::lines::Lines;
use crate::base::text::{count, grouped, quoted};
use crate::catalog::registry::Registry;
use crate::catalog::{omitted, scenarios};
use crate::report::{checked, table, unmatched};
use crate::sweep::summary::{ScenarioRow, Summary};

/// The summary in `width` columns. `remarks` are the sections that the kinds of test add.
pub(crate) fn text(
    summary: &Summary,
    remarks: &[String],
    registry: &Registry<'_>,
    width: usize,
    is_verbose: bool,
) -> Lines {
    let mut sections = failures::sections(summary, width, is_verbose);
    sections.extend(work_done(summary, remarks, registry, width, is_verbose).into_iter().map(Lines::from));

    // What the user should do next, and the verdict.
    sections.extend(is_verbose.then(|| unexercised::text(&summary.unexercised, width).into()));
    sections.push(unmatched::of_sweep(summary, is_verbose).into());
    sections.push(attention::text(summary, is_verbose));
    sections.extend(next_step(summary, registry));
    sections.push(verdict(summary, is_verbose).into());
    Lines::sections(sections)
}

/// The sections on what the sweep has done.
fn work_done(
    summary: &Summary,
    remarks: &[String],
    registry: &Registry<'_>,
    width: usize,
    is_verbose: bool,
) -> Vec<String> {
    let mut sections = vec![systems::text(summary, width)];
    // A swarm examines crash states in a few of its runs, although nobody has asked for an exhaustive search.
    let crash_states = summary.crash_states.filter(|states| is_verbose || states.runs == summary.counts.runs);
    sections.extend(crash_states.map(|states| format!("{states}\n")));
    sections.extend_from_slice(remarks);
    for row in &summary.scenarios {
        if row.tests_a_release() {
            sections.push(scope::guarantees(row, width));
        }
        sections.push(scope::untested(row, width));
        sections.push(scope::known_bugs(row, width));
        if is_verbose {
            sections.push(scope::undrawn(row, width));
        }
    }
    if is_verbose || summary.systems.len() == 1 {
        sections.push(summary.scenarios.iter().map(|row| situations(row, summary)).collect());
    }
    sections.extend(summary.scenarios.iter().filter_map(|row| progress_of_points(row, is_verbose)));
    if is_verbose {
        sections.extend(details::sections(summary, registry, width));
    }
    sections.extend(summary.code_coverage.iter().flat_map(|all| code_coverage::sections(all, width, is_verbose)));
    sections
}

/// The sections that follow the results of `dst test`: the bugs of earlier commits, and the code coverage.
pub fn after_tests(summary: &Summary, width: usize) -> String {
    let is_verbose = false;
    let mut sections = vec![failures::absent_bugs(summary, failures::MAX_ABSENT)];
    sections.extend(summary.code_coverage.iter().flat_map(|all| code_coverage::sections(all, width, is_verbose)));
    sections.retain(|section| !section.is_empty());
    sections.join("\n")
}

/// How many runs have reached each situation of a scenario, unless the failures already say that.
fn situations(row: &ScenarioRow, summary: &Summary) -> String {
    let shortfalls = || summary.unmet.iter().filter(|unmet| unmet.scenario == row.path);
    let is_reported = |name: &str| shortfalls().any(|unmet| unmet.shortfall.name == format!("situation:{name}"));
    let reached = row.obligations.situations().filter(|situation| !is_reported(&situation.name));
    reached.map(|situation| format!("{}: {}\n", row.path, situation.progress().join("\n  "))).collect()
}

/// How far the sweep has come with the points of a test suite. A *point* is one fault at one call between services.
fn progress_of_points(row: &ScenarioRow, is_verbose: bool) -> Option<String> {
    let points = row.points.as_ref()?;
    let first_tier = count((points.total - points.second_tier) as u64, "fault point");
    let mut text = format!("tried {} of {first_tier} in {}", points.tried - points.tried_in_second_tier, row.path);
    if points.second_tier > 0 {
        text += &format!(", and {} of {} in the second tier", points.tried_in_second_tier, points.second_tier);
    }
    text += "\n";
    text += &list_requests("no fault injected yet", &points.undisturbed, is_verbose);
    text += &list_requests(
        "no fault injected, since they cause no calls between services",
        &points.without_points,
        is_verbose,
    );
    let unsendable = "not tried for races, which need sequential HTTP/1 on a socket";
    text += &list_requests(unsendable, &points.unsendable_pairs, is_verbose);
    Some(text)
}

/// Lists the names of requests under a title. Three or more are listed only with `--verbose`.
fn list_requests(title: &str, names: &[String], is_verbose: bool) -> String {
    match names {
        [] => String::new(),
        [only] => format!("  {title}: {only}\n"),
        [first, _, _, ..] if !is_verbose => {
            format!("  {title}: {first} and {} more (see --verbose)\n", names.len() - 1)
        }
        _ => format!("  {title}:\n    {}\n", names.join("\n    ")),
    }
}

/// A count that has a colour unless it is zero.
fn colored(n: u64, color: Color) -> Cell {
    let cell = Cell::new(grouped(n));
    if n > 0 { cell.fg(color) } else { cell }
}

/// A table with a name and some numbers in each row.
fn numbers(titles: &[&str], rows: impl Iterator<Item = Vec<Cell>>, width: usize) -> String {
    let mut table = Table::new();
    // A name that is too long is usually a path, so it wraps at its slashes.
    table.set_delimiter('/');
    table.set_header(titles.iter().map(|title| Cell::new(title).add_attribute(Attribute::Bold))).add_rows(rows);
    table::lines(table, 1, width)
}

/// A sweep that finds a planted bug. The derived order puts the sweep with the fewest seeds first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PlantedSearch<'a> {
    seeds: u64,
    scenario: &'a str,
    bug: &'a str,
}

/// What to try after one of a user's first sweeps has passed: a sweep of all systems, and after that a planted bug.
fn next_step(summary: &Summary, registry: &Registry<'_>) -> Option<Lines> {
    if summary.verdict().exit() != Exit::Passed {
        return None;
    }
    sweep_of_all_systems(summary, registry).or_else(|| search_for_planted_bug(summary, registry))
}

/// Suggests the systems that are built on demand, unless the user is working on a single scenario.
fn sweep_of_all_systems(summary: &Summary, registry: &Registry<'_>) -> Option<Lines> {
    let are_here = omitted::are_delegated() && omitted::names().iter().all(|name| scenarios::has_directory(name));
    if !are_here || summary.scenarios.len() < 2 {
        return None;
    }
    let systems = registry.names_on_demand().count();
    let text = format!("To build all {systems} systems, and sweep them for one minute:\n  ");
    Some(Lines::from(text) + Lines::command(format!("{DST} sweep")) + "\n")
}

/// After a sweep of several systems, suggests a command that finds a planted bug, the one that needs the fewest seeds.
fn search_for_planted_bug(summary: &Summary, registry: &Registry<'_>) -> Option<Lines> {
    if summary.systems.len() < 2 {
        return None;
    }
    let mut searches = Vec::new();
    for row in &summary.scenarios {
        let name = Path::new(&row.path).file_stem().unwrap_or_default();
        for bug in registry.get(&row.system).iter().flat_map(|entry| &entry.description.planted) {
            let in_scenario = bug.found_by.iter().filter(|search| name == search.scenario.as_str());
            searches.extend(in_scenario.map(|search| PlantedSearch {
                seeds: search.within,
                scenario: &row.path,
                bug: &bug.name,
            }));
        }
    }
    let PlantedSearch { seeds, scenario, bug } = searches.into_iter().min()?;
    let command = CommandLine::new("sweep", scenario).flag("--seeds", seeds).flag("--planted", bug);
    Some(Lines::from("--verbose shows the details. To see a failure, enable a planted bug:\n  ") + command + "\n")
}

/// The last section: what was checked, the speed of the sweep, and its verdict.
fn verdict(summary: &Summary, is_verbose: bool) -> String {
    let mut text = String::new();
    if let Some(shard) = summary.shard {
        let title = format!("{shard}: `{DST} merge` checks the expectations on the whole sweep");
        text += &format!("{}\n", title.yellow());
    }
    if let Some(label) = &summary.label {
        text += &format!("seeds from {}, for the label {}\n", summary.first_seed, quoted(label));
    }
    if summary.verdict().exit() == Exit::Passed {
        text.extend(checked::lines(summary).into_iter().map(|line| line + "\n"));
        text.extend(unexercised::operations(&summary.unexercised).filter(|_| !is_verbose));
    }
    text.extend(checked::hidden_anomalies(&summary.excuses).map(|line| line + "\n"));
    text.extend(checked::unconfirmed_recoveries(&summary.excuses).map(|line| line + "\n"));
    if is_verbose {
        text.extend(checked::excuses(&summary.excuses).map(|line| line + "\n"));
    } else {
        text.extend(checked::vacuous_runs(&summary.excuses).map(|line| line + "; --verbose has the details\n"));
    }
    text += &speed(summary);

    let verdict = summary.conclusion();
    let verdict = match summary.verdict().exit() {
        Exit::Passed => verdict.green().bold().to_string(),
        Exit::Inconclusive => verdict.yellow().bold().to_string(),
        _ => verdict.red().bold().to_string(),
    };
    text + &verdict + "\n"
}

/// A line with the duration and the throughput of the sweep.
fn speed(summary: &Summary) -> String {
    let seconds = summary.wall_seconds;
    let jobs = count(summary.jobs as u64, "job");
    let runs = per_second(summary.counts.runs as f64, seconds);
    let virtual_seconds = per_second(summary.virtual_seconds, summary.cpu_seconds);
    format!("{seconds:.1}s with {jobs}: {runs} runs/s, {virtual_seconds} virtual seconds per CPU-second\n")
}

/// Formats a rate, with decimal places only if it is small.
fn per_second(amount: f64, seconds: f64) -> String {
    let rate = amount / seconds.max(f64::MIN_POSITIVE);
    if rate < 10.0 { format!("{rate:.2}") } else { grouped(rate.round() as u64) }
}
