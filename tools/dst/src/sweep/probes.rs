//! Finds the probes of native code (`sometimes!` and `reachable!`) that held in no run of a sweep.
//!
//! The executable contains the probes of all its systems, so those of systems that were not swept must be left out.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::probe::{MissedProbe, PROBES, Probe, ProbeKind};

use crate::exec::subject::RunSubject;

/// The `sometimes!` and `reachable!` sites that never held, although a swept scenario may reach them. `held` has the
/// names of the probes that held, and `known` has the names of all systems.
pub(crate) fn never(
    held: &BTreeMap<String, u64>,
    subjects: &[RunSubject<'_>],
    known: &BTreeSet<&str>,
) -> BTreeSet<MissedProbe> {
    let mut missed = BTreeSet::new();
    for probe in sites().filter(|probe| !held.contains_key(probe.name)) {
        let reaching = subjects.iter().filter(|subject| !subject.loaded.expect.is_unreachable(probe.name));
        let swept: BTreeSet<&str> = reaching.map(|subject| subject.loaded.scenario.system()).collect();
        if swept.is_empty() || !belongs_to_sweep(probe, held, &swept, known) {
            continue;
        }
        let kind = if probe.kind == ProbeKind::Sometimes { "sometimes" } else { "reachable" };
        missed.insert(MissedProbe {
            name: probe.name.to_owned(),
            kind: kind.to_owned(),
            at: format!("{}:{}", probe.file, probe.line),
        });
    }
    missed
}

fn sites() -> impl Iterator<Item = &'static Probe> {
    PROBES.iter().filter(|probe| matches!(probe.kind, ProbeKind::Sometimes | ProbeKind::Reachable))
}

/// Whether a probe is in code that the `swept` systems use.
///
/// A module belongs to a system if a segment of its path is the system's name. Other modules are shared: they belong to
/// the sweep if all systems were swept, or if another probe in the same module held.
fn belongs_to_sweep(
    probe: &Probe,
    held: &BTreeMap<String, u64>,
    swept: &BTreeSet<&str>,
    known: &BTreeSet<&str>,
) -> bool {
    let mut segments = probe.module.split("::");
    match segments.find(|segment| known.contains(segment)) {
        Some(system) => swept.contains(system),
        None => swept == known || sites().any(|site| site.module == probe.module && held.contains_key(site.name)),
    }
}
