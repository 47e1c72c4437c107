//! One directed link between two nodes: latency, faults, partitions and clogs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{MessageId, mtu};
use crate::base::seed::{Draw, Key, Probability};
use crate::base::{Latency, Phase, Problem, Rate, Size, Time};

/// The settings of a network link, which a scenario specifies in the table `[network]`.
///
/// In Rust, construct the value with `..LinkConfig::default()`, because later versions may add settings.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LinkConfig {
    /// The latency of a datagram.
    pub latency: Latency,
    /// The one-way latency between two nodes in different zones, in place of `latency`.
    ///
    /// A [`Simulation`](crate::driver::simulation::Simulation) has no zones, and ignores this setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cross_zone_latency: Option<Latency>,
    /// The probability, from 0 to 1, that a packet is lost. A program's UDP datagram is lost if any of its fragments
    /// is. This also stands for corruption, since the receiver drops a packet with a wrong checksum.
    pub loss: f64,
    /// The probability, from 0 to 1, that a datagram arrives twice. The latency of the second copy is drawn separately.
    pub duplicate: f64,
    /// The probability, from 0 to 1, that a datagram is delayed by up to `reorder_by`, so that later datagrams overtake
    /// it.
    pub reorder: f64,
    /// The maximum extra delay of a reordered datagram.
    pub reorder_by: Time,
    /// The bandwidth of the link. Datagrams wait in a queue while the link is busy. Unlimited by default.
    pub bandwidth: Rate,
    /// The capacity of the link's queue, in bytes. A datagram that does not fit is dropped. This setting applies only
    /// if `bandwidth` is limited.
    pub queue: Size,
    /// The size of the largest IP packet that the link delivers, from 68 to 1499 bytes, headers included. Larger
    /// packets are lost without notice to the sender. By default, packets of any size arrive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<Size>,
    /// Whether datagrams between two nodes may overtake each other.
    pub order: Order,
    /// Whether a node's traffic to itself also passes through a link with these settings. Otherwise, TCP and UDP over
    /// loopback are neither delayed nor split.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub delay_loopback: bool,
    /// Settings for the links to and from the clients of a scenario.
    ///
    /// A [`Simulation`](crate::driver::simulation::Simulation) ignores this table.
    #[serde(skip_serializing_if = "LinkPatch::is_empty")]
    pub clients: LinkPatch,
    #[doc(hidden)]
    #[serde(skip)]
    pub non_exhaustive: (),
}

/// The order in which the datagrams of one link arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Order {
    /// Datagrams can arrive in any order. Each has its own latency, and the seed orders datagrams that arrive at the
    /// same instant.
    Any,
    /// Datagrams arrive in the order in which they were sent, so a late datagram delays the ones behind it
    /// (head-of-line blocking). Datagrams can still be lost or duplicated.
    Fifo,
    /// As [`Order::Fifo`], except that later datagrams overtake those that `reorder` delays, and those that are late
    /// because of a fault that has ended. A real link is like this.
    MostlyFifo,
}

impl Default for LinkConfig {
    /// Returns the settings of a fault-free LAN, with a latency of 100 to 500 µs.
    fn default() -> Self {
        LinkConfig {
            latency: Latency::Uniform(Time::from_micros(100), Time::from_micros(500)),
            cross_zone_latency: None,
            loss: 0.0,
            duplicate: 0.0,
            reorder: 0.0,
            reorder_by: Time::from_millis(10),
            bandwidth: Rate::UNLIMITED,
            queue: Size::from_bytes(256 << 10),
            mtu: None,
            order: Order::Any,
            delay_loopback: false,
            clients: LinkPatch::default(),
            non_exhaustive: (),
        }
    }
}

impl LinkConfig {
    /// The first invalid setting.
    #[doc(hidden)]
    pub fn problem(&self) -> Option<Problem> {
        let probabilities = [("loss", self.loss), ("duplicate", self.duplicate), ("reorder", self.reorder)];
        Problem::of_probabilities(&probabilities)
            .or_else(|| self.latency.problem("latency"))
            .or_else(|| self.cross_zone_latency?.problem("cross_zone_latency"))
            .or_else(|| mtu::problem(self.mtu?))
    }

    /// The settings in a phase of a scenario. The phases with a deadline have no faults, since no protocol can
    /// promise progress within a given time while any message may be lost.
    pub(crate) fn during(self, phase: Phase) -> LinkConfig {
        match phase {
            Phase::Main => self,
            Phase::Setup | Phase::Final => LinkConfig { loss: 0.0, duplicate: 0.0, reorder: 0.0, mtu: None, ..self },
        }
    }

    /// This configuration with `patch` on top.
    #[doc(hidden)]
    pub fn patched(mut self, patch: &LinkPatch) -> LinkConfig {
        self.latency = patch.latency.unwrap_or(self.latency);
        self.loss = patch.loss.unwrap_or(self.loss);
        self.duplicate = patch.duplicate.unwrap_or(self.duplicate);
        self.reorder = patch.reorder.unwrap_or(self.reorder);
        self.reorder_by = patch.reorder_by.unwrap_or(self.reorder_by);
        self.bandwidth = patch.bandwidth.unwrap_or(self.bandwidth);
        self.queue = patch.queue.unwrap_or(self.queue);
        self.mtu = patch.mtu.or(self.mtu);
        self
    }
}

/// Overrides for some settings of a link. Settings that are omitted keep their values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LinkPatch {
    /// The latency of a datagram.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// The probability, from 0 to 1, that a packet is lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<f64>,
    /// The probability, from 0 to 1, that a datagram arrives twice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duplicate: Option<f64>,
    /// The probability, from 0 to 1, that a datagram is delayed by up to `reorder_by`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reorder: Option<f64>,
    /// The maximum extra delay of a reordered datagram.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reorder_by: Option<Time>,
    /// The bandwidth of the link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Rate>,
    /// The capacity of the link's queue, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<Size>,
    /// The size of the largest IP packet that the link delivers, from 68 to 1499 bytes, headers included.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<Size>,
}

impl LinkPatch {
    fn is_empty(&self) -> bool {
        *self == LinkPatch::default()
    }
}

/// The random decisions about one datagram. Each has its own draw, so enabling duplication changes no latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fate {
    pub lost: bool,
    pub latency: u64,
    pub reordered: bool,
    pub duplicate: Option<u64>,
    /// The order among datagrams that arrive in the same nanosecond.
    pub order: Draw,
}

/// The state of a directed link.
pub(crate) struct Link {
    key: Key,
    /// The number of datagrams so far, which keys the draws of the next one.
    sent: u64,
    base: LinkConfig,
    /// Active patches, by fault, oldest first.
    patches: Vec<(u32, LinkPatch)>,
    effective: LinkConfig,
    sigma: f64,
    loss: Probability,
    duplicate: Probability,
    reorder: Probability,
    /// With a limited bandwidth: when the last queued datagram will have been transmitted.
    busy_until: u64,
    /// The number of partitions that cut the link.
    pub cut: u16,
    /// The number of partitions that have dropped messages in flight. A message sent before the latest of them never
    /// arrives.
    pub severed: u32,
    /// The number of active clogs, and the messages that they hold, in order of arrival.
    pub clogged: u16,
    pub held: Vec<MessageId>,
    /// The number of messages that were held and have not arrived yet, including those that a clog has just released.
    pub backlog: u32,
    /// The arrival time of the last datagram that keeps its place in the order.
    last_arrival: u64,
}

impl Link {
    /// Reseeds the link.
    pub(crate) fn reseed(&mut self, key: Key) {
        self.key = key;
    }

    /// How many datagrams were sent so far.
    pub(crate) fn sent(&self) -> u64 {
        self.sent
    }

    pub(crate) fn new(key: Key, base: LinkConfig) -> Link {
        let mut link = Link {
            key,
            sent: 0,
            base,
            patches: Vec::new(),
            effective: base,
            sigma: 0.0,
            loss: Probability::ZERO,
            duplicate: Probability::ZERO,
            reorder: Probability::ZERO,
            busy_until: 0,
            cut: 0,
            severed: 0,
            clogged: 0,
            held: Vec::new(),
            backlog: 0,
            last_arrival: 0,
        };
        link.settle();
        link
    }

    /// Applies the patch of a fault, or removes it with `None`.
    pub(crate) fn patch(&mut self, now: u64, fault: u32, patch: Option<LinkPatch>) {
        self.patches.retain(|(owner, _)| *owner != fault);
        self.patches.extend(patch.map(|patch| (fault, patch)));
        self.change(now);
    }

    /// Replaces the settings below all patches.
    pub(crate) fn rebase(&mut self, now: u64, base: LinkConfig) {
        if base != self.base {
            self.base = base;
            self.change(now);
        }
    }

    #[inline]
    pub(crate) fn mtu(&self) -> Option<Size> {
        self.effective.mtu
    }

    pub(crate) fn bandwidth(&self) -> Rate {
        self.effective.bandwidth
    }

    /// Whether a datagram has not been transmitted completely.
    pub(crate) fn has_queue(&self, now: u64) -> bool {
        self.busy_until > now
    }

    /// Forgets the datagrams in flight, so that [`Link::arrival`] keeps no later one behind them.
    pub(crate) fn forget_arrivals(&mut self) {
        self.last_arrival = 0;
    }

    /// Lets later datagrams overtake those in flight, unless the link guarantees their order.
    pub(crate) fn allow_overtaking(&mut self) {
        if self.effective.order != Order::Fifo {
            self.forget_arrivals();
        }
    }

    pub(crate) fn is_fifo(&self) -> bool {
        self.effective.order != Order::Any
    }

    /// The arrival of a datagram that is due `at`, and its draw for ties. Equal draws keep the order of scheduling.
    #[inline]
    pub(crate) fn arrival(&mut self, at: u64, order: Draw, is_reordered: bool) -> (u64, Draw) {
        let keeps_place = match self.effective.order {
            Order::Any => false,
            Order::Fifo => true,
            Order::MostlyFifo => !is_reordered,
        };
        if !keeps_place {
            return (at, order);
        }
        self.last_arrival = self.last_arrival.max(at);
        (self.last_arrival, Draw(0))
    }

    /// Later datagrams wait for the queued bytes at the new rate. Otherwise a link would stay busy and full long after
    /// a slow period.
    fn change(&mut self, now: u64) {
        let waiting = self.effective.bandwidth.bytes_in(self.busy_until.saturating_sub(now));
        self.settle();
        self.busy_until = now.saturating_add(self.effective.bandwidth.time_for(waiting));
    }

    fn settle(&mut self) {
        let config = self.patches.iter().fold(self.base, |config, (_, patch)| config.patched(patch));
        self.effective = config;
        self.sigma = config.latency.sigma();
        self.loss = Probability::new(config.loss);
        self.duplicate = Probability::new(config.duplicate);
        self.reorder = Probability::new(config.reorder);
    }

    /// Queues a datagram on a link of limited bandwidth. Returns the time until it is transmitted, and the queueing
    /// delay within that time; `None` if the queue is full (tail drop).
    #[inline]
    pub(crate) fn enqueue(&mut self, now: u64, bytes: usize) -> Option<(u64, u64)> {
        let rate = self.effective.bandwidth;
        if rate == Rate::UNLIMITED {
            return Some((0, 0));
        }
        let wait = self.busy_until.saturating_sub(now);
        if rate.bytes_in(wait).saturating_add(bytes as u64) > self.effective.queue.bytes() {
            return None;
        }
        let takes = wait.saturating_add(rate.time_for(bytes as u64));
        self.busy_until = now.saturating_add(takes);
        Some((takes, wait))
    }

    /// Draws the decisions about the next datagram, which is lost if any of its `fragments` is.
    #[inline]
    pub(crate) fn next_fate(&mut self, fragments: usize) -> Fate {
        self.sent += 1;
        let i = self.sent;
        let draw = |slot: u64| self.key.draw(i, slot);
        let mut latency = self.effective.latency.sample_with(self.sigma, draw(0));
        let reordered = !self.reorder.is_zero() && draw(1).chance(self.reorder);
        if reordered {
            latency += draw(2).below(self.effective.reorder_by.nanos());
        }
        // The first fragment has slot 3, and the others have the slots after the last one below.
        let is_lost = |fragment: u64| draw(8 + fragment).chance(self.loss);
        Fate {
            lost: !self.loss.is_zero() && (draw(3).chance(self.loss) || (1..fragments as u64).any(is_lost)),
            latency,
            reordered,
            duplicate: (!self.duplicate.is_zero() && draw(6).chance(self.duplicate))
                .then(|| self.effective.latency.sample_with(self.sigma, draw(7))),
            order: draw(8),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::seed::{Purpose, Seed};

    #[test]
    fn switching_one_fault_on_leaves_every_other_decision_as_it_was() {
        let key = Seed(1).key(Purpose::Link, "a->b");
        let plain = LinkConfig::default();
        let faulty = LinkConfig { loss: 0.3, duplicate: 0.5, ..plain };
        let mut a = Link::new(key, plain);
        let mut b = Link::new(key, faulty);
        let mut lost = 0;
        let mut duplicated = 0;
        for _ in 0..1_000 {
            let plain = a.next_fate(1);
            let faulty = b.next_fate(1);
            assert_eq!((plain.latency, plain.order), (faulty.latency, faulty.order));
            lost += u32::from(faulty.lost);
            duplicated += u32::from(faulty.duplicate.is_some());
        }
        assert!((250..350).contains(&lost) && (450..550).contains(&duplicated));
    }

    #[test]
    fn a_limited_bandwidth_makes_datagrams_wait_and_a_full_queue_drops_them() {
        let bandwidth = Rate::from_bytes_per_second(1_000_000);
        let config = LinkConfig { bandwidth, queue: Size::from_bytes(2_500), ..LinkConfig::default() };
        let mut link = Link::new(Seed(1).key(Purpose::Link, "a->b"), config);
        assert_eq!(link.enqueue(0, 1_000), Some((1_000_000, 0)));
        assert_eq!(link.enqueue(0, 1_000), Some((2_000_000, 1_000_000)));
        assert_eq!(link.enqueue(0, 1_000), None);
        assert_eq!(link.enqueue(1_000_000, 1_000), Some((2_000_000, 1_000_000)));
        assert_eq!(link.enqueue(9_000_000, 500), Some((500_000, 0)));
        link.patch(9_000_000, 1, Some(LinkPatch { bandwidth: Some(Rate::UNLIMITED), ..LinkPatch::default() }));
        assert_eq!(link.enqueue(9_000_000, 1 << 20), Some((0, 0)));
    }

    #[test]
    fn a_link_that_is_fast_again_is_not_full_of_what_it_got_when_it_was_slow() {
        let bandwidth = Rate::from_bytes_per_second(1_000_000);
        let config = LinkConfig { bandwidth, queue: Size::from_bytes(10_000), ..LinkConfig::default() };
        let mut link = Link::new(Seed(1).key(Purpose::Link, "a->b"), config);
        let slow = LinkPatch { bandwidth: Some(Rate::from_bytes_per_second(1_000)), ..LinkPatch::default() };
        link.patch(0, 1, Some(slow));
        // Nine seconds of data; one second has passed when the fault is undone.
        assert_eq!(link.enqueue(0, 9_000), Some((9_000_000_000, 0)));
        link.patch(1_000_000_000, 1, None);
        assert_eq!(link.enqueue(1_000_000_000, 1_000), Some((9_000_000, 8_000_000)));
        // The other way round: the queued bytes take longer.
        link.patch(1_000_000_000, 2, Some(slow));
        assert_eq!(link.enqueue(1_000_000_000, 500), Some((9_500_000_000, 9_000_000_000)));
        assert_eq!(link.enqueue(1_000_000_000, 501), None);
    }

    #[test]
    fn patches_stack_and_come_off_in_any_order() {
        let mut link = Link::new(Seed(1).key(Purpose::Link, "a->b"), LinkConfig::default());
        link.patch(0, 1, Some(LinkPatch { loss: Some(0.5), ..LinkPatch::default() }));
        link.patch(0, 2, Some(LinkPatch { loss: Some(0.9), duplicate: Some(0.1), ..LinkPatch::default() }));
        assert_eq!((link.effective.loss, link.effective.duplicate), (0.9, 0.1));
        link.patch(0, 1, None);
        assert_eq!((link.effective.loss, link.effective.duplicate), (0.9, 0.1));
        link.patch(0, 2, None);
        assert_eq!(link.effective, LinkConfig::default());
    }
}
