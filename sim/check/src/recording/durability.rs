//! Whether committed transactions last.
//!
//! An isolation level without real-time order lets a read miss any transaction, so it cannot tell a lost one from a
//! stale snapshot. But a read that follows a long pause must show all that were committed before.

use std::collections::BTreeMap;

use super::changes::describe;
use super::{Function, Numbers, Recording, Request};
use crate::jepsen::Value;
use crate::{Violation, Violations};

/// Checks that each of the transactions for which `is_final` holds has read all appends that were committed before it
/// began. The violation is `lost`.
pub fn lost(recording: &Recording, is_final: impl Fn(&Request) -> bool) -> Violations {
    let mut appends: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    let mut violations = Violations::default();
    for request in recording.requests.iter().filter(|request| request.function == Function::Transaction) {
        let Some((at, reply)) = request.success() else { continue };
        let results = reply.value.items().unwrap_or_default().iter().filter_map(|step| step.items()?.get(2));
        for ((function, key), value) in request.accesses().into_iter().zip(results) {
            let committed = appends.entry(key).or_default();
            if function == Function::Append {
                committed.push((at, value, request));
            } else if is_final(request) {
                let is_read = |append: &Value| value.items().unwrap_or_default().contains(append);
                let missing = committed.iter().find(|(end, append, _)| *end < request.invoked && !is_read(append));
                violations.extend(missing.map(|(end, append, writer)| {
                    let append = describe(key, Some(append), Numbers::default());
                    Violation::about("lost", format!("the final read at {at} lacks {append}, from {writer}"))
                        .at(at.ns)
                        .citing(end.ns)
                        .on_key(key)
                }));
            }
        }
    }
    violations
}
