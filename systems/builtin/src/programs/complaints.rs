//! The failures that the system `programs` reports itself.

use seedbed::check::{Invariant, Violation};
use seedbed::event::{self, On};

/// Fails the run with the signature `program:ABOUT`.
pub(super) fn complain(about: &'static str, text: String) {
    event::note(Complaint(about, text));
}

struct Complaint(&'static str, String);

/// The oracle behind [`complain`].
#[derive(Default)]
pub(super) struct Complaints;

impl Invariant for Complaints {
    const NAME: &'static str = "program";

    fn subscribe(on: &mut On<Self>) {
        on.note(|_, _, Complaint(about, text)| Err(Violation::about(*about, text)));
    }
}
