//! Full validation of a draft, on its own and against its system.
//!
//! A draft is sampled many times: with each alternative of its draws, and with some seeds. The readable part of each
//! sample ([`super::recovery`]) is checked against the system's parameters, arguments and names. Only a draft without
//! errors gets warnings ([`super::warnings`]).

use std::ops::Range;

use seedbed_core::fault::Fault;

use super::action::What;
use super::check::{unknown_names, unmet_preconditions};
use super::draw::Choices;
use super::error::{Diagnostic, Level, ScenarioError};
use super::locate::{Places, alternative};
use super::parse::{DistinctProblems, Draft, MAX_PASSES, Sample, Scenario, args_span};
use super::plan::Plan;
use super::recovery::Suppressed;
use super::warnings::Warnings;
use crate::document::{ErrorKind, ReadError, Step, Table};
use crate::system::{Description, DynSystem, Instance, check_replaced};

/// The result of validating a draft.
#[derive(Debug)]
pub struct Examined {
    /// The scenario, if the draft has no errors.
    pub scenario: Option<Scenario>,
    /// The errors or, if there are none, the warnings.
    pub findings: ScenarioError,
}

/// The number of seeds that are sampled besides the validation passes, to find invalid combinations of draws.
const SEEDS: u64 = 16;

/// The limit on errors in one table.
const MAX_ERRORS: usize = 50;

/// Validates a draft against its system. Without a system, only the checks that apply to every scenario are made.
pub fn examine(draft: &Draft, system: Option<&dyn DynSystem>) -> Examined {
    examine_for(Purpose::Check, draft, system)
}

/// As [`examine`], for a draft that is about to run. It samples seeds only to complete or refute what the passes have
/// found, because each run validates the draws of its own seed.
#[doc(hidden)]
pub fn examine_to_run(draft: &Draft, system: Option<&dyn DynSystem>) -> Examined {
    examine_for(Purpose::Run, draft, system)
}

#[derive(Clone, Copy, PartialEq)]
enum Purpose {
    Check,
    Run,
}

fn examine_for(purpose: Purpose, draft: &Draft, system: Option<&dyn DynSystem>) -> Examined {
    let description = system.map(DynSystem::description);
    let mut findings = DistinctProblems::default();
    let tree = draft.tree();
    let places = Places::of(tree);
    let mut warnings = Warnings::new(tree, &places);
    let lint = |choices: Choices, findings: &mut DistinctProblems, warnings: &mut Warnings<'_>| {
        let Sample { plan, mut problems, suppressed, widest } = draft.read(choices, system.zip(description.as_ref()));
        let mut instance = None;
        if let (Some(plan), Some(system), Some(description)) = (&plan, system, &description) {
            let check = SystemCheck { draft, tree, places: &places, plan, suppressed: &suppressed };
            instance = check.system(system, description, &mut problems);
        }
        findings.add(problems);
        if findings.all.is_empty()
            && let (Some(plan), Some(description), Some(instance)) = (&plan, &description, &instance)
        {
            warnings.lint(plan, description, instance.as_ref());
        }
        (widest, plan.is_none_or(|plan| !plan.draws.is_empty()))
    };
    let (widest, has_draws) = lint(Choices::Pass(0), &mut findings, &mut warnings);
    // Without draws, all samples are the same.
    if has_draws || widest > 1 {
        for pass in 1..widest.min(MAX_PASSES) {
            lint(Choices::Pass(pass), &mut findings, &mut warnings);
        }
        for seed in 0..SEEDS {
            if purpose == Purpose::Run && findings.all.is_empty() && warnings.is_empty() {
                break;
            }
            lint(Choices::Seed(seed), &mut findings, &mut warnings);
        }
    }
    if !findings.all.is_empty() {
        return Examined { scenario: None, findings: draft.error(findings.all) };
    }
    let mut warnings = if system.is_some() { warnings.all() } else { Vec::new() };
    let errors = Vec::from_iter(warnings.extract_if(.., |finding| finding.level == Level::Error));
    if !errors.is_empty() {
        return Examined { scenario: None, findings: draft.error(errors) };
    }
    let scenario = draft.read(Choices::Pass(0), None).plan.map(|plan| Scenario::validated(draft, plan));
    Examined { scenario, findings: draft.error(warnings) }
}

/// A plan that is compared with its system.
struct SystemCheck<'a> {
    draft: &'a Draft,
    tree: &'a Table,
    places: &'a Places<'a>,
    plan: &'a Plan,
    suppressed: &'a Suppressed,
}

impl SystemCheck<'_> {
    /// Checks the plan against its system. Returns the system's instance if the parameters are readable.
    fn system(
        &self,
        system: &dyn DynSystem,
        description: &Description,
        problems: &mut Vec<Diagnostic>,
    ) -> Option<Box<dyn Instance>> {
        let before = problems.len();
        let mut instance = None;
        self.table(self.plan.system_params(), self.plan.system.span(), problems, self.suppressed.system, |params| {
            instance = Some(system.instantiate(params.clone())?);
            Ok(())
        });
        let certain = problems.len() == before && !self.suppressed.system;
        let nodes = instance.as_ref().filter(|_| certain).map(|instance| instance.nodes());
        let unknown = unknown_names(self.places, self.plan, description, nodes.as_deref());
        problems.extend(unknown.into_iter().filter(|problem| !self.suppressed.hides(problem)));
        if let Some(instance) = &instance {
            self.workloads(instance.as_ref(), problems);
            self.faults(system, instance.as_ref(), problems);
        }
        // With a damaged table, defaults have replaced what the author meant.
        if problems.is_empty()
            && let (Some(instance), Some(nodes)) = (&instance, &nodes)
        {
            problems.extend(unmet_preconditions(self.plan, instance.as_ref(), nodes));
        }
        instance
    }

    fn workloads(&self, instance: &dyn Instance, problems: &mut Vec<Diagnostic>) {
        for workload in &self.plan.workloads {
            let damaged = workload.args.as_ref().is_some_and(|args| self.suppressed.covers(&args.span()));
            self.table(workload.given_args(), args_span(workload), problems, damaged, |args| {
                instance.workload_args(workload.name.get_ref(), args.clone()).map(drop)
            });
        }
    }

    /// Checks the tables of faults that only the system can read. With invalid ones, a `reconfigure` would restart
    /// nodes and change nothing, and an action would do nothing.
    fn faults(&self, system: &dyn DynSystem, instance: &dyn Instance, problems: &mut Vec<Diagnostic>) {
        for rule in &self.plan.faults {
            for (index, what) in rule.what.get_ref().all().into_iter().enumerate() {
                let within = rule.what.span();
                let place = |fault: &str, key: &str| {
                    let action = alternative(self.tree, &within, index);
                    let place = action.and_then(|action| action.get(fault)?.get_ref().get(key));
                    place.map_or(within.clone(), toml::Spanned::span)
                };
                match what {
                    What::Fault(Fault::Action { name, args, .. }) => {
                        let read = |args: &toml::Table| instance.action_args(name, args.clone()).map(drop);
                        self.table(args.clone(), place("action", "args"), problems, false, read);
                    }
                    What::Fault(Fault::Reconfigure { with, .. }) => {
                        let read = |with: &toml::Table| check_replaced(system, instance.params(), with);
                        self.table(with.clone(), place("reconfigure", "with"), problems, false, read);
                    }
                    What::Fault(_) | What::Nemesis(_) => {}
                }
            }
        }
    }

    /// Reads a table of the system repeatedly, and removes the wrong key after each error. `damaged` means that a key
    /// was removed before, so a missing key is a follow-up error.
    fn table(
        &self,
        mut table: toml::Table,
        span: Range<usize>,
        problems: &mut Vec<Diagnostic>,
        mut damaged: bool,
        mut read: impl FnMut(&toml::Table) -> Result<(), ReadError>,
    ) {
        for _ in 0..MAX_ERRORS {
            let Err(error) = read(&table) else { return };
            let lacks = error.is_conflict || matches!(*error.kind, ErrorKind::MissingKey(_) | ErrorKind::NotOneKey);
            let problem = self.draft.in_table(span.clone(), &error);
            let is_follow_up = (lacks && damaged) || self.suppressed.hides(&problem);
            if !is_follow_up {
                problems.push(problem);
            }
            damaged = true;
            if lacks || !remove(&mut table, &error.path) {
                return;
            }
        }
    }
}

/// Removes the value at a path of keys. False if there is none.
fn remove(table: &mut toml::Table, path: &[Step]) -> bool {
    match path {
        [] | [Step::Index(_), ..] => false,
        [Step::Key(key)] => table.remove(key).is_some(),
        [Step::Key(key), rest @ ..] => match table.get_mut(key) {
            Some(toml::Value::Table(inner)) => remove(inner, rest) || table.remove(key).is_some(),
            // An array is removed as a whole.
            Some(_) => table.remove(key).is_some(),
            None => false,
        },
    }
}
