//! The table `operations`: the requests for each operation of a model.

use std::collections::BTreeMap;
use std::fmt;

use check::jepsen::Model;
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use super::connect::Connect;
use super::request::{Place, Request, Requests, SAMPLE_VALUE};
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
    /// The operation that returns the state, or `release` for a lock.
    pub read: Kind,
    /// A scenario needs at least one of these.
    pub writes: &'static [Kind],
    /// The operations that a scenario may leave out.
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

/// Writes the name that the operation has in a scenario and in a history.
impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl Kind {
    /// The full key of its requests in `[system]`, for errors.
    pub(crate) fn key(self) -> String {
        format!("{TABLE}.{self}")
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

    /// Whether the groups `version` and `revision` are checked in the replies to its operations.
    pub(crate) fn has_numbers(&self) -> bool {
        matches!(self.model, Model::Kv | Model::Register | Model::Set)
    }

    fn kinds(&self) -> impl Iterator<Item = Kind> {
        [self.read].into_iter().chain(self.writes.iter().chain(self.others).copied())
    }

    fn describe(&self) -> String {
        let kinds: Vec<String> = self.kinds().map(|kind| kind.to_string()).collect();
        format!("{} has {}", self.model.names()[0], kinds.join(", "))
    }
}

/// A kind of sequence number that a server gives to writes. A pattern captures it in the group of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scale {
    /// It orders the values of one key.
    Version,
    /// It orders the changes of the whole store.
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

/// The scale by which the notifications of a `watch` are ordered: the revision if `each` captures one, or else the
/// version.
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

        // `acquire` and `begin` pass their groups on to the operations that follow them, so they are checked first.
        let (opening, following): (Vec<Kind>, Vec<Kind>) =
            self.0.keys().partition(|kind| matches!(kind, Kind::Acquire | Kind::Begin));
        let mut inherited = scope.values.clone();
        for &kind in opening.iter().chain(&following) {
            let mut values = inherited.clone();
            for word in kind.arguments().iter().chain(&["id"]) {
                values.insert((*word).to_owned(), SAMPLE_VALUE.to_owned());
            }
            let scope = Scope { values: &values, ..scope };
            let after = self.0[&kind].validate(&kind.key(), kind.place(), connect, scope)?;
            self.check_effect(kind, of_model.model, &after).map_err(|error| error.key(kind.key()))?;
            if opening.contains(&kind) {
                inherited = after;
            }
        }
        Ok(())
    }

    /// Returns the operations of the model, after checking that the table has the required ones, and none that the
    /// model lacks.
    fn of_model(&self, model: Option<Model>) -> Result<&'static ModelOperations, Diagnostic> {
        let help = MODELS.iter().map(ModelOperations::describe).collect::<Vec<_>>().join("\n");
        let help = format!("`history.model` determines the operations, and defaults to \"kv\":\n{help}");
        let Some(of_model) = ModelOperations::of(model) else {
            let error = Diagnostic::error("the built-in client does not support this model");
            return Err(error.key("roles.client.history.model").help(help));
        };
        let name = of_model.model.names()[0];
        if let Some(kind) = self.0.keys().find(|kind| of_model.kinds().all(|known| known != **kind)) {
            let title = format!("the model {name} has no operation `{kind}`");
            return Err(Diagnostic::error(title).key(kind.key()).help(help));
        }

        let missing = if !self.has(of_model.read) {
            of_model.read
        } else if !of_model.writes.iter().any(|kind| self.has(*kind)) {
            of_model.writes[0]
        } else if self.has(Kind::Begin) && !self.has(Kind::Commit) {
            Kind::Commit
        } else if (self.has(Kind::Commit) || self.has(Kind::Rollback)) && !self.has(Kind::Begin) {
            Kind::Begin
        } else {
            return Ok(of_model);
        };
        let title = format!("expected the operation `{missing}`, found none");
        Err(Diagnostic::error(title).key(TABLE).help(of_model.describe()))
    }

    /// Rejects an operation whose requests cannot do what the history will record for it. `after` has the placeholders
    /// after its last request, which include the groups of its replies.
    fn check_effect(&self, kind: Kind, model: Model, after: &Values) -> Result<(), Diagnostic> {
        let requests = &self.0[&kind];
        if kind == Kind::Watch {
            return check_watch(requests);
        }

        for &word in kind.arguments() {
            let is_needed = match word {
                // A release may name its lock by a group of the acquire.
                "key" => self.has_keys() && kind != Kind::Release,
                // A counter may be raised by one, and a lock need not know its owner.
                _ => !matches!(model, Model::Counter | Model::Lock),
            };
            if is_needed && !requests.uses(word) {
                let help = "without it, the request would not match the operation that is recorded in the history";
                return Err(
                    Diagnostic::error(format!("expected `{{{word}}}` in this operation, found none")).help(help)
                );
            }
        }

        // Without `ok`, `send` does not wait for a reply, and so cannot know whether the operation has succeeded.
        if requests.iter().last().is_none_or(|last| last.send.is_some() && last.ok.is_none()) {
            let help = "`ok` is a regular expression that must match a successful reply up to its end";
            return Err(Diagnostic::error("expected a last request with `ok`, found none").help(help));
        }
        if model == Model::Counter && kind == Kind::Read && !after.contains_key("value") {
            let help = r"the count is read from a group such as `(?<value>\d+)`";
            return Err(Diagnostic::error("expected a group `value` in `ok`, found none").help(help));
        }
        Ok(())
    }
}

fn check_watch(requests: &Requests) -> Result<(), Diagnostic> {
    if !matches!(requests.iter().last(), Some(Request { ok: Some(_), each: Some(_), .. })) {
        let help =
            "`ok` matches the confirmation of the subscription, and `each` matches one notification up to its end";
        return Err(Diagnostic::error("expected a last request with `ok` and `each`, found none").help(help));
    }
    if !requests.uses("from") {
        return Ok(());
    }
    match scale_of(requests) {
        None => {
            let help = "`{from}` is the number of the first change that is to be delivered";
            Err(Diagnostic::error("expected a group `revision` or `version` in `each`, found none").help(help))
        }
        Some(Scale::Version) if !requests.uses("key") => {
            let help = "a version belongs to one key; name the group `revision` if it orders the changes of all keys";
            Err(Diagnostic::error("expected `{key}` in this operation, found none").help(help))
        }
        Some(_) => Ok(()),
    }
}

/// Whether the history of the built-in client can have operations of this kind. `model` is the name of its model, and
/// `has` tells whether the table `operations` has a key.
pub(crate) fn is_recorded(kind: &str, model: &str, has: impl Fn(&str) -> bool) -> bool {
    match Model::named(model) {
        Some(Model::ListAppend) => kind == "txn",
        // A deletion is recorded as the write of no value.
        Some(Model::Kv) if kind == "put" => has("put") || has("delete"),
        Some(Model::Queue) if kind == "drain" => true,
        _ => kind != "delete" && has(kind),
    }
}
