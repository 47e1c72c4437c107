//! A `[[fault]]` entry of a plan. The comments of its fields become the JSON schema, and the index of keys in the book.

use std::fmt;
use std::ops::Range;

use schemars::JsonSchema;
use seedbed_core::base::Time;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use toml::Spanned;

use super::action::{Action, What};
use super::after::After;
use super::target::{Target, Targets};
use super::when::{Edge, Trigger, Until, When};

/// `[[fault]]`: a fault and its trigger.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FaultRule {
    /// The name of the rule, which other rules and reports use, and from which its random draws are derived. The
    /// default is its position in the file, such as `fault-1`. Disabled rules are counted too.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    pub name: Option<Spanned<String>>,
    /// Fires this long after the start of the main phase: once, or with `every` for the first time.
    #[serde(default)]
    #[schemars(with = "Option<Time>")]
    pub at: Option<Spanned<Time>>,
    /// Fires periodically, at a fixed or drawn interval, until the end of the main phase.
    #[serde(default)]
    #[schemars(with = "Option<Every>")]
    pub every: Option<Spanned<Every>>,
    /// Fires at an event, an operation, a message, a system call or a function. Together with `at`, `every` or `after`,
    /// it fires at the first match after the time that these give.
    #[serde(default)]
    #[schemars(with = "Option<When>")]
    pub when: Option<Spanned<When>>,
    /// Fires when the named fault is undone or, if that fault has neither `for` nor `until`, as soon as it has fired.
    /// With `{ start_of = NAME }`, it fires when that fault starts.
    #[serde(default)]
    #[schemars(with = "Option<After>")]
    pub after: Option<Spanned<After>>,
    /// Restricts the rule to the times when the named fault is active.
    #[serde(default, rename = "while")]
    #[schemars(with = "Option<String>")]
    pub during: Option<Spanned<String>>,
    /// The delay between the trigger and the fault.
    #[serde(default)]
    pub delay: Time,
    /// The duration of the fault. By default, it lasts until the end of the main phase. With `"forever"` it outlasts
    /// the heal, and the other nodes must make progress without those that it affects.
    #[serde(default, rename = "for")]
    pub lasts: Option<Every>,
    /// Ends the fault at the next match of a trigger, or at the end of the named fault. `for` is then its longest
    /// duration.
    #[serde(default)]
    #[schemars(with = "Option<Until>")]
    pub until: Option<Spanned<Until>>,
    /// The maximum number of times that the rule fires. The default is 1, or unlimited with `every`.
    #[serde(default)]
    pub times: Option<u64>,
    /// The fault or nemesis to inject. With `one_of`, an alternative is drawn each time the rule fires. With
    /// `"nothing"`, the rule only marks a moment for other rules.
    #[serde(rename = "do")]
    #[schemars(with = "Action")]
    pub what: Spanned<Action>,
    /// Whether a sweep may pass although the fault has never taken effect.
    #[serde(default)]
    pub optional: bool,
}

impl FaultRule {
    /// Returns the trigger in `when` or in `until`, if the rule has one there.
    pub(crate) fn trigger(&self, edge: Edge) -> Option<Trigger<'_>> {
        match edge {
            Edge::When => {
                let when = self.when.as_ref()?;
                Some(Trigger { edge, when: when.get_ref(), span: when.span() })
            }
            Edge::Until => {
                let until = self.until.as_ref()?;
                let Until::Match(when) = until.get_ref() else { return None };
                Some(Trigger { edge, when, span: until.span() })
            }
        }
    }

    /// Returns all triggers. `until` comes first, so that the match which starts a fault does not also end it.
    pub(crate) fn triggers(&self) -> impl Iterator<Item = Trigger<'_>> {
        [Edge::Until, Edge::When].into_iter().filter_map(|edge| self.trigger(edge))
    }

    /// Returns the targets of the rule's faults and triggers, each with the span of the key that has it.
    pub(crate) fn targets(&self) -> Vec<(&Targets, Range<usize>)> {
        let of_faults = self.what.get_ref().all().into_iter().flat_map(What::targets);
        let mut all = Vec::from_iter(of_faults.map(|targets| (targets, self.what.span())));
        for Trigger { when, span, .. } in self.triggers() {
            all.extend(when.targets().map(|targets| (targets, span.clone())));
        }
        all
    }

    /// Whether a condition or a target of the rule needs a field of an event or a message.
    pub(crate) fn reads_fields(&self) -> bool {
        let has_conditions = |when: &When| when.has_fields() && !when.fields.is_empty();
        self.triggers().any(|trigger| has_conditions(trigger.when))
            || self.targets().iter().any(|(targets, _)| targets.fields().next().is_some())
    }

    /// Whether those fields may belong to a message, as opposed to an event.
    pub(crate) fn reads_fields_of_messages(&self) -> bool {
        let has_message = self.triggers().any(|trigger| trigger.when.message().is_some());
        let is_referring = || {
            self.triggers().any(|trigger| trigger.when.references().next().is_some())
                || self.targets().iter().any(|(targets, _)| targets.fields().any(|field| field.rule.is_some()))
        };
        self.reads_fields() && (has_message || is_referring())
    }

    /// The names of the other rules that must have fired before this one can.
    pub(crate) fn prerequisites(&self) -> Vec<&str> {
        let mut names = Vec::from_iter(self.after.as_ref().map(|after| after.get_ref().rule()));
        names.extend(self.during.as_ref().map(|during| during.get_ref().as_str()));
        let when = self.when.as_ref().map(Spanned::get_ref);
        names.extend(when.into_iter().flat_map(When::references).map(|(_, rule)| rule));
        let of_faults = self.what.get_ref().all().into_iter().flat_map(What::targets);
        let targets = of_faults.chain(when.into_iter().flat_map(When::targets));
        names.extend(targets.flat_map(|targets| &targets.0).flat_map(Target::rules));
        names
    }
}

/// A duration that is either fixed (`"2s"`) or drawn at each use (`{ draw = ["1s", "4s"] }`).
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Every {
    /// A fixed duration.
    Fixed(Time),
    /// A duration that is drawn uniformly from a range.
    Drawn {
        /// The bounds of the range, both inclusive.
        draw: (Time, Time),
    },
    /// `"forever"`, which only `for` can be.
    Forever,
}

/// [`Every::Forever`] as a number of nanoseconds.
pub const FOREVER_NS: u64 = u64::MAX;

impl fmt::Display for Every {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Every::Fixed(time) => fmt::Display::fmt(time, f),
            Every::Drawn { draw: (low, high) } => write!(f, "{low} to {high}"),
            Every::Forever => f.write_str(FOREVER),
        }
    }
}

const FOREVER: &str = "forever";

impl Every {
    /// Returns the duration of a fault that lasts this many nanoseconds, or [`FOREVER_NS`].
    pub fn from_nanos(ns: u64) -> Every {
        if ns == FOREVER_NS { Every::Forever } else { Every::Fixed(Time::from_nanos(ns)) }
    }

    /// The minimum and the maximum.
    pub(super) fn ends(&self) -> (Time, Time) {
        match *self {
            Every::Fixed(time) => (time, time),
            Every::Drawn { draw } => draw,
            Every::Forever => (Time::from_nanos(FOREVER_NS), Time::from_nanos(FOREVER_NS)),
        }
    }
}

impl<'de> Deserialize<'de> for Every {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        /// The table of a drawn time, with serde's own errors for keys and types.
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Drawn {
            draw: (Time, Time),
        }

        struct EveryVisitor;
        impl<'de> Visitor<'de> for EveryVisitor {
            type Value = Every;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a duration such as \"2s\" or { draw = [\"1s\", \"4s\"] }")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Every, E> {
                if text == FOREVER {
                    return Ok(Every::Forever);
                }
                Time::deserialize(serde::de::value::StrDeserializer::new(text)).map(Every::Fixed)
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Every, A::Error> {
                let Drawn { draw } = Drawn::deserialize(serde::de::value::MapAccessDeserializer::new(map))?;
                Ok(Every::Drawn { draw })
            }
        }

        deserializer.deserialize_any(EveryVisitor)
    }
}
