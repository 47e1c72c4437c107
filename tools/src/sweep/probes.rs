//! `sometimes!` and `reachable!` sites that never held in a sweep.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::probe::{MissedProbe, PROBES, Probe, ProbeKind};

use crate::exec::subject::Subject;

/// The `sometimes!` and `reachable!` sites that never held, although a swept scenario may reach them. `held` has the
/// names that held, and `known` has all systems.
pub(crate) fn never(
    held: &BTreeMap<String, u64>,
    subjects: &[Subject<'_>],
    known: &BTreeSet<&str>,
) -> BTreeSet<MissedProbe> {
    let lines = sites().filter(|probe| !held.contains_key(probe.name)).filter(|probe| {
        let reaching = subjects.iter().filter(|subject| !subject.loaded.expect.is_unreachable(probe.name));
        let swept: BTreeSet<&str> = reaching.map(|subject| subject.loaded.scenario.system()).collect();
        !swept.is_empty() && belongs(probe, held, &swept, known)
    });
    let lines = lines.map(|probe| MissedProbe {
        name: probe.name.to_owned(),
        kind: if probe.kind == ProbeKind::Sometimes { "sometimes" } else { "reachable" }.to_owned(),
        at: format!("{}:{}", probe.file, probe.line),
    });
    lines.collect()
}

fn sites() -> impl Iterator<Item = &'static Probe> {
    PROBES.iter().filter(|probe| matches!(probe.kind, ProbeKind::Sometimes | ProbeKind::Reachable))
}

/// A module belongs to a system if a segment of it is the system's name. Other modules are shared: they belong to
/// the sweep if all systems were swept, or if another of their sites held.
fn belongs(probe: &Probe, held: &BTreeMap<String, u64>, swept: &BTreeSet<&str>, known: &BTreeSet<&str>) -> bool {
    let mut segments = probe.module.split("::");
    match segments.find(|segment| known.contains(segment)) {
        Some(system) => swept.contains(system),
        None => swept == known || sites().any(|site| site.module == probe.module && held.contains_key(site.name)),
    }
}
