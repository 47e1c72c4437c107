//! Checks the fields that conditions and targets read: that they exist, and that their types allow what is asked.

use std::borrow::Cow;
use std::cmp::Ordering;

use seedbed_core::base::data::Data;
use toml::Spanned;

use super::NameChecker;
use super::shape::{Kind, Shape};
use crate::scenario::conditions::values::{self, nanoseconds, outside_of_lists};
use crate::scenario::conditions::{OPERATORS, Operand, Test};
use crate::scenario::error::{Diagnostic, nearest, suggest};
use crate::scenario::fault_rule::FaultRule;
use crate::scenario::locate::Item;
use crate::scenario::plan::Plan;
use crate::scenario::target::{FieldName, Key, Target};
use crate::scenario::when::{MessagePattern, Trigger, When};
use crate::system::{Description, EventInfo};

type Result<T = ()> = std::result::Result<T, Diagnostic>;

impl NameChecker<'_> {
    pub(super) fn check_fields(&mut self, rule: &FaultRule, plan: &Plan) {
        let description = self.description;
        for Trigger { when, span, .. } in rule.triggers().filter(|trigger| trigger.when.has_fields()) {
            let types = Types { description, plan, own: Some(when) };
            for (field, condition) in when.fields.iter() {
                let shape = types.field_of(when, field);
                if let Err(problem) = shape.and_then(|shape| types.check(&condition.test, &shape)) {
                    self.report(problem.at(self.span_within(&span, Item::Key(field))));
                }
            }
        }

        let types = Types { description, plan, own: rule.when.as_ref().map(Spanned::get_ref) };
        for (targets, span) in rule.targets() {
            for target in &targets.0 {
                if let Err(problem) = target.parts().into_iter().try_for_each(|part| types.check_target(part)) {
                    self.report(problem.at(self.places.of_target(target, &span)));
                }
            }
        }
    }
}

/// Knows the types of the fields that one rule can name.
struct Types<'a> {
    description: &'a Description,
    plan: &'a Plan,
    /// The trigger whose match has the fields that are named without a rule.
    own: Option<&'a When>,
}

impl Types<'_> {
    fn field(&self, name: &FieldName) -> Result<Shape> {
        let when = match &name.rule {
            Some(rule) => self.plan.fault_named(rule).and_then(|rule| rule.when.as_ref()).map(Spanned::get_ref),
            None => self.own,
        };
        when.map_or(Ok(Shape::default()), |when| self.field_of(when, &name.field))
    }

    /// The shape of a field of what a trigger waits for.
    fn field_of(&self, when: &When, path: &str) -> Result<Shape> {
        let event = self.description.events.iter().find(|event| Some(&event.name) == when.event.as_ref());
        let outermost = |name: &str| match (event, when.message()) {
            (Some(event), _) => field_of_event(event, name),
            (None, Some(pattern)) => self.field_of_message(pattern, name),
            (None, None) => Ok(Shape::default()),
        };
        outermost(path).or_else(|problem| {
            let (first, rest) = path.split_once('.').ok_or(problem)?;
            rest.split('.').try_fold(outermost(first)?, |shape, name| member(&shape, name))
        })
    }

    fn field_of_message(&self, pattern: &MessagePattern, name: &str) -> Result<Shape> {
        let mut messages = Vec::new();
        // Programs can send anything.
        let mut is_complete = self.description.executables.is_empty();
        for samples in self.description.message_samples() {
            let before = messages.len();
            for of_type in samples.values.chunk_by(|a, b| a.0 == b.0).filter(|all| pattern.matches_type(&all[0].0)) {
                messages.extend(of_type.iter().map(|(_, message)| message));
            }
            is_complete &= samples.is_complete || messages.len() == before;
        }

        let found = messages.iter().filter_map(|message| values::find(message, name));
        let shape = Shape { samples: found.cloned().collect(), is_complete: is_complete && !messages.is_empty() };
        if !shape.is_impossible() {
            return Ok(shape.map(|sample| [sample.clone()]));
        }

        let parts = || messages.iter().flat_map(|message| outside_of_lists(message));
        let known = Vec::from_iter(parts().flat_map(Data::fields).map(|(name, _)| &**name));
        // Bytes may encode a value with any fields, so only a likely misspelling is an error beside them.
        if parts().any(|part| Kind::of(part) == Kind::Bytes) && nearest(name, &known).is_none() {
            return Ok(Shape::default());
        }
        Err(Diagnostic::error(format!("the message `{}` has no field `{name}`", pattern.as_str()))
            .label("not a field of this message")
            .help(suggest(name, "its fields", known)))
    }

    /// Checks that a value of this shape can pass each part of a test.
    fn check(&self, test: &Test, shape: &Shape) -> Result {
        let require = |is_possible: bool, operator: &str, expected: &str| match is_possible {
            true => Ok(()),
            false => Err(Diagnostic::error(format!("{operator} needs {expected}, found {}", shape.describe()))
                .label("the field has another type")),
        };
        let elements =
            || shape.map(|it| values::elements(it).into_iter().flatten().map(Cow::into_owned).collect::<Vec<_>>());
        match test {
            Test::Equal(operand) => self.check_operand(operand, shape),
            Test::Order { side, is_strict, operand } => {
                let is_ordered =
                    |sample: &Data| values::order(sample, sample).is_some() && Kind::of(sample) != Kind::Variant;
                require(shape.may(is_ordered), "a comparison", "ordered values")?;
                if *side == Ordering::Less && *is_strict && *operand == Operand::Constant(Data::Unsigned(0)) {
                    check_sign(shape)?;
                }
                match operand {
                    Operand::Constant(Data::Float(_)) if shape.has(Kind::Integer) => Ok(()),
                    Operand::Constant(Data::Negative(_)) if *side == Ordering::Greater && shape.has(Kind::Integer) => {
                        Ok(())
                    }
                    Operand::Constant(Data::Str(_)) if shape.has(Kind::Node) => {
                        require(false, "this comparison", "a string")
                    }
                    _ => self.check_operand(operand, shape),
                }
            }
            Test::Not(test) => self.check(test, shape),
            Test::AnyOf(tests) | Test::AllOf(tests) => tests.iter().try_for_each(|test| self.check(test, shape)),
            Test::Len(test) => {
                require(shape.may(|sample| values::length(sample).is_some()), "`len`", "a list, a map or a string")?;
                self.check(test, &Shape { samples: vec![Data::Unsigned(1)], is_complete: true })
            }
            Test::Contains(test) => {
                require(shape.may(|sample| values::elements(sample).is_some()), "`contains`", "a list or a map")?;
                self.check(test, &elements())
            }
            Test::Elements(tests) => {
                require(shape.may(|sample| values::elements(sample).is_some()), "a list of values", "a list")?;
                tests.iter().try_for_each(|test| self.check(test, &elements()))
            }
            Test::Among(_) => require(shape.may(names_a_node), "`among`", "a node"),
            Test::Member(name, test) => self.check(test, &member(shape, name)?),
        }
    }

    /// Checks that a value of this shape can be equal to an operand.
    fn check_operand(&self, operand: &Operand, shape: &Shape) -> Result {
        let (name, other) = match operand {
            Operand::Constant(constant) => return check_constant(constant, shape),
            Operand::Field(name) => (name, self.field(name)?),
            Operand::Length(name) => {
                (name, self.field(name)?.map(|sample| [values::length(sample).unwrap_or_else(|| sample.clone())]))
            }
        };
        let are_comparable = |a: &Data, b: &Data| match (Kind::of(a), Kind::of(b)) {
            (Kind::Integer | Kind::Float, Kind::Integer | Kind::Float) => true,
            (Kind::Bytes, _) | (_, Kind::Bytes) | (Kind::Text, Kind::Node) | (Kind::Node, Kind::Text) => true,
            (a, b) => a == b && a != Kind::Nothing,
        };
        if shape.may(|sample| other.may(|found| are_comparable(sample, found))) {
            return Ok(());
        }
        Err(Diagnostic::error(format!("expected {}, found {}", shape.describe(), other.describe()))
            .label(format!("`{}` has another type", name.field))
            .help("choose a field of the same type with `field`"))
    }

    fn check_target(&self, target: &Target) -> Result {
        match target {
            Target::Field(name) => {
                let shape = self.field(name)?;
                let has_nodes =
                    |sample: &Data| values::elements(sample).is_some_and(|all| all.iter().any(|it| names_a_node(it)));
                if shape.may(|sample| names_a_node(sample) || has_nodes(sample)) {
                    return Ok(());
                }
                Err(Diagnostic::error(format!("`{}` names no node", name.field))
                    .label(format!("it is {}", shape.describe()))
                    .help("use a field whose type is `NodeId`, a list of those, or a string with the name of a node"))
            }
            Target::Keyed(name, key) => {
                let Some(selector) = self.description.keyed_selectors.iter().find(|known| known.name == name) else {
                    return Ok(());
                };
                let (is_key, found) = match key {
                    Key::Word(word) => ((selector.accepts)(&Data::Verbatim(word.clone())), format!("`{word}`")),
                    Key::Field(field) => {
                        let shape = self.field(field)?;
                        (shape.may(selector.accepts), format!("`{}`, which is {}", field.field, shape.describe()))
                    }
                };
                let problem = || Diagnostic::error(format!("the selector `{name}` does not take {found}"));
                if is_key { Ok(()) } else { Err(problem().label("its argument has another type")) }
            }
            _ => Ok(()),
        }
    }
}

fn field_of_event(event: &EventInfo, name: &str) -> Result<Shape> {
    if event.fields.iter().any(|known| known == name) {
        return Ok(event.samples_of(name).into());
    }
    Err(Diagnostic::error(format!("the event `{}` has no field `{name}`", event.name))
        .label("not a field of this event")
        .help(suggest(name, "its fields", event.fields.iter().map(|known| &**known))))
}

fn member(shape: &Shape, name: &str) -> Result<Shape> {
    let member = shape.member(name);
    if !member.is_impossible() {
        return Ok(member);
    }
    let known = Vec::from_iter(shape.fields().chain(shape.variants()));
    let help = match known[..] {
        [] => suggest(name, "conditions", OPERATORS.map(|(operator, _)| operator)),
        _ => suggest(name, "its fields", known),
    };
    let problem = Diagnostic::error(format!("`{name}` is neither a condition nor a part of {}", shape.describe()));
    Err(problem.label("the field never has this value").help(help))
}

/// Checks that a value of this shape can be equal to a constant.
fn check_constant(constant: &Data, shape: &Shape) -> Result {
    let fits = |sample: &Data| match (Kind::of(sample), constant) {
        (Kind::Boolean, Data::Bool(_)) | (Kind::Float, Data::Float(_)) | (Kind::Bytes, _) => true,
        (Kind::Integer | Kind::Float | Kind::Node, Data::Unsigned(_) | Data::Negative(_)) => true,
        (Kind::Text | Kind::Node, Data::Str(_)) => true,
        (Kind::Duration, _) => nanoseconds(constant).is_some(),
        (Kind::Variant | Kind::Nothing, Data::Str(_)) => values::are_equal(sample, constant),
        _ => false,
    };
    if shape.may(fits) {
        return if matches!(constant, Data::Negative(_)) { check_sign(shape) } else { Ok(()) };
    }
    let help = match constant {
        Data::Str(text) if shape.has(Kind::Variant) => suggest(text, "its variants", shape.variants()),
        _ if shape.has(Kind::List) => "write a list, or a condition with `len` or `contains`".to_owned(),
        _ => "give it a value of that type, or refer to an earlier match with { same_as = \"FAULT\" }".to_owned(),
    };
    let problem = Diagnostic::error(format!("expected {}, found {constant}", shape.describe()));
    Err(problem.label("the field never has this value").help(help))
}

/// Checks that a number of this shape can be negative.
fn check_sign(shape: &Shape) -> Result {
    if shape.may(|sample| matches!(sample, Data::Negative(_) | Data::Float(_) | Data::Bytes { .. })) {
        return Ok(());
    }
    Err(Diagnostic::error("the field is never negative").label("its type has no sign"))
}

fn names_a_node(sample: &Data) -> bool {
    matches!(Kind::of(sample), Kind::Node | Kind::Text)
}
