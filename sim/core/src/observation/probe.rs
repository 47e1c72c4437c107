//! The catalogue of probe sites, and their state in one run.

use std::sync::LazyLock;

use check::sort;

use super::assertion::Assertions;
use super::event::{self, EVENTS, EventKind};
use crate::base::seed::{Key, Probability, Purpose, Seed};
use crate::base::{Counters, NodeId};
use crate::trace::digest::hash_bytes;

/// The kinds of probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProbeKind {
    /// [`crate::always!`]
    Always,
    /// [`crate::sometimes!`]
    Sometimes,
    /// [`crate::reachable!`]
    Reachable,
    /// [`crate::buggify!`]
    Failpoint,
    /// [`crate::planted!`]
    Planted,
}

/// The catalogue entry of one probe site.
#[derive(Debug)]
pub struct Probe {
    /// The kind of probe.
    pub kind: ProbeKind,
    /// The name, which several sites may share.
    pub name: &'static str,
    /// The module of the site.
    pub module: &'static str,
    /// The source file of the site.
    pub file: &'static str,
    /// The line of the site.
    pub line: u32,
}

/// All probe sites of the program, collected by the linker.
#[linkme::distributed_slice]
pub static PROBES: [Probe];

/// The probability that an enabled failpoint fires when it is reached.
const FAILPOINT_FIRES: f64 = 0.25;
/// The probability that a failpoint is enabled in a run.
const FAILPOINT_ENABLED: f64 = 0.25;

/// The state of all probes in one run.
pub struct Probes {
    /// [`PROBES`], cached because access to it is slow.
    catalogue: &'static [Probe],
    /// How often each event happened.
    events: Vec<u64>,
    /// How often each event without a type happened.
    pub named_events: Counters,
    /// The assertions that programs have declared and hit.
    pub of_programs: Assertions,
    /// How often each site was evaluated (always), held (sometimes, reachable) or fired (failpoint, planted).
    hits: Vec<u64>,
    planted: Vec<bool>,
    failpoints: Vec<Failpoint>,
    fires: Probability,
}

/// The hashes of the names in [`EVENTS`].
static EVENT_NAMES: LazyLock<Vec<u64>> =
    LazyLock::new(|| EVENTS.iter().map(|kind| hash_bytes(kind.name.as_bytes())).collect());

#[derive(Clone, Copy)]
struct Failpoint {
    enabled: bool,
    /// The number of active faults that enable it.
    forced: u32,
    key: Option<Key>,
    reached: u64,
}

impl Probes {
    /// The probes of a run in which the planted bugs with these names are on.
    pub(crate) fn new(planted: &[String]) -> Probes {
        let is_on = |probe: &Probe| probe.kind == ProbeKind::Planted && planted.iter().any(|name| name == probe.name);
        Probes {
            catalogue: &PROBES,
            events: vec![0; EVENTS.len()],
            named_events: Counters::new(),
            of_programs: Assertions::default(),
            hits: vec![0; PROBES.len()],
            planted: PROBES.iter().map(is_on).collect(),
            failpoints: vec![Failpoint { enabled: false, forced: 0, key: None, reached: 0 }; PROBES.len()],
            fires: Probability::new(FAILPOINT_FIRES),
        }
    }

    /// The index of a site in the catalogue. As for events, it serves only for lookups.
    #[inline]
    fn id(&self, site: &'static Probe) -> usize {
        (std::ptr::from_ref(site).addr() - self.catalogue.as_ptr().addr()) / size_of::<Probe>()
    }

    /// Counts an event. Returns the hash of its name, for the digest.
    #[inline]
    pub(crate) fn count(&mut self, kind: &'static EventKind) -> u64 {
        let id = event::dense_id(kind);
        self.events[id] += 1;
        EVENT_NAMES[id]
    }

    /// Counts a site that held or fired.
    #[inline]
    pub(crate) fn hit(&mut self, site: &'static Probe) {
        let id = self.id(site);
        self.hits[id] += 1;
    }

    /// Whether a planted bug is on, which counts as a hit.
    pub(crate) fn is_planted(&mut self, site: &'static Probe) -> bool {
        let id = self.id(site);
        self.hits[id] += u64::from(self.planted[id]);
        self.planted[id]
    }

    /// Whether a failpoint is enabled, for the run or by a fault.
    #[inline]
    pub(crate) fn is_on(&self, site: &'static Probe) -> bool {
        let point = &self.failpoints[self.id(site)];
        point.enabled || point.forced > 0
    }

    /// Whether an enabled failpoint fires this time.
    pub(crate) fn draw_failpoint(&mut self, site: &'static Probe, node: NodeId) -> bool {
        let id = self.id(site);
        let point = &mut self.failpoints[id];
        let Some(key) = point.key else { return false };
        point.reached += 1;
        key.draw(u64::from(node.0), point.reached).chance(self.fires)
    }

    /// Enables a random quarter of the failpoints. The choice of each depends only on the seed and on its name.
    pub fn enable_failpoints(&mut self, seed: Seed) {
        for (probe, state) in PROBES.iter().zip(&mut self.failpoints) {
            if probe.kind == ProbeKind::Failpoint {
                let key = seed.key(Purpose::Failpoint, probe.name);
                state.key = Some(key);
                state.enabled = key.draw(0, 0).chance(Probability::new(FAILPOINT_ENABLED));
            }
        }
    }

    /// Undoes [`Probes::enable_failpoints`] at the heal.
    pub fn disable_failpoints(&mut self) {
        self.failpoints.iter_mut().for_each(|point| point.enabled = false);
    }

    /// Enables failpoints for a fault, or disables them again: `by` is 1 or -1.
    pub(crate) fn force_failpoints(&mut self, seed: Seed, by: i32, wanted: impl Fn(&str) -> bool) {
        for (probe, state) in PROBES.iter().zip(&mut self.failpoints) {
            if probe.kind == ProbeKind::Failpoint && wanted(probe.name) {
                state.forced = state.forced.saturating_add_signed(by);
                state.key.get_or_insert_with(|| seed.key(Purpose::Failpoint, probe.name));
            }
        }
    }

    /// Reseeds every failpoint. Enabled failpoints stay enabled.
    pub fn reseed(&mut self, seed: Seed) {
        for (probe, state) in PROBES.iter().zip(&mut self.failpoints) {
            if let Some(key) = &mut state.key {
                *key = seed.key(Purpose::Failpoint, probe.name);
            }
        }
    }

    /// The counts of the observed events, by name.
    pub fn event_counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        EVENTS.iter().zip(&self.events).filter(|(_, count)| **count > 0).map(|(kind, count)| (kind.name, *count))
    }

    /// The names of `sometimes!` and `reachable!` sites that held, and of the assertions of programs, sorted.
    pub fn held(&self) -> Vec<String> {
        let mut held: Vec<String> = PROBES
            .iter()
            .zip(&self.hits)
            .filter(|(probe, hits)| matches!(probe.kind, ProbeKind::Sometimes | ProbeKind::Reachable) && **hits > 0)
            .map(|(probe, _)| probe.name.to_owned())
            .chain(self.of_programs.held.iter().cloned())
            .collect();
        sort::ascending(&mut held);
        held.dedup();
        held
    }

    /// The names of the `always!` sites that were evaluated.
    pub fn evaluated(&self) -> impl Iterator<Item = &'static str> {
        let sites = self.catalogue.iter().zip(&self.hits);
        sites.filter(|(probe, hits)| probe.kind == ProbeKind::Always && **hits > 0).map(|(probe, _)| probe.name)
    }

    /// How often failpoints and planted bugs fired.
    pub fn fired(&self, kind: ProbeKind) -> u64 {
        PROBES.iter().zip(&self.hits).filter(|(probe, _)| probe.kind == kind).map(|(_, hits)| hits).sum()
    }
}
