//! The macros with which a check reports a violation, and says what it is about.

/// Creates a [`Violation`](crate::check::Violation) from optional fields and a format string.
///
/// | field | meaning |
/// |---|---|
/// | `about = "stale"` | the kind of violation, which becomes part of the signature |
/// | `at = ns` | its time, which is usually the completion of the operation that shows it |
/// | `citing = ns` | the completion of another operation that witnesses it |
/// | `expected = value`, `actual = value` | the values that differ, which are added to the explanation |
/// | any other `name = value` | a [subject](crate::check::Violation::with), whose history `dst explain` shows first |
///
/// A field `name` is short for `name = name`. Values are borrowed, and must implement `Serialize`. Subjects and
/// `citing` may be repeated.
///
/// ```
/// let (key, shard) = ("a", 3);
/// let violation = seedbed::violation!(about = "stale", key, shard, expected = 5, actual = 4, "an old value of {key}");
///
/// assert_eq!(violation.explanation, "an old value of a");
/// assert_eq!(violation.mentions.keys, ["a"]);
/// assert_eq!(violation.mentions.subjects[1].value.0, 3);
/// ```
#[macro_export]
macro_rules! violation {
    // The brackets collect the method calls for the fields that have been read.
    (@ [$($calls:tt)*] about = $about:expr $(, $($rest:tt)*)?) => {{
        let mut violation = $crate::violation!(@ [$($calls)*] $($($rest)*)?);
        violation.about = ::core::convert::Into::into($about);
        violation
    }};
    (@ [$($calls:tt)*] at = $at:expr $(, $($rest:tt)*)?) => {
        $crate::violation!(@ [$($calls)* .at($at)] $($($rest)*)?)
    };
    (@ [$($calls:tt)*] citing = $at:expr $(, $($rest:tt)*)?) => {
        $crate::violation!(@ [$($calls)* .citing($at)] $($($rest)*)?)
    };
    // Every `Data` is valid JSON, even a map whose keys are no strings.
    (@ [$($calls:tt)*] $name:ident = $value:expr $(, $($rest:tt)*)?) => {
        $crate::violation!(@ [$($calls)* .with(stringify!($name), &$crate::base::data::Data::of(&$value))] $($($rest)*)?)
    };
    (@ $calls:tt $name:ident $(, $($rest:tt)*)?) => {
        $crate::violation!(@ $calls $name = $name $(, $($rest)*)?)
    };
    (@ [$($calls:tt)*]) => {
        $crate::base::Violation::new("") $($calls)*
    };
    (@ [$($calls:tt)*] $($explanation:tt)+) => {
        $crate::base::Violation::new(::std::format!($($explanation)+)) $($calls)*
    };
    ($($arguments:tt)*) => {
        $crate::violation!(@ [] $($arguments)*)
    };
}

/// Returns a violation from the enclosing oracle if a condition is false. The further arguments are those of
/// [`violation!`](crate::violation), and are evaluated only in that case.
///
/// ```
/// use seedbed::check::Violation;
/// use seedbed::ensure;
///
/// fn ascends(before: u64, index: u64) -> Result<(), Violation> {
///     ensure!(index >= before, "{index} follows {before}");
///     ensure!(index != before, about = "twice", index, "{index} comes twice");
///     Ok(())
/// }
///
/// assert_eq!(ascends(2, 1), Err(Violation::new("1 follows 2")));
/// assert_eq!(ascends(2, 2), Err(Violation::about("twice", "2 comes twice")));
/// ```
#[macro_export]
macro_rules! ensure {
    ($holds:expr, $($violation:tt)+) => {
        if !$holds {
            return ::core::result::Result::Err($crate::violation!($($violation)+));
        }
    };
}
