//! Versions of a key: dotted version vectors (Preguiça et al., "Dotted Version Vectors", 2010; Riak).
//!
//! Each write has a *dot*: an actor and a counter. A causal *context* is a version vector: it says which dots somebody
//! has seen. A write replaces the values whose dots are in the context that its client has read, and no others. So
//! concurrent writes leave *siblings*, and the next write that has seen them all replaces them. A delete is a write
//! without a value. It leaves a *tombstone*, which supersedes old versions.
//!
//! An actor is one node's copy of one key, from its creation to its removal. So its dots are counted without a gap, and
//! a copy that was removed and comes back never uses a dot again.

use schemars::JsonSchema;
use seedbed::collections::Map;
use seedbed::{codec, planted};
use serde::{Deserialize, Serialize};

/// A source of dots: a random number.
pub type Actor = u64;

/// The unique id of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Dot(pub Actor, pub u64);

/// How conflicts between concurrent writes are resolved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Conflicts {
    /// All stay, until a client has seen them and writes again.
    #[default]
    Siblings,
    /// The one with the latest timestamp stays. Timestamps are those of the nodes' clocks.
    LastWriterWins,
}

/// A version vector: for each actor, the highest counter seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Context(Map<Actor, u64>);

impl Context {
    /// The highest counter of an actor; 0 if none was seen.
    pub(crate) fn count(&self, actor: Actor) -> u64 {
        self.0.get(&actor).copied().unwrap_or(0)
    }

    /// The highest dot of each actor.
    pub(crate) fn dots(&self) -> impl Iterator<Item = Dot> {
        self.0.iter().map(|(actor, count)| Dot(*actor, *count))
    }

    pub(crate) fn has(&self, Dot(actor, count): Dot) -> bool {
        self.count(actor) >= count
    }

    fn add(&mut self, Dot(actor, count): Dot) {
        let seen = self.0.entry(actor).or_default();
        *seen = count.max(*seen);
    }

    pub(crate) fn merge(&mut self, other: &Context) {
        other.dots().for_each(|dot| self.add(dot));
    }

    /// Whether it dominates or equals another one.
    pub fn covers(&self, other: &Context) -> bool {
        other.dots().all(|dot| self.has(dot))
    }
}

/// The result of one write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Sibling {
    /// None for a delete.
    pub value: Option<u64>,
    /// When it was written, by the clock of the node that did, in nanoseconds.
    pub at: u64,
}

/// A write of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// What the client has seen.
    pub context: Context,
    /// The new value. None deletes.
    pub value: Option<u64>,
}

/// What a node knows of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Versions {
    pub(crate) seen: Context,
    pub(crate) siblings: Map<Dot, Sibling>,
}

impl Versions {
    /// The values that no other one has replaced.
    pub fn values(&self) -> Vec<u64> {
        self.siblings.values().filter_map(|sibling| sibling.value).collect()
    }

    /// The causal context of these versions.
    pub fn context(&self) -> &Context {
        &self.seen
    }

    /// Whether all siblings are deletes.
    pub fn is_tombstone(&self) -> bool {
        !self.siblings.is_empty() && self.siblings.values().all(|sibling| sibling.value.is_none())
    }

    /// Whether the key was never written, or its tombstone was purged.
    pub fn is_empty(&self) -> bool {
        self.siblings.is_empty()
    }

    /// Adds a write, at this time by the clock of the node.
    pub fn write(&mut self, actor: Actor, write: &Write, at: u64, conflicts: Conflicts) {
        let Write { context, value } = write;
        match conflicts {
            Conflicts::Siblings if planted!("ring.write-replaces-all") => self.siblings.clear(),
            Conflicts::Siblings => self.siblings.retain(|dot, _| !context.has(*dot)),
            Conflicts::LastWriterWins => {}
        }
        self.seen.merge(context);
        let dot = Dot(actor, self.seen.count(actor) + 1);
        self.seen.add(dot);
        self.siblings.insert(dot, Sibling { value: *value, at });
        self.resolve(conflicts);
    }

    /// Merges another replica's versions. A sibling stays if the other replica has it too, or has not seen it.
    pub fn merge(&mut self, other: &Versions, conflicts: Conflicts) {
        if conflicts == Conflicts::Siblings {
            let mine = std::mem::take(&mut self.siblings);
            let theirs = &other.siblings;
            let is_new = |dot: &Dot| mine.contains_key(dot) || !self.seen.has(*dot);
            let new: Vec<(Dot, Sibling)> =
                theirs.iter().filter(|(dot, _)| is_new(dot)).map(|(dot, sibling)| (*dot, *sibling)).collect();
            let is_left = |dot: &Dot| theirs.contains_key(dot) || !other.seen.has(*dot);
            self.siblings = mine.into_iter().filter(|(dot, _)| is_left(dot)).collect();
            self.siblings.extend(new);
        } else {
            self.siblings.extend(other.siblings.clone());
        }
        self.seen.merge(&other.seen);
        self.resolve(conflicts);
    }

    fn resolve(&mut self, conflicts: Conflicts) {
        if conflicts == Conflicts::LastWriterWins {
            let latest = self.siblings.iter().max_by_key(|(dot, sibling)| (sibling.at, **dot)).map(|(dot, _)| *dot);
            self.siblings.retain(|dot, _| Some(*dot) == latest);
        }
    }

    /// Equal versions have equal hashes.
    pub fn hash(&self) -> u64 {
        kit::hash::of(&codec::encode(self).expect("versions are small"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn in_run<T: Send + 'static>(code: impl FnOnce() -> T + Send + 'static) -> T {
        let run = seedbed::simulate(1, |sim| {
            sim.wait(sim.client("client", async { code() }), std::time::Duration::from_secs(1))
        });
        run.unwrap().value.unwrap()
    }

    fn put(context: &Context, value: u64) -> Write {
        Write { context: context.clone(), value: Some(value) }
    }

    #[seedbed::test]
    fn a_write_replaces_what_its_client_has_seen() {
        let mut one = Versions::default();
        let none = Context::default();
        let keep = Conflicts::Siblings;
        one.write(1, &put(&none, 10), 0, keep);
        let seen = one.context().clone();
        let mut other = one.clone();
        one.write(1, &put(&seen, 11), 0, keep);
        other.write(2, &put(&seen, 12), 0, keep);
        // Both have replaced 10, and neither has seen the other.
        one.merge(&other, keep);
        assert_eq!(one.values(), [11, 12]);
        let seen = one.context().clone();
        one.write(2, &put(&seen, 13), 0, keep);
        other.merge(&one, keep);
        assert_eq!(other.values(), [13]);
        // Merging old versions changes nothing, not even after a delete.
        let mut old = Versions::default();
        old.write(1, &put(&none, 10), 0, keep);
        other.merge(&old, keep);
        assert_eq!(other.values(), [13]);
        let delete = Write { context: other.context().clone(), value: None };
        other.write(2, &delete, 0, keep);
        other.merge(&old, keep);
        assert!(other.is_tombstone() && other.values().is_empty());
    }

    /// Anti-entropy compares hashes, so they must cover the context too.
    #[seedbed::test]
    fn other_versions_have_another_hash() {
        let mut one = Versions::default();
        let none = Context::default();
        let keep = Conflicts::Siblings;
        one.write(1, &put(&none, 10), 0, keep);
        let mut other = one.clone();
        assert_eq!(one.hash(), other.hash());
        other.seen.add(Dot(2, 1));
        assert_ne!(one.hash(), other.hash());
    }

    #[seedbed::test]
    fn the_last_writer_wins_by_its_clock() {
        let mut one = Versions::default();
        let mut other = Versions::default();
        let by_time = Conflicts::LastWriterWins;
        one.write(1, &put(&Context::default(), 10), 7, by_time);
        other.write(2, &put(&Context::default(), 11), 5, by_time);
        // It has seen the value, and loses all the same.
        let seen = one.context().clone();
        other.write(2, &put(&seen, 12), 6, by_time);
        other.merge(&one, by_time);
        assert_eq!(other.values(), [10]);
    }

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        /// Three replicas that write and merge at random converge, in whatever order they merge.
        #[test]
        fn merging_is_a_join(
            steps in prop::collection::vec((0..3_usize, 0..3_usize, any::<bool>(), 0..9_u64), 1..20),
            by_time: bool,
        ) {
            let conflicts = if by_time { Conflicts::LastWriterWins } else { Conflicts::Siblings };
            in_run(move || {
                let mut nodes = vec![Versions::default(); 3];
                for (value, (node, other, writes, at)) in (1..).zip(steps) {
                    if writes {
                        let context = nodes[other].context().clone();
                        let write = Write { context, value: (value % 4 != 0).then_some(value) };
                        nodes[node].write(node as u64, &write, at, conflicts);
                    } else {
                        let theirs = nodes[other].clone();
                        nodes[node].merge(&theirs, conflicts);
                    }
                }
                let joined = |order: [usize; 3]| {
                    order.iter().fold(Versions::default(), |mut all, node| {
                        all.merge(&nodes[*node], conflicts);
                        all
                    })
                };
                let all = joined([0, 1, 2]);
                assert_eq!(all, joined([2, 1, 0]));
                assert_eq!(all, joined([1, 0, 2]));
                let mut twice = all.clone();
                twice.merge(&all, conflicts);
                assert_eq!(all, twice);
            });
        }
    }
}
