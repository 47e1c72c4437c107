//! The names of the counters that `[expect]` can refer to.

use seedbed_core::base::Effects;
use seedbed_core::fault::Fault;

use super::bounds::{Bounds, Unit};
use super::error::Diagnostic;

/// The name of the counter of crash states that were opened.
pub const STATES_OPENED: &str = "crash_states.opened";
/// The name of the counter of crash states that were drawn during a recovery.
pub(crate) const RECOVERY_STATES: &str = "crash_states.of_recovery";
/// The name of the counter of crash points at which crash states were enumerated.
pub const CRASH_POINTS: &str = "crash_states.points";
/// The name of the counter of enumerated crash states that were opened.
pub const STATES_ENUMERATED: &str = "crash_states.enumerated";
/// The name of the counter that is 1 if a run has more crash states than its limit allows.
pub const STATES_CUT: &str = "crash_states.cut";
/// The name of the counter that is 1 if all crash states of a run were opened.
pub const STATES_COMPLETE: &str = "crash_states.complete";

/// The only counter that is a duration, in milliseconds.
pub(super) const UNAVAILABLE: &str = "unavailable";

/// The name of a rule's counter. An unnamed rule (`fault-1`) has no counter.
pub(crate) fn counted_as(rule: &str) -> Option<String> {
    let position = |rest: &str| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_digit());
    (!rule.strip_prefix("fault-").is_some_and(position)).then(|| format!("rule.{rule}"))
}

/// The names of all counters except those of events and rules.
pub(crate) fn counted(ops: &[String]) -> Vec<String> {
    let mut names: Vec<String> = Fault::<()>::NAMES.iter().chain(Effects::NAMES).map(|&name| name.to_owned()).collect();
    names.extend(
        ["planted", "ops_ok", "ops_failed", "ops_unknown", UNAVAILABLE, STATES_OPENED, RECOVERY_STATES]
            .map(str::to_owned),
    );
    names.extend([CRASH_POINTS, STATES_ENUMERATED, STATES_CUT, STATES_COMPLETE].map(str::to_owned));
    names.extend(ops.iter().map(|op| format!("op.{op}.ok")));
    names
}

/// The help for a name such as `latency.p99`, which probably stands for a bound of `[[expect.window]]`.
pub(super) fn help_for_metric(name: &str) -> Option<String> {
    const BOUNDS: [(&[&str], &str); 7] = [
        (&["recovery", "outage", "failover", "downtime"], "outage.max = \"1s\""),
        (&["p50", "median"], "p50.max = \"50ms\""),
        (&["p90"], "p90.max = \"50ms\""),
        (&["p95", "p99", "p999"], "p99.max = \"50ms\""),
        (&["latency"], "latency.max = \"1s\""),
        (&["throughput"], "throughput.min = 100"),
        (&["availability", "success"], "ok.min = 0.98"),
    ];
    let is_meant = |words: &[&str]| name.split(['.', '_', '-']).any(|word| words.contains(&word));
    let (_, bound) = BOUNDS.into_iter().find(|(words, _)| is_meant(words))?;
    Some(format!("a metric is bounded in an [[expect.window]] entry, for example: {bound}"))
}

/// The error for bounds that do not have the unit of their counter.
pub(super) fn wrong_unit(name: &str, bounds: &Bounds) -> Option<Diagnostic> {
    if name == UNAVAILABLE && bounds.unit != Unit::Milliseconds {
        let help = format!("give it a unit: {name} = {{ max = \"800ms\" }}");
        Some(Diagnostic::error(format!("`{name}` is a duration")).label("found a number").help(help))
    } else if name != UNAVAILABLE && bounds.unit != Unit::Count {
        Some(Diagnostic::error(format!("`{name}` is a count")).label("found a duration").help("write a number"))
    } else {
        None
    }
}

/// A counter of availability. A run computes it only if `[expect]` names it.
#[derive(Clone, Copy)]
pub(crate) enum Availability<'a> {
    /// `unavailable`: the longest time in the main phase without a successful operation.
    Unavailable,
    /// `during.RULE` or `during.RULE.CLIENTS`: the successful operations that began and ended within one fault of a
    /// rule.
    During { rule: &'a str, clients: &'a str },
}

impl Availability<'_> {
    pub(crate) fn parse(name: &str) -> Option<Availability<'_>> {
        if name == UNAVAILABLE {
            return Some(Availability::Unavailable);
        }
        let rest = name.strip_prefix("during.")?;
        let (rule, clients) = rest.split_once('.').unwrap_or((rest, "*"));
        Some(Availability::During { rule, clients })
    }
}

/// Whether a minimum of this counter is a guarantee of the system, as every maximum is. That is so for the operations
/// that succeed during a fault. Any other minimum only says how much must happen for a test to count.
pub fn is_minimum_a_guarantee(counter: &str) -> bool {
    matches!(Availability::parse(counter), Some(Availability::During { .. }))
}
