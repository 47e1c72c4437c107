//! The story of a failure: the few events that explain it, in order, in sentences.
//!
//! A failure has thousands of causes. The same rules select among them for every system. `operations` selects:
//!
//! - the blamed operations or the pending one, from the first request to the response, with their `requests`;
//! - different requests of other clients with the same identifiers;
//! - the forwarded copies of a command, which reveal a command in two log entries.
//!
//! `nodes` selects:
//!
//! - the events that the violated invariant saw, if its explanation names their numbers;
//! - the failing node's last steps, its last message from each peer, and the messages lost since then;
//! - role changes, crashes and faults, and whether the failing node could know of them;
//! - the last lines that the programs of each node have printed.
//!
//! `threads` selects the preemptions that can reveal a race, and the goroutines of a Go program that has failed.
//!
//! `disks` selects the last faults of disks: failed operations, damage, and the losses of crashes.
//!
//! Programs show only bytes, files and output, so their stories have rules of their own. `missed` selects the writes
//! that were lost, `exchanges` the requests and replies, `faults` all faults and roles, and `logs` the unusual lines of
//! the servers, or the output of a test. `addresses` names the nodes whose addresses these have.

mod addresses;
mod disks;
mod exchanges;
mod faults;
mod logs;
mod message;
mod missed;
mod nodes;
mod operations;
mod requests;
mod threads;

use std::collections::{BTreeMap, BTreeSet};

use seedbed::history::Line;
use seedbed::trace::Kind;
use seedbed::{Failure, Stamp};

use super::damage::Damage;
use super::exchange;
use super::linearization::escaped;
use crate::base::text;
use crate::exec::recording::Recording;
use message::{body_text, envelope_numbers, list, truncated};

/// Leaves room for the title, the explanation and the footer within 60 lines.
const MAX_SENTENCES: usize = 36;
/// Lines of the check's explanation that are repeated.
const MAX_EXPLANATION_LINES: usize = 9;
/// Bytes of the line that says what a waiting client has tried. Its last error may quote a long reply.
const MAX_ATTEMPTS_BYTES: usize = 200;

/// The description of one event. The most important sentences make up the story.
#[derive(Debug)]
struct Sentence {
    text: String,
    lost: bool,
    weight: u32,
}

/// The story of a run.
#[derive(Default)]
pub(crate) struct Story {
    title: String,
    explanation: Vec<String>,
    /// The damage in a few lines, and what the story leaves out.
    headline: Vec<String>,
    /// The sentences in order, each with the index and the time of its event.
    sentences: Vec<(usize, u64, Sentence)>,
    /// The lists that follow the sentences, each after its title: further lost files, and the stacks of goroutines.
    lists: Vec<Vec<String>>,
    /// The nodes behind addresses, and what programs have asked for in vain.
    notes: Vec<String>,
    /// Whether the page shows all of the explanation, since no headline sums it up.
    is_explained_in_full: bool,
    end: String,
}

impl Story {
    /// Selects and describes the events.
    pub(crate) fn of(run: &Recording) -> Story {
        let report = &run.report;
        let of = format!("{} seed {}", report.scenario, report.seed);
        let (Some(failure), Some(at)) = (run.failure(), run.failed_at()) else {
            let end = "The run passed, so there is no failure to explain. Omit --text to see the run as an HTML page."
                .to_owned();
            return Story { title: format!("PASS: {of}"), end, ..Story::default() };
        };
        let mut narrator = Narrator::new(run, at);
        let headline = narrator.tell();
        let led = narrator.in_cone.iter().filter(|led| **led).count();
        let explanation = narrator.explanation(failure);
        let losses = std::mem::take(&mut narrator.other_losses);
        let sentences = narrator.chosen(MAX_SENTENCES - headline.len().saturating_sub(2) - losses.len());
        let texts = sentences.iter().map(|(.., sentence)| &*sentence.text);
        let mut notes = Vec::from_iter(addresses::legend(run, texts).filter(|_| run.has_programs()));
        if !report.declined.is_empty() {
            let declined: Vec<&str> = report.declined.iter().map(String::as_str).collect();
            notes.push(format!("programs made requests that the simulator declined: {}", declined.join(", ")));
        }
        notes.extend(report.hints.iter().cloned());
        // If a deadline has passed, no event has caused that.
        let causes = if led > 1 { format!(", of which {led} are direct or indirect causes") } else { String::new() };
        let (events, line) = (run.records.len(), run.command("explain"));
        let end = format!("An HTML page shows all {events} recorded events{causes}:\n  {line}");
        Story {
            title: format!("FAIL {} at {}: {of}", failure.signature, Stamp(failure.at_ns)),
            explanation,
            is_explained_in_full: run.has_programs() && failure.cycle().is_some() && headline.is_empty(),
            headline,
            lists: [losses, threads::goroutines(run, at)].into_iter().filter(|list| !list.is_empty()).collect(),
            notes,
            sentences,
            end,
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
        if !self.sentences.is_empty() {
            text += "\nevents that led to the failure\n";
        }
        for (_, at_ns, sentence) in &self.sentences {
            let mark = if sentence.lost { "x" } else { " " };
            text += &format!("{mark} {:>13}  {}\n", Stamp(*at_ns).to_string(), sentence.text);
        }
        for list in &self.lists {
            text += &format!("\n{}\n", list.join("\n"));
        }
        text += "\n";
        self.notes.iter().for_each(|note| text += &format!("{note}\n"));
        text + &format!("{}\n", self.end)
    }

    /// For the page: each line leads to its event.
    pub(crate) fn html(&self) -> String {
        let mut html = "<ol>".to_owned();
        if !self.headline.is_empty() {
            html += &format!("<li class=\"head lost\">{}</li>", escaped(&self.headline.join(" ")));
        }
        // The rest is in the explanation of the check.
        let is_head = |line: &str| !line.starts_with([' ', '.']);
        for line in self.explanation.iter().take_while(|line| self.is_explained_in_full || is_head(line)) {
            html += &format!("<li{}>{}</li>", if is_head(line) { " class=\"head\"" } else { "" }, escaped(line));
        }
        for (event, at_ns, sentence) in &self.sentences {
            let class = if sentence.lost { " class=\"lost\"" } else { "" };
            html += &format!(
                "<li{class} data-event=\"{event}\"><time>{}</time><span>{}</span></li>",
                Stamp(*at_ns),
                escaped(&sentence.text)
            );
        }
        for list in &self.lists {
            html += &format!("<li><pre>{}</pre></li>", escaped(&list.join("\n")));
        }
        self.notes.iter().for_each(|note| html += &format!("<li>{}</li>", escaped(note)));
        html + "</ol>"
    }
}

struct Narrator<'a> {
    run: &'a Recording,
    history: &'a [Line],
    /// The nodes that have operations.
    clients: BTreeSet<&'a str>,
    /// The writes that programs have missed.
    damage: Option<Damage>,
    /// The index of the failure's event.
    at: usize,
    /// The node on which the failure showed.
    node: Option<&'a str>,
    /// For each event, whether it is in the failure's causal cone.
    in_cone: Vec<bool>,
    /// By number of message: its arrivals and losses.
    fates: BTreeMap<u64, Vec<usize>>,
    sentences: BTreeMap<usize, Sentence>,
    /// The lines that list the lost files for which there is no sentence.
    other_losses: Vec<String>,
}

impl<'a> Narrator<'a> {
    fn new(run: &'a Recording, at: usize) -> Narrator<'a> {
        let in_cone = run.causes_of(at);
        let mut node = run.records[at].node.as_deref();
        let mut event = at;
        // A violation has no node, so the node comes from its cause.
        while let (None, Some(cause)) = (node, run.records[event].causes.last()) {
            event = *cause as usize;
            node = run.records[event].node.as_deref();
        }
        let mut fates: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (event, record) in
            run.records.iter().enumerate().filter(|(_, of)| matches!(of.kind, Kind::Recv | Kind::Drop))
        {
            fates.entry(record.message().map_or(0, |message| message.number)).or_default().push(event);
        }
        let history = run.report.history.as_deref().unwrap_or_default();
        let clients = history.iter().map(|line| &*line.node).collect();
        let damage = Damage::of(run).filter(|_| run.has_programs());
        let (sentences, other_losses) = Default::default();
        Narrator { run, history, clients, damage, at, node, in_cone, fates, sentences, other_losses }
    }

    /// Whether clients have waited in vain for servers that are programs.
    fn servers_have_stalled(&self) -> bool {
        self.has_programs() && !self.is_of_test() && self.run.failure().is_some_and(|it| it.kind.is_liveness())
    }

    /// The lines of the check's explanation that the story repeats.
    fn explanation(&self, failure: &Failure) -> Vec<String> {
        let mut lines: Vec<String> = failure.explanation.lines().map(str::to_owned).collect();
        let omitted = if self.servers_have_stalled() {
            // The indented lines of the clients are followed by the stacks of all programs, which may be hundreds.
            let clients = lines.iter().skip(1).take_while(|line| line.starts_with(' ')).count();
            lines[..=clients].iter_mut().for_each(|line| *line = text::clipped(MAX_ATTEMPTS_BYTES, line));
            1 + clients..lines.len()
        } else {
            // The illegal operations of a history come last, after two lines of summary and the legal ones.
            let kept = if failure.linearization().is_some() { 2 } else { MAX_EXPLANATION_LINES };
            kept..kept + lines.len().saturating_sub(MAX_EXPLANATION_LINES)
        };
        if !omitted.is_empty() {
            let about = if self.servers_have_stalled() { " with the stacks and output of the programs" } else { "" };
            let gap = format!("... {}{about}: see `dst replay`", text::count(omitted.len() as u64, "more line"));
            lines.splice(omitted, [gap]);
        }
        lines
    }

    /// The most important sentences, in order of time.
    fn chosen(self, most: usize) -> Vec<(usize, u64, Sentence)> {
        let Narrator { run, sentences, .. } = self;
        let mut sentences: Vec<_> = sentences.into_iter().collect();
        sentences.sort_by_key(|(event, sentence)| std::cmp::Reverse((sentence.weight, *event)));
        sentences.truncate(most);
        sentences.sort_by_key(|(event, _)| *event);
        sentences.into_iter().map(|(event, sentence)| (event, run.records[event].at_ns, sentence)).collect()
    }

    fn has_programs(&self) -> bool {
        self.run.has_programs()
    }

    /// Whether the run is one of `dst test`, whose only node is the test.
    fn is_of_test(&self) -> bool {
        self.run.report.system == builtin::TEST
    }

    fn add(&mut self, event: usize, weight: u32, text: String) {
        self.put(event, Sentence { text, lost: false, weight });
    }

    fn put(&mut self, event: usize, sentence: Sentence) {
        if event <= self.at && self.sentences.get(&event).is_none_or(|known| known.weight < sentence.weight) {
            self.sentences.insert(event, sentence);
        }
    }

    /// Selects the sentences, and returns the headline.
    fn tell(&mut self) -> Vec<String> {
        let mut subjects = self.subjects();
        subjects.extend(self.troubled().filter(|op| !subjects.contains(op)));
        let mut began = self.run.records[self.at].at_ns;
        let mut told = BTreeSet::new();
        for (&op, weight) in subjects.iter().zip((60..=100).rev().step_by(6)) {
            began = began.min(self.history[op].invoked_ns);
            self.tell_operation(op, weight);
            told.insert(op);
        }
        for &op in subjects.iter().take(3) {
            for (other, event, same) in self.collisions(op) {
                if told.insert(other) {
                    self.tell_operation(other, 78);
                }
                let (node, whose) = (&self.history[other].node, &self.history[op].node);
                let what = self.summary(event);
                let text = format!("{node} sends {what}: a different request with the same {same} as {whose}");
                self.add(event, 99, text);
            }
        }
        let told: Vec<usize> = told.into_iter().collect();
        told.iter().for_each(|&op| self.tell_forwarding(op));
        told.iter().for_each(|&op| self.tell_lost_datagrams(op));
        self.tell_invariant_events();
        let damaged = self.damage.as_ref().map_or(began, |damage| self.history[damage.nearest].invoked_ns);
        self.tell_disk_faults(damaged);
        let preemptions = self.tell_preemptions(began);
        let mut fails = format!("the check `{}` fails", self.run.failure().map_or("", |failure| &failure.signature));
        let mut headline = Vec::new();
        if self.has_programs() {
            headline = self.tell_programs(&told, damaged);
            if let Some(answer) = self.sentences.get(&self.at) {
                fails = format!("{}; {fails}", answer.text);
            }
        } else {
            self.tell_last_step();
            let clients: BTreeSet<&str> = told.iter().map(|&op| &*self.history[op].node).collect();
            self.tell_roles(began, &clients);
        }
        self.add(self.at, 1000, fails);
        headline.into_iter().chain(preemptions).collect()
    }

    /// Describes what surrounds the operations `told` in a run of programs, and returns the headline.
    fn tell_programs(&mut self, told: &[usize], damaged_ns: u64) -> Vec<String> {
        if self.is_of_test() {
            self.tell_test_output();
            return Vec::new();
        }
        // If a result is wrong, the last steps are those of its operation, and the last lines are of no interest.
        if self.run.records[self.at].kind != Kind::Op || told.is_empty() {
            self.tell_last_step();
            self.tell_output();
        }
        self.tell_extent();
        self.tell_replication();
        self.tell_steps();
        let servers = told.iter().filter_map(|&op| exchange::server(self.run, &self.history[op])).collect();
        self.tell_logs(damaged_ns, &servers);
        let mut headline = if self.servers_have_stalled() { self.warnings() } else { self.headline() };
        if let more @ 1.. = self.tell_faults(damaged_ns) {
            let more = text::count(more as u64, "more fault");
            headline.push(format!("This timeline omits {more}; `dst shrink` removes those that do not matter."));
        }
        headline
    }

    /// A message without its envelope: `AppendEntries { .. } (term 3)`.
    fn summary(&self, event: usize) -> String {
        let Some(message) = self.run.records[event].message() else { return String::new() };
        let mut numbers = envelope_numbers(message);
        numbers.retain(|(name, _)| !matches!(*name, "from" | "to"));
        let of = if numbers.is_empty() { String::new() } else { format!(" ({})", list(&numbers, ", ")) };
        format!("{}{of}", truncated(&body_text(message)))
    }
}
