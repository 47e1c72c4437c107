//! Error recovery: a value that cannot be read is reported and removed from the tree, and the rest is read again.
//!
//! One pass thus reports all errors. A removal must not cause follow-up errors: [`Suppressed`] records what was
//! removed, and later stages stay silent about those parts.
//!
//! An error removes at most one *unit*: a key of a table or of an entry, or one alternative of a `one_of` under `do`.
//! Inside a unit, only the wrong value is removed at first, because its neighbours may be wrong too. If the remainder
//! is incomplete, the whole unit is removed without another error.

use std::ops::Range;

use seedbed_core::base::collections::Set;
use toml::Spanned;

use super::error::{Diagnostic, nearest};
use super::paths::{find, key_span, keys, remove, spans, value, value_mut};
use super::plan::Plan;
use super::translate;
use crate::document::{self, ErrorKind, ReadError, Step, Table};

/// The parts of a scenario that could not be read. Further errors about them are suppressed.
#[derive(Clone, Debug, Default)]
pub(super) struct Suppressed {
    spans: Vec<Range<usize>>,
    /// The offsets of the entries that may have lost their trigger.
    triggers: Set<usize>,
    /// The length of the main phase is unknown.
    pub main: bool,
    /// Some parameters of the system are unknown.
    pub system: bool,
    /// Some names of faults are unknown.
    pub names: bool,
}

impl Suppressed {
    /// Whether errors at this span are suppressed.
    pub(super) fn covers(&self, span: &Range<usize>) -> bool {
        self.spans.iter().any(|outer| outer.start <= span.start && span.end <= outer.end)
    }

    /// Whether this diagnostic is a follow-up error.
    pub(super) fn hides(&self, problem: &Diagnostic) -> bool {
        problem.span.as_ref().is_some_and(|span| self.covers(span))
    }

    /// Whether the entry at this span may have lost its trigger.
    pub(super) fn trigger(&self, entry: &Range<usize>) -> bool {
        self.triggers.contains(&entry.start)
    }

    /// Whether any entry may have lost its trigger.
    pub(super) fn has_lost_triggers(&self) -> bool {
        !self.triggers.is_empty()
    }

    /// Suppresses further errors in a unit.
    fn add(&mut self, tree: &Table, unit: &[Step]) {
        let keys = keys(unit);
        self.add_setting(&keys, offset(tree, &unit[..unit.len().min(2)]));
        let Some(value) = value(tree, unit) else { return };
        if let ["fault" | "workload", _] = keys[..] {
            // The entry lacks a key, and its other keys can still be validated.
            self.spans.push(value.span());
        } else {
            spans(value, &mut self.spans);
            self.spans.extend(key_span(tree, unit));
        }
    }

    /// Suppresses errors elsewhere that depend on the setting at `keys`. `entry` is the offset of the setting's
    /// `[[fault]]`.
    fn add_setting(&mut self, keys: &[&str], entry: usize) {
        match keys {
            ["run"] | ["run", "main"] => self.main = true,
            ["system", ..] => self.system = true,
            ["fault"] | ["fault", _, "name"] => self.names = true,
            ["fault", _, "at" | "every" | "when" | "after"] => _ = self.triggers.insert(entry),
            _ => {}
        }
    }
}

/// Recovery gives up after this many errors.
const MAX_ERRORS: usize = 100;

/// Collects errors and removes their causes from a tree.
#[derive(Default)]
pub(super) struct Recovery {
    pub problems: Vec<Diagnostic>,
    pub suppressed: Suppressed,
    /// The spans of the tables and arrays inside units that have lost a value.
    incomplete: Vec<Range<usize>>,
    /// Keys that were misspelled or removed, with the offset of their table. Their absence is not reported again.
    excused: Set<(usize, String)>,
}

impl Recovery {
    /// Reports malformed draws and removes their units.
    pub(super) fn remove_draws(&mut self, tree: &mut Table, problems: Vec<Diagnostic>) {
        for problem in problems {
            if let Some(path) = problem.span.as_ref().and_then(|span| find(tree, span)) {
                self.suppressed.add(tree, unit(&path));
                self.remove_unit(tree, unit(&path));
            }
            self.problems.push(problem);
        }
    }

    /// Reads a plan from the valid parts of the tree. Afterwards the tree matches the plan.
    pub(super) fn read(&mut self, tree: &mut Table) -> Option<Plan> {
        for _ in 0..MAX_ERRORS {
            match document::from_table(tree) {
                Ok(plan) => return Some(plan),
                Err(error) => self.recover(tree, &error),
            }
        }
        None
    }

    fn recover(&mut self, tree: &mut Table, error: &ReadError) {
        let path = &error.path[..];
        let unit = unit(&error.path);
        let is_excused =
            error.missing_key().is_some_and(|key| self.excused.contains(&(offset(tree, path), key.to_owned())));
        let is_follow_up = is_excused || value(tree, path).is_some_and(|value| self.incomplete.contains(&value.span()));
        if !is_follow_up {
            self.problems.push(translate::diagnostic(error));
        }
        let Some((_, parent)) = path.split_last() else {
            // The only error of the root table itself is the lack of `[system]`.
            self.suppressed.system = true;
            self.suppressed.spans.push(0..0);
            insert(tree, "system", toml::toml!(name = "unknown").into(), 0..0);
            return;
        };
        self.suppressed.add(tree, unit);
        if let ErrorKind::UnknownKey { name, known } = &*error.kind {
            let table = offset(tree, parent);
            match nearest(name, &translate::valid_keys(error, known)) {
                Some(meant) => {
                    self.suppressed.add_setting(&[&keys(parent)[..], &[meant]].concat(), table);
                    self.excused.insert((table, meant.to_owned()));
                }
                None => _ = self.suppressed.triggers.insert(table),
            }
        }
        if is_follow_up || error.missing_key().is_some() || path == unit {
            self.remove_unit(tree, unit);
        } else {
            self.incomplete.extend(value(tree, parent).map(Spanned::span));
            remove(tree, path);
        }
    }

    /// Removes a unit, or replaces a required unit by a placeholder.
    fn remove_unit(&mut self, tree: &mut Table, unit: &[Step]) {
        let has_siblings =
            || value(tree, &unit[..4]).and_then(|list| list.get_ref().as_array()).is_some_and(|list| list.len() > 1);
        match keys(unit)[..] {
            ["fault", _, "do", "one_of", _] if has_siblings() => _ = remove(tree, unit),
            ["fault", _, "do", ..] => {
                if let Some(action) = value_mut(tree, &unit[..3]) {
                    *action = document::with_span(placeholder_action(), &action.span());
                }
            }
            ["fault", _] => self.complete_entry(tree, unit, "do", placeholder_action()),
            ["workload", _] => self.complete_entry(tree, unit, "name", "unknown".into()),
            [.., key] => {
                self.excused.insert((offset(tree, &unit[..unit.len() - 1]), key.to_owned()));
                remove(tree, unit);
            }
            [] => {}
        }
    }

    /// Adds the required key to an entry, or removes an entry that is not a table.
    fn complete_entry(&mut self, tree: &mut Table, path: &[Step], key: &str, placeholder: toml::Value) {
        let Some(entry) = value_mut(tree, path) else { return };
        let span = entry.span();
        if let Some(table) = entry.get_mut().as_table_mut()
            && !table.contains_key(key)
        {
            insert(table, key, placeholder, span);
        } else {
            self.suppressed.names = true;
            remove(tree, path);
        }
    }
}

/// A `do` that passes validation.
fn placeholder_action() -> toml::Value {
    toml::toml!(pause = "all").into()
}

fn insert(table: &mut Table, key: &str, value: toml::Value, span: Range<usize>) {
    let value = document::with_span(value, &span);
    table.insert(Spanned::new(span, key.to_owned()), value);
}

/// Where the value at a path begins in the file. Unlike a path, an offset stays valid when earlier entries are removed.
fn offset(tree: &Table, path: &[Step]) -> usize {
    value(tree, path).map_or(0, |value| value.span().start)
}

/// The prefix of a path that names its unit.
fn unit(path: &[Step]) -> &[Step] {
    let length = match keys(path)[..] {
        ["system" | "swarm" | "run" | "network" | "disk", ..] => 2,
        ["workload", _, "args", ..] => 4,
        ["fault", _, "do", "one_of", _, ..] => 5,
        ["fault" | "workload" | "expect", ..] => 3,
        _ => 1,
    };
    &path[..length.min(path.len())]
}
