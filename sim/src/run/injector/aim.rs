//! Faults that a [search](crate::scenario::search) aims at what a run does.
//!
//! Whenever a node reaches a [`Point`], the seed decides whether one of the scenario's periodic faults follows. Rare
//! points are the likeliest: periodic faults meet the frequent ones anyway. The budget of faults applies as ever.

use std::rc::Rc;

use toml::Spanned;

use super::{Injector, Rule};
use crate::api::event::Moment;
use crate::base::collections::Map;
use crate::base::seed::{Draw, Key, Purpose, Seed, Sequence};
use crate::base::{NodeId, Time};
use crate::observation::listeners::Point;
use crate::scenario::search::{AIMED, SHUFFLED, pick};
use crate::scenario::target::{Count, Target, Targets};
use crate::scenario::{Action, FaultRule, Plan, What, When};
use crate::trace::digest::hash_bytes;
use crate::world;

/// Bounds the cost of a run, and of shrinking it.
const MAX_FAULTS: u64 = 64;

/// The longest times from a point to its fault, in nanoseconds: at once, within a sync, a round trip, a timeout.
const DELAYS: [u64; 5] = [0, 500_000, 5_000_000, 5_000_000, 50_000_000];

/// The state of a run that aims faults.
pub(super) struct Aims {
    /// Each has one fault.
    rules: Vec<FaultRule>,
    main_ns: u64,
    key: Key,
    /// How often a role has reached a point, and when last in the main phase, by a hash of both.
    points: Map<u64, (u64, u64)>,
    left: u64,
}

impl Aims {
    pub(super) fn new(plan: &Plan, seed: Seed) -> Aims {
        let (rules, main_ns) = (plan.aimed.clone(), plan.run.main.nanos());
        Aims { rules, main_ns, key: seed.key(Purpose::Search, AIMED), points: Map::new(), left: MAX_FAULTS }
    }

    pub(super) fn reseed(&mut self, seed: Seed) {
        self.key = seed.key(Purpose::Search, AIMED);
    }

    /// Counts a point, `now_ns` into the main phase. If a fault is to follow, returns the seed of its draws.
    fn reach(&mut self, id: u64, now_ns: u64) -> Option<Seed> {
        let (count, last_ns) = self.points.entry(id).or_default();
        *count += 1;
        // The gaps of each point add up to the main phase at most, so none can take all faults.
        let gap = (now_ns - std::mem::replace(last_ns, now_ns)) as f64 / self.main_ns as f64;
        let (rarity, draw) = (gap / (*count as f64).sqrt(), self.key.draw(id, *count));
        // A few points are hit again and again, as some bugs need.
        let weight = if self.key.draw(id, 0).below(16) == 0 { 16.0 } else { 1.0 };
        // A program with five points gets about as many faults as a system with two hundred.
        let dose = pick(&[16.0, 48.0, 144.0], self.key.draw(0, 0)) / self.points.len() as f64;
        (self.left > 0 && draw.unit() < dose * weight * rarity).then(|| Seed(draw.again().0))
    }
}

impl Injector {
    /// Subscribes to all points, if the run aims faults.
    pub(super) fn watch(self: &Rc<Self>) {
        if self.aims.borrow().rules.is_empty() {
            return;
        }
        let injector = Rc::downgrade(self);
        let listener = move |moment: &Moment, point: Point<'_>| {
            if let Some(injector) = injector.upgrade()
                && let Some(rule) = injector.aim(moment, point)
            {
                injector.matched(rule, moment, None);
            }
        };
        world::with(|world| world.listeners.points = Some(Rc::new(listener)));
    }

    /// Decides whether a fault follows the point, and adds a rule for it.
    fn aim(&self, moment: &Moment, Point { kind, name }: Point<'_>) -> Option<usize> {
        // A selector that is resolved below may have a probe.
        let mut aims = self.aims.try_borrow_mut().ok().filter(|_| self.state.borrow().in_main)?;
        let rest_ns = self.state.borrow().main_ends.checked_sub(moment.at_ns)?;
        let (role, now_ns) = (&self.roster.nodes[moment.node.index()].role, aims.main_ns - rest_ns);
        let id = [kind, name, role].iter().fold(0u64, |id, part| id.rotate_left(1) ^ hash_bytes(part.as_bytes()));
        let seed = aims.reach(id, now_ns)?;
        let mut draws = Sequence::of(seed);
        let rule = &aims.rules[draws.draw().below(aims.rules.len() as u64) as usize];
        let (what, hits) = self.onto(rule.what.get_ref().all()[0].clone(), moment.node);
        // A fault on other nodes than the one at the point is a quarter as likely.
        if now_ns < rule.delay.nanos() || !hits && draws.draw().below(4) > 0 {
            return None;
        }
        let delay_ns = if SHUFFLED.contains(&self.seed.0) { rest_ns } else { pick(&DELAYS, draws.draw()) };
        let rule = FaultRule {
            every: None,
            when: Some(Spanned::new(0..0, When::default())),
            delay: Time::from_nanos(draws.draw().between(0, delay_ns)),
            what: Spanned::new(0..0, Action::Always(what)),
            ..rule.clone()
        };
        aims.left -= 1;
        let rules = &mut self.state.borrow_mut().rules;
        rules.push(Rule::new(format!("{AIMED}the {kind} `{name}`"), rule, seed));
        Some(rules.len() - 1)
    }

    /// The fault with `self & X` for its first `random(X)` that may draw the node, and whether it names the node.
    fn onto(&self, what: What, node: NodeId) -> (What, bool) {
        let mut hits = false;
        let narrow = |mut targets: Targets| {
            for target in &mut targets.0 {
                if !hits && self.resolve_one(target.base(), &[], None, &mut || Draw(0)).contains(&node) {
                    hits = true;
                    if let Target::Random { count: Count::Nodes(1), of } = target {
                        *target = Target::And(vec![Target::This, (**of).clone()]);
                    }
                }
            }
            targets
        };
        let what = match what {
            What::Fault(fault) => What::Fault(fault.map(narrow)),
            What::Nemesis(nemesis) => What::Nemesis(nemesis.map(narrow)),
        };
        (what, hits)
    }
}
