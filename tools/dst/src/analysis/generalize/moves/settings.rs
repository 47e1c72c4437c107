//! The moves that vary the parameters of the system and the arguments of its workloads.
//!
//! Shrinking leaves one client with three operations, which suffices for one seed. Other seeds need more work to hit
//! the same window, or a parameter that widens it.

use seedbed::{Phase, Time};
use toml::{Table, Value};

use super::Edit;
use crate::analysis::generalize::dice::Dice;
use crate::analysis::generalize::timers::{self, rounded};
use crate::analysis::shrink::case::Section;
use crate::analysis::shrink::values::{drop_defaults, leaves, remove_at, set_at, value_at};
use crate::catalog::settings::Setting;

/// The arguments with which shrinking limits the operations of a workload.
const LIMITS: [&str; 2] = ["ops", "omit"];

/// Gives a parameter or an argument another value that a swarm could draw.
pub(super) fn vary(edit: &mut Edit<'_>) -> Option<()> {
    edit_settings(edit, |edit| {
        let rules = edit.context.rules;
        let params = edit.case.params();
        let instance = edit.context.entry.system.instantiate(params).ok()?;
        let file = &mut edit.case.file;
        if edit.dice.chance(0.55) {
            let setting = edit.dice.pick(&rules.parameters)?;
            let value = other_value(setting, value_at(&instance.params(), &setting.name), &mut edit.dice)?;
            set_at(&mut file.system, &setting.name, value);
        } else {
            let workload = edit.dice.pick(file.workloads.iter_mut().filter(|it| it.phase == Phase::Main))?;
            let setting = edit.dice.pick(rules.workload_args.get(&workload.name)?)?;
            let complete = instance.workload_args(&workload.name, workload.args.clone()).ok()?;
            let value = other_value(setting, value_at(&complete, &setting.name), &mut edit.dice)?;
            set_at(&mut workload.args, &setting.name, value);
            drop_defaults(&mut workload.args, &instance.workload_args(&workload.name, Table::new()).ok()?);
        }
        Some(())
    })
}

fn other_value(setting: &Setting, present: Option<&Value>, dice: &mut Dice) -> Option<Value> {
    let draw = setting.swarm.as_ref()?;
    if draw.get("chance").is_some() {
        return Some((!present?.as_bool()?).into());
    }
    if let Some(choices) = draw.get("one_of") {
        return dice.pick(choices.as_array()?).cloned();
    }
    let [low, high] = &draw.get("limits")?.as_array()?[..] else { return None };
    if dice.chance(0.45) {
        return dice.pick([low.clone(), high.clone()].into_iter().chain(Value::try_from(&setting.default)));
    }

    let number = |value: &Value| match value {
        Value::Integer(integer) => Some(*integer as f64),
        Value::Float(float) => Some(*float),
        Value::String(text) => text.parse().ok().map(|time: Time| time.nanos() as f64),
        _ => None,
    };
    let factor = dice.pick([0.25, 0.5, 2.0, 3.0])?;
    let new = (number(present?)? * factor).min(number(high)?).max(number(low)?);
    Some(match present? {
        Value::Integer(_) => (new.round() as i64).into(),
        Value::Float(_) => ((new * 1000.0).round() / 1000.0).into(),
        _ => Time::from_nanos(rounded(new)).to_string().into(),
    })
}

/// Gives most of the settings that may vary their defaults back. A swarm draws extreme values, under which the system
/// may do little, or do it slowly.
pub(super) fn reset(edit: &mut Edit<'_>) -> Option<()> {
    edit_settings(edit, |Edit { case, dice, context }| {
        let share = dice.pick([0.3, 0.7, 1.0])?;
        let mut reset = |table: &mut Table, settings: &[Setting]| {
            settings.iter().filter(|_| dice.chance(share)).for_each(|setting| remove_at(table, &setting.name));
        };
        reset(&mut case.file.system, &context.rules.parameters);
        for workload in case.file.workloads.iter_mut().filter(|workload| workload.phase == Phase::Main) {
            reset(&mut workload.args, context.rules.workload_args.get(&workload.name)?);
        }
        Some(())
    })
}

/// Gives one setting, or all of a table, the value that it had before shrinking.
pub(super) fn restore(edit: &mut Edit<'_>) -> Option<()> {
    if edit.dice.chance(0.25) {
        return unlimit_work(edit);
    }
    edit_settings(edit, |edit| {
        let whole = &edit.context.rules.whole;
        let file = &mut edit.case.file;
        let mut tables = vec![(&mut file.system, &whole.system), (&mut file.disk, &whole.disk)];
        for workload in &mut file.workloads {
            let original = whole.workloads.iter().find(|it| it.name == workload.name && it.phase == workload.phase);
            tables.extend(original.map(|original| (&mut workload.args, &original.args)));
        }

        let (table, original) = edit.dice.pick(tables.into_iter().filter(|(table, original)| **table != **original))?;
        let keys = leaves(table).into_iter().chain(leaves(original));
        let key = edit.dice.pick(keys.filter(|key| value_at(table, key) != value_at(original, key)))?;
        match value_at(original, &key) {
            _ if edit.dice.chance(0.2) => table.clone_from(original),
            Some(value) => set_at(table, &key, value.clone()),
            None => remove_at(table, &key),
        }
        Some(())
    })
}

/// Gives the system, its workloads and its network all the settings that they had before shrinking.
pub(super) fn restore_all(edit: &mut Edit<'_>) -> Option<()> {
    edit_settings(edit, |edit| {
        let whole = &edit.context.rules.whole;
        let file = &mut edit.case.file;
        file.system.clone_from(&whole.system);
        file.workloads.clone_from(&whole.workloads);
        timers::restore_jitter(file, whole);
        Some(())
    })
}

/// Lets the clients work for as long as they did before shrinking.
pub(super) fn unlimit_work(edit: &mut Edit<'_>) -> Option<()> {
    let whole = &edit.context.rules.whole;
    for workload in edit.case.file.workloads.iter_mut().filter(|_| edit.context.decisive_ns.start == 0) {
        let original = whole.workloads.iter().find(|it| it.name == workload.name && it.phase == workload.phase);
        for key in LIMITS {
            workload.args.remove(key);
            // The input may have been shrunk before. Its limits then stay only in the workloads that must end.
            let kept = original.filter(|_| workload.phase != Phase::Main).and_then(|original| original.args.get(key));
            workload.args.extend(kept.map(|value| (key.to_owned(), value.clone())));
        }
    }
    Some(())
}

/// Applies a change of settings, unless the rules refuse its result. A setting affects a run from its beginning, so a
/// search of continuations changes none.
fn edit_settings(edit: &mut Edit<'_>, change: impl FnOnce(&mut Edit<'_>) -> Option<()>) -> Option<()> {
    let context = edit.context;
    if context.decisive_ns.start > 0 {
        return None;
    }
    change(edit)?;
    drop_defaults(&mut edit.case.file.system, &Section::System.defaults(context.entry));
    context.rules.allows_parameters(edit.case.params(), context.entry).then_some(())
}
