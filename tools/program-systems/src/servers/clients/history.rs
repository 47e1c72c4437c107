//! The operations of the clients in traces and reports.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::rc::Rc;

use check::jepsen::Value;
use check::transactions::Level;
use seedbed::history::{Meaning, Op, OpClass};
use seedbed::trace::Data;
use serde::{Serialize, Serializer};

use crate::servers::base::record;

/// An operation of any client, in the form in which traces and reports print it.
/// The checkers read the recording instead.
#[derive(Clone)]
pub(crate) struct Printed {
    kind: &'static str,
    /// The fields `key` and `value` of the invocation, unless they are nil.
    fields: Rc<[(&'static str, Value)]>,
    /// The operation as a trace shows it, as in `write { key: "k000", value: "v0000001" }`.
    text: String,
    meaning: Option<Meaning>,
    class: OpClass,
}

impl Printed {
    /// The operation for an invocation in Jepsen's format, whose field `f` names the function.
    pub(crate) fn from_invocation(invocation: &Value) -> Printed {
        let function = invocation.field("f").and_then(Value::name).unwrap_or("txn");
        let kind = Printed::KINDS.iter().find(|kind| **kind == function).unwrap_or(&"other");
        let meaning = Meaning::named(function);

        let mut fields = Vec::new();
        let mut shown = Vec::new();
        for name in ["key", "value"] {
            if let Some(value) = invocation.field(name)
                && *value != Value::Nil
            {
                fields.push((name, value.clone()));
                shown.push(format!("{name}: {:?}", AsRust(value)));
            }
        }
        let text =
            if shown.is_empty() { function.to_owned() } else { format!("{function} {{ {} }}", shown.join(", ")) };
        Printed { kind, fields: fields.into(), text, meaning, class: classify(meaning, invocation) }
    }

    /// The operation for a line of output, under the model `none`.
    pub(crate) fn line(line: &str) -> Printed {
        let fields = Rc::new([("value", Value::String(line.into()))]);
        Printed { kind: "line", fields, text: format!("{line:?}"), meaning: None, class: OpClass::Other }
    }
}

impl Serialize for Printed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.fields.iter().map(|(name, value)| (name, value.to_json())))
    }
}

/// Classifies an operation. A transaction is a read if all its micro-operations are reads, such as `[:r :x nil]`.
fn classify(meaning: Option<Meaning>, invocation: &Value) -> OpClass {
    let is_read = |step: &Value| match step {
        Value::Seq(words) => words.first().and_then(Value::name).and_then(Meaning::named).is_some_and(Meaning::is_read),
        _ => false,
    };
    match (meaning, invocation.field("value")) {
        (Some(Meaning::Transaction), Some(Value::Seq(steps))) if steps.iter().all(is_read) => OpClass::Read,
        (meaning, _) => OpClass::of(meaning),
    }
}

impl Debug for Printed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Hash for Printed {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl Op for Printed {
    type Ret = Answer;
    #[rustfmt::skip]
    const KINDS: &'static [&'static str] = &[
        "get", "put", "append", "cas", "delete", "scan", "read", "write", "add", "fetch-add", "remove", "contains",
        "insert", "pop", "enqueue", "dequeue", "ack", "drain", "acquire", "try-acquire", "release", "transfer", "txn",
        "line", "other",
    ];

    fn kind(&self) -> &'static str {
        self.kind
    }

    fn meaning(&self) -> Option<Meaning> {
        self.meaning
    }

    fn class(&self) -> OpClass {
        self.class
    }

    fn object(&self) -> Option<String> {
        self.fields.iter().find(|(name, _)| *name == "key").map(|(_, key)| key.to_string())
    }

    fn model(&self) -> Option<&'static str> {
        record::with(|recording| recording.options.model).map(|model| model.names()[0])
    }

    fn level(&self) -> Option<Level> {
        record::with(|recording| Level::named(recording.options.level.as_ref()?))
    }

    fn export_result(ret: &Answer) -> Option<Data> {
        if ret.0.is_some() { Some(Data::of(ret)) } else { None }
    }
}

/// The field `value` of a successful completion, if it has one.
#[derive(Clone, Hash)]
pub(crate) struct Answer(pub Option<Value>);

impl Serialize for Answer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.as_ref().map(Value::to_json).serialize(serializer)
    }
}

impl Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(value) => AsRust(value).fmt(f),
            None => f.write_str("Done"),
        }
    }
}

/// A value in the syntax of `Debug`, in which traces show the operations of native systems too.
struct AsRust<'v>(&'v Value);

impl Debug for AsRust<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Value::Nil => f.write_str("None"),
            Value::String(text) | Value::Keyword(text) => text.fmt(f),
            Value::Seq(items) | Value::Set(items) => f.debug_list().entries(items.iter().map(AsRust)).finish(),
            Value::Map(map) => f.debug_map().entries(map.iter().map(|(key, to)| (AsRust(key), AsRust(to)))).finish(),
            other => write!(f, "{other}"),
        }
    }
}
