//! Finds the values in `[swarm]` that have the right type but are out of range, unknown to the system, or without
//! effect.

use std::ops::Range;

use seedbed_core::base::Time;
use toml::Spanned;

use super::faults::kinds;
use super::{ConfiguredSystem, Generator};
use crate::scenario::error::{Diagnostic, suggest};
use crate::scenario::locate::value_at;
use crate::scenario::target::Target;
use crate::system::{Affected, Swarm};

/// The largest `drift_ppm`. A swarm also applies twice this drift, and no clock may run below half speed.
const MAX_DRIFT_PPM: u32 = 250_000;

impl Generator<'_> {
    /// Returns the errors in `[swarm]` and in the system's own declaration.
    pub(super) fn validate(&self, system: &ConfiguredSystem<'_>) -> Vec<Diagnostic> {
        let mut problems = Vec::new();
        self.check_values(&system.swarm, &mut problems);
        self.check_applicable(system, &mut problems);
        self.check_names(system, &mut problems);
        problems
    }

    fn check_values(&self, swarm: &Swarm, problems: &mut Vec<Diagnostic>) {
        if !(Time::from_millis(10)..=Time::from_secs(60)).contains(&swarm.timeout) {
            problems.push(self.error_at("timeout", format!("expected 10ms to 1m, found {}", swarm.timeout)));
        }
        if swarm.drift_ppm > MAX_DRIFT_PPM {
            let title = format!("expected 0 to {MAX_DRIFT_PPM}, found {}", swarm.drift_ppm);
            problems.push(self.error_at("drift_ppm", title));
        }

        for kind in kinds(swarm) {
            let Affected::Only(target) = kind.affected else { continue };
            // The rules draw from this target, and draws cannot be nested.
            if format!("random({target})").parse::<Target>().is_err() {
                let problem = self.error_at(kind.key, format!("expected a target without draws, found `{target}`"));
                problems.push(problem.help("name a role, as in \"server\" or \"server & !server-0\""));
            }
        }
    }

    /// Checks that each key can have an effect with this system and its template.
    fn check_applicable(&self, system: &ConfiguredSystem<'_>, problems: &mut Vec<Diagnostic>) {
        let swarm = &system.swarm;
        if swarm.application.is_some() && !system.runs_programs() {
            let title = format!("expected a system of programs, found `{}`", system.description.name);
            problems.push(self.error_at("application", title).help("remove `application`"));
        }

        let has_points = swarm.application.is_some() && system.instance.swarm().points.is_some();
        if !has_points && self.span_of_key("points").is_some() {
            let help = "it needs `application`, and a client that is a test suite";
            problems.push(self.error_at("points", "`points` has no effect").help(help));
        }

        let template = system.template();
        for name in &swarm.without {
            if template.names().all(|known| known != name) {
                let help = suggest(name, "rules and fault sequences", template.names());
                problems.push(self.error_at("without", format!("unknown rule `{name}`")).help(help));
            }
        }

        let mut upgrades = template.episodes.iter().filter(|episode| episode.name == "upgrade");
        if swarm.upgrade.is_some() && !upgrades.any(|episode| self.has_room_for(system, episode)) {
            let help = "it needs a `main` of ten times `timeout`, and neither `application` nor [crash_states]";
            problems.push(self.error_at("upgrade", "`upgrade` has no effect").help(help));
        }
    }

    /// Checks that the system has the workloads, actions and roles that the swarm names.
    fn check_names(&self, system: &ConfiguredSystem<'_>, problems: &mut Vec<Diagnostic>) {
        let ConfiguredSystem { description, swarm, .. } = system;
        let mut check = |key: &str, noun: &str, names: &[String], known: &[String]| {
            for name in names.iter().filter(|name| !known.contains(name)) {
                let plural = format!("{noun}s of `{}`", description.name);
                let help = suggest(name, &plural, known.iter().map(String::as_str));
                problems.push(self.error_at(key, format!("unknown {noun} `{name}`")).help(help));
            }
        };
        check("workloads", "workload", &swarm.workloads, &description.workloads);
        check("actions", "action", swarm.actions.as_deref().unwrap_or_default(), &description.actions);
        check("load", "action", swarm.load.as_slice(), &description.actions);
        check("application", "role", swarm.application.as_deref().unwrap_or_default(), &description.roles);
    }

    /// Creates an error at a key of `[swarm]`, or at the whole table if the value is the system's own.
    fn error_at(&self, key: &str, title: impl Into<String>) -> Diagnostic {
        Diagnostic::error(title).at(self.span_of_key(key).unwrap_or(self.span.clone()))
    }

    fn span_of_key(&self, key: &str) -> Option<Range<usize>> {
        value_at(self.tree, &["swarm", key]).map(Spanned::span)
    }
}
