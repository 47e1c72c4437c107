//! The native systems that this `dst` knows only by name, because it was built without them.

use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;

use crate::base::exit::BadInput;
use crate::catalog::delegate::Delegate;
use crate::catalog::own_crate;

struct Omitted {
    names: &'static [&'static str],
    remedy: Remedy,
}

/// What happens when a command needs one of the systems.
enum Remedy {
    /// It fails, with this advice.
    Help(&'static str),
    Delegate(Delegate),
}

static OMITTED: OnceLock<Omitted> = OnceLock::new();

/// Declares the systems that were omitted from this build, for example by a Cargo feature.
///
/// If a user asks for one of these systems, the error message includes `help`, which should explain how to build it.
/// Calling this function is optional, and only the first call has an effect.
pub fn set_omitted_systems(names: &'static [&'static str], help: &'static str) {
    OMITTED.get_or_init(|| Omitted { names, remedy: Remedy::Help(help) });
}

/// Leaves these systems to another `dst`, as an alternative to [`set_omitted_systems`].
///
/// That executable must have all systems of this one too. It takes over as described for
/// [`delegate_programs`](crate::delegate_programs).
pub fn delegate_systems(names: &'static [&'static str], build: fn() -> io::Result<PathBuf>) {
    OMITTED.get_or_init(|| Omitted { names, remedy: Remedy::Delegate(Delegate::new(build)) });
}

/// The names of the systems. This build may still have the libraries that they share with other systems.
pub(crate) fn names() -> &'static [&'static str] {
    OMITTED.get().map_or(&[], |omitted| omitted.names)
}

fn delegate() -> Option<&'static Delegate> {
    match &OMITTED.get()?.remedy {
        Remedy::Delegate(delegate) => Some(delegate),
        Remedy::Help(_) => None,
    }
}

/// Whether another `dst` has the systems.
pub(crate) fn are_delegated() -> bool {
    delegate().is_some()
}

/// Replaces this process by the `dst` that has all systems, if there is one.
///
/// # Errors
///
/// If it cannot be built or started. `what` names the thing that needs it.
pub(crate) fn prefer_all(what: &str) -> Result<(), BadInput> {
    let Some(delegate) = delegate() else { return Ok(()) };
    let help = delegate.take_over().to_string();
    Err(BadInput { title: format!("{what} needs further systems, which are not available"), help: help.into() })
}

/// Like [`prefer_all`], but only if this system is among the omitted ones.
///
/// # Errors
///
/// If the other `dst` cannot be built or started.
pub(crate) fn prefer(system: &str) -> Result<(), BadInput> {
    if names().contains(&system) { prefer_all("this command") } else { Ok(()) }
}

/// The help for an unknown system, if it is that of the user's crate, or one that was left out of this build.
pub(crate) fn help_for(name: &str) -> Option<String> {
    if own_crate::name().is_some_and(|own| own == name) {
        // In a help text, the alias itself would be replaced by the name of this program.
        let help = "a native system is compiled into the `dst` of its own crate; to run that, put `cargo` before `dst`";
        return Some(help.to_owned());
    }
    match OMITTED.get()? {
        Omitted { names, remedy: Remedy::Help(help) } if names.contains(&name) => {
            Some(format!("this program was built without `{name}`; {help}"))
        }
        _ => None,
    }
}
