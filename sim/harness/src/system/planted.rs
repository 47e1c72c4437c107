//! The declarations of planted bugs.

use seedbed_core::api::probe::{PROBES, ProbeKind};
use seedbed_core::base::failure::is_of;
use serde::Serialize;

use super::Description;

/// The declaration of a planted bug, which specifies the oracles that detect it and the scenarios that find it.
///
/// ```
/// # fn describe<S: seedbed::System>(m: &mut seedbed::Manifest<S>) {
/// m.planted("kv.stale-read").breaks(["linearizable"]).found_by("reads", 15).found_by("swarm", 200);
/// # }
/// ```
///
/// The [`planted!`](seedbed_core::planted!) of the same name implements the bug. Tests need only this declaration to
/// search for it.
#[derive(Debug)]
pub struct Planted<'a>(&'a mut PlantedInfo);

impl<'a> Planted<'a> {
    pub(super) fn new(info: &'a mut PlantedInfo) -> Planted<'a> {
        Planted(info)
    }

    /// Lists the oracles that may report the bug. A run that fails in another way does not count as finding it.
    ///
    /// Each entry is the name of a check or an invariant, or one of the simulator's own signatures, optionally
    /// shortened at a colon. Examples are `always:raft.election-in-time`, `panic` and `liveness`.
    pub fn breaks<const N: usize>(self, oracles: [&str; N]) -> Planted<'a> {
        self.0.breaks.extend(oracles.map(str::to_owned));
        self
    }

    /// Adds a scenario that finds the bug within the seeds `0..within`. `scenario` is the name of a file in the
    /// system's directory, without `.toml`. For example, `reads` in the system `kv` refers to
    /// `scenarios/kv/reads.toml`.
    ///
    /// The seed that finds the bug may change with the code, but one of the first `within` seeds must find it. To
    /// choose `within`, measure the fraction of seeds that find the bug, and divide five by that fraction. The search
    /// then misses the bug with a probability below 1 %.
    pub fn found_by(self, scenario: &str, within: u64) -> Planted<'a> {
        self.0.found_by.push(Search { scenario: scenario.to_owned(), within });
        self
    }
}

/// The description of a planted bug.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PlantedInfo {
    /// The name of the bug, such as `raft.forget-vote`.
    pub name: String,
    /// The oracles that may report the bug. Other failures do not count as finding it.
    pub breaks: Vec<String>,
    /// The scenarios that find the bug.
    pub found_by: Vec<Search>,
}

/// A scenario that finds a planted bug.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Search {
    /// The name of the scenario file in its system's directory, without `.toml`.
    pub scenario: String,
    /// The number of seeds to try, starting at seed 0.
    pub within: u64,
}

/// The prefixes of the signatures that the simulator and the tools report for any system.
const OWN_SIGNATURES: [&str; 10] =
    ["always", "check-error", "deadlock", "expect", "liveness", "livelock", "panic", "process", "program", "unknown"];

impl PlantedInfo {
    /// Whether a failure with this signature counts as finding the bug.
    pub fn is_broken_by(&self, signature: &str) -> bool {
        self.breaks.iter().any(|oracle| is_of(signature, oracle))
    }

    /// Returns the errors in the declaration, such as a missing oracle or a missing `planted!`, as sentences without a
    /// full stop.
    pub fn errors(&self, Description { checks, executables, .. }: &Description) -> Vec<String> {
        let mut errors = Vec::new();
        let has_site = |kind, name: &str| PROBES.iter().any(|probe| probe.kind == kind && probe.name == name);
        if !has_site(ProbeKind::Planted, &self.name) {
            errors.push(format!("the planted bug `{0}` is declared, but the code has no planted!(\"{0}\")", self.name));
        }
        if self.breaks.is_empty() {
            errors.push(format!(
                "the planted bug `{}` breaks nothing: list the oracles that report it with `breaks`",
                self.name
            ));
        }
        for oracle in &self.breaks {
            let (kind, about) = oracle.split_once(':').unwrap_or((oracle, ""));
            let is_known = match kind {
                "always" if !about.is_empty() => has_site(ProbeKind::Always, about) || !executables.is_empty(),
                kind => OWN_SIGNATURES.contains(&kind) || checks.iter().any(|check| check == kind),
            };
            if !is_known {
                let what = match kind {
                    "always" => format!("the code has no always!(.., \"{about}\")"),
                    kind => format!("the system has no check `{kind}`"),
                };
                errors.push(format!("the planted bug `{}` breaks `{oracle}`, but {what}", self.name));
            }
        }
        for (i, Search { scenario, within }) in self.found_by.iter().enumerate() {
            if *within == 0 {
                errors.push(format!(
                    "the planted bug `{}` must be found within 0 seeds by `{scenario}`, which is impossible",
                    self.name
                ));
            }
            if self.found_by[..i].iter().any(|earlier| earlier.scenario == *scenario) {
                errors.push(format!("the planted bug `{}` lists `{scenario}` twice in `found_by`", self.name));
            }
        }
        errors
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn declared(name: &str, declare: impl for<'a> FnOnce(Planted<'a>) -> Planted<'a>) -> Vec<String> {
        let mut info = PlantedInfo { name: name.to_owned(), ..PlantedInfo::default() };
        declare(Planted::new(&mut info));
        info.errors(&Description { checks: vec!["linearizable".to_owned()], ..Description::default() })
    }

    /// The sites that the declarations below are about.
    fn sites() -> bool {
        seedbed_core::always!(true, "planted-tests.holds");
        seedbed_core::planted!("planted-tests.bug")
    }

    #[test]
    fn a_valid_declaration() {
        assert!(!sites());
        let all = ["linearizable", "linearizable:x", "always:planted-tests.holds", "always", "panic", "liveness:final"];
        let errors = declared("planted-tests.bug", |bug| bug.breaks(all).found_by("one", 1).found_by("two", 2));
        assert_eq!(errors, [""; 0]);
    }

    #[test]
    fn a_bug_that_cannot_be_found_is_an_error() {
        for (says, errors) in [
            (
                "the code has no planted!(\"planted-tests.bog\")",
                declared("planted-tests.bog", |bug| bug.breaks(["panic"])),
            ),
            ("breaks nothing", declared("planted-tests.bug", |bug| bug)),
            ("the system has no check `linear`", declared("planted-tests.bug", |bug| bug.breaks(["linear"]))),
            (
                "the code has no always!(.., \"planted-tests.hold\")",
                declared("planted-tests.bug", |bug| bug.breaks(["always:planted-tests.hold"])),
            ),
            ("within 0 seeds by `x`", declared("planted-tests.bug", |bug| bug.breaks(["panic"]).found_by("x", 0))),
            (
                "lists `x` twice",
                declared("planted-tests.bug", |bug| bug.breaks(["panic"]).found_by("x", 1).found_by("x", 2)),
            ),
        ] {
            assert_eq!(errors.len(), 1, "{errors:?}");
            assert!(errors[0].contains(says), "{errors:?}");
        }
    }
}
