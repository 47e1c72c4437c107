//! Checks the names in a trigger: events and their fields, operations, messages, system calls and groups.

use std::ops::Range;

use seedbed_core::base::glob_matches;
use seedbed_core::base::message_type::SEPARATOR;
use toml::{Spanned, Table};

use super::NameChecker;
use super::targets::Resolution;
use crate::scenario::error::{Diagnostic, suggest, suggest_closest};
use crate::scenario::fields::{FieldType, is_reference};
use crate::scenario::locate::Item;
use crate::scenario::plan::Plan;
use crate::scenario::when::{Awaited, MessagePattern, When};
use crate::system::{Description, EventInfo};

impl NameChecker<'_> {
    pub(super) fn check_when(&mut self, when: &When, span: &Range<usize>) {
        let runtime = self.description.runtime();
        let system_calls = || runtime.map(|runtime| runtime.system_calls()).unwrap_or_default();
        for awaited in when.awaited() {
            match awaited {
                Awaited::Event(event) => self.check_event(event, &when.fields, span),
                Awaited::Op(op) | Awaited::Reply(op) => {
                    self.check_known(
                        "operation",
                        "operations",
                        op,
                        &self.description.ops,
                        self.span_within(span, Item::Text(op)),
                    );
                }
                Awaited::Sent(pattern) | Awaited::Delivered(pattern) => self.check_messages(pattern, span),
                Awaited::SyscallEntry(_) | Awaited::SyscallExit(_) | Awaited::Function(_) if runtime.is_none() => {
                    let key = awaited.key();
                    let system = &self.description.name;
                    let problem = Diagnostic::error(format!("`{key}` needs a program"));
                    let problem =
                        problem.at(self.span_within(span, Item::Key(key))).label(format!("`{system}` runs none"));
                    self.report(problem.help("wait for one of its events or messages instead"));
                }
                Awaited::SyscallEntry(name) | Awaited::SyscallExit(name) if !system_calls().contains(&name) => {
                    let problem = Diagnostic::error(format!("unknown system call `{name}`"));
                    let problem =
                        problem.at(self.span_within(span, Item::Text(name))).label("not a simulated system call");
                    let others = "see \"System calls\" in the Seedbed book";
                    self.report(problem.help(suggest_closest(name, "system calls", system_calls(), others)));
                }
                // A function may be in a library or in a child process, so only a run can tell whether it exists.
                Awaited::SyscallEntry(_) | Awaited::SyscallExit(_) | Awaited::Function(_) => {}
            }
        }

        for nodes in when.node.iter().chain(&when.peer) {
            self.check_targets(nodes, Resolution::WhenFired, span);
        }
        if let (Some(group), Some(nodes)) = (&when.group, self.nodes)
            && !nodes.iter().any(|node| glob_matches(group, &node.group))
        {
            self.report_unknown_group(group, nodes.iter(), "a group", span);
        }
    }

    /// Checks that an event exists, and that it has the fields in `where`, with the right types.
    fn check_event(&mut self, event: &str, fields: &Table, span: &Range<usize>) {
        let events = &self.description.events;
        let names: Vec<String> = events.iter().map(|event| event.name.clone()).collect();
        self.check_known("event", "events", event, &names, self.span_within(span, Item::Text(event)));
        let Some(info) = events.iter().find(|info| info.name == event) else { return };

        for (field, value) in fields {
            let place = self.span_within(span, Item::Key(field));
            self.check_field(info, field, place.clone());
            let Some(expected) = FieldType::of(info, field) else { continue };
            if !is_reference(value) && !expected.admits(value) {
                let problem = Diagnostic::error(format!("expected {}, found {value}", expected.describe()));
                let help = "give it a value of that type, or refer to an earlier match with { same_as = \"FAULT\" }";
                self.report(problem.at(place).label(format!("`{event}` never has this value")).help(help));
            }
        }
    }

    fn check_field(&mut self, event: &EventInfo, field: &str, place: Range<usize>) {
        if event.fields.iter().all(|known| *known != field) {
            let help = suggest(field, "its fields", event.fields.iter().map(|known| &**known));
            let problem = Diagnostic::error(format!("the event `{}` has no field `{field}`", event.name));
            self.report(problem.at(place).label("not a field of this event").help(help));
        }
    }

    /// Checks that the events to which `where` refers have these fields, and with the right types.
    pub(super) fn check_field_references(&mut self, when: &When, plan: &Plan, span: &Range<usize>) {
        let events = &self.description.events;
        let event_of = |when: &When| events.iter().find(|event| Some(&event.name) == when.event.as_ref());
        for reference in when.field_references() {
            let Some(earlier) = when_of_rule(plan, reference.rule).and_then(event_of) else { continue };
            let place = self.span_within(span, Item::Key(reference.key));
            self.check_field(earlier, reference.field, place.clone());
            if let Some(expected) = event_of(when).and_then(|event| FieldType::of(event, reference.key))
                && let Some(found) = FieldType::of(earlier, reference.field)
                && found != expected
            {
                let problem =
                    Diagnostic::error(format!("expected {}, found {}", expected.describe(), found.describe()));
                let label = format!("`{}` of `{}` has another type", reference.field, earlier.name);
                self.report(problem.at(place).label(label).help("choose a field of the same type with `field`"));
            }
        }
    }

    /// Checks that a pattern matches one of the system's messages, if it has declared them.
    fn check_messages(&mut self, pattern: &MessagePattern, span: &Range<usize>) {
        let Description { name: system, messages, executables, .. } = self.description;
        // The messages of programs are matched by their bytes, so any pattern may be right for them.
        if messages.is_empty() || !executables.is_empty() || messages.iter().any(|name| pattern.matches_type(name)) {
            return;
        }

        // The pattern may also be a nested type such as `Client/Put`, whose parts are declared separately.
        let written = pattern.as_str();
        if let Some(unknown) = written.split(SEPARATOR).find(|part| !messages.contains(part)) {
            let help = suggest(unknown, &format!("messages of `{system}`"), messages.iter().copied());
            let problem = Diagnostic::error(format!("unknown message `{unknown}`"));
            let problem =
                problem.at(self.span_within(span, Item::Text(written))).label(format!("not a message of `{system}`"));
            self.report(problem.help(help));
        }
    }
}

/// Returns the `when` of the rule with this name.
fn when_of_rule<'a>(plan: &'a Plan, name: &str) -> Option<&'a When> {
    let rule = plan.faults.iter().find(|rule| rule.name.as_ref().is_some_and(|known| known.get_ref() == name))?;
    rule.when.as_ref().map(Spanned::get_ref)
}
