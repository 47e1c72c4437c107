//! The keys of the built-in client.
//!
//! With a few fixed keys, a server inserts each of them once in a run, and the next write hides one that was lost. So a
//! key can be *retired* after some writes, as in Jepsen's workloads. It then keeps its value until the final read.

use seedbed::rand;

/// The number of keys from `k000` to `k999`. A longer key would not be valid Base64.
const MAX_KEYS: u64 = 1000;

pub(super) fn key(index: u64) -> String {
    format!("k{index:03}")
}

/// The keys that the clients of a run share.
pub(crate) struct Keys {
    /// The keys that the clients draw from. A workload uses the first few of them.
    active: Vec<Active>,
    /// How many keys have been handed out.
    count: u64,
}

struct Active {
    index: u64,
    writes: u64,
}

impl Keys {
    /// Begins with this many keys, which the final workload reads even if no client has drawn them.
    pub(crate) fn new(count: u64) -> Keys {
        Keys { active: (0..count).map(|index| Active { index, writes: 0 }).collect(), count }
    }

    /// All keys, including the retired ones.
    pub(super) fn all(&self) -> Vec<String> {
        (0..self.count).map(key).collect()
    }

    /// Draws one of `among` keys that are not retired.
    pub(super) fn draw(&mut self, among: u64) -> String {
        while (self.active.len() as u64) < among
            && let Some(new) = self.create()
        {
            self.active.push(new);
        }
        let slot = rand::below(among.min(self.active.len() as u64)) as usize;
        key(self.active[slot].index)
    }

    /// Counts an attempt to write a key, and retires the key after `limit` of them. A limit of 0 means no limit.
    pub(super) fn note_write(&mut self, written: &str, limit: u64) {
        let Some(slot) = self.active.iter().position(|active| key(active.index) == written) else { return };
        self.active[slot].writes += 1;
        if self.active[slot].writes == limit
            && let Some(new) = self.create()
        {
            self.active[slot] = new;
        }
    }

    /// Returns a new key, or `None` if all have been handed out.
    fn create(&mut self) -> Option<Active> {
        if self.count >= MAX_KEYS {
            return None;
        }
        let index = self.count;
        self.count += 1;
        Some(Active { index, writes: 0 })
    }
}
