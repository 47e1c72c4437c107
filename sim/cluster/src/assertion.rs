//! An assertion that says what it is about.

use std::panic::{self, Location};

use serde::Serialize;
use serde_json::{Value, json};

use crate::{channel, panics};

/// The payload of the panic with which an assertion leaves an invariant, which then reports it.
pub(crate) struct Failed {
    pub message: String,
    pub fields: Value,
}

/// Asserts a condition, and names what a failure is about.
///
/// The condition is followed by fields of the form `name = value`, and then by a message as for `format!`. The fields
/// `expected` and `actual` are the values that differ. Any other field is a *subject*, such as a key or an order, and
/// `dst explain` shows the events, messages and disk writes that contain it first. The values must implement
/// `Serialize`, and are evaluated only if the condition is false.
///
/// A failure ends the run at once, whether it occurs in the test, in a node or in an invariant. Outside a cluster test,
/// it panics.
///
/// ```
/// let (account, balance) = ("account-47", 90);
/// seedbed_test::always!(balance == 90, account = account, expected = 90, actual = balance, "a wrong balance");
/// ```
#[macro_export]
macro_rules! always {
    ($holds:expr, $($name:ident = $value:expr,)* $format:literal $($arguments:tt)*) => {
        if !$holds {
            let fields = [$((stringify!($name), $crate::assertion::to_value(&$value))),*];
            $crate::assertion::fail(&fields, &::std::format!($format $($arguments)*));
        }
    };
}

/// Converts the value of a field. One that JSON cannot express must not hide the failure, so it becomes the error.
pub fn to_value(value: &(impl Serialize + ?Sized)) -> Value {
    serde_json::to_value(value).unwrap_or_else(|error| format!("<{error}>").into())
}

/// Reports a failed assertion.
#[track_caller]
pub fn fail(fields: &[(&str, Value)], message: &str) -> ! {
    if panics::is_catching() {
        panic::resume_unwind(Box::new(Failed { message: message.to_owned(), fields: json!(fields) }));
    }
    let place = Location::caller().to_string();
    channel::notify(json!({ "assertion": { "place": place, "message": message, "fields": fields } }));
    panic!("{message}");
}
