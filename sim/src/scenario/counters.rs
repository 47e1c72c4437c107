//! The names of the counters that `[expect]` can refer to.

use crate::base::Effects;
use crate::fault::Fault;

/// The name of a rule's counter. An unnamed rule (`fault-1`) has no counter.
pub(crate) fn counted_as(rule: &str) -> Option<String> {
    let position = |rest: &str| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_digit());
    (!rule.strip_prefix("fault-").is_some_and(position)).then(|| format!("rule.{rule}"))
}

/// The names of all counters except those of events and rules.
pub(crate) fn counted(ops: &[String]) -> Vec<String> {
    let mut names: Vec<String> = Fault::<()>::NAMES.iter().chain(Effects::NAMES).map(|&name| name.to_owned()).collect();
    names.extend(["planted", "ops_ok", "ops_failed", "ops_unknown"].map(str::to_owned));
    names.extend(ops.iter().map(|op| format!("op.{op}.ok")));
    names
}
