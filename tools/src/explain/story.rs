//! The story of a failure: the few events that explain it, in order, in sentences.
//!
//! A failure has thousands of causes. What is told is chosen by these rules, for every system alike:
//!
//! - the operations that the check objects to, from the first request to the answer, and the operation that was under way;
//! - requests of other clients that bear the same numbers but ask for something else;
//! - where a command went from the server that received it: the same command in two entries of a log is worth knowing;
//! - the events that the violated invariant listens to and whose numbers its explanation names;
//! - what the failing node did since it last received a message, and what it last heard from each other node;
//! - nodes that took a role, crashed or came back meanwhile, and whether the failing node could know;
//! - what was lost on the way.

use std::collections::{BTreeMap, BTreeSet};

use sim::Stamp;
use sim::history::{Ended, Line};
use sim::trace::record::{Kind, Record};

use super::linearization::escaped;
use super::spans::{self, SpanKind};
use crate::recording::Recording;
use crate::text;

/// With title and end, a story has at most 60 lines.
const MOST: usize = 36;
/// Lines of the check's explanation that are repeated.
const EXPLAINED: usize = 9;
/// The most letters of a message that are shown.
const LONGEST: usize = 100;

/// The weight of what is not told.
const FILLER: u32 = 10;

/// An event worth telling.
#[derive(Debug)]
struct Beat {
    text: String,
    lost: bool,
    weight: u32,
}

/// The story of a run.
pub struct Story {
    title: String,
    explanation: Vec<String>,
    /// By event.
    beats: Vec<(usize, u64, Beat)>,
    end: String,
}

impl Story {
    /// Finds what is worth telling.
    pub fn of(run: &Recording) -> Story {
        let report = &run.report;
        let of = format!("{} seed {}", report.scenario, report.seed);
        let (Some(failure), Some(at)) = (run.failure(), run.failed_at()) else {
            let end = "Every check held, so there is no failure to explain. The page shows the run.".to_owned();
            return Story { title: format!("PASS: {of}"), explanation: Vec::new(), beats: Vec::new(), end };
        };
        let lines: Vec<String> = failure.explanation.lines().map(str::to_owned).collect();
        let mut explanation: Vec<String> = lines.iter().take(EXPLAINED).cloned().collect();
        if lines.len() > EXPLAINED {
            explanation.push(format!("... {} more lines: see `dst replay`", lines.len() - EXPLAINED));
        }
        let mut teller = Teller::new(run, at);
        teller.tell();
        let led = teller.past.iter().filter(|led| **led).count();
        let beats = teller.chosen();
        let line = text::replay_line(&report.scenario, report.seed, &run.planted).replace(" replay ", " explain ");
        let end =
            format!("{led} of {} events led to the failure. All of them, as a page:\n  {line}", run.records.len());
        Story {
            title: format!("FAIL {} at {}: {of}", failure.signature, Stamp(failure.at_ns)),
            explanation,
            beats,
            end,
        }
    }

    /// For a terminal: at most 60 lines.
    pub fn text(&self) -> String {
        let mut text = format!("{}\n", self.title);
        for line in &self.explanation {
            text += &format!("  {line}\n");
        }
        if !self.beats.is_empty() {
            text += "\nhow it came to that\n";
        }
        for (_, at_ns, beat) in &self.beats {
            let mark = if beat.lost { "x" } else { " " };
            text += &format!("{mark} {:>13}  {}\n", Stamp(*at_ns).to_string(), beat.text);
        }
        text + &format!("\n{}\n", self.end)
    }

    /// For the page: each line leads to its event.
    pub fn html(&self) -> String {
        let mut html = "<ol>".to_owned();
        // The rest is in the explanation of the check.
        for line in self.explanation.iter().take_while(|line| !line.starts_with([' ', '.'])) {
            html += &format!("<li class=\"head\">{}</li>", escaped(line));
        }
        for (event, at_ns, beat) in &self.beats {
            let class = if beat.lost { " class=\"lost\"" } else { "" };
            html += &format!(
                "<li{class} data-event=\"{event}\"><time>{}</time><span>{}</span></li>",
                Stamp(*at_ns),
                escaped(&beat.text)
            );
        }
        html + "</ol>"
    }
}

struct Teller<'a> {
    run: &'a Recording,
    history: &'a [Line],
    /// The failure.
    at: usize,
    /// The node on which it showed.
    node: Option<&'a str>,
    /// Whether an event led to it.
    past: Vec<bool>,
    /// By number of message: its arrivals and losses.
    fates: BTreeMap<u64, Vec<usize>>,
    beats: BTreeMap<usize, Beat>,
}

impl<'a> Teller<'a> {
    fn new(run: &'a Recording, at: usize) -> Teller<'a> {
        let past = run.causes_of(at);
        let mut node = run.records[at].node.as_deref();
        let mut event = at;
        // A check speaks for itself; the event that it heard is of a node.
        while let (None, Some(cause)) = (node, run.records[event].causes.last()) {
            event = *cause as usize;
            node = run.records[event].node.as_deref();
        }
        let mut fates: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (event, record) in
            run.records.iter().enumerate().filter(|(_, of)| matches!(of.kind, Kind::Recv | Kind::Drop))
        {
            fates.entry(record.message.as_ref().map_or(0, |message| message.number)).or_default().push(event);
        }
        let history = run.report.history.as_deref().unwrap_or_default();
        Teller { run, history, at, node, past, fates, beats: BTreeMap::new() }
    }

    /// The beats that weigh most, in order.
    fn chosen(self) -> Vec<(usize, u64, Beat)> {
        let Teller { run, beats, .. } = self;
        let mut beats: Vec<_> = beats.into_iter().filter(|(_, beat)| beat.weight > FILLER).collect();
        beats.sort_by_key(|(event, beat)| std::cmp::Reverse((beat.weight, *event)));
        beats.truncate(MOST);
        beats.sort_by_key(|(event, _)| *event);
        beats.into_iter().map(|(event, beat)| (event, run.records[event].at_ns, beat)).collect()
    }

    fn add(&mut self, event: usize, weight: u32, text: String) {
        self.put(event, Beat { text, lost: false, weight });
    }

    fn put(&mut self, event: usize, beat: Beat) {
        if event <= self.at && self.beats.get(&event).is_none_or(|known| known.weight < beat.weight) {
            self.beats.insert(event, beat);
        }
    }

    fn tell(&mut self) {
        let subjects = self.subjects();
        let mut began = self.run.records[self.at].at_ns;
        let mut told = BTreeSet::new();
        for (&op, weight) in subjects.iter().zip((60..=100).rev().step_by(6)) {
            began = began.min(self.history[op].invoked_ns);
            self.tell_operation(op, weight);
            told.insert(op);
        }
        for &op in subjects.iter().take(3) {
            for (rival, event, same) in self.rivals(op) {
                if told.insert(rival) {
                    self.tell_operation(rival, 78);
                }
                let (node, whose) = (&self.history[rival].node, &self.history[op].node);
                let what = self.said(event);
                let text = format!("{node} sends {what}: something else under the same {same} as {whose}");
                self.add(event, 99, text);
            }
        }
        let told: Vec<usize> = told.into_iter().collect();
        told.iter().for_each(|&op| self.tell_way(op));
        self.tell_heard();
        self.tell_last_step();
        let clients: BTreeSet<&str> = told.iter().map(|&op| &*self.history[op].node).collect();
        self.tell_roles(began, &clients);
        let failure = self.run.failure().map_or(String::new(), |failure| failure.signature.clone());
        self.add(self.at, 1000, format!("the check `{failure}` objects"));
    }

    /// Whether an operation has no place in any order that explains the history.
    fn is_blamed(&self, line: &Line) -> bool {
        let details = self.run.failure().and_then(|failure| failure.linearization());
        let mut steps = details.into_iter().flat_map(|details| &details.operations);
        steps.any(|step| step.place.is_none() && (step.process, step.invoked_ns) == (line.process, line.invoked_ns))
    }

    /// The operations that the failure is about, the most important first.
    fn subjects(&self) -> Vec<usize> {
        let find = |process: u32, invoked_ns: u64| {
            self.history.iter().position(|line| (line.process, line.invoked_ns) == (process, invoked_ns))
        };
        if let Some(details) = self.run.failure().and_then(|failure| failure.linearization()) {
            let stuck = details.operations.iter().filter(|step| step.place.is_none()).take(2);
            // Before that, the operations that left the state as it was then.
            let states =
                std::iter::once(Some(&details.before)).chain(details.operations.iter().map(|of| of.state.as_ref()));
            let changed = details.operations.iter().zip(states).filter(|(of, before)| of.state.as_ref() != *before);
            let placed: Vec<_> = changed.map(|(of, _)| of).filter(|of| of.place.is_some()).collect();
            let steps = stuck.chain(placed.into_iter().rev().take(3));
            return steps.filter_map(|step| find(step.process, step.invoked_ns)).collect();
        }
        if let Some(cycle) = self.run.failure().and_then(|failure| failure.cycle()) {
            return cycle.transactions.iter().filter_map(|one| find(one.process, one.invoked_ns)).take(4).collect();
        }
        let at_ns = self.run.records[self.at].at_ns;
        let under_way = |node: &str, at_ns: u64| {
            self.history.iter().rposition(|line| line.node == node && line.invoked_ns <= at_ns)
        };
        let Some(node) = self.node else { return Vec::new() };
        if let Some(op) = under_way(node, at_ns) {
            return vec![op];
        }
        // A server: the request that it was about to answer.
        let asked =
            self.run.records[..self.at].iter().enumerate().rev().filter(|(event, _)| self.past[*event]).find_map(
                |(_, record)| {
                    let message = record.message.as_ref().filter(|_| record.kind == Kind::Recv)?;
                    let client = &self.run.nodes[message.from.node.index()];
                    (record.node.as_deref() == Some(node)).then(|| under_way(client, record.at_ns)).flatten()
                },
            );
        asked.into_iter().collect()
    }

    /// The records of an operation: what its client did from its beginning to its end.
    fn during(&self, op: usize) -> impl Iterator<Item = (usize, &'a Record)> + use<'a> {
        let (run, line, end) = (self.run, &self.history[op], self.run.records[self.at].at_ns);
        let ended = line.ended_ns.unwrap_or(end).min(end);
        let first = run.records.partition_point(|record| record.at_ns < line.invoked_ns);
        let of_client = run.records.iter().enumerate().skip(first).take_while(move |(_, record)| record.at_ns <= ended);
        of_client.filter(|(_, record)| record.node.as_deref() == Some(&*line.node))
    }

    /// From the first request to the answer. What is repeated is told once.
    fn tell_operation(&mut self, op: usize, weight: u32) {
        let line = &self.history[op];
        let client = &line.node;
        let mut sent: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        let mut lines: Vec<(usize, u32, String, bool)> = Vec::new();
        for (event, record) in self.during(op) {
            match (record.kind, &record.message) {
                (Kind::Op, _) if record.at_ns == line.invoked_ns && record.text.starts_with("invoke") => {
                    let note = if self.is_blamed(line) { ", which has no place in any legal order" } else { "" };
                    lines.push((event, weight, format!("{client} begins {}{note}", line.input), false));
                }
                (Kind::Op, _) if Some(record.at_ns) == line.ended_ns => {
                    let text = match (&line.output, line.outcome) {
                        (Some(output), _) => format!("{client} has its answer: {} returned {output}", line.input),
                        (None, Some(Ended::Failed)) => format!("{client} is told that {} did not happen", line.input),
                        _ => format!("{client} gives up, and does not know whether {} happened", line.input),
                    };
                    lines.push((event, weight - 1, text, false));
                }
                (Kind::Send, Some(message)) => {
                    let known = sent.entry(&message.content).or_insert((lines.len(), 0));
                    known.1 += 1;
                    if known.1 == 1 {
                        let to = &self.run.nodes[message.to.node.index()];
                        let (fate, lost) = self.fate(event);
                        lines.push((
                            event,
                            weight - 2,
                            format!("{client} sends {} to {to}{fate}", self.said(event)),
                            lost,
                        ));
                    }
                }
                (Kind::Recv, Some(message)) => {
                    let known = sent.entry(&message.content).or_insert((lines.len(), 0));
                    known.1 += 1;
                    let from = &self.run.nodes[message.from.node.index()];
                    let text = format!("{from} answers {client}: {}", self.said(event));
                    if known.1 == 1 {
                        lines.push((event, weight - 4, text, false));
                    } else {
                        // The last of its kind is the one that counted. An answer that comes again and again says little.
                        let place = known.0;
                        lines[place] = (event, FILLER, text, false);
                    }
                }
                _ => {}
            }
        }
        for (place, count) in sent.into_values().filter(|(_, count)| *count > 1) {
            let what = if lines[place].2.contains(" sends ") { "the first" } else { "the last" };
            lines[place].2 += &format!(" ({what} of {count})");
        }
        for (event, weight, text, lost) in lines {
            self.put(event, Beat { text, lost, weight });
        }
    }

    /// What became of a message, if that is worth a word.
    fn fate(&self, sent: usize) -> (String, bool) {
        let record = &self.run.records[sent];
        let Some(message) = &record.message else { return (String::new(), false) };
        let fates = self.fates.get(&message.number).map_or(&[][..], Vec::as_slice);
        let arrival =
            fates.iter().map(|&event| (event, &self.run.records[event])).find(|(_, of)| of.kind == Kind::Recv);
        match (arrival, fates.first()) {
            (Some((event, _)), _) if event > self.at => (", where it has not arrived yet".to_owned(), false),
            (Some((_, of)), _) if of.at_ns - record.at_ns > LATE => {
                (format!(", where it arrives {} later", text::short(of.at_ns - record.at_ns)), false)
            }
            (Some(_), _) => (String::new(), false),
            (None, Some(&event)) => {
                let why = self.run.records[event].message.as_ref().and_then(|message| message.lost.clone());
                (format!(", but it is lost: {}", why.unwrap_or_default()), true)
            }
            (None, None) => (", where it never arrives".to_owned(), true),
        }
    }

    /// What a message says, without its envelope: `AppendEntries { .. } (term 3)`.
    fn said(&self, event: usize) -> String {
        let Some(message) = &self.run.records[event].message else { return String::new() };
        let core = core(&message.content, &message.name);
        let envelope = &message.content[..message.content.find(core).unwrap_or(0)];
        let numbers = numbers(envelope).into_iter().filter(|(name, _)| !matches!(*name, "from" | "to"));
        let numbers: Vec<String> = numbers.map(|(name, value)| format!("{name} {value}")).collect();
        let of = if numbers.is_empty() { String::new() } else { format!(" ({})", numbers.join(", ")) };
        format!("{}{of}", cut(core))
    }

    /// The last request of an operation that carries its command.
    fn request(&self, op: usize) -> Option<(usize, &'a str)> {
        let request = self.during(op).filter(|(_, record)| record.kind == Kind::Send).last()?;
        let message = request.1.message.as_ref()?;
        Some((request.0, core(&message.content, &message.name)))
    }

    /// Requests of others that bear the same numbers as those of an operation, but are not the same: operation, event, numbers.
    fn rivals(&self, op: usize) -> Vec<(usize, usize, String)> {
        let Some((_, asked)) = self.request(op) else { return Vec::new() };
        let bears = numbers(asked);
        let clients: BTreeSet<&str> = self.history.iter().map(|line| &*line.node).collect();
        let name = |text: &'a str| text.split([' ', '(']).next().unwrap_or_default();
        if bears.is_empty() {
            return Vec::new();
        }
        let mut found: BTreeMap<&str, (usize, usize, String)> = BTreeMap::new();
        for (event, record) in self.run.records[..self.at].iter().enumerate().rev() {
            let (Some(message), Some(node)) = (&record.message, record.node.as_deref()) else { continue };
            if record.kind != Kind::Send || node == self.history[op].node || !clients.contains(node) {
                continue;
            }
            let other = core(&message.content, &message.name);
            if other != asked && name(other) == name(asked) && numbers(other) == bears && self.past[event] {
                let line = self.history.iter().rposition(|line| line.node == node && line.invoked_ns <= record.at_ns);
                let same: Vec<String> = bears.iter().map(|(name, value)| format!("{name} {value}")).collect();
                if let Some(line) = line {
                    found.entry(node).or_insert((line, event, same.join(" and ")));
                }
            }
        }
        let mut found: Vec<_> = found.into_values().collect();
        found.sort_by_key(|(_, event, _)| std::cmp::Reverse(*event));
        found.truncate(2);
        found
    }

    /// Where servers pass on the command of an operation. Each envelope that bears other numbers is another copy.
    fn tell_way(&mut self, op: usize) {
        let Some((first, asked)) = self.request(op).filter(|(_, asked)| asked.len() > 12) else { return };
        let client = &self.history[op].node;
        let from = self.during(op).next().map_or(first, |(event, _)| event);
        let mut copies: BTreeMap<String, usize> = BTreeMap::new();
        for (event, record) in self.run.records[..self.at].iter().enumerate().skip(from) {
            let Some(message) = record.message.as_ref().filter(|_| record.kind == Kind::Send) else { continue };
            if record.node.as_deref() == Some(client) {
                continue;
            }
            if let Some(place) = message.content.find(asked)
                && let Some(envelope) = envelope(&message.content[..place])
            {
                copies.entry(envelope).or_insert(event);
            }
        }
        let is_one = copies.len() == 1;
        for (envelope, event) in copies.into_iter().take(4) {
            let record = &self.run.records[event];
            let node = record.node.as_deref().unwrap_or_default();
            let to = record.message.as_ref().map_or("", |message| &self.run.nodes[message.to.node.index()]);
            let name = asked.split([' ', '(']).next().unwrap_or_default();
            let text = format!("{node} passes {client}'s {name} on to {to}, as {envelope}");
            self.add(event, if is_one { 58 } else { 97 }, text);
        }
    }

    /// The events that the invariant heard and whose numbers it speaks of.
    fn tell_heard(&mut self) {
        let Some(failure) = self.run.failure() else { return };
        let words = failure.explanation.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        let named: BTreeSet<&str> = words.filter(|word| word.parse::<u64>().is_ok_and(|number| number > 0)).collect();
        let mut first: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        let mut last: BTreeMap<&str, usize> = BTreeMap::new();
        for (event, record) in self.run.records[..self.at].iter().enumerate().filter(|(_, of)| of.kind == Kind::Event) {
            let name = record.text.split(' ').next().unwrap_or_default();
            if !failure.heard.contains(&name) {
                continue;
            }
            for (_, number) in numbers(&record.text) {
                if named.contains(number) {
                    first.entry((name, number)).or_insert(event);
                }
            }
            last.insert(name, event);
        }
        let events: BTreeSet<usize> = first.into_values().chain(last.into_values()).collect();
        for event in events {
            self.tell_event(event, 75);
        }
    }

    fn tell_event(&mut self, event: usize, weight: u32) {
        let record = &self.run.records[event];
        let node = record.node.as_deref().unwrap_or_default();
        let text = format!("{node} reports {}{}", cut(&record.text), self.ignorance(event));
        self.add(event, weight, text);
    }

    /// Whether the failing node could not know of an event.
    fn ignorance(&self, event: usize) -> String {
        match self.node {
            Some(node) if !self.past[event] && self.run.records[event].node.as_deref() != Some(node) => {
                format!("; {node} does not know of it")
            }
            _ => String::new(),
        }
    }

    /// What the failing node did since it last received a message, and what it had last heard from others.
    fn tell_last_step(&mut self) {
        let Some(node) = self.node else { return };
        let run = self.run;
        let own = |event: &usize| run.records[*event].node.as_deref() == Some(node);
        let received = |event: &usize| own(event) && run.records[*event].kind == Kind::Recv;
        let Some(begin) = (0..self.at).rev().find(|event| received(event) && self.past[*event]) else { return };
        // By content: the first of them, and to whom they went, and whether any has arrived.
        let mut sent: BTreeMap<&str, (usize, Vec<&str>, bool)> = BTreeMap::new();
        for event in (begin..self.at).filter(own) {
            let record = &run.records[event];
            match (record.kind, &record.message) {
                (Kind::Recv, Some(message)) => {
                    let from = &run.nodes[message.from.node.index()];
                    self.add(event, 84, format!("{node} receives {} from {from}", self.said(event)));
                }
                (Kind::Send, Some(message)) => {
                    let core = core(&message.content, &message.name);
                    let known = sent.entry(core).or_insert((event, Vec::new(), false));
                    known.1.push(&run.nodes[message.to.node.index()]);
                    known.2 |= self.fates.get(&message.number).is_some_and(|fates| fates[0] < self.at);
                }
                (Kind::Event, _) => self.tell_event(event, 82),
                _ => {}
            }
        }
        for (event, to, has_arrived) in sent.into_values() {
            let yet = match (has_arrived, to.len()) {
                (true, _) => "",
                (false, 1) => "; it has not arrived when the check objects",
                (false, _) => "; none has arrived when the check objects",
            };
            self.add(event, 83, format!("{node} sends {} to {}{yet}", self.said(event), to.join(", ")));
        }
        let clients: BTreeSet<&str> = self.history.iter().map(|line| &*line.node).collect();
        if clients.contains(node) {
            return;
        }
        let mut peers = BTreeMap::new();
        for event in (0..begin).rev().filter(received) {
            let from = run.records[event].message.as_ref().map_or("", |message| &run.nodes[message.from.node.index()]);
            if !clients.contains(from) && from != node && !from.starts_with("operator") {
                peers.entry(from).or_insert(event);
            }
        }
        for (from, event) in peers {
            self.add(event, 64, format!("{node} hears from {from} for the last time: {}", self.said(event)));
        }
    }

    /// Roles, crashes and faults that matter: since the first operation of the story began, and the last role before that.
    fn tell_roles(&mut self, began: u64, told: &BTreeSet<&str>) {
        // What happens to other clients is another story.
        let others: BTreeSet<&str> =
            self.history.iter().map(|line| &*line.node).filter(|node| !told.contains(node)).collect();
        let spans = spans::of(self.run);
        let before = spans.iter().rposition(|span| span.kind == SpanKind::Role && span.from < began);
        for (place, span) in spans.iter().enumerate() {
            if span.event > self.at || (span.from < began && Some(place) != before && span.to < began) {
                continue;
            }
            let node = span.node.map_or("", |node| &self.run.nodes[node]);
            let lasts = if span.to < self.run.report.virtual_ns {
                format!(" for {}", text::short(span.to - span.from))
            } else {
                String::new()
            };
            match span.kind {
                SpanKind::Role => {
                    let text = format!("{node} becomes {}{}", span.text, self.ignorance(span.event));
                    self.add(span.event, 80, text);
                }
                SpanKind::Down => self.add(span.event, 72, format!("{node} is down{lasts}: {}", span.text)),
                SpanKind::Fault if span.text.starts_with("crash") || span.from < began => {}
                SpanKind::Fault if span.text.split(' ').any(|word| others.contains(word)) => {}
                SpanKind::Fault => self.add(span.event, 40, format!("fault: {}{lasts}", span.text)),
            }
        }
    }
}

/// A message that takes longer is late.
const LATE: u64 = 100_000_000;

/// The part of a content that its name begins, up to its last bracket: what is left without the envelope.
fn core<'a>(content: &'a str, name: &str) -> &'a str {
    let Some(start) = content.find(name).filter(|_| !name.is_empty()) else { return content };
    let rest = &content[start..];
    let mut open = 0usize;
    let mut quoted = false;
    let mut escaped = false;
    for (at, c) in rest.char_indices().skip(name.chars().count()) {
        match c {
            _ if std::mem::take(&mut escaped) => {}
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            _ if quoted => {}
            '(' | '{' | '[' => open += 1,
            ')' | '}' | ']' if open == 0 => return rest[..at].trim_end(),
            ')' | '}' | ']' => {
                open -= 1;
                if open == 0 {
                    return &rest[..=at];
                }
            }
            ',' if open == 0 => return &rest[..at],
            _ => {}
        }
    }
    rest
}

/// The fields that are numbers, not those of values within: `session: 1, number: 2`.
fn numbers(text: &str) -> Vec<(&str, &str)> {
    let field = |part: &'_ str| -> Option<(usize, usize)> { part.find(": ").map(|at| (at, at + 2)) };
    let parts = text.split([',', '{', '}', '(', ')']).filter_map(|part| {
        let (end, begin) = field(part)?;
        let (name, value) = (part[..end].trim(), part[begin..].trim());
        let is_number = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit());
        (is_number && !name.contains(' ')).then_some((name, value))
    });
    parts.collect()
}

/// What a part of a message is in: the struct in a list, with its numbers: `Entry { term: 3, index: 7 }`.
fn envelope(before: &str) -> Option<String> {
    let begin = before.rfind('[')?;
    let mut last = begin + 1;
    let mut open = 0usize;
    for (at, c) in before[begin + 1..].char_indices() {
        match c {
            '{' | '(' => open += 1,
            '}' | ')' => open = open.saturating_sub(1),
            ',' if open == 0 => last = begin + 1 + at + 1,
            _ => {}
        }
    }
    let text = before[last..].trim();
    let (name, fields) = text.split_once(" {")?;
    let own = fields.split_once('{').map_or(fields, |(own, _)| own);
    let numbers: Vec<String> = numbers(own).into_iter().map(|(name, value)| format!("{name} {value}")).collect();
    (!numbers.is_empty()).then(|| format!("{name} of {}", numbers.join(", ")))
}

/// As much as fits on a line.
fn cut(text: &str) -> String {
    let text = text.replace('\n', " ");
    if text.chars().count() <= LONGEST {
        return text;
    }
    text.chars().take(LONGEST - 1).collect::<String>() + "…"
}
