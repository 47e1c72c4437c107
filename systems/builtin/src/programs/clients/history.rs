//! The operations of the clients in traces and reports, and the check of their history.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::rc::Rc;

use check::jepsen::{self, Model, Options, Rejected, Value};
use check::transactions::Level;
use schemars::JsonSchema;
use seedbed::check::{Check, Finished, Verdict};
use seedbed::history::{Op, OpClass};
use seedbed::scenario::{Diagnostic, suggest};
use seedbed::trace::Data;
use serde::{Deserialize, Serialize, Serializer};

use super::log::Log;
use crate::programs::template::{Scope, Template};

/// The model for a client whose output is not a history.
const NONE: &str = "none";

/// How the clients' history is checked. The keys correspond to the options of `dst check-history`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(in crate::programs) struct CheckSettings {
    /// The model of the data that the operations read and write. With `"none"`, each line of output counts as an
    /// operation and is not checked.
    model: String,
    /// The consistency level to check: an isolation level as Elle names it or, for some models, `"eventual"` or
    /// `"bounds"`. The default is the strongest level. It can be a placeholder for a setting.
    level: Option<String>,
    /// Whether each value has the form `[key value]`, with an independent object for each key. By default, this is
    /// assumed if the history is unambiguous.
    independent: Option<bool>,
    /// The initial value, count or elements of each object. For a bank, this is the total balance.
    initial: Option<serde_json::Value>,
    /// Whether the balances of a bank may be negative.
    allow_negative_balances: bool,
}

impl Default for CheckSettings {
    fn default() -> CheckSettings {
        CheckSettings {
            model: "kv".to_owned(),
            level: None,
            independent: None,
            initial: None,
            allow_negative_balances: false,
        }
    }
}

impl CheckSettings {
    pub(in crate::programs) fn model(&self) -> Option<Model> {
        Model::named(&self.model)
    }

    /// These settings with the placeholders in `level` replaced.
    pub(in crate::programs) fn filled(self, scope: Scope<'_>) -> Result<CheckSettings, Diagnostic> {
        let level = self.level.as_ref().map(|level| Template::new(level).try_fill(scope, str::to_owned));
        Ok(CheckSettings { level: level.transpose()?, ..self })
    }

    /// Whether the operations must take effect in the order of real time.
    pub(super) fn is_linearizable(&self) -> bool {
        self.check() == Some(0)
    }

    /// A key that describes only the output of a program.
    pub(in crate::programs) fn key_of_programs(&self) -> Option<&'static str> {
        let keys = [("history.initial", self.initial.is_some()), ("history.independent", self.independent.is_some())];
        keys.into_iter().find_map(|(key, is_set)| is_set.then_some(key))
    }

    pub(super) fn is_eventual(&self) -> bool {
        self.level.as_deref() == Some("eventual")
    }

    fn options(&self) -> Options {
        let CheckSettings { level, independent, allow_negative_balances, .. } = self.clone();
        let initial = self.initial.as_ref().and_then(|initial| initial.to_string().parse().ok());
        let model = Model::named(&self.model);
        Options { model, level, independent, initial, allow_negative_balances, ..Options::default() }
    }

    /// Returns the error in its keys, if any.
    pub(in crate::programs) fn first_error(&self) -> Option<Diagnostic> {
        let options = self.options();
        if self.model == NONE {
            return (options != Options::default())
                .then(|| Diagnostic::error("the model `none` takes no other settings"));
        } else if options.model.is_none() {
            let help = suggest(&self.model, "models", Model::ALL.iter().map(|model| model.names()[0]).chain([NONE]));
            return Some(Diagnostic::error(format!("unknown model `{}`", self.model)).help(help));
        }
        match jepsen::History::default().check(&options).err()? {
            jepsen::Error::Options { title, help } => Some(Diagnostic::error(title).help(help)),
            error => Some(Diagnostic::error(error.to_string())),
        }
    }

    /// The index of its check in [`CHECKS`]. The names are those of native systems.
    fn check(&self) -> Option<usize> {
        Some(match Model::named(&self.model)? {
            Model::ListAppend | Model::RwRegister => 1,
            Model::Bank => 2,
            _ if self.level.as_ref().is_some_and(|level| level != "linearizable") => 2,
            _ => 0,
        })
    }
}

/// An operation of a client. The checker reads the log, and this stands for it in traces and reports.
#[derive(Clone)]
pub(in crate::programs) struct Printed {
    kind: &'static str,
    /// The fields `key` and `value` of the invocation, unless they are nil.
    fields: Rc<[(&'static str, Value)]>,
    text: String,
    class: OpClass,
    log: Rc<Log>,
}

impl Printed {
    pub(in crate::programs) fn of(log: &Rc<Log>, invocation: &Value) -> Printed {
        let f = invocation.field("f").and_then(Value::name).unwrap_or("txn");
        let kind = Printed::KINDS.iter().find(|kind| **kind == f).unwrap_or(&"other");
        let field = |name| Some((name, invocation.field(name).filter(|value| **value != Value::Nil)?.clone()));
        let fields: Rc<[_]> = ["key", "value"].into_iter().filter_map(field).collect();
        let shown: Vec<String> = fields.iter().map(|(name, value)| format!("{name}: {:?}", AsRust(value))).collect();
        let text = if shown.is_empty() { f.to_owned() } else { format!("{f} {{ {} }}", shown.join(", ")) };
        Printed { kind, fields, text, class: class(f, invocation), log: log.clone() }
    }

    pub(in crate::programs) fn line(log: &Rc<Log>, line: &str) -> Printed {
        let fields = Rc::new([("value", Value::String(line.into()))]);
        Printed { kind: "line", fields, text: format!("{line:?}"), class: OpClass::Other, log: log.clone() }
    }
}

impl Serialize for Printed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.fields.iter().map(|(name, value)| (name, value.to_json())))
    }
}

/// A transaction is a read if all its micro-operations are, such as `[:r :x nil]`.
fn class(f: &str, invocation: &Value) -> OpClass {
    let is_read = |step: &Value| match step {
        Value::Seq(words) => matches!(words.first().and_then(Value::name), Some("r" | "read")),
        _ => false,
    };
    match invocation.field("value") {
        Some(Value::Seq(steps)) if f == "txn" && steps.iter().all(is_read) => OpClass::Read,
        _ => OpClass::of_kind(f),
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
        "insert", "pop", "enqueue", "dequeue", "drain", "acquire", "try-acquire", "release", "transfer", "txn", "line",
        "other",
    ];

    fn kind(&self) -> &'static str {
        self.kind
    }

    fn class(&self) -> OpClass {
        self.class
    }

    fn model(&self) -> Option<&'static str> {
        Model::named(&self.log.settings.model).map(|model| model.names()[0])
    }

    fn level(&self) -> Option<Level> {
        Level::named(self.log.settings.level.as_ref()?)
    }

    fn export_result(ret: &Answer) -> Option<Data> {
        ret.0.is_some().then(|| Data::of(ret))
    }
}

/// The `value` of an `ok`, if it has one.
#[derive(Clone, Hash)]
pub(in crate::programs) struct Answer(pub Option<Value>);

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

const CHECKS: [&str; 3] = ["linearizable", "isolation", "history"];

/// The check of the log, if its settings ask for the one with this index in [`CHECKS`].
pub(in crate::programs) struct Judged<const CHECK: usize>;

impl<const CHECK: usize> Check for Judged<CHECK> {
    const NAME: &'static str = CHECKS[CHECK];
    // The last check includes the eventual models, which evaluate the final reads.
    const IS_SAFETY: bool = CHECK < 2;

    fn check(run: &Finished) -> Result<Verdict, String> {
        judge(run, CHECK)
    }
}

/// The log of a run's clients, unless they have invoked no operation.
pub(super) fn log_of(run: &Finished) -> Option<Rc<Log>> {
    run.history.of::<Printed>().first().map(|first| first.op.log.clone())
}

fn judge(run: &Finished, check: usize) -> Result<Verdict, String> {
    let operations = run.history.of::<Printed>();
    let Some(log) = operations.first().map(|first| &first.op.log).filter(|log| log.settings.check() == Some(check))
    else {
        return Ok(Verdict::Pass);
    };
    if let Some(verdict) = run.without_a_success::<Printed>() {
        return Ok(verdict);
    }
    let options = Options { budget: run.budget, ..log.settings.options() };
    match log.recorder.borrow().check(&options, &|nth| operations.get(nth).map_or(u32::MAX, |it| it.process)) {
        Ok(()) => Ok(Verdict::Pass),
        Err(Rejected::Violated(violation)) => Ok(Verdict::Fail(violation)),
        Err(Rejected::Vacuous(why)) => Ok(Verdict::Vacuous(why)),
        Err(Rejected::Unknown(why)) => Ok(Verdict::Unknown(why)),
        Err(Rejected::Invalid(why)) => {
            Err(format!("a client's output is not a valid {} history: {why}", log.settings.model))
        }
    }
}
