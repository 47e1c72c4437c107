//! The keys of a request.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use seedbed::Time;
use seedbed::scenario::Diagnostic;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::pattern::ReplyPattern;
use super::{Command, Connect};
use crate::programs::template::{self, Scope, Template, Values};

/// A request with the patterns for its reply. It has one of `run`, `send` and `http`.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(in crate::programs) struct Request {
    /// A shell line, or an executable with its arguments. Its output is the reply.
    pub run: Option<Command>,
    /// The text to write to the connection. Each character up to U+00FF is one byte.
    pub send: Option<Template>,
    /// The method and the path or URL of an HTTP request, and in further lines its headers.
    pub http: Option<Template>,
    /// The body of `http`. For `send` it is the placeholder {body}, and {length} is its length in bytes.
    pub body: Option<Template>,
    /// The reply of a success. Its named groups are placeholders in later requests. By default, a command must exit
    /// with 0, a response must have a status of 2xx, and `send` waits for no reply.
    pub ok: Option<ReplyPattern>,
    /// The reply that says that there is no value. It ends a read or a dequeue successfully.
    pub empty: Option<ReplyPattern>,
    /// The reply that says that the operation has certainly had no effect.
    pub fail: Option<ReplyPattern>,
    /// How long to wait for the reply.
    pub timeout: Option<Time>,
    /// For a step: the node, or the role on each of whose nodes it runs in turn. `send` and `http` go to that node.
    pub on: Option<String>,
    /// For a step: whether it is repeated until it succeeds.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub retry: bool,
    /// For the first steps of `init`: whether they run only once, and all seeds begin with a copy of their disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cached: bool,
}

/// A request, or a list of them. A string stands for a request with only `run`.
#[derive(Clone, Default)]
pub(in crate::programs) struct Requests {
    all: Vec<Request>,
    is_list: bool,
}

/// Where a request is, which decides what keys it can have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::programs) enum Place {
    Init,
    Step,
    Handshake,
    /// An operation that returns a value.
    Read,
    Write,
}

impl Request {
    /// Whether its text or its body has this placeholder.
    pub(in crate::programs) fn uses(&self, word: &str) -> bool {
        let command = self.run.iter().flat_map(Command::words);
        command.chain(&self.send).chain(&self.http).chain(&self.body).any(|text| text.uses(word))
    }

    /// `values`, with `{body}` and `{length}` if there is a body.
    pub(super) fn with_body(&self, scope: Scope<'_>) -> Result<Values, Diagnostic> {
        let mut values = scope.values.clone();
        if let Some(body) = &self.body {
            let body = body.try_fill(scope, str::to_owned)?;
            values.insert("length".to_owned(), super::stream::encode(&body).len().to_string());
            values.insert("body".to_owned(), body);
        }
        Ok(values)
    }

    /// The first key that would have no effect, and why.
    fn key_in_vain(&self, place: Place) -> Option<(&'static str, &'static str)> {
        let is_step = matches!(place, Place::Init | Place::Step);
        let is_judged = self.ok.is_some() || self.fail.is_some() || self.retry;
        let rules = [
            ("send", self.send.is_some() && self.run.is_some(), "there is either `run` or `send`"),
            ("http", self.http.is_some() && (self.run.is_some() || self.send.is_some()), "it replaces `run` or `send`"),
            ("send", self.send.is_some() && place == Place::Init, "a step of `init` is a command"),
            ("http", self.http.is_some() && place == Place::Init, "a step of `init` is a command"),
            ("body", self.body.is_some() && self.http.is_none() && !self.uses("body"), "use it as `{body}`"),
            ("empty", self.empty.is_some() && place != Place::Read, "only an operation that reads can have it"),
            ("fail", self.fail.is_some() && self.send.is_some() && self.ok.is_none(), "it needs `ok`"),
            ("on", self.on.is_some() && place != Place::Step, "only a step of `setup` or of an action can have it"),
            ("retry", self.retry && !is_step, "only a step can have it"),
            ("cached", self.cached && place != Place::Init, "only a step of `init` can have it"),
            ("cached", self.cached && is_judged, "a cached step can have neither `ok`, `fail` nor `retry`"),
        ];
        rules.into_iter().find(|(_, applies, _)| *applies).map(|(key, _, why)| (key, why))
    }

    /// Checks its keys, and returns the names that its reply adds to the placeholders. The key of an error begins here.
    fn validate(&self, place: Place, connect: &Connect, scope: Scope<'_>) -> Result<Vec<String>, Diagnostic> {
        let at = |key: &'static str| move |mistake: Diagnostic| mistake.key(key);
        if let Some((key, why)) = self.key_in_vain(place) {
            return Err(Diagnostic::error(format!("`{key}` has no effect here")).key(key).help(why));
        } else if self.run.is_none() && self.send.is_none() && self.http.is_none() {
            return Err(Diagnostic::error("expected `run`, `send` or `http`, found none"));
        }
        connect.check_transport(self)?;
        self.on.iter().try_for_each(|on| template::named(scope.nodes, on).map(drop)).map_err(at("on"))?;
        let scope = Scope { values: &self.with_body(scope).map_err(at("body"))?, ..scope };
        self.run.iter().try_for_each(|command| command.validate(scope)).map_err(at("run"))?;
        self.send.iter().try_for_each(|text| text.try_fill(scope, str::to_owned).map(drop)).map_err(at("send"))?;
        if let Some(http) = &self.http {
            let text = http.try_fill(scope, str::to_owned).map_err(at("http"))?;
            super::http::Message::new(&text, None).map_err(|why| Diagnostic::error(why).key("http"))?;
        }
        for (key, pattern) in [("fail", &self.fail), ("empty", &self.empty)] {
            pattern.iter().try_for_each(|pattern| pattern.compile(scope).map(drop)).map_err(at(key))?;
        }
        let ok = self.ok.as_ref().map(|ok| ok.compile(scope)).transpose().map_err(at("ok"))?;
        Ok(ok.iter().flat_map(|regex| regex.capture_names().flatten()).map(str::to_owned).collect())
    }
}

impl Requests {
    pub(in crate::programs) fn iter(&self) -> std::slice::Iter<'_, Request> {
        self.all.iter()
    }

    pub(in crate::programs) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(in crate::programs) fn uses(&self, word: &str) -> bool {
        self.iter().any(|request| request.uses(word))
    }

    /// The key of one of them in the scenario, if `table` is that of the list.
    pub(in crate::programs) fn key(&self, table: &str, index: usize) -> String {
        if self.is_list { format!("{table}.{index}") } else { table.to_owned() }
    }

    /// Checks the requests at the key `table`. Returns the scope's values and the names that the replies add to them.
    pub(in crate::programs) fn validate(
        &self,
        table: &str,
        place: Place,
        connect: &Connect,
        scope: Scope<'_>,
    ) -> Result<Values, Diagnostic> {
        let mut values = scope.values.clone();
        for (index, request) in self.iter().enumerate() {
            let at = |key: &str| format!("{}.{key}", self.key(table, index)).trim_end_matches('.').to_owned();
            if request.cached && index > 0 && !self.all[index - 1].cached {
                return Err(Diagnostic::error("a cached step follows one that is not cached").key(at("cached")));
            }
            let groups = request.validate(place, connect, Scope { values: &values, ..scope });
            let groups = groups.map_err(|mut mistake| {
                let key = mistake.key.take().unwrap_or_default();
                mistake.key(at(&key))
            })?;
            values.extend(groups.into_iter().map(|name| (name, "1".to_owned())));
        }
        Ok(values)
    }
}

impl Serialize for Requests {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.all[..] {
            [only] if !self.is_list => only.serialize(serializer),
            all => all.serialize(serializer),
        }
    }
}

// An untagged enum would lose the place of an error within a request.
impl<'de> Deserialize<'de> for Requests {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Requests, D::Error> {
        deserializer.deserialize_any(RequestsVisitor)
    }
}

struct RequestsVisitor;

impl<'de> Visitor<'de> for RequestsVisitor {
    type Value = Requests;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a shell line, a table with `run`, `send` or `http`, or a list of those")
    }

    fn visit_str<E: Error>(self, line: &str) -> Result<Requests, E> {
        let request = Request { run: Some(Command::Shell(Template::new(line))), ..Request::default() };
        Ok(Requests { all: vec![request], is_list: false })
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Requests, A::Error> {
        Ok(Requests { all: vec![Request::deserialize(MapAccessDeserializer::new(map))?], is_list: false })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Requests, A::Error> {
        let items = Vec::<Requests>::deserialize(SeqAccessDeserializer::new(items))?;
        if items.iter().any(|item| item.is_list) {
            let help = "an executable with its arguments is written `{ run = [..] }`";
            return Err(Diagnostic::error("expected a request, found a list").help(help).into_serde());
        }
        Ok(Requests { all: items.into_iter().flat_map(|item| item.all).collect(), is_list: true })
    }
}

impl JsonSchema for Requests {
    fn schema_name() -> Cow<'static, str> {
        "Requests".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let one = json_schema!({ "anyOf": [{ "type": "string" }, generator.subschema_for::<Request>()] });
        json_schema!({ "anyOf": [one, { "type": "array", "items": one }] })
    }
}
