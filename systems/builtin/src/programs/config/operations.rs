//! The table `operations`: the requests for each operation of a model.

use std::collections::BTreeMap;

use check::jepsen::Model;
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use super::connect::Connect;
use super::request::{Place, Request, Requests};
use crate::programs::base::template::{Scope, Values};

const TABLE: &str = "roles.client.operations";

/// An operation of a model, or a step of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    Read,
    Write,
    Cas,
    Delete,
    Get,
    Put,
    Append,
    Add,
    Enqueue,
    Dequeue,
    Acquire,
    Release,
    Begin,
    Commit,
    Rollback,
    Watch,
}

/// The operations of a model.
pub(crate) struct ModelOperations {
    pub model: Model,
    /// The operation that returns the state, or for a lock the one that ends a write.
    pub read: Kind,
    /// A scenario needs at least one of these.
    pub writes: &'static [Kind],
    others: &'static [Kind],
}

const MODELS: [ModelOperations; 7] = {
    use Kind::*;
    [
        ModelOperations { model: Model::Kv, read: Get, writes: &[Put, Append], others: &[Delete, Watch] },
        ModelOperations { model: Model::Register, read: Read, writes: &[Write], others: &[Cas, Delete, Watch] },
        ModelOperations { model: Model::Set, read: Read, writes: &[Add], others: &[Watch] },
        ModelOperations { model: Model::Counter, read: Read, writes: &[Add], others: &[] },
        ModelOperations { model: Model::Queue, read: Dequeue, writes: &[Enqueue], others: &[] },
        ModelOperations { model: Model::Lock, read: Release, writes: &[Acquire], others: &[] },
        ModelOperations { model: Model::ListAppend, read: Read, writes: &[Append], others: &[Begin, Commit, Rollback] },
    ]
};

impl Kind {
    /// Its key in the scenario, and its function in the history.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Read => "read",
            Kind::Write => "write",
            Kind::Cas => "cas",
            Kind::Delete => "delete",
            Kind::Get => "get",
            Kind::Put => "put",
            Kind::Append => "append",
            Kind::Add => "add",
            Kind::Enqueue => "enqueue",
            Kind::Dequeue => "dequeue",
            Kind::Acquire => "acquire",
            Kind::Release => "release",
            Kind::Begin => "begin",
            Kind::Commit => "commit",
            Kind::Rollback => "rollback",
            Kind::Watch => "watch",
        }
    }

    pub(crate) fn key(self) -> String {
        format!("{TABLE}.{}", self.name())
    }

    fn place(self) -> Place {
        match self {
            Kind::Read | Kind::Get | Kind::Dequeue => Place::Read,
            Kind::Watch => Place::Watch,
            _ => Place::Write,
        }
    }

    /// The placeholders of its arguments.
    fn arguments(self) -> &'static [&'static str] {
        match self {
            Kind::Begin | Kind::Commit | Kind::Rollback => &[],
            Kind::Read | Kind::Get | Kind::Dequeue | Kind::Delete => &["key"],
            Kind::Watch => &["key", "from"],
            Kind::Cas => &["key", "value", "old"],
            _ => &["key", "value"],
        }
    }
}

impl ModelOperations {
    pub(crate) fn of(model: Option<Model>) -> Option<&'static ModelOperations> {
        MODELS.iter().find(|known| Some(known.model) == model)
    }

    /// Whether the groups `version` and `revision` have their meaning in its operations.
    pub(crate) fn has_numbers(&self) -> bool {
        matches!(self.model, Model::Kv | Model::Register | Model::Set)
    }

    fn kinds(&self) -> impl Iterator<Item = Kind> {
        [self.read].into_iter().chain(self.writes.iter().chain(self.others).copied())
    }

    fn describe(&self) -> String {
        format!("{} has {}", self.model.names()[0], self.kinds().map(Kind::name).collect::<Vec<_>>().join(", "))
    }
}

/// What a number in a reply orders. The name of a group in the pattern selects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scale {
    /// The values of one key.
    Version,
    /// The changes of the whole store.
    Revision,
}

impl Scale {
    pub(crate) const ALL: [Scale; 2] = [Scale::Version, Scale::Revision];

    /// The name of its group.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Scale::Version => "version",
            Scale::Revision => "revision",
        }
    }

    /// The key within which the numbers are ordered, or `None` for all keys.
    pub(crate) fn scope(self, key: &str) -> Option<String> {
        (self == Scale::Version).then(|| key.to_owned())
    }
}

/// The scale by which the notifications of these requests are ordered.
pub(crate) fn scale_of(requests: &Requests) -> Option<Scale> {
    let each = requests.iter().last()?.each.as_ref()?;
    Scale::ALL.into_iter().rfind(|scale| each.has_group(scale.name()))
}

/// The requests that the built-in client sends for each operation.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct Operations(BTreeMap<Kind, Requests>);

impl Operations {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Requests> {
        self.0.values()
    }

    pub(crate) fn get(&self, kind: Kind) -> Option<&Requests> {
        self.0.get(&kind)
    }

    pub(crate) fn has(&self, kind: Kind) -> bool {
        self.0.contains_key(&kind)
    }

    /// Whether there is an object for each key, and not just one.
    pub(crate) fn has_keys(&self) -> bool {
        self.all().any(|requests| requests.uses("key"))
    }

    /// Checks the table against a model. The scope has the placeholders of a connection.
    pub(crate) fn validate(&self, model: Option<Model>, connect: &Connect, scope: Scope<'_>) -> Result<(), Diagnostic> {
        let of_model = self.of_model(model)?;
        // These two pass their groups on to the operations that follow them.
        let opening = [Kind::Acquire, Kind::Begin].into_iter().filter(|kind| self.has(*kind));
        let mut inherited = scope.values.clone();
        for kind in opening.clone().chain(self.0.keys().copied().filter(|kind| !opening.clone().any(|it| it == *kind)))
        {
            let arguments = kind.arguments().iter().chain(&["id"]).map(|word| ((*word).to_owned(), "1".to_owned()));
            let values: Values = inherited.clone().into_iter().chain(arguments).collect();
            let place = kind.place();
            let after = self.0[&kind].validate(&kind.key(), place, connect, Scope { values: &values, ..scope })?;
            self.check_effect(kind, of_model.model, &after).map_err(|error| error.key(kind.key()))?;
            if matches!(kind, Kind::Acquire | Kind::Begin) {
                inherited = after;
            }
        }
        Ok(())
    }

    /// The operations of the model, if the table has enough of its operations and no others.
    fn of_model(&self, model: Option<Model>) -> Result<&'static ModelOperations, Diagnostic> {
        let help = MODELS.iter().map(ModelOperations::describe).collect::<Vec<_>>().join("\n");
        let help = format!("`history.model` determines the operations, and defaults to \"kv\":\n{help}");
        let Some(of_model) = ModelOperations::of(model) else {
            let error = Diagnostic::error("the built-in client does not support this model");
            return Err(error.key("roles.client.history.model").help(help));
        };
        let name = of_model.model.names()[0];
        if let Some(kind) = self.0.keys().find(|kind| of_model.kinds().all(|known| known != **kind)) {
            let title = format!("the model {name} has no operation `{}`", kind.name());
            return Err(Diagnostic::error(title).key(kind.key()).help(help));
        }
        let needs = [
            (!self.has(of_model.read), of_model.read),
            (!of_model.writes.iter().any(|kind| self.has(*kind)), of_model.writes[0]),
            (self.has(Kind::Begin) && !self.has(Kind::Commit), Kind::Commit),
            ((self.has(Kind::Commit) || self.has(Kind::Rollback)) && !self.has(Kind::Begin), Kind::Begin),
        ];
        match needs.into_iter().find(|(is_missing, _)| *is_missing) {
            Some((_, kind)) => {
                let title = format!("expected the operation `{}`, found none", kind.name());
                Err(Diagnostic::error(title).key(TABLE).help(of_model.describe()))
            }
            None => Ok(of_model),
        }
    }

    /// Rejects an operation that cannot do what the history will claim. `after` has the groups of its replies.
    fn check_effect(&self, kind: Kind, model: Model, after: &Values) -> Result<(), Diagnostic> {
        let requests = &self.0[&kind];
        if kind == Kind::Watch {
            return check_watch(requests);
        }
        let is_needed = |word: &&&str| match **word {
            // A release may name its lock by a group of the acquire.
            "key" => self.has_keys() && kind != Kind::Release,
            // A counter may be raised by one, and a lock need not know its owner.
            _ => !matches!(model, Model::Counter | Model::Lock),
        };
        let (title, help) = match kind.arguments().iter().filter(is_needed).find(|word| !requests.uses(word)) {
            Some(word) => (
                format!("expected `{{{word}}}` in this operation, found none"),
                "without it, the request would not match the operation that is recorded in the history",
            ),
            None if requests.iter().last().is_none_or(|last| last.send.is_some() && last.ok.is_none()) => (
                "expected a last request with `ok`, found none".to_owned(),
                "`ok` is a regular expression that must match a successful reply up to its end",
            ),
            None if model == Model::Counter && kind == Kind::Read && !after.contains_key("value") => (
                "expected a group `value` in `ok`, found none".to_owned(),
                r"the count is read from a group such as `(?<value>\d+)`",
            ),
            None => return Ok(()),
        };
        Err(Diagnostic::error(title).help(help))
    }
}

fn check_watch(requests: &Requests) -> Result<(), Diagnostic> {
    let (title, help) = match (requests.iter().last(), scale_of(requests)) {
        (Some(Request { ok: Some(_), each: Some(_), .. }), scale) => match scale {
            None if requests.uses("from") => (
                "expected a group `revision` or `version` in `each`, found none",
                "`{from}` is the number of the first change that is to be delivered",
            ),
            Some(Scale::Version) if requests.uses("from") && !requests.uses("key") => (
                "expected `{key}` in this operation, found none",
                "a version belongs to one key; name the group `revision` if it orders the changes of all keys",
            ),
            _ => return Ok(()),
        },
        _ => (
            "expected a last request with `ok` and `each`, found none",
            "`ok` matches the confirmation of the subscription, and `each` matches one notification up to its end",
        ),
    };
    Err(Diagnostic::error(title).help(help))
}

/// Whether the history of the built-in client can have operations of this kind. `model` is the name of its model.
pub(crate) fn is_recorded(kind: &str, model: &str, has: impl Fn(&str) -> bool) -> bool {
    match Model::named(model) {
        Some(Model::ListAppend) => kind == "txn",
        // A deletion is recorded as the write of no value.
        Some(Model::Kv) if kind == "put" => has("put") || has("delete"),
        Some(Model::Queue) if kind == "drain" => true,
        _ => kind != "delete" && has(kind),
    }
}
