//! The key `operations` of the role `client`, which has one of two forms:
//!
//! ```toml
//! # A table of requests, which the built-in client sends.
//! operations = { get = "store get {key}", put = "store put {key} {value}" }
//! # A list of *calls*, which a client program performs.
//! operations = ["get", "put"]
//! ```
//!
//! The model of the history determines which operations are allowed, and which are required.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use check::jepsen::Model;
use check::meaning::Meaning;
use check::recording::Function;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use seedbed::scenario::Diagnostic;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::connect::Connect;
use super::request::{Place, Requests, SAMPLE_VALUE};
use crate::servers::base::template::{Scope, Values};

/// The full key of the operations in `[system]`, for errors.
const TABLE: &str = "roles.client.operations";

/// The custom operation with which the workload `restart` changes the data.
pub(crate) const COMMAND: &str = "command";

/// An operation of a model.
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
    Ack,
    Acquire,
    Release,
    Txn,
    Watch,
}

/// The operations of a model.
pub(crate) struct ModelOperations {
    pub model: Model,
    /// The operation that returns the state, or `release` for a lock.
    pub read: Kind,
    /// The operations that change the state. A scenario needs at least one of them.
    pub writes: &'static [Kind],
    /// The operations that a scenario may leave out.
    others: &'static [Kind],
}

/// The models that the built-in client supports.
const MODELS: [ModelOperations; 7] = {
    use Kind::*;
    [
        ModelOperations { model: Model::Kv, read: Get, writes: &[Put, Append], others: &[Delete, Watch] },
        ModelOperations { model: Model::Register, read: Read, writes: &[Write], others: &[Cas, Delete, Watch] },
        ModelOperations { model: Model::Set, read: Read, writes: &[Add], others: &[Watch] },
        ModelOperations { model: Model::Counter, read: Read, writes: &[Add], others: &[] },
        ModelOperations { model: Model::Queue, read: Dequeue, writes: &[Enqueue], others: &[Ack] },
        ModelOperations { model: Model::Lock, read: Release, writes: &[Acquire], others: &[] },
        ModelOperations { model: Model::ListAppend, read: Txn, writes: &[Txn], others: &[] },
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
    fn key(self) -> String {
        format!("{TABLE}.{self}")
    }

    /// The name of this operation in the recording, or `None` if it is not an operation on a single key.
    pub(crate) fn function(self) -> Option<Function> {
        Some(match self {
            Kind::Read | Kind::Get => Function::Read,
            Kind::Write | Kind::Put => Function::Write,
            Kind::Cas => Function::Cas,
            Kind::Delete => Function::Delete,
            Kind::Append => Function::Append,
            Kind::Add => Function::Add,
            Kind::Enqueue => Function::Enqueue,
            Kind::Dequeue => Function::Dequeue,
            Kind::Ack => Function::Ack,
            Kind::Acquire => Function::Acquire,
            Kind::Release => Function::Release,
            Kind::Txn | Kind::Watch => return None,
        })
    }

    fn place(self) -> Place {
        match self {
            Kind::Read | Kind::Get | Kind::Dequeue => Place::Read,
            _ => Place::Write,
        }
    }

    /// The placeholders of its arguments.
    fn arguments(self) -> &'static [&'static str] {
        match self {
            Kind::Read | Kind::Get | Kind::Dequeue | Kind::Delete => &["key"],
            Kind::Cas => &["key", "value", "old"],
            _ => &["key", "value"],
        }
    }
}

impl ModelOperations {
    /// The operations of a model, or `None` if the built-in client does not support it.
    pub(crate) fn for_model(model: Option<Model>) -> Option<&'static ModelOperations> {
        MODELS.iter().find(|known| Some(known.model) == model)
    }

    /// The operation that is recorded as `function`. If there is none, the result is the field `read`: for example, a
    /// queue is read with `dequeue`, and `list-append` does everything with `txn`.
    pub(crate) fn kind_of(&self, function: Function) -> Kind {
        self.kinds().find(|kind| kind.function() == Some(function)).unwrap_or(self.read)
    }

    /// All operations of the model, without duplicates, beginning with its read.
    fn kinds(&self) -> impl Iterator<Item = Kind> {
        let rest = self.writes.iter().chain(self.others).copied().filter(|kind| *kind != self.read);
        [self.read].into_iter().chain(rest)
    }

    /// Whether the model has an operation.
    pub(crate) fn has(&self, kind: Kind) -> bool {
        self.kinds().any(|known| known == kind)
    }

    fn describe(&self) -> String {
        let kinds: Vec<String> = self.kinds().map(|kind| kind.to_string()).collect();
        format!("{} has {}", self.model.names()[0], kinds.join(", "))
    }
}

/// The operations of the built-in client.
#[derive(Clone, Default)]
pub(crate) struct Operations {
    /// The requests for each operation. They are empty if the operations are calls.
    requests: BTreeMap<Kind, Requests>,
    /// Whether the scenario has a list of calls instead of a table of requests.
    are_calls: bool,
}

impl Operations {
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Returns a copy without the calls that the model lacks. A table of requests is copied whole.
    pub(crate) fn restricted_to(&self, model: Option<Model>) -> Operations {
        let mut restricted = self.clone();
        if self.are_calls
            && let Some(allowed) = ModelOperations::for_model(model)
        {
            restricted.requests.retain(|kind, _| allowed.has(*kind));
        }
        restricted
    }

    /// Whether a client program performs the operations.
    pub(crate) fn are_calls(&self) -> bool {
        self.are_calls
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Requests> {
        self.requests.values()
    }

    /// The requests of an operation, unless a client program performs it.
    pub(crate) fn get(&self, kind: Kind) -> Option<&Requests> {
        self.requests.get(&kind).filter(|_| !self.are_calls)
    }

    pub(crate) fn has(&self, kind: Kind) -> bool {
        self.requests.contains_key(&kind)
    }

    /// The full key of an operation in `[system]`, for errors.
    pub(crate) fn key(&self, kind: Kind) -> String {
        if self.are_calls { TABLE.to_owned() } else { kind.key() }
    }

    /// Whether there is an object for each key, and not just one.
    pub(crate) fn has_keys(&self) -> bool {
        self.are_calls || self.all().any(|requests| requests.uses("key"))
    }

    /// Whether an operation passes its value on to the servers.
    pub(crate) fn takes_value(&self, kind: Kind) -> bool {
        self.get(kind).is_none_or(|requests| requests.uses("value"))
    }

    /// Checks the table against a model. The scope has the placeholders of a connection.
    pub(crate) fn validate(&self, model: Option<Model>, connect: &Connect, scope: Scope<'_>) -> Result<(), Diagnostic> {
        let allowed = self.check_against_model(model)?;
        if self.are_calls {
            return Ok(());
        }

        // `release` can use the groups in the reply to `acquire`, and `ack` those in the reply to `dequeue`. In the
        // order of `Kind`, each comes after the operation from which it inherits.
        let mut inherited = scope.values.clone();
        for (&kind, requests) in &self.requests {
            let mut values = inherited.clone();
            for argument in kind.arguments().iter().chain(&["id"]) {
                values.insert((*argument).to_owned(), SAMPLE_VALUE.to_owned());
            }
            let scope = Scope { values: &values, ..scope };
            let after = requests.validate(&kind.key(), kind.place(), connect, scope)?;
            self.check_effect(kind, allowed.model, &after).map_err(|error| error.key(kind.key()))?;
            if matches!(kind, Kind::Acquire | Kind::Dequeue) {
                inherited = after;
            }
        }
        Ok(())
    }

    /// Returns the operations of the model, after checking that the table has the required ones, and none that the
    /// model lacks.
    fn check_against_model(&self, model: Option<Model>) -> Result<&'static ModelOperations, Diagnostic> {
        let models = MODELS.iter().map(ModelOperations::describe).collect::<Vec<_>>().join("\n");
        let help = format!("`history.model` determines the operations, and defaults to \"kv\":\n{models}");
        let Some(allowed) = ModelOperations::for_model(model) else {
            let error = Diagnostic::error("the built-in client does not support this model");
            return Err(error.key("roles.client.history.model").help(help));
        };

        if !self.are_calls && (self.has(Kind::Watch) || allowed.model == Model::ListAppend) {
            let help = "see \"Client programs\" in the Seedbed book";
            let error = Diagnostic::error("watches and transactions need a client program, found templates");
            return Err(error.key(TABLE).help(help));
        }
        if let Some(kind) = self.requests.keys().find(|kind| !allowed.has(**kind)) {
            let name = allowed.model.names()[0];
            let title = format!("the model {name} has no operation `{kind}`");
            return Err(Diagnostic::error(title).key(self.key(*kind)).help(help));
        }

        let missing = |kind: Kind| {
            let title = format!("expected the operation `{kind}`, found none");
            Diagnostic::error(title).key(TABLE).help(allowed.describe())
        };
        if !self.has(allowed.read) {
            return Err(missing(allowed.read));
        }
        if !allowed.writes.iter().any(|kind| self.has(*kind)) {
            return Err(missing(allowed.writes[0]));
        }
        Ok(allowed)
    }

    /// Whether the requests of an operation must use the placeholder of one of its arguments.
    fn needs_argument(&self, kind: Kind, model: Model, argument: &str) -> bool {
        match (kind, argument) {
            // The connection, or a group in the reply to the dequeue, may identify the message.
            (Kind::Ack, _) => false,
            // A group in the reply to the acquire may identify the lock.
            (Kind::Release, "key") => false,
            (_, "key") => self.has_keys(),
            // A counter may always be raised by one, and a lock need not know its owner.
            _ => !matches!(model, Model::Counter | Model::Lock),
        }
    }

    /// Rejects an operation whose requests cannot do what the history will record for it. `after` has the placeholders
    /// after its last request, which include the groups of its replies.
    fn check_effect(&self, kind: Kind, model: Model, after: &Values) -> Result<(), Diagnostic> {
        let requests = &self.requests[&kind];
        for &argument in kind.arguments() {
            if self.needs_argument(kind, model, argument) && !requests.uses(argument) {
                let title = format!("expected `{{{argument}}}` in this operation, found none");
                let help = "without it, the request would not match the operation that is recorded in the history";
                return Err(Diagnostic::error(title).help(help));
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

impl Serialize for Operations {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.are_calls { serializer.collect_seq(self.requests.keys()) } else { self.requests.serialize(serializer) }
    }
}

// An untagged enum would lose the place of an error within a request.
impl<'de> Deserialize<'de> for Operations {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Operations, D::Error> {
        deserializer.deserialize_any(OperationsVisitor)
    }
}

struct OperationsVisitor;

impl<'de> Visitor<'de> for OperationsVisitor {
    type Value = Operations;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table with the requests of each operation, or a list of the operations of a client program")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Operations, A::Error> {
        Ok(Operations { requests: Deserialize::deserialize(MapAccessDeserializer::new(map))?, are_calls: false })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Operations, A::Error> {
        let kinds = Vec::<Kind>::deserialize(SeqAccessDeserializer::new(items))?;
        Ok(Operations {
            requests: kinds.into_iter().map(|kind| (kind, Requests::default())).collect(),
            are_calls: true,
        })
    }
}

impl JsonSchema for Operations {
    fn schema_name() -> Cow<'static, str> {
        "Operations".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let table = generator.subschema_for::<BTreeMap<Kind, Requests>>();
        let list = generator.subschema_for::<Vec<Kind>>();
        let description = "A table with the requests for each operation, or a list of the names of operations.";
        json_schema!({ "description": description, "anyOf": [table, list] })
    }
}

/// Whether the history of the built-in client can have operations of this kind. `model` is the name of its model, and
/// `has` tells whether the table `operations` has a key.
pub(crate) fn is_recorded(kind: &str, model: &str, has: impl Fn(&str) -> bool) -> bool {
    match (Model::named(model), Meaning::named(kind)) {
        (Some(Model::ListAppend), meaning) => meaning == Some(Meaning::Transaction),
        // A deletion is recorded as the write of no value.
        (Some(Model::Kv), Some(Meaning::Write)) => has(kind) || (kind == Kind::Put.to_string() && has("delete")),
        // The last requests of `dequeue` may be an acknowledgement.
        (Some(Model::Queue), Some(Meaning::Drain | Meaning::Ack)) => true,
        (_, Some(Meaning::Delete | Meaning::Transaction)) => false,
        _ => has(kind),
    }
}
