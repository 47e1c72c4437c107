//! The leases and timeouts of a system, around which a swarm draws the durations of some faults.
//!
//! A fault that ends just before or just after such a time finds the nodes in disagreement about whether it has
//! expired. A system declares nothing for this: every parameter that is a duration of a plausible size counts.

use seedbed_core::base::Time;
use toml::{Table, Value};

/// The system's `timeout`, half of it, and those of its `params` that are within a factor of ten below it, or of three
/// above. Shorter durations are periods and latencies, and longer ones would outlast a run.
pub(super) fn of(timeout: Time, params: &Table) -> Vec<Time> {
    let mut timers = vec![timeout, Time::from_nanos(timeout.nanos() / 2)];
    params.values().for_each(|value| collect(value, &mut timers));
    timers.retain(|timer| (timeout.nanos() / 10..=timeout.nanos().saturating_mul(3)).contains(&timer.nanos()));
    timers
}

fn collect(value: &Value, durations: &mut Vec<Time>) {
    match value {
        Value::String(text) => durations.extend(text.parse::<Time>()),
        Value::Table(table) => table.values().for_each(|value| collect(value, durations)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_are_the_durations_near_the_timeout_at_any_depth() {
        let params = toml::toml! { mode = "lease" ttl = "1h" tick = "20ms" leases = { read = "300ms", count = 200 } };
        assert_eq!(of(Time::from_secs(1), &params), [1000, 500, 300].map(Time::from_millis));
    }
}
