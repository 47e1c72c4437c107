//! The model of a test's history, and the checks that depend on whether it is a built-in or a [custom](super::custom)
//! one.

use seedbed::check::{Check, Finished, Verdict};
use seedbed::system::with_recording;

use super::custom;
use crate::servers::{CheckSettings, HistoryIsLinearizable, Printed};

pub(super) const SECOND_MODEL: &str = "expected one model and level for the history of a test, found a second";

pub(super) fn has_built_in_model() -> bool {
    with_recording(|recording| recording.options.model.is_some())
}

/// Sets the built-in model and the level against which the history is checked at the end of the run.
pub(super) fn choose_model(settings: &CheckSettings) -> Result<(), String> {
    settings.validate().map_err(|problem| format!("{}; {}", problem.title, problem.help.unwrap_or_default()))?;
    let options = settings.options();
    with_recording(|recording| {
        let known = &recording.options;
        let is_different = known.model != options.model || known.level != options.level;
        if custom::is_chosen() || (known.model.is_some() && is_different) {
            return Err(SECOND_MODEL.to_owned());
        }
        recording.options = options;
        Ok(())
    })
}

/// Makes a run vacuous if the test has declared a history, and has recorded nothing in it.
pub(in crate::test) struct HistoryHasOperations;

impl Check for HistoryHasOperations {
    const NAME: &'static str = "empty-history";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let is_declared = has_built_in_model() || custom::is_chosen();
        if is_declared && run.history.of::<Printed>().is_empty() {
            return Ok(Verdict::Vacuous("the test has a `History`, but recorded no operation in it".to_owned()));
        }
        Ok(Verdict::Inapplicable)
    }
}

/// Checks linearizability with either kind of model. They share one check, so that their failures have one signature.
pub(in crate::test) struct TestIsLinearizable;

impl Check for TestIsLinearizable {
    const NAME: &'static str = HistoryIsLinearizable::NAME;
    const IS_SAFETY: bool = HistoryIsLinearizable::IS_SAFETY;

    fn check(run: &Finished) -> Result<Verdict, String> {
        if custom::is_chosen() { custom::verdict(run) } else { HistoryIsLinearizable::check(run) }
    }
}
