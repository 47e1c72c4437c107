//! The switches of the bugs, which README.md lists.

/// Returns whether the comma-separated list in `BUGS` contained `name` when this crate was compiled.
///
/// The function is never inlined, so that a different list recompiles only this module.
#[inline(never)]
pub fn bug(name: &str) -> bool {
    option_env!("BUGS").is_some_and(|list| list.split(',').any(|listed| listed.trim() == name))
}
