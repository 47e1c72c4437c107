//! The failures that the system `programs` reports itself.

use seedbed::check::{Invariant, Violation};
use seedbed::event::{self, On};

/// Fails the run with the signature `program:ABOUT`.
pub(super) fn report_violation(about: &'static str, text: String) {
    event::note(Reported(about, text));
}

struct Reported(&'static str, String);

/// The oracle behind [`report_violation`].
#[derive(Default)]
pub(super) struct ReportedViolations;

impl Invariant for ReportedViolations {
    const NAME: &'static str = "program";

    fn subscribe(on: &mut On<Self>) {
        on.note(|_, _, Reported(about, text)| Err(Violation::about(*about, text)));
    }
}
