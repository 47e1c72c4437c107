//! The failures that a built-in system reports itself, such as a reply that breaks its protocol.

use seedbed::check::Violation;
use seedbed::event::{self, On};

/// Fails the run. The signature is the name under which the system has declared [`oracle`], a colon and `about`, as in
/// `program:bad-reply`.
pub(crate) fn report_violation(about: &'static str, text: String) {
    event::note(Reported { about, text });
}

struct Reported {
    about: &'static str,
    text: String,
}

/// The invariant behind [`report_violation`], for [`seedbed::Manifest::named_invariant`].
pub(crate) fn oracle(on: &mut On<()>) {
    on.note(|(), _, Reported { about, text }| Err(Violation::about(*about, text)));
}
