//! The *narrative* of a failure: the few events that explain the failure, in order, each described by a sentence.
//!
//! A failure has thousands of causes. A *rule* is a function that proposes some of them, such as the faults or the lost
//! messages, and `selection` fills the narrative from the rules in order of priority. The rules are the same for every
//! system, and use only what the run has recorded and what the check has reported. None knows a protocol or the log
//! messages of a particular server.
//!
//! | file | contents |
//! |---|---|
//! | `facts`, `cited`, `disturbances` | the input of the rules: the failure, its operations, lost and late messages |
//! | `assertion` | the last request of the thread whose assertion has failed a cluster test |
//! | `subjects`, `routine` | the history of what the failure is about, and the traffic that is unrelated to it |
//! | `selection` | the order of the rules, and the number of sentences that each may add |
//! | `groups` | similar events and repeated messages, which share a sentence |
//! | `faults`, `deliveries`, `operations`, `steps`, `logs`, `threads`, `trail` | the rules |
//! | `interruptions`, `responses` | the rules for what surrounds a fault or a selected message |
//! | `application` | the rules for an application with a test suite |
//! | `calls`, `interactions`, `clues` | the input of the rules for an application |
//! | `race` | the two requests of a race, side by side |
//! | `inspection` | the command that looks inside the run |
//! | `sentences`, `call_sentences`, `values`, `numbers`, `times`, `headline`, `addresses` | the wording |
//! | `emphasis`, `terminal`, `html`, `diagram` | the presentation in a terminal and on the page |

mod addresses;
mod application;
mod assertion;
mod call_sentences;
mod calls;
mod cited;
mod clues;
mod deliveries;
pub(super) mod diagram;
mod disturbances;
mod emphasis;
mod facts;
mod faults;
mod groups;
mod headline;
mod html;
mod inspection;
mod interactions;
mod interruptions;
mod logs;
mod numbers;
mod operations;
mod race;
mod responses;
mod routine;
mod selection;
mod sentences;
mod steps;
mod subjects;
mod terminal;
mod threads;
pub(super) mod times;
mod trail;
mod values;

use owo_colors::OwoColorize;
use seedbed::{Outcome, Stamp};

use crate::base::lines::Lines;
use crate::base::text;
use crate::exec::recording::Recording;
use application::Application;
use diagram::Diagram;
use facts::Facts;
use groups::Group;
use numbers::LongNumbers;
use race::SideBySide;
use sentences::Sentence;
use times::Precision;

/// The narrative of a run.
#[derive(Default)]
pub(crate) struct Narrative {
    /// The verdict, the scenario and the seed, with colours.
    title: String,
    /// The lines in which the check explains the failure.
    explanation: Vec<String>,
    /// A few lines that name the missed write, and say which events the timeline omits.
    headline: Vec<String>,
    race: SideBySide,
    /// The timeline.
    sentences: Vec<Sentence>,
    /// The lines after the timeline, such as the stacks of goroutines and the legend of IP addresses.
    notes: Vec<Lines>,
    /// The last lines in a terminal, which refer to the HTML page.
    footer: Lines,
    /// The places of the sentences in the diagram of the HTML page.
    pub(super) diagram: Diagram,
}

impl Narrative {
    /// Selects and describes the events that explain the failure of a run.
    pub(crate) fn new(run: &Recording) -> Narrative {
        let run_name = format!("{} seed {}", run.report.scenario, run.report.seed);
        let Some(facts) = Facts::gather(run) else {
            let footer =
                "The run passed, so there is no failure to explain. Omit --text to see the run as an HTML page.";
            let title = format!("{}: {run_name}", terminal::verdict("PASS", Outcome::Pass));
            return Narrative { title, footer: footer.into(), ..Narrative::default() };
        };
        let application = Application::analyse(&facts);
        let application = application.as_ref();

        let groups = selection::select(&facts, application);
        let texts = groups.iter().map(|group| run.records[group[0]].text.as_str());
        let numbers = LongNumbers::in_texts(texts.chain([facts.failure.explanation.as_str()]));
        let precision = Precision::separating(groups.iter().map(|group| run.records[group[0]].at_ns));
        let sentences: Vec<Sentence> =
            groups.iter().map(|group| Sentence::new(&facts, application, group, precision, &numbers)).collect();

        let signature = &facts.failure.signature;
        let verdict = if facts.has_verdict() {
            terminal::verdict(&format!("FAIL {signature}"), Outcome::Fail)
        } else {
            terminal::verdict(&format!("UNKNOWN {signature}"), Outcome::Unknown)
        };
        let all_events = text::count(run.records.len() as u64, "recorded event");
        let race = run.report.programs.points.as_ref().and_then(|points| points.race.as_ref());
        Narrative {
            title: format!("{verdict} at {}: {run_name}", Stamp(facts.failure.at_ns)),
            explanation: headline::explanation(&facts),
            headline: headline::lines(&facts, &groups, precision),
            race: race.map(SideBySide::new).unwrap_or_default(),
            notes: notes(&facts, application, &groups, &sentences, precision),
            diagram: Diagram::new(&facts, &groups, &sentences),
            sentences,
            footer: Lines::from(format!("An HTML page shows all {all_events}:\n  ")) + run.command("explain"),
        }
    }

    /// Renders the narrative for a terminal.
    pub(crate) fn text(&self) -> Lines {
        let mut text = Lines::from(format!("{}\n", self.title));
        for line in &self.explanation {
            text += &format!("  {line}\n");
        }
        if !self.headline.is_empty() {
            text += &format!("\n{}\n", self.headline.join("\n"));
        }
        text += &self.race.text();

        if let Some(last) = self.sentences.last() {
            text += &format!("\n{}\n", "events that led to the failure".bold());
            let width = last.time.len();
            for sentence in &self.sentences {
                text += &terminal::line(sentence, width);
            }
        }

        text += "\n";
        for note in &self.notes {
            text += note.clone() + "\n";
        }
        text + self.footer.clone() + "\n"
    }

    /// Renders the parts of the narrative in HTML, with their names in the template `page/narrative.html`.
    pub(super) fn html(&self) -> [(&'static str, String); 5] {
        [
            ("explanation", html::paragraphs(&self.explanation)),
            ("headline", html::paragraphs(&self.headline)),
            ("race", self.race.html()),
            ("sentences", self.sentences.iter().map(html::item).collect()),
            ("notes", html::paragraphs(&Vec::from_iter(self.notes.iter().map(Lines::to_string)))),
        ]
    }
}

/// Returns the lines that follow the timeline.
fn notes(
    facts: &Facts<'_>,
    application: Option<&Application<'_>>,
    groups: &[Group],
    sentences: &[Sentence],
    precision: Precision,
) -> Vec<Lines> {
    let run = facts.run;
    let mut notes = threads::goroutine_stacks(run, facts.failure_event);
    if let Some(application) = application {
        notes.extend(call_sentences::list_missing_calls(application, application.main_suspect()));
    }
    if run.has_programs() {
        let texts = sentences.iter().map(|sentence| sentence.text.as_str());
        notes.extend(addresses::legend(run, texts, precision));
    }

    // Declined requests rarely explain the failure of a test suite that has passed before the faults.
    let programs = &run.report.programs;
    let is_suite_under_faults = application.is_some() && facts.faults().next().is_some();
    if !programs.declined.is_empty() && !is_suite_under_faults {
        let declined: Vec<&str> = programs.declined.iter().map(String::as_str).collect();
        notes.push(format!("programs requested features that are not simulated: {}", declined.join(", ")));
    }

    notes.extend(facts.routine.note());
    notes.extend(programs.hints.iter().cloned());
    notes.into_iter().map(Lines::from).chain(inspection::suggestion(facts, application, groups)).collect()
}
