//! Checks a history of transactions against an isolation level.
//!
//! Elle names more levels than the checker can decide. Each of those lies between two levels that the checker does
//! decide: it is violated if the weaker one is violated, and it holds if the stronger one holds. Some are also violated
//! by a lost update.

use super::history::Call;
use super::legend::Legend;
use super::transactions::{key_legend, parse_transactions};
use super::{Anomaly, Error, History, Judgement, Model, Options, Validity};
use crate::Violation;
use crate::transactions::{self, Isolation, Level, Notation, Order};
use crate::values::Values;
use crate::violation::Printer;

/// Checks the transactions, and writes the result to `judgement`.
pub(super) fn check<'h>(
    calls: &[Call<'h>],
    model: Model,
    options: &Options,
    legend: &Legend<'h>,
    judgement: &mut Judgement,
) -> Result<(), Error> {
    let history = legend.history;
    let RequestedLevel { name, weaker, stronger, forbids_lost_updates } = match &options.level {
        Some(name) => RequestedLevel::parse(name)?,
        None => common_level(calls, history)?.into(),
    };
    let all = parse_transactions(calls, model, options.initial.as_ref(), legend).map_err(|bad| history.error(bad))?;
    if judgement.counts.ok == 0 {
        judgement.conclude_nothing_succeeded();
        return Ok(());
    }

    let printer = Printer { process: &|process| history.process(process), time: &|at| history.moment(at) };
    let keys = key_legend(calls, legend);
    let notation = Notation { keys: keys.map_or(Values::DECIMAL, Legend::values), values: legend.values() };
    let report = transactions::check_with(&all, printer, notation, options.budget);
    judgement.anomalies = report.anomalies.iter().map(|anomaly| locate(anomaly, history)).collect();
    let is_forbidden = |anomaly: &transactions::Anomaly| {
        anomaly.is_forbidden_by(weaker) || forbids_lost_updates && anomaly.is_lost_update()
    };
    let mention = |violation: Violation, key: u64, value: u64| {
        let key = keys.map_or(key.into(), |keys| keys.value(key.into()).to_json());
        violation.with("key", &key).with("value", &legend.value(value.into()).to_json())
    };
    judgement.violations.extend(report.violations_where(&is_forbidden, &name, &mention));

    let proven: Vec<Level> = Level::all().filter(|level| report.holds(*level)).collect();
    judgement.holds = proven.iter().map(Level::to_string).collect();

    let (verdict, text) = if !judgement.violations.is_empty() {
        (Validity::Fail, format!("not {name}"))
    } else if report.holds(stronger) {
        (Validity::Pass, name)
    } else if weaker == stronger {
        (Validity::Unknown, format!("no violation found, but the search was incomplete, so {name} is not proven"))
    } else {
        (Validity::Unknown, format!("no violation of {weaker} found, but {name} can only be proven via {stronger}"))
    };
    judgement.conclude(verdict, format!("{text}. {}", describe_strongest(&proven)));
    Ok(())
}

/// Expresses an anomaly of the checker in the lines and times of the history.
fn locate(anomaly: &transactions::Anomaly, history: &History) -> Anomaly {
    Anomaly {
        name: anomaly.name(),
        line: history.location(anomaly.at).map(|location| location.line),
        at_ns: history.time(anomaly.at),
        explanation: anomaly.explanation.clone(),
    }
}

/// Names the proven levels that no other proven level implies.
fn describe_strongest(proven: &[Level]) -> String {
    let is_implied = |level: &Level| proven.iter().any(|other| other != level && other.implies(*level));
    let strongest: Vec<String> = proven.iter().filter(|level| !is_implied(level)).map(Level::to_string).collect();
    if strongest.is_empty() {
        "No level is proven".to_owned()
    } else {
        format!("The strongest that holds: {}", strongest.join(", "))
    }
}

/// The strongest level that the `:level` of every operation implies. The default is strict serializability.
fn common_level(calls: &[Call<'_>], history: &History) -> Result<Level, Error> {
    let mut levels = Vec::new();
    for call in calls {
        let Some(name) = call.field("level").filter(|name| !name.is_nil()) else { continue };
        let Some(level) = name.name().and_then(Level::named) else {
            let message = name.expected("`:level` to be an isolation level such as `:serializable`");
            return Err(history.error(call.bad_input(message)).into());
        };
        levels.push(level);
    }
    Ok(levels.into_iter().reduce(Level::common).unwrap_or(Isolation::Serializable.with(Order::RealTime)))
}

/// The level to check, with its bounds. The bounds are equal if the checker decides the level itself.
struct RequestedLevel {
    name: String,
    weaker: Level,
    stronger: Level,
    /// Whether the level forbids lost updates although `weaker` allows them.
    forbids_lost_updates: bool,
}

impl RequestedLevel {
    fn parse(name: &str) -> Result<RequestedLevel, Error> {
        if let Some(level) = Level::named(name) {
            return Ok(level.into());
        }
        let Some(level) = ELLE_LEVELS.iter().find(|level| level.has_name(name.trim_start_matches(':'))) else {
            return Err(Error::options(format!("unknown isolation level `{name}`"), list_levels()));
        };
        Ok(RequestedLevel {
            name: level.name.replace('-', " "),
            weaker: level.weaker.with(Order::Any),
            stronger: level.stronger.with(Order::Any),
            forbids_lost_updates: level.forbids_lost_updates,
        })
    }
}

impl From<Level> for RequestedLevel {
    fn from(level: Level) -> RequestedLevel {
        RequestedLevel { name: level.to_string(), weaker: level, stronger: level, forbids_lost_updates: false }
    }
}

fn list_levels() -> String {
    let plain: Vec<_> = Level::all().filter(|level| level.order == Order::Any).map(Level::name).collect();
    format!(
        "levels: {}; each also prefixed by `strong-session-` or `strong-`; strict-serializable; and Elle's {}",
        plain.join(", "),
        ELLE_LEVELS.map(|level| level.name).join(", ")
    )
}

/// A level of Elle's `consistency_model.clj` that the checker can only bound.
struct ElleLevel {
    name: &'static str,
    /// The name in Adya's thesis, if it has one.
    adya: Option<&'static str>,
    weaker: Isolation,
    stronger: Isolation,
    forbids_lost_updates: bool,
}

impl ElleLevel {
    const fn new(name: &'static str, adya: Option<&'static str>, weaker: Isolation, stronger: Isolation) -> ElleLevel {
        ElleLevel { name, adya, weaker, stronger, forbids_lost_updates: false }
    }

    const fn without_lost_updates(self) -> ElleLevel {
        ElleLevel { forbids_lost_updates: true, ..self }
    }

    fn has_name(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name) || self.adya.is_some_and(|adya| adya.eq_ignore_ascii_case(name))
    }
}

const ELLE_LEVELS: [ElleLevel; 11] = {
    use Isolation::*;
    [
        ElleLevel::new("cursor-stability", Some("PL-CS"), ReadCommitted, RepeatableRead).without_lost_updates(),
        ElleLevel::new("monotonic-view", Some("PL-2L"), ReadCommitted, SnapshotIsolation),
        ElleLevel::new("monotonic-snapshot-read", Some("PL-MSR"), ReadCommitted, SnapshotIsolation),
        ElleLevel::new("consistent-view", Some("PL-2+"), MonotonicAtomicView, SnapshotIsolation).without_lost_updates(),
        ElleLevel::new("forward-consistent-view", Some("PL-FCV"), MonotonicAtomicView, SnapshotIsolation)
            .without_lost_updates(),
        ElleLevel::new("update-serializable", Some("PL-3U"), MonotonicAtomicView, Serializable).without_lost_updates(),
        ElleLevel::new("read-atomic", None, MonotonicAtomicView, SnapshotIsolation),
        ElleLevel::new("update-atomic", None, MonotonicAtomicView, SnapshotIsolation).without_lost_updates(),
        ElleLevel::new("causal-cerone", None, MonotonicAtomicView, SnapshotIsolation),
        ElleLevel::new("parallel-snapshot-isolation", None, MonotonicAtomicView, SnapshotIsolation)
            .without_lost_updates(),
        ElleLevel::new("prefix", None, MonotonicAtomicView, SnapshotIsolation),
    ]
};
