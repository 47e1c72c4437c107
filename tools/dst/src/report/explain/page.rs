//! Assembles the HTML page of a run. It is a single file, which needs neither other files nor the network.

use anyhow::Result;
use seedbed::check::Details;
use seedbed::{Outcome, Report, Stamp};

use super::cycle;
use super::linearization::{self, Clock, virtual_time};
use super::narrative::Narrative;
use super::pack::pack;
use super::{latency, losses, output};
use crate::base::text;
use crate::exec::recording::Recording;
use crate::report::markup::escaped;

const PAGE: &str = include_str!("page/page.html");
const NARRATIVE: &str = include_str!("page/narrative.html");
const STYLE: &str =
    concat!(include_str!("page/style.css"), include_str!("page/narrative.css"), include_str!("page/replicas.css"));
/// Each script uses only those before it.
const SCRIPT: &str = concat!(
    include_str!("page/run.js"),
    include_str!("page/replicas.js"),
    include_str!("page/dom.js"),
    include_str!("page/timeline.js"),
    include_str!("page/figures.js"),
    include_str!("page/diagram-layout.js"),
    include_str!("page/diagram.js"),
    include_str!("page/replica-table.js"),
    include_str!("page/side.js"),
    include_str!("page/page.js")
);

/// Renders the page, with the `likelihood` chart if given. The same run gives the same bytes.
///
/// # Errors
///
/// If the run cannot be packed, which only a lack of memory can cause.
pub(crate) fn html(run: &Recording, likelihood: Option<String>) -> Result<String> {
    let report = &run.report;
    let verdict = match report.outcome {
        Outcome::Pass => "pass",
        Outcome::Fail => "fail",
        Outcome::Unknown | Outcome::Skipped => "unknown",
    };
    let signature = match (run.failure(), &report.declared) {
        (Some(failure), None) => format!("{} at {}", failure.signature, Stamp(failure.at_ns)),
        (Some(failure), Some(_)) => format!("as expected, with {} at {}", failure.signature, Stamp(failure.at_ns)),
        (None, _) => format!("{} of virtual time", Stamp(report.virtual_ns)),
    };

    let narrative = Narrative::new(run);
    let tabs = tabs(run, &narrative, likelihood);
    let replay = run.command("replay");
    let title = format!("{verdict} {signature}: {} seed {}", report.scenario, report.seed);
    let packed_run = pack(run, narrative.diagram)?;
    let values = [
        ("title", escaped(&title)),
        ("verdict", verdict.to_owned()),
        ("signature", escaped(&signature)),
        ("replay", escaped(&replay.to_string())),
        ("tabs", render_buttons(&tabs)),
        ("panes", render_panes(&tabs)),
        ("style", STYLE.to_owned()),
        ("script", SCRIPT.to_owned()),
        ("run", packed_run),
    ];
    Ok(fill_template(PAGE, &values))
}

/// The page of a failing history in `file`: the picture of its violation, if there is one, and the verdict in words.
/// A history has no events, so the page has no timeline.
pub(crate) fn of_history(file: &str, check_text: &str, details: Option<&Details>, clock: Clock<'_>) -> String {
    let (head, _) = PAGE.split_once("<section").expect("the panes follow the header");
    let values = [
        ("title", escaped(&format!("fail: {file}"))),
        ("verdict", "fail".to_owned()),
        ("signature", escaped(file)),
        ("replay", String::new()),
        ("style", format!("{STYLE}.pane {{ height: auto; flex: none; resize: none }}\n")),
    ];
    let picture = details.and_then(|details| match details {
        Details::Linearization(explanation) => Some(linearization::html(explanation, clock)),
        Details::Cycle(found) => Some(cycle::html(found, clock)),
        _ => None,
    });
    let picture = picture.map_or(String::new(), |picture| format!("<div class=\"pane history\">{picture}</div>\n"));
    format!(
        "{}{picture}<div class=\"pane\"><pre>{}</pre></div>\n</body>\n</html>\n",
        fill_template(head, &values),
        escaped(check_text)
    )
}

/// Replaces each `{{name}}` in a template by its value. The values are not searched again, so they may contain braces.
fn fill_template(template: &str, values: &[(&str, String)]) -> String {
    let mut page = String::with_capacity(template.len() + values.iter().map(|(_, value)| value.len()).sum::<usize>());
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{") {
        let (name, after) = after.split_once("}}").expect("a name ends");
        page += before;
        let (_, value) = values.iter().find(|(known, _)| *known == name).expect("every name has a value");
        page += value;
        rest = after;
    }
    page + rest
}

/// A tab of the page, with its content in HTML.
struct Tab {
    title: &'static str,
    content: String,
}

impl Tab {
    /// The `id` of the tab's pane. The page's URL names the tab by the part after `tab-`.
    fn id(&self) -> String {
        format!("tab-{}", self.title.to_lowercase().replace(' ', "-"))
    }
}

/// The title of the tab that shows the timeline alone. The later tabs show their content above it.
const TIMELINE: &str = "Timeline";

/// The tabs that have anything to show for a run. The page opens on the first.
fn tabs(run: &Recording, narrative: &Narrative, likelihood: Option<String>) -> Vec<Tab> {
    let report = &run.report;
    let mut tabs = Vec::new();
    if !narrative.diagram.is_empty() {
        tabs.push(Tab { title: "Narrative", content: fill_template(NARRATIVE, &narrative.html()) });
    }
    tabs.push(Tab { title: TIMELINE, content: String::new() });
    tabs.push(Tab { title: "Check", content: render_violations(report) });
    if let Some(explanation) = report.violations().find_map(|failure| failure.linearization()) {
        let picture = linearization::html(explanation, &virtual_time);
        tabs.push(Tab { title: "Linearization", content: format!("<div class=\"history\">{picture}</div>") });
    }
    if let Some(found) = report.violations().find_map(|failure| failure.cycle()) {
        let picture = cycle::html(found, &virtual_time);
        tabs.push(Tab { title: "Transactions", content: format!("<div class=\"history\">{picture}</div>") });
    }
    if run.failure().is_some() {
        tabs.push(Tab { title: "Likelihood", content: likelihood.unwrap_or_else(|| render_likelihood_hint(run)) });
    }
    tabs.push(Tab { title: "Lost data", content: losses::html(run) });
    tabs.push(Tab { title: "Output", content: output::html(run) });
    tabs.push(Tab { title: "Faults and draws", content: render_faults_and_draws(run) });
    let is_about_latency = run.failure().is_none() && !report.windows.is_empty();
    let position = if is_about_latency { 0 } else { tabs.len() };
    tabs.insert(position, Tab { title: "Latency", content: latency::html(run) });

    tabs.retain(|tab| tab.title == TIMELINE || !tab.content.is_empty());
    tabs
}

fn render_buttons(tabs: &[Tab]) -> String {
    let mut html = String::new();
    for (index, tab) in tabs.iter().enumerate() {
        let is_selected = index == 0;
        html += &format!(
            "<button role=\"tab\" aria-selected=\"{is_selected}\" aria-controls=\"{}\">{}</button>",
            tab.id(),
            tab.title
        );
    }
    html
}

fn render_panes(tabs: &[Tab]) -> String {
    let mut html = String::new();
    for (index, tab) in tabs.iter().enumerate() {
        let hidden = if index == 0 { "" } else { " hidden" };
        html += &format!("<div class=\"pane\" id=\"{}\" role=\"tabpanel\"{hidden}>{}</div>\n", tab.id(), tab.content);
    }
    html
}

/// Renders the explanation of each violation. An invariant also gets a button that filters for its events.
fn render_violations(report: &Report) -> String {
    let mut html = String::new();
    for failure in report.violations() {
        let at = Stamp(failure.at_ns);
        let signature = escaped(&failure.signature);
        let explanation = escaped(&failure.explanation);
        html += &format!("<pre><b>{signature}</b> at {at}\n{explanation}</pre>");
        if !failure.subscriptions.is_empty() {
            let event_names = failure.subscriptions.join(",");
            html += &format!(
                "<p><button data-query=\"type:{event_names}\">Show the events that this check observes</button></p>"
            );
        }
    }
    html
}

fn render_likelihood_hint(run: &Recording) -> String {
    let command = escaped(&run.command("explain").word("--likelihood").to_string());
    format!("<p>This command adds a chart of when the failure became inevitable:</p><pre>{command}</pre>")
}

/// Renders the draws, the faults and the digests.
fn render_faults_and_draws(run: &Recording) -> String {
    let report = &run.report;
    let mut html = format!("<pre>scenario {}\nseed     {}\n", escaped(&report.scenario), report.seed);
    for (path, value) in &report.draws {
        html += &format!("drawn    {} = {}\n", escaped(path), escaped(value));
    }
    html += &format!("\n{}:\n", text::count(report.faults.len() as u64, "fault"));
    for line in report.faults.iter().chain(&report.skipped_faults) {
        html += &format!("  {}\n", escaped(line));
    }
    if run.dropped > 0 {
        let kept = run.records.len();
        let all = run.dropped + kept;
        html += &format!(
            "\nThis page contains {kept} of {all} events: the last ones, and the most important earlier ones. "
        );
        html += "`dst replay --trace` prints all of them.\n";
    }
    html += &format!("\ndigest {}\nworld  {}\n</pre>", report.digest, report.world);
    html
}
