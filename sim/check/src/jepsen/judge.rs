//! From a history and options to a verdict.

use std::cell::RefCell;
use std::fmt::{self, Display};

use serde::Serialize;

use super::history::{BadEvent, Call};
use super::legend::Legend;
use super::objects::{Finding, Object};
use super::transactions::{Wanted, transactions};
use super::{Counts, Error, Hidden, History, Model, Options, Value, bank, independent, recording, unused};
use crate::lines::NO_MODEL;
use crate::transactions::{Isolation, Level, Order, check_with};
use crate::violation::Printer;
use crate::{Details, Findings, Violations};

/// Whether a history has the requested property. This corresponds to `:valid?` in Jepsen's checkers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Validity {
    /// The property holds, and at least one operation succeeded.
    Pass,
    /// The property is violated.
    Fail,
    /// Nothing could be checked, or the search was incomplete. This does not count as a pass.
    #[default]
    Unknown,
}

/// The result of [`History::check`]. When displayed, it shows the counts, the notes, the anomalies and the explanation.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Judgement {
    /// The verdict.
    pub verdict: Validity,
    /// The name of the model, or `None` for exported operations that have no model.
    pub model: Option<&'static str>,
    /// The number of operations with each outcome.
    #[serde(flatten)]
    pub counts: Counts,
    /// The number of objects, if the operations were split by `:key` or by `[key value]`.
    pub keys: Option<usize>,
    /// Notes on how the history was interpreted, where more than one interpretation was possible.
    pub notes: Vec<String>,
    /// A human-readable explanation of the verdict.
    pub explanation: String,
    /// The anomalies found in transactions, including anomalies that the level allows.
    pub anomalies: Vec<Anomaly>,
    /// The isolation levels that are proven to hold.
    pub holds: Vec<String>,
    /// If the operations fit their model, what their unknown outcomes could hide. The notes say so too.
    #[serde(skip_serializing_if = "Hidden::is_empty")]
    pub hidden: Hidden,
    /// The first violation as data, for diagrams. Its times are positions in the file, which [`History::place`]
    /// converts to line numbers.
    #[serde(skip)]
    pub details: Option<Box<Details>>,
    /// The earliest violation of each kind. Their times are positions.
    #[serde(skip)]
    pub(super) violations: Violations,
    /// Whether the verdict is unknown because there was nothing to check.
    #[serde(skip)]
    pub(super) is_vacuous: bool,
}

/// An anomaly in transactions, with its location in the history file.
#[derive(Clone, Debug, Serialize)]
pub struct Anomaly {
    /// The conventional name, such as `G-single`.
    pub name: String,
    /// The line of the last commit among the anomaly's transactions.
    pub line: Option<u32>,
    /// The `:time` of that commit.
    pub at_ns: Option<u64>,
    /// An explanation of the anomaly in a few lines of text.
    pub explanation: String,
}

impl Judgement {
    /// Adds the findings of a further check.
    pub(crate) fn add(&mut self, Findings { violations, undecided }: Findings) {
        if !violations.is_empty() {
            self.violations.extend(violations);
            self.verdict = Validity::Fail;
            self.explanation = Vec::from_iter(self.violations.iter().map(|it| &*it.explanation)).join("\n");
        } else if let Some(why) = undecided.filter(|_| self.verdict == Validity::Pass) {
            self.verdict = Validity::Unknown;
            self.explanation = why;
        }
    }
}

impl Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { operations, ok, failed, unknown, skipped } = self.counts;
        let is_transactional = self.model.and_then(Model::named).is_some_and(Model::is_transactional);
        let operations = counted(operations, if is_transactional { "transaction" } else { "operation" });
        writeln!(
            f,
            "{operations}: {ok} ok, {failed} failed, {unknown} unknown; {} skipped",
            counted(skipped, "event")
        )?;
        self.notes.iter().try_for_each(|note| writeln!(f, "note: {note}"))?;
        self.anomalies.iter().try_for_each(|anomaly| writeln!(f, "\n{}: {}", anomaly.name, anomaly.explanation))?;
        let gap = if self.anomalies.is_empty() { "" } else { "\n" };
        let unknown = if self.verdict == Validity::Unknown { "unknown: " } else { "" };
        write!(f, "{gap}{unknown}{}", self.explanation)
    }
}

pub(super) fn counted(count: usize, one: &str) -> String {
    format!("{count} {one}{}", if count == 1 { "" } else { "s" })
}

const NOTHING_SUCCEEDED: &str = "no operation succeeded, so nothing was checked";

const NO_ACKS: &str = "this level is for queues with acknowledgements, but the history has no `ack`";

/// Whether an exported operation says that it fits no model.
fn has_no_model(call: &Call<'_>) -> bool {
    call.field("model").and_then(Value::name) == Some(NO_MODEL)
}

/// Whether the operations of an `exported` model are checked when `wanted` is asked for.
fn is_checked_as(exported: Model, wanted: Model) -> bool {
    exported == wanted || exported.is_transactional() && wanted.is_transactional()
}

impl History {
    /// Checks the history. The verdict and the explanation depend only on the file and the options.
    ///
    /// # Errors
    ///
    /// Fails if an event does not fit the model, or if an option does not apply to the model.
    pub fn check(&self, options: &Options) -> Result<Judgement, Error> {
        let calls = self.calls();
        let Some(model) = choose_model(&calls, options.model)? else {
            let explanation = "these exported operations have no model, so only their original run can check them";
            return Ok(Judgement {
                counts: self.counts(&calls, 0),
                explanation: explanation.into(),
                ..Judgement::default()
            });
        };
        refuse_what_does_not_apply(model, options)?;
        let (calls, others): (Vec<_>, Vec<_>) = calls.into_iter().partition(|call| match call.model() {
            Some(own) => is_checked_as(own, model),
            None => !has_no_model(call),
        });
        let (observations, calls): (Vec<_>, Vec<_>) =
            calls.into_iter().partition(|it| recording::is_observation(it, model));
        let left_out: usize = others.iter().map(Call::events).sum();
        let mut judgement =
            Judgement { model: Some(model.names()[0]), counts: self.counts(&calls, left_out), ..Judgement::default() };
        judgement.is_vacuous = judgement.counts.ok == 0;
        if left_out > 0 {
            judgement
                .notes
                .push(format!("{left_out} of the skipped events belong to operations of a model other than {model}"));
        }
        if !self.has_invocations && !calls.is_empty() {
            judgement.notes.push(
                "there are no invocations, so each operation may have begun as soon as its process was idle".into(),
            );
        }
        let judge = Judge { legend: Legend::new(self), model, options };
        match model.is_transactional() {
            true => judge.transactions(&calls, &mut judgement)?,
            false => judge.objects(&calls, &mut judgement).map_err(|bad| self.error(bad))?,
        }
        let findings = recording::check(self, &calls, &observations, Options { model: Some(model), ..options.clone() });
        let findings = findings.map_err(|bad| self.error(bad))?;
        let has_numbers = findings.is_some();
        judgement.add(findings.unwrap_or_default());
        judgement.details = judgement.violations.first().and_then(|first| first.details.clone());
        judgement.notes.extend(unused::fields(&calls, model, judgement.keys.is_some(), has_numbers));
        judgement.notes.extend(unused::times(self));
        Ok(judgement)
    }
}

/// The model that is asked for, or that an exported history names. `None` if it says that it has none.
fn choose_model(calls: &[Call<'_>], wanted: Option<Model>) -> Result<Option<Model>, Error> {
    let exported = || calls.iter().filter_map(Call::model);
    let Some(first) = exported().next() else {
        return match wanted {
            _ if !calls.is_empty() && calls.iter().all(has_no_model) => Ok(None),
            Some(wanted) => Ok(Some(wanted)),
            None => {
                Err(Error::options("the history does not specify its model", "specify the model of its operations"))
            }
        };
    };
    match wanted {
        Some(wanted) if exported().any(|own| is_checked_as(own, wanted)) => Ok(Some(wanted)),
        Some(Model::Kv) if first == Model::Store => Ok(Some(first)),
        None if exported().all(|own| is_checked_as(own, first)) => Ok(Some(first)),
        None => Err(Error::options("the history has operations of several models", "specify which model to check")),
        Some(wanted) => {
            Err(Error::options(format!("the history has the model {first}, not {wanted}"), "omit the model"))
        }
    }
}

fn refuse_what_does_not_apply(model: Model, options: &Options) -> Result<(), Error> {
    use Model::*;
    let refuse = |what: &str, help: &str| Err(Error::options(format!("the model {model} has no {what}"), help));
    if options.independent == Some(true) && matches!(model, ListAppend | RwRegister | Kv | Store | Kafka) {
        return refuse("independent objects", "its operations already have keys");
    }
    if options.allow_negative_balances && model != Bank {
        return refuse("balances", "only the model bank can allow negative balances");
    }
    let levels: &[&str] = match model {
        Counter => &["linearizable", "bounds", "eventual"],
        Set => &["linearizable", "eventual"],
        Queue => &["linearizable", "strict", "ordered", "eventual"],
        Bank | Kafka => &[],
        _ => &["linearizable"],
    };
    if let Some(level) = options.level.as_deref()
        && !model.is_transactional()
        && !levels.contains(&level)
    {
        let help =
            if levels.is_empty() { "omit the level".into() } else { format!("its levels: {}", levels.join(", ")) };
        return refuse(&format!("level `{level}`"), &help);
    }
    let Some(initial) = &options.initial else { return Ok(()) };
    let fits = match model {
        Register | MultiRegister | RwRegister => Ok(()),
        Counter => initial.integer().map(drop),
        Set => initial.elements().map(drop),
        List | Queue => initial.list().map(drop),
        Bank => bank::total(initial).map(drop),
        ListAppend | Kv | Store | Lock | Log | Kafka => {
            return refuse("initial value", "begin the history with operations that create it");
        }
    };
    fits.map_err(|why| Error::options(format!("the initial value does not fit the model {model}"), why))
}

/// The operations of one object, after the words that name it in an explanation if there are several.
type Subhistory<'h> = (String, Vec<Call<'h>>);

struct Judge<'h> {
    legend: Legend<'h>,
    model: Model,
    options: &'h Options,
}

impl<'h> Judge<'h> {
    fn objects(&self, calls: &[Call<'h>], judgement: &mut Judgement) -> Result<(), BadEvent> {
        let Judge { ref legend, model, options } = *self;
        let [is_eventual, is_bounded] = ["eventual", "bounds"].map(|level| options.level.as_deref() == Some(level));
        let is_ordered = matches!(options.level.as_deref(), Some("ordered" | "strict"));
        let has_acks = calls.iter().any(|call| call.f() == "ack");
        let has_deliveries = calls.iter().any(|call| call.f() == "dequeue" && !call.output.is_nil());
        let hidden = RefCell::default();
        let mut unknown = None;
        for (key, calls) in self.split(calls, judgement)? {
            let object = Object { calls: &calls, legend, options, hidden: &hidden };
            let finding = match model {
                Model::Bank => object.bank()?,
                Model::Kafka => object.kafka()?,
                Model::Set if is_eventual => object.eventual_set()?,
                Model::Counter if is_eventual => object.eventual_counter()?,
                Model::Counter if is_bounded => object.bounded_counter()?,
                Model::Queue if is_ordered && has_deliveries && !has_acks => Finding::Unknown(NO_ACKS.to_owned()),
                Model::Queue if is_ordered || is_eventual && has_acks => object.broker()?,
                Model::Queue if is_eventual => object.eventual_queue()?,
                _ => object.linearizability(model)?,
            };
            let is_vacuous = matches!(finding, Finding::Vacuous(_));
            match finding {
                Finding::Fail(violations) => {
                    for mut found in violations {
                        legend.restore(&mut found);
                        found.explanation.insert_str(0, &key);
                        if let Some(Details::Linearization(data)) = found.details.as_deref_mut() {
                            data.model.insert_str(0, &key);
                        }
                        judgement.violations.add(found);
                    }
                }
                // A key on which nothing succeeded takes nothing from the verdict on the others.
                Finding::Unknown(why) | Finding::Vacuous(why) if calls.iter().any(|call| call.ok().is_some()) => {
                    unknown.get_or_insert((key + &legend.restored(&why), is_vacuous));
                }
                _ => {}
            }
        }
        (judgement.verdict, judgement.explanation) = match unknown {
            _ if judgement.counts.ok == 0 => (Validity::Unknown, NOTHING_SUCCEEDED.to_owned()),
            unknown if !judgement.violations.is_empty() => {
                judgement.notes.extend(unknown.map(|(why, _)| format!("undecided: {why}")));
                (Validity::Fail, Vec::from_iter(judgement.violations.iter().map(|it| &*it.explanation)).join("\n"))
            }
            Some((why, is_vacuous)) => {
                judgement.is_vacuous = is_vacuous;
                (Validity::Unknown, why)
            }
            None if model == Model::Bank => (Validity::Pass, "every read has the same total".to_owned()),
            None if model == Model::Kafka => {
                (Validity::Pass, "each log has one order, and lacks no message".to_owned())
            }
            None if is_ordered => (Validity::Pass, "no message is lost, unexpected or out of order".to_owned()),
            None if is_bounded => (Validity::Pass, "every read is within its bounds".to_owned()),
            None if is_eventual => (Validity::Pass, "the final state has no lost or unexpected values".to_owned()),
            None => (Validity::Pass, "linearizable".to_owned()),
        };
        if judgement.verdict == Validity::Pass {
            judgement.hidden = hidden.into_inner();
            judgement.notes.extend(judgement.hidden.notes());
        }
        Ok(())
    }

    fn split(&self, calls: &[Call<'h>], judgement: &mut Judgement) -> Result<Vec<Subhistory<'h>>, BadEvent> {
        let Judge { ref legend, model, options } = *self;
        let mut objects = vec![(String::new(), calls.to_vec())];
        if model.has_keys() || options.independent == Some(false) {
            return Ok(objects);
        }
        let named = |outer: &str, (key, calls): (&Value, _)| (format!("{outer}key {}: ", key.short()), calls);
        let mut readings = Vec::new();
        let has_field = calls.iter().any(|call| call.key().is_some());
        if has_field {
            objects = independent::split_by_field(calls)?.into_iter().map(|object| named("", object)).collect();
            readings.push("each `:key` is read as a separate object");
        }
        let may_be_tuples = matches!(model, Model::Register | Model::Set | Model::List | Model::Queue | Model::Lock);
        if options.independent == Some(true) && !has_field
            || independent::is_recognised(calls, model, legend.history.has_invocations)
        {
            for (outer, calls) in std::mem::take(&mut objects) {
                objects.extend(independent::split_tuples(&calls)?.into_iter().map(|object| named(&outer, object)));
            }
            readings.push("each `:value` is read as `[key value]`");
        } else if may_be_tuples && !has_field && independent::are_pairs(calls) {
            let note = "the pairs in `:value` are read as values of one object, not as independent `[key value]`";
            judgement.notes.push(note.into());
        }
        if !readings.is_empty() {
            judgement.keys = Some(objects.len());
            let keys = counted(objects.len(), "independent key");
            judgement.notes.push(format!("{}: {keys}", readings.join(", and ")));
        }
        Ok(objects)
    }

    fn transactions(&self, calls: &[Call<'h>], judgement: &mut Judgement) -> Result<(), Error> {
        let Judge { ref legend, model, options } = *self;
        let history = legend.history;
        let wanted = self.wanted_level(calls)?;
        let all = transactions(calls, model, options.initial.as_ref(), legend).map_err(|bad| history.error(bad))?;
        if judgement.counts.ok == 0 {
            judgement.explanation = NOTHING_SUCCEEDED.to_owned();
            return Ok(());
        }

        let printer = Printer { process: &|process| history.process(process), time: &|at| history.moment(at) };
        let report = check_with(&all, printer, options.budget);
        for anomaly in &report.anomalies {
            let mark = history.mark(anomaly.at);
            let explanation = legend.restored(&anomaly.explanation);
            let line = mark.map(|mark| mark.line);
            let at_ns = mark.and_then(|mark| mark.time);
            judgement.anomalies.push(Anomaly { name: anomaly.name(), line, at_ns, explanation });
        }
        let held: Vec<Level> = Level::all().filter(|level| report.holds(*level)).collect();
        judgement.holds = held.iter().map(Level::to_string).collect();

        // Some levels have no exact check. A violation of a weaker one refutes them, and a stronger one proves them.
        let Wanted { name, weaker, stronger } = wanted;
        for mut violation in report.violations(weaker, &name) {
            legend.restore(&mut violation);
            judgement.violations.add(violation);
        }
        let (verdict, text) = if !judgement.violations.is_empty() {
            (Validity::Fail, format!("not {name}"))
        } else if report.holds(stronger) {
            (Validity::Pass, name)
        } else if weaker == stronger {
            (Validity::Unknown, format!("no violation found, but the search was incomplete, so {name} is not proven"))
        } else {
            (Validity::Unknown, format!("no violation of {weaker} found, but {name} can only be proven via {stronger}"))
        };

        let is_implied = |level: &&Level| held.iter().any(|other| other != *level && other.implies(**level));
        let strongest: Vec<String> = held.iter().filter(|level| !is_implied(level)).map(Level::to_string).collect();
        judgement.verdict = verdict;
        judgement.explanation = match strongest.is_empty() {
            true => format!("{text}. No level is proven"),
            false => format!("{text}. The strongest that holds: {}", strongest.join(", ")),
        };
        Ok(())
    }

    /// The level of the options; or else the strongest that all operations ask for; or else strict serializability.
    fn wanted_level(&self, calls: &[Call<'h>]) -> Result<Wanted, Error> {
        if let Some(name) = &self.options.level {
            return Wanted::named(name);
        }
        let mut levels = Vec::new();
        for call in calls {
            let Some(name) = call.field("level").filter(|name| !name.is_nil()) else { continue };
            let Some(level) = name.name().and_then(Level::named) else {
                let expected = name.is_not("`:level` to be an isolation level such as `:serializable`");
                return Err(self.legend.history.error(call.bad_input(expected)).into());
            };
            levels.push(level);
        }
        Ok(levels.into_iter().reduce(Level::common).unwrap_or(Isolation::Serializable.with(Order::RealTime)).into())
    }
}
