//! Assembles the HTML page of a run. It is a single file, which needs neither other files nor the network.

use anyhow::Result;
use seedbed::check::Details;
use seedbed::{Outcome, Stamp};

use super::cycle;
use super::linearization::{self, Clock, escaped, virtual_time};
use super::pack::pack;
use super::story::Story;
use super::{losses, output};
use crate::base::text;
use crate::exec::recording::Recording;

const PAGE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/style.css");
const SCRIPTS: [&str; 3] =
    [include_str!("page/run.js"), include_str!("page/timeline.js"), include_str!("page/page.js")];

/// The number of last events that a page has completely. The limit keeps browsers responsive.
pub(crate) const MAX_EVENTS: usize = 400_000;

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
        Outcome::Unknown => "unknown",
    };
    let signature = match (run.failure(), &report.declared) {
        (Some(failure), None) => format!("{} at {}", failure.signature, Stamp(failure.at_ns)),
        (Some(failure), Some(_)) => format!("as declared, with {} at {}", failure.signature, Stamp(failure.at_ns)),
        (None, _) => format!("{} of virtual time", Stamp(report.virtual_ns)),
    };
    let story = Story::of(run);
    let (tabs, panes) = panes(run, &story, likelihood);
    let replay = run.command("replay");
    let title = format!("{verdict} {signature}: {} seed {}", report.scenario, report.seed);
    let values = [
        ("title", escaped(&title)),
        ("verdict", verdict.to_owned()),
        ("signature", escaped(&signature)),
        ("replay", escaped(&replay)),
        ("tabs", tabs),
        ("panes", panes),
        ("style", STYLE.to_owned()),
        ("script", SCRIPTS.concat()),
        ("run", pack(run, story.opening.as_ref())?),
    ];
    Ok(filled(PAGE, &values))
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
        Details::Lost(_) => None,
    });
    let picture = picture.map_or(String::new(), |picture| format!("<div class=\"pane history\">{picture}</div>\n"));
    format!(
        "{}{picture}<div class=\"pane\"><pre>{}</pre></div>\n</body>\n</html>\n",
        filled(head, &values),
        escaped(check_text)
    )
}

/// Replaces each `{{name}}` in a template by its value. The values are not searched again, so they may contain braces.
fn filled(template: &str, values: &[(&str, String)]) -> String {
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

/// The tab buttons and their panes.
fn panes(run: &Recording, story: &Story, likelihood: Option<String>) -> (String, String) {
    let report = &run.report;
    let mut parts: Vec<(&str, String)> = Vec::new();
    if run.failure().is_some() {
        parts.push(("Narrative", story.html()));
    }
    let mut check_text = String::new();
    for failure in report.violations() {
        let at = Stamp(failure.at_ns);
        let signature = escaped(&failure.signature);
        let explanation = escaped(&failure.explanation);
        check_text += &format!("<pre><b>{signature}</b> at {at}\n{explanation}</pre>");
        if !failure.subscriptions.is_empty() {
            let event_names = failure.subscriptions.join(",");
            check_text += &format!(
                "<p><button data-query=\"type:{event_names}\">Show the events that this check observes</button></p>"
            );
        }
    }
    if !check_text.is_empty() {
        parts.push(("Check", check_text));
    }
    if let Some(explanation) = report.violations().find_map(|failure| failure.linearization()) {
        parts.push((
            "Linearization",
            format!("<div class=\"history\">{}</div>", linearization::html(explanation, &virtual_time)),
        ));
    }
    if let Some(found) = report.violations().find_map(|failure| failure.cycle()) {
        parts.push(("Transactions", format!("<div class=\"history\">{}</div>", cycle::html(found, &virtual_time))));
    }
    if run.failure().is_some() {
        let hint = || {
            format!(
                "<p>This command adds a chart of when the failure became inevitable:</p><pre>{} --likelihood</pre>",
                escaped(&run.command("explain"))
            )
        };
        parts.push(("Likelihood", likelihood.unwrap_or_else(hint)));
    }
    for (title, content) in [("Lost data", losses::html(run)), ("Output", output::html(run))] {
        if !content.is_empty() {
            parts.push((title, content));
        }
    }
    parts.push(("Faults and draws", about(run)));

    let mut tabs = String::new();
    let mut panes = String::new();
    for (place, (title, content)) in parts.iter().enumerate() {
        let (selected, hidden) = if place == 0 { ("true", "") } else { ("false", " hidden") };
        tabs += &format!(
            "<button role=\"tab\" aria-selected=\"{selected}\" aria-controls=\"pane{place}\">{title}</button>"
        );
        panes += &format!("<div class=\"pane\" id=\"pane{place}\" role=\"tabpanel\"{hidden}>{content}</div>\n");
    }
    (tabs, panes)
}

/// The pane with the draws, the faults and the digests.
fn about(run: &Recording) -> String {
    let report = &run.report;
    let mut about = format!("<pre>scenario {}\nseed     {}\n", escaped(&report.scenario), report.seed);
    for (path, value) in &report.draws {
        about += &format!("drawn    {} = {}\n", escaped(path), escaped(value));
    }
    about += &format!("\n{}:\n", text::count(report.faults.len() as u64, "fault"));
    for line in report.faults.iter().chain(&report.skipped_faults) {
        about += &format!("  {}\n", escaped(line));
    }
    if run.dropped > 0 {
        let kept = run.records.len();
        let all = run.dropped + kept;
        about += &format!(
            "\nThis page contains {kept} of {all} events: the last ones, and the most important earlier ones. "
        );
        about += "`dst replay --trace` prints all of them.\n";
    }
    about += &format!("\ndigest {}\nworld  {}\n</pre>", report.digest, report.world);
    about
}
