//! The random choices of a search. They come from a fixed seed, so the same input gives the same result.

use seedbed::seed::{Seed, Sequence};

pub(super) struct Dice(Sequence);

impl Dice {
    pub(super) fn new(seed: u64) -> Dice {
        Dice(Sequence::of(Seed(seed)))
    }

    /// The seed of other dice.
    pub(super) fn seed(&mut self) -> u64 {
        self.0.draw().0
    }

    /// A number from 0 to below 1.
    pub(super) fn unit(&mut self) -> f64 {
        self.0.draw().unit()
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// One of the options, if there is any.
    pub(super) fn pick<T>(&mut self, options: impl IntoIterator<Item = T>) -> Option<T> {
        self.weighted(options.into_iter().map(|option| (option, 1.0)))
    }

    /// One of the options, each with a probability in proportion to its weight.
    pub(super) fn weighted<T>(&mut self, options: impl IntoIterator<Item = (T, f64)>) -> Option<T> {
        let mut chosen = None;
        let mut total = 0.0;
        for (option, weight) in options {
            total += weight;
            if self.unit() * total < weight {
                chosen = Some(option);
            }
        }
        chosen
    }

    /// A number between two positive ones. Each order of magnitude is equally likely.
    pub(super) fn magnitude(&mut self, low: f64, high: f64) -> f64 {
        low * (high / low).powf(self.unit())
    }
}
