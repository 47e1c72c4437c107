//! The *story* of a failure, which the book calls its narrative: the few events that explain the failure, in order,
//! each described by a sentence.
//!
//! A failure has thousands of causes. A *rule* is a function that proposes some of them, such as the faults or the lost
//! messages, and `selection` fills the story from the rules in order of priority. The rules are the same for every
//! system, and use only what the run has recorded and what the check has reported. None knows a protocol or the log
//! messages of a particular server.
//!
//! | file | contents |
//! |---|---|
//! | `facts` | what the rules know: the failure, its causes, and the nodes and operations that it is about |
//! | `selection` | the order of the rules, and the room that each has |
//! | `groups` | similar events, which share a sentence |
//! | `faults`, `deliveries`, `operations`, `subjects`, `steps`, `logs`, `threads`, `trail` | the rules |
//! | `application`, `interactions`, `calls`, `clues` | the rules for an application, and what they work on |
//! | `inspection` | the command that looks inside the run |
//! | `opening` | the window and the nodes that the page shows first |
//! | `sentences`, `values`, `times`, `headline`, `addresses` | the words |

mod addresses;
mod application;
mod calls;
mod clues;
mod deliveries;
mod facts;
mod faults;
mod groups;
mod headline;
mod inspection;
mod interactions;
mod logs;
pub(super) mod opening;
mod operations;
mod selection;
mod sentences;
mod steps;
mod subjects;
mod threads;
pub(super) mod times;
mod trail;
mod values;

use seedbed::Stamp;

use super::linearization::escaped;
use crate::base::text;
use crate::exec::recording::Recording;
use application::Application;
use facts::Facts;
use opening::Opening;
use sentences::Sentence;
use times::Precision;

/// The story of a run.
#[derive(Default)]
pub(crate) struct Story {
    title: String,
    explanation: Vec<String>,
    /// The damage in a few lines, and what the story leaves out.
    headline: Vec<String>,
    /// The sentences in order, each with its time.
    sentences: Vec<(String, Sentence)>,
    /// What follows the timeline, such as the stacks of goroutines and the nodes behind addresses.
    notes: Vec<String>,
    end: String,
    /// What the page shows first.
    pub(super) opening: Option<Opening>,
}

impl Story {
    /// Selects and describes the events.
    pub(crate) fn of(run: &Recording) -> Story {
        let report = &run.report;
        let of = format!("{} seed {}", report.scenario, report.seed);
        let Some(facts) = Facts::of(run) else {
            let end = "The run passed, so there is no failure to explain. Omit --text to see the run as an HTML page."
                .to_owned();
            return Story { title: format!("PASS: {of}"), end, ..Story::default() };
        };
        let failure = facts.failure;
        let application = Application::of(&facts);
        let application = application.as_ref();
        let groups = selection::of(&facts, application);
        let at_ns = |event: usize| run.records[event].at_ns;
        let precision = Precision::separating(groups.iter().map(|group| at_ns(group[0])));
        let sentences = groups.iter().map(|group| sentences::of(&facts, application, group, precision));
        let sentences = Vec::from_iter(sentences.map(|it| (precision.time(at_ns(it.event)), it)));

        let texts = sentences.iter().map(|(_, sentence)| &*sentence.text);
        let mut notes = threads::goroutines(run, facts.at);
        notes.extend(application.iter().flat_map(|it| it.comparison(it.suspects().first().unwrap_or(&it.witness()))));
        if run.has_programs() {
            notes.extend(addresses::legend(run, texts, precision));
        }
        // They rarely explain the failure of tests that have passed before the faults.
        let is_fault_needed = application.is_some() && facts.faults().next().is_some();
        if !report.programs.declined.is_empty() && !is_fault_needed {
            let declined: Vec<&str> = report.programs.declined.iter().map(String::as_str).collect();
            notes.push(format!("programs made requests that the simulator declined: {}", declined.join(", ")));
        }
        notes.extend(report.programs.hints.iter().cloned());
        notes.extend(inspection::suggestion(&facts, application, &groups));

        let verdict = if facts.has_verdict() { "FAIL" } else { "UNKNOWN" };
        Story {
            title: format!("{verdict} {} at {}: {of}", failure.signature, Stamp(failure.at_ns)),
            explanation: headline::explanation(&facts, precision),
            opening: Some(Opening::of(&facts, &groups)),
            headline: headline::of(&facts, &groups, precision),
            sentences,
            notes,
            end: format!(
                "An HTML page shows all {}:\n  {}",
                text::count(run.records.len() as u64, "recorded event"),
                run.command("explain")
            ),
        }
    }

    /// For a terminal: at most 60 lines, and the goroutines.
    pub(crate) fn text(&self) -> String {
        let mut text = format!("{}\n", self.title);
        for line in &self.explanation {
            text += &format!("  {line}\n");
        }
        if !self.headline.is_empty() {
            text += &format!("\n{}\n", self.headline.join("\n"));
        }
        if let Some((latest, _)) = self.sentences.last() {
            text += "\nevents that led to the failure\n";
            for (time, sentence) in &self.sentences {
                let mark = if sentence.is_loss { "x" } else { " " };
                text += &format!("{mark}  {time:>width$}  {}\n", sentence.text, width = latest.len());
            }
        }
        text += "\n";
        for note in &self.notes {
            text += &format!("{note}\n");
        }
        text + &format!("{}\n", self.end)
    }

    /// For the page: each line leads to its event.
    pub(crate) fn html(&self) -> String {
        let mut html = "<ol>".to_owned();
        if !self.headline.is_empty() {
            html += &format!("<li class=\"head lost\">{}</li>", escaped(&self.headline.join(" ")));
        }
        // Only the first lines of the explanation are shown here, since the page has other tabs for its details.
        for line in self.explanation.iter().take_while(|line| !line.starts_with([' ', '.'])) {
            html += &format!("<li class=\"head\">{}</li>", escaped(line));
        }
        for (time, Sentence { event, text, is_loss }) in &self.sentences {
            let class = if *is_loss { " class=\"lost\"" } else { "" };
            html +=
                &format!("<li{class} data-event=\"{event}\"><time>{time}</time><span>{}</span></li>", escaped(text));
        }
        html + &format!("<li><pre>{}</pre></li></ol>", escaped(&self.notes.join("\n")))
    }
}
