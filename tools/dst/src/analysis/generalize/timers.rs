//! Varies the timing of a candidate's runs.
//!
//! A fault at 1.2 s may fail every seed, only because an election times out just then. A change of that timeout would
//! end it. So in the second half of the search each seed draws the timeouts of the system, and the kept file does too.
//! Other timeouts are constants in the code, so the seeds of the search also stretch the times of the faults, which has
//! much the same effect.

use seedbed::Time;
use seedbed::scenario::{Every, ScenarioFile};
use toml::{Table, Value};

use super::rules::Rules;
use crate::analysis::shrink::case::{Case, params};
use crate::analysis::shrink::passes::work::{main_ns, set_main};
use crate::analysis::shrink::values::{set_at, value_at};
use crate::catalog::registry::Entry;
use crate::catalog::settings::Setting;

/// The factors between which a timeout is drawn.
const DRAWN: [f64; 2] = [0.8, 1.25];

/// The factors for the times of the faults. They change all times at once, and so are closer to 1.
pub(super) const STRETCHES: [f64; 3] = [1.0, 0.88, 1.13];

/// All combinations of the ends of this many ranges are validated.
const MAX_TIMERS: usize = 6;

/// Rounds a number to two significant digits, so that the file stays readable.
pub(super) fn rounded(number: f64) -> u64 {
    let unit = 10_f64.powf((number.max(1.0).log10().floor() - 1.0).max(0.0));
    ((number / unit).round() * unit) as u64
}

/// Returns the table `[system]` with a draw for each timeout that a swarm may vary.
pub(super) fn drawn(system: &Table, rules: &Rules, entry: &Entry<'_>) -> Table {
    let mut result = system.clone();
    let Ok(instance) = entry.system.instantiate(params(system)) else { return result };
    let complete = instance.params();

    // Timeouts constrain each other, so a range is added only if the system accepts it with the ends of all others.
    let mut corners = vec![params(system)];
    for setting in &rules.parameters {
        let Some(ends) = value_at(&complete, &setting.name).and_then(|value| range_around(value, setting)) else {
            continue;
        };
        let with_end = |corner: &Table, end: &Value| {
            let mut corner = corner.clone();
            set_at(&mut corner, &setting.name, end.clone());
            corner
        };
        let more = Vec::from_iter(corners.iter().flat_map(|corner| ends.iter().map(|end| with_end(corner, end))));
        if more.len() <= 1 << MAX_TIMERS && more.iter().all(|corner| rules.allows_parameters(corner.clone(), entry)) {
            corners = more;
            set_at(&mut result, &setting.name, Table::from_iter([("draw".to_owned(), ends.to_vec().into())]).into());
        }
    }
    result
}

/// The ends of the range around a duration, within the limits of its setting. `None` if it is no duration.
fn range_around(value: &Value, setting: &Setting) -> Option<[Value; 2]> {
    let is_in_ms = setting.name.ends_with("_ms");
    let number = |value: &Value| match value {
        Value::String(text) => text.parse().ok().map(Time::nanos),
        Value::Integer(ms) if is_in_ms => u64::try_from(*ms).ok(),
        _ => None,
    };
    let [low, high] = &setting.swarm.as_ref()?.get("limits")?.as_array()?[..] else { return None };
    let present = number(value)?;
    let shortest = rounded(present as f64 * DRAWN[0]).max(number(low)?);
    let longest = rounded(present as f64 * DRAWN[1]).min(number(high)?);
    let written = |end: u64| if is_in_ms { end.cast_signed().into() } else { Time::from_nanos(end).to_string().into() };
    (shortest < longest).then(|| [shortest, longest].map(written))
}

/// Returns the case with all times of its faults multiplied by a factor. So are the counts of its triggers, which an
/// extra message would change, but a low one is rounded to what it was.
pub(super) fn stretched(case: &Case, factor: f64) -> Case {
    let stretch = |time: Time| Time::from_nanos((time.nanos() as f64 * factor) as u64);
    let stretch_fixed = |every: Every| if let Every::Fixed(time) = every { Every::Fixed(stretch(time)) } else { every };
    let mut stretched = case.clone();
    for fault in &mut stretched.file.faults {
        fault.at = fault.at.map(stretch);
        fault.delay = fault.delay.map(stretch);
        fault.every = fault.every.map(stretch_fixed);
        fault.lasts = fault.lasts.map(stretch_fixed);
        if let Some(when) = &mut fault.when {
            when.nth = when.nth.map(|nth| (nth as f64 * factor).round() as u64);
        }
    }
    if case.file.faults.iter().any(|fault| fault.call.is_none()) {
        set_main(&mut stretched.file, stretch(Time::from_nanos(main_ns(case))).nanos());
    }
    stretched
}

/// Gives a file the random latency and schedule back that shrinking has removed.
pub(super) fn restore_jitter(file: &mut ScenarioFile, whole: &ScenarioFile) {
    for (table, original, key) in
        [(&mut file.network, &whole.network, "latency"), (&mut file.run, &whole.run, "schedule")]
    {
        table.remove(key);
        table.extend(original.get(key).map(|value| (key.to_owned(), value.clone())));
    }
}
