//! The map in which invariants keep facts about log entries.

/// How many keys at the end a search tries before it bisects.
const NEAR: usize = 8;

/// An ordered map for keys that arrive in nearly ascending order, as the indexes of a log do. Several invariants use
/// such a map at each event, and a `BTreeMap` descends from its root each time.
pub struct LogMap<K, V>(Vec<(K, V)>);

impl<K, V> Default for LogMap<K, V> {
    fn default() -> Self {
        LogMap(Vec::new())
    }
}

impl<K: Ord + Copy, V> LogMap<K, V> {
    /// The number of keys below `key`.
    fn below(&self, key: K) -> usize {
        match self.0.iter().rev().take(NEAR).position(|(other, _)| *other < key) {
            Some(above) => self.0.len() - above,
            None => self.0.partition_point(|(other, _)| *other < key),
        }
    }

    /// The entries from `key` on.
    pub fn from(&self, key: K) -> &[(K, V)] {
        &self.0[self.below(key)..]
    }

    pub fn get(&self, key: K) -> Option<&V> {
        self.from(key).first().filter(|(found, _)| *found == key).map(|(_, value)| value)
    }

    pub fn last(&self) -> Option<&(K, V)> {
        self.0.last()
    }

    /// The value of `key`, which is `value` if the key is new.
    pub fn get_or_insert(&mut self, key: K, value: V) -> &V {
        let at = self.below(key);
        if self.0.get(at).is_none_or(|(found, _)| *found != key) {
            self.0.insert(at, (key, value));
        }
        &self.0[at].1
    }

    pub fn insert(&mut self, key: K, value: V) {
        let at = self.below(key);
        match self.0.get_mut(at) {
            Some((found, old)) if *found == key => *old = value,
            _ => self.0.insert(at, (key, value)),
        }
    }

    /// Removes the keys from `key` on.
    pub fn truncate(&mut self, key: K) {
        self.0.truncate(self.below(key));
    }

    /// Removes the keys below `key`.
    pub fn compact(&mut self, key: K) {
        self.0.drain(..self.below(key));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_as_a_btree_map(steps in prop::collection::vec((0..20u8, 0..40u8, any::<u8>()), 0..200)) {
            let (mut map, mut model) = (LogMap::default(), BTreeMap::new());
            for (step, key, value) in steps {
                match step {
                    0 => {
                        map.truncate(key);
                        model.split_off(&key);
                    }
                    1 => {
                        map.compact(key);
                        model = model.split_off(&key);
                    }
                    2..8 => prop_assert_eq!(*map.get_or_insert(key, value), *model.entry(key).or_insert(value)),
                    8..14 => {
                        map.insert(key, value);
                        model.insert(key, value);
                    }
                    _ => prop_assert_eq!(map.get(key), model.get(&key)),
                }
                prop_assert!(map.from(0).iter().copied().eq(model.clone()));
            }
        }
    }
}
