//! The mutations: each drops, repeats, swaps or alters one part of a history.

use super::*;

pub(super) const ALL: &[Mutation<Op>] = &[
    ("drop op", |history, draws| draws.pick(0..history.len()).map(|nth| drop(history.remove(nth)))),
    ("repeat op", |history, draws| {
        let op = draws.pick(&*history)?.clone();
        let delay = draws.below(60);
        history.push(Op { invoked: op.invoked + delay, ended: op.ended + delay, ..op });
        Some(())
    }),
    ("swap ops", |history, draws| {
        let [one, other] = two(history, draws)?;
        (one.invoked, one.ended, other.invoked, other.ended) = (other.invoked, other.ended, one.invoked, one.ended);
        Some(())
    }),
    ("invoke earlier", |history, draws| draws.pick(history).map(|op| op.invoked = draws.below(op.invoked + 1))),
    ("drop end", |history, draws| end(history, draws, End::Ok, End::Open)),
    ("ok to info", |history, draws| end(history, draws, End::Ok, End::Info)),
    ("ok to fail", |history, draws| end(history, draws, End::Ok, End::Fail)),
    ("fail to ok", |history, draws| end(history, draws, End::Fail, End::Ok)),
    ("info to ok", |history, draws| end(history, draws, End::Info, End::Ok)),
    ("info to fail", |history, draws| end(history, draws, End::Info, End::Fail)),
    ("alter key", |history, draws| draws.pick(steps(history)).map(|step| step.key = 1 - step.key)),
    ("alter value", |history, draws| draws.pick(steps(history)).map(|step| alter(&mut step.value, draws))),
    ("alter result", |history, draws| {
        match draws.pick(results(history))? {
            Found::Flag(flag) => *flag = !*flag,
            Found::Number(number) => alter(number, draws),
            Found::Maybe(value) => *value = Some(draws.below(6) as i64).filter(|value| *value > 0),
            Found::Many(items) => alter(draws.pick(items)?, draws),
            Found::Pairs(pairs) => alter(&mut draws.pick(pairs)?.1, draws),
            Found::Done => return None,
        }
        Some(())
    }),
    ("swap results", |history, draws| {
        let f = draws.pick(steps(history))?.f;
        let mut alike = Vec::from_iter(steps(history).filter(|step| step.f == f && step.found != Found::Done));
        two(&mut alike, draws).map(|[one, other]| std::mem::swap(&mut one.found, &mut other.found))
    }),
    ("drop element", |history, draws| rearrange(history, draws, |places, nth| _ = places.remove(nth))),
    ("repeat element", |history, draws| rearrange(history, draws, |places, nth| places.insert(nth, nth))),
    ("swap elements", |history, draws| rearrange(history, draws, |places, nth| places.swap(0, nth))),
];

fn steps(history: &mut [Op]) -> impl Iterator<Item = &mut Step> {
    history.iter_mut().filter(|op| op.end != End::Fail).flat_map(|op| &mut op.steps)
}

fn results(history: &mut [Op]) -> impl Iterator<Item = &mut Found> {
    history.iter_mut().filter(|op| op.end == End::Ok).flat_map(|op| &mut op.steps).map(|step| &mut step.found)
}

fn two<'a, T>(items: &'a mut [T], draws: &mut Draws) -> Option<[&'a mut T; 2]> {
    let places = [draws.pick(0..items.len())?, draws.below(items.len())];
    items.get_disjoint_mut(places).ok()
}

fn end(history: &mut [Op], draws: &mut Draws, from: End, to: End) -> Option<()> {
    draws.pick(history.iter_mut().filter(|op| op.end == from)).map(|op| op.end = to)
}

fn alter(number: &mut i64, draws: &mut Draws) {
    *number = (*number + draws.below(7) as i64 - 3).abs();
}

/// Changes the elements of one read. `change` is given their places, and one of these.
fn rearrange(history: &mut [Op], draws: &mut Draws, change: fn(&mut Vec<usize>, usize)) -> Option<()> {
    fn apply<T: Copy>(items: &mut Vec<T>, draws: &mut Draws, change: fn(&mut Vec<usize>, usize)) -> Option<()> {
        let mut places = Vec::from_iter(0..items.len());
        change(&mut places, draws.pick(0..items.len())?);
        *items = places.into_iter().map(|place| items[place]).collect();
        Some(())
    }
    match draws.pick(results(history))? {
        Found::Many(items) => apply(items, draws, change),
        Found::Pairs(pairs) => apply(pairs, draws, change),
        _ => None,
    }
}
