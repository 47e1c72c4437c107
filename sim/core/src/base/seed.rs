//! Derives many independent random streams from one seed.
//!
//! Draws are *keyed* rather than sequential. ChaCha8 derives a key from the seed, a purpose and a stable name, so the
//! scheduler and each directed link, disk, nemesis and scenario parameter have their own keys. The i-th draw for an
//! entity, such as a message, a wake-up or a sector, is a cheap hash of the key, the entity and i.
//!
//! A draw therefore never depends on how many draws were made elsewhere. Removing one fault, or adding one message on
//! one link, leaves every other latency and decision unchanged. Shrinking and reseeding rely on this property.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use twox_hash::XxHash3_128;

/// The purpose of a stream of draws. The name is part of the key, so renaming a purpose changes every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Purpose {
    /// Order and jitter of task wakes.
    Schedule,
    /// Latency, loss and duplication on one directed link, named `from->to`.
    Link,
    /// Ephemeral ports, sequence numbers and split segments of one node.
    Transport,
    /// Crash outcomes and damage of one node's disk.
    Disk,
    /// Latency and errors of a disk's device.
    Device,
    /// `seedbed::rand` as seen by the code on one node.
    Node,
    /// The times and targets of a fault rule.
    Nemesis,
    /// A drawn value in a scenario file, named by its key path.
    Scenario,
    /// Which failpoints are enabled, and when they fire.
    Failpoint,
    /// Choices of a program outside the simulation.
    Host,
    /// The seeds for reseeding.
    Reseed,
    /// The times and outcomes of crash states.
    CrashStates,
    /// The times at which the requests of an open-loop workload arrive.
    Arrivals,
}

impl Purpose {
    fn tag(self) -> &'static str {
        match self {
            Purpose::Schedule => "schedule",
            Purpose::Link => "link",
            Purpose::Transport => "transport",
            Purpose::Disk => "disk",
            Purpose::CrashStates => "images",
            Purpose::Device => "device",
            Purpose::Node => "node",
            Purpose::Nemesis => "nemesis",
            Purpose::Scenario => "scenario",
            Purpose::Failpoint => "buggify",
            Purpose::Host => "host",
            Purpose::Reseed => "reseed",
            Purpose::Arrivals => "arrivals",
        }
    }
}

/// The seed of a run, from which all of its randomness is derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed(pub u64);

impl Seed {
    /// Returns the key of the stream for `purpose` and `name`. Equal arguments produce equal keys, and different
    /// arguments produce independent keys.
    #[doc(hidden)]
    pub fn key(self, purpose: Purpose, name: &str) -> Key {
        let label = XxHash3_128::oneshot(&[purpose.tag().as_bytes(), &[0], name.as_bytes()].concat());
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&self.0.to_le_bytes());
        bytes[8..24].copy_from_slice(&label.to_le_bytes());
        let mut rng = ChaCha8Rng::from_seed(bytes);
        Key(rng.next_u64(), rng.next_u64())
    }
}

/// The golden ratio in 64 bits, as in Fibonacci hashing. It is odd, so multiplication by it is a permutation, and it
/// keeps small inputs of [`fold`] far apart.
pub(crate) const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;

/// The key of one stream of draws.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Key(u64, u64);

/// Folded multiplication: the XOR of both halves of a 128-bit product. Every input bit affects every output bit.
#[inline]
pub(crate) fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    (product as u64) ^ ((product >> 64) as u64)
}

impl Key {
    /// Returns the `i`-th draw for `entity`, which consists of 64 uniformly random bits.
    #[inline]
    pub fn draw(self, entity: u64, i: u64) -> Draw {
        // A second odd constant, so that (entity, i) and (i, entity) differ.
        let x = fold(self.0 ^ entity.wrapping_mul(GOLDEN_RATIO), self.1 ^ i.wrapping_mul(0xD6E8_FEB8_6659_FD93));
        Draw(fold(x ^ self.1, self.0 ^ 0xA076_1D64_78BD_642F))
    }
}

/// A sequence of draws for code outside the simulation. Code on a node uses [`seedbed::rand`](crate::api::rand)
/// instead.
///
/// ```
/// use seedbed::seed::{Seed, Sequence};
///
/// let (mut one, mut other) = (Sequence::of(Seed(7)), Sequence::of(Seed(7)));
/// assert_eq!(one.draw(), other.draw());
/// assert!(one.draw().below(6) < 6);
/// ```
#[derive(Clone, Debug)]
pub struct Sequence {
    key: Key,
    drawn: u64,
}

impl Sequence {
    /// Creates the sequence for a seed.
    pub fn of(seed: Seed) -> Sequence {
        Sequence { key: seed.key(Purpose::Host, ""), drawn: 0 }
    }

    /// The next draw.
    pub fn draw(&mut self) -> Draw {
        self.drawn += 1;
        self.key.draw(0, self.drawn)
    }
}

/// A random number of 64 uniform bits, with conversions to the usual distributions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Draw(pub u64);

impl Draw {
    /// Returns a uniformly distributed number in `[0, 1)`, with 53 bits of precision.
    #[inline]
    pub fn unit(self) -> f64 {
        (self.0 >> 11) as f64 / (1u64 << 53) as f64
    }

    /// Returns a uniformly distributed number in `0..n`, or 0 if `n` is 0. The bias is less than n/2⁶⁴.
    #[inline]
    pub fn below(self, n: u64) -> u64 {
        ((u128::from(self.0) * u128::from(n)) >> 64) as u64
    }

    /// Returns a uniformly distributed number in `low..=high`.
    #[inline]
    pub fn between(self, low: u64, high: u64) -> u64 {
        assert!(low <= high);
        match (high - low).checked_add(1) {
            Some(span) => low + self.below(span),
            None => self.0,
        }
    }

    /// Returns true with the given probability.
    #[inline]
    #[doc(hidden)]
    pub fn chance(self, p: Probability) -> bool {
        self.0 < p.0 || p.0 == u64::MAX
    }

    /// Derives an independent draw, for a second decision about the same thing.
    #[inline]
    pub fn again(self) -> Draw {
        Draw(fold(self.0 ^ 0xE703_7ED1_A0B4_28DB, 0x8EBC_6AF0_9C88_C6E3))
    }
}

/// A probability, stored as a 64-bit threshold so that each decision is a single integer comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub struct Probability(u64);

impl Probability {
    /// Never.
    pub(crate) const ZERO: Probability = Probability(0);

    /// Creates a probability. Values outside `[0, 1]` are clamped; in scenario files, they are rejected during
    /// validation.
    pub fn new(p: f64) -> Probability {
        if p >= 1.0 { Probability(u64::MAX) } else { Probability((p.max(0.0) * 2f64.powi(64)) as u64) }
    }

    /// Whether the probability is zero.
    #[inline]
    pub(crate) fn is_zero(self) -> bool {
        self.0 == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_differ_by_seed_purpose_and_name() {
        let base = Seed(1).key(Purpose::Link, "a->b");
        assert_eq!(base, Seed(1).key(Purpose::Link, "a->b"));
        assert_ne!(base, Seed(2).key(Purpose::Link, "a->b"));
        assert_ne!(base, Seed(1).key(Purpose::Disk, "a->b"));
        assert_ne!(base, Seed(1).key(Purpose::Link, "b->a"));
    }

    #[test]
    fn draws_are_pinned() {
        // Every recorded seed depends on these bits: a change here is a change of every run.
        let key = Seed(42).key(Purpose::Link, "server-0->server-1");
        let draws: Vec<String> = (0..3).map(|i| format!("{:016x}", key.draw(7, i).0)).collect();
        insta::assert_snapshot!(draws.join(" "));
    }

    #[test]
    fn draws_are_uniform_over_entities_and_indexes() {
        let key = Seed(3).key(Purpose::Schedule, "");
        for by_entity in [false, true] {
            let mut buckets = [0u32; 16];
            let mut ones = 0u64;
            for n in 0..160_000u64 {
                let draw = if by_entity { key.draw(n, 0) } else { key.draw(0, n) };
                buckets[draw.below(16) as usize] += 1;
                ones += u64::from(draw.0.count_ones());
            }
            for count in buckets {
                assert!((9_500..10_500).contains(&count), "{buckets:?}");
            }
            let mean = ones as f64 / 160_000.0;
            assert!((31.9..32.1).contains(&mean), "{mean} bits set of 64");
        }
    }

    #[test]
    fn probability_is_respected_at_its_ends_and_between() {
        let key = Seed(4).key(Purpose::Schedule, "");
        let hits = |p: f64| (0..10_000).filter(|&i| key.draw(1, i).chance(Probability::new(p))).count();
        assert_eq!(hits(0.0), 0);
        assert_eq!(hits(1.0), 10_000);
        assert!((2_300..2_700).contains(&hits(0.25)));
    }

    #[test]
    fn between_includes_both_ends() {
        let key = Seed(5).key(Purpose::Schedule, "");
        let seen: std::collections::BTreeSet<u64> = (0..200).map(|i| key.draw(0, i).between(3, 6)).collect();
        assert_eq!(seen.into_iter().collect::<Vec<_>>(), [3, 4, 5, 6]);
    }
}
