//! Families of histories like those of fault injection: clients use one correct object, and some replies are lost.
//!
//! A family is a model, a number of clients and a loss rate. Every second history comes from the correct object. In the
//! others, one operation has the result of another operation.

use std::collections::{BTreeSet, VecDeque};
use std::mem::discriminant;
use std::ops::Range;

use super::models::*;
use super::{Model, Operation, Outcome};

/// How histories are made.
#[derive(Clone, Copy, Debug)]
pub(super) struct Family {
    /// How many clients there are.
    pub clients: u64,
    /// The percentage of lost replies.
    pub loss: u64,
    /// How many operations each client makes, one after the other.
    pub each: u64,
}

/// A visitor of histories.
pub(super) trait Visit {
    /// Visits a history. `is_true` means that a correct object produced it.
    fn visit<M: Model<Op: Send + Sync, Ret: Send + Sync, State: Send + Sync>>(
        &mut self,
        history: &[Operation<M::Op, M::Ret>],
        is_true: bool,
    );
}

/// The models that have families.
pub(super) const MODELS: [&str; 8] = ["register", "kv", "store", "counter", "queue", "set", "lock", "list"];

/// Makes the histories with these seeds of a family of this model.
pub(super) fn visit(model: &str, family: Family, histories: Range<u64>, visitor: &mut impl Visit) {
    match model {
        "register" => each::<Register, _>(family, histories, visitor, register, true_register),
        "kv" => each::<Kv, _>(family, histories, visitor, kv, true_kv),
        "store" => each::<Store, _>(family, histories, visitor, store, true_store),
        "counter" => each::<Counter, _>(family, histories, visitor, counter, true_counter),
        "queue" => each::<Queue, _>(family, histories, visitor, queue, true_queue),
        "set" => each::<Set, _>(family, histories, visitor, set, true_set),
        "lock" => each::<Lock, _>(family, histories, visitor, lock, true_lock),
        "list" => each::<List, _>(family, histories, visitor, list, true_list),
        other => panic!("there is no family of {other}"),
    }
}

fn each<M: Model<Op: Send + Sync, Ret: Send + Sync, State: Send + Sync>, F: FnMut(&M::Op) -> Option<M::Ret>>(
    family: Family,
    histories: Range<u64>,
    visitor: &mut impl Visit,
    draw: fn(&mut Random, u32) -> M::Op,
    object: fn() -> F,
) {
    for seed in histories {
        let mut history = lossy(seed, family, draw, object());
        let is_true = seed % 2 == 0;
        if !is_true {
            mix_up(&mut history);
        }
        visitor.visit::<M>(&history, is_true);
    }
}

/// A small generator of random numbers: the histories must always be the same.
struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }
}

/// A history of one correct object. Half of the operations with a lost reply have no effect, and the others may take
/// effect late.
fn lossy<O: Clone, R>(
    seed: u64,
    Family { clients, loss, each }: Family,
    draw: fn(&mut Random, u32) -> O,
    mut object: impl FnMut(&O) -> Option<R>,
) -> Vec<Operation<O, R>> {
    let mut random = Random(seed);
    let mut planned = Vec::new();
    for client in 0..clients {
        let mut now = random.below(50);
        for _ in 0..each {
            let until = now + 1 + random.below(100);
            let lost = random.below(100) < loss;
            let effect = match lost {
                true if random.below(2) == 0 => None,
                true => Some(now + random.below(400)),
                false => Some(now + random.below(until - now)),
            };
            let op = draw(&mut random, client as u32);
            planned.push((effect, client as u32, op, now, until, lost));
            now = until + random.below(20);
        }
    }
    planned.sort_by_key(|(effect, ..)| effect.unwrap_or(u64::MAX));
    let done = planned.into_iter().map(|(effect, process, op, invoked, at, lost)| {
        let ret = effect.and_then(|_| object(&op));
        let outcome = match ret {
            Some(ret) if !lost => Outcome::Ok { at, ret },
            _ => Outcome::Unknown,
        };
        Operation::new(process, invoked, op, outcome)
    });
    done.collect()
}

/// Gives an operation in the middle the result of a later operation of the same kind.
fn mix_up<O, R: Clone + PartialEq>(history: &mut [Operation<O, R>]) {
    let half = history.len() / 2;
    for one in half..history.len() {
        for other in one + 1..history.len() {
            let (Outcome::Ok { ret: a, .. }, Outcome::Ok { ret: b, .. }) =
                (&history[one].outcome, &history[other].outcome)
            else {
                continue;
            };
            if discriminant(&history[one].op) == discriminant(&history[other].op) && a != b {
                let b = b.clone();
                let Outcome::Ok { ret, .. } = &mut history[one].outcome else { unreachable!("seen above") };
                *ret = b;
                return;
            }
        }
    }
}

fn register(random: &mut Random, _: u32) -> RegisterOp {
    match random.below(3) {
        0 => RegisterOp::Read,
        1 => RegisterOp::Write { value: random.below(5) as i64 },
        _ => RegisterOp::Cas { expected: random.below(5) as i64, new: random.below(5) as i64 },
    }
}

fn true_register() -> impl FnMut(&RegisterOp) -> Option<RegisterRet> {
    let mut register = None;
    move |op| {
        Some(match *op {
            RegisterOp::Read => RegisterRet::Value(register),
            RegisterOp::Write { value } => {
                register = Some(value);
                RegisterRet::Done
            }
            RegisterOp::Cas { expected, new } => {
                let swaps = register == Some(expected);
                register = if swaps { Some(new) } else { register };
                RegisterRet::Swapped(swaps)
            }
        })
    }
}

fn kv(random: &mut Random, client: u32) -> KvOp {
    let key = "k".to_owned();
    match random.below(8) {
        0..=2 => KvOp::Get { key },
        3 => KvOp::Put { key, value: format!("{client}.{};", random.below(1_000_000)) },
        _ => KvOp::Append { key, value: format!("{client}.{};", random.below(1_000_000)) },
    }
}

fn true_kv() -> impl FnMut(&KvOp) -> Option<KvRet> {
    let mut value = String::new();
    move |op| {
        match op {
            KvOp::Get { .. } => return Some(KvRet::Value(value.clone())),
            KvOp::Put { value: new, .. } => value.clone_from(new),
            KvOp::Append { value: more, .. } => value.push_str(more),
        }
        Some(KvRet::Done)
    }
}

fn store(random: &mut Random, client: u32) -> StoreOp {
    let key = "k".to_owned();
    let small = |random: &mut Random| format!("{};", random.below(4));
    match random.below(8) {
        0..=2 => StoreOp::Get { key },
        3 => StoreOp::Put { key, value: small(random) },
        4 | 5 => StoreOp::Append { key, value: format!("{client}.{};", random.below(1_000_000)) },
        6 => StoreOp::Cas { key, expected: Some(small(random)), new: small(random) },
        _ => StoreOp::Delete { key },
    }
}

fn true_store() -> impl FnMut(&StoreOp) -> Option<StoreRet> {
    let mut value: Option<String> = None;
    move |op| {
        Some(match op {
            StoreOp::Get { .. } | StoreOp::Scan { .. } => StoreRet::Value(value.clone()),
            StoreOp::Put { value: new, .. } => {
                value = Some(new.clone());
                StoreRet::Done
            }
            StoreOp::Append { value: more, .. } => {
                value.get_or_insert_default().push_str(more);
                StoreRet::Done
            }
            StoreOp::Cas { expected, new, .. } => {
                let swaps = value == *expected;
                if swaps {
                    value = Some(new.clone());
                }
                StoreRet::Swapped(swaps)
            }
            StoreOp::Delete { .. } => StoreRet::Deleted(value.take().is_some()),
        })
    }
}

fn counter(random: &mut Random, _: u32) -> CounterOp {
    match random.below(4) {
        0 | 1 => CounterOp::Read,
        2 => CounterOp::Add { by: random.below(4) as i64 - 1 },
        _ => CounterOp::FetchAdd { by: random.below(4) as i64 - 1 },
    }
}

fn true_counter() -> impl FnMut(&CounterOp) -> Option<CounterRet> {
    let mut count = 0;
    move |op| {
        let before = count;
        if let CounterOp::Add { by } | CounterOp::FetchAdd { by } = op {
            count += by;
        }
        Some(if matches!(op, CounterOp::Add { .. }) { CounterRet::Done } else { CounterRet::Value(before) })
    }
}

fn queue(random: &mut Random, client: u32) -> QueueOp {
    match random.below(2) {
        0 => QueueOp::Enqueue { value: i64::from(client) * 1_000_000 + random.below(1_000_000) as i64 },
        _ => QueueOp::Dequeue,
    }
}

fn true_queue() -> impl FnMut(&QueueOp) -> Option<QueueRet> {
    let mut queue = VecDeque::new();
    move |op| {
        Some(match op {
            QueueOp::Enqueue { value } => {
                queue.push_back(*value);
                QueueRet::Done
            }
            QueueOp::Dequeue => QueueRet::Value(queue.pop_front()),
        })
    }
}

fn set(random: &mut Random, _: u32) -> SetOp {
    let value = random.below(8) as i64;
    match random.below(8) {
        0..=2 => SetOp::Add { value },
        3 | 4 => SetOp::Remove { value },
        5 | 6 => SetOp::Contains { value },
        _ => SetOp::Read,
    }
}

fn true_set() -> impl FnMut(&SetOp) -> Option<SetRet> {
    let mut set = BTreeSet::new();
    move |op| {
        Some(match op {
            SetOp::Add { value } => SetRet::WasPresent(!set.insert(*value)),
            SetOp::Remove { value } => SetRet::WasPresent(set.remove(value)),
            SetOp::Contains { value } => SetRet::WasPresent(set.contains(value)),
            SetOp::Read => SetRet::Values(set.clone()),
        })
    }
}

fn lock(random: &mut Random, owner: u32) -> LockOp {
    match random.below(2) {
        0 => LockOp::TryAcquire { owner },
        _ => LockOp::Release { owner },
    }
}

fn true_lock() -> impl FnMut(&LockOp) -> Option<LockRet> {
    let mut holder = None;
    move |op| match *op {
        LockOp::Acquire { owner } => holder.is_none().then(|| {
            holder = Some(owner);
            LockRet::Done
        }),
        LockOp::TryAcquire { owner } => {
            let is_free = holder.is_none();
            holder.get_or_insert(owner);
            Some(LockRet::Succeeded(is_free))
        }
        LockOp::Release { owner } => Some(LockRet::Succeeded(holder.take_if(|holder| *holder == owner).is_some())),
    }
}

fn list(random: &mut Random, client: u32) -> ListOp {
    let value = i64::from(client) * 1_000_000 + random.below(1_000_000) as i64;
    match random.below(8) {
        0..=2 => ListOp::Read,
        3..=5 => ListOp::Append { value },
        6 => ListOp::Insert { at: random.below(4) as usize, value },
        _ => ListOp::Pop,
    }
}

fn true_list() -> impl FnMut(&ListOp) -> Option<ListRet> {
    let mut list = Vec::new();
    move |op| {
        match *op {
            ListOp::Read => return Some(ListRet::Values(list.clone())),
            ListOp::Append { value } => list.push(value),
            ListOp::Insert { at, value } => list.insert(at.min(list.len()), value),
            ListOp::Pop => return Some(ListRet::Popped(list.pop())),
        }
        Some(ListRet::Done)
    }
}
