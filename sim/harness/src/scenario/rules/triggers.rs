//! Validation of a rule's trigger: the keys that can be combined, and the keys of `when` and `until`.

use std::ops::Range;

use super::Validator;
use crate::scenario::fault_rule::FaultRule;
use crate::scenario::locate::{Item, key_at};
use crate::scenario::target::Target;
use crate::scenario::when::{Awaited, Edge, PATH, Trigger, When};

impl Validator<'_> {
    pub(super) fn check_trigger(&mut self, index: usize, rule: &FaultRule) {
        // `when` can stand alone, or follow any one of these. Beside `every`, `at` is only its first time.
        let is_once = rule.at.is_some() && rule.every.is_none();
        let keys = [("at", is_once), ("every", rule.every.is_some()), ("after", rule.after.is_some())];
        let given: Vec<&str> = keys.iter().filter(|(_, given)| *given).map(|(key, _)| *key).collect();
        let place = index.to_string();
        match given[..] {
            [] if rule.when.is_some() || self.suppressed.trigger(&self.span(&["fault", &place])) => {}
            [] => self.report(
                "the fault has no trigger",
                self.span(&["fault", &place]),
                "expected one of `at`, `every`, `when`, `after`",
                "specify when it happens, for example: at = \"5s\"",
            ),
            [_] => {}
            [first, second, ..] => {
                let span =
                    key_at(self.tree, &["fault", &place, second]).unwrap_or_else(|| self.span_in_fault(index, second));
                let title = format!("the fault has two triggers, `{first}` and `{second}`");
                self.report(title, span, "expected only one", "write a [[fault]] for each");
            }
        }
        for Trigger { edge, when, span } in rule.triggers() {
            self.check_when(rule, edge, when, span);
        }
    }

    fn check_when(&mut self, rule: &FaultRule, edge: Edge, when: &When, span: Range<usize>) {
        let name = edge.key();
        let key = |name| self.places.of_item(Item::Key(name), &span);
        let expected = || format!("expected one of `{}`", Awaited::KEYS.join("`, `"));
        let mut awaited = when.awaited();
        match (awaited.next(), awaited.next()) {
            (None, _) => {
                let help = format!("name what it waits for, for example: {name} = {{ event = \"pb.became_primary\" }}");
                self.report(format!("`{name}` waits for nothing"), span.clone(), expected(), &help);
            }
            (Some(first), Some(second)) => {
                let label = format!("expected `{}` or `{}`, not both", first.key(), second.key());
                let title = format!("`{name}` waits for two things");
                self.report(title, key(second.key()), label, "write a [[fault]] for each");
            }
            (Some(Awaited::SyscallEntry(_) | Awaited::SyscallExit(_)), None) => {
                for (field, _) in when.fields.iter().filter(|(field, it)| *field != PATH || !it.written.is_str()) {
                    let help = "for example: where = { path = \"*/wal/*\" }";
                    self.report("the only field of a system call is `path`", key(field), "expected a pattern", help);
                }
            }
            (Some(other @ (Awaited::Op(_) | Awaited::Reply(_) | Awaited::Function(_))), None)
                if !when.fields.is_empty() =>
            {
                let title = "only events, messages and system calls have fields";
                self.report(title, key("where"), format!("not allowed with `{}`", other.key()), "remove it");
            }
            (Some(_), None) => {}
        }
        if when.message().is_none() {
            let help = "remove it, or wait for a message with `sent` or `delivered`";
            if when.peer.is_some() {
                self.report("only messages have a peer", key("peer"), "not allowed here", help);
            }
            if when.loopback.is_some() {
                self.report("only messages use loopback", key("loopback"), "not allowed here", help);
            }
        }
        if when.nth == Some(0) {
            self.report("`nth` counts from one", key("nth"), "expected at least 1", "");
        }
        let is_allowed = |part: &Target| match part {
            Target::Rest | Target::Random { .. } => false,
            Target::This => edge == Edge::Until && rule.when.is_some(),
            _ => true,
        };
        for (name, nodes) in [("node", &when.node), ("peer", &when.peer)] {
            if let Some(nodes) = nodes {
                self.check_restricted_targets(nodes, span.clone(), is_allowed);
                self.check_not_empty(nodes, key(name));
            }
        }
        for (field, condition) in when.fields.iter() {
            for nodes in condition.test.targets() {
                let is_allowed = |part: &Target| is_allowed(part) || (*part == Target::This && edge == Edge::When);
                self.check_restricted_targets(nodes, span.clone(), is_allowed);
                self.check_not_empty(nodes, key(field));
            }
        }
    }
}
