//! The trends as one page for a browser. The page has no script, and its policy forbids scripts and all requests.

use std::collections::{BTreeMap, BTreeSet};

use super::chart::{self, Series};
use super::words::{self, STATES};
use crate::base::text::{self, grouped};
use crate::report::markup::escaped;
use crate::sweep::trends::Trends;
use crate::sweep::trends::bugs::{Bug, State};
use crate::sweep::trends::commits::{Commit, CommitId, Measured};
use crate::sweep::trends::evidence::CONFIDENCE;
use crate::sweep::trends::idle::Reason;
use crate::sweep::trends::record::Record;

const HEAD: &str = r#"<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">"#;

/// The maximum number of bugs of each state that are shown.
const MAX_BUGS: usize = 200;

/// The number of new or returned bugs whose details are expanded initially.
const OPEN_BUGS: usize = 3;

/// The number of rows of a list that are visible until the reader expands it.
const OPEN_ROWS: usize = 8;

/// The whole page.
pub(crate) fn html(trends: &Trends) -> String {
    let last = words::commit(&trends.last().id);
    let extent = words::extent(trends);
    let tiles = STATES.map(|state| {
        let name = words::state(state);
        let bugs = trends.bugs.iter().filter(|bug| bug.state == state).count();
        match bugs {
            0 => format!(r#"<a class="tile"><b>0</b> {name}</a>"#),
            _ => format!(r##"<a class="tile {name}" href="#{name}"><b>{bugs}</b> {name}</a>"##),
        }
    });
    let notices = [trends.warnings.clone(), words::attention(trends)].concat();
    let notices: String = notices.iter().map(|line| format!("<li>{}</li>", escaped(line))).collect();
    let sections = [bugs(trends), systems(&trends.commits), idle(trends), sweeps(trends)].concat();
    let style = include_str!("style.css");
    let tiles = tiles.concat();
    let tally = words::tally(trends);
    format!(
        "<!DOCTYPE html>\n{HEAD}\n<title>Bugs at {last}: {tally}</title>\n<style>\n{style}</style>\n</head>\n<body>\n\
         <header><div><h1>Sweeps up to <code>{last}</code></h1><p>{extent}</p></div><nav>{tiles}</nav></header>\n\
         <ul id=\"notices\">{notices}</ul>\n{sections}</body>\n</html>\n"
    )
}

fn section(id: &str, title: &str, aside: &str, body: &str) -> String {
    format!("<section id=\"{id}\"><div class=\"title\"><h2>{title}</h2><p>{aside}</p></div>\n{body}</section>\n")
}

fn legend(keys: &[(&str, &str)]) -> String {
    keys.iter().map(|(class, what)| format!(r#"<span class="key"><i class="{class}"></i>{what}</span>"#)).collect()
}

fn bugs(trends: &Trends) -> String {
    if trends.bugs.is_empty() {
        return section("bugs", "Bugs", "", r#"<p class="nothing">No sweep has found a bug.</p>"#);
    }
    let mut body = String::new();
    let mut shown = 0;
    for bugs in trends.bugs.chunk_by(|a, b| a.state == b.state) {
        let mut rows = Vec::new();
        for it in bugs.iter().take(MAX_BUGS) {
            let is_open = shown < OPEN_BUGS && matches!(it.state, State::New | State::Back);
            rows.push(render_bug(it, &trends.commits, is_open));
            shown += 1;
        }
        if bugs.len() > MAX_BUGS {
            rows.push(format!(
                "<p>There is no room for {} more. Use --json for the full list.</p>",
                bugs.len() - MAX_BUGS
            ));
        }
        let rows = if bugs[0].state == State::Fixed { folded(&rows, str::to_owned) } else { rows.concat() };
        body += &format!("<div id=\"{}\">{rows}</div>\n", words::state(bugs[0].state));
    }
    let keys = legend(&[("seen", "seen"), ("unseen", "not seen"), ("untested", "not tested")]);
    section("bugs", "Bugs", &format!("by commit, from the oldest: {keys}"), &body)
}

fn render_bug(bug: &Bug, commits: &[Commit], is_open: bool) -> String {
    let state = words::state(bug.state);
    let open = if is_open { " open" } else { "" };
    let signature = escaped(&text::signature(&bug.signature));
    let system = escaped(&bug.system);
    let status = words::evidence(bug).unwrap_or_else(|| format!("{}; {}", words::since(bug), words::rate(bug)));
    let strip = chart::strip(&bug.marks, commits);

    let absence = bug.absence.as_ref();
    let scenario = |path: &String| {
        let is_edited = absence.is_some_and(|absence| absence.edited.contains(path));
        format!("<code>{}</code>{}", escaped(path), if is_edited { " (edited since)" } else { "" })
    };
    let mut scenarios: Vec<String> = bug.scenarios.iter().take(OPEN_ROWS).map(scenario).collect();
    if bug.scenarios.len() > OPEN_ROWS {
        scenarios.push(format!("{} more", bug.scenarios.len() - OPEN_ROWS));
    }
    let fixed = absence.and_then(|absence| absence.fixed_commit.as_ref());
    let facts = [
        ("first seen", Some(dated(&bug.first_commit))),
        ("back", bug.back_commit.as_ref().map(dated)),
        ("last seen", Some(dated(&bug.last_commit))),
        ("called fixed", fixed.map(|id| format!("{}, at {CONFIDENCE}% confidence", dated(id)))),
        ("rate", Some(words::rate(bug) + " of the seeds that could trigger it")),
        ("in", Some(scenarios.join(", "))),
    ];
    let facts: String =
        facts.into_iter().filter_map(|(name, fact)| Some(format!("<dt>{name}</dt><dd>{}</dd>", fact?))).collect();

    // Each word gets a span of its own, so that a line does not break at the hyphens of a flag.
    let line = |line: &String| format!("<code><span>{}</span></code>", escaped(line).replace(' ', "</span> <span>"));
    let replay: String = words::replay(bug).iter().map(line).collect();
    format!(
        "<details class=\"bug {state}\"{open}><summary><b class=\"state\">{state}</b><span class=\"name\">\
         <code>{signature}</code> <span class=\"system\">{system}</span><small>{status}</small></span>\
         {strip}</summary><div class=\"facts\"><dl>{facts}</dl><div><div class=\"replay\">{replay}</div>\
         <pre>{}</pre></div></div></details>\n",
        escaped(bug.explanation.trim_end())
    )
}

fn dated(id: &CommitId) -> String {
    let name = words::commit(id);
    let day = words::day(id.time);
    // The name of an unknown commit is its time.
    if name.starts_with(&day) {
        format!("<time>{name}</time>")
    } else {
        format!("<code>{name}</code> <time>{day}</time>")
    }
}

/// A column of charts.
struct Column {
    title: &'static str,
    unit: &'static str,
    value: fn(&Measured) -> Option<f64>,
    floor: f64,
    text: fn(f64) -> String,
}

const COLUMNS: [Column; 4] = [
    Column { title: "Runs", unit: "", value: |it| Some(it.runs as f64), floor: 0.0, text: whole },
    Column {
        title: "Consistency latency",
        unit: "p99",
        value: |it| it.metrics.consistency_ns.map(|ns| ns as f64),
        floor: 0.0,
        text: duration,
    },
    Column {
        title: "Recovery time",
        unit: "p99",
        value: |it| it.metrics.recovery_ns.map(|ns| ns as f64),
        floor: 0.0,
        text: duration,
    },
    Column {
        title: "Load balance",
        unit: "max/mean",
        value: |it| it.metrics.balance,
        floor: 1.0,
        text: |ratio| format!("{ratio:.2}"),
    },
];

/// Formats a count: `9,999`, `12.3k`, `4M`.
fn whole(value: f64) -> String {
    match [(1e9, "G"), (1e6, "M"), (1e3, "k")].into_iter().find(|(unit, _)| value >= *unit) {
        Some((unit, letter)) if value >= 1e4 => format!("{}{letter}", (value / unit * 10.0).round() / 10.0),
        _ => grouped(value.round() as u64),
    }
}

fn duration(ns: f64) -> String {
    if ns == 0.0 { "0".to_owned() } else { text::short(ns as u64) }
}

impl Column {
    fn series(&self, values: impl Iterator<Item = Option<f64>>) -> Series {
        Series { values: values.collect(), floor: self.floor, text: self.text }
    }
}

fn systems(commits: &[Commit]) -> String {
    let measured: Vec<BTreeMap<&str, Measured>> = commits.iter().map(Commit::measured).collect();
    let total =
        |column: &Column| column.series(measured.iter().map(|systems| systems.values().map(column.value).sum()));

    // The axis names the first and the last commit, which may be the same.
    let mut ends = vec![dated(&commits[0].id), dated(&commits[commits.len() - 1].id)];
    ends.truncate(commits.len());
    let axis: String = ends.iter().map(|end| format!("<span>{end}</span>")).collect();
    let figure = |title: &str, series: &Series, plot: String| {
        let last = series.last().unwrap_or_default();
        format!(r#"<figure><figcaption><b>{last}</b> {title}</figcaption>{plot}<div class="x">{axis}</div></figure>"#)
    };
    let [runs_column, ..] = &COLUMNS;
    let runs = total(runs_column);
    let runs = figure("runs at the last commit", &runs, runs.bars(commits));

    // A row for each system, with a small chart in each cell.
    let head = COLUMNS.map(|Column { title, unit, .. }| format!("<th>{title} <small>{unit}</small></th>")).concat();
    let mut rows = String::new();
    for name in measured.iter().flat_map(BTreeMap::keys).collect::<BTreeSet<_>>() {
        let cells = COLUMNS.map(|column| {
            let series = column.series(measured.iter().map(|systems| systems.get(name).and_then(column.value)));
            match series.last() {
                None => r#"<td class="nothing">not measured</td>"#.to_owned(),
                Some(last) if commits.len() == 1 => format!("<td><b>{last}</b></td>"),
                Some(last) => format!("<td><b>{last}</b>{}</td>", series.line(commits)),
            }
        });
        rows += &format!("<tr><th>{}</th>{}</tr>\n", escaped(name), cells.concat());
    }
    let table = format!(r#"<div class="wide"><table class="charts"><tr><th></th>{head}</tr>{rows}</table></div>"#);
    if commits.len() == 1 {
        return section("systems", "Systems", "charts appear with the second commit", &table);
    }
    let keys = legend(&[("partial", "partial, or the harness failed"), ("missed", "missed a canary")]);
    section("totals", "Across commits", &keys, &format!(r#"<div class="pair">{runs}</div>"#))
        + &section("systems", "Systems", "the latest value, and all commits; times are virtual", &table)
}

/// Shows the first [`OPEN_ROWS`] rows, and puts the others in a collapsed `<details>` element. `wrap` encloses each
/// part.
fn folded(rows: &[String], wrap: impl Fn(&str) -> String) -> String {
    match rows.split_at(rows.len().min(OPEN_ROWS)) {
        (all, []) => wrap(&all.concat()),
        (first, rest) => {
            let more = rest.len();
            let first = wrap(&first.concat());
            let rest = wrap(&rest.concat());
            format!(r#"{first}<details class="more"><summary>{more} more</summary>{rest}</details>"#)
        }
    }
}

/// A table whose later rows are collapsed. The cells must already be escaped.
fn table<const N: usize>(class: &str, head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let rows: Vec<String> = rows.map(|cells| format!("<tr><td>{}</td></tr>\n", cells.join("</td><td>"))).collect();
    let head = format!("<thead><tr><th>{}</th></tr></thead>", head.join("</th><th>"));
    let wrap = |rows: &str| format!(r#"<div class="wide"><table class="list {class}">{head}{rows}</table></div>"#);
    if rows.is_empty() { r#"<p class="nothing">There are none.</p>"#.to_owned() } else { folded(&rows, wrap) }
}

fn code(text: &str) -> String {
    format!("<code>{}</code>", escaped(text))
}

fn idle(trends: &Trends) -> String {
    let scenarios = trends.idle_scenarios.iter().map(|idle| {
        let why = match idle.reason {
            Reason::NoOperations => "no client performed an operation",
            Reason::NoFaults => "no fault was injected",
        };
        [code(&idle.scenario), why.to_owned(), grouped(idle.runs)]
    });
    let scenarios = table("scenarios", ["scenario", "why", "runs"], scenarios);
    let probes = trends.idle_probes.iter().map(|(name, at)| [escaped(name), code(at)]);
    let probes = table("probes", ["probe", "where"], probes);
    section("idle", "Idle scenarios", "no bug in any sweep, and no operation or no fault", &scenarios)
        + &section("probes", "Probes that were never hit", "in any sweep", &probes)
}

fn sweeps(trends: &Trends) -> String {
    let row = |(commit, sweep): (&Commit, &Record)| {
        let flaws = words::flaws(sweep).into_iter().map(|flaw| format!(r#"<b class="flaw">{}</b>"#, escaped(&flaw)));
        let found = sweep.canaries.iter().filter(|(_, found)| **found);
        let found = found.map(|(name, _)| format!("found the canary {}", escaped(name)));
        let mut remarks: Vec<String> = flaws.collect();
        if sweep.stopped {
            remarks.push("stopped early".to_owned());
        }
        if !sweep.planted.is_empty() {
            remarks.push(format!("planted: {}", escaped(&sweep.planted.join(", "))));
        }
        remarks.extend(found);

        let label = sweep.label.as_deref().map_or(String::new(), |label| escaped(&text::signature(label)));
        let bugs: usize = sweep.systems.values().map(|system| system.bugs.len()).sum();
        let began = words::minute(sweep.began_ms / 1000);
        let commit = code(&words::commit(&commit.id));
        [began, commit, label, grouped(sweep.runs()), bugs.to_string(), remarks.join("; ")]
    };
    let head = ["began (UTC)", "commit", "label", "runs", "bugs", "remarks"];
    section("sweeps", "Sweeps", "latest commit first", &table("sweeps", head, trends.sweeps().map(row)))
}
