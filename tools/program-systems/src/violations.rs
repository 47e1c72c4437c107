//! The failures that a built-in system reports itself, such as a reply that breaks its protocol.

use seedbed::check::Violation;
use seedbed::event::{self, On};
use serde_json::Value;

/// Fails the run. The signature is the name under which the system has declared [`oracle`], a colon and `about`, as in
/// `program:bad-reply`.
pub(crate) fn report_violation(about: &'static str, text: String) {
    report_violation_at(about, None, text);
}

/// As [`report_violation`], with the [place](Violation::place) that tells this bug from others with its signature.
pub(crate) fn report_violation_at(about: &str, place: Option<&str>, text: String) {
    let mut violation = Violation::about(about, text);
    violation.place = place.map(Into::into);
    event::note(Reported(violation));
}

/// As [`report_violation`], for a test that has failed with the message `assertion`.
pub(crate) fn report_failed_test(about: &str, assertion: &str, text: String) {
    let mut violation = Violation::about(about, text);
    violation.mentions.assertion = Some(assertion.to_owned());
    event::note(Reported(violation));
}

/// As [`report_violation_at`], for an assertion of a test that names its subjects and values.
pub(crate) fn report_failed_assertion(about: &str, place: &str, fields: Vec<(String, Value)>, text: String) {
    let mut violation = Violation::about(about, text);
    violation.place = Some(place.into());
    for (name, value) in fields {
        violation.mentions.add(&name, value);
    }
    event::note(Reported(violation));
}

/// The event that carries a violation to [`oracle`].
struct Reported(Violation);

/// The invariant behind [`report_violation`], for [`seedbed::Manifest::named_invariant`].
pub(crate) fn oracle(on: &mut On<()>) {
    on.expect_silence().note(|(), _, Reported(violation)| Err(violation.clone()));
}
