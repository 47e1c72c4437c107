//! The guarantee of each model and level, by brute force.

use super::server::{BALANCE, State, apply};
use super::*;
use crate::transactions::reference::levels;
use crate::transactions::{Access, Status, Transaction};

pub(super) fn is_legal(Case(model, level): &Case, history: &[Op]) -> bool {
    let each_key = |holds: &dyn Fn(&[&Op]) -> bool| {
        (0..2).all(|key| holds(&Vec::from_iter(history.iter().filter(|op| op.steps[0].key == key))))
    };
    match (*model, &**level) {
        (Model::ListAppend | Model::RwRegister, _) => {
            levels::holds(&Vec::from_iter(history.iter().map(transaction)), Level::named(level).unwrap())
        }
        (Model::Set, "eventual") => each_key(&eventual_set),
        (Model::Counter, "eventual") => each_key(&eventual_counter),
        (Model::Counter, "bounds") => each_key(&bounded_counter),
        (Model::Queue, "eventual") => each_key(&eventual_queue),
        (Model::Queue, _) => each_key(&fifo_queue),
        (Model::Log, _) => each_key(&log),
        (Model::Kafka, _) => each_key(&kafka),
        (Model::Bank, _) => bank(&Vec::from_iter(history)),
        _ => is_linearizable(&Vec::from_iter(history), &State::default(), &|state, op| perform(*model, state, op)),
    }
}

/// Some order of the successful operations, and of some unknown ones, respects real time and the specification.
fn is_linearizable<S>(rest: &[&Op], state: &S, step: &dyn Fn(&S, &Op) -> Option<S>) -> bool {
    // The parts of one operation keep their order.
    let waits = |nth: usize| {
        rest.iter().any(|op| op.precedes(rest[nth])) || rest[..nth].iter().any(|op| op.invoked == rest[nth].invoked)
    };
    rest.iter().all(|op| op.end != End::Ok)
        || (0..rest.len()).filter(|nth| rest[*nth].end != End::Fail && !waits(*nth)).any(|nth| {
            step(state, rest[nth])
                .is_some_and(|next| is_linearizable(&[&rest[..nth], &rest[nth + 1..]].concat(), &next, step))
        })
}

/// The next state, if the server would have returned the results of the operation.
fn perform(model: Model, state: &State, op: &Op) -> Option<State> {
    let mut state = state.clone();
    for step in &op.steps {
        let mut found = step.found.clone();
        if let (Model::Set, Found::Many(elements)) = (model, &mut found) {
            elements.sort_unstable();
        }
        apply(model, &mut state, step).filter(|expected| op.end != End::Ok || *expected == found)?;
    }
    Some(state)
}

/// A drain dequeues until it finds the queue empty. With an unknown outcome, it may dequeue any number of elements.
fn fifo_queue(history: &[&Op]) -> bool {
    let parts = |&op: &&Op| {
        let found = match (op.steps[0].f, op.end) {
            ("drain", End::Ok) => elements(op).into_iter().map(Some).chain([None]).collect(),
            ("drain", _) => vec![None; calls(history, "enqueue").count()],
            _ => return vec![op.clone()],
        };
        let dequeue = |found| Step { f: "dequeue", found: Found::Maybe(found), ..op.steps[0].clone() };
        found.into_iter().map(|found| Op { steps: vec![dequeue(found)], ..op.clone() }).collect()
    };
    let parts = Vec::from_iter(history.iter().flat_map(parts));
    is_linearizable(&Vec::from_iter(&parts), &State::default(), &|state, op| perform(Model::Queue, state, op))
}

/// Linearizability of a log that also has entries of its own, so that it may grow at any time.
fn log(history: &[&Op]) -> bool {
    let step =
        |last: &i64, op: &Op| Some(number(op)).filter(|index| index > last || index == last && op.steps[0].f == "read");
    is_linearizable(&Vec::from_iter(history.iter().copied().filter(|op| op.end == End::Ok)), &0, &step)
}

/// A read has distinct elements that were added. A final read has all that was added or read before it.
fn eventual_set(history: &[&Op]) -> bool {
    done(history, "read").all(|read| {
        let found = elements(read);
        let is_added = |element: &i64| calls(history, "add").any(|add| add.may_affect(read) && value(add) == *element);
        let shown = |op: &&Op| if op.steps[0].f == "add" { vec![value(op)] } else { elements(op) };
        let mut due = history.iter().filter(|op| is_final(history, read) && op.precedes(read)).flat_map(shown);
        BTreeSet::from_iter(&found).len() == found.len()
            && found.iter().all(is_added)
            && due.all(|it| found.contains(&it))
    })
}

/// A read is a sum of additions. A final read includes those before it, and differs from each earlier read only by
/// additions which that read may have lacked.
fn eventual_counter(history: &[&Op]) -> bool {
    let owes = |read: &Op, add: &Op| is_final(history, read) && add.precedes(read);
    done(history, "read").all(|read| {
        let adds = || calls(history, "add").filter(|add| add.may_affect(read));
        let optional = |since: &Op| sums(adds().filter(|add| !owes(since, add)).map(value));
        let mut earlier = done(history, "read").filter(|other| owes(read, other));
        optional(read).contains(&(number(read) - adds().filter(|add| owes(read, add)).map(value).sum::<i64>()))
            && earlier.all(|other| optional(other).contains(&(number(read) - number(other))))
    })
}

/// A read is a sum of additions, and lies between two counts that include all additions before it.
fn bounded_counter(history: &[&Op]) -> bool {
    done(history, "read").all(|read| {
        let adds = || calls(history, "add").filter(|add| add.may_affect(read));
        let rest = number(read) - adds().filter(|add| add.precedes(read)).map(value).sum::<i64>();
        let open = sums(adds().filter(|add| !add.precedes(read)).map(value));
        sums(adds().map(value)).contains(&number(read))
            && open.iter().any(|it| *it <= rest)
            && open.iter().any(|it| *it >= rest)
    })
}

/// What is taken was enqueued. What was enqueued before the last drain is taken, if only with an unknown outcome.
fn eventual_queue(history: &[&Op]) -> bool {
    let takers = || done(history, "dequeue").chain(done(history, "drain"));
    let is_enqueued = |op, it| calls(history, "enqueue").any(|put| put.may_affect(op) && value(put) == it);
    let unknown = |f| calls(history, f).filter(|op| matches!(op.end, End::Info | End::Open)).count();
    let mut taken = Vec::from_iter(takers().flat_map(elements));
    let last = done(history, "drain").last();
    let due = done(history, "enqueue").filter(|put| last.is_some_and(|drain| put.precedes(drain)));
    let missing =
        due.filter(|put| taken.iter().position(|it| *it == value(put)).map(|nth| taken.remove(nth)).is_none());
    takers().all(|op| elements(op).into_iter().all(|it| is_enqueued(op, it)))
        && (missing.count() <= unknown("dequeue") || unknown("drain") > 0)
}

/// A read shows both accounts after some of the transfers, and neither is overdrawn. An empty one may be omitted.
fn bank(history: &[&Op]) -> bool {
    done(history, "read").all(|read| {
        let transfers = calls(history, "transfer").filter(|transfer| transfer.may_affect(read));
        let received = sums(transfers.map(|it| if it.steps[0].key == 1 { value(it) } else { -value(it) }));
        let found = Vec::from_iter(pairs(read).iter().map(|(_, balance)| *balance));
        let shows = |by: &i64| found == [BALANCE + by, BALANCE - by] || *by == BALANCE && found == [2 * BALANCE];
        received.iter().filter(|by| by.abs() <= BALANCE).any(shows)
    })
}

/// The replies show one log of distinct messages that were sent. A poll returns a prefix of the log from its offset on.
fn kafka(history: &[&Op]) -> bool {
    let sends = || done(history, "send");
    let polls = || done(history, "poll");
    let log = BTreeSet::from_iter(sends().map(|op| (number(op), value(op))).chain(polls().flat_map(pairs)));
    let is_attempted = |f, it: i64, by: &Op| calls(history, f).any(|op| op.may_affect(by) && value(op) == it);
    let from = |poll: &Op| Vec::from_iter(log.iter().copied().filter(|(offset, _)| *offset >= poll.steps[0].other));
    let finals = || polls().filter(|poll| poll.is_final);
    let is_lost = |send: &Op| {
        let entry = (number(send), value(send));
        finals().any(|poll| send.precedes(poll) && from(poll).contains(&entry) && pairs(poll).is_empty())
            && !finals().any(|poll| pairs(poll).contains(&entry))
    };
    log.iter().all(|a| log.iter().all(|b| (a.0 == b.0) == (a.1 == b.1)))
        && sends().all(|a| sends().all(|b| a.process != b.process || !a.precedes(b) || number(a) < number(b)))
        && polls().all(|poll| from(poll).starts_with(&pairs(poll)))
        && polls().all(|poll| pairs(poll).iter().all(|(_, msg)| is_attempted("send", *msg, poll)))
        && !sends().any(is_lost)
        && done(history, "list-committed-offsets")
            .all(|op| number(op) == 0 || is_attempted("commit-offsets", number(op), op))
}

fn transaction(op: &Op) -> Transaction {
    let numbers = |items: &[i64]| items.iter().map(|item| *item as u64).collect();
    let access = |step: &Step| {
        let key = step.key as u64;
        let value = step.value as u64;
        let is_ok = op.end == End::Ok;
        match &step.found {
            Found::Many(items) => Access::List { key, found: is_ok.then(|| numbers(items)) },
            Found::Maybe(found) => Access::Read { key, found: is_ok.then(|| found.map(|it| it as u64)) },
            Found::Pairs(pairs) => {
                let lists = events::grouped(pairs).into_iter().map(|(key, items)| (key as u64, numbers(&items)));
                Access::Scan { from: 0, to: 2, found: is_ok.then(|| lists.collect()) }
            }
            _ if step.f == "append" => Access::Append { key, value },
            _ => Access::Write { key, value },
        }
    };
    let status = match op.end {
        End::Ok => Status::Committed { at: op.ended as u64 },
        End::Fail => Status::Aborted,
        End::Info | End::Open => Status::Unknown,
    };
    let accesses = op.steps.iter().map(access).collect();
    Transaction { process: op.process as u32, invoked: op.invoked as u64, accesses, status }
}

/// The final reads are those that are marked. Without marks, the last read is final if it follows all additions.
fn is_final(history: &[&Op], read: &Op) -> bool {
    match calls(history, "read").any(|op| op.is_final) {
        true => read.is_final,
        false => done(history, "read").last() == Some(read) && done(history, "add").all(|add| add.precedes(read)),
    }
}

/// The sums of all subsets.
fn sums(amounts: impl Iterator<Item = i64>) -> Vec<i64> {
    amounts.fold(vec![0], |sums, amount| sums.iter().flat_map(|sum| [*sum, sum + amount]).collect())
}

fn calls<'a>(history: &'a [&'a Op], f: &'static str) -> impl Iterator<Item = &'a Op> {
    history.iter().copied().filter(move |op| op.steps[0].f == f)
}

fn done<'a>(history: &'a [&'a Op], f: &'static str) -> impl Iterator<Item = &'a Op> {
    calls(history, f).filter(|op| op.end == End::Ok)
}

fn value(op: &Op) -> i64 {
    op.steps[0].value
}

fn number(op: &Op) -> i64 {
    if let Found::Number(number) = op.steps[0].found { number } else { unreachable!("{op:?}") }
}

fn elements(op: &Op) -> Vec<i64> {
    match &op.steps[0].found {
        Found::Many(items) => items.clone(),
        Found::Maybe(item) => Vec::from_iter(*item),
        _ => unreachable!("{op:?}"),
    }
}

fn pairs(op: &Op) -> Vec<(i64, i64)> {
    if let Found::Pairs(pairs) = &op.steps[0].found { pairs.clone() } else { unreachable!("{op:?}") }
}
