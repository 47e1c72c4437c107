//! The collections against std's B-trees.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::ops::Bound;

use proptest::prelude::*;
use serde::Serialize;

use super::{Map, Set};
use crate::base::codec;

/// Keeps the calls apart, as the hasher of digests does.
#[derive(Default)]
struct Calls(Vec<Vec<u8>>);

impl Hasher for Calls {
    fn write(&mut self, bytes: &[u8]) {
        self.0.push(bytes.to_vec());
    }
    fn finish(&self) -> u64 {
        0
    }
}

/// All by which a value can reach a digest or a trace.
fn text(value: &(impl Debug + Hash + Serialize)) -> String {
    let mut calls = Calls::default();
    value.hash(&mut calls);
    format!("{value:?} {:?} {:?}", calls.0, codec::encode(value))
}

fn bounds(kind: u8, from: u8, len: u8) -> (Bound<u8>, Bound<u8>) {
    let bound = |kind: u8, key| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][usize::from(kind % 3)];
    (bound(kind, from), bound(kind / 3, from + 1 + len % 9))
}

proptest! {
    #![proptest_config(seeds::cases(32, 1_000))]

    #[test]
    fn a_map_behaves_as_a_btree_map(steps in prop::collection::vec((0..16u8, 0..30u8, any::<u8>()), 0..200)) {
        let mut map = Map::new();
        let mut tree = BTreeMap::new();
        for (step, key, value) in steps {
            match step {
                0 => prop_assert_eq!(text(&map.split_off(&key)), text(&tree.split_off(&key))),
                1 => prop_assert_eq!(map.pop_first(), tree.pop_first()),
                2 => prop_assert_eq!(map.pop_last(), tree.pop_last()),
3..5 => prop_assert_eq!(map.remove(&key), tree.remove(&key)),
                5..9 => prop_assert_eq!(map.entry(key).or_insert(value), tree.entry(key).or_insert(value)),
                _ => prop_assert_eq!(map.insert(key, value), tree.insert(key, value)),
            }
            let range = bounds(step, key, value);
            prop_assert!(map.range(range).eq(tree.range(range)));
            prop_assert_eq!(map.get(&(value % 30)), tree.get(&(value % 30)));
        }
        prop_assert_eq!(text(&map), text(&tree));
        prop_assert_eq!(codec::decode(&codec::encode(&tree).unwrap()), Ok(map));
    }

    #[test]
    fn a_set_behaves_as_a_btree_set([a, b] in prop::array::uniform2(prop::collection::vec(0..12u8, 0..12)), key in 0..12u8, kind: u8) {
        let (mut set, other) = (Set::from_iter(a.clone()), Set::from_iter(b.clone()));
        let (mut tree, other_tree) = (BTreeSet::from_iter(a.clone()), BTreeSet::from_iter(b));
        prop_assert_eq!(codec::decode(&codec::encode(&a).unwrap()), Ok(set.clone()));
        prop_assert!(set.union(&other).eq(tree.union(&other_tree)));
        prop_assert!(set.intersection(&other).eq(tree.intersection(&other_tree)));
        prop_assert!(set.difference(&other).eq(tree.difference(&other_tree)));
        prop_assert!(set.range(bounds(kind, key, kind)).eq(tree.range(bounds(kind, key, kind))));
        prop_assert_eq!(set.is_subset(&other), tree.is_subset(&other_tree));
        prop_assert_eq!(set.cmp(&other), tree.cmp(&other_tree));
        prop_assert_eq!((set.insert(key), set.remove(&(kind % 12))), (tree.insert(key), tree.remove(&(kind % 12))));
        prop_assert_eq!(text(&set), text(&tree));
    }
}
