//! A correct server for every model: the sequential specifications, and histories of concurrent clients.

use super::*;

/// The initial balance of both accounts.
pub(super) const BALANCE: i64 = 6;

/// What each key holds: its elements, its amounts, the parts of its value, or its owner.
pub(super) type State = [Vec<i64>; 2];

/// Performs a step, and returns its result. Returns `None` if it would block.
pub(super) fn apply(model: Model, state: &mut State, &Step { f, key, value, other, .. }: &Step) -> Option<Found> {
    let entries = || (0..).zip(&*state).flat_map(|(key, items)| items.iter().map(move |item| (key, *item)));
    let received = state[1].iter().sum::<i64>() - state[0].iter().sum::<i64>();
    let items = &state[key];
    let sum = state[key].iter().sum();
    let found = match (f, model) {
        ("read", Model::Bank) => Found::Pairs(vec![(0, BALANCE + received), (1, BALANCE - received)]),
        ("read" | "fetch-add", Model::Counter) => Found::Number(sum),
        ("read", Model::Log) => Found::Number(items.len() as i64),
        ("append", Model::Log) | ("send", _) => Found::Number(items.len() as i64 + 1),
        ("read", Model::Set) => Found::Many(BTreeSet::from_iter(items.clone()).into_iter().collect()),
        ("read" | "r", Model::List | Model::ListAppend) | ("get" | "drain", _) => Found::Many(items.clone()),
        ("read" | "r" | "pop", _) => Found::Maybe(items.last().copied()),
        ("dequeue", _) => Found::Maybe(items.first().copied()),
        ("scan", _) => Found::Pairs(entries().collect()),
        ("poll", _) => Found::Pairs((1..).zip(items.clone()).filter(|(offset, _)| *offset >= other).collect()),
        ("list-committed-offsets", _) => Found::Number(0),
        ("cas", _) => Found::Flag(*items == [other]),
        ("contains", _) => Found::Flag(items.contains(&value)),
        ("delete", _) => Found::Flag(!items.is_empty()),
        ("try-acquire", _) => Found::Flag(items.is_empty()),
        ("release", _) => Found::Flag(*items == [value]),
        ("acquire", _) if !items.is_empty() => return None,
        ("transfer", _) if value > BALANCE + if key == 0 { received } else { -received } => return None,
        _ => Found::Done,
    };
    let items = &mut state[key];
    match f {
        _ if found == Found::Flag(false) => {}
        "write" | "w" | "put" | "cas" | "acquire" | "try-acquire" => *items = vec![value],
        "add" | "fetch-add" | "append" | "enqueue" | "send" | "transfer" => items.push(value),
        "insert" => items.insert(items.len().min(other as usize), value),
        "remove" => items.retain(|item| *item != value),
        "delete" | "release" | "drain" => items.clear(),
        "pop" => items.truncate(items.len().saturating_sub(1)),
        "dequeue" => drop(items.drain(..items.len().min(1))),
        _ => {}
    }
    Some(found)
}

/// The functions of a model. The first one reads a key in the end.
fn functions(Case(model, level): &Case) -> &'static [&'static str] {
    match model {
        Model::ListAppend => &["r", "append", "append", "scan"],
        Model::RwRegister | Model::MultiRegister => &["r", "w"],
        Model::Register => &["read", "write", "cas"],
        Model::Kv => &["get", "put", "append"],
        Model::Store => &["get", "put", "append", "cas", "delete", "scan"],
        Model::Counter | Model::Set if !level.is_empty() => &["read", "add", "add"],
        Model::Counter => &["read", "add", "fetch-add"],
        Model::Set => &["read", "add", "add", "add", "remove", "contains"],
        Model::List => &["read", "append", "insert", "pop"],
        Model::Queue => &["drain", "enqueue", "enqueue", "enqueue", "dequeue", "dequeue"],
        Model::Lock => &["try-acquire", "acquire", "release"],
        Model::Log => &["read", "append"],
        Model::Bank => &["read", "transfer", "transfer"],
        Model::Kafka => &["poll", "send", "send", "send", "commit-offsets", "list-committed-offsets"],
    }
}

/// A strictly serializable history, which is correct at every level. It ends with final reads.
pub(super) fn history(case: &Case, draws: &mut Draws) -> Vec<Op> {
    let model = case.0;
    let functions = functions(case);
    let has_steps = model.is_transactional() || model == Model::MultiRegister;
    let (len, finals) = if has_steps { (2 + draws.below(2), 1) } else { (2 + draws.below(4), 2) };
    let keys = 1 + draws.below(2);
    let mut state = State::default();
    let mut fresh = 0;
    let operation = |nth: usize| {
        let is_final = nth >= len;
        let step = |place: usize| {
            fresh += 1;
            let value = match model {
                Model::ListAppend | Model::RwRegister | Model::Kafka => fresh,
                Model::Counter => [1, 2, 5, -3][draws.below(4)],
                _ => 1 + draws.below(3) as i64,
            };
            let (f, key) = if is_final { (0, nth + place) } else { (draws.below(functions.len()), draws.below(2)) };
            Step { f: functions[f], key: key % keys, value, other: draws.below(3) as i64, found: Found::Done }
        };
        let mut steps = Vec::from_iter((0..if has_steps { 2 + nth % 2 * usize::from(!is_final) } else { 1 }).map(step));
        let ends = [End::Ok, End::Ok, End::Ok, End::Ok, End::Ok, End::Fail, End::Info, End::Open];
        let mut end = if is_final { End::Ok } else { ends[draws.below(ends.len())] };
        let mut after = state.clone();
        for step in &mut steps {
            match apply(model, &mut after, step) {
                Some(found) => step.found = found,
                None => end = End::Fail,
            }
        }
        if end == End::Ok || end != End::Fail && draws.below(2) == 0 {
            state = after;
        }
        // The operation takes effect at this time.
        let (at, reach) = if is_final { (50 + 10 * nth, 8) } else { (20 + 10 * nth, 15) };
        Op {
            process: draws.below(2),
            invoked: at - 1 - draws.below(reach),
            ended: at + draws.below(reach),
            end,
            steps,
            is_final,
        }
    };
    (0..len + finals).map(operation).collect()
}
