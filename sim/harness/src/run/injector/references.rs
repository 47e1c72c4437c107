//! `same_as` in `where`: triggers that compare a field with that of an earlier match.
//!
//! For example, `where = { term = { same_as = "vote" } }` matches only if `term` has the value that it had in the match
//! at which the rule `vote` fired. That rule therefore remembers the fields that others refer to.
//!
//! A rule can fire several times, and each firing may need its own values. They are appended to the rule's
//! `remembered`, and the [`FiringMatch`] has their index there.

use std::collections::BTreeMap;

use toml::Value;

use super::Rule;
use super::agenda::State;
use super::targets::{FiringMatch, Involved};
use super::triggers::Candidate;
use crate::scenario::fields::FieldReference;
use crate::scenario::when::{Edge, When};

/// Some fields of an event or a message, by name.
pub(super) type FieldValues = BTreeMap<String, Value>;

impl Rule {
    /// Collects the fields of a candidate that are compared with an earlier match, or that a later one may refer to.
    pub(super) fn compared_fields(&self, edge: Edge, find: impl Fn(&str) -> Option<Value>) -> FieldValues {
        let own = self.trigger(edge).field_references().map(|reference| reference.key);
        let names = own.chain(self.referred_fields.iter().map(String::as_str));

        let mut values = FieldValues::new();
        for name in names {
            if let Some(value) = find(name) {
                values.insert(name.to_owned(), value);
            }
        }
        values
    }

    /// Turns the candidate at which the rule is to fire into a match, and stores the fields that other triggers refer
    /// to.
    pub(super) fn remember(&mut self, candidate: Candidate) -> FiringMatch {
        let mut matched = FiringMatch { node: candidate.site.node, peer: candidate.site.peer, fields: None };
        if !self.referred_fields.is_empty() {
            matched.fields = Some(self.remembered.len());
            self.remembered.push(candidate.fields);
        }
        matched
    }
}

impl State {
    /// Whether the candidate has the right value for each `same_as` of a trigger.
    pub(super) fn references_hold(&self, when: &When, involved: &Involved, candidate: &Candidate) -> bool {
        when.field_references().all(|reference| {
            let value = candidate.fields.get(reference.key);
            value.is_some() && value == self.referred_value(reference, involved)
        })
    }

    /// The value that a reference stands for. There is none until its rule has fired.
    fn referred_value(&self, reference: FieldReference<'_>, involved: &Involved) -> Option<&Value> {
        let index = self.rule_named(reference.rule)?;
        let rule = &self.rules[index];
        // A rule that names itself means the firing in question, which need not be its latest.
        let firing = if index == involved.rule { involved } else { &rule.involved };
        let position = firing.matched?.fields?;
        rule.remembered[position].get(reference.field)
    }
}
