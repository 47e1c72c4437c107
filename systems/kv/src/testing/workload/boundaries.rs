//! The workload `boundaries`: operations at the edges of keys, values and limits, each compared with a model that knows
//! the limits.
//!
//! To linearizability a refusal is only an operation without effect. Whether the refusal was correct depends on all
//! keys, so this client must be the only writer.

use kit::workload::record_retried;
use seedbed::collections::Map;
use seedbed::models::{StoreOp, StoreRet};
use seedbed::scenario::Diagnostic;
use seedbed::system::boot_count;
use seedbed::{OpError, Time, always, rand, sometimes, time};

use crate::Params;
use crate::client::Client;
use crate::store::PAIR;

kit::args! {
    /// Arguments of `boundaries`.
    pub struct Boundaries {}
    paced { think: (Time::from_millis(1), Time::from_millis(20)), deadline: Time::from_secs(10) }
}

/// The empty key, prefixes, neighbours in the order, both cases, white space, and characters of several bytes.
const KEYS: [&str; 10] = ["", "K0", "k", "k0", "k0\0", "k0 ", "k1", "k10", "k2", "é€"];

/// The expected contents of the store.
struct Model {
    map: Map<String, String>,
    max_value: usize,
    max_bytes: usize,
}

impl Model {
    /// The longest value that the key can have.
    fn capacity(&self, key: &str) -> Option<usize> {
        let others =
            self.map.iter().filter(|(other, _)| *other != key).map(|(key, value)| PAIR + key.len() + value.len());
        Some(self.max_bytes.checked_sub(others.sum::<usize>() + PAIR + key.len())?.min(self.max_value))
    }

    fn set(&mut self, key: String, value: String, done: StoreRet) -> Result<StoreRet, OpError> {
        let capacity = self.capacity(&key);
        sometimes!(capacity == Some(value.len()), "kv: a write fits exactly");
        if capacity < Some(value.len()) {
            return Err(OpError::Failed);
        }
        self.map.insert(key, value);
        Ok(done)
    }

    fn perform(&mut self, op: StoreOp) -> Result<StoreRet, OpError> {
        match op {
            StoreOp::Get { key } => Ok(StoreRet::Value(self.map.get(&key).cloned())),
            StoreOp::Scan { from, to, limit } => {
                let within = self.map.clone().into_iter().filter(|(key, _)| from <= *key && *key < to);
                Ok(StoreRet::Pairs(within.take(limit).collect()))
            }
            StoreOp::Put { key, value } => self.set(key, value, StoreRet::Done),
            StoreOp::Append { key, value } => {
                let whole = self.map.get(&key).cloned().unwrap_or_default() + &value;
                self.set(key, whole, StoreRet::Done)
            }
            StoreOp::Cas { key, expected, .. } if self.map.get(&key) != expected.as_ref() => {
                Ok(StoreRet::Swapped(false))
            }
            StoreOp::Cas { key, new, .. } => self.set(key, new, StoreRet::Swapped(true)),
            StoreOp::Delete { key } => Ok(StoreRet::Deleted(self.map.remove(&key).is_some())),
        }
    }

    fn draw(&self) -> StoreOp {
        let any_key = || one_of(KEYS).to_owned();
        let key = any_key();
        let old = self.map.get(&key).cloned();
        let capacity = self.capacity(&key).unwrap_or(0);
        let same = old.clone().unwrap_or_default();
        let near = |capacity: usize| match rand::chance(0.15) {
            true => same.clone(),
            false => text(one_of([0, 1, 2, 5, capacity.saturating_sub(1), capacity, capacity + 1])),
        };
        match rand::below(7) {
            0 => StoreOp::Get { key },
            1 => StoreOp::Scan { from: key, to: any_key(), limit: one_of([0, 1, 2, KEYS.len(), usize::MAX]) },
            2 | 3 => StoreOp::Put { key, value: near(capacity) },
            4 => StoreOp::Append { key, value: near(capacity.saturating_sub(same.len())) },
            5 => {
                let expected = one_of([old.clone(), old, None, Some(near(same.len()))]);
                StoreOp::Cas { key, expected, new: near(capacity) }
            }
            _ => StoreOp::Delete { key },
        }
    }
}

fn one_of<T: Clone, const N: usize>(choices: [T; N]) -> T {
    choices[rand::below(N as u64) as usize].clone()
}

/// A text of exactly so many bytes. There are few such texts, so that values repeat.
fn text(bytes: usize) -> String {
    let letter = one_of(["a", "A", " ", "é"]);
    letter.repeat(bytes / letter.len()) + &"z".repeat(bytes % letter.len())
}

/// The model knows only the writes of its own client, and not the limit of a log entry, which may hold two values.
pub(in crate::testing) fn fits_the_model(cx: &seedbed::Client<Params>, _: Boundaries) -> Result<(), Diagnostic> {
    const LONGEST: usize = 500_000;
    match cx.count {
        1 if cx.params.max_value.min(cx.params.max_bytes) > LONGEST => {
            Err(Diagnostic::error("`boundaries` writes the longest values, which must fit a log entry")
                .help(format!("set `max_value` to {LONGEST} or less")))
        }
        1 => Ok(()),
        count => Err(Diagnostic::error("`boundaries` must be the only writer")
            .label(format!("expected 1 client, found {count}"))
            .help("add `on = \"client-0\"`")),
    }
}

/// Performs random operations, and expects the model's results until an outcome is unknown.
pub async fn boundaries(cx: seedbed::Client<Params>, args: Boundaries) {
    let mut client = Client::new(&cx.params);
    let pace = args.pace();
    let mut model = Model { map: Map::new(), max_value: cx.params.max_value, max_bytes: cx.params.max_bytes };
    // After a restart of the client, the store has keys that the model does not know.
    let mut is_exact = boot_count() == 1;
    let one = async |_| {
        let op = model.draw();
        let within = pace.deadline();
        let began = time::now();
        let found =
            record_retried(&cx, op.clone(), within, client.perform(op.clone(), rand::chance(0.2), within)).await;
        is_exact &= found != Err(OpError::Unknown) && began.elapsed() < within;
        let expected = model.perform(op.clone());
        always!(
            !is_exact || found == expected,
            "kv.as-the-model",
            key = op.key(),
            "{op:?} gives {found:?} instead of {expected:?}"
        );
    };
    pace.run(&cx, one).await;
}
