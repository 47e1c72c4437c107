//! Connects the commands to `seedbed-programs`, the crate that runs unmodified programs.
//!
//! That crate is optional, because native systems do not need it. An executable either links it and calls [`plug_in`](crate::plug_in),
//! or calls [`delegate_programs`] to pass such commands to another `dst`. If it does neither, they fail with an error.

use std::env;
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;

use protocols::Codecs;
use seedbed::ProgramsPlugin;
pub(crate) use seedbed::existing_tests::NAME as TEST;

use crate::base::exit::BadInput;
use crate::catalog::delegate::Delegate;

/// The name of the system that runs servers and applications.
pub(crate) const PROGRAMS: &str = "programs";

/// The name of the system that runs Maelstrom nodes.
pub(crate) const MAELSTROM: &str = "maelstrom";

/// The names of the built-in systems, whether or not this build has them.
pub(crate) const SYSTEMS: [&str; 3] = [PROGRAMS, MAELSTROM, TEST];

const HOST_RUNS_PROGRAMS: bool = cfg!(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"));

/// Who runs the programs of this `dst`.
enum Provider {
    Plugin(&'static dyn ProgramsPlugin, &'static dyn Codecs),
    Delegate(Delegate),
}

static PROVIDER: OnceLock<Provider> = OnceLock::new();

/// Makes the built-in systems and their decoders known. Only the first call has an effect.
pub(crate) fn provide(systems: &'static dyn ProgramsPlugin, codecs: &'static dyn Codecs) {
    PROVIDER.get_or_init(|| Provider::Plugin(systems, codecs));
}

/// Leaves unmodified programs to another `dst`, as an alternative to [`plug_in`](crate::plug_in).
///
/// When a command of [`main`](crate::main) first needs programs, it calls `build`, which returns the path of that
/// executable. The executable then replaces this process, and gets the same arguments. An error of `build` is shown to
/// the user, and the exit code is 2.
pub fn delegate_programs(build: fn() -> io::Result<PathBuf>) {
    PROVIDER.get_or_init(|| Provider::Delegate(Delegate::new(build)));
}

/// The plugin, if this executable has it.
pub(crate) fn plugin() -> Option<&'static dyn ProgramsPlugin> {
    match PROVIDER.get()? {
        Provider::Plugin(plugin, _) => Some(*plugin),
        Provider::Delegate(_) => None,
    }
}

/// The decoders for HTTP/2 and gRPC, which come with the plugin.
pub(crate) fn codecs() -> Option<&'static dyn Codecs> {
    match PROVIDER.get()? {
        Provider::Plugin(_, codecs) => Some(*codecs),
        Provider::Delegate(_) => None,
    }
}

/// Returns the plugin, or replaces this process by a `dst` that has it. That starts the command again, so a command
/// must call this function before it prints or changes anything.
///
/// # Errors
///
/// If programs are not available. `what` names the thing that needs them.
pub(crate) fn require(what: &str) -> Result<&'static dyn ProgramsPlugin, BadInput> {
    if let Some(plugin) = plugin() {
        return Ok(plugin);
    }

    let help = if !HOST_RUNS_PROGRAMS {
        use env::consts::{ARCH, OS};
        format!("they need x86-64 Linux with glibc, but this `dst` is for {ARCH} {OS}: use such a host or a VM")
    } else if let Some(Provider::Delegate(delegate)) = PROVIDER.get() {
        delegate.take_over().to_string()
    } else {
        "add `seedbed-programs` to Cargo.toml, and call `seedbed_tools::plug_in(&seedbed_programs::Plugin)` at the \
         start of `main`"
            .to_owned()
    };
    Err(BadInput { title: format!("{what} needs programs, which are not available"), help: help.into() })
}

/// Whether [`require`] would pass the command to another `dst`.
pub(crate) fn are_delegated() -> bool {
    HOST_RUNS_PROGRAMS && matches!(PROVIDER.get(), Some(Provider::Delegate(_)))
}

/// Like [`require`], for a command that can do without programs if no other `dst` has them.
///
/// # Errors
///
/// If the other `dst` cannot be built or started.
pub(crate) fn prefer(what: &str) -> Result<(), BadInput> {
    if are_delegated() {
        require(what)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_without_programs_knows_the_names_of_the_built_in_systems() {
        let names = Vec::from_iter(program_systems::Plugin.systems().iter().map(|system| system.description().name));
        assert_eq!(names, SYSTEMS);
    }
}
