//! The leases and timeouts of a system, around which a swarm draws the durations of some faults.
//!
//! A fault that ends just before or just after such a time finds the nodes in disagreement about whether it has
//! expired. A system declares nothing for this: every parameter that is a duration of a plausible size counts.

use seedbed_core::base::Time;
use toml::{Table, Value};

/// The system's `timeout`, half of it, and those of its `params` that are within a factor of ten below it, or of three
/// above. Shorter durations are periods and latencies, and longer ones would outlast a run.
pub(super) fn find(timeout: Time, params: &Table) -> Vec<Time> {
    let mut timers = vec![timeout, Time::from_nanos(timeout.nanos() / 2)];
    for value in params.values() {
        collect_durations(value, &mut timers);
    }

    let plausible_ns = timeout.nanos() / 10..=timeout.nanos().saturating_mul(3);
    timers.retain(|timer| plausible_ns.contains(&timer.nanos()));
    timers
}

fn collect_durations(value: &Value, durations: &mut Vec<Time>) {
    match value {
        Value::String(text) => durations.extend(text.parse::<Time>()),
        Value::Table(table) => table.values().for_each(|value| collect_durations(value, durations)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_are_the_durations_near_the_timeout_at_any_depth() {
        let params = toml::toml! { mode = "lease" ttl = "1h" tick = "20ms" leases = { read = "300ms", count = 200 } };
        assert_eq!(find(Time::from_secs(1), &params), [1000, 500, 300].map(Time::from_millis));
    }
}
