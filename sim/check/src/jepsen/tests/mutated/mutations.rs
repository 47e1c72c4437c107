//! The mutations: each drops, repeats, swaps or alters one part of a history.
//!
//! A mutation fails with [`NotApplicable`] if the history has no part to which it applies.

use std::mem;

use super::*;
use crate::mutation::NotApplicable;

type Ops = Vec<Op>;

/// A repeated operation is delayed by less than this, so that it may overlap the original or follow it.
const MAX_DELAY: usize = 60;

pub(super) const ALL: &[Mutation<Op>] = &[
    ("drop op", drop_op),
    ("repeat op", repeat_op),
    ("swap ops", swap_ops),
    ("invoke earlier", invoke_earlier),
    ("drop end", |history, draws| change_end(history, draws, End::Ok, End::Open)),
    ("ok to info", |history, draws| change_end(history, draws, End::Ok, End::Info)),
    ("ok to fail", |history, draws| change_end(history, draws, End::Ok, End::Fail)),
    ("fail to ok", |history, draws| change_end(history, draws, End::Fail, End::Ok)),
    ("info to ok", |history, draws| change_end(history, draws, End::Info, End::Ok)),
    ("info to fail", |history, draws| change_end(history, draws, End::Info, End::Fail)),
    ("alter key", alter_key),
    ("alter value", alter_value),
    ("alter result", alter_result),
    ("swap results", swap_results),
    ("drop element", |history, draws| edit_read(history, draws, Edit::Drop)),
    ("repeat element", |history, draws| edit_read(history, draws, Edit::Repeat)),
    ("swap elements", |history, draws| edit_read(history, draws, Edit::SwapWithFirst)),
];

fn drop_op(history: &mut Ops, draws: &mut Draws) -> Result<(), NotApplicable> {
    let index = draws.pick(0..history.len())?;
    history.remove(index);
    Ok(())
}

fn repeat_op(history: &mut Ops, draws: &mut Draws) -> Result<(), NotApplicable> {
    let op = draws.pick(history.iter())?.clone();
    let delay = draws.below(MAX_DELAY);
    history.push(Op { invoked: op.invoked + delay, ended: op.ended + delay, ..op });
    Ok(())
}

fn swap_ops(history: &mut Ops, draws: &mut Draws) -> Result<(), NotApplicable> {
    let [one, other] = pick_two(history, draws)?;
    mem::swap(&mut one.invoked, &mut other.invoked);
    mem::swap(&mut one.ended, &mut other.ended);
    Ok(())
}

fn invoke_earlier(history: &mut Ops, draws: &mut Draws) -> Result<(), NotApplicable> {
    let op = draws.pick(history)?;
    op.invoked = draws.below(op.invoked + 1);
    Ok(())
}

fn change_end(history: &mut [Op], draws: &mut Draws, from: End, to: End) -> Result<(), NotApplicable> {
    let op = draws.pick(history.iter_mut().filter(|op| op.end == from))?;
    op.end = to;
    Ok(())
}

fn alter_key(history: &mut Ops, draws: &mut Draws) -> Result<(), NotApplicable> {
    let step = draws.pick(steps(history))?;
    step.key = 1 - step.key;
    Ok(())
}

fn alter_value(history: &mut Ops, draws: &mut Draws) -> Result<(), NotApplicable> {
    let step = draws.pick(steps(history))?;
    alter_number(&mut step.value, draws);
    Ok(())
}

fn alter_result(history: &mut Ops, draws: &mut Draws) -> Result<(), NotApplicable> {
    match draws.pick(results(history))? {
        Found::Flag(flag) => *flag = !*flag,
        Found::Number(number) => alter_number(number, draws),
        Found::Maybe(value) => *value = draws.pick([None, Some(1), Some(2), Some(3), Some(4), Some(5)])?,
        Found::Many(items) => {
            let item = draws.pick(items)?;
            alter_number(item, draws);
        }
        Found::Pairs(pairs) => {
            let (_, value) = draws.pick(pairs)?;
            alter_number(value, draws);
        }
        Found::Done => return Err(NotApplicable),
    }
    Ok(())
}

/// Swaps the results of two steps that have the same function.
fn swap_results(history: &mut Ops, draws: &mut Draws) -> Result<(), NotApplicable> {
    let f = draws.pick(steps(history))?.f;
    let mut alike = Vec::from_iter(steps(history).filter(|step| step.f == f && step.found != Found::Done));
    let [one, other] = pick_two(&mut alike, draws)?;
    mem::swap(&mut one.found, &mut other.found);
    Ok(())
}

/// A change to one element in the result of a read.
enum Edit {
    Drop,
    Repeat,
    SwapWithFirst,
}

fn edit_read(history: &mut [Op], draws: &mut Draws, edit: Edit) -> Result<(), NotApplicable> {
    match draws.pick(results(history))? {
        Found::Many(items) => edit_element(items, draws, edit),
        Found::Pairs(pairs) => edit_element(pairs, draws, edit),
        _ => Err(NotApplicable),
    }
}

fn edit_element<T: Copy>(items: &mut Vec<T>, draws: &mut Draws, edit: Edit) -> Result<(), NotApplicable> {
    let index = draws.pick(0..items.len())?;
    match edit {
        Edit::Drop => {
            items.remove(index);
        }
        Edit::Repeat => items.insert(index, items[index]),
        Edit::SwapWithFirst => items.swap(0, index),
    }
    Ok(())
}

/// The steps of the operations that have not failed.
fn steps(history: &mut [Op]) -> impl Iterator<Item = &mut Step> {
    history.iter_mut().filter(|op| op.end != End::Fail).flat_map(|op| &mut op.steps)
}

/// The results of the successful operations.
fn results(history: &mut [Op]) -> impl Iterator<Item = &mut Found> {
    history.iter_mut().filter(|op| op.end == End::Ok).flat_map(|op| &mut op.steps).map(|step| &mut step.found)
}

/// Draws two items. Fails if both draws give the same one.
fn pick_two<'a, T>(items: &'a mut [T], draws: &mut Draws) -> Result<[&'a mut T; 2], NotApplicable> {
    let first = draws.pick(0..items.len())?;
    let second = draws.below(items.len());
    items.get_disjoint_mut([first, second]).map_err(|_| NotApplicable)
}

/// Changes a number by up to 3 in either direction, and drops its sign.
fn alter_number(number: &mut i64, draws: &mut Draws) {
    let change = draws.below(7) as i64 - 3;
    *number = (*number + change).abs();
}
