//! The keys of a request, and their validation. Steps, handshakes and operations all consist of requests.
//!
//! A request says what to send, and has patterns that classify the reply:
//!
//! ```toml
//! get = { send = "GET {key}\n", ok = 'VALUE (?<value>.*)\n', empty = 'NOT FOUND\n' }
//! ```
//!
//! A *step* is a request that prepares or administers the servers, as opposed to an operation of a workload.

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use seedbed::Time;
use seedbed::scenario::Diagnostic;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::connect::Connect;
use super::{UnusedKey, no_effect};
use crate::servers::base::template::{self, Scope, Template, Values};
use crate::servers::wire::http::Message;
use crate::servers::wire::pattern::ReplyPattern;
use crate::servers::wire::stream;
use crate::servers::wire::{Command, is_unprintable};

/// What validation fills in for a placeholder whose value is known only during a run.
pub(super) const SAMPLE_VALUE: &str = "1";

/// A request and the patterns that classify its reply. Set exactly one of `run`, `send`, `http` and `call`.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Request {
    /// A command to run: a shell line, or a list of an executable and its arguments. Its output is the reply.
    pub run: Option<Command>,
    /// Text to write to the connection. Each character up to U+00FF is sent as one byte.
    pub send: Option<Template>,
    /// An HTTP request: the method and the path or URL, optionally followed by headers on further lines.
    pub http: Option<Template>,
    /// For a step: the name of a request that the client program performs, as it does an operation.
    pub call: Option<String>,
    /// The body of the `http` request. In `send`, it is available as `{body}`, and its length in bytes as `{length}`.
    pub body: Option<Template>,
    /// A pattern for a successful reply. Its named groups become placeholders in later requests. Without it, a command
    /// must exit with code 0, an HTTP response must have a 2xx status, and `send` does not wait for a reply.
    pub ok: Option<ReplyPattern>,
    /// A pattern for a reply that means that there is no value. It completes a read or a dequeue successfully.
    pub empty: Option<ReplyPattern>,
    /// A pattern for a reply that means that the operation definitely had no effect.
    pub fail: Option<ReplyPattern>,
    /// How long to wait for the reply.
    pub timeout: Option<Time>,
    /// For a step: the node on which a command runs, or to which `send` and `http` are directed. For a role, the step
    /// is performed for each of its nodes in turn.
    pub on: Option<String>,
    /// For a step: whether to repeat it until it succeeds, or the pause between its attempts. That is 100 ms by
    /// default, and one second for a health check.
    #[serde(skip_serializing_if = "Retry::is_off")]
    pub retry: Retry,
    /// For a step of `setup` or of an action: how often it must succeed. Up to 32 of the requests are under way at a
    /// time. Use it to make a log grow.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub repeat: Option<u64>,
    /// For the first steps of `init`: whether to run the step only once, and start every run from a copy of the
    /// resulting disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cached: bool,
}

/// Whether a step is repeated, or after which pause.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected `true`, `false` or a duration such as \"1s\"")]
pub(crate) enum Retry {
    Switch(bool),
    After(Time),
}

impl Default for Retry {
    fn default() -> Retry {
        Retry::Switch(false)
    }
}

impl Retry {
    /// Without any pause, a step that fails at once would keep the time from advancing.
    const MIN_PAUSE: Duration = Duration::from_millis(10);

    pub(crate) fn is_off(&self) -> bool {
        matches!(self, Retry::Switch(false))
    }

    /// The pause between two attempts, or `default` if the scenario states none.
    pub(crate) fn pause_or(self, default: Duration) -> Duration {
        match self {
            Retry::Switch(_) => default,
            Retry::After(pause) => pause.duration().max(Retry::MIN_PAUSE),
        }
    }
}

/// A request, or a list of them. A string stands for a request with only `run`.
#[derive(Clone, Default)]
pub(crate) struct Requests {
    all: Vec<Request>,
    /// Whether the scenario has a list, possibly of one request. The keys in errors then have an index.
    is_list: bool,
}

/// The part of the scenario in which a request stands. It determines which keys the request can have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// A step of `init`.
    Init,
    /// A step of `before_restart`.
    BeforeRestart,
    /// A step of `setup` or of an action.
    Step,
    /// A step of `after_start` or `dump`.
    OnServer,
    HealthCheck,
    Handshake,
    /// An operation that returns a value.
    Read,
    /// Any other operation.
    Write,
}

impl Request {
    /// Whether its text or its body has this placeholder.
    pub(crate) fn uses(&self, word: &str) -> bool {
        self.texts().any(|text| text.uses(word))
    }

    /// Whether it has none of `run`, `send`, `http` and `call`.
    pub(crate) fn does_nothing(&self) -> bool {
        self.run.is_none() && self.send.is_none() && self.http.is_none() && self.call.is_none()
    }

    /// All templates that the request sends or runs.
    fn texts(&self) -> impl Iterator<Item = &Template> {
        let command = self.run.iter().flat_map(Command::words);
        command.chain(&self.send).chain(&self.http).chain(&self.body)
    }

    /// The texts that it sends and the pattern `ok`, as the scenario has them.
    pub(crate) fn sources(&self) -> impl Iterator<Item = &str> {
        self.texts().map(Template::as_str).chain(self.ok.iter().map(ReplyPattern::as_str))
    }

    /// Guesses whether the request relies on all values being `bytes` long, as `$8\r\n{value}` and `ok = '\w{8}'` do.
    ///
    /// If the guess is wrongly `true`, the values merely do not vary in length. If it is wrongly `false`, the smoke
    /// test reports an error.
    pub(crate) fn may_state_length(&self, bytes: usize) -> bool {
        let mut sent_verbatim = self.run.iter().flat_map(Command::words).chain(&self.send);
        let in_text = sent_verbatim.any(|text| may_frame_value(text, bytes));
        let in_header = self.http.as_ref().is_some_and(|http| http.as_str().to_lowercase().contains("content-length"));
        // A pattern may count only the digits after the letter of a value, as in `v\d{7}`.
        let is_length = |number: usize| number == bytes || number == bytes - 1;
        let in_pattern = self.ok.as_ref().is_some_and(|ok| numbers_in(ok.as_str()).any(is_length));
        in_text || in_header || in_pattern
    }

    /// Returns the values of the scope, with `{body}` and `{length}` added if the request has a body.
    pub(crate) fn with_body(&self, scope: Scope<'_>) -> Result<Values, Diagnostic> {
        let mut values = scope.values.clone();
        if let Some(body) = &self.body {
            let body = body.try_fill(scope, str::to_owned)?;
            values.insert("length".to_owned(), stream::encode(&body).len().to_string());
            values.insert("body".to_owned(), body);
        }
        Ok(values)
    }

    /// The first key that would have no effect, and why.
    fn unused_key(&self, place: Place) -> Option<UnusedKey> {
        self.unused_message_key(place).or_else(|| self.unused_step_key(place))
    }

    /// Checks the keys that say what is sent, and how the reply is classified.
    fn unused_message_key(&self, place: Place) -> Option<UnusedKey> {
        if self.call.is_some() && (self.texts().next().is_some() || self.has_patterns()) {
            return Some((
                "call",
                "the client program classifies the reply, so this step needs no text and no pattern",
            ));
        }
        if self.call.is_some() && !matches!(place, Place::Step | Place::OnServer) {
            return Some(("call", "it applies only to `setup`, `after_start`, `dump` and actions"));
        }
        if self.send.is_some() && self.run.is_some() {
            return Some(("send", "use either `run` or `send`"));
        }
        if self.http.is_some() && (self.run.is_some() || self.send.is_some()) {
            return Some(("http", "use only one of `run`, `send` and `http`"));
        }
        let precedes_start = matches!(place, Place::Init | Place::BeforeRestart);
        if self.send.is_some() && precedes_start {
            return Some(("send", "a step of `init` or `before_restart` must use `run`"));
        }
        if self.http.is_some() && precedes_start {
            return Some(("http", "a step of `init` or `before_restart` must use `run`"));
        }
        if self.body.is_some() && self.http.is_none() && !self.uses("body") {
            return Some(("body", "refer to it as `{body}` in the request"));
        }
        if self.empty.is_some() && place != Place::Read {
            return Some(("empty", "it applies only to operations that read"));
        }
        if self.fail.is_some() && self.send.is_some() && self.ok.is_none() {
            return Some(("fail", "it needs `ok`"));
        }
        None
    }

    /// Checks the keys that say where and how often a step runs.
    fn unused_step_key(&self, place: Place) -> Option<UnusedKey> {
        let is_step =
            matches!(place, Place::Init | Place::BeforeRestart | Place::Step | Place::OnServer | Place::HealthCheck);
        if self.on.is_some() && place != Place::Step {
            return Some(("on", "it applies only to steps of `setup` or an action"));
        }
        if self.repeat.is_some() && place != Place::Step {
            return Some(("repeat", "it applies only to steps of `setup` or an action"));
        }
        if !self.retry.is_off() && !is_step {
            return Some(("retry", "it applies only to steps"));
        }
        if !self.retry.is_off() && place == Place::OnServer {
            return Some(("retry", "a step of `after_start` or `dump` is always repeated"));
        }
        if self.cached && place != Place::Init {
            return Some(("cached", "it applies only to steps of `init`"));
        }
        if self.cached && (self.has_patterns() || !self.retry.is_off()) {
            return Some(("cached", "a cached step cannot have `ok`, `fail` or `retry`"));
        }
        None
    }

    /// Whether a pattern decides if the request has succeeded or failed.
    fn has_patterns(&self) -> bool {
        self.ok.is_some() || self.fail.is_some()
    }

    /// Checks its keys, and returns the names of the groups in `ok`, which later requests can use as placeholders. The
    /// key of an error is relative to the request.
    fn validate(&self, place: Place, connect: &Connect, scope: Scope<'_>) -> Result<Vec<String>, Diagnostic> {
        if let Some((key, why)) = self.unused_key(place) {
            return Err(no_effect(key, why).key(key));
        }
        // An empty health check stands for the `HEALTHCHECK` of the image, which is judged by its exit code alone.
        let may_be_empty = place == Place::HealthCheck && !self.has_patterns();
        if self.does_nothing() && !may_be_empty {
            let keys =
                if place == Place::HealthCheck { "`run`, `send` or `http`" } else { "`run`, `send`, `http` or `call`" };
            return Err(Diagnostic::error(format!("expected {keys}, found none")));
        }
        connect.check_transport(self)?;
        if let Some(on) = &self.on {
            template::named(scope.nodes, on).map_err(|error| error.key("on"))?;
        }

        let values = self.with_body(scope).map_err(|error| error.key("body"))?;
        let scope = Scope { values: &values, ..scope };
        if let Some(command) = &self.run {
            command.validate(scope).map_err(|error| error.key("run"))?;
        }
        if let Some(text) = &self.send {
            text.validate(scope).map_err(|error| error.key("send"))?;
        }
        if let Some(http) = &self.http {
            let text = http.try_fill(scope, str::to_owned).map_err(|error| error.key("http"))?;
            Message::new(&text, None).map_err(|why| Diagnostic::error(why).key("http"))?;
        }

        for (key, pattern) in [("fail", &self.fail), ("empty", &self.empty)] {
            if let Some(pattern) = pattern {
                pattern.compile(scope).map_err(|error| error.key(key))?;
            }
        }
        let Some(ok) = &self.ok else { return Ok(Vec::new()) };
        let regex = ok.compile(scope).map_err(|error| error.key("ok"))?;
        Ok(regex.capture_names().flatten().map(str::to_owned).collect())
    }
}

/// Guesses whether a text sends a value of `bytes` bytes in a frame whose length is written out, in binary or in
/// decimal.
fn may_frame_value(text: &Template, bytes: usize) -> bool {
    /// The most bytes that a frame is assumed to add around its value.
    const MAX_OVERHEAD: usize = 256;

    let has_value = text.uses("value") || text.uses("old") || (text.uses("body") && !text.uses("length"));
    if !has_value {
        return false;
    }
    let is_binary = text.as_str().contains(is_unprintable);
    let frame_lengths = bytes..=bytes + MAX_OVERHEAD;
    is_binary || numbers_in(text.as_str()).any(|number| frame_lengths.contains(&number))
}

/// The decimal numbers that occur in a text.
fn numbers_in(text: &str) -> impl Iterator<Item = usize> {
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok())
}

impl Requests {
    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Request> {
        self.all.iter()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn uses(&self, word: &str) -> bool {
        self.iter().any(|request| request.uses(word))
    }

    /// The key in the scenario of the request at `index`, given the key `table` of all of them.
    pub(crate) fn key(&self, table: &str, index: usize) -> String {
        if self.is_list { format!("{table}.{index}") } else { table.to_owned() }
    }

    /// Checks the requests at the key `table`. Returns the scope's values and the names that the replies add to them.
    pub(crate) fn validate(
        &self,
        table: &str,
        place: Place,
        connect: &Connect,
        scope: Scope<'_>,
    ) -> Result<Values, Diagnostic> {
        let mut values = scope.values.clone();
        for (index, request) in self.iter().enumerate() {
            let request_key = self.key(table, index);
            if request.cached && index > 0 && !self.all[index - 1].cached {
                let error = Diagnostic::error("a cached step follows one that is not cached");
                return Err(error.key(format!("{request_key}.cached")));
            }

            let scope = Scope { values: &values, ..scope };
            let groups = request.validate(place, connect, scope).map_err(|error| prefix_key(error, &request_key))?;
            values.extend(groups.into_iter().map(|name| (name, SAMPLE_VALUE.to_owned())));
        }
        Ok(values)
    }
}

/// Turns the key of an error, which is relative to the request at `request_key`, into a full key.
fn prefix_key(mut error: Diagnostic, request_key: &str) -> Diagnostic {
    match error.key.take() {
        Some(key) => error.key(format!("{request_key}.{key}")),
        None => error.key(request_key),
    }
}

impl From<Request> for Requests {
    fn from(request: Request) -> Requests {
        Requests { all: vec![request], is_list: false }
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
        f.write_str("a shell line, a table with `run`, `send`, `http` or `call`, or a list of those")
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
            let help = "write an executable with its arguments as `{ run = [..] }`";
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
