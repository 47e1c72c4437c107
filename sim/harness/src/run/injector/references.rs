//! `same_as` in `where`: triggers that compare a field with that of an earlier match.

use std::collections::BTreeMap;

use toml::Value;

use super::Rule;
use super::agenda::State;
use super::targets::{Involved, Matched};
use super::triggers::Candidate;
use crate::scenario::fields::FieldReference;
use crate::scenario::when::Edge;

/// Some fields of an event or a message, by name.
pub(super) type FieldValues = BTreeMap<String, Value>;

impl Rule {
    /// Collects the fields of a candidate that are compared with an earlier match, or that a later one may refer to.
    pub(super) fn compared_fields(&self, edge: Edge, find: impl Fn(&str) -> Option<Value>) -> FieldValues {
        let own = self.trigger(edge).field_references().map(|reference| reference.key);
        let names = own.chain(self.referred_fields.iter().map(String::as_str));
        names.filter_map(|name| Some((name.to_owned(), find(name)?))).collect()
    }

    /// Keeps what later triggers need of the candidate at which the rule is to fire.
    pub(super) fn remember(&mut self, candidate: Candidate) -> Matched {
        let mut matched = Matched { node: candidate.found.node, peer: candidate.found.peer, fields: None };
        if !self.referred_fields.is_empty() {
            matched.fields = Some(self.remembered.len());
            self.remembered.push(candidate.fields);
        }
        matched
    }
}

impl State {
    /// The value that a reference stands for. There is none until its rule has fired.
    pub(super) fn referred_value(&self, reference: FieldReference<'_>, about: &Involved) -> Option<&Value> {
        let index = self.rule_named(reference.rule)?;
        let rule = &self.rules[index];
        // A rule that names itself means the firing in question, which need not be its latest.
        let firing = if index == about.rule { about } else { &rule.involved };
        rule.remembered[firing.matched?.fields?].get(reference.field)
    }
}
